//! [`Window`]: the number of turns that a lane may run at once.

use std::f64::consts::LN_2;

use super::timings::{Phase, Timings};

const SIZE_MIN: f64 = 2.0;

/// The size at which the search starts.
pub(super) const SIZE_INITIAL: f64 = 32.0;

/// The natural logarithm of the factor by which doubling the concurrency may slow turns down. The factor is 1 on an
/// idle node and 2 on a saturated one. Their geometric mean maximizes throughput divided by latency.
const SLOWDOWN_TARGET: f64 = LN_2 / 2.0;

/// The additive increase per cycle. It makes the windows of lanes that share a resource converge to the same size.
const INCREASE: f64 = 0.5;

const SAMPLES_MIN: usize = 16;

/// The counterpart of [`SLOWDOWN_TARGET`] for the turns of a bystander: a factor of about 1.03.
const INTERFERENCE_TARGET: f64 = 0.03;

/// Strengthens the response to interference, so that it outweighs [`INCREASE`] in small windows.
const INTERFERENCE_GAIN: f64 = 3.0;

/// A second turn adds little throughput if it slows the first down by more than this: a factor of about 1.3.
const SECOND_TURN_SLOWDOWN_MAX: f64 = 0.26;

/// The effect of the windows on a bystander: a continuously busy lane of a key that has no window.
#[derive(Clone, Copy)]
pub(super) struct Interference {
    /// As [`Timings::slowdown`].
    pub(super) slowdown: f64,
    /// The bystander's highest number of concurrent requests.
    pub(super) demand: usize,
}

pub(super) struct Window {
    pub(super) size: f64,
}

impl Window {
    /// Returns the number of turns that may run in `phase`.
    #[expect(clippy::cast_possible_truncation, reason = "the size is bounded by the number of requests")]
    pub(super) fn limit(&self, phase: Phase) -> usize {
        let half = (self.size / 2.0) as usize;
        if phase == Phase::Full { 2 * half } else { half }
    }

    /// Returns whether `phase` has too few samples. `demand` is the highest number of concurrent requests.
    pub(super) fn needs_samples(&self, phase: Phase, timings: &Timings, demand: usize) -> bool {
        timings.count(phase) < SAMPLES_MIN.max(3 * self.limit(phase).min(demand))
    }

    /// Returns whether the lane should run a single turn. A window cannot be that small, because it must be halved.
    pub(super) fn prefers_one_turn(&self, slowdown: f64) -> bool {
        self.limit(Phase::Half) == 1 && SECOND_TURN_SLOWDOWN_MAX < slowdown
    }

    /// Adjusts the size at the end of a cycle. Without evidence of overload, it grows.
    pub(super) fn adjust(&mut self, slowdown: f64, demand: usize, interference: Option<Interference>) {
        let used = self.size.min(demand as f64);
        let efficient = used * (SLOWDOWN_TARGET - slowdown).exp();
        let considerate = interference.map_or(efficient, |bystander| {
            // A lane whose own turns keep their speed does not use the resource that the bystander waits for.
            let excess = bystander.slowdown.min(slowdown) - INTERFERENCE_TARGET;
            // On average, three quarters of a window run. The lane keeps at least the bystander's concurrency.
            (used * (-INTERFERENCE_GAIN * excess).exp()).max(bystander.demand as f64 / 0.75)
        });
        self.size = (efficient.min(considerate) + INCREASE).max(SIZE_MIN);
    }
}
