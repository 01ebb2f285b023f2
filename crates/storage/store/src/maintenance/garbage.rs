//! Garbage collection: deletes the shards that can no longer be needed.
//!
//! There are three kinds of garbage:
//!
//! * Failed writes of this process (`delete_discarded`).
//! * Segments that an overwrite or a deletion retired, and that no read on any node can still see (`free_retired`, on
//!   the leader).
//! * Orphaned shards, found by comparing the inventories of this node's disks with the metadata (`collect_orphans`).
//!
//! Orphan detection needs no clock. A shard is an orphan exactly when one view of the metadata shows that its intent
//! epoch is over, its write is not pinned, and nothing references it (I8).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::Topology;
use disk::{Disk, InventoryEntry};
use env::{Bug, CoveragePoint};
use erasure::ShardIdentity;
use futures_util::future::join_all;
use meta::command::{DrainUploads, FreeRetired, UnpinWrite};
use meta::query::{self, Manifests};
use meta::record::{IntentEpoch, RetiredId, WriteId};
use meta::{Command, Reply, View};
use placement::DiskId;
use tokio::sync::{Mutex, MutexGuard};

use crate::error::Result;
use crate::maintenance::intent_epochs::IntentEpochs;
use crate::shards::Stripe;
use crate::store::Store;

/// Inventory entries read in one step, and retired segments freed in one command.
const PAGE_SIZE: usize = 1024;

/// Records that one command removes from a deleted bucket.
const DRAIN_SIZE: u32 = 1000;

/// The result of a garbage collection run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Collected {
    /// Retired segments that were freed.
    pub retired_segments: u64,
    /// Deleted shards that no manifest referenced, or that had been moved to another disk.
    pub orphaned_shards: u64,
}

/// The lock that is held from the final check of the placement table until the stray shards are deleted. A stray is a
/// copy that a move, a hedged write or a retried write left on another disk. Clones share the lock.
#[derive(Clone, Default)]
pub(crate) struct StrayDeletion {
    lock: Arc<Mutex<()>>,
}

impl StrayDeletion {
    async fn begin(&self) -> MutexGuard<'_, ()> {
        self.lock.lock().await
    }

    /// Waits for any deletion of strays that is based on an older placement table. Afterwards, no shard that the
    /// current table assigns to a local disk is deleted as a stray.
    pub(crate) async fn outlast(&self) {
        drop(self.begin().await);
    }
}

/// Deletes the shards that are no longer needed. Clones share their state.
#[derive(Clone)]
pub struct GarbageCollector {
    pub(crate) store: Store,
    pub(crate) intent_epochs: IntentEpochs,
    pub(crate) stray_deletion: StrayDeletion,
}

impl GarbageCollector {
    /// Deletes the garbage on this node's disks. On the leader, it also drains the uploads of deleted buckets and frees
    /// the retired segments of the whole cluster.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read or changed. Unreachable disks are skipped.
    pub async fn run(&self) -> Result<Collected> {
        self.intent_epochs.drop_void_pins().await?;
        let retired_segments = if self.store.cluster().is_leader() {
            self.drain_deleted_buckets().await?;
            self.free_retired().await?
        } else {
            0
        };
        let orphaned_shards = self.collect_orphans().await?;
        Ok(Collected { retired_segments, orphaned_shards })
    }

    /// Deletes the shards of a write of this process that ended without a commit.
    pub(crate) async fn delete_discarded(&self, write_id: WriteId) -> Result<()> {
        // A discarded write should be unreferenced, but check the metadata before deleting, because it is
        // authoritative.
        let referenced = self.store.metadata().query(move |view| query::is_referenced(view, write_id)).await?;
        if !referenced {
            self.delete_writes(&[write_id]).await;
            let pinned = self.store.metadata().query(move |view| query::pinned_write(view, write_id)).await?;
            if pinned.is_some() {
                self.store.metadata().propose(Command::UnpinWrite(UnpinWrite { write_id })).await?;
            }
        }
        Ok(())
    }

    /// Deletes the shards of segments that were retired before the oldest active read on any node started. Only the
    /// leader calls this.
    pub(crate) async fn free_retired(&self) -> Result<u64> {
        let mut freed = 0;
        loop {
            // Check the local read watermark first, so that other nodes are queried only when there is something to
            // free.
            let newest = self.store.metadata().read_watermark();
            if self.store.metadata().query(move |view| query::retired_segments(view, newest, 1)).await?.is_empty() {
                return Ok(freed);
            }
            let Some(elsewhere) = self.store.cluster().read_watermark_elsewhere().await else { return Ok(freed) };
            let up_to = newest.min(elsewhere);
            let retired =
                self.store.metadata().query(move |view| query::retired_segments(view, up_to, PAGE_SIZE)).await?;
            if retired.is_empty() {
                return Ok(freed);
            }
            let ids: Vec<RetiredId> = retired.into_iter().map(|(id, _)| id).collect();
            self.delete_writes(&ids.iter().map(|id| id.write_id).collect::<Vec<_>>()).await;
            CoveragePoint::RetiredFreed.note();
            freed += ids.len() as u64;
            metrics::counter!("stonecrop_retired_segments_freed_total").increment(ids.len() as u64);
            self.store.metadata().propose(Command::FreeRetired(FreeRetired { retired: ids })).await?;
        }
    }

    async fn drain_deleted_buckets(&self) -> Result<()> {
        for bucket in self.store.metadata().query(|view| query::draining_buckets(view, PAGE_SIZE)).await? {
            let step = Command::DrainUploads(DrainUploads { bucket, limit: DRAIN_SIZE });
            while self.store.metadata().propose(step.clone()).await? == (Reply::Drained { finished: false }) {}
        }
        Ok(())
    }

    /// Compares the inventory of each local disk with the metadata, and deletes orphaned and stray shards.
    async fn collect_orphans(&self) -> Result<u64> {
        let mut deleted = 0;
        for disk in self.store.local_disks() {
            let mut after = None;
            loop {
                let page = disk.inventory(after, PAGE_SIZE).await.unwrap_or_else(|error| {
                    tracing::warn!(disk = %disk.path().display(), %error, "cannot read the shard inventory of a disk");
                    Vec::new()
                });
                let Some(last) = page.last() else { break };
                after = Some(last.identity);
                let epochs = page.iter().map(|shard| (shard.identity.write_id, shard.entry.intent_epoch));
                let orphans = self.orphaned_writes(epochs.collect()).await?;
                let orphans: Vec<ShardIdentity> =
                    page.iter().map(|shard| shard.identity).filter(|shard| orphans.contains(&shard.write_id)).collect();
                if !orphans.is_empty() {
                    CoveragePoint::OrphanDeleted.note();
                }
                deleted += delete_shards(&disk, orphans).await;
                // A manifest that cannot be decoded must not keep the orphans of the later pages.
                deleted += self.delete_strays(&disk, &page).await.unwrap_or_else(|error| {
                    tracing::warn!(disk = %disk.path().display(), %error, "cannot search a disk for stray shards");
                    0
                });
            }
        }
        Ok(deleted)
    }

    /// Returns the writes that are unreferenced and can no longer be committed. `writes` maps each write id to the
    /// intent epoch of one of its shards.
    async fn orphaned_writes(&self, writes: BTreeMap<u128, u64>) -> Result<BTreeSet<u128>> {
        self.store
            .metadata()
            .query(move |view| {
                let (_, epoch_min) = query::intent_epochs(view)?;
                let mut orphans = BTreeSet::new();
                for (write_id, epoch) in writes {
                    let over = IntentEpoch(epoch) < epoch_min || Bug::ActiveWritesCollected.is_injected();
                    let id = WriteId(write_id);
                    let pinned = query::pinned_write(view, id)?.is_some() && !Bug::PinsIgnored.is_injected();
                    if over && !pinned && !query::is_referenced(view, id)? {
                        orphans.insert(write_id);
                    }
                }
                Ok(orphans)
            })
            .await
    }

    /// Deletes the strays on `disk`: shards that belong on another disk and are present there. Returns their number.
    async fn delete_strays(&self, disk: &Arc<Disk>, page: &[InventoryEntry]) -> Result<u64> {
        let (topology, id) = (self.store.cluster().topology(), DiskId(disk.identity().disk_id));
        let (tables, shards) = (topology.clone(), page.iter().map(|shard| shard.identity).collect::<Vec<_>>());
        let astray = self.store.metadata().query(move |view| misplaced(view, &tables, id, &shards)).await?;
        let there = self.store.shards().are_at_slots(&topology, &astray).await;
        // A slot may have moved back to this disk in the meantime, and the other disk may then delete its copy. So the
        // table is checked again under the lock, and rebuild and repair wait for the lock before they rely on a local
        // shard. The next run finds the strays that are skipped.
        let _deleting = self.stray_deletion.begin().await;
        let now = self.store.cluster().topology();
        let is_unchanged = |stripe: &Stripe| {
            let group = stripe.group(&topology);
            topology.group(group) == now.group(group)
        };
        let strays = astray.iter().zip(there).filter(|((stripe, _), there)| *there && is_unchanged(stripe));
        let strays: Vec<ShardIdentity> = strays.map(|((stripe, index), _)| stripe.identity(*index)).collect();
        if !strays.is_empty() {
            CoveragePoint::StrayDeleted.note();
        }
        Ok(delete_shards(disk, strays).await)
    }

    /// Deletes all shards of `writes` from all reachable disks of the cluster concurrently, with one sync per disk.
    /// Shards that a disk fails to delete are collected later as orphans.
    pub(crate) async fn delete_writes(&self, writes: &[WriteId]) {
        let writes: Vec<u128> = writes.iter().map(|write_id| write_id.0).collect();
        let topology = self.store.cluster().topology();
        let disks = topology.disks().values().filter_map(|cluster_disk| cluster_disk.disk());
        let deletions = disks.map(|disk| async {
            if let Err(error) = disk.delete_writes(&writes).await {
                tracing::debug!(%error, "cannot delete shards");
            }
        });
        join_all(deletions).await;
    }
}

/// Returns those `shards` of `disk` that their manifests place on other disks, each as its stripe and index.
///
/// The placement group in a shard's header is not consulted. A stripe write that is retried can choose another group,
/// and the shards of the earlier attempt then name a group that the manifest does not.
fn misplaced(
    view: &dyn View,
    topology: &Topology,
    disk: DiskId,
    shards: &[ShardIdentity],
) -> meta::Result<Vec<(Stripe, u8)>> {
    let (mut manifests, mut misplaced) = (Manifests::of(view), Vec::new());
    for shards in shards.chunk_by(|left, right| left.write_id == right.write_id) {
        let Some(segment) = manifests.find(WriteId(shards[0].write_id))? else { continue };
        for shard in shards.iter().filter(|shard| shard.stripe < segment.stripe_count()) {
            let stripe = Stripe::of(segment, shard.stripe);
            if !stripe.locations(topology, shard.index).contains(&disk) {
                misplaced.push((stripe, shard.index));
            }
        }
    }
    Ok(misplaced)
}

/// Deletes `shards` and returns how many were deleted. After a failure, a later run finds them again.
async fn delete_shards(disk: &Arc<Disk>, shards: Vec<ShardIdentity>) -> u64 {
    let count = shards.len() as u64;
    if count == 0 {
        return 0;
    }
    match disk.delete(shards).await {
        Ok(()) => {
            metrics::counter!("stonecrop_orphaned_shards_deleted_total").increment(count);
            count
        }
        Err(error) => {
            tracing::debug!(%error, "cannot delete shards");
            0
        }
    }
}
