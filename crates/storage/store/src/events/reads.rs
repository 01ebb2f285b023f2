//! Events for reads (decision 0026). A read never waits for its event: the node buffers it, and proposes it later.

use std::collections::BTreeMap;

use meta::command::{EVENT_STEP_MAX, ObjectRead, QueueCommand};
use meta::record::{EventKind, EventObject};
use meta::{BucketId, View, query};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::Events;
use crate::bucket::Bucket;
use crate::error::ProposeError;
use crate::object::Object;

/// Maximum size of the buffered reads, in bytes. Further reads have no event.
const BUFFER_SIZE_MAX: usize = 8 << 20;
/// The size that is charged for a read and for each entry of its metadata, beside their texts.
const OVERHEAD_SIZE: usize = 256;

/// The reads that this node has served in buckets with consumers, and has not proposed yet.
#[derive(Default)]
pub(super) struct UnreportedReads {
    buffer: Mutex<Buffer>,
    added: Notify,
}

#[derive(Default)]
struct Buffer {
    reads: BTreeMap<BucketId, Vec<ObjectRead>>,
    size: usize,
}

impl Events<'_> {
    /// Records that a request of `kind` has read `object`. Does nothing in a bucket without consumers.
    pub fn note_read(self, bucket: &Bucket, kind: EventKind, key: &str, object: &Object) {
        if !bucket.has_consumers || bucket.snapshot_of.is_some() {
            return;
        }
        let object = EventObject {
            version: object.version,
            size: Some(object.size),
            etag: Some(object.etag.clone()),
            content_type: object.headers.get("content-type").cloned(),
            metadata: object.user_metadata.clone(),
            ..EventObject::default()
        };
        let requester = bucket.cause.as_ref().map(|cause| cause.requester.clone());
        let unreported = &self.store.event_state().reads;
        if unreported.buffer.lock().push(bucket.id, ObjectRead { kind, key: key.to_owned(), object, requester }) {
            unreported.added.notify_one();
        } else {
            count_dropped(1);
        }
    }

    /// Waits for a buffered read, and then enqueues the events of all. Every node calls this repeatedly. Reads that
    /// cannot be proposed are dropped and counted.
    ///
    /// # Errors
    ///
    /// The last error that has dropped reads.
    pub async fn report_reads(self) -> crate::Result<()> {
        let mut outcome = Ok(());
        let unreported = &self.store.event_state().reads;
        unreported.added.notified().await;
        let Buffer { reads, .. } = std::mem::take(&mut *unreported.buffer.lock());
        for (bucket, reads) in reads {
            let count = reads.len();
            let select = move |view: &dyn View| query::wanted_reads(view, bucket, reads);
            let wanted = self.query_newest(select).await.unwrap_or_else(|error| {
                count_dropped(count);
                outcome = Err(error);
                Vec::new()
            });
            for reads in wanted.chunks(EVENT_STEP_MAX) {
                match self.propose(QueueCommand::ReportReads { bucket, reads: reads.to_vec() }).await {
                    // A refusal means that the bucket was deleted.
                    Ok(()) | Err(ProposeError::Refused(_)) => {}
                    Err(error) => {
                        count_dropped(reads.len());
                        outcome = Err(error.into());
                    }
                }
            }
        }
        outcome
    }
}

impl Buffer {
    /// Adds `read`, and returns whether there was space for it.
    fn push(&mut self, bucket: BucketId, read: ObjectRead) -> bool {
        let metadata = read.object.metadata.iter().map(|(name, value)| OVERHEAD_SIZE + name.len() + value.len());
        let texts = read.key.len() + read.object.content_type.as_ref().map_or(0, String::len);
        let size = self.size + OVERHEAD_SIZE + texts + metadata.sum::<usize>();
        if size <= BUFFER_SIZE_MAX {
            self.size = size;
            self.reads.entry(bucket).or_default().push(read);
        }
        size <= BUFFER_SIZE_MAX
    }
}

fn count_dropped(count: usize) {
    metrics::counter!("stonecrop_notify_dropped_reads_total").increment(count as u64);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_buffer_refuses_reads_beyond_its_size() {
        let key = "k".repeat(1024 - OVERHEAD_SIZE);
        let read = ObjectRead { kind: EventKind::Get, key, object: EventObject::default(), requester: None };
        let mut buffer = Buffer::default();
        let accepted = (0..10_000).filter(|number| buffer.push(BucketId(number % 3), read.clone())).count();
        assert_eq!((accepted, buffer.reads.values().map(Vec::len).sum()), (8192, 8192));
    }
}
