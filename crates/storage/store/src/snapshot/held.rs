//! [`Held`]: the disk space that snapshots use for data that their buckets no longer reference.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use env::Clock;
use meta::{View, query};

use super::{COMPARED_MAX, COMPARED_TOTAL_MAX, Snapshot, Snapshots, exclusive_bytes};
use crate::bucket::BucketId;
use crate::error::Result;

/// Buckets listed per query.
const PAGE_SIZE: usize = 1000;
/// The space that snapshots retain is cached for one second, plus this multiple of the time that it took to compute.
const REST_FACTOR: u32 = 20;

/// The space that one snapshot retains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Held {
    /// The snapshot.
    pub snapshot: Snapshot,
    /// Bytes that the snapshot references and the next state of its bucket does not. If too much differs to compare,
    /// this is the snapshot's total size. Deleting a set of snapshots frees at most the sum of these values.
    pub bytes: u64,
}

/// The cached list of the space that snapshots retain, and the time at which it expires.
pub(crate) struct HeldCache {
    clock: Arc<dyn Clock>,
    last: tokio::sync::Mutex<(Arc<[Held]>, Duration)>,
}

impl HeldCache {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, last: tokio::sync::Mutex::default() }
    }
}

impl Snapshots<'_> {
    /// Returns the snapshots of all buckets that retain any space, the largest first.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn held(self) -> Result<Vec<Held>> {
        self.count_held(COMPARED_TOTAL_MAX).await
    }

    /// Like [`Snapshots::held`], but approximate and cached. It is cheap enough to call for every rejected request.
    pub async fn held_cached(self) -> Arc<[Held]> {
        // The lock is held during the computation, so that concurrent callers share one result.
        let mut last = self.held.last.lock().await;
        let started = self.held.clock.monotonic();
        if last.1 <= started {
            // Set the cache's expiry before the computation, because the caller may be cancelled during it.
            last.1 = started + Duration::from_secs(1);
            last.0 = self.count_held(COMPARED_MAX).await.unwrap_or_default().into();
            last.1 += self.held.clock.monotonic().saturating_sub(started) * REST_FACTOR;
        }
        last.0.clone()
    }

    async fn count_held(self, mut budget: usize) -> Result<Vec<Held>> {
        let reading = self.metadata.read().await?;
        let found_at = reading.index;
        let count = move |view: &dyn View| {
            let (mut held, mut after) = (Vec::new(), Some(String::new()));
            while let Some(from) = after {
                let page = query::list_buckets_and_deleted(view, &from, PAGE_SIZE)?;
                after = page.buckets.last().filter(|_| page.truncated).map(|last| last.record.name.clone());
                for bucket in page.buckets {
                    let mut next = bucket.id;
                    for snapshot in query::snapshots_by_age(view, bucket.id)?.into_iter().rev() {
                        let bytes = bytes(view, snapshot.bucket.id, next, &mut budget)?;
                        next = snapshot.bucket.id;
                        held.extend((0 < bytes).then(|| Held { snapshot: Snapshot::of(snapshot, found_at), bytes }));
                    }
                }
            }
            held.sort_by_key(|held| Reverse(held.bytes));
            Ok(held)
        };
        self.metadata.query_on(reading, count).await
    }
}

/// Computes [`Held::bytes`] for a snapshot whose next state is `next`.
pub(super) fn bytes(view: &dyn View, snapshot: BucketId, next: BucketId, budget: &mut usize) -> meta::Result<u64> {
    match exclusive_bytes(view, snapshot, &[next], budget)? {
        Some(bytes) => Ok(bytes),
        None => Ok(query::bucket_usage(view, snapshot)?.bytes),
    }
}
