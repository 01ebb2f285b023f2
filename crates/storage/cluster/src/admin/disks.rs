//! Operator commands for one disk: drain, undrain, offline, online, remove and label.

use std::sync::Arc;
use std::time::Duration;

use meta::Consensus;
use meta::level::{self, FeatureLevel};
use placement::{DiskId, NodeId};

use super::refusal::SafetyChecks;
use crate::cluster::Cluster;
use crate::disks::{Entry, Roster, check_disk_kind, roster_name};
use crate::documents;
use crate::error::{Error, Result};
use crate::health::disk_reports::DiskReports;
use crate::membership::fleet::Fleet;

/// Maximum attempts of a disk command when the node's list of disks (the roster) changes during the safety checks.
const ATTEMPTS_MAX: usize = 4;

/// The interval between two queries for the witnesses of a node that has lost a disk.
const RELEASE_INTERVAL: Duration = Duration::from_millis(100);
/// The limit of that wait. It covers several rounds of a disk monitor that waits for a hung disk.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5 * 60);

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
    pub(super) fn change(self, entry: &mut Entry, level: FeatureLevel) {
        entry.marks_reuse |= self == Self::Remove && !entry.state.is_removed() && level::REUSE_MARKS <= level;
        // The node visits the directory until it has erased the disk. The path of an absent disk may be that of the
        // original store, if this is a copy.
        entry.is_added |= self == Self::Remove && entry.state.is_responsive();
        entry.state = entry.state.after(self);
    }
}

/// A change to the entry of one disk in its node's roster.
#[derive(Clone, Copy)]
pub(super) enum Change<'a> {
    Command(DiskCommand),
    Label(&'a str),
}

impl Change<'_> {
    /// Checks and commits the change for the disk whose ID starts with `disk`, and returns the full ID.
    pub(super) async fn apply(self, cluster: &Cluster, disk: &str, is_recoded: bool) -> Result<String> {
        let (node, id) = find_disk(cluster, disk).await?;
        let (consensus, name): (Arc<dyn Consensus>, _) = (cluster.consensus.clone(), roster_name(node));
        for attempt in 0..ATTEMPTS_MAX {
            let view = cluster.consensus.read().await?.view;
            let fleet = Fleet::read(view.as_ref())?;
            let (version, before) = documents::read_versioned::<Roster>(view.as_ref(), &name)?;
            let mut roster = before.clone();
            let entry = roster.disks.get_mut(&id).filter(|_| fleet.rosters.contains_key(&node));
            let entry = entry.ok_or(Error::DiskChanged { disk: id })?;
            match self {
                Self::Command(command) => command.change(entry, view.level()),
                Self::Label(kind) => entry.kind = Some(kind.to_owned()),
            }
            // The roster may already have the change: an earlier attempt may have been committed although its proposal
            // appeared to fail.
            let is_done = roster == before;
            let checks = SafetyChecks { cluster, fleet: &fleet, is_recoded };
            match self {
                Self::Command(command) if attempt == 0 || !is_done => {
                    checks.refuse_command(node, id, command).await?;
                }
                Self::Label(kind) if !is_done => checks.refuse_label(id, Some(kind)).await?,
                Self::Command(_) | Self::Label(_) => {}
            }
            // The compare-and-swap on the roster's version also detects a change that was undone during the safety
            // checks.
            if is_done || documents::replace(&consensus, &name, version, &roster).await?.is_some() {
                return Ok(id.to_string());
            }
        }
        Err(Error::DiskChanged { disk: id })
    }
}

impl Cluster {
    /// Applies `command` to the disk whose hexadecimal ID starts with `disk`, and returns the full ID.
    ///
    /// The new state is durable on return. Data moves in the background.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchDisk`]; [`Error::TooFewLeft`], [`Error::NoRoom`], [`Error::Shortfall`], [`Error::DiskInUse`],
    /// [`Error::NotDrained`], [`Error::SubstitutesLeft`], [`Error::MirrorLeft`] or [`Error::LastDisk`] if the command
    /// would lose data; [`Error::RackNeeded`]; [`Error::DiskChanged`]; [`Error::Meta`].
    pub async fn command_disk(&self, disk: &str, command: DiskCommand) -> Result<String> {
        Change::Command(command).apply(self, disk, false).await
    }

    /// Removes a disk as [`DiskCommand::Remove`] does, and waits until it can be detached: until its node has
    /// closed it, and no longer counts it among the witnesses of its metadata. A node that is down is not waited for.
    ///
    /// # Errors
    ///
    /// As [`Cluster::command_disk`]. [`Error::NotReleased`] if the wait times out. Another call then repeats only
    /// the wait.
    pub async fn remove_disk(&self, disk: &str) -> Result<String> {
        let fleet = Fleet::read(self.consensus.read().await?.view.as_ref())?;
        let (node, id) = match find(&fleet, disk, |entry| !entry.state.is_removed()) {
            Ok((node, id)) => self.command_disk(&id.to_string(), DiskCommand::Remove).await.map(|_| (node, id))?,
            Err(_) => find(&fleet, disk, |_| true)?,
        };
        let index = self.consensus.read().await?.index;
        let (reports, deadline) = (DiskReports::of(self), self.env.clock.monotonic() + RELEASE_TIMEOUT);
        loop {
            // Up to release 0.8, a disk that is added in the same directory replaces the entry.
            let fleet = Fleet::read(self.consensus.newest().view.as_ref())?;
            let is_replaced = fleet.all_disks().all(|(_, other, _)| other != id);
            let is_removed =
                fleet.all_disks().any(|(owner, other, it)| (owner, other) == (node, id) && it.state.is_removed());
            if !is_removed && !is_replaced {
                return Err(Error::DiskChanged { disk: id });
            }
            let is_released = match reports.fetch(node, Some(index)).await {
                Some(report) => {
                    (is_replaced || report.has_released(id))
                        && report.disks().is_none_or(|report| !report.witnesses.contains(&id))
                }
                None => self.availability_tracker.is_down(node),
            };
            if is_released {
                return Ok(id.to_string());
            }
            if deadline <= self.env.clock.monotonic() {
                return Err(Error::NotReleased { disk: id, node });
            }
            self.env.clock.sleep(RELEASE_INTERVAL).await;
        }
    }

    /// Sets the kind of the disk whose hexadecimal ID starts with `disk`, and returns the full ID.
    ///
    /// The new kind is durable on return. The shards of pools that require the former kind move in the background.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchDisk`]; [`Error::InvalidDiskKind`]; [`Error::TooFewLeft`], [`Error::RackNeeded`] or
    /// [`Error::NoRoom`] if a storage class needs the disk with its former kind; [`Error::DiskChanged`];
    /// [`Error::Meta`].
    pub async fn label_disk(&self, disk: &str, kind: &str) -> Result<String> {
        level::require(self.consensus.read().await?.view.as_ref(), level::CLASSES)?;
        check_disk_kind(kind)?;
        let id = Change::Label(kind).apply(self, disk, false).await?;
        self.publish_changes().await?;
        Ok(id)
    }
}

/// Returns the node and the ID of the disk whose ID starts with `digits`. Removed disks are ignored.
pub(crate) async fn find_disk(cluster: &Cluster, digits: &str) -> Result<(NodeId, DiskId)> {
    let view = cluster.consensus.read().await?.view;
    find(&Fleet::read(view.as_ref())?, digits, |entry| !entry.state.is_removed())
}

/// Returns the only candidate whose ID starts with `disk`. If several nodes list it, prefers the one that uses it, and
/// then one that has yet to erase it.
fn find(fleet: &Fleet, disk: &str, is_candidate: fn(&Entry) -> bool) -> Result<(NodeId, DiskId)> {
    let known = fleet.all_disks().filter(|(_, _, entry)| is_candidate(entry));
    let found = Vec::from_iter(known.filter(|(_, id, _)| !disk.is_empty() && id.to_string().starts_with(disk)));
    match found.iter().max_by_key(|(_, _, entry)| (!entry.state.is_lost(), entry.is_added)) {
        Some(&(node, id, _)) if found.iter().all(|(_, other, _)| *other == id) => Ok((node, id)),
        _ => Err(Error::NoSuchDisk { disk: disk.to_owned() }),
    }
}
