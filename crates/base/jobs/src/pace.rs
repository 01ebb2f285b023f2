//! [`Pace`]: rests in proportion to the work done, which leaves a share of the time to requests.

use std::time::Duration;

use env::Env;

/// With fine-grained steps, shorter work accumulates, because timers are coarse.
const FINE_WORK_MIN: Duration = Duration::from_millis(5);

/// A longer fine-grained step has mostly waited.
const FINE_WORK_MAX: Duration = Duration::from_secs(1);

/// Measures the time of work, and sleeps for a multiple of it.
pub struct Pace<'a> {
    env: &'a Env,
    rest_factor: u32,
    rest_min: Duration,
    is_fine_grained: bool,
    rested_at: Duration,
}

impl<'a> Pace<'a> {
    /// Starts to measure work. `rest_factor` is the ratio of sleep time to work time.
    pub fn new(env: &'a Env, rest_factor: u32) -> Self {
        Self { env, rest_factor, rest_min: Duration::ZERO, is_fine_grained: false, rested_at: env.clock.monotonic() }
    }

    /// Returns a pace for steps that may take only microseconds. It sleeps once their time adds up.
    pub fn fine_grained(env: &'a Env, rest_factor: u32) -> Self {
        Self { is_fine_grained: true, ..Self::new(env, rest_factor) }
    }

    /// Returns a pace that never rests, for work that a request waits for.
    pub fn unlimited(env: &'a Env) -> Self {
        Self::fine_grained(env, 0)
    }

    /// Sets the duration of the shortest rest.
    #[must_use]
    pub fn resting_at_least(self, rest_min: Duration) -> Self {
        Self { rest_min, ..self }
    }

    /// Sleeps in proportion to the time since the last sleep.
    pub async fn rest(&mut self) {
        let mut worked = self.env.clock.monotonic().saturating_sub(self.rested_at);
        if self.is_fine_grained {
            if self.rest_factor == 0 || worked < FINE_WORK_MIN {
                return;
            }
            worked = worked.min(FINE_WORK_MAX);
        }
        self.sleep(worked.saturating_mul(self.rest_factor).max(self.rest_min)).await;
    }

    /// Sleeps for `duration`, which does not count as work.
    pub async fn sleep(&mut self, duration: Duration) {
        self.env.clock.sleep(duration).await;
        self.rested_at = self.env.clock.monotonic();
    }
}
