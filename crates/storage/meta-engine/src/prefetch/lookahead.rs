//! [`Lookahead`]: decides when to prefetch for one sequential reader, and keeps a window of jobs ahead of it.

use std::collections::VecDeque;
use std::sync::Arc;

use super::prefetcher::{JobHandle, Prefetcher, Priority, Work};
use crate::read_meter::ThreadReads;

/// Prefetching starts with two slow reads within this many steps, and continues at one slow read in this many steps. A
/// single slow read is no evidence, because the thread may have been preempted.
pub(super) const STEPS_PER_SLOW_READ: u64 = 64;

/// The jobs that are ahead of one reader. `P` is the position of a step, and grows with each step.
pub(crate) struct Lookahead<P> {
    prefetcher: Arc<Prefetcher>,
    priority: Priority,
    ahead: VecDeque<(P, JobHandle)>,
    /// A leaky bucket: each slow read adds [`STEPS_PER_SLOW_READ`], and each step removes one.
    pressure: u64,
    /// The slow reads of the reader's thread that are already counted.
    counted: u64,
}

impl<P: Copy + Ord> Lookahead<P> {
    /// Creates a lookahead for a reader on the calling thread.
    pub(crate) fn new(prefetcher: Arc<Prefetcher>, priority: Priority) -> Self {
        Self { prefetcher, priority, ahead: VecDeque::new(), pressure: 0, counted: ThreadReads::current().slow_count }
    }

    /// Runs `steps` on the calling thread, which need not be the thread of the reader's earlier steps.
    pub(crate) fn resume<T>(&mut self, steps: impl FnOnce(&mut Self) -> T) -> T {
        self.counted = ThreadReads::current().slow_count;
        let result = steps(self);
        self.count_own_reads();
        result
    }

    /// Records that the reader begins the step at `position`, and cancels the jobs up to it. While reads are slow,
    /// fills the window. `following` returns the first job after a position, with its own position.
    pub(crate) fn reach(&mut self, position: P, mut following: impl FnMut(P) -> Option<(P, Work)>) {
        self.count_own_reads();
        // While prefetching succeeds, only the jobs read from the disk.
        while let Some((_, job)) = self.ahead.pop_front_if(|(ahead, _)| *ahead <= position) {
            self.add_slow_reads(job.slow_count());
        }
        self.pressure = self.pressure.saturating_sub(1);
        while STEPS_PER_SLOW_READ < self.pressure && self.ahead.len() < self.prefetcher.window() {
            let last = self.ahead.back().map_or(position, |(last, _)| *last);
            let Some((next, work)) = following(last) else { return };
            self.ahead.push_back((next, self.prefetcher.submit(self.priority, work)));
        }
    }

    fn count_own_reads(&mut self) {
        let total = ThreadReads::current().slow_count;
        self.add_slow_reads(total - self.counted);
        self.counted = total;
    }

    fn add_slow_reads(&mut self, count: u64) {
        self.pressure = (self.pressure + count * STEPS_PER_SLOW_READ).min(3 * STEPS_PER_SLOW_READ);
    }
}
