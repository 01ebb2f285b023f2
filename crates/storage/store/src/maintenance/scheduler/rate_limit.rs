//! [`RateLimit`]: the one limit of a node's repair I/O.
//!
//! A stripe is charged its expected I/O when it starts, and the difference to its real I/O when it ends. The next
//! stripe starts once the charges are paid off, so a stripe that waits has reserved nothing.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use super::default_rate::DefaultRate;
use crate::store::Store;

/// The idle time that later work may make up for.
const BURST: Duration = Duration::from_secs(1);

/// The time for which a step for a hard disk saves up the rate. Its stripes would otherwise be synced one by one.
pub(super) const STEP_SAVING: Duration = Duration::from_millis(500);

/// A token bucket whose charges can be corrected. Clones share their state.
#[derive(Clone)]
pub(crate) struct RateLimit {
    store: Store,
    paid_at: Arc<Mutex<Duration>>,
    default_rate: Arc<Mutex<DefaultRate>>,
    has_backlog: Arc<AtomicBool>,
}

impl RateLimit {
    pub(crate) fn new(store: Store) -> Self {
        Self { store, paid_at: Arc::default(), default_rate: Arc::default(), has_backlog: Arc::default() }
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

    /// Returns the current limit in bytes per second, if there is one.
    pub(super) fn rate(&self) -> Option<u64> {
        self.store.config().repair_rate.or_else(|| self.default_rate.lock().current(&self.store))
    }

    fn span_of(&self, bytes: u64) -> Duration {
        Duration::from_micros(self.rate().map_or(0, |rate| bytes.saturating_mul(1_000_000) / rate.max(1)))
    }
}
