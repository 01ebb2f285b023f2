//! [`RecentMinimum`]: estimates a latency without its queueing delays, as BBR's windowed minimum filter does.

use std::time::Duration;

/// A period ends when it has this many samples and this duration.
const SAMPLES_MIN: u32 = 8;
const PERIOD_MIN: Duration = Duration::from_millis(500);

/// Without a sample for this long, the latency is unknown.
const AGE_MAX: Duration = Duration::from_secs(10);

/// The shortest duration of the current and the previous period. Times are on the monotonic clock.
#[derive(Default)]
pub(crate) struct RecentMinimum {
    previous: Option<Duration>,
    current: Option<Duration>,
    sample_count: u32,
    period_start: Duration,
    sampled_at: Duration,
}

impl RecentMinimum {
    /// Records an operation that lasted from `start` until `now`.
    pub(crate) fn note(&mut self, start: Duration, now: Duration) {
        self.current = self.current.into_iter().chain([now.saturating_sub(start)]).min();
        self.sample_count = self.sample_count.saturating_add(1);
        self.sampled_at = now;
        if SAMPLES_MIN <= self.sample_count && self.period_start + PERIOD_MIN <= now {
            self.previous = self.current.take();
            self.sample_count = 0;
            self.period_start = now;
        }
    }

    pub(crate) fn get(&self, now: Duration) -> Option<Duration> {
        self.previous.into_iter().chain(self.current).min().filter(|_| now < self.sampled_at + AGE_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_ignores_queueing_follows_a_lasting_change_and_expires() {
        let (mut minimum, mut now) = (RecentMinimum::default(), Duration::ZERO);
        for (samples, expected) in [([90, 1, 70, 200], 1), ([100, 130, 100, 110], 100), ([9, 9, 9, 9], 9)] {
            for sample in samples.repeat(4).into_iter().map(Duration::from_millis) {
                now += sample;
                minimum.note(now - sample, now);
            }
            assert_eq!(minimum.get(now), Some(Duration::from_millis(expected)));
        }
        assert_eq!(minimum.get(now + AGE_MAX), None);
    }
}
