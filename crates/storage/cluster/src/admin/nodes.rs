//! Operator commands for one node: drain, undrain and remove.

use std::sync::Arc;

use meta::Consensus;
use placement::NodeId;

use super::disks::DiskCommand;
use super::refusal::{SafetyChecks, Taken};
use crate::cluster::Cluster;
use crate::disks::{Roster, roster_name};
use crate::documents;
use crate::error::{Error, Result};
use crate::membership::fleet::Fleet;
use crate::membership::nodes::{NODES, Nodes};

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
    /// [`Error::RackNeeded`]; [`Error::Meta`].
    pub async fn command_node(&self, node: u64, command: NodeCommand) -> Result<()> {
        let fleet = Fleet::read(self.consensus.read().await?.view.as_ref())?;
        if !fleet.nodes.members.contains_key(&node) {
            return Err(Error::NoSuchNode { node });
        }
        if command != NodeCommand::Undrain {
            SafetyChecks { cluster: self, fleet: &fleet }.refuse_drain(Taken::Node(NodeId(node))).await?;
        }
        let documents = NodeDocuments { consensus: self.consensus.clone(), node };
        match command {
            NodeCommand::Drain => documents.command_disks(DiskCommand::Drain).await,
            NodeCommand::Undrain => {
                documents.set_leaving(false).await?;
                documents.command_disks(DiskCommand::Undrain).await
            }
            NodeCommand::Remove => documents.set_leaving(true).await,
        }
    }
}

/// The metadata documents that record the state of a node and of its disks.
struct NodeDocuments {
    consensus: Arc<dyn Consensus>,
    node: u64,
}

impl NodeDocuments {
    async fn command_disks(&self, command: DiskCommand) -> Result<()> {
        documents::change(&self.consensus, &roster_name(NodeId(self.node)), |roster: &mut Roster| {
            for entry in roster.disks.values_mut() {
                entry.state = entry.state.after(command);
            }
            Ok(())
        })
        .await
    }

    async fn set_leaving(&self, leaving: bool) -> Result<()> {
        documents::change(&self.consensus, NODES, |nodes: &mut Nodes| {
            // The node may be gone: the controller may have completed its removal since the caller's check.
            nodes.members.get_mut(&self.node).ok_or(Error::NoSuchNode { node: self.node })?.leaving = leaving;
            Ok(())
        })
        .await
    }
}
