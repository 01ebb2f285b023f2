//! [`FillRate`]: a token bucket that limits how fast data enters the read cache.
//!
//! Copying a shard into fresh memory can take twice the CPU time of reading and sending it. Without a limit, the second
//! pass over a large data set is therefore much slower than the first (`docs/decisions/0003-disk-io.md`).

use std::time::Duration;

/// The sustained rate, in bytes per second.
const RATE: u64 = 128 << 20;

/// A cache that was idle admits this much time's worth of data at once.
const BURST: Duration = Duration::from_millis(500);

/// The state of the bucket, as in the generic cell rate algorithm. Times are on the monotonic clock.
#[derive(Default)]
pub(super) struct FillRate {
    /// The time at which the bucket is full again.
    full_at: Duration,
}

impl FillRate {
    /// Returns whether the cache may admit an entry.
    pub(super) fn allows(&self, now: Duration) -> bool {
        self.full_at < now + BURST
    }

    /// Records the admission of `size` bytes.
    pub(super) fn spend(&mut self, now: Duration, size: usize) {
        self.full_at = self.full_at.max(now) + Duration::from_nanos(size as u64 * 1_000_000_000 / RATE);
    }
}
