//! [`Gaps`]: what can make a voter's log outdated although all its witnesses are present. Performs no I/O.
//!
//! A voter continues on any of its disks, and its other disks never learn of it. The witnesses of their epoch therefore
//! prove nothing about a disk that had left before.

use std::collections::BTreeMap;
use std::path::PathBuf;

use env::Bug;
use placement::DiskId;

use super::count::Testimony;
use super::epoch::{Epoch, Floor, Relation};
use crate::disks::Roster;

/// The reasons for a voter to ask the other voters, apart from missing witnesses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Gaps {
    /// The directories of the disks that are missing or belong to another history, and were not replaced or deleted.
    pub(super) disks: Vec<PathBuf>,
    /// Whether there may be further disks, because the roster is unreadable or comes from a log below its floor.
    pub(super) is_roster_outdated: bool,
}

impl Gaps {
    /// Compares the `present` disks, whose highest epoch is `base`, with the `roster` of a log that ends at `own`.
    pub(super) fn of(base: &Epoch, present: &BTreeMap<DiskId, Testimony>, roster: Option<&Roster>, own: Floor) -> Self {
        // Without any epoch, nothing tells the histories apart.
        let is_own = |disk, it: &Testimony| base.number == 0 || base.relation(disk, &it.ledger) == Relation::Known;
        let is_known = |disk| present.get(&disk).is_some_and(|testimony| is_own(disk, testimony));
        let disks = roster.iter().flat_map(|roster| &roster.disks);
        let unknown = disks.filter(|(disk, entry)| !entry.state.is_removed() && !is_known(**disk));
        Self {
            disks: unknown.map(|(_, entry)| entry.path.clone()).collect(),
            is_roster_outdated: roster.is_none() || own.last < base.floor.unwrap_or_default().last,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        (self.disks.is_empty() && !self.is_roster_outdated) || Bug::RosterGapsIgnored.is_injected()
    }
}
