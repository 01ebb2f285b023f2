//! Operator commands for one node: drain, undrain and remove.

use std::collections::BTreeMap;
use std::sync::Arc;

use meta::Consensus;
use placement::NodeId;

use super::disks::DiskCommand;
use super::drain::Drain;
use crate::cluster::Cluster;
use crate::disks::{Roster, roster_name};
use crate::documents;
use crate::error::{Error, Result};
use crate::health::metadata::MetadataReport;
use crate::membership::nodes::{NODES, Nodes};
use crate::membership::role::Role;

/// An operator command for a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeCommand {
    /// Moves the shards on the node's disks to other nodes.
    Drain,
    /// Cancels a drain or a pending removal, so that the node's disks get their share of the data again.
    Undrain,
    /// Drains the node, then removes it permanently.
    Remove,
}

impl Cluster {
    /// Applies `command` to `node`. The new state is durable on return. Data moves in the background.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchNode`]; [`Error::TooFewLeft`] or [`Error::NoRoom`] if the command would lose data;
    /// [`Error::RackNeeded`]; [`Error::TooFewMetadataNodes`]; [`Error::Meta`].
    pub async fn command_node(&self, node: u64, command: NodeCommand) -> Result<()> {
        match command {
            NodeCommand::Drain => self.drain(Drain::Node(node), false).await,
            NodeCommand::Remove => self.drain(Drain::Removal(node), false).await,
            NodeCommand::Undrain => {
                let documents = NodeDocuments::of(self, node);
                documents.set_leaving(false, |_| Ok(())).await?;
                documents.command_disks(DiskCommand::Undrain).await
            }
        }
    }

    /// Refuses a command for a node that is no member, and a removal that leaves too few metadata nodes.
    pub(super) fn check_node(&self, nodes: &Nodes, node: u64, is_removal: bool) -> Result<()> {
        if !nodes.members.contains_key(&node) {
            return Err(Error::NoSuchNode { node });
        }
        if !is_removal || self.availability_tracker.is_down(NodeId(node)) {
            return Ok(());
        }
        // A metadata node is gone at once, unless it still has handoff shards.
        let mut current = self.mirrors().reports();
        current.retain(|other, report| !report.is_stalled && !self.availability_tracker.is_down(*other));
        check_others(nodes, node, &current)
    }
}

/// Refuses the removal of the metadata node `node` from a cluster with storage nodes, unless enough of the `current`
/// nodes stay.
fn check_others(nodes: &Nodes, node: u64, current: &BTreeMap<NodeId, MetadataReport>) -> Result<()> {
    let stays = |id: &NodeId| nodes.get(*id).is_some_and(|record| !record.leaving);
    let others = nodes.metadata_ids().filter(|id| id.0 != node && stays(id) && current.contains_key(id)).count();
    let is_needed = nodes.metadata_ids().any(|id| id.0 == node && stays(&id)) && nodes.storage_ids().next().is_some();
    if is_needed && others < Role::METADATA_NODES_MIN {
        Err(Error::TooFewMetadataNodes { node, others })
    } else {
        Ok(())
    }
}

/// The metadata documents that record the state of a node and of its disks.
pub(super) struct NodeDocuments {
    consensus: Arc<dyn Consensus>,
    node: u64,
}

impl NodeDocuments {
    pub(super) fn of(cluster: &Cluster, node: u64) -> Self {
        Self { consensus: cluster.consensus.clone(), node }
    }

    pub(super) async fn command_disks(&self, command: DiskCommand) -> Result<()> {
        documents::change(&self.consensus, &roster_name(NodeId(self.node)), |roster: &mut Roster| {
            for entry in roster.disks.values_mut() {
                entry.state = entry.state.after(command);
            }
            Ok(())
        })
        .await
    }

    pub(super) async fn set_leaving(
        &self,
        leaving: bool,
        check: impl Fn(&Nodes) -> Result<()> + Send + Sync,
    ) -> Result<()> {
        documents::change(&self.consensus, NODES, |nodes: &mut Nodes| {
            check(nodes)?;
            // The node may be gone: the controller may have completed its removal since the caller's check.
            nodes.members.get_mut(&self.node).ok_or(Error::NoSuchNode { node: self.node })?.leaving = leaving;
            Ok(())
        })
        .await
    }
}
