//! Repairs missing shards, for the repair queue, read repair and slot rebuilds.
//!
//! The queue is the metadata's repair index, ordered by spare shards, then by age. The command
//! [`meta::command::RepairDone`] removes a repaired stripe from it. Each node repairs the shards that belong on its own
//! disks. Several stripes are repaired concurrently, so that their commands share log entries and their shards share
//! syncs. A separate budget bounds their memory.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use env::{Buffers, Bug, CoveragePoint, Throttle};
use erasure::{Codec, FramedShard};
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt, stream};
use meta::command::{RepairDone, RepairedStripe, ReportMissing};
use meta::query::{self, Manifests, RepairEntry};
use meta::record::{Segment, WriteId};
use meta::{Command, Refusal, View};

use crate::budget::MemoryBudget;
use crate::error::{Error, ProposeError, Result};
use crate::layout::Layout;
use crate::maintenance::orphans::StrayDeletion;
use crate::maintenance::shard_work::{Reason, Tally};
use crate::maintenance::work_progress::WorkProgress;
use crate::read::stripe_reader::reconstruct;
use crate::shards::{FaultyStripe, Stripe};
use crate::store::Store;

/// Entries of the repair index read at a time.
const PAGE_SIZE: usize = 256;

/// Stripes repaired concurrently, memory permitting. Doubling it makes short stripes a quarter cheaper (83 instead of
/// 114 CPU-s per GiB with objects of 64 KiB, by `cargo bench -p benches --bench repair`). It does not help other
/// stripes, and it delays reads more.
const STRIPES_AT_ONCE: usize = 8;

/// The default rate limit of a node's repair I/O for each of its disks, and its minimum, in bytes per second.
const RATE_PER_DISK: u64 = 50 << 20;
const RATE_MIN: u64 = 200 << 20;

/// Up to this total size, the shards of a stripe are reconstructed and framed on the reactor, in less than 30 µs.
const INLINE_SIZE_MAX: usize = 64 << 10;

/// The result of a repair pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RepairProgress {
    /// Shards that were repaired, rebuilt, or found to be present after all.
    pub repaired_shards: u64,
    /// Queued stripes whose manifest no longer exists.
    pub gone_stripes: u64,
    /// Stripes that cannot be repaired now, because too few shards are readable or the target disk is unavailable.
    pub waiting_stripes: u64,
}

impl RepairProgress {
    /// Runs `repairs` concurrently, starting them in order, and counts their outcomes.
    pub(crate) async fn follow(&mut self, repairs: impl Iterator<Item = Repair> + Send) {
        let mut repairs = stream::iter(repairs).buffer_unordered(STRIPES_AT_ONCE);
        while let Some(repaired) = repairs.next().await {
            match repaired {
                Ok(Repaired::Complete(shards)) => self.repaired_shards += shards.len() as u64,
                Ok(Repaired::Elsewhere) => {}
                Ok(Repaired::Waiting(_)) | Err(_) => self.waiting_stripes += 1,
            }
        }
    }
}

/// The repair of one stripe.
pub(crate) type Repair = BoxFuture<'static, Result<Repaired>>;

/// The outcome of repairing one stripe.
pub(crate) enum Repaired {
    /// All requested shards that this node is responsible for are in place.
    Complete(BTreeSet<u8>),
    /// The repair is incomplete: only the shards with these indices are in place.
    Waiting(BTreeSet<u8>),
    /// Other nodes are responsible for the missing shards.
    Elsewhere,
}

impl Repaired {
    /// Returns the shards and bytes that were repaired in stripe `number` of `segment`.
    pub(crate) fn tally(&self, segment: &Segment, number: u32) -> Tally {
        let shards = match self {
            Self::Complete(shards) | Self::Waiting(shards) => shards.len(),
            Self::Elsewhere => 0,
        };
        let size = Layout::of(segment).shard_size(number);
        Tally { shards: shards as u64, bytes: (shards * size) as u64 }
    }
}

/// The inputs for restoring the missing shards of a stripe.
struct Sources {
    /// Missing shards that were read from another disk.
    payloads: Vec<(u8, Bytes)>,
    /// `k` shards to decode from, if any shard must be reconstructed. They can include shards that a search found
    /// outside their expected locations.
    present: Vec<(u8, Bytes)>,
    /// Missing shards that are in none of their expected locations.
    absent: Vec<u8>,
}

impl Sources {
    /// Returns the missing shards, reconstructing them if necessary. CPU-intensive.
    fn compute(self, codec: &Codec, buffers: &Buffers, size: usize) -> Result<Vec<(u8, Bytes)>> {
        let Self { mut payloads, present, absent } = self;
        let is_absent = |(index, _): &&(u8, Bytes)| absent.contains(index);
        let found: Vec<(u8, Bytes)> = present.iter().filter(is_absent).cloned().collect();
        let missing: Vec<u8> =
            absent.iter().copied().filter(|index| found.iter().all(|(other, _)| other != index)).collect();
        payloads.extend(found);
        if !missing.is_empty() {
            payloads.extend(reconstruct(codec, buffers, &present, &missing, size)?);
        }
        Ok(payloads)
    }
}

/// Returns a page of the repair index after `after`, and those of its manifests that still exist.
fn repair_page(view: &dyn View, after: Option<&RepairEntry>) -> meta::Result<(Vec<RepairEntry>, Segments)> {
    let page = query::repair_queue(view, after, PAGE_SIZE)?;
    let (mut segments, mut manifests) = (Segments::new(), Manifests::of(view));
    for entry in &page {
        if let Entry::Vacant(vacant) = segments.entry(entry.write_id)
            && let Some(segment) = manifests.find(entry.write_id)?
        {
            vacant.insert(Arc::new(segment.clone()));
        }
    }
    Ok((page, segments))
}

type Segments = BTreeMap<WriteId, Arc<Segment>>;

/// Returns the manifest of a layout, unless it is retired or unknown.
fn live_manifest(view: &dyn View, layout: WriteId) -> meta::Result<Option<Segment>> {
    if query::write_of_layout(view, layout)?.is_none() { Ok(None) } else { query::segment_of(view, layout) }
}

/// Returns the rate limit of repair I/O for a node with `disk_count` disks, if the operator has set none.
fn default_rate(disk_count: usize) -> u64 {
    (disk_count as u64 * RATE_PER_DISK).max(RATE_MIN)
}

/// Returns the bytes of memory that the repair of `lost_count` shards of a stripe needs.
fn repair_size(segment: &Segment, number: u32, lost_count: usize) -> usize {
    (usize::from(segment.data) + lost_count) * Layout::of(segment).shard_size(number)
}

/// Repairs stripes, and records in the metadata which ones need repair. Clones share their state.
#[derive(Clone)]
pub struct Repairer {
    pub(crate) store: Store,
    pub(crate) progress: Arc<WorkProgress>,
    /// The memory that repairs may hold.
    pub(crate) budget: MemoryBudget,
    pub(crate) stray_deletion: StrayDeletion,
}

impl Repairer {
    /// Returns the rate limiter for one pass of repair, rebuild or rebalancing.
    pub(crate) fn throttle(&self) -> Arc<Throttle> {
        let rate = self.store.config().repair_rate.unwrap_or_else(|| default_rate(self.store.local_disks().len()));
        Arc::new(Throttle::new(self.store.env().clock.clone(), rate))
    }

    /// Records missing shards in the metadata, so that their repair survives a restart.
    pub(crate) async fn report_missing(&self, write_id: WriteId, stripes: BTreeMap<u32, BTreeSet<u8>>) -> Result<()> {
        let reported = self.store.metadata().propose(Command::ReportMissing(ReportMissing { write_id, stripes })).await;
        match reported {
            // A write that was deleted in the meantime needs no repair.
            Ok(_) | Err(ProposeError::Refused(Refusal::NoSuchWrite)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Adds a stripe that a read or a scrub found damaged to the repair index.
    pub(crate) async fn report_faulty(&self, faulty: &FaultyStripe) -> Result<()> {
        let stripes = BTreeMap::from([(faulty.number, faulty.indices.clone())]);
        self.report_missing(faulty.write_id, stripes).await
    }

    /// Adds a stripe that a read found damaged to the repair index, and repairs it immediately unless repair is paused.
    pub(crate) async fn repair_faulty(&self, faulty: &FaultyStripe) -> Result<()> {
        let FaultyStripe { write_id, number, .. } = *faulty;
        let segment = self.store.metadata().query(move |view| live_manifest(view, write_id)).await?;
        // A layout that was deleted or replaced in the meantime needs no repair, and its missing shards are no fault.
        let Some(segment) = segment else { return Ok(()) };
        metrics::counter!("stonecrop_faulty_shards_read_total").increment(faulty.indices.len() as u64);
        let indices = self.still_faulty(&segment, faulty).await;
        if indices.is_empty() {
            return Ok(());
        }
        let faulty = FaultyStripe { write_id, number, indices };
        self.report_faulty(&faulty).await?;
        if !self.store.cluster().paused_work().repair {
            self.repair_noted(&segment, number, &faulty.indices).await?;
        }
        Ok(())
    }

    /// Returns the shards that a read reported as faulty, except those that are now readable on a handoff disk. The
    /// failed read may have used a record with the locations from the time of the commit.
    async fn still_faulty(&self, segment: &Segment, faulty: &FaultyStripe) -> BTreeSet<u8> {
        let stripe = Stripe::of(segment, faulty.number);
        let size = Layout::of(segment).shard_size(faulty.number);
        let mut indices = faulty.indices.clone();
        for index in faulty.indices.iter().copied().filter(|index| stripe.is_elsewhere(*index)) {
            if self.store.shards().read(&stripe, index, 0..size).await.is_ok() {
                indices.remove(&index);
            }
        }
        indices
    }

    /// Adds newly placed shards to the progress counters.
    pub(crate) fn note_placed(&self, reason: Reason, placed: Tally) {
        if 0 < placed.shards {
            self.progress.add_placed(reason, self.store.env().clock.monotonic(), placed);
        }
    }

    /// Makes one pass over the repair index, most urgent stripes first. Ends early if an operator pauses repair.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn run(&self) -> Result<RepairProgress> {
        let throttle = self.throttle();
        let mut progress = RepairProgress::default();
        let mut after: Option<RepairEntry> = None;
        loop {
            if self.store.cluster().paused_work().repair {
                return Ok(progress);
            }
            let from = after.clone();
            let (page, segments) = self.store.metadata().query(move |view| repair_page(view, from.as_ref())).await?;
            let Some(last) = page.last() else {
                self.progress.end_repair(&progress);
                return Ok(progress);
            };
            after = Some(last.clone());
            let (known, gone): (Vec<_>, Vec<_>) =
                page.into_iter().partition(|entry| segments.contains_key(&entry.write_id));
            progress.gone_stripes += gone.len() as u64;
            let is_paused = || self.store.cluster().paused_work().repair;
            let repairs = known.into_iter().take_while(|_| !is_paused()).filter_map(|entry| {
                let segment = segments.get(&entry.write_id)?;
                let is_own = !self.own_among(segment, entry.stripe, &entry.missing).is_empty();
                is_own.then(|| self.clone().repair_entry(entry, segment.clone(), throttle.clone()).boxed())
            });
            progress.follow(repairs).await;
        }
    }

    async fn repair_entry(
        self,
        entry: RepairEntry,
        segment: Arc<Segment>,
        throttle: Arc<Throttle>,
    ) -> Result<Repaired> {
        // A stripe without a spare shard is not throttled, because the next failure would lose data.
        if 0 < entry.spare_shards {
            throttle.pass(self.store.shards().repair_charge(&segment, entry.stripe, entry.missing.len())).await;
        }
        self.repair_noted(&segment, entry.stripe, &entry.missing).await
    }

    /// Calls [`Repairer::repair_stripe`] and counts the placed shards.
    pub(crate) async fn repair_noted(&self, segment: &Segment, number: u32, lost: &BTreeSet<u8>) -> Result<Repaired> {
        let repaired = self.repair_stripe(segment, number, lost).await?;
        self.note_placed(Reason::Repair, repaired.tally(segment, number));
        Ok(repaired)
    }

    /// Returns those of the shards `lost` that this node is responsible for. There are none until the table of their
    /// pool has arrived, which starts another repair pass.
    fn own_among(&self, segment: &Segment, number: u32, lost: &BTreeSet<u8>) -> BTreeSet<u8> {
        let topology = self.store.cluster().topology();
        let stripe = Stripe::of(segment, number);
        if !stripe.is_placed(&topology) {
            return BTreeSet::new();
        }
        let is_own = |index: &u8| self.store.shards().cares_for(&topology, stripe.target(&topology, *index));
        lost.iter().copied().filter(is_own).collect()
    }

    /// Repairs those of the shards `lost` of one stripe that belong on disks of this node.
    pub(crate) async fn repair_stripe(&self, segment: &Segment, number: u32, lost: &BTreeSet<u8>) -> Result<Repaired> {
        let lost = self.own_among(segment, number, lost);
        if lost.is_empty() {
            return Ok(Repaired::Elsewhere);
        }
        let _memory = self.budget.reserve_without_timeout(repair_size(segment, number, lost.len())).await?;
        self.stray_deletion.outlast().await;
        let stripe = Stripe::of(segment, number);
        let size = Layout::of(segment).shard_size(number);
        let mut placed = BTreeSet::new();
        let mut payloads = Vec::new();
        let mut absent = Vec::new();
        for &index in &lost {
            // A shard whose write finished after the commit may be on its disk by now. If it can be read, it needs no
            // repair.
            if self.store.shards().read_at_slot(&stripe, index, size).await.is_ok() {
                placed.insert(index);
            } else if self.store.shards().can_write_at_slot(&stripe, index) {
                match self.store.shards().read(&stripe, index, 0..size).await {
                    Ok(payload) => payloads.push((index, payload)),
                    Err(_) => absent.push(index),
                }
            }
        }
        let present = match absent.is_empty() {
            true => Vec::new(),
            false => self.gather(&stripe, size, &absent).await?,
        };
        for framed in self.frame_lost(&stripe, size, Sources { payloads, present, absent }).await? {
            let index = framed.identity().index;
            let forgets = Bug::RepairedUnrestored.is_injected();
            if forgets
                || self.store.shards().place(&stripe, framed, self.store.metadata().writes().epoch()).await.is_ok()
            {
                placed.insert(index);
            }
        }
        self.report_repaired(&stripe, &placed).await?;
        Ok(if placed.len() == lost.len() { Repaired::Complete(placed) } else { Repaired::Waiting(placed) })
    }

    /// Reads `k` shards of a stripe other than `absent`. If too few are readable, it searches all disks for the rest,
    /// including the absent ones. A disk that was declared lost and has returned can still hold them.
    async fn gather(&self, stripe: &Stripe, size: usize, absent: &[u8]) -> Result<Vec<(u8, Bytes)>> {
        let needed = stripe.geometry.data_count();
        let mut sources: Vec<u8> = stripe.indices().filter(|index| !absent.contains(index)).collect();
        self.store.shards().sort_sources(stripe, &mut sources, &(0..size));
        let mut sources = sources.into_iter();
        let mut present: Vec<(u8, Bytes)> = Vec::with_capacity(needed);
        let mut pending = FuturesUnordered::new();
        while present.len() < needed {
            while present.len() + pending.len() < needed {
                let Some(index) = sources.next() else { break };
                pending.push(async move { (index, self.store.shards().read(stripe, index, 0..size).await) });
            }
            match pending.next().await {
                Some((index, Ok(payload))) => present.push((index, payload)),
                Some((_, Err(_))) => {}
                None => break,
            }
        }
        for index in stripe.indices() {
            let has = |present: &[(u8, Bytes)]| present.iter().any(|(other, _)| *other == index);
            if present.len() < needed && !has(&present) {
                let found = self.store.shards().read_anywhere(stripe, index, size).await;
                present.extend(found.map(|payload| (index, payload)));
            }
        }
        if present.len() < needed {
            return Err(Error::Unavailable { reason: "too few shards to repair the stripe".to_owned() });
        }
        Ok(present)
    }

    /// Returns the missing shards of a stripe, framed for writing.
    async fn frame_lost(&self, stripe: &Stripe, size: usize, sources: Sources) -> Result<Vec<FramedShard>> {
        let is_short = (sources.payloads.len() + sources.absent.len()) * size <= INLINE_SIZE_MAX;
        let (codec, buffers) = (self.store.shards().codec(stripe.geometry), self.store.env().buffers.clone());
        let (hash, identities) = (self.store.shards().block_hash(), stripe.clone());
        let framed = move || {
            let payloads = sources.compute(&codec, &buffers, size)?;
            let framed = payloads
                .into_iter()
                .map(|(index, payload)| FramedShard::new(hash, identities.identity(index), payload));
            Ok(framed.collect())
        };
        if is_short { framed() } else { self.store.env().blocking(framed).await }
    }

    async fn report_repaired(&self, stripe: &Stripe, placed: &BTreeSet<u8>) -> Result<()> {
        if !placed.iter().any(|index| stripe.is_missing(*index) || stripe.is_elsewhere(*index)) {
            return Ok(());
        }
        CoveragePoint::StripeRepaired.note();
        let repaired = RepairedStripe { at_slot: placed.clone(), elsewhere: BTreeMap::new() };
        let stripes = BTreeMap::from([(stripe.number, repaired)]);
        match self
            .store
            .metadata()
            .propose(Command::RepairDone(RepairDone { write_id: stripe.write_id, stripes }))
            .await
        {
            Ok(_) | Err(ProposeError::Refused(Refusal::NoSuchWrite)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_rate_grows_with_the_disks_beyond_the_fourth() {
        assert_eq!([0, 1, 4, 5, 24].map(|disk_count| default_rate(disk_count) >> 20), [200, 200, 200, 250, 1200]);
    }
}
