//! Raft membership changes: learners, voters and their addresses.

use std::collections::{BTreeMap, BTreeSet};

use openraft::{BasicNode, ChangeMembers};
use placement::NodeId;

use super::{RaftConsensus, refused};
use crate::error::Result;

impl RaftConsensus {
    /// Adds `node` at `address` as a learner, without waiting for it to catch up. Works only on the leader.
    ///
    /// # Errors
    ///
    /// [`Error::Consensus`].
    pub(crate) async fn add_learner(&self, node: NodeId, address: &str) -> Result<()> {
        self.raft.add_learner(node.0, BasicNode::new(address), false).await.map_err(refused)?;
        Ok(())
    }

    /// Sets the address of the member `node`. Works only on the leader.
    ///
    /// # Errors
    ///
    /// [`Error::Consensus`].
    pub(crate) async fn set_address(&self, node: NodeId, address: &str) -> Result<()> {
        // Use `SetNodes`, because adding an existing node again would not change its address.
        let moved = ChangeMembers::SetNodes(BTreeMap::from([(node.0, BasicNode::new(address))]));
        self.raft.change_membership(moved, true).await.map_err(refused)?;
        Ok(())
    }

    /// Replaces the voters with `voters`, which must be members. Former voters become learners. Works only on the
    /// leader.
    ///
    /// # Errors
    ///
    /// [`Error::Consensus`].
    pub(crate) async fn set_voters(&self, voters: BTreeSet<NodeId>) -> Result<()> {
        let voters = ChangeMembers::ReplaceAllVoters(voters.into_iter().map(|node| node.0).collect());
        self.raft.change_membership(voters, true).await.map_err(refused)?;
        Ok(())
    }

    /// Removes the learner `node`, which must not be a voter. Works only on the leader.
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
