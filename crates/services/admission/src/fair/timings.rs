//! [`Timings`]: the durations of a lane's turns in one measurement cycle.

use std::f64::consts::LN_2;
use std::time::Duration;

/// One half of a measurement cycle.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    #[default]
    Full,
    Half,
}

impl Phase {
    pub(super) fn next(self) -> Self {
        if self == Self::Full { Self::Half } else { Self::Full }
    }
}

/// The arrays are indexed by the phase in which a turn started.
#[derive(Default)]
pub(super) struct Timings {
    counts: [usize; 2],
    logarithms: [f64; 2],
    pub(super) total: Duration,
}

impl Timings {
    pub(super) fn record(&mut self, phase: Phase, duration: Duration) {
        self.counts[phase as usize] += 1;
        self.logarithms[phase as usize] += duration.as_secs_f64().max(1e-6).ln();
        self.total += duration;
    }

    pub(super) fn count(&self, phase: Phase) -> usize {
        self.counts[phase as usize]
    }

    /// Returns the natural logarithm of the factor by which turns take longer with full windows, or 0 without samples.
    /// It compares geometric means, which are insensitive to a few slow clients.
    pub(super) fn slowdown(&self) -> f64 {
        self.difference().max(0.0)
    }

    /// As [`Timings::slowdown`], but negative if turns are faster with full windows, so that noise cancels in a sum.
    pub(super) fn difference(&self) -> f64 {
        let mean = |phase| self.logarithms[phase as usize] / self.count(phase) as f64;
        if self.counts.contains(&0) { 0.0 } else { (mean(Phase::Full) - mean(Phase::Half)).clamp(-LN_2, LN_2) }
    }
}
