//! [`Buffer`]: a bounded in-memory buffer of encoded records, filled by requests and drained by a background task.

use parking_lot::Mutex;
use tokio::sync::Notify;

/// Capacity of the in-memory buffer in bytes, about 10,000 audit events or spans.
const SIZE_MAX: usize = 8 << 20;

/// Maximum size of a batch of audit events or spans in bytes, unless a single one is larger. Proxies often reject
/// bodies over 1 MiB.
pub(crate) const BATCH_SIZE_MAX: usize = 512 << 10;

/// A bounded buffer of encoded audit events or spans, in arrival order.
#[derive(Default)]
pub(crate) struct Buffer {
    records: Mutex<Records>,
    batch_ready: Notify,
}

#[derive(Default)]
struct Records {
    list: Vec<Box<str>>,
    size: usize,
}

impl Buffer {
    /// Adds an encoded audit event or span to the buffer. Returns whether there was space for it.
    pub(crate) fn push(&self, record: String) -> bool {
        let record = record.into_boxed_str();
        let mut records = self.records.lock();
        let fits = records.size + record.len() <= SIZE_MAX;
        if fits {
            records.size += record.len();
            records.list.push(record);
        }
        if BATCH_SIZE_MAX <= records.size {
            self.batch_ready.notify_one();
        }
        fits
    }

    /// Waits until a record is added to a buffer that then has a whole batch. Cancel safe.
    pub(crate) async fn batch_ready(&self) {
        self.batch_ready.notified().await;
    }

    /// Returns whether at least half of the capacity is in use.
    pub(crate) fn is_half_full(&self) -> bool {
        SIZE_MAX / 2 <= self.records.lock().size
    }

    /// Removes all buffered audit events or spans, and returns them in batches.
    pub(crate) fn take(&self) -> Vec<Vec<Box<str>>> {
        let records = std::mem::take(&mut *self.records.lock());
        let (mut batches, mut size) = (Vec::<Vec<_>>::new(), 0);
        for record in records.list {
            size += record.len();
            match batches.last_mut() {
                Some(batch) if size <= BATCH_SIZE_MAX => batch.push(record),
                _ => {
                    size = record.len();
                    batches.push(vec![record]);
                }
            }
        }
        batches
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    #[test]
    fn buffer_and_batches_are_bounded() {
        let buffer = Buffer::default();
        let record = || "x".repeat(BATCH_SIZE_MAX / 2);
        assert_eq!((0..40).filter(|_| buffer.push(record())).count(), 32);
        assert_eq!(buffer.take().iter().map(Vec::len).collect::<Vec<_>>(), [2; 16]);
        assert!(buffer.push(record()));
    }

    #[test]
    fn a_whole_batch_wakes_the_reader_long_before_the_buffer_is_half_full() {
        let buffer = Buffer::default();
        let wakes = |_| {
            buffer.push("x".repeat(BATCH_SIZE_MAX / 2));
            pin!(buffer.batch_ready()).poll(&mut Context::from_waker(Waker::noop())).is_ready()
        };
        assert_eq!([1, 2].map(wakes), [false, true]);
        assert!(!buffer.is_half_full());
    }
}
