//! [`Held`]: the disk space that snapshots use for data that their buckets no longer reference.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use env::Clock;
use meta::{View, query};

use super::{COMPARED_MAX, COMPARED_TOTAL_MAX, Past, Snapshot, exclusive_bytes};
use crate::bucket::BucketId;
use crate::error::Result;

/// Buckets that are listed at a time.
const PAGE_SIZE: usize = 1000;
/// A count is used for a second, or for this many times as long as it took.
const REST_FACTOR: u32 = 20;

/// What one snapshot keeps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Held {
    /// The snapshot.
    pub snapshot: Snapshot,
    /// Bytes that it has and the next state of its bucket has not; all that it has where too much differs to count.
    /// Deleting any snapshots frees at most the sum of theirs.
    pub bytes: u64,
}

/// The last count, and until when it is used.
pub(crate) struct HeldCache {
    clock: Arc<dyn Clock>,
    last: tokio::sync::Mutex<(Arc<[Held]>, Duration)>,
}

impl HeldCache {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, last: tokio::sync::Mutex::default() }
    }
}

impl Past<'_> {
    /// The snapshots of all buckets that keep anything, the largest first.
    ///
    /// # Errors
    ///
    /// Only ours.
    pub async fn held(self) -> Result<Vec<Held>> {
        self.count_held(COMPARED_TOTAL_MAX).await
    }

    /// As [`Past::held`], but rougher, not quite up to date, and cheap enough for every refused request.
    pub async fn held_cached(self) -> Arc<[Held]> {
        // Held while counting, so that one counts for all.
        let mut last = self.held.last.lock().await;
        let begun = self.held.clock.monotonic();
        if last.1 <= begun {
            // In advance, as the caller may go away.
            last.1 = begun + Duration::from_secs(1);
            last.0 = self.count_held(COMPARED_MAX).await.unwrap_or_default().into();
            last.1 += self.held.clock.monotonic().saturating_sub(begun) * REST_FACTOR;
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
        self.metadata.ask(reading, count).await
    }
}

/// [`Held::bytes`] of a snapshot that is followed by `next`.
pub(super) fn bytes(view: &dyn View, snapshot: BucketId, next: BucketId, budget: &mut usize) -> meta::Result<u64> {
    match exclusive_bytes(view, snapshot, &[next], budget)? {
        Some(bytes) => Ok(bytes),
        None => Ok(query::bucket_usage(view, snapshot)?.bytes),
    }
}
