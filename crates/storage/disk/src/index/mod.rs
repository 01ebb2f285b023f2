//! The shard index: the location of each shard, and the live data in each extent.
//!
//! The index is a cache of the records. Only the writer and recovery change positions, and only to higher ones, so
//! replay is idempotent. A deleted shard keeps an entry as long as any of its records exist. Its tombstone must outlive
//! those records, or a replay of the log would resurrect the shard.
//!
//! While the index fits in memory (`map`), `checkpoint` persists it across restarts. A larger index becomes a
//! log-structured merge tree: memory is repeatedly written out as a sorted run (`spill`), and runs are merged
//! (`merge`). A lookup searches memory, then the runs whose Bloom filters match. It costs one small read for an
//! existing shard, and usually none for a missing one.
//!
//! # Why stale runs are safe
//!
//! Runs may lag behind the log after a crash, or after an older release that ignores them has written, deleted and
//! compacted. Like an old checkpoint, they still produce a correct index:
//!
//! 1. The run list records a log position. The runs reflect the records before it, which are immutable.
//! 2. Every record after that position is replayed when the disk is opened, and overrides the shard's entry in the
//!    runs.
//! 3. An extent is removed only after its live records, including tombstones, have been rewritten after that position.
//!    An entry that references a removed extent is therefore superseded, or its shard was deleted and its tombstone
//!    dropped. Such entries are ignored.
//! 4. Extent numbers are never reused. If one is, because the extent log was lost, its nonce differs from the one in
//!    the list, and the runs are not used.
//! 5. Runs and the list carry nonces and checksums, and no file is modified in place. An unlisted run is deleted.
//! 6. A checkpoint that exists alongside the list was written by an older release, or is superseded. The one with the
//!    higher position is used.

mod block;
mod entry;
mod filter;
#[cfg(test)]
mod history_tests;
mod list;
mod load;
mod map;
mod merge;
mod run;
mod run_directory;
mod run_index;
mod run_writer;
mod runs;
mod spill;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::sync::Arc;

use erasure::ShardIdentity;
use parking_lot::{Mutex, RwLock};

pub(crate) use entry::{Change, Entry, Key, PACKED_SIZE, Packed, Position, State, Tally};
pub(crate) use run_directory::RunDirectory;

use crate::report::InventoryEntry;
use crate::{Error, Result};
use list::List;
use map::Map;
use merge::Merging;
use run::WINDOW_BLOCKS;

/// Number of index entries read under one acquisition of the index lock.
const PAGE_ENTRIES: usize = 4096;

/// The size limits of the index.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// Total memory limit of the shard index, in bytes.
    pub(crate) bytes_max: usize,
    /// Number of young (overlapping) sorted runs that triggers a merge.
    pub(crate) runs_max: usize,
}

/// The index of a disk, which maps each shard to the location of its record.
pub(crate) struct Index {
    map: RwLock<Map>,
    run_directory: RunDirectory,
    limits: Limits,
    /// The state of the on-disk index. Its lock is held while a sorted run or the run list is written.
    spilled: Mutex<Spilled>,
    merging: Mutex<Merging>,
}

/// The state of the on-disk part of the index.
#[derive(Default)]
struct Spilled {
    list: List,
    /// Number of the most recently created sorted run.
    last_number: u32,
    /// Whether a sorted run turned out to be damaged beyond repair.
    is_abandoned: bool,
}

/// A page of consecutive index entries.
struct Page {
    entries: Vec<(Key, Packed)>,
    /// The key at which the next page of index entries begins; `None` after the last page.
    next: Option<Key>,
}

impl Index {
    /// Creates an empty index.
    pub(crate) fn new(run_directory: RunDirectory, limits: Limits) -> Self {
        Self { map: RwLock::default(), run_directory, limits, spilled: Mutex::default(), merging: Mutex::default() }
    }

    /// Looks up a shard in memory, without I/O. The outer `None` means that the runs must be searched.
    pub(crate) fn known(&self, identity: &ShardIdentity) -> Option<Option<Entry>> {
        self.map.read().known(&identity.encode())
    }

    /// Returns the entry of a shard. Like the other methods that return a `Result`, it may block on I/O once the index
    /// does not fit in memory.
    pub(crate) fn get(&self, identity: &ShardIdentity) -> Result<Option<Entry>> {
        let key = identity.encode();
        loop {
            let runs = {
                let map = self.map.read();
                if let Some(known) = map.known(&key) {
                    return Ok(known);
                }
                map.runs.clone()
            };
            let found = runs.find(&key);
            let map = self.map.read();
            // A concurrent update of the index is either in memory or in a new run. If the set of runs has changed, the
            // lookup is retried. Any read error is then ignored, because replaced runs are deleted.
            if Arc::ptr_eq(&runs, &map.runs) {
                let found = found.map_err(|error| self.read_error(error))?;
                return Ok(map.known(&key).unwrap_or_else(|| found.and_then(|packed| packed.entry())));
            }
        }
    }

    /// Prefetches the entries of `identities` from the runs, then calls `change` under the write lock.
    fn change<T>(&self, identities: &[ShardIdentity], mut change: impl FnMut(&mut Map) -> T) -> Result<T> {
        loop {
            let (runs, unknown) = {
                let map = self.map.read();
                let keys = identities.iter().filter(|_| !map.runs.is_empty()).map(|identity| identity.encode());
                (map.runs.clone(), keys.filter(|key| map.known(key).is_none()).collect::<Vec<Key>>())
            };
            let recalled = unknown.into_iter().filter_map(|key| match runs.find(&key) {
                Ok(found) => found.map(|packed| Ok((key, packed))),
                Err(error) => Some(Err(error)),
            });
            let recalled: io::Result<BTreeMap<Key, Packed>> = recalled.collect();
            let mut map = self.map.write();
            if Arc::ptr_eq(&runs, &map.runs) {
                map.recalled = recalled.map_err(|error| self.read_error(error))?;
                let result = change(&mut map);
                map.recalled.clear();
                return Ok(result);
            }
        }
    }

    /// Applies the changes of a synced batch in log order, and advances the applied position to `applied`.
    pub(crate) fn apply(&self, changes: &[Change], applied: Position) -> Result<()> {
        let identities: Vec<ShardIdentity> = changes.iter().map(Change::identity).collect();
        self.change(&identities, |map| {
            changes.iter().for_each(|change| map.apply(change));
            map.applied = map.applied.max(applied);
        })
    }

    /// Quarantines the record at `position` if it is the shard's live record. Returns whether it was.
    pub(crate) fn mark_damaged(&self, identity: &ShardIdentity, position: Position) -> Result<bool> {
        self.change(&[*identity], |map| {
            let live = map.get(identity).filter(|entry| entry.state == State::Live && entry.position == position);
            if let Some(entry) = live {
                map.replace(*identity, Entry { state: State::Damaged, ..entry });
            }
            live.is_some()
        })
    }

    /// Decrements the record counts of `identities`, whose records were in a retired extent. Drops tombstones that no
    /// longer hide any record.
    pub(crate) fn release(&self, identities: &[ShardIdentity]) -> Result<()> {
        self.change(identities, |map| identities.iter().for_each(|identity| map.release(identity)))
    }

    pub(crate) fn tally(&self, extent: u32) -> Tally {
        self.map.read().tallies.get(&extent).copied().unwrap_or_default()
    }

    /// Returns the totals of the indexed records over all extents.
    pub(crate) fn total(&self) -> Tally {
        self.map.read().tallies.values().fold(Tally::default(), |sum, tally| sum.plus(tally))
    }

    /// Returns the extents that the index references.
    pub(crate) fn extents(&self) -> BTreeSet<u32> {
        self.map.read().tallies.keys().copied().collect()
    }

    pub(crate) fn applied(&self) -> Position {
        self.map.read().applied
    }

    /// Returns the entries whose records overlap bytes `range` of `extent`. Scans the whole index.
    pub(crate) fn in_range(&self, extent: u32, range: &Range<u64>) -> Result<Vec<(ShardIdentity, Entry)>> {
        self.select(|entry| {
            let touches = entry.position.offset < range.end && range.start < entry.record_end();
            entry.position.extent == extent && touches
        })
    }

    /// Returns the end offset of the last referenced record in `extent`. Scans the whole index.
    pub(crate) fn end_of(&self, extent: u32) -> Result<Option<u64>> {
        let mut end = None;
        self.walk(|_, entry| {
            if entry.position.extent == extent {
                end = end.max(Some(entry.record_end()));
            }
        })?;
        Ok(end)
    }

    /// Drops the entries that reference an extent outside `stand`, the set of existing extents. Returns those that
    /// reference a `lost` extent. Scans the whole index if there are any.
    pub(crate) fn drop_extents(
        &self,
        stand: &BTreeSet<u32>,
        lost: &BTreeSet<u32>,
    ) -> Result<Vec<(ShardIdentity, Entry)>> {
        let gone: BTreeSet<u32> = self.extents().difference(stand).copied().collect();
        let is_any_lost = !gone.is_disjoint(lost);
        let dropped =
            if is_any_lost { self.select(|entry| lost.contains(&entry.position.extent))? } else { Vec::new() };
        let mut map = self.map.write();
        map.forget_extents(&gone, stand);
        Ok(dropped)
    }

    fn select(&self, is_wanted: impl Fn(&Entry) -> bool) -> Result<Vec<(ShardIdentity, Entry)>> {
        let mut selected = Vec::new();
        self.walk(|key, entry| {
            if is_wanted(&entry) {
                selected.push((ShardIdentity::decode(key), entry));
            }
        })?;
        Ok(selected)
    }

    /// Visits every index entry. A concurrently changed entry may be seen in its old or its new state.
    fn walk(&self, mut look: impl FnMut(&Key, Entry)) -> Result<()> {
        let mut from = Some(Key::default());
        while let Some(start) = from {
            let page = self.page(&start, PAGE_ENTRIES)?;
            for (key, packed) in &page.entries {
                look(key, packed.unpack());
            }
            from = page.next;
        }
        Ok(())
    }

    /// Returns a page of index entries starting at `from`, with up to `limit` from each layer. A page may be empty even
    /// though more entries follow.
    fn page(&self, from: &Key, limit: usize) -> Result<Page> {
        loop {
            let runs = self.map.read().runs.clone();
            let older = runs.page(from, limit, WINDOW_BLOCKS);
            let map = self.map.read();
            if !Arc::ptr_eq(&runs, &map.runs) {
                continue;
            }
            let older = older.map_err(|error| self.read_error(error))?;
            // A layer that reached the limit may have more entries, so the page must end at that layer's last key.
            let mut last = Key::from([u8::MAX; size_of::<Key>()]);
            let mut found = BTreeMap::new();
            let frozen = map.frozen.range(*from..).take(limit).map(|(key, packed)| (*key, *packed));
            let newest = map.entries.range(*from..).take(limit).map(|(key, packed)| (*key, *packed));
            for layer in [older, frozen.collect(), newest.collect()] {
                if let Some((end, _)) = layer.last().filter(|_| limit <= layer.len()) {
                    last = last.min(*end);
                }
                found.extend(layer);
            }
            let entries = found.into_iter().filter(|(key, packed)| *key <= last && packed.entry().is_some());
            return Ok(Page { entries: entries.collect(), next: successor(&last) });
        }
    }

    /// Returns up to `limit` in-memory entries after `after`, for a checkpoint.
    pub(crate) fn packed_after(&self, after: Option<Key>, limit: usize) -> Vec<(Key, Packed)> {
        let map = self.map.read();
        let lower = after.map_or(std::ops::Bound::Unbounded, std::ops::Bound::Excluded);
        map.entries
            .range((lower, std::ops::Bound::Unbounded))
            .take(limit)
            .map(|(key, packed)| (*key, *packed))
            .collect()
    }

    /// Lists up to `limit` shards after `after`, excluding deleted ones.
    pub(crate) fn inventory(&self, after: Option<ShardIdentity>, limit: usize) -> Result<Vec<InventoryEntry>> {
        let mut shards = Vec::new();
        let mut from = after.map_or(Some(Key::default()), |after| successor(&after.encode()));
        while let Some(start) = from.filter(|_| shards.len() < limit) {
            let page = self.page(&start, (limit - shards.len()).clamp(64, PAGE_ENTRIES))?;
            shards.extend(page.entries.iter().filter_map(inventory_entry));
            from = page.next;
        }
        shards.truncate(limit);
        Ok(shards)
    }

    /// Lists the shards of `writes`, excluding deleted ones.
    pub(crate) fn of_writes(&self, writes: &[u128]) -> Result<Vec<InventoryEntry>> {
        writes.iter().try_fold(Vec::new(), |mut shards, write_id| {
            shards.extend(self.of_write(*write_id)?);
            Ok(shards)
        })
    }

    fn of_write(&self, write_id: u128) -> Result<Vec<InventoryEntry>> {
        let first = ShardIdentity { write_id, stripe: 0, index: 0 }.encode();
        let last = ShardIdentity { write_id, stripe: u32::MAX, index: u8::MAX }.encode();
        loop {
            let runs = self.map.read().runs.clone();
            let older = runs.of_write(&first, &last);
            let map = self.map.read();
            if Arc::ptr_eq(&runs, &map.runs) {
                let older = older.map_err(|error| self.read_error(error))?;
                let mut found: BTreeMap<Key, Packed> = older.into_iter().collect();
                found.extend(map.frozen.range(first..=last));
                found.extend(map.entries.range(first..=last));
                return Ok(found.iter().filter_map(|(key, packed)| inventory_entry(&(*key, *packed))).collect());
            }
        }
    }

    fn read_error(&self, error: io::Error) -> Error {
        Error::io("index read", &self.run_directory.directory, error)
    }
}

/// Returns whether an index error means that the runs are damaged beyond repair.
pub(crate) fn is_damage(error: &Error) -> bool {
    matches!(error, Error::Io { source, .. } if source.kind() == io::ErrorKind::InvalidData)
}

fn inventory_entry((key, packed): &(Key, Packed)) -> Option<InventoryEntry> {
    Some(InventoryEntry { identity: ShardIdentity::decode(key), entry: packed.entry()?.summary()? })
}

/// Returns the next higher key, or `None` for the highest key.
fn successor(key: &Key) -> Option<Key> {
    let mut next = *key;
    for byte in next.iter_mut().rev() {
        *byte = byte.wrapping_add(1);
        if *byte != 0 {
            return Some(next);
        }
    }
    None
}
