//! Counts the bytes of objects in the metadata.
//!
//! The disks cannot tell that number. A shard that has moved stays on its former disk until garbage collection runs, a
//! node that is down reports nothing, and small objects have no shards.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use env::Env;
use meta::query::IncompleteUploads;
use meta::record::SnapshotKind;
use meta::{BucketId, View, query};
use tokio::sync::Mutex;

/// The number of buckets that are listed at a time when the stored bytes are counted.
const PAGE_SIZE: usize = 1000;

/// Maximum number of object bodies that one count of the stored bytes compares between snapshots, forks and their
/// buckets.
const COMPARED_MAX: usize = 200_000;

/// The number of later restores with whose results a snapshot is compared.
const RESTORES_MAX: usize = 4;

/// If counting the stored bytes takes longer than this, the result is reused for `REUSE_FACTOR` times as long as it
/// took.
const SLOW: Duration = Duration::from_millis(250);
const REUSE_FACTOR: u32 = 20;

/// The bytes of all versions, annotations and uploaded parts, without parity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoredBytes {
    pub(crate) bytes: u64,
    /// Whether all snapshots and forks were counted. Otherwise `bytes` is a lower bound.
    pub(crate) is_complete: bool,
    /// The incomplete uploads, whose parts `bytes` includes.
    pub(crate) uploads: IncompleteUploads,
}

/// Counts the cluster's stored bytes, one count at a time. The callers that wait meanwhile share the next count.
#[derive(Default)]
pub(crate) struct StoredBytesCounter(Arc<Mutex<LastCount>>);

/// The most recent count of the stored bytes. Times are on the monotonic clock.
#[derive(Default)]
struct LastCount {
    stored: StoredBytes,
    /// Callers that arrived before this time reuse the count in `stored`.
    valid_until: Duration,
}

impl StoredBytesCounter {
    /// Returns the stored bytes according to `view`, or to a recent state. Metadata that cannot be read gives an
    /// incomplete count.
    pub(crate) async fn count(&self, env: &Env, view: impl FnOnce() -> Arc<dyn View>) -> StoredBytes {
        let arrived = env.clock.monotonic();
        let mut last = self.0.clone().lock_owned().await;
        if arrived < last.valid_until {
            return last.stored;
        }
        let (clock, begun, view) = (env.clock.clone(), env.clock.monotonic(), view());
        // The blocking closure owns the counter's lock, because it continues when the caller is cancelled.
        env.blocking(move || {
            let stored = count(view.as_ref()).unwrap_or_default();
            let took = clock.monotonic().saturating_sub(begun);
            *last = LastCount { stored, valid_until: if SLOW < took { begun + took * REUSE_FACTOR } else { begun } };
            stored
        })
        .await
    }
}

/// Counts the stored bytes of all buckets and snapshots. The oldest bucket of each origin counts in full. A fork adds
/// the bodies that neither that bucket nor the previous fork has. A snapshot adds the bodies that the bucket's next
/// newer state lacks too.
fn count(view: &dyn View) -> meta::Result<StoredBytes> {
    let mut tally =
        Tally { view, budget: COMPARED_MAX, stored: StoredBytes { is_complete: true, ..StoredBytes::default() } };
    let (mut oldest_of, mut previous_of) = (BTreeMap::new(), BTreeMap::new());
    let mut first_state_of = BTreeMap::new();
    for (bucket, origin) in buckets_with_origins(view)? {
        let oldest = Some(*oldest_of.entry(origin).or_insert(bucket)).filter(|oldest| *oldest != bucket);
        let previous = previous_of.insert(origin, bucket).filter(|previous| Some(*previous) != oldest);
        let relatives: Vec<BucketId> = oldest.into_iter().chain(previous).collect();
        let usage = query::bucket_usage(view, bucket)?;
        tally.stored.bytes += usage.other_bytes;
        tally.stored.uploads = tally.stored.uploads.plus(query::incomplete_uploads(view, bucket)?);
        if relatives.is_empty() {
            tally.stored.bytes += usage.bytes;
        } else {
            tally.add_exclusive(bucket, &relatives)?;
        }
        let (mut next, mut restored) = (bucket, Vec::new());
        for (age, snapshot) in query::snapshots_by_age(view, bucket)?.into_iter().enumerate().rev() {
            let mut counted: Vec<BucketId> = [&[next][..], &restored[..], &relatives[..]].concat();
            // The first snapshots of forks often share bodies that no bucket has any more.
            counted.extend((age == 0).then(|| first_state_of.insert(origin, snapshot.bucket.id)).flatten());
            tally.add_exclusive(snapshot.bucket.id, &counted)?;
            // Also compare older snapshots with the bucket's state after a restore, which has the bodies of one of them
            // again.
            if snapshot.record.kind == SnapshotKind::Undo {
                restored.insert(0, next);
                restored.truncate(RESTORES_MAX);
            }
            next = snapshot.bucket.id;
        }
    }
    Ok(tally.stored)
}

struct Tally<'a> {
    view: &'a dyn View,
    budget: usize,
    stored: StoredBytes,
}

impl Tally<'_> {
    /// Adds the size of the object bodies in the bucket or snapshot `state` that none of the `counted` ones has.
    fn add_exclusive(&mut self, state: BucketId, counted: &[BucketId]) -> meta::Result<()> {
        if self.stored.is_complete {
            match query::exclusive_bytes(self.view, state, counted, &mut self.budget)? {
                Some(bytes) => self.stored.bytes += bytes,
                None => self.stored.is_complete = false,
            }
        }
        Ok(())
    }
}

/// Returns each bucket with its origin, the oldest first. Deleted buckets that still have snapshots are included.
fn buckets_with_origins(view: &dyn View) -> meta::Result<BTreeMap<BucketId, BucketId>> {
    let (mut origins, mut after) = (BTreeMap::new(), Some(String::new()));
    while let Some(from) = after {
        let page = query::list_buckets_and_deleted(view, &from, PAGE_SIZE)?;
        after = page.buckets.last().filter(|_| page.truncated).map(|last| last.record.name.clone());
        origins.extend(page.buckets.iter().map(|bucket| (bucket.id, bucket.record.origin.unwrap_or(bucket.id))));
    }
    Ok(origins)
}
