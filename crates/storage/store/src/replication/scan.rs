//! [`Scans`]: reports whether a bucket is readable, at a cost that does not depend on its size.

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::Topic;
use meta::{BucketId, query};
use parking_lot::Mutex;
use replication_wire::readability::{Depth, Inspection, Position, Readability};

use super::Records;
use crate::bucket::Bucket;
use crate::error::{Error, Result};

/// Maximum number of buckets whose readability scans are cached.
const BUCKETS_MAX: usize = 16_384;
/// Maximum number of pages that one request adds to an incomplete readability scan.
const PAGES_MAX: usize = 32;
/// A request starts no further page of a readability scan after this time.
const TIME_MAX: Duration = Duration::from_secs(2);
/// Maximum number of repair index entries in the hash whose change invalidates a readability scan. The rolling scan
/// finds losses beyond them.
const LOST_STRIPES_MAX: usize = 256;

/// The readability scan of each bucket on this node. A restart discards the scans, because disks and key files may have
/// changed.
#[derive(Default)]
pub(crate) struct Scans(Mutex<BTreeMap<BucketId, Scan>>);

/// A rolling inspection of a whole bucket, which restarts when it reaches the end.
#[derive(Clone, PartialEq)]
struct Scan {
    /// A hash of the reachable disks, the lost stripes and the state of the tiers. The scan is valid while it
    /// is unchanged.
    conditions: blake3::Hash,
    position: Position,
    is_complete: bool,
}

impl Scans {
    pub(super) fn discard(&self, bucket: BucketId) {
        self.0.lock().remove(&bucket);
    }

    fn find(&self, bucket: BucketId) -> Option<Scan> {
        self.0.lock().get(&bucket).cloned()
    }

    /// Stores `scan` if the cached one is still `expected` (compare-and-swap).
    fn replace(&self, bucket: BucketId, expected: Option<&Scan>, scan: Scan) {
        let mut scans = self.0.lock();
        if scans.get(&bucket) == expected {
            if expected.is_none() && BUCKETS_MAX <= scans.len() {
                scans.pop_first();
            }
            scans.insert(bucket, scan);
        }
    }
}

impl Records<'_> {
    /// Advances the scan that checks whether a bucket's versions are readable, and reports its result. While the scan
    /// of a follower is incomplete, the result is that of the leader, whose rounds keep its scan complete.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn readability(self, bucket: &Bucket) -> Result<Readability> {
        let own = self.advance_scan(bucket).await?;
        if !matches!(own, Readability::Inspecting) || self.store.is_leader() {
            return Ok(own);
        }
        let request = postcard::to_vec(&bucket.id.0).expect("an integer always encodes");
        let responses = self.store.cluster().queries(Topic::Readability).query_reports(&request).await;
        let decode = |bytes: Vec<u8>| postcard::from_bytes::<Option<Readability>>(&bytes).ok().flatten();
        Ok(responses.into_values().flatten().find_map(decode).unwrap_or(own))
    }

    /// Responds to a follower's query about the readability of a bucket. Only the leader has a result.
    pub(crate) async fn report_readability(self, request: &[u8]) -> Option<Vec<u8>> {
        let id = BucketId(postcard::from_bytes(request).ok()?);
        let found = if self.store.is_leader() { self.advance_scan_of(id).await.ok() } else { None };
        postcard::to_vec(&found).ok()
    }

    async fn advance_scan_of(self, id: BucketId) -> Result<Readability> {
        let reading = self.store.metadata().read().await?;
        let found_at = reading.index;
        let record = self.store.metadata().query_small(reading, move |view| query::bucket_by_id(view, id)).await?;
        self.advance_scan(&Bucket::of(query::Bucket { id, record: record.ok_or(Error::NoSuchBucket)? }, found_at)).await
    }

    async fn advance_scan(self, bucket: &Bucket) -> Result<Readability> {
        let (scans, clock, conditions) = (self.store.scans(), &self.store.env().clock, self.conditions().await?);
        let (cached, deadline) = (scans.find(bucket.id), clock.monotonic() + TIME_MAX);
        let fresh = Scan { conditions, position: Position::default(), is_complete: false };
        let mut scan = cached.clone().filter(|scan| scan.conditions == conditions).unwrap_or(fresh);
        for _ in 0..PAGES_MAX {
            // Providers charge for listings, and every round of replication scans. Any recent listing counts.
            let Inspection { unreadable, next } =
                self.inspect_page(bucket, &scan.position, Depth::Index, Duration::ZERO).await?;
            if !unreadable.is_empty() {
                // Keep the position, so that the next request reports the same unreadable versions. If the scan was
                // complete, restart it, because its hash of disks and lost stripes did not reveal the loss.
                scans.discard(bucket.id);
                let position = if scan.is_complete { Position::default() } else { scan.position };
                scans.replace(bucket.id, None, Scan { conditions, position, is_complete: false });
                return Ok(Readability::Unreadable(unreadable));
            }
            scan.is_complete |= next.is_none();
            scan.position = next.unwrap_or_default();
            if scan.is_complete || deadline <= clock.monotonic() {
                break;
            }
        }
        let readability = if scan.is_complete { Readability::Readable } else { Readability::Inspecting };
        scans.replace(bucket.id, cached.as_ref(), scan);
        Ok(readability)
    }

    async fn conditions(self) -> Result<blake3::Hash> {
        let urgent = self.store.metadata().query(|view| query::repair_queue(view, None, LOST_STRIPES_MAX)).await?;
        let topology = self.store.cluster().topology();
        let disks =
            topology.disks().iter().filter(|(_, cluster_disk)| cluster_disk.is_responsive()).map(|(disk, _)| disk.0);
        let lost = urgent.iter().filter(|entry| entry.spare_shards < 0).map(|entry| (entry.write_id.0, entry.stripe));
        let conditions = (Vec::from_iter(disks), Vec::from_iter(lost), self.store.bodies().tiers.conditions());
        Ok(blake3::hash(&replication_wire::message::encode(&conditions)))
    }
}
