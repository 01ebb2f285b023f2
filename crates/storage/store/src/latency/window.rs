//! [`Window`]: the last latency samples of one disk, without a lock.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use env::Clock;

use super::stopwatch;

/// The number of samples that a window keeps.
const SAMPLE_COUNT: usize = 16;

/// The value of `probe_due` while a probe runs.
const NEVER: u64 = u64::MAX;

/// The last samples of one operation on one disk. A new window consists of zeros, so a disk counts as fast until it is
/// measured. Concurrent samples may leave a slightly outdated quantile, which is harmless for an estimate.
///
/// Durations and times are in microseconds. Times are on the monotonic clock.
#[derive(Default)]
pub(crate) struct Window {
    samples: [AtomicU64; SAMPLE_COUNT],
    count: AtomicU64,
    median: AtomicU64,
    upper_quartile: AtomicU64,
    maximum: AtomicU64,
    /// The start of the first call since the last response, or 0.
    silent_since: AtomicU64,
    probe_due: AtomicU64,
}

/// A call that has not been measured yet.
struct Pending<'a> {
    window: &'a Window,
    clock: &'a dyn Clock,
    started: u64,
    slow_min: Duration,
}

impl Window {
    /// Awaits `call` and records its latency. A failure within `slow_min` is not recorded, because it may not have
    /// reached the disk. A call that is dropped after half of that time leaves the disk silent until its next
    /// response. This includes every read that a hedge has overtaken.
    pub(super) async fn measure<T, E>(
        &self,
        clock: &Arc<dyn Clock>,
        slow_min: Duration,
        call: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let started = micros(clock.monotonic()).max(1);
        let _ = self.silent_since.compare_exchange(0, started, Relaxed, Relaxed);
        let pending = Pending { window: self, clock: clock.as_ref(), started, slow_min };
        let (result, latency) = stopwatch::time(clock, call).await;
        if result.is_ok() || slow_min < latency {
            self.record(latency);
        }
        drop(pending);
        result
    }

    #[expect(clippy::cast_possible_truncation, reason = "only the lowest bits are used")]
    fn record(&self, latency: Duration) {
        let position = self.count.fetch_add(1, Relaxed) as usize % SAMPLE_COUNT;
        self.samples[position].store(micros(latency), Relaxed);
        let mut sorted = self.samples.each_ref().map(|sample| sample.load(Relaxed));
        sorted.sort_unstable();
        self.median.store(sorted[SAMPLE_COUNT / 2], Relaxed);
        self.upper_quartile.store(sorted[SAMPLE_COUNT / 4 * 3], Relaxed);
        self.maximum.store(sorted[SAMPLE_COUNT - 1], Relaxed);
        self.silent_since.store(0, Relaxed);
    }

    /// Returns the number of samples so far.
    pub(crate) fn count(&self) -> u64 {
        self.count.load(Relaxed)
    }

    /// Returns whether all samples of the window are measurements.
    pub(crate) fn is_full(&self) -> bool {
        SAMPLE_COUNT as u64 <= self.count()
    }

    pub(crate) fn median(&self) -> Duration {
        Duration::from_micros(self.median.load(Relaxed))
    }

    pub(crate) fn upper_quartile(&self) -> Duration {
        Duration::from_micros(self.upper_quartile.load(Relaxed))
    }

    pub(crate) fn maximum(&self) -> Duration {
        Duration::from_micros(self.maximum.load(Relaxed))
    }

    /// Returns for how long the disk has owed a response, to a pending call or to an abandoned one.
    pub(crate) fn silence(&self, now: Duration) -> Duration {
        match self.silent_since.load(Relaxed) {
            0 => Duration::ZERO,
            since => now.saturating_sub(Duration::from_micros(since)),
        }
    }

    /// Returns whether a probe is due. If so, no other is due until [`Window::schedule_probe`].
    pub(super) fn claim_probe(&self, now: Duration) -> bool {
        self.probe_due.try_update(Relaxed, Relaxed, |due| (due <= micros(now)).then_some(NEVER)).is_ok()
    }

    pub(super) fn schedule_probe(&self, due: Duration) {
        self.probe_due.store(micros(due), Relaxed);
    }
}

impl Drop for Pending<'_> {
    /// Withdraws the silence that the call began, if the call was too short to be evidence.
    fn drop(&mut self) {
        let silent_since = &self.window.silent_since;
        let is_own = silent_since.load(Relaxed) == self.started;
        if is_own && self.clock.monotonic() < Duration::from_micros(self.started) + self.slow_min / 2 {
            let _ = silent_since.compare_exchange(self.started, 0, Relaxed, Relaxed);
        }
    }
}

pub(super) fn micros(span: Duration) -> u64 {
    u64::try_from(span.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use env::{ManualClock, UnixMillis};
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_quarter_of_slow_samples_moves_the_upper_quartile_and_half_of_them_the_median() {
        let (window, slow) = (Window::default(), Duration::from_millis(500));
        for count in 1..=SAMPLE_COUNT {
            window.record(slow);
            let seen = [window.maximum(), window.upper_quartile(), window.median()].map(|value| value == slow);
            assert_eq!(seen, [true, 4 <= count, 8 <= count], "{count}");
        }
        (0..SAMPLE_COUNT).for_each(|_| window.record(Duration::ZERO));
        assert_eq!(window.maximum(), Duration::ZERO);
    }

    #[test]
    fn an_abandoned_call_is_evidence_until_the_next_response_unless_it_was_short() {
        let manual = Arc::new(ManualClock::new(UnixMillis(0)));
        manual.advance(Duration::from_secs(1));
        let (clock, window): (Arc<dyn Clock>, _) = (manual.clone(), Window::default());
        for (waited, silence) in [(10, 0), (20, 20)] {
            let never = std::future::pending::<Result<(), ()>>();
            let mut call = Box::pin(window.measure(&clock, Duration::from_millis(25), never));
            assert!(call.as_mut().now_or_never().is_none());
            manual.advance(Duration::from_millis(waited));
            assert_eq!(window.silence(clock.monotonic()), Duration::from_millis(waited));
            drop(call);
            assert_eq!(window.silence(clock.monotonic()), Duration::from_millis(silence));
        }
        window.record(Duration::ZERO);
        assert_eq!(window.silence(clock.monotonic()), Duration::ZERO);
    }
}
