//! Garbage collection: deletes the shards that can no longer be needed.
//!
//! There are three kinds of garbage:
//!
//! * Failed writes of this process (`delete_discarded`).
//! * Segments that an overwrite or a deletion retired, and that no read on any node can still see (`free_retired`, on
//!   the leader).
//! * Orphaned and stray shards on this node's disks ([`OrphanSearch`]).
//!
//! The last two kinds wait while the [`Gate`] is shut.

use std::collections::{BTreeMap, BTreeSet};

use cluster::Topology;
use disk::Permit;
use env::CoveragePoint;
use futures_util::future::join_all;
use jobs::Pass;
use meta::command::{DrainUploads, FreeRetired, UnpinWrite};
use meta::record::{RetiredId, Segment, WriteId};
use meta::{Command, Reply, query};
use placement::DiskId;

use crate::body_store::Discarded;
use crate::error::{Error, Result};
use crate::gate::Gate;
use crate::maintenance::intent_epochs::IntentEpochs;
use crate::maintenance::orphans::{OrphanSearch, Searched};
use crate::shards::Stripe;
use crate::store::Store;

/// Retired segments freed in one command, and deleted buckets drained in one run.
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

/// Deletes the shards that are no longer needed. Clones share their state.
#[derive(Clone)]
pub struct GarbageCollector {
    pub(crate) store: Store,
    pub(crate) intent_epochs: IntentEpochs,
    pub(crate) orphans: OrphanSearch,
}

impl GarbageCollector {
    /// Deletes the garbage on this node's disks. On the leader, it also drains the uploads of deleted buckets and frees
    /// the retired segments of the whole cluster.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read or changed. Unreachable disks are skipped.
    pub async fn run(&self) -> Result<Collected> {
        let retired_segments = self.collect_records().await?;
        let orphaned_shards = self.orphans.search_all().await?.deleted + self.orphans.make_room().await?;
        Ok(Collected { retired_segments, orphaned_shards })
    }

    /// Works like [`GarbageCollector::run`], but searches the disks only for the shards of recent writes. Its time does
    /// not grow with the size of the store.
    ///
    /// # Errors
    ///
    /// As [`GarbageCollector::run`].
    pub async fn run_recent(&self) -> Result<Collected> {
        self.run_recent_in(&mut Pass::unscheduled(self.store.env())).await
    }

    /// Works like [`GarbageCollector::run_recent`], and fails `pass` if a disk in service keeps orphans.
    pub(super) async fn run_recent_in(&self, pass: &mut Pass) -> Result<Collected> {
        let retired_segments = self.collect_records().await?;
        let Searched { deleted, obstacle, .. } = self.orphans.search_recent().await?;
        if let Some(obstacle) = obstacle {
            pass.fail(obstacle);
        }
        Ok(Collected { retired_segments, orphaned_shards: deleted })
    }

    /// Deletes the garbage that the metadata lists, and returns the number of retired segments that were freed.
    pub(crate) async fn collect_records(&self) -> Result<u64> {
        if self.store.cluster().role().stores_metadata() {
            self.intent_epochs.drop_void_pins().await?;
        } else if let Some(permit) = self.store.gate().permit().await? {
            let epoch =
                self.store.metadata().writes().epoch().0.saturating_sub(self.store.config().quarantine_epochs());
            if let Err(error) = self.store.cluster().delete_former_copies(&permit, epoch).await {
                tracing::warn!(%error, "cannot delete a former copy of the metadata");
            }
        }
        if !self.store.cluster().is_leader() {
            return Ok(0);
        }
        self.drain_deleted_buckets().await?;
        self.free_retired().await
    }

    /// Deletes the shards of a write of this process that ended without a commit.
    pub(crate) async fn delete_discarded(&self, Discarded { write_id, layout }: Discarded) -> Result<()> {
        // A discarded write should be unreferenced, but check the metadata before deleting, because it is
        // authoritative.
        let referenced = self.store.metadata().query(move |view| query::is_referenced(view, write_id)).await?;
        if !referenced {
            let permit = Gate::permit_for_uncommitted();
            match layout {
                Some(layout) => self.delete_layouts(permit, vec![layout]).await,
                None => self.delete_everywhere(permit, write_id).await,
            }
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
            // A copy of the metadata is a reader too (I37).
            let up_to = self.store.cluster().copied_up_to(newest.min(elsewhere)).await.map_err(Error::of_document)?;
            let retired =
                self.store.metadata().query(move |view| query::retired_segments(view, up_to, PAGE_SIZE)).await?;
            if retired.is_empty() {
                return Ok(freed);
            }
            let Some(permit) = self.store.gate().permit().await? else { return Ok(freed) };
            let (ids, layouts): (Vec<RetiredId>, Vec<Segment>) = retired.into_iter().unzip();
            self.delete_layouts(permit, layouts).await;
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

    /// Deletes the shards of `layouts` from the disks that their manifests lead to. A copy on another disk is a stray,
    /// which the orphan search finds.
    pub(crate) async fn delete_layouts(&self, permit: Permit, layouts: Vec<Segment>) {
        let topology = self.store.cluster().topology();
        let find = move || {
            let mut writes: BTreeMap<DiskId, Vec<u128>> = BTreeMap::new();
            for layout in layouts {
                holders(&topology, &layout)
                    .into_iter()
                    .for_each(|it| writes.entry(it).or_default().push(layout.write_id.0));
            }
            writes
        };
        self.delete(permit, self.store.env().blocking(find).await).await;
    }

    /// Deletes the shards of a write that has no manifest from all disks.
    async fn delete_everywhere(&self, permit: Permit, write_id: WriteId) {
        let writes =
            self.store.cluster().topology().possible_holders().map(|(disk, _)| (*disk, vec![write_id.0])).collect();
        self.delete(permit, writes).await;
    }

    /// Deletes `writes` from their disks concurrently, with one sync per disk. Shards that a disk fails to delete are
    /// collected later as orphans.
    async fn delete(&self, permit: Permit, writes: BTreeMap<DiskId, Vec<u128>>) {
        let topology = self.store.cluster().topology();
        let reachable = writes.iter().filter_map(|(disk, writes)| Some((topology.disk(*disk)?, writes)));
        let deletions = Vec::from_iter(reachable.map(|(disk, writes)| disk.delete_writes(&permit, writes)));
        metrics::counter!("stonecrop_shard_deletion_calls_total").increment(deletions.len() as u64);
        for error in join_all(deletions).await.into_iter().filter_map(|deleted| deleted.err()) {
            tracing::debug!(%error, "cannot delete shards");
        }
    }
}

/// Returns the slots, move sources and handoff disks of `layout`, or all disks if the table of its pool is unknown.
fn holders(topology: &Topology, layout: &Segment) -> BTreeSet<DiskId> {
    let mut disks = BTreeSet::new();
    for stripe in (0..layout.stripe_count()).map(|number| Stripe::of(layout, number)) {
        if topology.group(stripe.group(topology)).is_none() {
            return topology.possible_holders().map(|(disk, _)| *disk).collect();
        }
        disks.extend(stripe.indices().flat_map(|index| stripe.locations(topology, index)));
    }
    disks
}
