//! [`RewriteHints`]: writes whose home pool a request has just changed.

use std::collections::VecDeque;

use meta::record::WriteId;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Maximum number of queued writes. The next pass over the write index finds the writes that do not fit.
const HINTS_MAX: usize = 1 << 16;

/// A bounded queue of writes that the rewriter handles without waiting for its next pass. It is kept in memory only.
#[derive(Default)]
pub(crate) struct RewriteHints {
    writes: Mutex<VecDeque<WriteId>>,
    pushed: Notify,
}

impl RewriteHints {
    /// Queues a committed write that may be outside its home pool. Does nothing if the queue is full.
    pub(crate) fn push(&self, write_id: WriteId) {
        let mut writes = self.writes.lock();
        if writes.len() < HINTS_MAX {
            writes.push_back(write_id);
        }
        drop(writes);
        self.pushed.notify_one();
    }

    /// Removes and returns the oldest writes, at most `limit`.
    pub(super) fn take(&self, limit: usize) -> Vec<WriteId> {
        let mut writes = self.writes.lock();
        let count = limit.min(writes.len());
        writes.drain(..count).collect()
    }

    /// Waits until the queue is not empty.
    pub(super) async fn wait(&self) {
        while self.writes.lock().is_empty() {
            self.pushed.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn the_queue_keeps_the_oldest_writes_up_to_its_limit() {
        let hints = RewriteHints::default();
        assert!(hints.wait().now_or_never().is_none());
        (0..HINTS_MAX + 10).for_each(|number| hints.push(WriteId(number as u128)));
        assert!(hints.wait().now_or_never().is_some());
        assert_eq!(hints.take(2), [WriteId(0), WriteId(1)]);
        assert_eq!(hints.take(usize::MAX).len(), HINTS_MAX - 2);
        assert!(hints.wait().now_or_never().is_none());
    }
}
