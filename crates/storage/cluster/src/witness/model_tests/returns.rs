//! One voter that starts and continues on any of its disks. The other voters have every entry of a log without forks.

use std::collections::{BTreeMap, BTreeSet};

use meta_engine::LogId;
use placement::DiskId;

use super::super::count::{Count, Testimony};
use super::super::epoch::{Change, Epoch, Floor, Ledger, Place, first_of, start_of};
use super::super::gaps::Gaps;
use super::{Rng, search};
use crate::disks::{Entry, Roster};

type Disks = BTreeSet<DiskId>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    None,
    /// As in release 0.8.
    WitnessesSuffice,
    PresenceSuffices,
    FloorIgnored,
}

/// A disk with a mirror, whose log has `length` entries.
#[derive(Clone, Default)]
struct Disk {
    ledger: Ledger,
    length: usize,
}

struct Voter<'a> {
    rng: &'a Rng,
    mistake: Mistake,
    disks: BTreeMap<DiskId, Disk>,
    /// The voter's roster after each entry of the cluster's log.
    log: Vec<Disks>,
    /// The epoch and the length of the log while the voter runs.
    running: Option<(Epoch, usize)>,
    /// The length of the longest log that the voter has acknowledged.
    promised: usize,
    serial: u64,
}

fn end(length: usize) -> Floor {
    Floor { last: Some(LogId { term: 1, node: 1, index: length as u64 }), ..Floor::default() }
}

impl<'a> Voter<'a> {
    fn new(rng: &'a Rng, mistake: Mistake, disk_count: usize) -> Self {
        let first: Disks = (0..).take(disk_count).map(DiskId).collect();
        let disks = first.iter().map(|disk| (*disk, Disk::default())).collect();
        let mut voter = Self { rng, mistake, disks, log: vec![first.clone()], running: None, promised: 0, serial: 0 };
        let epoch = Epoch::first(voter.change(first, first_of(1)));
        voter.run(epoch, 1);
        voter
    }

    /// Acknowledges a new entry, if the voter runs.
    fn write(&mut self) {
        let Some((epoch, _)) = self.running.take() else { return };
        self.log.push(self.disks.keys().copied().collect());
        self.run(epoch, self.log.len());
    }

    fn some_disks(&self) -> Disks {
        let share = 2 + self.rng.below(4);
        self.disks.keys().copied().filter(|_| !self.rng.one_in(share)).collect()
    }

    fn highest_number(&self, disks: &Disks) -> u64 {
        disks.iter().map(|disk| self.disks[disk].ledger.number()).max().unwrap_or(0)
    }

    fn change(&mut self, witnesses: Disks, number: u64) -> Change {
        self.serial += 1;
        let places = witnesses.iter().map(|disk| (*disk, Place::default())).collect();
        Change { number, id: self.serial, places, mirrors: witnesses.clone(), witnesses }
    }

    fn run(&mut self, epoch: Epoch, length: usize) {
        for disk in self.disks.iter_mut().filter(|(id, _)| epoch.witnesses.contains(id)).map(|(_, disk)| disk) {
            disk.ledger.commit(&epoch);
            disk.length = length;
        }
        (self.running, self.promised) = (Some((epoch, length)), self.promised.max(length));
    }

    /// Continues on `disks`, if one of them is in use.
    fn continue_on(&mut self, disks: Disks) {
        let Some((epoch, length)) = self.running.take().filter(|it| !it.0.witnesses.is_disjoint(&disks)) else {
            return;
        };
        let change = self.change(disks.clone(), self.highest_number(&disks) + 1);
        self.run(epoch.successor(&[], change), length);
    }

    fn has_gaps(&self, base: &Epoch, present: &BTreeMap<DiskId, Testimony>, length: usize) -> bool {
        let counts = |disk: &&DiskId| self.mistake != Mistake::PresenceSuffices || !present.contains_key(disk);
        let disks = self.log[length - 1].iter().filter(counts).map(|disk| (*disk, Entry::default())).collect();
        let own = end(if self.mistake == Mistake::FloorIgnored { usize::MAX } else { length });
        self.mistake != Mistake::WitnessesSuffice && !Gaps::of(base, present, Some(&Roster { disks }), own).is_empty()
    }

    fn start(&mut self, disks: Disks) -> Result<(), String> {
        let testimony = |disk: &DiskId| Testimony { ledger: self.disks[disk].ledger.clone(), has_mirror: true };
        let present = disks.iter().map(|disk| (*disk, testimony(disk))).collect();
        let Some(count) = Count::of(&present, |_, _| false) else { return Ok(()) };
        let number = first_of(start_of(self.highest_number(&disks)) + 1);
        let sources = if count.verdict.has_sources() { &count.sources } else { &disks };
        let length = sources.iter().map(|disk| self.disks[disk].length).max().expect("a disk has an epoch");
        let mut epoch = match count.verdict.has_sources() {
            true => count.base.successor(&[], self.change(count.present.clone(), number)),
            false => Epoch::first(self.change(disks, number)),
        };
        if !count.is_complete() || self.has_gaps(&count.base, &present, length) {
            epoch.floor = Some(end(self.log.len()));
        }
        if end(length).and(epoch.floor.unwrap_or_default()).last < end(self.promised).last {
            return Err("the voter would elect a log without an entry that it has acknowledged".to_owned());
        }
        self.run(epoch, length);
        Ok(())
    }

    /// Adds a disk, or deletes one that never returns.
    fn change_roster(&mut self) {
        let Some((epoch, _)) = self.running.clone() else { return };
        let unused = self.disks.keys().copied().find(|disk| !epoch.witnesses.contains(disk));
        let added = match unused.filter(|_| 3 < self.disks.len()) {
            Some(deleted) => self.disks.remove(&deleted).and(None),
            None => Some(DiskId(100 + u128::from(self.serial))),
        };
        self.disks.extend(added.map(|disk| (disk, Disk::default())));
        self.write();
        self.continue_on(epoch.witnesses.into_iter().chain(added).collect());
    }
}

fn history(rng: &Rng, mistake: Mistake) -> Result<(), String> {
    let mut voter = Voter::new(rng, mistake, 2 + rng.below(2));
    for _ in 0..40 {
        match rng.below(8) {
            0 => voter.change_roster(),
            1 => voter.continue_on(voter.some_disks()),
            2 | 3 => voter.write(),
            _ => voter.start(voter.some_disks())?,
        }
    }
    Ok(())
}

#[test]
fn a_voter_that_starts_without_asking_has_forgotten_nothing() {
    search(1000, |rng| history(rng, Mistake::None)).unwrap();
}

#[test]
fn nightly_the_gaps_are_found_in_many_histories() {
    search(100_000, |rng| history(rng, Mistake::None)).unwrap();
}

#[test]
fn the_histories_reveal_a_disk_that_is_overlooked() {
    for mistake in [Mistake::WitnessesSuffice, Mistake::PresenceSuffices] {
        assert!(search(50_000, |rng| history(rng, mistake)).is_err(), "{mistake:?}");
    }
}

/// Random histories reach this too rarely.
#[test]
fn a_log_below_its_floor_may_not_list_the_disk_on_which_the_voter_has_continued() {
    for mistake in [Mistake::None, Mistake::FloorIgnored] {
        let (rng, old) = (Rng::new(0), [DiskId(0), DiskId(1)]);
        let mut voter = Voter::new(&rng, mistake, 2);
        voter.continue_on([old[0]].into());
        voter.change_roster();
        let added = *voter.disks.keys().next_back().unwrap();
        voter.start([old[1]].into()).unwrap();
        voter.continue_on(old.into());
        voter.start([added].into()).unwrap();
        voter.write();
        assert_eq!(voter.start(old.into()).is_ok(), mistake == Mistake::None);
    }
}
