//! Merges sorted runs to limit the number that a lookup must probe. Young runs are merged into the base one key range
//! at a time. Small young runs, as left by many restarts, are merged with each other instead.

use std::io;
use std::sync::Arc;

use crate::Result;
use crate::extent::Extents;
use crate::index::entry::{Key, Packed};
use crate::index::run::{Run, WINDOW_BLOCKS};
use crate::index::run_index::RunIndex;
use crate::index::run_writer::RunWriter;
use crate::index::runs::{Chain, Merge, Runs};
use crate::index::spill::YOUNG_BITS;
use crate::index::{Index, Spilled};

/// The progress of merging the index's sorted runs.
#[derive(Default)]
pub(super) struct Merging {
    pass: Option<Pass>,
    /// Minimum number of young (overlapping) runs for starting a merge. It is raised to delay the retry of a failed
    /// merge.
    runs_min: usize,
}

/// A pass over all keys that merges the index's sorted runs. It starts over after a restart, which is safe because
/// merging is idempotent.
pub(super) struct Pass {
    /// The young (overlapping) runs that this pass merges into the base runs, which do not overlap.
    sources: Vec<Arc<Run>>,
    /// The pass has merged the sorted runs for all keys below this one.
    from: Key,
}

/// The key range of one step in merging sorted runs, from the first unmerged key up to `end`.
struct Range {
    /// The base (non-overlapping) runs in the key range of the merge step.
    parts: Vec<Arc<Run>>,
    /// The first key of the next merge step's range, or `None` for the last range.
    end: Option<Key>,
    /// An upper bound on the number of index entries in the key range of the merge step.
    entries: usize,
}

impl Index {
    /// Runs one step of merging the sorted runs, if a merge is in progress or there are too many young (overlapping)
    /// runs. Returns whether a step ran.
    pub(crate) fn merge_next(&self, extents: &Extents) -> Result<bool> {
        let mut merging = self.merging.lock();
        let runs = self.young_count();
        let current = match merging.pass.take() {
            Some(current) => current,
            None if runs < self.limits.runs_max.max(1).max(merging.runs_min) => return Ok(false),
            None => {
                merging.runs_min = runs + 2;
                // The merge drops entries of extents that were missing when the disk was opened. Spilling first updates
                // the run list, so that its totals exclude them too.
                self.spill(extents)?;
                let sources = self.map.read().runs.young.clone();
                let entries = sources.iter().map(|run| run.descriptor.entries as usize).sum();
                if entries < self.limits.fresh_max() * self.limits.runs_max / 2 {
                    let merged = self.merge_young(&sources, entries);
                    merged.map_err(|error| crate::Error::io("index merge", &self.run_directory.directory, error))?;
                    merging.runs_min = 0;
                    return Ok(true);
                }
                Pass { sources, from: Key::default() }
            }
        };
        let range = self.next_range(&current);
        let made = self.merge_range(&current, &range);
        let finished = made.and_then(|made| self.replace(&current, &range, made));
        finished.map_err(|error| crate::Error::io("index merge", &self.run_directory.directory, error))?;
        merging.runs_min = 0;
        merging.pass = range.end.map(|from| Pass { from, ..current });
        Ok(true)
    }

    /// Merges `sources`, the oldest of the index's young (overlapping) runs, into one young run. `entries` is their
    /// total number of entries.
    fn merge_young(&self, sources: &[Arc<Run>], entries: usize) -> io::Result<()> {
        let chains = sources.iter().map(|run| Chain::new(vec![run.clone()], Key::default(), WINDOW_BLOCKS)).collect();
        let mut merge = Merge::new(chains)?;
        let writer = self.create_run(&mut self.spilled.lock(), RunIndex::new(entries, YOUNG_BITS))?;
        let made = writer.write_all(std::iter::from_fn(|| merge.next().transpose()))?;
        let mut spilled = self.spilled.lock();
        let mut runs = Runs::clone(&self.map.read().runs);
        let unused = runs.young.split_off(runs.young.len() - sources.len());
        runs.young.push(Arc::new(made));
        self.publish_merged(&mut spilled, runs, &unused)
    }

    /// Selects the key range of the next merge step. It is large enough to fill half of a base run, unless too few
    /// entries remain.
    fn next_range(&self, pass: &Pass) -> Range {
        let runs = self.map.read().runs.clone();
        let parts = &runs.base[runs.base.partition_point(|part| part.run_index.first() < pass.from)..];
        let mut taken = 0;
        loop {
            taken = (taken + 1).min(parts.len());
            let end = parts.get(taken).map(|next| next.run_index.first());
            let young = pass.sources.iter().map(|run| run.run_index.entries_between(&pass.from, end.as_ref()));
            let old = parts[..taken].iter().map(|part| part.run_index.entries as usize);
            let entries = young.chain(old).sum();
            if end.is_none() || self.limits.part_entries(self.total().records) <= 2 * entries {
                return Range { parts: parts[..taken].to_vec(), end, entries };
            }
        }
    }

    fn merge_range(&self, pass: &Pass, range: &Range) -> io::Result<Vec<Arc<Run>>> {
        let sources = pass.sources.iter().map(|run| vec![run.clone()]).chain([range.parts.clone()]);
        let chains = sources.map(|parts| Chain::new(parts, pass.from, WINDOW_BLOCKS)).collect();
        let mut output = Output::new(self, range.entries, self.total().records);
        let runs = self.map.read().runs.clone();
        let result = Merge::new(chains).and_then(|merge| fill(&mut output, merge, &runs, range.end));
        output.finish(result)
    }

    /// Replaces the inputs of a merge step with its output runs `made`.
    fn replace(&self, pass: &Pass, range: &Range, made: Vec<Arc<Run>>) -> io::Result<()> {
        let mut spilled = self.spilled.lock();
        let mut runs = Runs::clone(&self.map.read().runs);
        let start = runs.base.partition_point(|part| part.run_index.first() < pass.from);
        let mut unused: Vec<Arc<Run>> = runs.base.splice(start..start + range.parts.len(), made).collect();
        if range.end.is_none() {
            let is_merged = |run: &Arc<Run>| pass.sources.iter().any(|source| Arc::ptr_eq(source, run));
            unused.extend(runs.young.extract_if(.., |run| is_merged(run)));
        }
        self.publish_merged(&mut spilled, runs, &unused)
    }

    fn publish_merged(&self, spilled: &mut Spilled, runs: Runs, unused: &[Arc<Run>]) -> io::Result<()> {
        let (place, extents) = (spilled.list.place, spilled.list.extents.clone());
        self.publish(spilled, runs, place, extents)?;
        unused.iter().for_each(|run| self.run_directory.remove_run(run.descriptor.number));
        Ok(())
    }
}

/// Copies the entries before `end` to `output`, omitting deletion markers and entries of removed extents.
fn fill(output: &mut Output<'_>, mut merge: Merge, runs: &Runs, end: Option<Key>) -> io::Result<()> {
    while merge.peek().is_some_and(|key| end.is_none_or(|end| key < end)) {
        if let Some((key, packed)) = merge.next()?.filter(|(_, packed)| runs.extents.has(*packed)) {
            output.add(&key, packed)?;
        }
    }
    Ok(())
}

/// The output of merging sorted runs: new base (non-overlapping) runs of roughly equal size.
pub(super) struct Output<'a> {
    index: &'a Index,
    /// Maximum number of index entries per output run.
    entries_max: usize,
    filter_bits: usize,
    made: Vec<Arc<Run>>,
    writer: Option<RunWriter<'a>>,
}

impl<'a> Output<'a> {
    /// Creates the output of a merge for at most `entries` entries, in an index of `total` entries.
    pub(super) fn new(index: &'a Index, entries: usize, total: u64) -> Self {
        let count = entries.div_ceil(index.limits.part_entries(total)).max(1);
        let filter_bits = index.limits.base_bits(total);
        Self { index, entries_max: entries.div_ceil(count), filter_bits, made: Vec::new(), writer: None }
    }

    pub(super) fn add(&mut self, key: &Key, packed: Packed) -> io::Result<()> {
        if self.writer.is_none() {
            let run_index = RunIndex::new(self.entries_max, self.filter_bits);
            self.writer = Some(self.index.create_run(&mut self.index.spilled.lock(), run_index)?);
        }
        let writer = self.writer.as_mut().expect("created above");
        writer.add(key, packed)?;
        if writer.len() == self.entries_max { self.end_run() } else { Ok(()) }
    }

    fn end_run(&mut self) -> io::Result<()> {
        if let Some(writer) = self.writer.take() {
            let number = writer.number();
            let run = writer.finish().inspect_err(|_| self.index.run_directory.remove_run(number))?;
            self.made.push(Arc::new(run));
        }
        Ok(())
    }

    /// Completes and returns the merge's output runs if `result` is `Ok`. On any error, deletes all of them.
    pub(super) fn finish(mut self, result: io::Result<()>) -> io::Result<Vec<Arc<Run>>> {
        let result = result.and_then(|()| self.end_run());
        if result.is_err() {
            let numbers =
                self.made.iter().map(|run| run.descriptor.number).chain(self.writer.map(|writer| writer.number()));
            numbers.for_each(|number| self.index.run_directory.remove_run(number));
        }
        result.map(|()| self.made)
    }
}
