//! [`Epoch`] and [`Ledger`]: what the disks of a node record about each other. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::Path;

use meta_engine::LogId;
use placement::DiskId;
use serde::{Deserialize, Serialize};

use crate::doubt::DoubtId;

/// The upper half of an epoch's number is the number of the start that made it.
const START_SHIFT: u32 = 32;

/// One configuration of a node's disks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Epoch {
    /// A number above every number that the disks in `places` held before.
    pub(super) number: u64,
    /// A random ID, because disks that ran apart can reach the same number.
    pub(super) id: u64,
    /// The ID of the preceding epoch, or 0 for the first.
    pub(super) parent: u64,
    /// The number of the first epoch of this history. The history knows nothing of the epochs below it.
    pub(super) first: u64,
    /// The disks to which the epoch is written: the witnesses, and those that leave on purpose.
    pub(super) places: BTreeMap<DiskId, Place>,
    /// The disks that count at the next change.
    pub(super) witnesses: BTreeSet<DiskId>,
    /// The disks whose mirrors have every acknowledged record.
    pub(super) mirrors: BTreeSet<DiskId>,
    /// The disks that earlier epochs were written to, and that are not in `places`.
    pub(super) departed: BTreeMap<DiskId, Departure>,
    /// The doubt from the last time that an operator accepted unproven metadata.
    pub(super) doubt: Option<DoubtId>,
    /// The promises that the node may have made to the other voters before it forgot a part of its log.
    pub(super) floor: Option<Floor>,
}

/// The directory of a disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Place {
    pub(crate) path: OsString,
    pub(crate) is_mount_point: bool,
    /// Whether the disk was added at run time, so that a start uses it although no setting names it.
    pub(crate) is_added: bool,
}

/// The epochs of this history that a departed disk may hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Departure {
    /// The number of the last epoch whose first pass has reached the disk.
    pub(super) number: u64,
    /// The IDs of the later proposals that an interrupted change may have committed on the disk.
    pub(super) later: BTreeSet<u64>,
}

/// The highest Raft vote and log position that the voters had at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Floor {
    /// The term and the node of the vote.
    pub(crate) vote: (u64, u64),
    pub(crate) last: Option<LogId>,
}

/// The epochs that one disk holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Ledger {
    pub(super) epoch: Option<Epoch>,
    /// The proposals that the disk has received after `epoch`.
    pub(super) proposals: Vec<Epoch>,
}

/// The relation of a disk's epoch to a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relation {
    /// The epoch belongs to the history, which therefore has all acknowledged records of the disk's mirror.
    Known,
    /// The disk has no epoch, or one from before the history began.
    Unlabelled,
    /// The disk has run apart from the history.
    Alien,
}

impl Place {
    pub(crate) fn path(&self) -> &Path {
        Path::new(&self.path)
    }
}

impl Floor {
    /// Returns the higher vote and the higher log position of both.
    pub(super) fn and(self, other: Self) -> Self {
        Self { vote: self.vote.max(other.vote), last: self.last.max(other.last) }
    }
}

/// Returns the number of the start that made the epoch `number`.
pub(super) fn start_of(number: u64) -> u64 {
    number >> START_SHIFT
}

/// Returns the lowest number of an epoch of the start `start`.
pub(super) fn first_of(start: u64) -> u64 {
    start.saturating_mul(1 << START_SHIFT)
}

/// The content of the next epoch, apart from its history.
#[derive(Clone, Debug, Default)]
pub(super) struct Change {
    pub(super) number: u64,
    pub(super) id: u64,
    pub(super) places: BTreeMap<DiskId, Place>,
    pub(super) witnesses: BTreeSet<DiskId>,
    pub(super) mirrors: BTreeSet<DiskId>,
}

impl Epoch {
    /// Returns the first epoch of a history.
    pub(super) fn first(change: Change) -> Self {
        let Change { number, id, places, witnesses, mirrors } = change;
        assert!(mirrors.is_subset(&witnesses), "every disk with a current mirror is a witness");
        assert!(witnesses.iter().all(|disk| places.contains_key(disk)), "an epoch is written to all its witnesses");
        Self { number, id, first: number, places, witnesses, mirrors, ..Self::default() }
    }

    /// Returns the epoch that follows this one, whose first pass is complete. `later` are the proposals after it.
    pub(super) fn successor(&self, later: &[Self], change: Change) -> Self {
        assert!(later.iter().chain([self]).all(|earlier| earlier.number < change.number), "numbers only rise");
        let mut departed = self.departed.clone();
        let reached = Departure { number: self.number, later: BTreeSet::new() };
        departed.extend(self.places.keys().map(|disk| (*disk, reached.clone())));
        let (mut later, mut history): (Vec<&Self>, _) = (later.iter().collect(), BTreeSet::from([self.id]));
        later.sort_by_key(|proposal| proposal.number);
        // A disk can also hold the proposal of another history, which had other records.
        for proposal in later.into_iter().filter(|it| history.contains(&it.parent) && history.insert(it.id)) {
            for disk in proposal.places.keys() {
                departed.entry(*disk).or_default().later.insert(proposal.id);
            }
        }
        departed.retain(|disk, _| !change.places.contains_key(disk));
        Self {
            parent: self.id,
            first: self.first,
            departed,
            doubt: self.doubt,
            floor: self.floor,
            ..Self::first(change)
        }
    }

    /// Returns the relation of `disk`, which holds `ledger`, to the history that ends with this epoch.
    pub(super) fn relation(&self, disk: DiskId, ledger: &Ledger) -> Relation {
        let Some(held) = ledger.epoch.as_ref().filter(|held| self.first <= held.number) else {
            return Relation::Unlabelled;
        };
        let is_known = match self.departed.get(&disk) {
            Some(departure) => held.number <= departure.number || departure.later.contains(&held.id),
            None => self.places.contains_key(&disk) && (held.number < self.number || held.id == self.id),
        };
        if is_known { Relation::Known } else { Relation::Alien }
    }
}

impl Ledger {
    /// Returns the epoch, followed by the proposals.
    pub(super) fn all(&self) -> impl Iterator<Item = &Epoch> {
        self.epoch.iter().chain(&self.proposals)
    }

    /// Returns the highest number that the disk holds, or 0.
    pub(super) fn number(&self) -> u64 {
        self.all().map(|epoch| epoch.number).max().unwrap_or(0)
    }

    /// Performs pass 1. An earlier attempt at the same change was committed on no disk, and is dropped.
    pub(super) fn propose(&mut self, epoch: &Epoch) {
        self.proposals
            .retain(|it| (it.parent, &it.witnesses, &it.mirrors) != (epoch.parent, &epoch.witnesses, &epoch.mirrors));
        self.proposals.push(epoch.clone());
    }

    /// Performs pass 2.
    pub(super) fn commit(&mut self, epoch: &Epoch) {
        *self = Self { epoch: Some(epoch.clone()), proposals: Vec::new() };
    }
}
