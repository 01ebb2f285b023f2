//! Fills the slots whose disk does not have all its shards yet, after a disk replacement or a slot move.
//!
//! The slot states in the placement table are the durable record of pending work. Each node fills the slots of its own
//! disks. Two scans of the manifests rebuild the shards, starting with stripes that have no spare shard. A third scan
//! only verifies. The slots that it finds complete become stable (I16).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::{PausedWork, SlotSeen};
use env::{CoveragePoint, Throttle};
use futures_util::FutureExt;
use meta::record::Segment;
use placement::{GroupId, Slot};

use crate::error::{Error, Result};
use crate::layout::Layout;
use crate::maintenance::orphans::StrayDeletion;
use crate::maintenance::repair::{RepairProgress, Repaired, Repairer};
use crate::maintenance::shard_audit::SegmentScan;
use crate::maintenance::shard_work::{Reason, Tally};
use crate::maintenance::work_progress::{OpenSlot, RemainingWork, WorkProgress};
use crate::presence::Presence;
use crate::shards::Stripe;
use crate::store::Store;

/// The slots that await shards, by placement group and index, in their state at the start of the rebuild run.
type OpenSlots = BTreeMap<GroupId, BTreeMap<u8, SlotSeen>>;

/// Fills the slots of this node's disks that are being rebuilt or moved. Clones share their state.
#[derive(Clone)]
pub struct Rebuilder {
    pub(crate) store: Store,
    pub(crate) progress: Arc<WorkProgress>,
    pub(crate) repairer: Repairer,
    pub(crate) stray_deletion: StrayDeletion,
}

impl Rebuilder {
    /// Fills all slots of this node's disks that are being rebuilt or moved.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn run(&self) -> Result<RepairProgress> {
        let paused = self.store.cluster().paused_work();
        let mut open = self.open_slots();
        let mut progress = RepairProgress::default();
        let is_paused = |seen: &SlotSeen| reason(seen.slot).is_some_and(|reason| reason.is_paused(paused));
        let all_paused = open.values().flat_map(BTreeMap::values).all(is_paused);
        if all_paused && self.progress.has_counted(&names(&open)) {
            return Ok(progress);
        }
        tracing::info!(groups = open.len(), "rebuild or rebalance started");
        self.stray_deletion.outlast().await;
        for pass in [Pass::Urgent, Pass::Rest] {
            if !self.fill_slots(&open, pass, paused, &mut progress).await? {
                tracing::info!("rebuild or rebalance interrupted by an operator's change");
                return Ok(progress);
            }
        }
        open.values_mut().for_each(|slots| slots.retain(|_, seen| !is_paused(seen)));
        let complete = self.complete_slots(open).await?;
        let complete: Vec<SlotSeen> = complete.into_values().flat_map(BTreeMap::into_values).collect();
        tracing::info!(slots = complete.len(), shards = progress.repaired_shards, "rebuild or rebalance pass finished");
        if !complete.is_empty() {
            CoveragePoint::SlotSettled.note();
        }
        self.store.cluster().settle(&complete).await.map_err(|error| Error::metadata(&error))?;
        Ok(progress)
    }

    /// Returns the local slots that await shards for the reason `wanted`.
    pub(crate) fn open_for(&self, wanted: Reason) -> BTreeSet<OpenSlot> {
        let mut slots = names(&self.open_slots());
        slots.retain(|(_, _, slot)| reason(*slot) == Some(wanted));
        slots
    }

    /// Returns the local slots that await shards, in all pools.
    fn open_slots(&self) -> OpenSlots {
        let topology = self.store.cluster().topology();
        let mut open = OpenSlots::new();
        for (group, row) in topology.tables().flat_map(|table| table.groups()) {
            for (&slot, index) in row.slots.iter().zip(0..=u8::MAX) {
                let settles = reason(slot).is_some();
                let here = |disk| topology.disk(disk).is_some_and(|disk| disk.local().is_some());
                if settles && slot.write_target().is_some_and(here) {
                    let seen = SlotSeen { group, index, slot, epoch: row.epoch };
                    open.entry(group).or_default().insert(index, seen);
                }
            }
        }
        open
    }

    /// Scans all manifests and rebuilds the shards that the `open` slots lack, if they belong to `pass` and are not
    /// paused. The first pass also counts the remaining work. Returns `false` if an operator paused or resumed work
    /// before the scan ended.
    async fn fill_slots(
        &self,
        open: &OpenSlots,
        pass: Pass,
        paused: PausedWork,
        progress: &mut RepairProgress,
    ) -> Result<bool> {
        let mut left: BTreeMap<Reason, Tally> = BTreeMap::new();
        let throttle = self.repairer.throttle();
        let mut scan = SegmentScan::new(&self.store);
        loop {
            let page = scan.next_page().await?;
            if page.is_empty() {
                if pass == Pass::Urgent {
                    self.progress.set_left(RemainingWork { slots: names(open), shards: left });
                }
                return Ok(true);
            }
            let mut lacking = Vec::new();
            for segment in page.into_iter().map(Arc::new) {
                let found = self.lacking(&segment, open).await;
                lacking.extend(found.into_iter().map(|lacking| (segment.clone(), lacking)));
            }
            let is_as_before = || self.store.cluster().paused_work() == paused;
            let repairs = lacking.into_iter().take_while(|_| is_as_before()).filter_map(|(segment, lacking)| {
                let (now, later) = lacking.divide(pass, paused);
                let size = Layout::of(&segment).shard_size(now.number);
                // Leave shards in the repair index out of the remaining work, because they are counted as repair work.
                let known = segment.exceptions.get(&now.number).map(|exception| &exception.missing);
                for (_, reason) in later.iter().filter(|(index, _)| known.is_none_or(|known| !known.contains(index))) {
                    left.entry(*reason).or_default().count(size);
                }
                let has_turn = !now.indices.is_empty();
                has_turn.then(|| self.clone().fill_stripe(segment, now, throttle.clone()).boxed())
            });
            progress.follow(repairs).await;
            if !is_as_before() {
                return Ok(false);
            }
        }
    }

    async fn fill_stripe(
        self,
        segment: Arc<Segment>,
        lacking: IncompleteStripe,
        throttle: Arc<Throttle>,
    ) -> Result<Repaired> {
        if 0 < lacking.spare_shards {
            throttle.pass(self.store.shards().repair_charge(&segment, lacking.number, lacking.indices.len())).await;
        }
        let indices: BTreeSet<u8> = lacking.indices.keys().copied().collect();
        let repaired = self.repairer.repair_stripe(&segment, lacking.number, &indices).await;
        if let Ok(Repaired::Complete(shards) | Repaired::Waiting(shards)) = &repaired {
            let size = Layout::of(&segment).shard_size(lacking.number);
            for reason in shards.iter().filter_map(|index| lacking.indices.get(index)) {
                self.repairer.note_placed(*reason, Tally { shards: 1, bytes: size as u64 });
            }
        }
        if let Ok(Repaired::Waiting(_)) | Err(_) = repaired {
            self.report_unfilled(&Stripe::of(&segment, lacking.number), &indices).await?;
        }
        repaired
    }

    /// Adds the lost shards among `indices` to the repair index, where operators can see them. They are waiting for
    /// other shards or for disk space.
    async fn report_unfilled(&self, stripe: &Stripe, indices: &BTreeSet<u8>) -> Result<()> {
        let topology = self.store.cluster().topology();
        let unknown: Vec<(&Stripe, u8)> =
            indices.iter().filter(|index| !stripe.is_missing(**index)).map(|index| (stripe, *index)).collect();
        let presences = self.store.shards().presences(&topology, &unknown).await;
        let lost = unknown.iter().zip(presences).filter(|(_, presence)| *presence == Presence::Lost);
        let lost: BTreeSet<u8> = lost.map(|((_, index), _)| *index).collect();
        if lost.is_empty() {
            return Ok(());
        }
        self.repairer.report_missing(stripe.write_id, BTreeMap::from([(stripe.number, lost)])).await
    }

    /// Returns the stripes of `segment` that lack shards in `open` slots, according to the disk indexes.
    async fn lacking(&self, segment: &Segment, open: &OpenSlots) -> Vec<IncompleteStripe> {
        let topology = self.store.cluster().topology();
        let mut lacking = Vec::new();
        for number in 0..segment.stripe_count() {
            let stripe = Stripe::of(segment, number);
            let Some(slots) = open.get(&stripe.group(&topology)) else { continue };
            let mut indices = BTreeMap::new();
            for (index, seen) in slots {
                if !self.store.shards().is_at_own_slot(&topology, &stripe, *index).await {
                    indices.extend(reason(seen.slot).map(|reason| (*index, reason)));
                }
            }
            if indices.is_empty() {
                continue;
            }
            let mut present = 0usize;
            for index in stripe.indices() {
                present += usize::from(self.store.shards().seems_present(&topology, &stripe, index).await);
            }
            let spare_shards = present.saturating_sub(stripe.geometry.data_count());
            lacking.push(IncompleteStripe { number, indices, spare_shards });
        }
        lacking
    }

    /// Returns those of the `open` slots that have the shards of every manifest.
    async fn complete_slots(&self, mut open: OpenSlots) -> Result<OpenSlots> {
        let mut scan = SegmentScan::new(&self.store);
        loop {
            let page = scan.next_page().await?;
            if page.is_empty() {
                return Ok(open);
            }
            for segment in &page {
                for IncompleteStripe { number, indices, .. } in self.lacking(segment, &open).await {
                    let group = Stripe::of(segment, number).group(&self.store.cluster().topology());
                    if let Some(slots) = open.get_mut(&group) {
                        slots.retain(|index, _| !indices.contains_key(index));
                    }
                }
            }
        }
    }
}

/// The two scans of all manifests in which a rebuild fills slots.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    /// The first scan, which rebuilds the stripes that have no spare shard.
    Urgent,
    /// The second scan, which rebuilds all remaining stripes.
    Rest,
}

impl IncompleteStripe {
    /// Splits the missing shards into those to rebuild in `pass` and the rest.
    fn divide(self, pass: Pass, paused: PausedWork) -> (Self, BTreeMap<u8, Reason>) {
        let has_turn = pass == Pass::Rest || self.spare_shards == 0;
        let (now, later) = self.indices.into_iter().partition(|(_, reason)| has_turn && !reason.is_paused(paused));
        (Self { indices: now, ..self }, later)
    }
}

/// Returns the identities of the slots, for comparison with a later run.
fn names(open: &OpenSlots) -> BTreeSet<OpenSlot> {
    open.values().flat_map(BTreeMap::values).map(|seen| (seen.group, seen.index, seen.slot)).collect()
}

/// Returns why a slot awaits shards, or `None` if it does not.
fn reason(slot: Slot) -> Option<Reason> {
    match slot {
        Slot::Moving { .. } => Some(Reason::Move),
        Slot::Rebuilding(_) => Some(Reason::Rebuild),
        Slot::Vacant | Slot::Stable(_) => None,
    }
}

/// A stripe that lacks shards.
struct IncompleteStripe {
    number: u32,
    /// The indices of the missing shards, each with the reason why its slot awaits shards.
    indices: BTreeMap<u8, Reason>,
    /// How many more shards the stripe can lose.
    spare_shards: usize,
}
