//! [`Pace`]: leaves a share of the time to requests.

use std::time::Duration;

use env::Env;

/// Shorter work accumulates, because timers are coarse.
const WORK_MIN: Duration = Duration::from_millis(5);

/// A longer step has mostly waited.
const WORK_MAX: Duration = Duration::from_secs(1);

pub(crate) struct Pace<'a> {
    env: &'a Env,
    /// The ratio of sleep time to work time.
    rest_factor: u32,
    rested_at: Duration,
}

impl<'a> Pace<'a> {
    pub(crate) fn new(env: &'a Env, rest_factor: u32) -> Self {
        Self { env, rest_factor, rested_at: env.clock.monotonic() }
    }

    /// Returns the pace of work that a request waits for.
    pub(super) fn unlimited(env: &'a Env) -> Self {
        Self::new(env, 0)
    }

    /// Sleeps in proportion to the time since the last sleep.
    pub(crate) async fn rest(&mut self) {
        let worked = self.env.clock.monotonic().saturating_sub(self.rested_at);
        if 0 < self.rest_factor && WORK_MIN <= worked {
            self.sleep(worked.min(WORK_MAX) * self.rest_factor).await;
        }
    }

    pub(super) async fn sleep(&mut self, duration: Duration) {
        self.env.clock.sleep(duration).await;
        self.rested_at = self.env.clock.monotonic();
    }
}
