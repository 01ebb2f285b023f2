//! Reads and writes the shards of a stripe on the disks that hold them.

mod charge;
mod choice;
mod own_groups;
mod repair_reads;
mod stripe;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cluster::{Cluster, Destination, DiskHandle, LocalMetadata, NoGroup, ShardError, Topology};
use disk::Shard;
use env::{CoveragePoint, Env};
use erasure::{BlockHash, Codec, FramedShard, Geometry};
use meta::level;
use meta::record::{IntentEpoch, WriteId};
use parking_lot::Mutex;
use placement::{DiskId, Epoch, GroupId, PoolId, StripeId};
use tokio::sync::mpsc;

pub(crate) use self::charge::ShardIo;
use self::repair_reads::RepairReads;
pub(crate) use self::stripe::Stripe;
use crate::active::ActiveWrite;
use crate::error::{Error, Result};
use crate::hedge::HedgeBudget;
use crate::latency::{Latencies, Ranking};
use crate::read::shard_cache::ShardCache;
use crate::store::StoreConfig;
use crate::write::shard_targets::ShardTargets;
use crate::write::shard_unit::HardDisks;

/// Minimum hedge delay for reads. Scheduler noise would trigger a shorter one.
const HEDGE_DELAY_MIN: Duration = Duration::from_millis(20);

/// Maximum adaptive hedge delay, regardless of recent latencies.
const HEDGE_DELAY_MAX: Duration = Duration::from_secs(1);

/// Timeout for reading or writing one stripe.
const STRIPE_DEADLINE: Duration = Duration::from_secs(30);

/// Timeout for this node to receive a placement table that another node already has.
const TABLE_TIMEOUT: Duration = Duration::from_secs(2);

/// A repair read waits for its turn at a disk for this multiple of the shard timeout: 4 seconds by default.
const REPAIR_TURN_TIMEOUT_FACTOR: u32 = 80;

/// A future that resolves after a delay.
pub(crate) type Timer = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The parameters that all stripes of one write share.
#[derive(Clone, Debug)]
pub(crate) struct WriteTicket {
    pub(crate) write_id: WriteId,
    pub(crate) intent_epoch: IntentEpoch,
    pub(crate) pool: PoolId,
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
    /// As `Normal`, for a read that waits for its turn among the repair reads of its disk.
    Repair,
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
    reads: Latencies,
    appends: Latencies,
    hard_disks: HardDisks,
    repair_reads: RepairReads,
    own_groups: Mutex<own_groups::OwnGroups>,
    client_calls: AtomicU64,
    cache: ShardCache,
    read_hedges: HedgeBudget,
    write_hedges: HedgeBudget,
    timeout: Duration,
    faults: mpsc::Sender<FaultyStripe>,
}

fn no_table(pool: PoolId) -> Error {
    Error::Unavailable { reason: format!("this node has no placement table for pool {pool}") }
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
        // The last quarter of the budget buffers slow uploads, which do not use the pool.
        env.buffers.raise_limit(config.memory_size_max / 4 * 3);
        Self {
            reads: Latencies::new(env.clone(), config.shard_timeout / 2),
            appends: Latencies::new(env.clone(), config.shard_timeout / 2),
            hard_disks: config.hard_disks,
            repair_reads: RepairReads::new(env.clock.clone(), config.shard_timeout * REPAIR_TURN_TIMEOUT_FACTOR),
            client_calls: AtomicU64::new(0),
            env,
            cluster,
            codecs: Mutex::default(),
            own_groups: Mutex::default(),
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

    /// Returns the hash function for the block checksums of new shards.
    pub(crate) fn block_hash(&self) -> BlockHash {
        let is_known_to_all = level::XXH3_BLOCKS <= self.cluster.consensus().newest().view.level();
        if is_known_to_all { BlockHash::Xxh3 } else { BlockHash::Blake3 }
    }

    /// Returns a timer for the timeout of a stripe, which is longer than any working disk needs.
    pub(crate) fn stripe_deadline(&self) -> Timer {
        self.env.clock.sleep(STRIPE_DEADLINE)
    }

    /// Returns a timer for hedging the reads of a stripe: twice their tail latency, within limits.
    pub(crate) fn hedge_delay(&self, ranking: &Ranking) -> Timer {
        self.env.clock.sleep((ranking.patience() * 2).clamp(HEDGE_DELAY_MIN, HEDGE_DELAY_MAX))
    }

    /// Returns the latencies of reads and of appends.
    pub(crate) fn latencies(&self) -> [&Latencies; 2] {
        [&self.reads, &self.appends]
    }

    /// Returns the number of shard reads and appends so far, without those of repair.
    pub(crate) fn client_call_count(&self) -> u64 {
        self.client_calls.load(Ordering::Relaxed)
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

    /// Returns a timer for hedging writes: four times their tail latency, within limits. It is longer than for reads,
    /// because a hedged shard is written twice.
    pub(crate) fn write_hedge_delay(&self, ranking: &Ranking) -> Timer {
        self.env.clock.sleep((ranking.patience() * 4).min(HEDGE_DELAY_MAX).max(self.timeout * 4))
    }

    /// Returns a timer for the remaining shards once a write quorum is durable: twice their tail latency, but at least
    /// `timeout`. The upper limit keeps a past pause of all disks from delaying later writes.
    pub(crate) fn straggler_timeout(&self, ranking: &Ranking) -> Timer {
        let timeout_max = ranking.limit().max(HEDGE_DELAY_MAX);
        self.env.clock.sleep((ranking.patience() * 2).min(timeout_max).max(self.timeout))
    }

    /// Picks the group of a new stripe by jump hash over the writable groups of the write's pool.
    ///
    /// # Errors
    ///
    /// `DiskFull` or `TooFewDisks` when there is none. `Unavailable` when the pool was dropped.
    pub(crate) fn choose_targets(&self, ticket: &WriteTicket, number: u32) -> Result<ShardTargets> {
        if LocalMetadata::of(&self.cluster).is_read_only() {
            // No commit can follow, and the shards might be kept in memory.
            return Err(meta::Error::Unavailable.into());
        }
        let (topology, stripe) = (self.cluster.topology(), StripeId { write_id: ticket.write_id.0, number });
        let chosen = topology.choose(ticket.pool, stripe).map(|(group, _)| group);
        let group = chosen.map_err(|reason| no_group(&topology, ticket.pool, reason, ticket.quorum))?;
        targets_in(topology, group, stripe)
    }

    /// Like [`Shards::choose_targets`], but picks only among the groups in which every slot accepts shards
    /// for `destination`.
    pub(crate) fn choose_complete_targets(
        &self,
        ticket: &WriteTicket,
        number: u32,
        destination: Destination,
    ) -> Result<ShardTargets> {
        let (topology, stripe) = (self.cluster.topology(), StripeId { write_id: ticket.write_id.0, number });
        let chosen = match destination {
            Destination::SlotInReserve | Destination::SlotInCollectionSpace => {
                topology.choose_complete_or_full(ticket.pool, stripe)
            }
            Destination::Slot | Destination::Substitute => topology.choose_complete(ticket.pool, stripe),
        };
        let chosen = chosen.map(|(group, _)| group);
        let group = chosen.map_err(|reason| no_group(&topology, ticket.pool, reason, ticket.geometry.shard_count()))?;
        targets_in(topology, group, stripe)
    }

    /// Waits, with a timeout, until this node's topology is as new as the opening of `pool`. The topology is published
    /// shortly after the metadata has changed, so a manifest can name a pool whose table has not arrived.
    pub(crate) async fn wait_for_pool(&self, pool: PoolId) {
        let has_arrived = |topology: &Topology| pool < topology.classes().next_pool;
        if pool != PoolId::FIRST && !has_arrived(&self.cluster.topology()) {
            Box::pin(self.wait_for_topology(has_arrived)).await;
        }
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
        let topology = self.cluster.topology();
        let handle = effort.handle(&topology, disk).ok_or(AppendFault::Unavailable)?;
        self.client_calls.fetch_add(1, Ordering::Relaxed);
        match self.append_measured(disk, &handle, shard, destination).await {
            Ok(()) => Ok(()),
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
                let version = |topology: &Topology| topology.table_of(stripe.pool()).map(|table| table.version());
                let moved = version(&newer) != version(&topology);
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
        for disk in stripe.locations(topology, index) {
            let Some(handle) = effort.handle(topology, disk) else { continue };
            let identity = stripe.identity(index);
            let read = || self.reads.measure(disk, handle.read(&identity, bytes.start as u64..bytes.end as u64));
            let result = if effort == Effort::Repair {
                // The box keeps the futures of client reads small.
                Box::pin(self.repair_reads.in_turn(disk, bytes.len(), read())).await
            } else {
                self.client_calls.fetch_add(1, Ordering::Relaxed);
                read().await
            };
            match result {
                Ok(payload) => return Ok(payload),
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
        for disk in topology.possible_holders().filter_map(|(_, cluster_disk)| cluster_disk.disk()) {
            if let Ok(payload) = disk.read(&stripe.identity(index), 0..size as u64).await {
                CoveragePoint::FoundElsewhere.note();
                return Some(payload);
            }
        }
        None
    }

    /// Reads a whole shard from its slot's disk only, as a repair read.
    pub(crate) async fn read_at_slot(&self, stripe: &Stripe, index: u8, size: usize) -> Result<Bytes, ShardFault> {
        let (id, disk) = self.disk_at_slot(stripe, index).ok_or(ShardFault::Unreachable)?;
        match self.repair_reads.in_turn(id, size, disk.read(&stripe.identity(index), 0..size as u64)).await {
            Ok(payload) => Ok(payload),
            Err(ShardError::NotFound) => Err(ShardFault::Absent),
            Err(ShardError::Corrupt) => Err(ShardFault::Corrupt),
            Err(_) => Err(ShardFault::Unreachable),
        }
    }

    /// Returns whether the disk of a shard's slot is writable.
    pub(crate) fn can_write_at_slot(&self, stripe: &Stripe, index: u8) -> bool {
        let topology = self.cluster.topology();
        stripe.target(&topology, index).is_some_and(|disk| topology.is_writable(disk))
    }

    /// Stores a rebuilt shard on its slot's disk. Durable on return.
    pub(crate) async fn place(
        &self,
        stripe: &Stripe,
        framed: FramedShard,
        intent_epoch: IntentEpoch,
    ) -> Result<(), AppendFault> {
        let topology = self.cluster.topology();
        let target = stripe.target(&topology, framed.identity().index);
        let disk = target.and_then(|disk| topology.disk(disk)).ok_or(AppendFault::Unavailable)?;
        let id = stripe.group(&topology);
        let epoch = topology.group(id).map_or(stripe.epoch, |group| group.epoch);
        let shard = Shard { framed, group: id.0, epoch: epoch.0, intent_epoch: intent_epoch.0 };
        disk.append(shard, Destination::Slot).await.map_err(|error| match error {
            ShardError::Full => AppendFault::Full,
            _ => AppendFault::Unavailable,
        })
    }

    fn disk_at_slot(&self, stripe: &Stripe, index: u8) -> Option<(DiskId, DiskHandle)> {
        let topology = self.cluster.topology();
        let id = stripe.target(&topology, index)?;
        Some((id, topology.disk(id)?.clone()))
    }

    /// Returns the shared stripe parameters for a write to `pool` that starts now.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the pool was dropped, or its table has not arrived ([`Shards::wait_for_pool`]).
    pub(crate) fn ticket(&self, write: &ActiveWrite, pool: PoolId) -> Result<WriteTicket> {
        let profile = self.cluster.topology().table_of(pool).ok_or_else(|| no_table(pool))?.profile();
        Ok(WriteTicket {
            write_id: write.write_id(),
            intent_epoch: write.intent_epoch(),
            pool,
            geometry: Geometry::new(profile.data(), profile.parity()).expect("an erasure profile is a valid geometry"),
            quorum: profile.write_quorum(),
        })
    }

    /// Queues for repair the corrupt shards that a read found, and the missing ones that were not already known.
    pub(crate) fn report_faults(&self, stripe: &Stripe, faults: &[(u8, ShardFault)]) {
        let topology = self.cluster.topology();
        let new = faults.iter().filter(|(index, fault)| {
            let known = stripe.is_missing(*index) || stripe.is_being_rebuilt(&topology, *index);
            *fault == ShardFault::Corrupt || (*fault == ShardFault::Absent && !known)
        });
        let indices: BTreeSet<u8> = new.map(|(index, _)| *index).collect();
        if indices.is_empty() {
            return;
        }
        let faulty = FaultyStripe { write_id: stripe.write_id, number: stripe.number, indices };
        if self.faults.try_send(faulty).is_err() {
            metrics::counter!("stonecrop_heal_requests_dropped_total").increment(1);
        }
    }
}

fn targets_in(topology: Arc<Topology>, group: GroupId, stripe: StripeId) -> Result<ShardTargets> {
    ShardTargets::new(topology, group, stripe).ok_or_else(|| Error::Unavailable {
        reason: "a placement group is missing from the placement table".to_owned(),
    })
}

/// Returns the error for a stripe that needs `needed` disks and finds no placement group in `pool`.
fn no_group(topology: &Topology, pool: PoolId, reason: NoGroup, needed: usize) -> Error {
    let is_taking = |disk: &&DiskId| topology.is_writable(**disk) && topology.accepts(pool, **disk);
    match reason {
        NoGroup::DisksFull => Error::DiskFull,
        NoGroup::TooFewDisks => {
            Error::TooFewDisks { taking: topology.disks().keys().filter(is_taking).count(), needed }
        }
        NoGroup::NoPool => no_table(pool),
    }
}
