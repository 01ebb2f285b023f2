//! Where each shard is, and what of each extent is live.
//!
//! The index is a cache of the records. Only the writer (and recovery) changes places, always upwards, so that
//! replaying a record twice changes nothing. A deleted shard keeps an entry as long as records of it exist: its
//! tombstone must outlive them, or reading the log again would bring the shard back.
//!
//! All of it is in memory (`map`) as long as it fits; `checkpoint` keeps it over a restart. Once it does not fit, it is
//! a log-structured merge tree: memory is written out as a sorted run (`spill`) again and again, and runs are merged
//! (`merge`). A look-up asks memory, then the runs that may know by their filters: one small read for a shard that is
//! there, hardly any for one that is not.
//!
//! # Why no old run misleads
//!
//! Runs may be older than the log, after a crash or after an older release, which knows nothing of them, has written,
//! deleted and compacted. They are right nevertheless, as an old checkpoint is:
//!
//! 1. The list of runs names a place. The runs say what the records before that place say, and those never change.
//! 2. Every record behind the place is read when the disk is opened, and overrides what the runs say of its shard.
//! 3. An extent goes only after what was live in it, tombstones included, was written again, behind the place. So an
//!    entry that points to an extent that is gone was overridden, or its shard was deleted and is forgotten: it does
//!    not count.
//! 4. Numbers of extents are never given twice. Should one be (the log of extents was lost), its nonce differs from the
//!    one in the list, and the runs are not used.
//! 5. Runs and list carry nonces and checksums, and no file is ever changed. A run that no list names is removed.
//! 6. A checkpoint beside the list is that of an older release, or was overtaken: the one with the higher place is
//!    used.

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

/// Entries looked at under one lock.
const PAGE_ENTRIES: usize = 4096;

/// How large the index may become in memory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// Bytes for all of it.
    pub(crate) bytes_max: usize,
    /// Runs written until they are merged.
    pub(crate) runs_max: usize,
}

/// The index of a disk.
pub(crate) struct Index {
    map: RwLock<Map>,
    run_directory: RunDirectory,
    limits: Limits,
    /// Held while a run or the list is written.
    spilled: Mutex<Spilled>,
    merging: Mutex<Merging>,
}

/// What is on the disk of the index.
#[derive(Default)]
struct Spilled {
    list: List,
    /// Number of the last run that was begun.
    last_number: u32,
    /// Whether a run turned out to be damaged beyond repair.
    is_abandoned: bool,
}

/// Entries in a row.
struct Page {
    entries: Vec<(Key, Packed)>,
    /// Where the next page begins; `None` after the last one.
    next: Option<Key>,
}

impl Index {
    /// An empty one.
    pub(crate) fn new(run_directory: RunDirectory, limits: Limits) -> Self {
        Self { map: RwLock::default(), run_directory, limits, spilled: Mutex::default(), merging: Mutex::default() }
    }

    /// What memory says of a shard, without I/O; `None` if only the runs know.
    pub(crate) fn known(&self, identity: &ShardIdentity) -> Option<Option<Entry>> {
        self.map.read().known(&identity.encode())
    }

    /// The entry of a shard. Blocks for the device once the index does not fit into memory, as do the others that
    /// return a `Result`.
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
            // Whatever changed the entry meanwhile put it into memory, and from there perhaps into a new run. Runs that
            // are replaced go away, too: then an error means nothing.
            if Arc::ptr_eq(&runs, &map.runs) {
                let found = found.map_err(|error| self.read_error(error))?;
                return Ok(map.known(&key).unwrap_or_else(|| found.and_then(|packed| packed.entry())));
            }
        }
    }

    /// Changes the entries of `identities`, which `change` finds in the map.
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

    /// Applies the changes of a synced batch, in order of place, up to `applied`.
    pub(crate) fn apply(&self, changes: &[Change], applied: Position) -> Result<()> {
        let identities: Vec<ShardIdentity> = changes.iter().map(Change::identity).collect();
        self.change(&identities, |map| {
            changes.iter().for_each(|change| map.apply(change));
            map.applied = map.applied.max(applied);
        })
    }

    /// Quarantines the record at `position`, if it is still the shard's; whether it was live until now.
    pub(crate) fn mark_damaged(&self, identity: &ShardIdentity, position: Position) -> Result<bool> {
        self.change(&[*identity], |map| {
            let live = map.get(identity).filter(|entry| entry.state == State::Live && entry.position == position);
            if let Some(entry) = live {
                map.replace(*identity, Entry { state: State::Damaged, ..entry });
            }
            live.is_some()
        })
    }

    /// Counts down the records of `identities`, which are gone with their extent; drops tombstones without a cause.
    pub(crate) fn release(&self, identities: &[ShardIdentity]) -> Result<()> {
        self.change(identities, |map| identities.iter().for_each(|identity| map.release(identity)))
    }

    pub(crate) fn tally(&self, extent: u32) -> Tally {
        self.map.read().tallies.get(&extent).copied().unwrap_or_default()
    }

    /// Of all extents together.
    pub(crate) fn total(&self) -> Tally {
        self.map.read().tallies.values().fold(Tally::default(), |sum, tally| sum.plus(tally))
    }

    /// Extents that entries point to.
    pub(crate) fn extents(&self) -> BTreeSet<u32> {
        self.map.read().tallies.keys().copied().collect()
    }

    pub(crate) fn applied(&self) -> Position {
        self.map.read().applied
    }

    /// Entries whose records lie, in part, in bytes `range` of `extent`. Looks at every entry.
    pub(crate) fn in_range(&self, extent: u32, range: &Range<u64>) -> Result<Vec<(ShardIdentity, Entry)>> {
        self.select(|entry| {
            let touches = entry.position.offset < range.end && range.start < entry.record_end();
            entry.position.extent == extent && touches
        })
    }

    /// Where the last record of `extent` ends that an entry points to. Looks at every entry.
    pub(crate) fn end_of(&self, extent: u32) -> Result<Option<u64>> {
        let mut end = None;
        self.walk(|_, entry| {
            if entry.position.extent == extent {
                end = end.max(Some(entry.record_end()));
            }
        })?;
        Ok(end)
    }

    /// Drops the entries that point to other extents than those that `stand`, and gives those that point to `lost`
    /// ones. Looks at every entry, if there are such extents.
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

    /// Looks at every entry. What changes meanwhile may be seen before or after.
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

    /// Entries from `from` on, up to `limit` or a few more. There may be none although others follow.
    fn page(&self, from: &Key, limit: usize) -> Result<Page> {
        loop {
            let runs = self.map.read().runs.clone();
            let older = runs.page(from, limit, WINDOW_BLOCKS);
            let map = self.map.read();
            if !Arc::ptr_eq(&runs, &map.runs) {
                continue;
            }
            let older = older.map_err(|error| self.read_error(error))?;
            // A layer that has more to say says nothing of what comes behind its last entry here.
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

    /// Up to `limit` packed entries after `after`, for a checkpoint.
    pub(crate) fn packed_after(&self, after: Option<Key>, limit: usize) -> Vec<(Key, Packed)> {
        let map = self.map.read();
        let lower = after.map_or(std::ops::Bound::Unbounded, std::ops::Bound::Excluded);
        map.entries
            .range((lower, std::ops::Bound::Unbounded))
            .take(limit)
            .map(|(key, packed)| (*key, *packed))
            .collect()
    }

    /// Up to `limit` shards that exist after `after`.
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

    /// The shards of `writes` that exist.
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
        Error::io("read the index in", &self.run_directory.directory, error)
    }
}

/// Whether an error of the index means that its runs are damaged beyond repair.
pub(crate) fn is_damage(error: &Error) -> bool {
    matches!(error, Error::Io { source, .. } if source.kind() == io::ErrorKind::InvalidData)
}

fn inventory_entry((key, packed): &(Key, Packed)) -> Option<InventoryEntry> {
    Some(InventoryEntry { identity: ShardIdentity::decode(key), entry: packed.entry()?.summary()? })
}

/// The next higher key.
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
