//! [`Drain`]: a command that moves the data off disks, and may need a narrower erasure code for it.

use meta::Consensus;
use placement::NodeId;

use super::disks::{Change, DiskCommand, find_disk};
use super::nodes::NodeDocuments;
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
    /// Returns the disk or the node that `drain` names.
    pub(super) async fn taken_by(&self, fleet: &Fleet, drain: Drain<'_>) -> Result<Taken> {
        match drain {
            Drain::Disk(digits) => Ok(Taken::Disk(find_disk(self, digits).await?.1)),
            Drain::Node(node) | Drain::Removal(node) => {
                self.check_node(&fleet.nodes, node, drain == Drain::Removal(node)).map(|()| Taken::Node(NodeId(node)))
            }
        }
    }

    /// Runs the checks of [`Cluster::drain`], and changes nothing.
    ///
    /// # Errors
    ///
    /// As [`Cluster::drain`].
    pub async fn check_drain(&self, drain: Drain<'_>, is_recoded: bool) -> Result<()> {
        let fleet = Fleet::read(self.consensus.read().await?.view.as_ref())?;
        let taken = self.taken_by(&fleet, drain).await?;
        SafetyChecks { cluster: self, fleet: &fleet, is_recoded }.refuse_drain(taken).await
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
            Drain::Node(node) => {
                self.check_drain(drain, is_recoded).await?;
                NodeDocuments::of(self, node).command_disks(DiskCommand::Drain).await
            }
            Drain::Removal(node) => {
                self.check_drain(drain, is_recoded).await?;
                NodeDocuments::of(self, node).set_leaving(true, |nodes| self.check_node(nodes, node, true)).await
            }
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
