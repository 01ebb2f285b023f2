//! [`Attempts`]: counts the attempts of one request against its maximum.

/// A request makes at most this many attempts that do not count. With the pool's backoff, they take four minutes.
const UNCOUNTED_MAX: u32 = 100;

/// The failed attempts of a request.
///
/// Concurrent requests compete for the allowance of a rate limit, and some lose many times in a row. A throttled
/// attempt therefore does not count if another request of the pool has succeeded since the previous failure.
pub(crate) struct Attempts {
    counted: u32,
    uncounted: u32,
    /// The pool's number of successes at the previous failure, or at the start of the request.
    successes: u64,
}

impl Attempts {
    /// Starts counting. `successes` is the number of the pool's requests that have succeeded.
    pub(crate) fn new(successes: u64) -> Self {
        Self { counted: 0, uncounted: 0, successes }
    }

    /// Records a failure, and returns whether `attempts_max` allows another attempt.
    pub(crate) fn fail(&mut self, is_throttled: bool, successes: u64, attempts_max: u32) -> bool {
        let has_progress = std::mem::replace(&mut self.successes, successes) < successes;
        if is_throttled && has_progress && self.uncounted < UNCOUNTED_MAX {
            self.uncounted += 1;
        } else {
            self.counted += 1;
        }
        // A caller that has disabled retries gets each response.
        self.counted.max(1) < attempts_max
    }

    /// Returns the number of all failures.
    pub(crate) fn failures(&self) -> u32 {
        self.counted + self.uncounted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of attempts if all fail, and `progress` other requests succeed during each.
    fn made(is_throttled: bool, progress: u64, attempts_max: u32) -> u32 {
        let mut attempts = Attempts::new(7);
        while attempts.fail(is_throttled, 7 + progress * u64::from(attempts.failures() + 1), attempts_max) {}
        attempts.failures()
    }

    #[test]
    fn only_throttled_attempts_beside_successful_requests_are_free() {
        assert_eq!([made(false, 0, 6), made(false, 1, 6), made(true, 0, 6)], [6; 3]);
        assert_eq!(made(true, 1, 6), UNCOUNTED_MAX + 6);
        assert_eq!(made(true, 1, 1), 1);
    }
}
