//! Operator commands for one disk: drain, undrain, offline, online, remove and label.

use std::collections::BTreeSet;
use std::sync::Arc;

use meta::{Consensus, level};
use placement::{DiskId, NodeId};

use super::refusal::Taken;
use crate::cluster::Cluster;
use crate::disks::monitor::with_timeout;
use crate::disks::substitutes::{Use, find_use};
use crate::disks::{Entry, Roster, check_disk_kind, roster_name};
use crate::documents;
use crate::error::{Error, Result};
use crate::membership::fleet::Fleet;

/// Maximum attempts of a disk command when the node's list of disks (the roster) changes during the safety checks.
const ATTEMPTS_MAX: usize = 4;

/// An operator command for a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskCommand {
    /// Moves the disk's shards to other disks.
    Drain,
    /// Cancels a drain, so that the disk gets its share of the data again.
    Undrain,
    /// Takes the disk offline. After a timeout, its shards are rebuilt on other disks.
    Offline,
    /// Brings an offline disk back into service.
    Online,
    /// Removes the disk permanently. The disk must be empty, or its shards must have been rebuilt elsewhere.
    Remove,
}

impl DiskCommand {
    fn change(self, entry: &mut Entry) {
        entry.state = entry.state.after(self);
        // Clearing `is_added` keeps later starts from opening the directory of a removed disk.
        entry.is_added &= self != Self::Remove;
    }
}

/// A change to the entry of one disk in its node's roster.
#[derive(Clone, Copy)]
enum Change<'a> {
    Command(DiskCommand),
    Label(&'a str),
}

impl Cluster {
    /// Returns the node and the ID of the disk whose ID starts with `digits`.
    pub(crate) async fn find_disk(&self, digits: &str) -> Result<(NodeId, DiskId)> {
        let view = self.consensus.read().await?.view;
        find(&Fleet::read(view.as_ref())?, digits)
    }

    /// Applies `command` to the disk whose hexadecimal ID starts with `disk`, and returns the full ID.
    ///
    /// The new state is durable on return. Data moves in the background.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchDisk`]; [`Error::TooFewLeft`], [`Error::NoRoom`], [`Error::Shortfall`], [`Error::DiskInUse`],
    /// [`Error::NotDrained`], [`Error::SubstitutesLeft`] or [`Error::LastDisk`] if the command would lose data;
    /// [`Error::DiskChanged`]; [`Error::Meta`].
    pub async fn command_disk(&self, disk: &str, command: DiskCommand) -> Result<String> {
        self.change_disk(disk, Change::Command(command)).await
    }

    /// Sets the kind of the disk whose hexadecimal ID starts with `disk`, and returns the full ID.
    ///
    /// The new kind is durable on return. The shards of pools that require the former kind move in the background.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchDisk`]; [`Error::InvalidDiskKind`]; [`Error::TooFewLeft`] or [`Error::NoRoom`] if a storage
    /// class needs the disk with its former kind; [`Error::DiskChanged`]; [`Error::Meta`].
    pub async fn label_disk(&self, disk: &str, kind: &str) -> Result<String> {
        level::require(self.consensus.read().await?.view.as_ref(), level::CLASSES)?;
        check_disk_kind(kind)?;
        let id = self.change_disk(disk, Change::Label(kind)).await?;
        self.publish_changes().await?;
        Ok(id)
    }

    async fn change_disk(&self, disk: &str, change: Change<'_>) -> Result<String> {
        let (node, id) = self.find_disk(disk).await?;
        let (consensus, name): (Arc<dyn Consensus>, _) = (self.consensus.clone(), roster_name(node));
        for attempt in 0..ATTEMPTS_MAX {
            let view = self.consensus.read().await?.view;
            let fleet = Fleet::read(view.as_ref())?;
            let (version, before) = documents::read_versioned::<Roster>(view.as_ref(), &name)?;
            let mut roster = before.clone();
            let entry = roster.disks.get_mut(&id).filter(|_| fleet.rosters.contains_key(&node));
            let entry = entry.ok_or(Error::DiskChanged { disk: id })?;
            match change {
                Change::Command(command) => command.change(entry),
                Change::Label(kind) => entry.kind = Some(kind.to_owned()),
            }
            // The roster may already have the change: an earlier attempt may have been committed although its proposal
            // appeared to fail.
            let is_done = roster == before;
            match change {
                Change::Command(command) if attempt == 0 || !is_done => {
                    self.refuse_command(&fleet, node, id, command).await?;
                }
                Change::Label(kind) if !is_done => self.refuse_label(&fleet, id, Some(kind)).await?,
                Change::Command(_) | Change::Label(_) => {}
            }
            // The compare-and-swap on the roster's version also detects a change that was undone during the safety
            // checks.
            if is_done || documents::replace(&consensus, &name, version, &roster).await?.is_some() {
                return Ok(id.to_string());
            }
        }
        Err(Error::DiskChanged { disk: id })
    }

    async fn refuse_command(&self, fleet: &Fleet, node: NodeId, disk: DiskId, command: DiskCommand) -> Result<()> {
        let taken = Taken::Disk(disk);
        match command {
            DiskCommand::Drain => {
                self.refuse_too_few(fleet, taken)?;
                self.refuse_no_space(fleet, taken).await
            }
            DiskCommand::Offline => {
                refuse_last(fleet, node, disk)?;
                self.refuse_too_few(fleet, taken)?;
                self.refuse_shortfall(fleet, taken)
            }
            DiskCommand::Remove => self.refuse_removal(fleet, node, disk).await,
            DiskCommand::Undrain | DiskCommand::Online => Ok(()),
        }
    }

    /// Refuses to remove a disk that is still in use.
    async fn refuse_removal(&self, fleet: &Fleet, node: NodeId, disk: DiskId) -> Result<()> {
        self.refuse_slots(disk).await?;
        refuse_last(fleet, node, disk)?;
        if node == self.node() {
            self.refuse_last_prepared(disk).await?;
        }
        if self.topology().disk(disk).is_none() {
            // An absent disk can be removed: its shards count as lost, and are rebuilt from the other shards.
            return Ok(());
        }
        // Only a draining disk can be removed, because any other disk can be assigned slots at any time.
        if !fleet.rosters[&node].disks[&disk].state.is_draining() {
            return Err(Error::NotDrained { disk });
        }
        match find_use(&self.env, self.consensus.as_ref(), &self.tables, &BTreeSet::from([disk])).await? {
            Some(Use::Slots(slots)) => Err(Error::DiskInUse { disk, slots }),
            Some(Use::Substitutes(shards)) => Err(Error::SubstitutesLeft { disk, shards }),
            None => Ok(()),
        }
    }

    /// Refuses to take away `disk` unless the hook that prepares disks succeeds for another disk of this node. A single
    /// node has its keys only in the files that the hook writes.
    async fn refuse_last_prepared(&self, disk: DiskId) -> Result<()> {
        let Some(hook) = self.disk_hook.lock().clone() else { return Ok(()) };
        let topology = self.topology();
        for (_, cluster_disk) in
            topology.disks().iter().filter(|(id, cluster_disk)| **id != disk && cluster_disk.local().is_some())
        {
            let (hook, path) = (hook.clone(), cluster_disk.path.clone());
            if with_timeout(&self.env, self.env.blocking(move || hook(&path))).await.is_some_and(|done| done.is_ok()) {
                return Ok(());
            }
        }
        Err(Error::LastDisk { node: self.node() })
    }

    async fn refuse_slots(&self, disk: DiskId) -> Result<()> {
        let slots = self.tables.slots_of(&BTreeSet::from([disk])).await?;
        if 0 < slots { Err(Error::DiskInUse { disk, slots }) } else { Ok(()) }
    }
}

/// Refuses to take away the last working disk of a node, which needs a disk for its metadata.
fn refuse_last(fleet: &Fleet, node: NodeId, disk: DiskId) -> Result<()> {
    let mut others = fleet.disks().filter(|(of, id, entry)| *of == node && *id != disk && entry.state.is_responsive());
    if others.next().is_none() { Err(Error::LastDisk { node }) } else { Ok(()) }
}

/// Returns the only disk whose ID starts with `disk`. Removed disks are ignored.
fn find(fleet: &Fleet, disk: &str) -> Result<(NodeId, DiskId)> {
    let known = fleet.all_disks().filter(|(_, _, entry)| !entry.state.is_removed());
    let mut found = known.filter(|(_, id, _)| !disk.is_empty() && id.to_string().starts_with(disk));
    match (found.next(), found.next()) {
        (Some((node, id, _)), None) => Ok((node, id)),
        _ => Err(Error::NoSuchDisk { disk: disk.to_owned() }),
    }
}
