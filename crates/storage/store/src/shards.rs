//! Reads and writes the shards of a stripe on the disks that hold them.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::{Cluster, Destination, DiskHandle, NoGroup, ShardError, Topology};
use disk::Shard;
use env::{CoveragePoint, Env};
use erasure::{Codec, FramedShard, Geometry, ShardIdentity};
use meta::record::{Hlc, IntentEpoch, Segment, StripeException, WriteId};
use parking_lot::Mutex;
use placement::{DiskId, Epoch, GroupId, Slot, StripeId, Table};
use tokio::sync::mpsc;

use crate::active::ActiveWrite;
use crate::error::{Error, Result};
use crate::hedge::HedgeBudget;
use crate::latency::Latency;
use crate::read::shard_cache::ShardCache;
use crate::store::StoreConfig;
use crate::write::shard_targets::ShardTargets;
use crate::write::stripe_writer::WrittenStripe;

/// Minimum hedge delay for reads. Scheduler noise would trigger a shorter one.
const HEDGE_DELAY_MIN: Duration = Duration::from_millis(20);

/// Maximum adaptive hedge delay, regardless of recent latencies.
const HEDGE_DELAY_MAX: Duration = Duration::from_secs(1);

/// Timeout for reading or writing one stripe.
const STRIPE_DEADLINE: Duration = Duration::from_secs(30);

/// Timeout for this node to receive a placement table that another node already has.
const TABLE_TIMEOUT: Duration = Duration::from_secs(2);

/// A future that resolves after a delay.
pub(crate) type Timer = Pin<Box<dyn Future<Output = ()> + Send>>;

/// One stripe as its manifest describes it.
#[derive(Clone, Debug)]
pub(crate) struct Stripe {
    pub(crate) write_id: WriteId,
    pub(crate) number: u32,
    pub(crate) geometry: Geometry,
    group: GroupId,
    epoch: Epoch,
    exception: StripeException,
}

/// The parameters that all stripes of one write share.
#[derive(Clone, Debug)]
pub(crate) struct WriteTicket {
    pub(crate) write_id: WriteId,
    pub(crate) intent_epoch: IntentEpoch,
    pub(crate) geometry: Geometry,
    pub(crate) quorum: usize,
}

/// Why a shard cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ShardFault {
    /// The shard's disk responds and does not have the shard.
    Absent,
    /// The shard's disk has a corrupt copy.
    Corrupt,
    /// No disk that may hold the shard responds.
    Unreachable,
}

/// How a request treats a node whose circuit breaker is open.
///
/// A breaker also opens for a node that is slow for one second. While another node is down, most stripes need the slow
/// node. A stripe therefore fails only after a second attempt as the last resort.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effort {
    /// Calls to a node whose circuit breaker is open fail at once, and the request uses other disks.
    Normal,
    /// Calls are sent despite the node's open circuit breaker, unless the node is reported as down or a call has failed
    /// since its last response.
    LastResort,
}

impl Effort {
    /// Returns the handle to call for `disk`, or `None` when the disk is absent.
    fn handle(self, topology: &Topology, disk: DiskId) -> Option<Cow<'_, DiskHandle>> {
        let forced = if self == Self::LastResort { topology.last_resort(disk) } else { None };
        forced.map(Cow::Owned).or_else(|| topology.disk(disk).map(Cow::Borrowed))
    }
}

/// Why a shard could not be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AppendFault {
    /// The disk has no space.
    Full,
    /// The disk has failed, is unreachable or does not exist.
    Unavailable,
    /// The disk no longer holds the shard's slot, according to the placement table of this version.
    Stale(Epoch),
}

/// A stripe in which a read found missing or corrupt shards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FaultyStripe {
    pub(crate) write_id: WriteId,
    pub(crate) number: u32,
    pub(crate) indices: BTreeSet<u8>,
}

/// Shard I/O on the disks of the cluster, with the shared cache, latency estimates and hedge budgets.
pub(crate) struct Shards {
    env: Env,
    cluster: Arc<Cluster>,
    codecs: Mutex<BTreeMap<Geometry, Codec>>,
    reads: Latency,
    appends: Latency,
    cache: ShardCache,
    read_hedges: HedgeBudget,
    write_hedges: HedgeBudget,
    timeout: Duration,
    faults: mpsc::Sender<FaultyStripe>,
}

impl Stripe {
    /// Returns stripe `number` of `segment`.
    pub(crate) fn of(segment: &Segment, number: u32) -> Self {
        let slot = segment.slots[number as usize];
        Self {
            write_id: segment.write_id,
            number,
            geometry: Geometry::new(segment.data, segment.parity).expect("the metadata checked the manifest"),
            group: slot.group,
            epoch: slot.epoch,
            exception: segment.exceptions.get(&number).cloned().unwrap_or_default(),
        }
    }

    /// Returns stripe `number` of an uncommitted write, with the locations where its shards were stored.
    pub(crate) fn written(ticket: &WriteTicket, number: u32, written: WrittenStripe) -> Self {
        let WrittenStripe { group, epoch, missing, overrides, .. } = written;
        let exception = StripeException { missing, since: Hlc::ZERO, overrides };
        Self { write_id: ticket.write_id, number, geometry: ticket.geometry, group, epoch, exception }
    }

    /// Returns the indices of the stripe's shards.
    pub(crate) fn indices(&self) -> impl Iterator<Item = u8> + use<> {
        indices(self.geometry.shard_count())
    }

    /// Returns whether the manifest marks the shard as missing.
    pub(crate) fn is_missing(&self, index: u8) -> bool {
        self.exception.missing.contains(&index)
    }

    /// Returns the identity of a shard.
    pub(crate) fn identity(&self, index: u8) -> ShardIdentity {
        ShardIdentity { write_id: self.write_id.0, stripe: self.number, index }
    }

    /// Returns the placement group that currently holds the stripe.
    pub(crate) fn group(&self, table: &Table) -> GroupId {
        let stripe = StripeId { write_id: self.write_id.0, number: self.number };
        table.resolve(stripe, self.group, self.epoch)
    }

    /// Returns whether the manifest places the shard on a disk other than its slot's (a handoff disk).
    pub(crate) fn is_elsewhere(&self, index: u8) -> bool {
        self.exception.overrides.contains_key(&index)
    }

    /// Returns whether both descriptions of a stripe give the same shard locations.
    pub(crate) fn is_where(&self, other: &Self) -> bool {
        (&self.exception, self.group, self.epoch) == (&other.exception, other.group, other.epoch)
    }

    /// Returns whether the manifest records `disk` as the shard's handoff disk.
    pub(crate) fn is_at(&self, index: u8, disk: DiskId) -> bool {
        self.exception.overrides.get(&index) == Some(&disk)
    }

    /// Returns the slot of a shard.
    pub(crate) fn slot(&self, table: &Table, index: u8) -> Option<Slot> {
        table.group(self.group(table))?.slots.get(usize::from(index)).copied()
    }

    /// Returns whether the shard's slot is being rebuilt. The rebuild finds missing shards itself, so they need not be
    /// reported.
    pub(crate) fn is_being_rebuilt(&self, table: &Table, index: u8) -> bool {
        matches!(self.slot(table, index), Some(Slot::Rebuilding(_)))
    }

    /// Returns the disk of a shard's slot.
    pub(crate) fn target(&self, table: &Table, index: u8) -> Option<DiskId> {
        self.slot(table, index)?.write_target()
    }

    /// Returns the disks that may hold a shard, in the order in which to try them.
    pub(crate) fn locations(&self, table: &Table, index: u8) -> Vec<DiskId> {
        let elsewhere = self.exception.overrides.get(&index).copied();
        let at_slot = self.slot(table, index).into_iter().flat_map(Slot::read_sources);
        elsewhere.into_iter().chain(at_slot).collect()
    }
}

fn indices(count: usize) -> impl Iterator<Item = u8> {
    (0..count).map(|index| u8::try_from(index).expect("a stripe has at most 256 shards"))
}

impl Shards {
    /// Creates the shard I/O for `cluster`. Faults that reads detect are sent to `faults`. If that queue is full,
    /// scrubbing and the shard audit find them later.
    pub(crate) fn new(
        env: Env,
        cluster: Arc<Cluster>,
        config: &StoreConfig,
        faults: mpsc::Sender<FaultyStripe>,
    ) -> Self {
        Self {
            env,
            cluster,
            codecs: Mutex::default(),
            reads: Latency::new(0.95, HEDGE_DELAY_MIN),
            appends: Latency::new(0.99, Duration::from_millis(10)),
            cache: ShardCache::new(config.cache_size_max),
            read_hedges: HedgeBudget::default(),
            write_hedges: HedgeBudget::default(),
            timeout: config.shard_timeout,
            faults,
        }
    }

    pub(crate) fn env(&self) -> &Env {
        &self.env
    }

    pub(crate) fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the cached codec of a geometry.
    pub(crate) fn codec(&self, geometry: Geometry) -> Codec {
        self.codecs.lock().entry(geometry).or_insert_with(|| Codec::new(geometry)).clone()
    }

    /// Returns a timer for the timeout of a stripe, which is longer than any working disk needs.
    pub(crate) fn stripe_deadline(&self) -> Timer {
        self.env.clock.sleep(STRIPE_DEADLINE)
    }

    /// Returns a timer for hedging reads: twice the recent 95th percentile latency, within limits.
    pub(crate) fn hedge_delay(&self) -> Timer {
        let delay = (self.reads.quantile() * 2).clamp(HEDGE_DELAY_MIN, HEDGE_DELAY_MAX);
        self.env.clock.sleep(delay)
    }

    /// Returns the read cache.
    pub(crate) fn cache(&self) -> &ShardCache {
        &self.cache
    }

    /// Returns the budget for hedged reads.
    pub(crate) fn read_hedges(&self) -> &HedgeBudget {
        &self.read_hedges
    }

    /// Returns the budget for hedged writes.
    pub(crate) fn write_hedges(&self) -> &HedgeBudget {
        &self.write_hedges
    }

    /// Returns a timer for hedging writes: four times the recent 99th percentile latency, within limits. It is longer
    /// than for reads, because a hedged shard is written twice.
    pub(crate) fn write_hedge_delay(&self) -> Timer {
        let delay = (self.appends.quantile() * 4).min(HEDGE_DELAY_MAX).max(self.timeout * 4);
        self.env.clock.sleep(delay)
    }

    /// Returns a timer for the remaining shards once a write quorum is durable: twice the recent 99th percentile
    /// latency, but at least `timeout`.
    pub(crate) fn straggler_timeout(&self) -> Timer {
        self.env.clock.sleep((self.appends.quantile() * 2).max(self.timeout))
    }

    /// Picks the group of a new stripe by jump hash over the writable groups.
    ///
    /// # Errors
    ///
    /// `DiskFull` or `TooFewDisks` when there is none. `Unavailable` when the table lacks the chosen group.
    pub(crate) fn choose_targets(&self, ticket: &WriteTicket, number: u32) -> Result<ShardTargets> {
        let topology = self.cluster.topology();
        let stripe = StripeId { write_id: ticket.write_id.0, number };
        let (id, _) = topology.choose(stripe).map_err(|reason| match reason {
            NoGroup::DisksFull => Error::DiskFull,
            NoGroup::TooFewDisks => Error::TooFewDisks {
                taking: topology.disks().values().filter(|cluster_disk| cluster_disk.state().takes_shards()).count(),
                needed: topology.table().profile().write_quorum(),
            },
        })?;
        ShardTargets::new(topology.clone(), id, stripe).ok_or_else(|| Error::Unavailable {
            reason: "a placement group is missing from the placement table".to_owned(),
        })
    }

    /// Waits, with a timeout, until this node's topology satisfies `wanted`. Used when another node has a newer table.
    pub(crate) async fn wait_for_topology(&self, wanted: impl Fn(&Topology) -> bool) {
        let mut topologies = self.cluster.subscribe();
        tokio::select! {
            biased;
            // Ignore the error of the topology channel, which closes only when the node stops.
            _ = topologies.wait_for(|topology| wanted(topology)) => {}
            () = self.env.clock.sleep(TABLE_TIMEOUT) => {}
        }
    }

    /// Stores a shard on one disk. Durable on return.
    pub(crate) async fn append(
        &self,
        disk: DiskId,
        shard: Shard,
        destination: Destination,
        effort: Effort,
    ) -> Result<(), AppendFault> {
        let disk = effort.handle(&self.cluster.topology(), disk).ok_or(AppendFault::Unavailable)?.into_owned();
        let started = self.env.clock.monotonic();
        match disk.append(shard, destination).await {
            Ok(()) => {
                self.appends.record(self.env.clock.monotonic().saturating_sub(started));
                Ok(())
            }
            Err(ShardError::Full) => Err(AppendFault::Full),
            Err(ShardError::StaleEpoch { epoch }) => Err(AppendFault::Stale(epoch)),
            Err(error) => {
                // A failed shard write is logged at debug level, because it recurs for every shard. Health monitoring
                // reports the cause once.
                tracing::debug!(%error, "cannot write a shard");
                metrics::counter!("stonecrop_shard_writes_failed_total").increment(1);
                Err(AppendFault::Unavailable)
            }
        }
    }

    /// Reads and verifies a range of a shard, from any of its expected locations.
    pub(crate) async fn read(&self, stripe: &Stripe, index: u8, bytes: Range<usize>) -> Result<Bytes, ShardFault> {
        self.read_with(stripe, index, bytes, Effort::Normal).await
    }

    /// Reads as [`Shards::read`] does, with the given `effort`.
    pub(crate) async fn read_with(
        &self,
        stripe: &Stripe,
        index: u8,
        bytes: Range<usize>,
        effort: Effort,
    ) -> Result<Bytes, ShardFault> {
        let topology = self.cluster.topology();
        match self.read_by(&topology, stripe, index, &bytes, effort).await {
            Err(ShardFault::Absent) => {
                // Check for a newer placement table: the shard may have been moved in the meantime, and deleted from
                // its old disk.
                let newer = self.cluster.topology();
                let moved = newer.table().version() != topology.table().version();
                if moved { self.read_by(&newer, stripe, index, &bytes, effort).await } else { Err(ShardFault::Absent) }
            }
            read => read,
        }
    }

    async fn read_by(
        &self,
        topology: &Topology,
        stripe: &Stripe,
        index: u8,
        bytes: &Range<usize>,
        effort: Effort,
    ) -> Result<Bytes, ShardFault> {
        let mut fault = ShardFault::Unreachable;
        for disk in stripe.locations(topology.table(), index) {
            let Some(disk) = effort.handle(topology, disk) else { continue };
            let started = self.env.clock.monotonic();
            match disk.read(&stripe.identity(index), bytes.start as u64..bytes.end as u64).await {
                Ok(payload) => {
                    self.reads.record(self.env.clock.monotonic().saturating_sub(started));
                    return Ok(payload);
                }
                Err(ShardError::NotFound) if fault == ShardFault::Unreachable => fault = ShardFault::Absent,
                Err(ShardError::Corrupt) => fault = ShardFault::Corrupt,
                Err(_) => {}
            }
        }
        Err(fault)
    }

    /// Searches all disks of the cluster for a whole shard, regardless of its expected locations. This is expensive,
    /// and meant for stripes that would otherwise be lost.
    pub(crate) async fn read_anywhere(&self, stripe: &Stripe, index: u8, size: usize) -> Option<Bytes> {
        let topology = self.cluster.topology();
        for disk in topology.disks().values().filter_map(|cluster_disk| cluster_disk.disk()) {
            if let Ok(payload) = disk.read(&stripe.identity(index), 0..size as u64).await {
                CoveragePoint::FoundElsewhere.note();
                return Some(payload);
            }
        }
        None
    }

    /// Reads a whole shard from its slot's disk only.
    pub(crate) async fn read_at_slot(&self, stripe: &Stripe, index: u8, size: usize) -> Result<Bytes, ShardFault> {
        let disk = self.disk_at_slot(stripe, index).ok_or(ShardFault::Unreachable)?;
        match disk.read(&stripe.identity(index), 0..size as u64).await {
            Ok(payload) => Ok(payload),
            Err(ShardError::NotFound) => Err(ShardFault::Absent),
            Err(ShardError::Corrupt) => Err(ShardFault::Corrupt),
            Err(_) => Err(ShardFault::Unreachable),
        }
    }

    /// Returns whether the disk of a shard's slot is writable.
    pub(crate) fn can_write_at_slot(&self, stripe: &Stripe, index: u8) -> bool {
        let topology = self.cluster.topology();
        stripe.target(topology.table(), index).is_some_and(|disk| topology.is_writable(disk))
    }

    /// Stores a rebuilt shard on its slot's disk. Durable on return.
    pub(crate) async fn place(
        &self,
        stripe: &Stripe,
        framed: FramedShard,
        intent_epoch: IntentEpoch,
    ) -> Result<(), AppendFault> {
        let topology = self.cluster.topology();
        let target = stripe.target(topology.table(), framed.identity().index);
        let disk = target.and_then(|disk| topology.disk(disk)).ok_or(AppendFault::Unavailable)?;
        let id = stripe.group(topology.table());
        let epoch = topology.table().group(id).map_or(stripe.epoch, |group| group.epoch);
        let shard = Shard { framed, group: id.0, epoch: epoch.0, intent_epoch: intent_epoch.0 };
        disk.append(shard, Destination::Slot).await.map_err(|error| match error {
            ShardError::Full => AppendFault::Full,
            _ => AppendFault::Unavailable,
        })
    }

    fn disk_at_slot(&self, stripe: &Stripe, index: u8) -> Option<DiskHandle> {
        let topology = self.cluster.topology();
        topology.disk(stripe.target(topology.table(), index)?).cloned()
    }

    /// Returns the shared stripe parameters for a write that starts now.
    pub(crate) fn ticket(&self, write: &ActiveWrite) -> WriteTicket {
        let profile = self.cluster.topology().table().profile();
        WriteTicket {
            write_id: write.write_id(),
            intent_epoch: write.intent_epoch(),
            geometry: Geometry::new(profile.data(), profile.parity()).expect("an erasure profile is a valid geometry"),
            quorum: profile.write_quorum(),
        }
    }

    /// Queues for repair the corrupt shards that a read found, and the missing ones that were not already known.
    pub(crate) fn report_faults(&self, stripe: &Stripe, faults: &[(u8, ShardFault)]) {
        let topology = self.cluster.topology();
        let new = faults.iter().filter(|(index, fault)| {
            let known = stripe.is_missing(*index) || stripe.is_being_rebuilt(topology.table(), *index);
            *fault == ShardFault::Corrupt || (*fault == ShardFault::Absent && !known)
        });
        let indices: BTreeSet<u8> = new.map(|(index, _)| *index).collect();
        if indices.is_empty() {
            return;
        }
        metrics::counter!("stonecrop_faulty_shards_read_total").increment(indices.len() as u64);
        let faulty = FaultyStripe { write_id: stripe.write_id, number: stripe.number, indices };
        if self.faults.try_send(faulty).is_err() {
            metrics::counter!("stonecrop_heal_requests_dropped_total").increment(1);
        }
    }
}
