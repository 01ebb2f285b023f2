//! Exponential backoff between retries, with optional jitter.

use std::time::Duration;

use crate::Entropy;

/// A retry delay that doubles with each consecutive failure, up to a maximum. The caller counts the failures.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    /// The retry delay after the first failure.
    pub first: Duration,
    /// The longest retry delay, before jitter.
    pub max: Duration,
}

/// The range from which a retry delay is drawn, so that callers that failed together do not retry together.
///
/// `Full` and `Equal` follow Brooker, "Exponential Backoff and Jitter" (AWS Architecture Blog, 2015).
#[derive(Clone, Copy, Debug)]
pub enum Jitter {
    /// The jittered delay is more than zero, and at most the backoff delay.
    Full,
    /// The jittered delay is at least half the backoff delay, and less than all of it.
    Equal,
    /// The jittered delay is at least half the backoff delay, and less than one and a half times that delay.
    Centered,
}

impl Backoff {
    /// Returns the delay after a failure that follows `earlier_failures` consecutive ones.
    pub fn delay(self, earlier_failures: u32) -> Duration {
        self.first.saturating_mul(2_u32.saturating_pow(earlier_failures)).min(self.max)
    }

    /// Returns [`Backoff::delay`] with `jitter` applied. Consumes one byte of `entropy`.
    pub fn jittered_delay(self, earlier_failures: u32, jitter: Jitter, entropy: &dyn Entropy) -> Duration {
        let mut random = [0];
        entropy.fill(&mut random);
        let (delay, random) = (self.delay(earlier_failures), u32::from(random[0]));
        match jitter {
            Jitter::Full => delay * (1 + random) / 256,
            Jitter::Equal => delay * (256 + random) / 512,
            Jitter::Centered => delay * (128 + random) / 256,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACKOFF: Backoff = Backoff { first: Duration::from_millis(256), max: Duration::from_millis(1536) };

    struct Constant(u8);

    impl Entropy for Constant {
        fn fill(&self, bytes: &mut [u8]) {
            bytes.fill(self.0);
        }
    }

    #[test]
    fn the_delay_doubles_up_to_the_maximum() {
        assert_eq!([0, 1, 2, 3, 4].map(|failures| BACKOFF.delay(failures).as_millis()), [256, 512, 1024, 1536, 1536]);
    }

    #[test]
    fn many_failures_do_not_overflow() {
        for failures in [31, 32, 64, u32::MAX] {
            assert_eq!(BACKOFF.delay(failures), BACKOFF.max);
        }
    }

    #[test]
    fn jitter_spans_its_range() {
        for (jitter, failures, expected_millis) in [
            (Jitter::Full, 1, [2, 258, 512]),
            (Jitter::Equal, 1, [256, 384, 511]),
            (Jitter::Centered, 1, [256, 512, 766]),
            // Jitter is applied after the delay is capped, so the result can exceed the maximum.
            (Jitter::Centered, 9, [768, 1536, 2298]),
        ] {
            let millis = |random| BACKOFF.jittered_delay(failures, jitter, &Constant(random)).as_millis();
            assert_eq!([0, 128, 255].map(millis), expected_millis, "{jitter:?}");
        }
    }
}
