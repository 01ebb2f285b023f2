//! Raft membership changes: learners, voters and their addresses.

use std::collections::{BTreeMap, BTreeSet};

use openraft::{BasicNode, ChangeMembers};
use placement::NodeId;

use super::{RaftConsensus, refused};
use crate::error::Result;

impl RaftConsensus {
    /// Has `node`, reached at `address`, follow the log. Only the leader can; returns before the node has caught up.
    ///
    /// # Errors
    ///
    /// [`Error::Consensus`].
    pub(crate) async fn add_learner(&self, node: NodeId, address: &str) -> Result<()> {
        self.raft.add_learner(node.0, BasicNode::new(address), false).await.map_err(refused)?;
        Ok(())
    }

    /// Notes that `node`, which follows the log, is reached at `address`. Only the leader can.
    ///
    /// # Errors
    ///
    /// [`Error::Consensus`].
    pub(crate) async fn set_address(&self, node: NodeId, address: &str) -> Result<()> {
        // Adding a node that is there would leave its address as it is.
        let moved = ChangeMembers::SetNodes(BTreeMap::from([(node.0, BasicNode::new(address))]));
        self.raft.change_membership(moved, true).await.map_err(refused)?;
        Ok(())
    }

    /// Has exactly these nodes, all of which follow the log, vote. Former voters go on following. Only the leader can.
    ///
    /// # Errors
    ///
    /// [`Error::Consensus`].
    pub(crate) async fn set_voters(&self, voters: BTreeSet<NodeId>) -> Result<()> {
        let voters = ChangeMembers::ReplaceAllVoters(voters.into_iter().map(|node| node.0).collect());
        self.raft.change_membership(voters, true).await.map_err(refused)?;
        Ok(())
    }

    /// Has `node` follow the log no more. Only the leader can, and not with a voter.
    ///
    /// # Errors
    ///
    /// [`Error::Consensus`].
    pub(crate) async fn remove_learner(&self, node: NodeId) -> Result<()> {
        let removed = ChangeMembers::RemoveNodes(BTreeSet::from([node.0]));
        self.raft.change_membership(removed, true).await.map_err(refused)?;
        Ok(())
    }
}
