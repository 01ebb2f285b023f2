//! The full consistency check: verifies every shard of every manifest, and looks up the manifest of every stored shard.
//!
//! It is meant for an idle store. On a busy store, objects that are created or deleted meanwhile are reported as
//! problems. Layouts at tiers are counted and not read.

mod bundles;
mod handoffs;
mod lost;
mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use disk::Disk;
use erasure::ShardIdentity;
use futures_util::{FutureExt, StreamExt, stream};
use meta::BucketId;
use meta::query::{self, Manifests};
use meta::record::{Segment, WriteId};
use serde::Serialize;

use self::bundles::check_bundles;
use self::handoffs::check_handoffs;
use self::lost::lost_objects;
use self::versions::check_versions;
use crate::error::{Error, Result};
use crate::layout::Layout;
use crate::maintenance::manifest_scan::ManifestScan;
use crate::maintenance::unreferenced::UnreferencedScan;
use crate::shards::{ShardFault, Stripe};
use crate::store::Store;

/// Maximum number of problems that the fsck report lists. Further ones are only counted.
const PROBLEMS_MAX: usize = 10_000;

/// Versions, buckets or inventory entries read in one step.
const PAGE_SIZE: usize = 1000;

/// Stripes that fsck reads concurrently.
const STRIPES_AT_ONCE: usize = 4;

/// The result of a consistency check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct FsckReport {
    /// Buckets.
    pub buckets: u64,
    /// Snapshots of buckets. Their contents are not counted as objects.
    pub snapshots: u64,
    /// Number of current versions of objects. A key whose newest version is a delete marker does not count.
    pub objects: u64,
    /// Versions of objects that are not current.
    pub noncurrent_versions: u64,
    /// Delete markers.
    pub delete_markers: u64,
    /// Annotations of all versions.
    pub annotations: u64,
    /// Bytes of the current and noncurrent versions of objects, without annotations.
    pub object_bytes: u64,
    /// Bundles of small objects.
    pub bundles: u64,
    /// Manifests of objects, parts and bundles.
    pub segments: u64,
    /// Writes whose data is at a tier. The check does not read them, and does not count them as manifests.
    pub tier_writes: u64,
    /// Stripes that the manifests reference.
    pub stripes: u64,
    /// Shards that the referenced stripes should have.
    pub shards: u64,
    /// Shards that are missing from reachable disks.
    pub missing_shards: u64,
    /// Shards that do not match their checksums.
    pub corrupt_shards: u64,
    /// Shards on unreachable disks.
    pub unreachable_shards: u64,
    /// Stripes that lack shards but are still readable.
    pub degraded_stripes: u64,
    /// Stripes with too few shards to be read.
    pub unreadable_stripes: u64,
    /// Unreadable stripes that cannot be repaired from any disk, although all disks are reachable.
    pub lost_stripes: u64,
    /// The objects that have lost stripes, as `bucket/key`. The length of the list is limited.
    pub lost_objects: Vec<String>,
    /// Whether more objects may be lost than `lost_objects` names.
    pub lost_objects_truncated: bool,
    /// Manifests that differ between an object or annotation and the write index or the handoff index, and bundles
    /// whose members do not match their checksums.
    pub inconsistent_manifests: u64,
    /// Listed versions that a lookup by id does not find or finds with other content, whose annotation count is wrong,
    /// or whose member is retired.
    pub inconsistent_versions: u64,
    /// Writes and members that are unreferenced after deletions. Garbage collection deletes them eventually.
    pub unnamed_writes: u64,
    /// Stored shards that no manifest references. Garbage collection deletes them eventually.
    pub orphaned_shards: u64,
    /// Shards that moves left on disks where no manifest expects them. Garbage collection deletes them eventually.
    pub stray_shards: u64,
    /// The individual problems. The length of the list is limited.
    pub problems: Vec<Problem>,
}

/// One problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Problem {
    /// A stripe lacks shards.
    Stripe {
        /// The id of the layout that contains the stripe, in hexadecimal.
        write_id: String,
        /// Stripe number.
        stripe: u32,
        /// Indices of the shards that are missing.
        missing: Vec<u8>,
        /// Indices of the shards that do not match their checksums.
        corrupt: Vec<u8>,
        /// Indices of the shards on unreachable disks.
        unreachable: Vec<u8>,
        /// Whether the stripe can still be read.
        readable: bool,
        /// Whether too few shards exist to repair the stripe, although all disks are reachable.
        lost: bool,
        /// The key of the object that the stripe belongs to, when known.
        key: Option<String>,
    },
    /// The manifest in the object differs from the one in the write index, or from its entries in the handoff index.
    Manifest {
        /// The id of the write whose manifests differ, in hexadecimal.
        write_id: String,
        /// The key of the object.
        key: String,
    },
    /// Looking up a version by its id gives a result that differs from the version listing.
    Version {
        /// The key.
        key: String,
        /// The version id, as it appears in requests.
        version: String,
    },
}

impl FsckReport {
    /// Returns whether all data is present and intact. Orphaned shards are harmless and are ignored.
    pub fn is_clean(&self) -> bool {
        self.missing_shards == 0
            && self.corrupt_shards == 0
            && self.unreachable_shards == 0
            && self.inconsistent_manifests == 0
            && self.inconsistent_versions == 0
    }

    fn add_problem(&mut self, problem: Problem) {
        if self.problems.len() < PROBLEMS_MAX {
            self.problems.push(problem);
        }
    }
}

/// The shards of one stripe that cannot be read, by reason.
#[derive(Default)]
struct StripeFaults {
    missing: Vec<u8>,
    corrupt: Vec<u8>,
    unreachable: Vec<u8>,
}

/// The stripe numbers and indices of the faulty shards in the lost stripes of one layout.
type LostShards = BTreeSet<(u32, u8)>;

/// One run of the consistency check.
pub(crate) struct Fsck {
    store: Store,
    report: FsckReport,
    /// Whether every disk of the cluster is available to this check. Otherwise no stripe counts as lost.
    has_all_disks: bool,
    /// The layouts that have a lost stripe, limited to the first `PROBLEMS_MAX`.
    lost_layouts: BTreeMap<WriteId, LostShards>,
}

impl Fsck {
    pub(crate) fn new(store: Store) -> Self {
        Self { store, report: FsckReport::default(), has_all_disks: false, lost_layouts: BTreeMap::new() }
    }

    /// Reads and verifies every shard that a manifest references, and searches for unreferenced shards.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub(crate) async fn run(mut self) -> Result<FsckReport> {
        let topology = self.store.cluster().topology();
        let absent = self.store.cluster().absent_disks(&topology).await.map_err(|error| Error::metadata(&error))?;
        // An offline check of one stopped node cannot search the disks of other nodes, so it declares a stripe lost
        // only if all disks are local.
        self.has_all_disks =
            absent.is_empty() && topology.disks().values().all(|cluster_disk| cluster_disk.local().is_some());
        self.check_objects().await?;
        self.check_names().await?;
        self.check_shards().await?;
        check_handoffs(&self.store, &mut self.report).await?;
        check_bundles(&self.store, &mut self.report).await?;
        self.count_tier_writes().await?;
        let layouts = std::mem::take(&mut self.lost_layouts);
        let has_all_layouts = layouts.len() < PROBLEMS_MAX;
        self.report.lost_objects = lost_objects(&self.store, layouts).await?;
        self.report.lost_objects_truncated = !has_all_layouts || PROBLEMS_MAX <= self.report.lost_objects.len();
        for disk in self.store.local_disks() {
            self.check_inventory(&disk).await?;
        }
        Ok(self.report)
    }

    /// Compares the manifests in the objects with those in the write index.
    async fn check_objects(&mut self) -> Result<()> {
        let mut after = String::new();
        loop {
            let from = after.clone();
            let page = self
                .store
                .metadata()
                .query(move |view| query::list_buckets_and_deleted(view, &from, PAGE_SIZE))
                .await?;
            for bucket in &page.buckets {
                self.report.buckets += u64::from(!bucket.record.is_deleted());
                self.check_bucket(bucket.id).await?;
                let id = bucket.id;
                for snapshot in self.store.metadata().query(move |view| query::snapshots(view, id, "")).await? {
                    self.report.snapshots += 1;
                    self.check_snapshot(snapshot.id).await?;
                }
            }
            match page.buckets.last() {
                Some(last) if page.truncated => after.clone_from(&last.record.name),
                _ => return Ok(()),
            }
        }
    }

    /// Checks the versions of a snapshot without counting them, because most of them are also in the bucket.
    async fn check_snapshot(&mut self, snapshot: BucketId) -> Result<()> {
        let counted = self.report.clone();
        self.check_bucket(snapshot).await?;
        let FsckReport { inconsistent_manifests, inconsistent_versions, problems, .. } =
            std::mem::take(&mut self.report);
        self.report = FsckReport { inconsistent_manifests, inconsistent_versions, problems, ..counted };
        Ok(())
    }

    async fn check_bucket(&mut self, bucket: BucketId) -> Result<()> {
        let mut after = Some((String::new(), None));
        while let Some(from) = after.take() {
            let (next, checks) = self.store.metadata().query(move |view| check_versions(view, bucket, &from)).await?;
            checks.into_iter().for_each(|check| check.count(&mut self.report));
            after = next;
        }
        Ok(())
    }

    /// Counts the unreferenced writes.
    async fn check_names(&mut self) -> Result<()> {
        let mut scan = UnreferencedScan::new(self.store.clone(), Vec::new());
        while let Some(batch) = scan.step().await? {
            self.report.unnamed_writes += batch.references.len() as u64;
        }
        Ok(())
    }

    /// Counts the writes at tiers. Skips the scan if there is no tier.
    async fn count_tier_writes(&mut self) -> Result<()> {
        let classes = self.store.metadata().query(query::classes).await?;
        let has_tier = classes.pools.keys().any(|pool| classes.tier(*pool).is_some());
        let mut cursor = has_tier.then_some(None);
        while let Some(after) = cursor {
            let (writes, next) =
                self.store.metadata().query(move |view| query::live_writes(view, after, PAGE_SIZE)).await?;
            self.report.tier_writes += writes.iter().filter(|write| write.layout.is_at_tier()).count() as u64;
            cursor = next.map(Some);
        }
        Ok(())
    }

    /// Reads every shard of every manifest.
    async fn check_shards(&mut self) -> Result<()> {
        let store = self.store.clone();
        let (mut scan, all) = (ManifestScan::default(), Arc::new(query::GroupSelection::all()));
        while let Some(page) = scan.next_page(&store, &all, PAGE_SIZE).await? {
            for segment in page {
                self.report.segments += 1;
                self.check_segment(Arc::new(segment)).await?;
            }
        }
        Ok(())
    }

    async fn check_segment(&mut self, segment: Arc<Segment>) -> Result<()> {
        let numbers = 0..segment.stripe_count();
        let checks: Vec<_> =
            numbers.map(|number| read_shards(self.store.clone(), segment.clone(), number).boxed()).collect();
        let mut checks = stream::iter(checks).buffered(STRIPES_AT_ONCE);
        while let Some((number, faults)) = checks.next().await {
            self.report.stripes += 1;
            self.report.shards += segment.shard_count() as u64;
            let lost = faults.missing.len() + faults.corrupt.len() + faults.unreachable.len();
            if lost == 0 {
                continue;
            }
            self.report.missing_shards += faults.missing.len() as u64;
            self.report.corrupt_shards += faults.corrupt.len() as u64;
            self.report.unreachable_shards += faults.unreachable.len() as u64;
            let readable = lost <= usize::from(segment.parity);
            if readable {
                self.report.degraded_stripes += 1;
            } else {
                self.report.unreadable_stripes += 1;
            }
            let write_id = segment.write_id;
            let is_lost = !readable && self.has_all_disks && self.is_lost(&segment, number, &faults).await;
            self.report.lost_stripes += u64::from(is_lost);
            if is_lost && self.lost_layouts.len() < PROBLEMS_MAX {
                let faulty = faults.missing.iter().chain(&faults.corrupt).map(|index| (number, *index));
                self.lost_layouts.entry(write_id).or_default().extend(faulty);
            }
            let object = self.store.metadata().query(move |view| query::object_of(view, write_id)).await?;
            let problem = Problem::Stripe {
                write_id: hex(segment.write_id),
                stripe: number,
                missing: faults.missing,
                corrupt: faults.corrupt,
                unreachable: faults.unreachable,
                readable,
                lost: is_lost,
                key: object.map(|(_, key)| key),
            };
            self.report.add_problem(problem);
        }
        Ok(())
    }

    /// Returns whether a stripe has too few shards even after a search of all disks, which repair also performs.
    async fn is_lost(&self, segment: &Segment, number: u32, faults: &StripeFaults) -> bool {
        let (stripe, size) = (Stripe::of(segment, number), Layout::of(segment).shard_size(number));
        let mut nowhere = 0;
        for index in [faults.missing.as_slice(), faults.corrupt.as_slice()].concat() {
            nowhere += usize::from(self.store.shards().read_anywhere(&stripe, index, size).await.is_none());
        }
        usize::from(segment.parity) < nowhere
    }

    /// Counts the shards on one disk that no manifest references, or that their manifest expects on another disk.
    async fn check_inventory(&mut self, disk: &Arc<Disk>) -> Result<()> {
        let mut after = None;
        loop {
            let page = disk.inventory(after, PAGE_SIZE).await;
            let page = page.map_err(|error| Error::Unavailable { reason: error.to_string() })?;
            let page: Vec<ShardIdentity> = page.into_iter().map(|shard| shard.identity).collect();
            let Some(last) = page.last() else { return Ok(()) };
            after = Some(*last);
            let writes: BTreeSet<u128> = page.iter().map(|shard| shard.write_id).collect();
            let segments = self
                .store
                .metadata()
                .query(move |view| {
                    let (mut segments, mut manifests) = (BTreeMap::new(), Manifests::of(view));
                    for write_id in writes {
                        if let Some(segment) = manifests.find(WriteId(write_id))? {
                            segments.insert(write_id, segment.clone());
                        }
                    }
                    Ok(segments)
                })
                .await?;
            let topology = self.store.cluster().topology();
            for shard in page {
                match segments.get(&shard.write_id).filter(|segment| shard.stripe < segment.stripe_count()) {
                    None => self.report.orphaned_shards += 1,
                    Some(segment) => {
                        let locations = Stripe::of(segment, shard.stripe).locations(&topology, shard.index);
                        let here = locations.iter().any(|location| location.0 == disk.identity().disk_id);
                        self.report.stray_shards += u64::from(!here);
                    }
                }
            }
        }
    }
}

/// Reads all shards of one stripe.
async fn read_shards(store: Store, segment: Arc<Segment>, number: u32) -> (u32, StripeFaults) {
    let stripe = Stripe::of(&segment, number);
    let size = Layout::of(&segment).shard_size(number);
    let reads = stripe.indices().map(|index| {
        let (store, stripe) = (store.clone(), stripe.clone());
        async move { (index, store.shards().read(&stripe, index, 0..size).await.err()) }.boxed()
    });
    let mut reads = stream::iter(reads.collect::<Vec<_>>()).buffered(segment.shard_count());
    let mut faults = StripeFaults::default();
    while let Some((index, fault)) = reads.next().await {
        match fault {
            None => {}
            Some(ShardFault::Absent) => faults.missing.push(index),
            Some(ShardFault::Corrupt) => faults.corrupt.push(index),
            Some(ShardFault::Unreachable) => faults.unreachable.push(index),
        }
    }
    (number, faults)
}

fn hex(write_id: WriteId) -> String {
    format!("{:032x}", write_id.0)
}
