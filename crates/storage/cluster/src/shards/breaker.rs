//! A circuit breaker for each node: calls to an unresponsive node fail immediately.
//!
//! The breaker opens after several consecutive failures. It also opens when pending calls get no response for a while,
//! because a machine that has vanished does not refuse connections. After a backoff, one call probes the node. The
//! backoff grows until a probe succeeds.
//!
//! A node that is only slow opens the breaker too. A request that would fail without the node therefore bypasses the
//! breaker ([`Breaker::force`]), unless a call has failed and the node has not responded since.

use std::time::Duration;

use env::Backoff;

/// The number of consecutive failed calls to a node that opens its circuit breaker.
const FAILURES_MAX: u32 = 3;

/// A node's circuit breaker opens when calls have waited this long without any response.
const SILENCE_MAX: Duration = Duration::from_secs(1);

/// The backoff between the probe calls that an open circuit breaker lets through.
const BACKOFF: Backoff = Backoff { first: Duration::from_millis(100), max: Duration::from_secs(5) };

/// A breaker forgets its failures after this time without a call. A node that gets requests is probed sooner.
const IDLE_MAX: Duration = BACKOFF.max.saturating_add(SILENCE_MAX);

/// The circuit breaker of one node. Times are on the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct Breaker {
    state: State,
    /// The number of failed calls since the node's last response.
    failures: u32,
    /// Calls in flight.
    pending: u32,
    /// Since when calls have been in flight without any response.
    silent_since: Option<Duration>,
    /// The time that earlier calls waited without a response. Idle time between calls does not count.
    silence: Duration,
    /// When the last call ended.
    ended_at: Duration,
}

#[derive(Debug, Default)]
enum State {
    /// Calls pass.
    #[default]
    Closed,
    /// The circuit breaker is open: calls fail until `until`. The next call after that probes the node.
    Open { until: Duration, failed_probes: u32 },
    /// Half-open: one probe is in flight, and its result determines the next state.
    Probing { failed_probes: u32 },
}

impl Breaker {
    /// Returns whether the circuit breaker lets a call start. If so, the caller must report its end with
    /// [`Breaker::end`].
    pub(crate) fn begin(&mut self, now: Duration) -> bool {
        // Old failures would otherwise fail the first request after the node's return, however late it comes.
        if self.pending == 0 && self.ended_at + IDLE_MAX <= now {
            *self = Self::default();
        }
        let silence = self.silent_since.map_or(self.silence, |since| now.saturating_sub(since));
        match self.state {
            State::Closed if SILENCE_MAX <= silence => {
                self.open(now, 0);
                return false;
            }
            State::Open { until, failed_probes } if until <= now => self.state = State::Probing { failed_probes },
            State::Open { .. } | State::Probing { .. } => return false,
            State::Closed => {}
        }
        self.force(now);
        true
    }

    /// Returns whether a call has failed since the node's last response. A slow response is no failure; a connection
    /// that times out is one.
    pub(crate) fn has_failure(&self) -> bool {
        0 < self.failures
    }

    /// Counts a call that starts in any state of the breaker. The caller reports its end with [`Breaker::end`].
    pub(crate) fn force(&mut self, now: Duration) {
        self.pending += 1;
        self.silent_since.get_or_insert(now.saturating_sub(self.silence));
    }

    /// Records the end of a call. `responded` is whether the node responded, or `None` if the call was cancelled.
    pub(crate) fn end(&mut self, now: Duration, responded: Option<bool>) {
        self.pending = self.pending.checked_sub(1).expect("the call was counted when it started");
        self.ended_at = now;
        match responded {
            Some(true) => {
                self.state = State::Closed;
                self.failures = 0;
                self.silence = Duration::ZERO;
                self.silent_since = Some(now);
            }
            Some(false) => {
                self.failures += 1;
                match self.state {
                    State::Closed if FAILURES_MAX <= self.failures => self.open(now, 0),
                    State::Probing { failed_probes } => self.open(now, failed_probes.saturating_add(1)),
                    State::Closed | State::Open { .. } => {}
                }
            }
            // A cancelled probe of the circuit breaker has no result, so another one follows after the same backoff.
            None => {
                if let State::Probing { failed_probes } = self.state {
                    self.open(now, failed_probes);
                }
            }
        }
        if self.pending == 0 {
            self.silence = self.silent_since.take().map_or(Duration::ZERO, |since| now.saturating_sub(since));
        }
    }

    fn open(&mut self, now: Duration, failed_probes: u32) {
        self.state = State::Open { until: now + BACKOFF.delay(failed_probes), failed_probes };
        metrics::counter!("stonecrop_node_breaker_opened_total").increment(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn fail(breaker: &mut Breaker, now: Duration) {
        assert!(breaker.begin(now));
        breaker.end(now, Some(false));
    }

    #[test]
    fn failures_in_a_row_open_it_and_one_success_closes_it() {
        let mut breaker = Breaker::default();
        fail(&mut breaker, at(0));
        fail(&mut breaker, at(1));
        assert!(breaker.begin(at(2)));
        breaker.end(at(2), Some(true));
        for now in 3..6 {
            fail(&mut breaker, at(now));
        }
        assert!(!breaker.begin(at(100)));
        assert!(breaker.begin(at(105)), "one call tries the node");
        assert!(!breaker.begin(at(106)), "and no other beside it");
        breaker.end(at(107), Some(true));
        assert!(breaker.begin(at(107)));
    }

    #[test]
    fn a_forced_call_that_is_answered_closes_it() {
        let mut breaker = Breaker::default();
        for _ in 0..3 {
            fail(&mut breaker, at(0));
        }
        assert!(!breaker.begin(at(1)));
        breaker.force(at(1));
        breaker.end(at(2), Some(true));
        assert!(breaker.begin(at(3)));
    }

    #[test]
    fn a_silent_node_has_a_failure_from_its_first_timeout_until_its_next_response() {
        let mut breaker = Breaker::default();
        assert!(breaker.begin(at(0)));
        assert!(!breaker.begin(at(1000)) && !breaker.has_failure());
        breaker.end(at(10_000), Some(false));
        assert!(breaker.has_failure());
        assert!(breaker.begin(at(10_001)));
        breaker.end(at(10_002), Some(true));
        assert!(!breaker.has_failure());
    }

    #[test]
    fn failures_and_silence_are_forgotten_while_no_call_is_made() {
        for failures in [1, 3] {
            let mut breaker = Breaker::default();
            (0..failures).for_each(|_| assert!(breaker.begin(at(0))));
            (0..failures).for_each(|_| breaker.end(at(2000), Some(false)));
            assert!(breaker.begin(at(8000)) && breaker.begin(at(8000)), "after {failures} failures");
            assert!(!breaker.has_failure());
        }
    }

    #[test]
    fn pauses_grow_while_attempts_fail() {
        let mut breaker = Breaker::default();
        let mut now = Duration::ZERO;
        for _ in 0..3 {
            fail(&mut breaker, now);
        }
        for delay in [100, 200, 400, 800, 1600, 3200, 5000, 5000] {
            assert!(!breaker.begin(now + at(delay - 1)));
            now += at(delay);
            fail(&mut breaker, now);
        }
    }

    #[test]
    fn a_node_that_answers_nothing_is_dead_before_any_deadline_passes() {
        let mut breaker = Breaker::default();
        assert!(breaker.begin(at(0)));
        assert!(breaker.begin(at(900)));
        assert!(!breaker.begin(at(1000)));
        assert!(breaker.begin(at(1100)), "the probe");
        breaker.end(at(1200), Some(true));
        assert!(breaker.begin(at(2000)), "two older calls are still under way, but the node is alive");
    }

    #[test]
    fn a_slow_call_beside_answered_ones_harms_nobody() {
        let mut breaker = Breaker::default();
        assert!(breaker.begin(at(0)));
        for now in (500..60_000).step_by(500) {
            assert!(breaker.begin(at(now)));
            breaker.end(at(now + 1), Some(true));
        }
    }

    #[test]
    fn a_node_whose_calls_are_all_given_up_is_dead_too() {
        let mut breaker = Breaker::default();
        for number in 0..50 {
            assert!(breaker.begin(at(1000 * number)), "call {number}");
            breaker.end(at(1000 * number + 20), None);
        }
        assert!(!breaker.begin(at(50_000)), "a second was waited for nothing, all in all");
    }

    #[test]
    fn an_abandoned_probe_leaves_the_next_call_to_find_out() {
        let mut breaker = Breaker::default();
        for _ in 0..3 {
            fail(&mut breaker, at(0));
        }
        assert!(breaker.begin(at(100)));
        breaker.end(at(101), None);
        assert!(!breaker.begin(at(200)));
        assert!(breaker.begin(at(201)));
    }
}
