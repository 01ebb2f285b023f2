//! Finds the shards that open slots lack, after a disk replacement or a slot move.
//!
//! The slot states in the placement table are the durable record of pending work. Each node fills the slots of its own
//! disks. A scan of the manifests returns the stripes of one rank. The slots in which a whole scan finds no shard
//! missing become stable (I16).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::{SlotSeen, Topology};
use env::CoveragePoint;
use meta::query::GroupSelection;
use placement::{GroupId, Slot};

use crate::error::{Error, Result};
use crate::layout::Layout;
use crate::maintenance::manifest_scan::ManifestScan;
use crate::maintenance::repair::{RepairProgress, Repaired, Repairer};
use crate::maintenance::scheduler::{Found, Rank, Schedule, Source, StripeTask, WriteBarrier};
use crate::maintenance::shard_work::{Reason, Tally};
use crate::maintenance::work_progress::{OpenSlot, RemainingWork};
use crate::presence::Presence;
use crate::shards::Stripe;
use crate::store::Store;

/// The stripes that a search examines at a time. Each search costs round trips, so it must find work for many steps.
const PAGE_STRIPES_MIN: usize = 4096;

/// Slots that await shards, by placement group and index.
type OpenSlots = BTreeMap<GroupId, BTreeMap<u8, SlotSeen>>;

/// Fills the slots of this node's disks that are being rebuilt or moved. Clones share their state.
#[derive(Clone)]
pub struct Rebuilder {
    pub(crate) repairer: Repairer,
}

impl Rebuilder {
    /// Fills all slots of this node's disks that are being rebuilt or moved.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn run(&self) -> Result<RepairProgress> {
        Schedule::run_once(&self.repairer, Source::Slots).await
    }

    /// Returns the local slots that await shards for the reason `wanted`.
    pub(crate) fn open_for(&self, wanted: Reason) -> BTreeSet<OpenSlot> {
        let mut slots = names(&open_slots(&self.repairer.store.cluster().topology()));
        slots.retain(|(_, _, slot)| reason(*slot) == Some(wanted));
        slots
    }
}

/// One scan of all manifests for the shards that the open slots lack.
pub(super) struct SlotScan {
    /// The open slots, in their state before the scan.
    open: OpenSlots,
    /// The open slots in which a shard was found missing.
    incomplete: BTreeSet<(GroupId, u8)>,
    /// The missing shards that were left to other scans.
    left: BTreeMap<Reason, Tally>,
    /// The groups of the open slots. A later split voids their epochs, so that this scan cannot settle them.
    groups: Arc<GroupSelection>,
    /// New writes keep following the last page, and the epoch fence covers them.
    manifests: ManifestScan,
    only_verifies: bool,
}

impl SlotScan {
    /// Returns a scan for work, or `None` if no local slot is open.
    pub(super) fn filling(store: &Store) -> Option<Self> {
        let topology = store.cluster().topology();
        let open = Some(open_slots(&topology)).filter(|open| !open.is_empty())?;
        Some(Self {
            groups: Arc::new(GroupSelection::new(topology.tables(), |group, _| open.contains_key(&group))),
            open,
            incomplete: BTreeSet::new(),
            left: BTreeMap::new(),
            manifests: ManifestScan::default(),
            only_verifies: false,
        })
    }

    /// Returns a scan that only settles the complete slots, or `None` if no local slot is open.
    pub(super) fn verifying(store: &Store) -> Option<Self> {
        Self::filling(store).map(|scan| Self { only_verifies: true, ..scan })
    }

    /// Returns whether the work on all open slots is paused, and its amount is known.
    pub(super) fn is_paused_and_counted(&self, repairer: &Repairer) -> bool {
        let mut slots = self.open.values().flat_map(BTreeMap::values);
        slots.all(|seen| is_paused(&repairer.store, seen)) && repairer.progress.has_counted(&names(&self.open))
    }

    /// Returns the stripes of the next page that have `rank` or a more urgent one. After the last page, it settles the
    /// complete slots.
    pub(super) async fn next_page(&mut self, repairer: &Repairer, rank: Rank) -> Result<Found> {
        let store = &repairer.store;
        if self.manifests.is_at_start() {
            repairer.stray_deletion.outlast().await;
        }
        let Some(page) = self.manifests.next_page(store, &self.groups, PAGE_STRIPES_MIN).await? else {
            // The scan for the first rank counts the remaining work, because it runs after every change.
            if rank == Rank::URGENT && !self.only_verifies {
                repairer.progress.set_left(RemainingWork { slots: names(&self.open), shards: self.left.clone() });
            }
            return self.settle(store).await.map(|()| Found::default());
        };
        // The remaining work is published only when the unreadable stripes have been reported.
        let mut found = Found { has_more: true, awaits_tasks: self.manifests.has_ended(), ..Found::default() };
        for segment in page.into_iter().map(Arc::new) {
            let topology = store.cluster().topology();
            for number in 0..segment.stripe_count() {
                let stripe = Stripe::of(&segment, number);
                let shards = self.lacking(store, &topology, &stripe).await;
                if !shards.is_empty() && !self.only_verifies {
                    let own_rank = rank_of(store, &topology, &stripe, &shards).await;
                    let task = StripeTask { segment: segment.clone(), number, shards, rank: own_rank };
                    self.sort(store, task, rank, &mut found);
                }
            }
        }
        Ok(found)
    }

    /// Returns the shards of `stripe` that the open slots lack, according to the disk indexes.
    async fn lacking(&mut self, store: &Store, topology: &Topology, stripe: &Stripe) -> BTreeMap<u8, Reason> {
        let (group, mut shards) = (stripe.group(topology), BTreeMap::new());
        let Some(slots) = self.open.get(&group) else { return shards };
        for (index, seen) in slots {
            if !store.shards().is_at_own_slot(topology, stripe, *index).await {
                self.incomplete.insert((group, *index));
                // A slot that has gone to another disk during the scan is no longer this scan's work.
                let is_current = stripe.target(topology, *index) == seen.slot.write_target();
                shards.extend(reason(seen.slot).filter(|_| is_current).map(|reason| (*index, reason)));
            }
        }
        shards
    }

    /// Adds `task` to `found` if it is the turn of its rank, and counts its other shards as remaining work.
    fn sort(&mut self, store: &Store, mut task: StripeTask, rank: Rank, found: &mut Found) {
        let (paused, size) = (store.cluster().paused_work(), Layout::of(&task.segment).shard_size(task.number));
        let known = task.segment.exceptions.get(&task.number).map(|exception| &exception.missing);
        for (index, reason) in &task.shards {
            // Shards in the repair index are counted as repair work.
            if (rank < task.rank || reason.is_paused(paused)) && known.is_none_or(|known| !known.contains(index)) {
                self.left.entry(*reason).or_default().count(size);
            }
        }
        task.shards.retain(|_, reason| !reason.is_paused(paused));
        match task.rank {
            _ if task.shards.is_empty() => {}
            later if rank < later => found.later.extend([later]),
            _ => found.tasks.push(task),
        }
    }

    /// Makes the slots stable that have the shards of every manifest, unless their work is paused.
    async fn settle(&self, store: &Store) -> Result<()> {
        let is_complete = |seen: &SlotSeen| !self.incomplete.contains(&(seen.group, seen.index));
        let slots = self.open.values().flat_map(BTreeMap::values).copied();
        let complete: Vec<SlotSeen> = slots.filter(|seen| is_complete(seen) && !is_paused(store, seen)).collect();
        if !complete.is_empty() {
            CoveragePoint::SlotSettled.note();
            let slots = store.cluster().settle(&complete).await.map_err(|error| Error::metadata(&error))?;
            tracing::info!(slots, "rebuild or rebalance of slots finished");
        }
        Ok(())
    }
}

/// Returns the rank of placing `shards`. Copies of intact shards add no redundancy, however few the stripe has.
async fn rank_of(store: &Store, topology: &Topology, stripe: &Stripe, shards: &BTreeMap<u8, Reason>) -> Rank {
    for index in shards.keys() {
        if !store.shards().seems_present(topology, stripe, *index).await {
            return Rank::of_spare(store.shards().spare_shards(topology, stripe).await);
        }
    }
    Rank::Move
}

/// Places the shards of `task` that its slots still lack. Other work may have placed them while the task waited.
pub(super) async fn fill_stripe(repairer: &Repairer, mut task: StripeTask, barrier: Option<WriteBarrier>) -> Repaired {
    let (stripe, topology) = (Stripe::of(&task.segment, task.number), repairer.store.cluster().topology());
    for index in Vec::from_iter(task.shards.keys().copied()) {
        if repairer.store.shards().is_at_own_slot(&topology, &stripe, index).await {
            task.shards.remove(&index);
        }
    }
    let repaired = repairer.perform_in_step(&task, barrier).await;
    if !repaired.is_complete
        && let Err(error) = report_unfilled(repairer, &stripe, &task.shards).await
    {
        // The slot stays open, so the next scan reports the shards.
        tracing::debug!(%error, "cannot report the lost shards of a slot");
    }
    repaired
}

/// Adds the lost ones among `shards` to the repair index, where operators can see them. They are waiting for other
/// shards or for disk space.
async fn report_unfilled(repairer: &Repairer, stripe: &Stripe, shards: &BTreeMap<u8, Reason>) -> Result<()> {
    let topology = repairer.store.cluster().topology();
    let unknown: Vec<(&Stripe, u8)> =
        shards.keys().filter(|index| !stripe.is_missing(**index)).map(|index| (stripe, *index)).collect();
    let presences = repairer.store.shards().presences(&topology, &unknown).await;
    let lost = unknown.iter().zip(presences).filter(|(_, presence)| *presence == Presence::Lost);
    let lost: BTreeSet<u8> = lost.map(|((_, index), _)| *index).collect();
    if lost.is_empty() {
        return Ok(());
    }
    repairer.report_missing(stripe.write_id, BTreeMap::from([(stripe.number, lost)])).await
}

/// Returns the local slots that await shards, in all pools.
pub(super) fn open_slots(topology: &Topology) -> OpenSlots {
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

/// Returns the identities of the slots, for comparison with a later scan.
fn names(open: &OpenSlots) -> BTreeSet<OpenSlot> {
    open.values().flat_map(BTreeMap::values).map(|seen| (seen.group, seen.index, seen.slot)).collect()
}

fn is_paused(store: &Store, seen: &SlotSeen) -> bool {
    reason(seen.slot).is_some_and(|reason| reason.is_paused(store.cluster().paused_work()))
}

/// Returns why a slot awaits shards, or `None` if it does not.
fn reason(slot: Slot) -> Option<Reason> {
    match slot {
        Slot::Moving { .. } => Some(Reason::Move),
        Slot::Rebuilding(_) => Some(Reason::Rebuild),
        Slot::Vacant | Slot::Stable(_) => None,
    }
}
