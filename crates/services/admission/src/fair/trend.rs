//! [`Trend`]: whether full windows slow a lane down consistently.

use super::timings::Timings;

/// The weight of a cycle relative to the next one.
const DECAY: f64 = 0.97;

/// The number of standard errors by which the sum must be positive.
const SIGNIFICANCE: f64 = 1.3;

/// A further margin. Without it, old evidence would never expire in a lane without noise.
const SUM_MIN: f64 = 0.05;

/// A one-sided test on the exponentially weighted slowdowns of recent cycles. One cycle has too few samples to
/// distinguish a slowdown of a few percent from noise.
#[derive(Clone, Copy, Default)]
pub(super) struct Trend {
    sum: f64,
    /// The variance of `sum` if the windows have no effect.
    variance: f64,
}

impl Trend {
    /// Returns the trend after one more cycle.
    pub(super) fn with(self, cycle: &Timings) -> Self {
        let difference = cycle.difference();
        Self { sum: DECAY * self.sum + difference, variance: DECAY.powi(2) * self.variance + difference.powi(2) }
    }

    pub(super) fn is_significant(self) -> bool {
        SUM_MIN + SIGNIFICANCE * self.variance.sqrt() < self.sum
    }
}
