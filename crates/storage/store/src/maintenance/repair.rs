//! Repairs missing shards, for the repair queue, read repair and slot rebuilds.
//!
//! The queue is the metadata's repair index, ordered by spare shards, then by age. The command
//! [`meta::command::RepairDone`] removes a repaired stripe from it. Each node repairs the shards that belong on its own
//! disks. The scheduler decides when each stripe is repaired. A separate budget bounds the memory of repairs.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use cluster::Topology;
use env::{Buffers, Bug, CoveragePoint};
use erasure::{Codec, FramedShard};
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use meta::command::{RepairDone, RepairedStripe, ReportMissing};
use meta::query::{LayoutState, RepairEntry, ScanRepairs};
use meta::record::{Segment, WriteId};
use meta::{Command, Refusal};
use placement::Slot;
use tokio::sync::Semaphore;

use crate::budget::MemoryBudget;
use crate::error::{Error, ProposeError, Result};
use crate::layout::Layout;
use crate::maintenance::orphans::StrayDeletion;
use crate::maintenance::scheduler::{Found, Rank, RateLimit, Schedule, Source, StripeTask, WriteBarrier};
use crate::maintenance::shard_work::Tally;
use crate::maintenance::work_progress::WorkProgress;
use crate::read::stripe_reader::reconstruct;
use crate::shards::{Effort, FaultyStripe, ShardFault, ShardIo, Stripe};
use crate::store::Store;

/// Up to this total size, the shards of a stripe are reconstructed and framed on the reactor, in less than 30 µs.
const INLINE_SIZE_MAX: usize = 64 << 10;

/// A stripe waits for the others of its step for this multiple of the shard timeout: 2 seconds by default.
const BARRIER_TIMEOUT_FACTOR: u32 = 40;

/// The result of a repair pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RepairProgress {
    /// Shards that were repaired, rebuilt, or found to be present after all.
    pub repaired_shards: u64,
    /// Queued stripes whose manifest no longer exists.
    pub gone_stripes: u64,
    /// Stripes that cannot be repaired now, because too few shards are readable or the target disk is unavailable.
    pub waiting_stripes: u64,
    /// The bytes that were read and written, as the rate limit counts them.
    pub charged_bytes: u64,
}

/// The outcome of repairing one stripe.
pub(crate) struct Repaired {
    /// The requested shards that are in place.
    pub(crate) placed: BTreeSet<u8>,
    /// Whether these are all requested shards that this node is responsible for.
    pub(crate) is_complete: bool,
    /// The bytes that the rate limit counts for the reads and writes.
    pub(crate) charge: u64,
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

/// Returns the largest number of slots of one group that are vacant, being rebuilt, or on an unresponsive disk. The
/// repair index does not count their shards as missing.
fn weak_slots_max(topology: &Topology) -> i16 {
    let responds = |disk| topology.disks().get(&disk).is_some_and(|disk| disk.is_responsive());
    let is_weak = |slot: &&Slot| match **slot {
        Slot::Vacant | Slot::Rebuilding(_) => true,
        slot => !slot.read_sources().all(responds),
    };
    let groups = topology.tables().flat_map(|table| table.groups());
    let count = groups.map(|(_, row)| row.slots.iter().filter(is_weak).count()).max().unwrap_or(0);
    i16::try_from(count).expect("a stripe has at most 256 shards")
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
    /// The bytes that the steps of one lane may place.
    pub(crate) steps_size_max: usize,
    /// The memory of the shards that have left `budget` and wait for a hard disk, in all lanes.
    pub(crate) waiting_bytes: Arc<Semaphore>,
    /// Limits the concurrent reconstructions to the number of cores.
    pub(crate) decoders: Arc<Semaphore>,
    pub(crate) stray_deletion: StrayDeletion,
    pub(crate) rate_limit: RateLimit,
}

impl Repairer {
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
        if let Some(task) = self.record_faulty(faulty).await?.filter(|_| !self.store.cluster().paused_work().repair) {
            self.perform(&task).await;
        }
        Ok(())
    }

    /// Adds a stripe that a read found damaged to the repair index, and returns this node's part of its repair.
    pub(crate) async fn record_faulty(&self, faulty: &FaultyStripe) -> Result<Option<StripeTask>> {
        let FaultyStripe { write_id, number, .. } = *faulty;
        let segment = match self.store.metadata().layouts(&[write_id]).await?.remove(&write_id) {
            Some(LayoutState::Live(segment)) => segment,
            Some(LayoutState::Undecodable(reason)) => return Err(Error::Unavailable { reason }),
            // A layout that was deleted or replaced in the meantime needs no repair, and its missing shards are no
            // fault.
            _ => return Ok(None),
        };
        metrics::counter!("stonecrop_faulty_shards_read_total").increment(faulty.indices.len() as u64);
        let indices = self.still_faulty(&segment, faulty).await;
        if indices.is_empty() {
            return Ok(None);
        }
        let faulty = FaultyStripe { write_id, number, indices };
        self.report_faulty(&faulty).await?;
        let known = segment.exceptions.get(&number).into_iter().flat_map(|exception| &exception.missing);
        let missing_count = known.chain(&faulty.indices).collect::<BTreeSet<_>>().len();
        let spare_shards = i16::from(segment.parity) - i16::try_from(missing_count).unwrap_or(i16::MAX);
        Ok(self.own_task(&Arc::new(segment), number, &faulty.indices, spare_shards).await)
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

    /// Makes one pass over the repair index, most urgent stripes first. Ends early if an operator pauses repair.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn run(&self) -> Result<RepairProgress> {
        Schedule::run_once(self, Source::Index).await
    }

    /// Searches the page of the repair index after `after` for this node's stripes of `rank`, and advances `after`.
    pub(crate) async fn search_index(&self, after: &mut Option<RepairEntry>, rank: Rank) -> Result<Found> {
        let weak_count = weak_slots_max(&self.store.cluster().topology());
        let spare_max = if let Rank::Spare(spare) = rank { i16::from(spare) + weak_count } else { i16::MAX };
        let scan = ScanRepairs { after: after.clone(), spare_max };
        let page = self.store.metadata().ask(scan, self.store.shards().own_groups()).await?;
        let mut found = Found {
            has_more: page.next.is_some(),
            has_unreadable: page.has_unreadable,
            gone_stripes: page.gone_count,
            later: page.later_spare.map(|spare| Rank::of_spare(spare - weak_count)).into_iter().collect(),
            ..Found::default()
        };
        let segments = BTreeMap::from_iter(page.manifests.into_iter().map(|(id, segment)| (id, Arc::new(segment))));
        for (entry, segment) in page.entries.iter().filter_map(|entry| Some((entry, segments.get(&entry.write_id)?))) {
            match self.own_task(segment, entry.stripe, &entry.missing, entry.spare_shards).await {
                Some(task) if rank < task.rank => found.later.extend([task.rank]),
                task => found.tasks.extend(task),
            }
        }
        *after = page.next;
        Ok(found)
    }

    /// Returns the repair of this node's shards among `lost`, in a stripe with at most `spare_shards`.
    async fn own_task(
        &self,
        segment: &Arc<Segment>,
        number: u32,
        lost: &BTreeSet<u8>,
        spare_shards: i16,
    ) -> Option<StripeTask> {
        let own = Some(self.own_among(segment, number, lost)).filter(|own| !own.is_empty())?;
        let (topology, stripe) = (self.store.cluster().topology(), Stripe::of(segment, number));
        let spare_shards = match spare_shards {
            ..=0 => 0,
            _ => spare_shards.min(self.store.shards().spare_shards(&topology, &stripe).await),
        };
        Some(StripeTask::repair(segment.clone(), number, own, Rank::of_spare(spare_shards)))
    }

    /// Returns the charge for `task` if it succeeds: a copy reads one shard, and a reconstruction reads `k`.
    pub(crate) fn expected_charge(&self, task: &StripeTask) -> u64 {
        let written_count = task.shards.len();
        let read_count = if task.rank < Rank::Handoff { usize::from(task.segment.data) } else { written_count };
        self.store.shards().repair_charge(&task.segment, task.number, ShardIo { read_count, written_count })
    }

    /// Places the shards of `task` that belong on disks of this node, and adds them to the progress counters.
    pub(crate) async fn perform(&self, task: &StripeTask) -> Repaired {
        self.perform_in_step(task, None).await
    }

    /// Works like [`Repairer::perform`]. With a `barrier`, the shards are written together with those of other stripes.
    pub(crate) async fn perform_in_step(&self, task: &StripeTask, barrier: Option<WriteBarrier>) -> Repaired {
        let StripeTask { segment, number, shards, .. } = task;
        let (lost, mut io) = (self.own_among(segment, *number, &shards.keys().copied().collect()), ShardIo::default());
        let placed = self.repair_stripe(segment, *number, &lost, barrier, &mut io).await.unwrap_or_else(|error| {
            // The repair index and the health status show the stripes that wait.
            tracing::debug!(%error, "cannot repair a stripe");
            BTreeSet::new()
        });
        let (now, bytes) = (self.store.env().clock.monotonic(), Layout::of(segment).shard_size(*number) as u64);
        for reason in placed.iter().filter_map(|index| shards.get(index)) {
            self.progress.add_placed(*reason, now, Tally { shards: 1, bytes });
        }
        let charge = self.store.shards().repair_charge(segment, *number, io);
        Repaired { is_complete: placed.len() == lost.len(), placed, charge }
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

    /// Repairs the shards `lost` of one stripe, and returns those that are in place. Counts its I/O in `io`.
    async fn repair_stripe(
        &self,
        segment: &Segment,
        number: u32,
        lost: &BTreeSet<u8>,
        barrier: Option<WriteBarrier>,
        io: &mut ShardIo,
    ) -> Result<BTreeSet<u8>> {
        if lost.is_empty() {
            return Ok(BTreeSet::new());
        }
        let memory = self.budget.reserve_in_order(repair_size(segment, number, lost.len())).await?;
        self.stray_deletion.outlast().await;
        let stripe = Stripe::of(segment, number);
        let size = Layout::of(segment).shard_size(number);
        let mut placed = BTreeSet::new();
        let mut payloads = Vec::new();
        let mut absent = Vec::new();
        for &index in lost {
            // A shard whose write finished after the commit may be on its disk by now. If it can be read, it needs no
            // repair.
            if self.store.shards().read_at_slot(&stripe, index, size).await.is_ok() {
                placed.insert(index);
            } else if self.store.shards().can_write_at_slot(&stripe, index) {
                match self.store.shards().read_with(&stripe, index, 0..size, Effort::Repair).await {
                    Ok(payload) => payloads.push((index, payload)),
                    Err(_) => absent.push(index),
                }
            }
        }
        io.read_count += placed.len() + payloads.len();
        let present = match absent.is_empty() {
            true => Vec::new(),
            false => self.gather(&stripe, size, &absent, io).await?,
        };
        let shards = self.frame_lost(&stripe, size, Sources { payloads, present, absent }).await?;
        let barrier = barrier.filter(|_| !shards.is_empty());
        let shards_size = u32::try_from(shards.len() * size).unwrap_or(u32::MAX);
        let waiting = barrier.as_ref().and_then(|_| self.waiting_bytes.try_acquire_many(shards_size).ok());
        if let Some(barrier) = barrier.filter(|_| waiting.is_some()) {
            // The other stripes of the step may need the memory to reach the barrier.
            drop(memory);
            let timeout = self.store.config().shard_timeout * BARRIER_TIMEOUT_FACTOR;
            barrier.wait(self.store.env().clock.as_ref(), timeout).await;
        }
        let written = join_all(shards.into_iter().map(|framed| self.place(&stripe, framed))).await;
        io.written_count += written.iter().flatten().count();
        placed.extend(written.into_iter().flatten());
        self.report_repaired(&stripe, &placed).await?;
        Ok(placed)
    }

    /// Stores a shard on its slot's disk, and returns its index once it is durable.
    async fn place(&self, stripe: &Stripe, framed: FramedShard) -> Option<u8> {
        let (index, epoch) = (framed.identity().index, self.store.metadata().writes().epoch());
        let forgets = Bug::RepairedUnrestored.is_injected();
        (forgets || self.store.shards().place(stripe, framed, epoch).await.is_ok()).then_some(index)
    }

    /// Reads `k` shards of a stripe other than `absent`. If too few are readable, it searches all disks for the rest,
    /// including the absent ones. A disk that was declared lost and has returned can still hold them.
    async fn gather(&self, stripe: &Stripe, size: usize, absent: &[u8], io: &mut ShardIo) -> Result<Vec<(u8, Bytes)>> {
        let needed = stripe.geometry.data_count();
        let mut sources: Vec<u8> = stripe.indices().filter(|index| !absent.contains(index)).collect();
        self.store.shards().sort_sources(stripe, &mut sources, &(0..size));
        let (mut sources, mut repeated) = (VecDeque::from(sources), BTreeSet::new());
        let mut present: Vec<(u8, Bytes)> = Vec::with_capacity(needed);
        let mut pending = FuturesUnordered::new();
        while present.len() < needed {
            while present.len() + pending.len() < needed {
                let Some(index) = sources.pop_front() else { break };
                pending.push(async move {
                    (index, self.store.shards().read_with(stripe, index, 0..size, Effort::Repair).await)
                });
            }
            match pending.next().await {
                Some((index, Ok(payload))) => present.push((index, payload)),
                // The read may only have missed its turn. Another wait is cheaper than a search of all disks.
                Some((index, Err(ShardFault::Unreachable))) if repeated.insert(index) => sources.push_back(index),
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
        io.read_count += present.len();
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
        if is_short {
            return framed();
        }
        let _decoder = self.decoders.acquire().await;
        self.store.env().blocking(framed).await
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
