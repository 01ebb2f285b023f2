//! [`RateLimit`]: the one limit of a node's repair I/O.
//!
//! A stripe is charged its expected I/O when it starts, and the difference to its real I/O when it ends. The next
//! stripe starts once the charges are paid off, so a stripe that waits has reserved nothing.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::store::Store;

/// The default rate limit of a node's repair I/O for each of its disks, and its minimum, in bytes per second.
const RATE_PER_DISK: u64 = 50 << 20;
const RATE_MIN: u64 = 200 << 20;

/// The idle time that later work may make up for.
const BURST: Duration = Duration::from_secs(1);

/// A token bucket whose charges can be corrected. Clones share their state.
#[derive(Clone)]
pub(crate) struct RateLimit {
    store: Store,
    paid_at: Arc<Mutex<Duration>>,
    has_backlog: Arc<AtomicBool>,
}

impl RateLimit {
    pub(crate) fn new(store: Store) -> Self {
        Self { store, paid_at: Arc::default(), has_backlog: Arc::default() }
    }

    /// Returns the monotonic time from which the next stripe may start.
    pub(crate) fn paid_at(&self) -> Duration {
        *self.paid_at.lock()
    }

    /// Charges `bytes`.
    pub(crate) fn charge(&self, bytes: u64) {
        let (earliest, span) = (self.store.env().clock.monotonic().saturating_sub(BURST), self.span_of(bytes));
        let mut paid_at = self.paid_at.lock();
        *paid_at = earliest.max(*paid_at) + span;
    }

    /// Replaces an earlier charge of `expected` bytes with `real` bytes.
    pub(crate) fn correct(&self, expected: u64, real: u64) {
        let (refund, span) = (self.span_of(expected), self.span_of(real));
        let mut paid_at = self.paid_at.lock();
        *paid_at = (*paid_at + span).saturating_sub(refund);
    }

    /// Returns whether stripes that lack shards are waiting for their turn.
    pub(crate) fn has_backlog(&self) -> bool {
        self.has_backlog.load(Ordering::Relaxed)
    }

    pub(super) fn set_backlog(&self, has_backlog: bool) {
        self.has_backlog.store(has_backlog, Ordering::Relaxed);
    }

    fn span_of(&self, bytes: u64) -> Duration {
        let rate = self.store.config().repair_rate.unwrap_or_else(|| default_rate(self.store.local_disks().len()));
        Duration::from_micros(bytes.saturating_mul(1_000_000) / rate.max(1))
    }
}

/// Returns the rate limit of repair I/O for a node with `disk_count` disks, if the operator has set none.
fn default_rate(disk_count: usize) -> u64 {
    (disk_count as u64 * RATE_PER_DISK).max(RATE_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_rate_grows_with_the_disks_beyond_the_fourth() {
        assert_eq!([0, 1, 4, 5, 24].map(|disk_count| default_rate(disk_count) >> 20), [200, 200, 200, 250, 1200]);
    }
}
