//! What of the index is in memory: the newest entries, and how much of each extent is live.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use erasure::ShardIdentity;

use crate::index::entry::{COPIES_MANY, Change, Entry, Key, Packed, Position, State, Tally};
use crate::index::runs::{LiveExtents, Runs};

/// Entries in order of their keys.
pub(super) type Entries = BTreeMap<Key, Packed>;

/// The layers of the index. What a newer one says of a shard holds.
#[derive(Default)]
pub(super) struct Map {
    /// The newest entries; all of them, as long as there are no runs.
    pub(super) entries: Entries,
    /// Entries that are on their way into a run.
    pub(super) frozen: Arc<Entries>,
    /// The oldest entries.
    pub(super) runs: Arc<Runs>,
    /// What `runs` say of the shards that are about to change. Read before, since nobody waits for a device under the
    /// lock.
    pub(super) recalled: Entries,
    pub(super) tallies: BTreeMap<u32, Tally>,
    /// All records before this place are in the index.
    pub(super) applied: Position,
    /// Entries in memory below which no run is written: after a failure, not at once again.
    pub(super) spill_from: usize,
}

impl Map {
    /// What memory says of a shard; `None` if only the runs know.
    pub(super) fn known(&self, key: &Key) -> Option<Option<Entry>> {
        match self.entries.get(key).or_else(|| self.frozen.get(key)) {
            Some(packed) => Some(packed.entry()),
            None => self.runs.is_empty().then_some(None),
        }
    }

    /// The entry of a shard that is in memory or was recalled.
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
            // Records that the tombstone could outlive come before it: there are none.
            (Change::Delete { .. }, None) => {}
            (Change::Delete { .. }, Some(_)) => {
                let (size, group, intent_epoch) = (0, 0, 0);
                self.replace(identity, Entry { position, size, group, intent_epoch, state: State::Deleted, copies });
            }
        }
    }

    /// Counts down the records of a shard, one of which is gone with its extent; drops a tombstone without a cause.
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

    /// Drops what points to the extents `gone`, where others `stand`.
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
        // Places in runs are lower than this one, and numbers of new extents are higher.
        let extents = LiveExtents { old: stand.clone(), new_from: self.applied.extent + 1 };
        self.runs = Arc::new(Runs { extents, ..Runs::clone(&self.runs) });
    }

    /// Makes space for new entries: the others are kept until they are in a run.
    pub(super) fn freeze(&mut self) -> Arc<Entries> {
        assert!(self.frozen.is_empty(), "one run is written at a time");
        self.frozen = Arc::new(std::mem::take(&mut self.entries));
        self.frozen.clone()
    }

    /// Takes back what was frozen, as it is in no run.
    pub(super) fn thaw(&mut self, frozen: Entries) {
        let newer = std::mem::replace(&mut self.entries, frozen);
        self.entries.extend(newer);
    }
}
