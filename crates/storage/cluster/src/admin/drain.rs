//! [`Drain`]: a command that moves the data off disks, and may need a narrower erasure code for it.

use std::collections::BTreeSet;

use meta::Consensus;
use placement::{DiskId, NodeId};

use super::disks::{Change, DiskCommand, find_disk};
use super::nodes::NodeCommand;
use super::refusal::{SafetyChecks, Taken};
use crate::cluster::Cluster;
use crate::error::Result;
use crate::membership::fleet::Fleet;

/// A command that drains disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Drain<'a> {
    /// Drains the disk whose hexadecimal ID starts with these digits.
    Disk(&'a str),
    /// Drains the disks of this node.
    Node(u64),
    /// Drains this node, and then removes it.
    Removal(u64),
}

impl Cluster {
    /// Returns the disks of `drain`, unless it is refused. `is_recoded` is as in [`Cluster::drain`].
    ///
    /// # Errors
    ///
    /// As [`Cluster::command_disk`].
    pub async fn disks_to_drain(&self, drain: Drain<'_>, is_recoded: bool) -> Result<BTreeSet<DiskId>> {
        let fleet = Fleet::read(self.consensus.read().await?.view.as_ref())?;
        let taken = match drain {
            Drain::Disk(digits) => Taken::Disk(find_disk(self, digits).await?.1),
            Drain::Node(node) | Drain::Removal(node) => {
                self.check_node(&fleet.nodes, node, drain == Drain::Removal(node))?;
                Taken::Node(NodeId(node))
            }
        };
        SafetyChecks { cluster: self, fleet: &fleet, is_recoded }.refuse_drain(taken).await?;
        Ok(fleet.all_disks().filter(|(node, id, _)| taken.includes(*node, *id)).map(|(_, id, _)| id).collect())
    }

    /// Carries out `drain`. If `STANDARD` has just got a code that fits on the other disks (`is_recoded`), the size of
    /// its present shards is no obstacle. Durable on return.
    ///
    /// # Errors
    ///
    /// As [`Cluster::command_disk`] and [`Cluster::command_node`].
    pub async fn drain(&self, drain: Drain<'_>, is_recoded: bool) -> Result<()> {
        match drain {
            Drain::Disk(digits) => Change::Command(DiskCommand::Drain).apply(self, digits, is_recoded).await.map(drop),
            Drain::Node(node) => self.change_node(node, NodeCommand::Drain, is_recoded).await,
            Drain::Removal(node) => self.change_node(node, NodeCommand::Remove, is_recoded).await,
        }
    }

    /// Returns the full ID of the disk whose hexadecimal ID starts with `digits`.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchDisk`](crate::Error::NoSuchDisk), [`Error::Meta`](crate::Error::Meta).
    pub async fn disk_id(&self, digits: &str) -> Result<String> {
        Ok(find_disk(self, digits).await?.1.to_string())
    }
}
