//! Applies committed log entries, and prefetches the pages of the commands that follow.

use std::sync::Arc;

use meta::{Command, LogStamp, Outcome, apply};

use super::MetaEngine;
use super::core::Core;
use super::layers::Layers;
use crate::error::Result;
use crate::log::LogId;
use crate::prefetch::{BudgetedView, Work};

/// The commands of one committed log entry.
#[derive(Clone)]
pub struct Committed {
    /// The entry's index and time.
    pub stamp: LogStamp,
    /// The commands, in order. They are shared with the prefetching threads.
    pub commands: Arc<dyn AsRef<[Command]> + Send + Sync>,
}

/// The counters of prefetching, since the engine was opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PrefetchCounts {
    /// The reads of packs that waited for a disk, by any thread.
    pub slow_reads: u64,
    /// The prefetch jobs that have started. A job reads the pages of one command, or of a few keys of a flush.
    pub jobs: u64,
}

/// The position of a command in the log: the index of its entry, and its number in the entry.
pub(super) type CommandPosition = (u64, usize);

impl Committed {
    fn commands(&self) -> &[Command] {
        (*self.commands).as_ref()
    }

    /// Returns a job that applies command `number` to the state at the time when the job starts, and discards the
    /// result.
    fn job(&self, core: &Arc<Core>, number: usize) -> (CommandPosition, Work) {
        let (entry, core) = (self.clone(), core.clone());
        let work: Work = Box::new(move |budget| {
            // The job has its own count of skipped tombstones, so that it cannot trigger a flush.
            let layers = Layers { skipped: Arc::default(), ..Layers::clone(&core.current()) };
            apply(&BudgetedView { view: &layers, budget }, &entry.commands()[number], entry.stamp).map(drop)
        });
        ((self.stamp.index, number), work)
    }
}

impl MetaEngine {
    /// Applies `entry` as [`MetaEngine::apply`] does. While its reads wait for a disk, other threads prefetch the pages
    /// of the commands that follow.
    ///
    /// `backlog` returns the first committed entry with commands whose index is at least the argument, if that entry is
    /// in memory. It affects only the speed.
    ///
    /// # Errors
    ///
    /// Fails if the state cannot be read. Nothing is applied in that case, and the node must stop.
    pub fn apply_committed(
        &self,
        id: LogId,
        entry: &Committed,
        backlog: &dyn Fn(u64) -> Option<Committed>,
    ) -> Result<Vec<Outcome>> {
        let following = |(index, number): CommandPosition| {
            let mut found = if index == entry.stamp.index { entry.clone() } else { backlog(index)? };
            let mut next = if found.stamp.index == index { number + 1 } else { 0 };
            while found.commands().len() <= next {
                (found, next) = (backlog(found.stamp.index + 1)?, 0);
            }
            Some(found.job(&self.core, next))
        };
        self.lookahead.lock().resume(|lookahead| {
            let mut number = 0;
            self.change(id, entry.commands(), |view, command| {
                lookahead.reach((entry.stamp.index, number), following);
                number += 1;
                apply(view, command, entry.stamp)
            })
        })
    }

    /// Returns the counters of prefetching.
    pub fn prefetch_counts(&self) -> PrefetchCounts {
        PrefetchCounts { slow_reads: self.core.storage.meter().slow_count(), jobs: self.core.prefetcher.run_count() }
    }
}
