//! A token bucket for background work.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::Clock;

/// A rate limiter in bytes per second, with bursts of at most one second's worth.
pub struct Throttle {
    clock: Arc<dyn Clock>,
    rate: u64,
    state: Mutex<Bucket>,
}

struct Bucket {
    /// The bytes that the rate limiter allows now. Negative while the debt of a large request is being repaid.
    tokens: i128,
    refilled: Duration,
}

impl Throttle {
    /// Creates a limiter for `rate` bytes per second, at least 1.
    pub fn new(clock: Arc<dyn Clock>, rate: u64) -> Self {
        let rate = rate.max(1);
        let state = Mutex::new(Bucket { tokens: i128::from(rate), refilled: clock.monotonic() });
        Self { clock, rate, state }
    }

    /// Waits until the rate limit allows `bytes`. A request larger than the available tokens puts the token bucket into
    /// debt, and waits until that is repaid.
    pub async fn pass(&self, bytes: u64) {
        let wait = self.take(bytes);
        if !wait.is_zero() {
            self.clock.sleep(wait).await;
        }
    }

    /// Takes tokens for `bytes` from the token bucket, and returns how long the caller must wait for them.
    fn take(&self, bytes: u64) -> Duration {
        let mut bucket = self.state.lock();
        let now = self.clock.monotonic();
        let elapsed = now.saturating_sub(bucket.refilled).as_micros();
        let refill = i128::try_from(elapsed * u128::from(self.rate) / 1_000_000).unwrap_or(i128::MAX / 2);
        bucket.tokens = (bucket.tokens + refill).min(i128::from(self.rate));
        bucket.refilled = now;
        bucket.tokens -= i128::from(bytes);
        let debt = u64::try_from((-bucket.tokens).max(0)).unwrap_or(u64::MAX);
        Duration::from_micros(debt.saturating_mul(1_000_000) / self.rate)
    }
}

#[cfg(test)]
mod tests {
    use crate::{ManualClock, UnixMillis};

    use super::*;

    #[tokio::test]
    async fn bytes_pass_at_the_rate() {
        let clock = Arc::new(ManualClock::new(UnixMillis(0)));
        let throttle = Throttle::new(clock.clone(), 1000);
        for _ in 0..100 {
            throttle.pass(500).await;
        }
        // The bytes take 50 seconds at this rate, and the initial burst covers the first second.
        assert_eq!(clock.monotonic().as_secs(), 49);
    }
}
