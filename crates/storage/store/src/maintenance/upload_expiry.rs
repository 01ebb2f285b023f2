//! [`UploadExpirer`]: aborts the incomplete multipart uploads that are older than the server's setting.
//!
//! The age counts from the creation of an upload, as it does in lifecycle rules and in MinIO. It is measured in
//! confirmed time, so a clock that jumps ahead aborts nothing.

use std::sync::Arc;
use std::time::Duration;

use env::UnixMillis;
use meta::command::AbortUpload;
use meta::query::{self, ListUploads, UploadEntry};
use meta::{BucketId, Command, View};
use parking_lot::Mutex;

use crate::error::{ProposeError, Result};
use crate::store::{Store, UploadExpiry};

/// Buckets or uploads that are read in one step.
const PAGE_SIZE: usize = 256;

/// The schedule of the searches for expired uploads. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct UploadExpirer {
    /// The monotonic time at which the next search is due.
    due: Arc<Mutex<Duration>>,
}

impl UploadExpirer {
    /// Aborts the expired uploads of all buckets, if an expiry is set and its interval has passed.
    pub(super) async fn run_if_due(&self, store: &Store) -> Result<()> {
        let Some(UploadExpiry { age, interval }) = store.config().upload_expiry else { return Ok(()) };
        let started = store.env().clock.monotonic();
        if started < *self.due.lock() {
            return Ok(());
        }
        let age = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
        let created_max = UnixMillis(store.cluster().confirmed_time().0.saturating_sub(age));
        let mut after = Some(String::new());
        while let Some(from) = after {
            let page = store.metadata().query(move |view| query::list_buckets(view, "", &from, PAGE_SIZE)).await?;
            after = page.buckets.last().filter(|_| page.truncated).map(|last| last.record.name.clone());
            for bucket in page.buckets {
                let count = expire_in(store, bucket.id, created_max).await?;
                if 0 < count {
                    tracing::info!(bucket = bucket.record.name, count, "aborted uploads older than --upload-expiry");
                }
            }
        }
        *self.due.lock() = started.saturating_add(interval);
        Ok(())
    }
}

/// Aborts the uploads of `bucket` that were created at or before `created_max`, and returns their number.
async fn expire_in(store: &Store, bucket: BucketId, created_max: UnixMillis) -> Result<u64> {
    let mut count = 0;
    let mut next = Some((String::new(), None));
    while let Some((key_marker, upload_marker)) = next {
        let list = move |view: &dyn View| {
            let request =
                ListUploads { key_marker: &key_marker, upload_marker, limit: PAGE_SIZE, ..Default::default() };
            query::list_uploads(view, bucket, &request)
        };
        let page = store.metadata().query(list).await?;
        next = page.next;
        for entry in page.entries {
            let UploadEntry::Upload { key, id, .. } = entry else { continue };
            if created_max < id.initiated.millis() {
                continue;
            }
            match store.metadata().propose(Command::AbortUpload(AbortUpload { bucket, key, upload: id })).await {
                Ok(_) => {
                    metrics::counter!("stonecrop_uploads_expired_total").increment(1);
                    count += 1;
                }
                // The upload has ended meanwhile, or its bucket accepts no changes.
                Err(ProposeError::Refused(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
    Ok(count)
}
