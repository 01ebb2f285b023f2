//! The in-memory part of the index: the newest entries, and the live totals of each extent.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use erasure::ShardIdentity;

use crate::index::entry::{COPIES_MANY, Change, Entry, Key, Packed, Position, State, Tally};
use crate::index::runs::{LiveExtents, Runs};

/// Index entries in order of their keys.
pub(super) type Entries = BTreeMap<Key, Packed>;

/// The layers of the index. A newer layer takes precedence over an older one.
#[derive(Default)]
pub(super) struct Map {
    /// The newest index entries. As long as there are no sorted runs, these are all entries.
    pub(super) entries: Entries,
    /// Index entries that are being written to a sorted run.
    pub(super) frozen: Arc<Entries>,
    /// The oldest entries.
    pub(super) runs: Arc<Runs>,
    /// Entries prefetched from `runs` for the shards that are about to change, so that no I/O happens under the lock.
    pub(super) recalled: Entries,
    pub(super) tallies: BTreeMap<u32, Tally>,
    /// The index covers all records before this log position.
    pub(super) applied: Position,
    /// The index is not spilled to the disk until the number of in-memory entries exceeds this. It delays the retry of
    /// a failed spill.
    pub(super) spill_from: usize,
}

impl Map {
    /// Looks up a shard in memory. The outer `None` means that the runs must be searched.
    pub(super) fn known(&self, key: &Key) -> Option<Option<Entry>> {
        match self.entries.get(key).or_else(|| self.frozen.get(key)) {
            Some(packed) => Some(packed.entry()),
            None => self.runs.is_empty().then_some(None),
        }
    }

    /// Returns the entry of a shard from memory or from the prefetched entries.
    pub(super) fn get(&self, identity: &ShardIdentity) -> Option<Entry> {
        let key = identity.encode();
        self.known(&key).unwrap_or_else(|| self.recalled.get(&key).and_then(Packed::entry))
    }

    pub(super) fn apply(&mut self, change: &Change) {
        let (identity, position) = match *change {
            Change::Put { identity, position, .. } | Change::Delete { identity, position } => (identity, position),
        };
        let old = self.get(&identity);
        let is_known = old.is_some_and(|old| position <= old.position);
        if is_known {
            return;
        }
        let copies = old.map_or(0, |old| old.copies);
        match (*change, old) {
            (Change::Put { size, group, intent_epoch, .. }, _) => {
                let copies = (copies + 1).min(COPIES_MANY);
                self.replace(identity, Entry { position, size, group, intent_epoch, state: State::Live, copies });
            }
            // The deletion needs no index entry: a tombstone only hides earlier records, and this shard has none.
            (Change::Delete { .. }, None) => {}
            (Change::Delete { .. }, Some(_)) => {
                let (size, group, intent_epoch) = (0, 0, 0);
                self.replace(identity, Entry { position, size, group, intent_epoch, state: State::Deleted, copies });
            }
        }
    }

    /// Decrements the record count of a shard after an extent with one of its records was retired. Drops the shard's
    /// tombstone when no record remains.
    pub(super) fn release(&mut self, identity: &ShardIdentity) {
        let Some(mut entry) = self.get(identity) else { return };
        if entry.copies != COPIES_MANY {
            entry.copies = entry.copies.saturating_sub(1);
        }
        if entry.state == State::Deleted && entry.copies == 0 {
            self.remove(identity);
        } else {
            self.replace(*identity, entry);
        }
    }

    pub(super) fn replace(&mut self, identity: ShardIdentity, entry: Entry) {
        if let Some(old) = self.get(&identity) {
            self.discount(&old);
        }
        self.entries.insert(identity.encode(), entry.pack());
        self.tallies.entry(entry.position.extent).or_default().add(&entry);
    }

    pub(super) fn remove(&mut self, identity: &ShardIdentity) {
        let Some(old) = self.get(identity) else { return };
        self.discount(&old);
        if self.runs.is_empty() && self.frozen.is_empty() {
            self.entries.remove(&identity.encode());
        } else {
            self.entries.insert(identity.encode(), Packed::GONE);
        }
    }

    fn discount(&mut self, entry: &Entry) {
        let tally = self.tallies.get_mut(&entry.position.extent).expect("counted when the entry was added");
        tally.subtract(entry);
        if tally.records == 0 {
            self.tallies.remove(&entry.position.extent);
        }
    }

    /// Drops the entries that reference the extents in `gone`. `stand` lists the extents that still exist.
    pub(super) fn forget_extents(&mut self, gone: &BTreeSet<u32>, stand: &BTreeSet<u32>) {
        if !gone.is_empty() {
            let points_there =
                |packed: &Packed| packed.entry().is_some_and(|entry| gone.contains(&entry.position.extent));
            let entries = self.entries.iter().filter(|(_, packed)| points_there(packed));
            for identity in entries.map(|(key, _)| ShardIdentity::decode(key)).collect::<Vec<_>>() {
                self.remove(&identity);
            }
            self.tallies.retain(|extent, _| !gone.contains(extent));
        }
        // The sorted runs reference no extent above the applied log position, and new extents get higher numbers, so
        // all higher extents count as live.
        let extents = LiveExtents { old: stand.clone(), new_from: self.applied.extent + 1 };
        self.runs = Arc::new(Runs { extents, ..Runs::clone(&self.runs) });
    }

    /// Freezes the current entries for a spill and starts an empty layer. The frozen entries remain readable.
    pub(super) fn freeze(&mut self) -> Arc<Entries> {
        assert!(self.frozen.is_empty(), "one run is written at a time");
        self.frozen = Arc::new(std::mem::take(&mut self.entries));
        self.frozen.clone()
    }

    /// Merges the frozen index entries back into the newest layer after they failed to spill to the disk.
    pub(super) fn thaw(&mut self, frozen: Entries) {
        let newer = std::mem::replace(&mut self.entries, frozen);
        self.entries.extend(newer);
    }
}
