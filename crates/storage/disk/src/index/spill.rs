//! Spills the in-memory index entries to a sorted run when they exceed their limit.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use crate::Result;
use crate::checkpoint;
use crate::extent::Extents;
use crate::index::entry::{Key, PACKED_SIZE, Position, Tally};
use crate::index::list::{self, List};
use crate::index::map::Entries;
use crate::index::run::Run;
use crate::index::run_index::RunIndex;
use crate::index::run_writer::RunWriter;
use crate::index::runs::Runs;
use crate::index::{Index, Limits, Spilled};

/// Memory per in-memory index entry, in bytes: 45 bytes of data, plus the B-tree's unused space.
const ENTRY_COST: usize = 68;
/// Bytes per extent in the two copies of the run list. A checkpoint needs fewer.
const LISTED_EXTENT_SIZE: usize = 64;
/// An index with runs uses `1 / FRESH_SHARE` of its memory for new entries. Most of the rest holds Bloom filters.
const FRESH_SHARE: usize = 8;
/// Maximum number of base (non-overlapping) runs in the index, if all are full.
const PARTS_MAX: usize = 64;
/// Bits per entry in the Bloom filters of young (overlapping) runs. The value is high because a lookup probes all young
/// runs.
pub(super) const YOUNG_BITS: usize = 16;

impl Limits {
    /// Returns the number of entries that fit in memory.
    pub(super) fn entries_max(&self) -> usize {
        self.bytes_max / ENTRY_COST
    }

    /// Returns the maximum number of in-memory entries for an index with runs.
    pub(super) fn fresh_max(&self) -> usize {
        self.entries_max() / FRESH_SHARE
    }

    /// Returns the number of entries per base (non-overlapping) run for an index of `total` entries. The size keeps
    /// merge steps short and limits the number of runs.
    pub(super) fn part_entries(&self, total: u64) -> usize {
        self.entries_max().max(usize::try_from(total).unwrap_or(usize::MAX) / PARTS_MAX).max(1)
    }

    /// Returns the bits per entry for the Bloom filters of base runs, which share 70% of the index's memory limit. With
    /// 1 GiB of memory and 20 TB of 26 KB shards, that is about 8 bits.
    pub(super) fn base_bits(&self, entries: u64) -> usize {
        let bits = self.bytes_max as u64 * 8 / 10 * 7 / entries.max(1);
        usize::try_from(bits).unwrap_or(usize::MAX)
    }
}

impl Index {
    /// Spills the in-memory entries to a run if they exceed their limit. Returns whether they did.
    pub(crate) fn spill_if_due(&self, extents: &Extents) -> Result<bool> {
        let is_due = {
            let map = self.map.read();
            let limit = if map.runs.is_empty() { self.limits.entries_max() } else { self.limits.fresh_max() };
            limit.max(map.spill_from) < map.entries.len()
        };
        if is_due {
            self.spill(extents)?;
            // Backpressure: a writer that outpaces the background merge runs merge steps itself.
            while 2 * self.limits.runs_max <= self.young_count() && self.merge_next(extents)? {}
        }
        Ok(is_due)
    }

    /// Returns the number of young (overlapping) sorted runs. A lookup may have to probe all of them.
    pub(super) fn young_count(&self) -> usize {
        self.map.read().runs.young.len()
    }

    /// Returns whether the index has spilled to the disk. It is then persisted as runs instead of a checkpoint.
    pub(crate) fn has_runs(&self) -> bool {
        !self.map.read().runs.is_empty()
    }

    /// Estimates the bytes that persisting the index writes. A run counts as a full one, which covers its share of the
    /// merges among small runs.
    pub(crate) fn persisting_cost(&self) -> u64 {
        let map = self.map.read();
        let entries = if map.runs.is_empty() { map.entries.len() } else { self.limits.fresh_max() };
        (entries * (size_of::<Key>() + PACKED_SIZE) + map.tallies.len() * LISTED_EXTENT_SIZE) as u64
    }

    /// Calls `work` while the index is prevented from spilling to the disk. Returns `None` without calling it if the
    /// index already has sorted runs.
    pub(crate) fn unless_spilled<T>(&self, work: impl FnOnce() -> T) -> Option<T> {
        let _spilled = self.spilled.lock();
        (!self.has_runs()).then(work)
    }

    /// Writes the in-memory index entries as a sorted run, durably. After an error they stay in memory.
    pub(crate) fn spill(&self, extents: &Extents) -> Result<()> {
        let mut spilled = self.spilled.lock();
        let (frozen, place, tallies) = {
            let mut map = self.map.write();
            (map.freeze(), map.applied, map.tallies.clone())
        };
        let nonces = extents.all().into_iter().map(|extent| (extent.id, extent.nonce)).collect();
        let result = self.write_frozen(&mut spilled, &frozen, place, with_nonces(&tallies, nonces));
        let mut map = self.map.write();
        let written = std::mem::take(&mut map.frozen);
        match result {
            Ok(()) => {
                map.spill_from = 0;
                drop(map);
                // Freeing the entries is slow, so it happens after the map's lock is released.
                drop((written, frozen));
                Ok(())
            }
            Err(error) => {
                drop(frozen);
                map.thaw(Arc::unwrap_or_clone(written));
                map.spill_from = map.entries.len() + self.limits.fresh_max();
                Err(crate::Error::io("index write", &self.run_directory.directory, error))
            }
        }
    }

    fn write_frozen(
        &self,
        spilled: &mut Spilled,
        frozen: &Entries,
        place: Position,
        extents: BTreeMap<u32, (u64, Tally)>,
    ) -> io::Result<()> {
        let mut runs = Runs::clone(&self.map.read().runs);
        let is_first = runs.is_empty();
        if !frozen.is_empty() {
            let writer = self.create_run(spilled, RunIndex::new(frozen.len(), YOUNG_BITS))?;
            runs.young.insert(0, Arc::new(writer.write_all(frozen.iter().map(|(key, packed)| Ok((*key, *packed))))?));
        }
        self.publish(spilled, runs, place, extents)?;
        if is_first {
            checkpoint::remove(&*self.run_directory.files, &self.run_directory.directory);
        }
        Ok(())
    }

    /// Creates a sorted run with an unused number.
    pub(super) fn create_run(&self, spilled: &mut Spilled, run_index: RunIndex) -> io::Result<RunWriter<'_>> {
        loop {
            spilled.last_number += 1;
            match self.run_directory.create_run(spilled.last_number) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                file => return Ok(RunWriter::new(&self.run_directory, spilled.last_number, file?, run_index)),
            }
        }
    }

    /// Durably writes the run list for `runs`, then switches lookups to them.
    pub(super) fn publish(
        &self,
        spilled: &mut Spilled,
        runs: Runs,
        place: Position,
        extents: BTreeMap<u32, (u64, Tally)>,
    ) -> io::Result<()> {
        if spilled.is_abandoned {
            // No new run list is written, because it would make the next open load the damaged run again.
            return Err(io::Error::other("the index runs are corrupt"));
        }
        let descriptors = |runs: &[Arc<Run>]| runs.iter().map(|run| run.descriptor).collect();
        let list = List { place, extents, young: descriptors(&runs.young), base: descriptors(&runs.base) };
        // The directory entries of new runs must be durable before the list that references them.
        self.run_directory.files.sync_directory(&self.run_directory.directory)?;
        list::write(&self.run_directory, &list)?;
        spilled.list = list;
        self.map.write().runs = Arc::new(runs);
        Ok(())
    }

    /// Permanently discards the sorted runs and prevents any new run list. The next open rebuilds the index from the
    /// extents.
    pub(crate) fn abandon(&self) {
        self.spilled.lock().is_abandoned = true;
        self.remove_list();
    }

    /// Deletes the run list, which invalidates the runs on the disk.
    pub(super) fn remove_list(&self) {
        if let Err(error) = list::remove(&self.run_directory) {
            tracing::warn!(
                directory = %self.run_directory.directory.display(), %error,
                "cannot remove the index run list"
            );
        }
    }
}

/// Combines the record totals of extents with their nonces. A removed extent needs no nonce and gets zero.
pub(super) fn with_nonces(tallies: &BTreeMap<u32, Tally>, nonces: BTreeMap<u32, u64>) -> BTreeMap<u32, (u64, Tally)> {
    let mut extents: BTreeMap<u32, (u64, Tally)> = tallies.iter().map(|(id, tally)| (*id, (0, *tally))).collect();
    for (id, nonce) in nonces {
        extents.entry(id).or_default().0 = nonce;
    }
    extents
}
