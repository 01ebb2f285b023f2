//! Loads the index from a checkpoint or from sorted runs, and converts between the two to fit the memory limit.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use crate::Result;
use crate::checkpoint::{self, Checkpoint};
use crate::index::entry::{Packed, Position, Tally};
use crate::index::map::{Entries, Map};
use crate::index::merge::Output;
use crate::index::run::{Run, RunDescriptor};
use crate::index::runs::{LiveExtents, Runs};
use crate::index::spill::with_nonces;
use crate::index::{Index, list, run_directory};

impl Index {
    /// Loads the entries of a checkpoint, except those in `foreign` extents. Returns `false` if it is damaged.
    pub(crate) fn load(&self, checkpoint: &Checkpoint, foreign: &BTreeSet<u32>) -> bool {
        let entries_max = self.limits.entries_max();
        let is_ours = |packed: &Packed| !foreign.contains(&packed.unpack().position.extent);
        let mut tallies: BTreeMap<u32, Tally> = BTreeMap::new();
        let mut entries = Vec::new();
        let count = checkpoint.read(|key, packed| {
            if is_ours(&packed) {
                let entry = packed.unpack();
                tallies.entry(entry.position.extent).or_default().add(&entry);
                // Collects at most one entry above the index's memory limit. A larger checkpoint is read again below,
                // into sorted runs.
                if entries.len() <= entries_max {
                    entries.push((key, packed));
                }
            }
        });
        let Some(count) = count else { return false };
        *self.map.write() = Map { tallies, applied: checkpoint.place, ..Map::default() };
        if entries_max < entries.len() {
            entries = Vec::new();
            let imported = self.import(checkpoint, count, |packed| is_ours(packed));
            let Err(error) = imported else { return true };
            tracing::warn!(%error, "cannot spill the index to disk: it stays in memory, above its limit");
            checkpoint.read(|key, packed| entries.extend(is_ours(&packed).then_some((key, packed))));
        }
        self.map.write().entries = entries.into_iter().collect();
        true
    }

    /// Converts a checkpoint that does not fit in memory into sorted runs. Earlier releases wrote such checkpoints.
    fn import(&self, checkpoint: &Checkpoint, count: u64, is_wanted: impl Fn(&Packed) -> bool) -> io::Result<()> {
        let mut output = Output::new(self, usize::try_from(count).unwrap_or(usize::MAX), count);
        let mut result = Ok(());
        checkpoint.read(|key, packed| {
            if result.is_ok() && is_wanted(&packed) {
                result = output.add(&key, packed);
            }
        });
        let base = output.finish(result)?;
        let tallies = self.map.read().tallies.clone();
        let extents = with_nonces(&tallies, checkpoint.extents.clone());
        self.publish(&mut self.spilled.lock(), Runs { base, ..Runs::default() }, checkpoint.place, extents)
    }

    /// Loads the index's sorted runs from the disk, if they are usable. Returns the log position that they cover, and
    /// the nonces of the extents that existed at that time.
    pub(crate) fn open_runs(&self) -> Option<(Position, BTreeMap<u32, u64>)> {
        let list = list::read(&self.run_directory)?;
        let open = |descriptor: &RunDescriptor| Run::open(&self.run_directory, *descriptor).map(Arc::new);
        let opened: io::Result<Vec<Arc<Run>>> = list.young.iter().chain(&list.base).map(open).collect();
        let mut young = match opened {
            Ok(opened) => opened,
            Err(error) => {
                tracing::warn!(
                    directory = %self.run_directory.directory.display(), %error,
                    "cannot open the index runs"
                );
                return None;
            }
        };
        let base = young.split_off(list.young.len());
        let nonces = list.extents.iter().map(|(id, (nonce, _))| (*id, *nonce)).collect();
        let tallies = list.extents.iter().map(|(id, (_, tally))| (*id, *tally));
        let standing = LiveExtents { old: list.extents.keys().copied().collect(), new_from: list.place.extent + 1 };
        let mut map = self.map.write();
        *map = Map { applied: list.place, ..Map::default() };
        map.runs = Arc::new(Runs { young, base, extents: standing });
        map.tallies = tallies.filter(|(_, tally)| 0 < tally.records).collect();
        let place = list.place;
        self.spilled.lock().list = list;
        Some((place, nonces))
    }

    /// Returns the log position that the runs on the disk cover, if the run list is intact.
    pub(crate) fn listed_place(&self) -> Option<Position> {
        list::read(&self.run_directory).map(|list| list.place)
    }

    /// Discards the state that `open_runs` loaded.
    pub(crate) fn reset(&self) {
        *self.map.write() = Map::default();
    }

    /// Deletes unused index files: runs, the run list, or a checkpoint that the runs supersede.
    pub(crate) fn clean(&self) -> Result<()> {
        let runs = self.map.read().runs.clone();
        let names = self.run_directory.files.list(&self.run_directory.directory);
        let names = names.map_err(|error| crate::Error::io("list", &self.run_directory.directory, error))?;
        if runs.is_empty() {
            if list::is_among(&names) {
                self.remove_list();
            }
        } else if checkpoint::is_among(&names) {
            checkpoint::remove(&*self.run_directory.files, &self.run_directory.directory);
        }
        for number in names.iter().filter_map(|name| run_directory::run_number(name)) {
            if runs.all().all(|run| run.descriptor.number != number) {
                self.run_directory.remove_run(number);
            }
        }
        Ok(())
    }

    /// Loads all sorted runs into memory if the index needs at most half of the memory limit. This happens after many
    /// deletions, or after the limit is raised.
    pub(crate) fn gather_if_small(&self) -> Result<()> {
        let is_small = 2 * self.total().records <= self.limits.entries_max() as u64;
        if !is_small || !self.has_runs() {
            return Ok(());
        }
        let mut entries = Entries::new();
        self.walk(|key, entry| entries.extend([(*key, entry.pack())]))?;
        let mut map = self.map.write();
        map.entries = entries;
        map.runs = Arc::default();
        Ok(())
    }

    /// Deletes the runs that `gather_if_small` loaded into memory. Call it once a checkpoint has replaced them.
    pub(crate) fn clean_gathered(&self) -> Result<()> {
        let has_list = !std::mem::take(&mut self.spilled.lock().list).is_empty();
        if has_list { self.clean() } else { Ok(()) }
    }
}
