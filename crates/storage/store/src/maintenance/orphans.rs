//! [`OrphanSearch`]: compares the inventories of this node's disks with the metadata, and deletes orphans and strays.
//!
//! Orphan detection needs no clock. A shard is an orphan exactly when one view of the metadata shows that its intent
//! epoch is over, its write is not pinned, and nothing references it (I8). The view may be outdated, so the orphan is
//! *spared* until its epoch has been over for the quarantine (I32). The clock only selects the shards that a search of
//! recent writes examines, so a wrong clock leaves orphans to the next full pass.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;

use cluster::Topology;
use disk::{Disk, DiskState, InventoryEntry, Permit, Spared};
use env::{Bug, CoveragePoint, DeletedWrites, UnixMillis};
use erasure::ShardIdentity;
use meta::query::LayoutState;
use meta::record::{Segment, WriteId};
use placement::DiskId;
use tokio::sync::{Mutex, MutexGuard};

use crate::error::{Error, Result};
use crate::gate::last_shard_before;
use crate::maintenance::inventories::Inventories;
use crate::shards::Stripe;
use crate::store::Store;

/// A write is recent for this many intent epochs, which is an hour by default. Its shards can be orphans after two.
const RECENT_EPOCHS: u32 = 6;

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

/// Deletes the orphaned and stray shards on this node's disks. Clones share their state.
#[derive(Clone)]
pub(crate) struct OrphanSearch {
    pub(crate) store: Store,
    pub(crate) stray_deletion: StrayDeletion,
}

/// The shards in one page of an inventory that their disk may not need.
#[derive(Default)]
pub(super) struct Findings {
    /// The orphans whose quarantine has ended.
    pub(super) orphans: Vec<InventoryEntry>,
    /// The other orphans.
    pub(super) spared: Vec<InventoryEntry>,
    /// Shards that their manifests place on other disks, each as its stripe and index.
    misplaced: Vec<(Stripe, u8)>,
    /// The last error for a manifest that cannot be decoded. The shards of such a write are kept.
    undecodable: Option<String>,
}

/// The result of a search.
#[derive(Default)]
pub(crate) struct Searched {
    /// The number of deleted shards.
    pub(crate) deleted: u64,
    /// The first failure on a disk in service. The search continues after it.
    pub(crate) obstacle: Option<String>,
    /// The spared orphans, by the id of their disk.
    spared: BTreeMap<u128, Spared>,
    /// The placement that the copies on storage nodes include, once the search has waited for them.
    copied: Option<Arc<Topology>>,
}

impl Searched {
    fn note_obstacle(&mut self, disk: &Disk, failure: &str, error: &dyn Display) {
        let path = disk.path().display();
        tracing::warn!(disk = %path, %error, "{failure}");
        // The health status reports a disk that has left service, and its return causes a full pass.
        if matches!(disk.state(), DiskState::InService | DiskState::Suspect { .. }) {
            self.obstacle.get_or_insert_with(|| format!("disk {path}: {failure}: {error}"));
        }
    }

    fn spare(&mut self, disk: &Disk, shards: &[InventoryEntry]) {
        for shard in shards {
            let first = Spared { first_write: shard.identity.write_id, bytes: 0 };
            self.spared.entry(disk.identity().disk_id).or_insert(first).bytes += u64::from(shard.entry.size);
        }
    }

    /// Deletes `shards`. After a failure, a later search finds them again.
    pub(super) async fn delete(&mut self, disk: &Disk, permit: &Permit, shards: Vec<ShardIdentity>) {
        let count = shards.len() as u64;
        if count == 0 {
            return;
        }
        match disk.delete(permit, shards).await {
            Ok(()) => {
                metrics::counter!("stonecrop_orphaned_shards_deleted_total").increment(count);
                self.deleted += count;
            }
            Err(error) => self.note_obstacle(disk, "cannot delete shards", &error),
        }
    }
}

impl OrphanSearch {
    /// Examines all shards (a full pass).
    pub(crate) async fn search_all(&self) -> Result<Searched> {
        self.search(None).await
    }

    /// Examines the shards of recent writes.
    pub(crate) async fn search_recent(&self) -> Result<Searched> {
        let span = u64::try_from((self.store.config().epoch_period * RECENT_EPOCHS).as_millis()).unwrap_or(u64::MAX);
        self.search(last_shard_before(UnixMillis(self.store.env().clock.now().0.saturating_sub(span)))).await
    }

    /// Examines the shards above `start` on all local disks together, so that it looks up each write once.
    async fn search(&self, start: Option<ShardIdentity>) -> Result<Searched> {
        let disks = self.store.local_disks();
        let (mut searched, mut inventories) = (Searched::default(), Inventories::after(disks.clone(), start));
        loop {
            let failed = |disk: &Disk, error: disk::Error| {
                searched.note_obstacle(disk, "cannot read the shard inventory of a disk", &error);
            };
            let pages = inventories.next_pages(failed).await;
            if pages.is_empty() {
                break;
            }
            self.search_pages(pages, &mut searched).await?;
        }
        // A search that began after the first spared shard has not counted all of them.
        let is_covered = |spared: Spared| start.is_none_or(|start| start.write_id < spared.first_write);
        for disk in disks.iter().filter(|disk| disk.spared().is_none_or(is_covered)) {
            disk.set_spared(searched.spared.remove(&disk.identity().disk_id));
        }
        Ok(searched)
    }

    /// Examines `pages`, each of which lists shards of its disk, and adds the result to `searched`.
    pub(super) async fn search_pages(
        &self,
        pages: Vec<(Arc<Disk>, Vec<InventoryEntry>)>,
        searched: &mut Searched,
    ) -> Result<()> {
        let topology = self.store.cluster().topology();
        for (findings, disk) in self.examine_pages(&topology, pages).await? {
            if let Some(error) = findings.undecodable {
                searched.note_obstacle(&disk, "cannot search a disk for stray shards", &error);
            }
            searched.spare(&disk, &findings.spared);
            if findings.orphans.is_empty() && findings.misplaced.is_empty() {
                continue;
            }
            let copied = if findings.misplaced.is_empty() { topology.clone() } else { self.copied(searched).await? };
            // The search continues during a doubt, so that one confirmation covers all shards from future epochs.
            let Some(permit) = self.store.gate().permit().await? else { continue };
            let orphans = Vec::from_iter(findings.orphans.iter().map(|shard| shard.identity));
            if !orphans.is_empty() {
                CoveragePoint::OrphanDeleted.note();
                DeletedWrites::note(orphans.iter().map(|shard| shard.write_id));
            }
            self.delete_strays(&disk, &permit, (&copied, &topology), &findings.misplaced, searched).await;
            searched.delete(&disk, &permit, orphans).await;
        }
        Ok(())
    }

    /// Returns a placement that the copies of the metadata include (I37). A search waits for them at most once.
    async fn copied(&self, searched: &mut Searched) -> Result<Arc<Topology>> {
        if let Some(copied) = &searched.copied {
            return Ok(copied.clone());
        }
        let topology = self.store.cluster().topology();
        if self.store.cluster().await_copies().await.map_err(Error::of_document)? {
            searched.copied = Some(topology.clone());
        }
        Ok(topology)
    }

    /// Compares `pages` with the metadata. Raises a doubt if they have shards from future intent epochs.
    pub(super) async fn examine_pages(
        &self,
        topology: &Arc<Topology>,
        pages: Vec<(Arc<Disk>, Vec<InventoryEntry>)>,
    ) -> Result<Vec<(Findings, Arc<Disk>)>> {
        for (disk, page) in &pages {
            self.store.gate().examine(disk, page).await?;
        }
        let ids = BTreeSet::from_iter(pages.iter().flat_map(|(_, page)| page).map(|it| WriteId(it.identity.write_id)));
        let layouts = self.store.metadata().layouts(&Vec::from_iter(ids)).await?;
        let (topology, quarantine) = (topology.clone(), self.store.config().quarantine_epochs());
        let findings = move |(disk, page): (Arc<Disk>, Vec<InventoryEntry>)| {
            (examine(&layouts, &topology, quarantine, DiskId(disk.identity().disk_id), &page), disk)
        };
        Ok(self.store.env().blocking(move || Vec::from_iter(pages.into_iter().map(findings))).await)
    }

    /// Deletes the strays on `disk`: the `misplaced` shards that are present on their own disks. Their groups must
    /// not have changed since the placement `copied`.
    async fn delete_strays(
        &self,
        disk: &Disk,
        permit: &Permit,
        (copied, topology): (&Topology, &Topology),
        misplaced: &[(Stripe, u8)],
        searched: &mut Searched,
    ) {
        let there = self.store.shards().are_at_slots(topology, misplaced).await;
        // A slot may have moved back to this disk in the meantime, and the other disk may then delete its copy. So the
        // table is checked again under the lock, and rebuild and repair wait for the lock before they rely on a local
        // shard. A later search finds the strays that are skipped.
        let _deleting = self.stray_deletion.begin().await;
        let now = self.store.cluster().topology();
        let is_unchanged = |stripe: &Stripe| {
            let group = stripe.group(topology);
            [copied, topology].iter().all(|earlier| earlier.group(group) == now.group(group))
        };
        let strays = misplaced.iter().zip(there).filter(|((stripe, _), there)| *there && is_unchanged(stripe));
        let strays: Vec<ShardIdentity> = strays.map(|((stripe, index), _)| stripe.identity(*index)).collect();
        if !strays.is_empty() {
            CoveragePoint::StrayDeleted.note();
        }
        searched.delete(disk, permit, strays).await;
    }
}

/// Examines one page of the inventory of `disk`. The `layouts` were looked up after the page was listed.
fn examine(
    layouts: &BTreeMap<WriteId, LayoutState>,
    topology: &Topology,
    quarantine: u64,
    disk: DiskId,
    page: &[InventoryEntry],
) -> Findings {
    let quarantine = if Bug::OrphansUnspared.is_injected() { 0 } else { quarantine };
    let mut findings = Findings::default();
    for shards in page.chunk_by(|left, right| left.identity.write_id == right.identity.write_id) {
        let last = &shards[shards.len() - 1];
        match layouts.get(&WriteId(last.identity.write_id)) {
            Some(LayoutState::Live(segment) | LayoutState::Retired(segment)) => {
                findings.misplaced.extend(misplaced(topology, disk, segment, shards));
            }
            Some(LayoutState::Absent { epoch_min }) => {
                let epoch = last.entry.intent_epoch;
                if epoch.saturating_add(quarantine) < epoch_min.0 || Bug::ActiveWritesCollected.is_injected() {
                    findings.orphans.extend(shards);
                } else if epoch < epoch_min.0 {
                    findings.spared.extend(shards);
                }
            }
            // A manifest that cannot be decoded must not keep the orphans of other writes.
            Some(LayoutState::Undecodable(error)) => findings.undecodable = Some(error.clone()),
            Some(LayoutState::Pinned) | None => {}
        }
    }
    findings
}

/// Returns those `shards` of `disk` that their manifest `segment` places on other disks.
///
/// The placement group in a shard's header is not consulted. A stripe write that is retried can choose another group,
/// and the shards of the earlier attempt then name a group that the manifest does not.
fn misplaced(topology: &Topology, disk: DiskId, segment: &Segment, shards: &[InventoryEntry]) -> Vec<(Stripe, u8)> {
    let shards = shards.iter().map(|shard| shard.identity).filter(|shard| shard.stripe < segment.stripe_count());
    let shards = shards.map(|shard| (Stripe::of(segment, shard.stripe), shard.index));
    shards.filter(|(stripe, index)| !stripe.locations(topology, *index).contains(&disk)).collect()
}
