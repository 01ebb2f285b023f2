//! [`Ceiling`]: the latest time that a node can confirm, whatever the clocks show (decision 0008). Performs no I/O.

use env::Bug;

use super::ERROR_MILLIS;

/// The longest downtime that a boot makes up at once, in milliseconds.
const DOWNTIME_MAX: u64 = 7 * 24 * 3_600_000;

/// The farthest that one reading moves the ceiling, in milliseconds. A witness may have been wrong for only the last
/// moment of a long pause between two readings.
const STEP_MAX: u64 = 60_000;

/// A time that follows the machine's uptime. All times are in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Ceiling {
    pub(super) time: u64,
    /// Whether the time comes from a clock that nothing has checked, so that no other node may adopt it.
    pub(super) is_guess: bool,
    /// From a boot until its first witness, how far the clock was ahead of the ceiling before that boot.
    lag_before_boot: Option<u64>,
}

impl Ceiling {
    pub(super) fn at(time: u64) -> Self {
        Self { time, is_guess: false, lag_before_boot: None }
    }

    /// Records a boot. `clock` is the last reading before it.
    pub(super) fn boot(&mut self, clock: u64) {
        self.lag_before_boot = Some(clock.saturating_sub(self.time));
    }

    /// Gives up adding the downtime of the last boot at once.
    pub(super) fn forget_boot(&mut self) {
        self.lag_before_boot = None;
    }

    /// Adds the uptime that has `elapsed`. A `witness` of the time can double that amount, or cancel it. For a witness
    /// that is far behind, see [`Ceiling::slow_down`].
    pub(super) fn advance(&mut self, elapsed: u64, witness: Option<u64>) {
        self.time = self.time.saturating_add(elapsed);
        let Some(witness) = witness else { return };
        let downtime = self.lag_before_boot.take().map(|lag| witness.saturating_sub(self.time).saturating_sub(lag));
        self.time += downtime.filter(|downtime| *downtime <= DOWNTIME_MAX).unwrap_or(0);
        if self.is_far_ahead_of(witness) {
            return;
        }
        let step = elapsed.min(STEP_MAX);
        let rise = if Bug::ConfirmedTimeLeaps.is_injected() { u64::MAX } else { step };
        self.time = witness.clamp(self.time - step, self.time.saturating_add(rise));
    }

    /// Takes `half` of the last uptime back if `clock` is far behind. The ceiling then dates the objects, so it must
    /// not stand still, but it may be the one that is wrong.
    pub(super) fn slow_down(&mut self, half: u64, clock: u64) {
        if self.is_far_ahead_of(clock) {
            self.time -= half.min(STEP_MAX / 2);
        }
    }

    /// Returns the time at which a period starts while the clocks show `clock`.
    pub(super) fn date(self, clock: u64) -> u64 {
        if self.is_far_ahead_of(clock) { self.time } else { clock }
    }

    /// Returns to `time`, unless the difference is within the tolerance.
    pub(super) fn lower(&mut self, time: u64) {
        if self.is_far_ahead_of(time) {
            self.time = time;
        }
    }

    fn is_far_ahead_of(self, time: u64) -> bool {
        ERROR_MILLIS < self.time.saturating_sub(time)
    }

    /// Adopts `time`, which another node has confirmed.
    pub(super) fn adopt(&mut self, time: u64) {
        self.time = if std::mem::take(&mut self.is_guess) { time } else { self.time.max(time) };
    }
}
