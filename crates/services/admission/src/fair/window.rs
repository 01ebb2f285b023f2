//! [`Window`]: the number of turns that a lane may run at once.

use std::f64::consts::LN_2;
use std::time::Duration;

const SIZE_MIN: f64 = 2.0;

/// The size at which the search starts.
pub(super) const SIZE_INITIAL: f64 = 32.0;

/// The natural logarithm of the factor by which doubling the concurrency may slow turns down. The factor is 1 on an
/// idle node and 2 on a saturated one. Their geometric mean maximizes throughput divided by latency.
const SLOWDOWN_TARGET: f64 = LN_2 / 2.0;

/// The additive increase per cycle. It makes the windows of lanes that share a resource converge to the same size.
const INCREASE: f64 = 0.5;

const SAMPLES_MIN: usize = 16;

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

/// Durations of turns. Their geometric mean is insensitive to a few slow clients.
#[derive(Clone, Copy, Default)]
struct Samples {
    count: usize,
    logarithms: f64,
}

impl Samples {
    fn mean(self) -> Option<f64> {
        (0 < self.count).then(|| self.logarithms / self.count as f64)
    }
}

pub(super) struct Window {
    pub(super) size: f64,
    pub(super) phase: Phase,
    /// The samples of this cycle, by the phase in which their turn started.
    samples: [Samples; 2],
}

impl Window {
    pub(super) fn new(size: f64, phase: Phase) -> Self {
        Self { size, phase, samples: Default::default() }
    }

    /// Returns the number of turns that may run in the present phase.
    #[expect(clippy::cast_possible_truncation, reason = "the size is bounded by the number of requests")]
    pub(super) fn limit(&self) -> usize {
        let half = (self.size / 2.0).round() as usize;
        if self.phase == Phase::Full { 2 * half } else { half }
    }

    pub(super) fn record(&mut self, phase: Phase, duration: Duration) {
        let samples = &mut self.samples[phase as usize];
        samples.count += 1;
        samples.logarithms += duration.as_secs_f64().max(1e-6).ln();
    }

    /// Returns whether the present phase has too few samples. `demand` is the highest number of concurrent requests.
    pub(super) fn needs_samples(&self, demand: usize) -> bool {
        self.samples[self.phase as usize].count < SAMPLES_MIN.max(3 * self.limit().min(demand))
    }

    /// Ends a cycle, and adjusts the size by a factor between 0.7 and 1.4. Without evidence of overload, it grows.
    pub(super) fn adjust(&mut self, demand: usize) {
        let [full, half] = std::mem::take(&mut self.samples).map(Samples::mean);
        let slowdown = full.zip(half).map_or(0.0, |(full, half)| (full - half).clamp(0.0, LN_2));
        self.size = (self.size.min(demand as f64) * (SLOWDOWN_TARGET - slowdown).exp() + INCREASE).max(SIZE_MIN);
    }
}
