//! Steps: the stripes that a lane starts together, and whose shards share a sync on a hard disk (decision 0009).
//!
//! A lane has up to two steps in progress, so that one reads while the other writes.

use std::time::Duration;

use env::Clock;
use tokio::sync::watch;

/// The bytes that a step writes for each target disk. A hard disk transfers them in ten times the time of a seek.
const SIZE_PER_TARGET: usize = 16 << 20;

/// The time that a step should take. It bounds the delay of more urgent work, and of a pause.
const SPAN: Duration = Duration::from_secs(1);

/// The number of stripes in the first step of a pass, and its bounds in later steps.
const STRIPES_INITIAL: usize = 32;
const STRIPES_MIN: usize = 4;
const STRIPES_MAX: usize = 256;

/// An amount of work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Load {
    pub(super) stripes: usize,
    /// The bytes of the shards to place.
    pub(super) size: usize,
}

impl Load {
    pub(super) fn plus(self, other: Self) -> Self {
        Self { stripes: self.stripes + other.stripes, size: self.size + other.size }
    }

    pub(super) fn minus(self, other: Self) -> Self {
        Self { stripes: self.stripes - other.stripes, size: self.size - other.size }
    }
}

/// The largest step of a pass.
#[derive(Clone, Copy, Debug)]
pub(super) struct StepLimit {
    stripes: usize,
    /// The number of disks that receive the shards of the current page.
    pub(super) target_count: usize,
}

impl StepLimit {
    pub(super) const INITIAL: Self = Self { stripes: STRIPES_INITIAL, target_count: 1 };

    /// Returns whether `load` fits into one step, if the shards of two steps may take `memory_size` bytes.
    pub(super) fn holds(self, load: Load, memory_size: usize) -> bool {
        load.stripes <= self.stripes && load.size <= (SIZE_PER_TARGET * self.target_count).min(memory_size / 2)
    }

    /// Follows the throughput by Little's law: a stripe that started as one of `running_count` has taken `took`.
    pub(super) fn record(&mut self, running_count: usize, took: Duration) {
        let stripes = running_count as u128 * SPAN.as_micros() / took.as_micros().max(1);
        self.stripes = usize::try_from(stripes).unwrap_or(usize::MAX).clamp(STRIPES_MIN, STRIPES_MAX);
    }
}

/// A barrier before the writes of a step. Each stripe has a clone, and arrives by waiting or by dropping it.
#[derive(Clone, Default)]
pub(crate) struct WriteBarrier(watch::Sender<()>);

impl WriteBarrier {
    /// Waits until all stripes have arrived. A stripe with a sick source delays the others by at most `timeout`.
    pub(crate) async fn wait(self, clock: &dyn Clock, timeout: Duration) {
        let mut closed = self.0.subscribe();
        drop(self);
        env::timeout(clock, timeout, closed.changed()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_follows_the_targets_and_the_memory() {
        let mib_max = |target_count, memory_mib: usize| {
            let limit = StepLimit { target_count, ..StepLimit::INITIAL };
            (1..).take_while(|mib| limit.holds(Load { stripes: 1, size: mib << 20 }, memory_mib << 20)).count()
        };
        assert_eq!([mib_max(1, 128), mib_max(3, 128), mib_max(60, 128), mib_max(1, 4)], [16, 48, 64, 2]);
    }

    #[test]
    fn a_step_follows_the_throughput() {
        let stripes = |millis| {
            let mut limit = StepLimit::INITIAL;
            limit.record(64, Duration::from_millis(millis));
            limit.stripes
        };
        assert_eq!([0, 100, 500, 8000, 60_000].map(stripes), [256, 256, 128, 8, 4]);
    }
}
