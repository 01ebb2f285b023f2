//! The disks of one node. A step starts the node on any subset of them or changes its epoch, and may crash in any pass.

use std::collections::{BTreeMap, BTreeSet};

use placement::DiskId;

use super::super::count::{Count, Testimony, Verdict, margin};
use super::super::epoch::{Change, Epoch, Ledger, Place, Relation};
use super::{Rng, search};

type Disks = BTreeSet<DiskId>;
/// The acknowledged records of a mirror.
type Log = BTreeSet<u64>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    None,
    HalfMayWrite,
    OnePass,
    ProposalsIgnored,
    UnlistedWithoutEpoch,
    LeavingDiskNotTold,
    NothingSetAside,
}

#[derive(Clone, Default)]
struct Disk {
    ledger: Ledger,
    log: Option<Log>,
}

struct Node<'a> {
    rng: &'a Rng,
    mistake: Mistake,
    /// Whether an operator or the other voters let the node continue without a majority.
    has_consent: bool,
    disks: BTreeMap<DiskId, Disk>,
    running: Option<(Epoch, Log)>,
    acknowledged: Log,
    serial: u64,
}

impl Node<'_> {
    fn subset(&self, disks: &Disks) -> Disks {
        let share = 2 + self.rng.below(4);
        disks.iter().copied().filter(|_| !self.rng.one_in(share)).collect()
    }

    fn disk(&mut self, id: DiskId) -> &mut Disk {
        self.disks.get_mut(&id).unwrap()
    }

    fn count(&self, present: &Disks) -> Option<Count> {
        let testimony = |id: &DiskId| {
            let Disk { mut ledger, log } = self.disks[id].clone();
            ledger.proposals.retain(|_| self.mistake != Mistake::ProposalsIgnored || ledger.epoch.is_none());
            (*id, Testimony { ledger, has_mirror: log.is_some() })
        };
        Count::of(&present.iter().map(testimony).collect(), |_, _| false)
    }

    fn log_of(&self, disks: &Disks) -> Log {
        disks.iter().flat_map(|id| self.disks[id].log.iter().flatten()).copied().collect()
    }

    fn change(&mut self, seen: &Disks, writers: &Disks, witnesses: Disks, mirrors: Disks) -> Change {
        self.serial += 1;
        let number = seen.iter().map(|id| self.disks[id].ledger.number()).max().unwrap_or(0) + 1;
        let places = writers.iter().map(|id| (*id, Place::default())).collect();
        Change { number, id: self.serial, places, witnesses, mirrors }
    }

    /// Runs both passes, unless the node crashes, and then acknowledges a record.
    fn make(&mut self, epoch: Epoch, log: Log) {
        self.running = None;
        let writers: Disks = epoch.places.keys().copied().collect();
        let passes = [Ledger::propose, Ledger::commit];
        for pass in &passes[usize::from(self.mistake == Mistake::OnePass)..] {
            let crashes = self.rng.one_in(6);
            for id in if crashes { self.subset(&writers) } else { writers.clone() } {
                pass(&mut self.disk(id).ledger, &epoch);
            }
            if crashes {
                return;
            }
        }
        self.acknowledge(epoch, log);
    }

    fn acknowledge(&mut self, epoch: Epoch, mut log: Log) {
        self.serial += 1;
        log.insert(self.serial);
        self.acknowledged.insert(self.serial);
        epoch.mirrors.iter().for_each(|id| self.disk(*id).log = Some(log.clone()));
        self.running = Some((epoch, log));
    }

    fn start(&mut self) {
        self.running = None;
        let present = self.subset(&self.disks.keys().copied().collect());
        let Some(count) = self.count(&present) else { return };
        let is_forced = self.has_consent || (self.mistake == Mistake::HalfMayWrite && count.verdict == Verdict::Half);
        let chosen = self.subset(&present).into_iter().find(|id| self.disks[id].log.is_some());
        if count.verdict.may_write() || (is_forced && count.verdict.has_sources() && self.rng.one_in(2)) {
            let change = self.change(&present, &count.present, count.present.clone(), count.sources.clone());
            self.make(count.base.successor(&count.later, change), self.log_of(&count.sources));
        } else if let Some(chosen) = chosen.filter(|_| self.has_consent) {
            present.iter().filter(|id| **id != chosen).for_each(|id| self.disk(*id).log = None);
            let change = self.change(&present, &present, present.clone(), [chosen].into());
            self.make(Epoch::first(change), self.log_of(&[chosen].into()));
        }
    }

    /// Changes the working disks and the mirrors of the running node.
    fn reconfigure(&mut self, epoch: &Epoch, log: Log) -> Result<(), String> {
        let working = self.subset(&self.disks.keys().copied().collect());
        if !margin(&working, [epoch]).is_gt() && !self.has_consent {
            return Ok(());
        }
        for id in working.difference(&epoch.witnesses) {
            if epoch.relation(*id, &self.disks[id].ledger) != Relation::Known
                && self.mistake != Mistake::NothingSetAside
            {
                self.disk(*id).log = None;
            }
        }
        let witnesses = if self.rng.one_in(3) { self.subset(&working) } else { working.clone() };
        // The monitor may empty and fill the mirror of any witness.
        let filled = self.subset(&(&working & &epoch.witnesses));
        if !self.log_of(&filled).is_subset(&log) {
            return Err("a mirror with other acknowledged records is emptied".to_owned());
        }
        filled.iter().for_each(|id| self.disk(*id).log = Some(log.clone()));
        let mirrors = &self.subset(&(&epoch.mirrors | &filled)) & &witnesses;
        if mirrors.is_empty() {
            return Ok(());
        }
        if self.mistake == Mistake::UnlistedWithoutEpoch {
            self.acknowledge(Epoch { mirrors, ..epoch.clone() }, log);
            return Ok(());
        }
        let writers = if self.mistake == Mistake::LeavingDiskNotTold { witnesses.clone() } else { working.clone() };
        let change = self.change(&working, &writers, witnesses, mirrors);
        self.make(epoch.successor(&[], change), log);
        Ok(())
    }

    /// Checks a start on some subsets of the disks, and on all of them.
    fn check(&self) -> Result<(), String> {
        let all: Disks = self.disks.keys().copied().collect();
        if self.count(&all).is_none_or(|count| count.verdict != Verdict::Majority) {
            let ledgers: Vec<&Ledger> = self.disks.values().map(|disk| &disk.ledger).collect();
            return Err(format!("all disks together do not start: {ledgers:?}"));
        }
        for count in (0..3).filter_map(|_| self.count(&self.subset(&all))) {
            let serves = count.verdict.may_write() || count.verdict == Verdict::Half;
            if serves && count.sources.iter().any(|id| self.log_of(&[*id].into()) != self.acknowledged) {
                return Err(format!("a start serves outdated metadata: {count:?}"));
            }
        }
        Ok(())
    }
}

fn history(rng: &Rng, mistake: Mistake, has_consent: bool) -> Result<(), String> {
    let disks: BTreeMap<DiskId, Disk> = (0..2 + rng.below(5) as u128).map(|id| (DiskId(id), Disk::default())).collect();
    let first: Disks = disks.keys().copied().take(1 + rng.below(6)).collect();
    let mut node = Node { rng, mistake, has_consent, disks, running: None, acknowledged: Log::new(), serial: 0 };
    let epoch = Epoch::first(node.change(&first, &first, first.clone(), first.iter().copied().take(3).collect()));
    first.iter().for_each(|id| node.disk(*id).ledger.commit(&epoch));
    node.acknowledge(epoch, Log::new());
    for _ in 0..12 {
        match node.running.clone().filter(|_| !rng.one_in(3)) {
            Some((epoch, log)) => node.reconfigure(&epoch, log)?,
            None => node.start(),
        }
        if !has_consent {
            node.check()?;
        }
    }
    Ok(())
}

#[test]
fn a_node_that_serves_has_every_acknowledged_record_and_all_its_disks_start() {
    search(400, |rng| history(rng, Mistake::None, false)).unwrap();
}

#[test]
fn no_consent_lets_a_node_empty_a_mirror_with_other_records() {
    search(1000, |rng| history(rng, Mistake::None, true)).unwrap();
}

#[test]
fn nightly_the_rules_hold_in_many_histories() {
    search(50_000, |rng| history(rng, Mistake::None, rng.one_in(2))).unwrap();
}

#[test]
fn the_histories_reveal_each_mistake() {
    use Mistake::*;
    for mistake in [HalfMayWrite, OnePass, ProposalsIgnored, UnlistedWithoutEpoch, LeavingDiskNotTold, NothingSetAside]
    {
        assert!(search(20_000, |rng| history(rng, mistake, mistake == NothingSetAside)).is_err(), "{mistake:?}");
    }
}
