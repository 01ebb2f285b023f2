//! Refuses a run against a cluster that has replaced the saved one and was not restored yet (decision 0028).
//!
//! The point of such a run would become the newest one. A restore would choose it, and pruning would prefer it.

use std::collections::{BTreeMap, BTreeSet};

use replication_client::Peer;
use replication_wire::Span;
use replication_wire::protocol::{Description, SnapshotPin};
use s3_client::Service;

use crate::error::{Error, Result, unless_damaged};
use crate::point::{Entry, Index, Point, SavedBucket};
use crate::repository::{Points, Repository};
use crate::restore::is_being_restored;

/// Maximum number of backup pages that are sampled to check whether a bucket still has the saved versions.
const SAMPLED_PAGES_MAX: usize = 8;
/// The bits of a pinned snapshot's tag that identify its bucket. The other bits are random.
const BUCKET_BITS: u64 = 0xffff_ffff << 32;

/// Returns a new snapshot name whose tag identifies `bucket`. A later backup run then recognizes the bucket even if the
/// snapshot is gone.
pub(crate) fn pin_for(holder: u64, bucket: &Description, random: u128) -> SnapshotPin {
    SnapshotPin { holder, tag: bucket_bits(bucket) | (SnapshotPin::new(holder, random).tag & !BUCKET_BITS) }
}

fn bucket_bits(bucket: &Description) -> u64 {
    let hash = blake3::hash(bucket.fingerprint.as_bytes());
    u64::from_be_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes")) & BUCKET_BITS
}

impl Repository {
    /// Checks that `cluster` is not an unrestored replacement of the cluster that the earlier backups of `selection`
    /// saved. A new backup series is checked against the other backups of the buckets `names`.
    ///
    /// # Errors
    ///
    /// [`Error::Replaced`] if it has none of the buckets that were saved, and lacks the data of one of them.
    pub(crate) async fn check_continuity(
        &self,
        cluster: &Service,
        points: &Points,
        selection: &BTreeSet<String>,
        names: &BTreeSet<String>,
    ) -> Result<()> {
        // Another backup series may already have saved the replacement cluster, so other series are consulted only for
        // a new series.
        let is_new = !points.intact.iter().any(|point| point.selection == *selection);
        let counts = |point: &&Point| is_new || point.selection == *selection;
        // `heads` lists the newest restore point first. It is reversed so that the newest point's buckets take
        // precedence.
        let heads = points.heads().into_iter().rev().filter(counts);
        let saved: BTreeMap<_, _> = heads.flat_map(|point| &point.buckets).collect();
        let mut others = Vec::new();
        for (name, saved) in saved.into_iter().filter(|(name, _)| !is_new || names.contains(*name)) {
            let bucket = Peer { service: cluster.clone(), bucket: name.clone() };
            let found = match bucket.describe().await.map_err(Error::from) {
                Ok(found) => Some(found),
                Err(Error::Cluster(error)) if error.has_code("NoSuchBucket") => None,
                // Skip a bucket that the cluster refuses to describe. The backup run reports it, and keeps its last
                // backup.
                Err(error) if error.is_refusal() => continue,
                Err(error) => return Err(error),
            };
            let pin = points.intact.iter().rev().filter(counts).find_map(|point| point.buckets.get(name)?.pin);
            if let Some((found, pin)) = found.as_ref().zip(pin) {
                // The snapshot tags of release 0.6 are entirely random, so for its backups only the snapshot itself
                // identifies the bucket.
                if pin.tag & BUCKET_BITS == bucket_bits(found) || bucket.is_unchanged(pin).await?.is_some() {
                    return Ok(());
                }
            }
            others.push((bucket, saved, found.is_some_and(|found| !is_being_restored(&found))));
        }
        for (bucket, saved, is_usable) in others.into_iter().filter(|(_, saved, _)| 0 < saved.digest.versions) {
            if !is_usable || self.lacks_all(&bucket, saved).await? {
                return Err(Error::Replaced { bucket: bucket.bucket });
            }
        }
        Ok(())
    }

    /// Returns whether `bucket` has none of the versions in a sample of its backup `saved`. Returns `false` if there is
    /// no sample, for example because the backup is damaged.
    async fn lacks_all(&self, bucket: &Peer, saved: &SavedBucket) -> Result<bool> {
        let Some(Index { pages, .. }) = unless_damaged(self.read(&saved.index).await)? else { return Ok(false) };
        let mut has_sample = false;
        for (position, page) in pages.iter().enumerate().step_by(pages.len().div_ceil(SAMPLED_PAGES_MAX).max(1)) {
            let entries = unless_damaged(self.read::<Vec<Entry>>(&page.blob).await)?.unwrap_or_default();
            let sample: BTreeMap<_, _> = entries.iter().map(|entry| (&entry.record.name, &entry.record)).collect();
            let after = position.checked_sub(1).map(|previous| pages[previous].last.clone());
            let found = bucket.changes(&Span { after, until: Some(page.last.clone()), ..Span::default() }).await?;
            let mut records = found.changes.iter().filter_map(|change| change.after.as_ref());
            if records.any(|record| sample.get(&record.name).is_some_and(|saved| saved.has_same_body(record))) {
                return Ok(false);
            }
            has_sample |= sample.values().any(|saved| saved.is_readable());
        }
        Ok(has_sample)
    }
}
