//! The metadata nodes that remain in the cluster. The deletion of replaced layouts waits for each of them.

use std::collections::BTreeSet;

use env::Bug;
use meta::View;
use placement::NodeId;

use crate::cluster::Cluster;
use crate::documents;
use crate::error::Result;
use crate::membership::nodes::{NODES, Nodes};

impl Cluster {
    /// Returns this node, and the other metadata nodes in `view` whose removal has not been requested.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta) or [`Error::Damaged`](crate::Error::Damaged) when the list of nodes cannot
    /// be read.
    pub fn staying_nodes(&self, view: &dyn View) -> Result<BTreeSet<NodeId>> {
        let nodes: Nodes = documents::read(view, NODES)?;
        let votes =
            |id: &NodeId| self.consensus.raft().metrics().borrow().membership_config.voter_ids().any(|it| it == id.0);
        let staying = nodes
            .members
            .iter()
            .filter(|(_, node)| !node.leaving && node.role.stores_metadata())
            .map(|(id, _)| NodeId(*id))
            .filter(|id| !Bug::LearnerIgnored.is_injected() || votes(id));
        Ok(staying.chain([self.node()]).collect())
    }
}
