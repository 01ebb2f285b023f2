//! The metadata nodes that remain in the cluster. The deletion of replaced layouts waits for each of them.

use std::collections::BTreeSet;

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
        let staying = nodes
            .members
            .iter()
            .filter(|(_, node)| !node.leaving && node.role.stores_metadata())
            .map(|(id, _)| NodeId(*id));
        Ok(staying.chain([self.node()]).collect())
    }
}
