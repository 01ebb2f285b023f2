//! Randomized tests that compare an index that has spilled to the disk with a plain map.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use env::{Entropy, Failure, Files, SeededEntropy, SimFiles};
use erasure::ShardIdentity;

use super::entry::COPIES_MANY;
use super::{Change, Entry, Index, Limits, Position, RunDirectory, State, Tally};
use crate::extent::{Extent, Extents};

const LIMITS: Limits = Limits { bytes_max: 68 * 40, runs_max: 3 };
const RECORD_SIZE: u64 = 4096;

struct Rng(SeededEntropy);

impl Rng {
    fn below(&self, limit: usize) -> usize {
        let mut bytes = [0; 8];
        self.0.fill(&mut bytes);
        usize::try_from(u64::from_le_bytes(bytes) % limit as u64).unwrap()
    }

    fn one_in(&self, count: usize) -> bool {
        self.below(count) == 0
    }
}

/// The expected contents of the index.
#[derive(Clone, Default)]
struct Model(BTreeMap<ShardIdentity, Entry>);

impl Model {
    fn apply(&mut self, change: &Change) {
        let identity = change.identity();
        let old = self.0.get(&identity).copied();
        let copies = old.map_or(0, |old| old.copies);
        match *change {
            Change::Put { position, size, group, intent_epoch, .. } => {
                if old.is_none_or(|old| old.position < position) {
                    let copies = COPIES_MANY.min(copies + 1);
                    let entry = Entry { position, size, group, intent_epoch, state: State::Live, copies };
                    self.0.insert(identity, entry);
                }
            }
            Change::Delete { position, .. } => {
                if old.is_some_and(|old| old.position < position) {
                    let entry = Entry { position, size: 0, group: 0, intent_epoch: 0, state: State::Deleted, copies };
                    self.0.insert(identity, entry);
                }
            }
        }
    }

    fn release(&mut self, identity: &ShardIdentity) {
        let Some(entry) = self.0.get_mut(identity) else { return };
        if entry.copies < COPIES_MANY {
            entry.copies = entry.copies.saturating_sub(1);
        }
        if entry.state == State::Deleted && entry.copies == 0 {
            self.0.remove(identity);
        }
    }

    fn tally(&self, extent: u32) -> Tally {
        let mut tally = Tally::default();
        self.0.values().filter(|entry| entry.position.extent == extent).for_each(|entry| tally.add(entry));
        tally
    }
}

/// An index, the log from which it is built, and its expected contents.
struct History {
    rng: Rng,
    files: SimFiles,
    extents: Extents,
    index: Index,
    model: Model,
    log: Vec<Change>,
    standing: BTreeSet<u32>,
    next: Position,
    /// The expected contents at each log position at which the index may have been persisted.
    kept: Vec<(Position, Model)>,
}

fn position_of(change: &Change) -> Position {
    match *change {
        Change::Put { position, .. } | Change::Delete { position, .. } => position,
    }
}

impl History {
    fn new(seed: u64) -> Self {
        let files = SimFiles::new(seed);
        files.create_directories(Path::new("/extents")).unwrap();
        files.sync_directory(Path::new("/")).unwrap();
        let mut history = Self {
            rng: Rng(SeededEntropy::new(seed)),
            extents: extents(&files),
            index: index(&files),
            files,
            model: Model::default(),
            log: Vec::new(),
            standing: BTreeSet::new(),
            next: Position::default(),
            kept: vec![(Position::default(), Model::default())],
        };
        history.start_extent();
        history
    }

    fn start_extent(&mut self) {
        self.next = Position { extent: self.next.extent + 1, offset: RECORD_SIZE };
        self.standing.insert(self.next.extent);
        self.extents.insert(extent(self.next.extent));
    }

    /// Returns a random shard. Some of the writes have several shards.
    fn any_shard(&self) -> ShardIdentity {
        let write = self.rng.below(40) as u128;
        let stripes = if write.is_multiple_of(8) { 12 } else { 1 };
        let stripe = u32::try_from(self.rng.below(stripes)).unwrap();
        ShardIdentity { write_id: write << 100 | write, stripe, index: 1 }
    }

    fn place(&mut self) -> Position {
        let position = self.next;
        self.next.offset += RECORD_SIZE;
        position
    }

    fn append(&mut self, changes: Vec<Change>) {
        self.index.apply(&changes, self.next).unwrap();
        changes.iter().for_each(|change| self.model.apply(change));
        self.log.extend(changes);
        self.note();
        // Spilling the index to the disk may hit an injected failure, in which case all entries stay in memory.
        drop(self.index.spill_if_due(&self.extents));
    }

    fn write(&mut self) {
        let mut changes = Vec::new();
        for _ in 0..=self.rng.below(5) {
            let (identity, position) = (self.any_shard(), self.place());
            let is_known = self.model.0.get(&identity).is_some_and(|entry| entry.state != State::Deleted);
            if is_known && self.rng.one_in(2) {
                changes.push(Change::Delete { identity, position });
            } else {
                let size = u32::try_from(self.rng.below(3000)).unwrap();
                changes.push(Change::Put { identity, position, size, group: 3, intent_epoch: 9 });
            }
        }
        self.append(changes);
    }

    fn damage(&mut self) {
        let identity = self.any_shard();
        let entry = self.model.0.get(&identity).copied();
        let position = entry.map_or(self.next, |entry| entry.position);
        let is_live = entry.is_some_and(|entry| entry.state == State::Live);
        assert_eq!(self.index.mark_damaged(&identity, position).unwrap(), is_live);
        if let Some(entry) = self.model.0.get_mut(&identity).filter(|_| is_live) {
            entry.state = State::Damaged;
        }
        self.note();
    }

    /// Empties an extent and removes it, as compaction does.
    fn compact(&mut self) {
        let candidates: Vec<u32> = self.standing.iter().copied().filter(|id| *id != self.next.extent).collect();
        if candidates.is_empty() {
            return;
        }
        let id = candidates[self.rng.below(candidates.len())];
        if self.model.tally(id).damaged != 0 {
            return;
        }
        let entries = self.index.in_range(id, &(0..u64::MAX)).unwrap();
        let expected = self.model.0.iter().filter(|(_, entry)| entry.position.extent == id);
        assert_eq!(entries, expected.map(|(identity, entry)| (*identity, *entry)).collect::<Vec<_>>());
        let mut copies = Vec::new();
        for (identity, Entry { size, group, intent_epoch, state, .. }) in entries {
            let position = self.place();
            copies.push(match state {
                State::Deleted => Change::Delete { identity, position },
                _ => Change::Put { identity, position, size, group, intent_epoch },
            });
        }
        self.append(copies);
        assert_eq!(self.index.tally(id), Tally::default());
        let here = self.log.iter().filter(|change| position_of(change).extent == id);
        let gone: Vec<ShardIdentity> =
            here.filter(|change| matches!(change, Change::Put { .. })).map(Change::identity).collect();
        self.index.release(&gone).unwrap();
        gone.iter().for_each(|identity| self.model.release(identity));
        self.standing.remove(&id);
        drop(self.extents.remove(id));
        self.note();
    }

    /// Rebuilds the index from the disk, as recovery does.
    fn restart(&mut self, cuts_power: bool) {
        self.files.cancel_failures();
        let lost: BTreeSet<u32> = self.standing.iter().copied().filter(|_| self.rng.one_in(20)).collect();
        self.standing.retain(|id| !lost.contains(id));
        self.files = if cuts_power { self.files.power_cut(self.rng.below(1000) as u64) } else { self.files.kill() };
        self.extents = extents(&self.files);
        self.standing.iter().for_each(|id| self.extents.insert(extent(*id)));
        self.index = index(&self.files);
        let opened = self.index.open_runs();
        self.index.clean().unwrap();
        let place = opened.map_or(Position::default(), |(place, _)| place);
        let tail: Vec<Change> = self.log.iter().copied().filter(|change| place <= position_of(change)).collect();
        let tail: Vec<Change> =
            tail.into_iter().filter(|change| self.standing.contains(&position_of(change).extent)).collect();
        self.index.apply(&tail, self.next).unwrap();
        let dropped = self.index.drop_extents(&self.standing, &lost).unwrap();
        assert!(dropped.iter().all(|(_, entry)| lost.contains(&entry.position.extent)));
        self.index.gather_if_small().unwrap();
        // The index may match any model kept for the persisted log position: damage marks and record counts that
        // changed after it may or may not have been persisted.
        let entries = self.entries();
        let is_found = |(kept, model): &(Position, Model)| {
            let mut model = model.clone();
            tail.iter().for_each(|change| model.apply(change));
            model.0.retain(|_, entry| self.standing.contains(&entry.position.extent));
            *kept == place && model.0 == entries
        };
        assert!(self.kept.iter().any(is_found), "the index is what it was at its place, and what came later");
        self.model = Model(entries);
        self.note();
        self.start_extent();
    }

    fn entries(&self) -> BTreeMap<ShardIdentity, Entry> {
        self.index.select(|_| true).unwrap().into_iter().collect()
    }

    /// Records the current model, because the index may be persisted at any time.
    fn note(&mut self) {
        self.kept.push((self.index.applied(), self.model.clone()));
    }

    fn check(&self) {
        assert_eq!(self.entries(), self.model.0);
        for extent in 1..=self.next.extent {
            assert_eq!(self.index.tally(extent), self.model.tally(extent), "of extent {extent}");
        }
        let identity = self.any_shard();
        assert_eq!(self.index.get(&identity).unwrap(), self.model.0.get(&identity).copied());
        let of_write = self.index.of_writes(&[identity.write_id]).unwrap();
        let after = self.any_shard();
        let inventory = self.index.inventory(Some(after), 7).unwrap();
        let shards =
            self.model.0.iter().filter(|(_, entry)| entry.state != State::Deleted).map(|(identity, _)| *identity);
        let expected = shards.clone().filter(|shard| shard.write_id == identity.write_id);
        assert!(of_write.iter().map(|shard| shard.identity).eq(expected));
        assert!(inventory.iter().map(|shard| shard.identity).eq(shards.filter(|shard| after < *shard).take(7)));
    }
}

fn extent(id: u32) -> Extent {
    Extent { id, nonce: u64::from(id) * 7, end: 1 << 30, is_sealed: true }
}

fn extents(files: &SimFiles) -> Extents {
    Extents::new(Arc::new(files.clone()), "/extents".into(), 4)
}

fn index(files: &SimFiles) -> Index {
    let (entropy, directory) = (Arc::new(SeededEntropy::new(files.calls())), Path::new("/extents").to_path_buf());
    Index::new(RunDirectory { files: Arc::new(files.clone()), entropy, directory, disk_id: 5 }, LIMITS)
}

#[test]
fn an_index_in_runs_is_a_map_whatever_happens_to_it() {
    let mut parts = 0;
    for seed in 0..2000 {
        println!("seed {seed}");
        let mut history = History::new(seed);
        for _ in 0..80 {
            match history.rng.below(24) {
                0..11 => history.write(),
                11 => history.damage(),
                12..14 => history.start_extent(),
                14..18 => history.compact(),
                18..20 => drop(history.index.merge_next(&history.extents)),
                20 => history.restart(true),
                // Spills the index to a sorted run, as closing a disk does.
                21 if history.rng.one_in(2) => drop(history.index.spill(&history.extents)),
                21 => history.restart(false),
                22 => {
                    let failure = [Failure::Io, Failure::NoSpace][history.rng.below(2)];
                    history.files.cancel_failures();
                    history.files.fail_call(history.files.calls() + history.rng.below(30) as u64, failure);
                }
                _ => {
                    history.files.cancel_failures();
                    history.check();
                }
            }
        }
        history.files.cancel_failures();
        history.check();
        parts = parts.max(history.index.map.read().runs.base.len());
    }
    assert!(2 < parts, "runs were merged into {parts} parts");
}
