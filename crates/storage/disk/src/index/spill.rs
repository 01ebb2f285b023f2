//! Writes what is in memory of the index as a sorted run, once there is too much of it.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use crate::Result;
use crate::checkpoint;
use crate::extent::Extents;
use crate::index::entry::{Position, Tally};
use crate::index::list::{self, List};
use crate::index::map::Entries;
use crate::index::run::Run;
use crate::index::run_index::RunIndex;
use crate::index::run_writer::RunWriter;
use crate::index::runs::Runs;
use crate::index::{Index, Limits, Spilled};

/// Bytes of memory that an entry takes in the map: 45, and what the tree keeps free.
const ENTRY_COST: usize = 68;
/// Of the memory of an index with runs, one part in so many is for new entries; most is for filters.
const FRESH_SHARE: usize = 8;
/// Runs of the base, if they are full.
const PARTS_MAX: usize = 64;
/// Bits per entry in the filters of young runs. There are several of them, and all are asked.
pub(super) const YOUNG_BITS: usize = 16;

impl Limits {
    /// Entries that fit into memory.
    pub(super) fn entries_max(&self) -> usize {
        self.bytes_max / ENTRY_COST
    }

    /// Entries that may be in memory of an index with runs.
    pub(super) fn fresh_max(&self) -> usize {
        self.entries_max() / FRESH_SHARE
    }

    /// Entries of a run of the base, in an index of `total`: few enough to be merged at once, and not too many runs.
    pub(super) fn part_entries(&self, total: u64) -> usize {
        self.entries_max().max(usize::try_from(total).unwrap_or(usize::MAX) / PARTS_MAX).max(1)
    }

    /// Bits per entry in the filters of the base, if the index has so many entries: what is left, which is 8 for 20 TB
    /// of shards of 26 KB in a gibibyte.
    pub(super) fn base_bits(&self, entries: u64) -> usize {
        let bits = self.bytes_max as u64 * 8 / 10 * 7 / entries.max(1);
        usize::try_from(bits).unwrap_or(usize::MAX)
    }
}

impl Index {
    /// Writes the entries in memory as a run if there are too many of them; whether there were.
    pub(crate) fn spill_if_due(&self, extents: &Extents) -> Result<bool> {
        let is_due = {
            let map = self.map.read();
            let limit = if map.runs.is_empty() { self.limits.entries_max() } else { self.limits.fresh_max() };
            limit.max(map.spill_from) < map.entries.len()
        };
        if is_due {
            self.spill(extents)?;
            // Whoever writes faster than runs are merged has to help.
            while 2 * self.limits.runs_max <= self.young_count() && self.merge_next(extents)? {}
        }
        Ok(is_due)
    }

    /// Young runs: each look-up may have to ask all of them.
    pub(super) fn young_count(&self) -> usize {
        self.map.read().runs.young.len()
    }

    /// Whether the index has grown out of memory: runs keep it over a restart, not a checkpoint.
    pub(crate) fn has_runs(&self) -> bool {
        !self.map.read().runs.is_empty()
    }

    /// Does `work` while all of the index is in memory, and stays there; `None` if it is not.
    pub(crate) fn unless_spilled<T>(&self, work: impl FnOnce() -> T) -> Option<T> {
        let _spilled = self.spilled.lock();
        (!self.has_runs()).then(work)
    }

    /// Writes the entries in memory as a run, durably. After an error they stay in memory.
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
                // Takes a while, and nobody needs to wait for it.
                drop((written, frozen));
                Ok(())
            }
            Err(error) => {
                drop(frozen);
                map.thaw(Arc::unwrap_or_clone(written));
                map.spill_from = map.entries.len() + self.limits.fresh_max();
                Err(crate::Error::io("write the index in", &self.run_directory.directory, error))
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

    /// Begins a run with a number that no other one has.
    pub(super) fn create_run(&self, spilled: &mut Spilled, run_index: RunIndex) -> io::Result<RunWriter<'_>> {
        loop {
            spilled.last_number += 1;
            match self.run_directory.create_run(spilled.last_number) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                file => return Ok(RunWriter::new(&self.run_directory, spilled.last_number, file?, run_index)),
            }
        }
    }

    /// Lists `runs`, durably, and looks into them from now on.
    pub(super) fn publish(
        &self,
        spilled: &mut Spilled,
        runs: Runs,
        place: Position,
        extents: BTreeMap<u32, (u64, Tally)>,
    ) -> io::Result<()> {
        if spilled.is_abandoned {
            // Listed again, the damaged run would mislead the next opening, too.
            return Err(io::Error::other("the runs are damaged"));
        }
        let descriptors = |runs: &[Arc<Run>]| runs.iter().map(|run| run.descriptor).collect();
        let list = List { place, extents, young: descriptors(&runs.young), base: descriptors(&runs.base) };
        // The names of new runs come before the list that has them.
        self.run_directory.files.sync_directory(&self.run_directory.directory)?;
        list::write(&self.run_directory, &list)?;
        spilled.list = list;
        self.map.write().runs = Arc::new(runs);
        Ok(())
    }

    /// Gives up the runs for good: the next opening reads the extents instead, whatever this index still writes.
    pub(crate) fn abandon(&self) {
        self.spilled.lock().is_abandoned = true;
        self.remove_list();
    }

    /// Lets the runs that are listed count no more.
    pub(super) fn remove_list(&self) {
        if let Err(error) = list::remove(&self.run_directory) {
            tracing::warn!(directory = %self.run_directory.directory.display(), %error, "cannot remove the list of the index's runs");
        }
    }
}

/// Adds the nonces of extents to their tallies. An extent that is gone has none, and needs none.
pub(super) fn with_nonces(tallies: &BTreeMap<u32, Tally>, nonces: BTreeMap<u32, u64>) -> BTreeMap<u32, (u64, Tally)> {
    let mut extents: BTreeMap<u32, (u64, Tally)> = tallies.iter().map(|(id, tally)| (*id, (0, *tally))).collect();
    for (id, nonce) in nonces {
        extents.entry(id).or_default().0 = nonce;
    }
    extents
}
