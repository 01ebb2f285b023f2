//! Writes the shards of one stripe in parallel until a write quorum is durable, with handoff for failed or slow disks.

use std::collections::{BTreeMap, BTreeSet};

use cluster::{Destination, Topology};
use env::{Bug, CoveragePoint};
use erasure::FramedShard;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use placement::{DiskId, Epoch, GroupId};

use crate::error::{Error, Result};
use crate::latency::Ranking;
use crate::shards::{AppendFault, Effort, Shards, WriteTicket};
use crate::write::shard_targets::ShardTargets;
use crate::write::stripe_data::DataShards;
use crate::write::stripe_encoder::FramedStripe;

/// Maximum number of attempts to write a stripe. A write is retried when the placement changes, and once as a last
/// resort on nodes that appear unreachable.
pub(crate) const ATTEMPTS_MAX: usize = 5;

/// Where the shards of a stripe were stored.
#[derive(Clone, Debug)]
pub(crate) struct WrittenStripe {
    pub(crate) group: GroupId,
    pub(crate) epoch: Epoch,
    /// The indices of the stripe's shards that did not become durable in time.
    pub(crate) missing: BTreeSet<u8>,
    /// Shards that were stored on a handoff disk.
    pub(crate) overrides: BTreeMap<u8, DiskId>,
    /// The disk of each slot in the placement group when the stripe was written.
    pub(crate) holders: Vec<Option<DiskId>>,
    /// The number of bytes in the data shards, without the padding.
    pub(crate) stored_size: u32,
}

impl WrittenStripe {
    /// Returns whether every shard of the stripe is on its assigned disk, with none missing or handed off.
    pub(crate) fn is_regular(&self) -> bool {
        self.missing.is_empty() && self.overrides.is_empty()
    }
}

/// Encodes stripe `number` of a write and stores its shards. `data` is called off the reactor, and returns the stripe's
/// bytes.
///
/// On return at least `k + ⌈m/2⌉` shards are durable on distinct disks (I4).
///
/// # Errors
///
/// `DiskFull` if the quorum was missed for lack of space, otherwise `Unavailable`. Some shards may have been stored.
pub(crate) async fn write_stripe(
    shards: &Shards,
    ticket: &WriteTicket,
    number: u32,
    data: impl FnOnce() -> DataShards + Send + 'static,
) -> Result<WrittenStripe> {
    let mut targets = shards.choose_targets(ticket, number)?;
    let framed = FramedStripe::encode(shards, ticket, number, data).await?;
    let mut effort = Effort::Normal;
    for _ in 0..ATTEMPTS_MAX {
        match StripeWrite::new(shards, ticket, targets, &framed, effort).run().await? {
            Attempt::Written(written) => return Ok(written),
            Attempt::Stale(version) => wait_for_table(shards, ticket, version).await,
            Attempt::Unreachable => effort = Effort::LastResort,
        }
        targets = shards.choose_targets(ticket, number)?;
    }
    Err(Error::Unavailable { reason: "data placement changed repeatedly during the write".to_owned() })
}

/// Waits, with a timeout, until this node has at least `version` of the placement table of the write's pool.
pub(crate) async fn wait_for_table(shards: &Shards, ticket: &WriteTicket, version: Epoch) {
    let has_version = |topology: &Topology| topology.table_of(ticket.pool).is_some_and(|it| version <= it.version());
    shards.wait_for_topology(has_version).await;
}

/// The outcome of writing one shard.
enum ShardOutcome {
    Durable(DiskId),
    Failed(AppendFault),
}

/// A shard index, the disk that the shard was sent to, and that disk's response.
type Appended = (u8, DiskId, Result<(), AppendFault>);

/// The outcome of one attempt to write a stripe.
enum Attempt {
    Written(WrittenStripe),
    /// The placement has changed. The stripe must be written again with the placement table of this version.
    Stale(Epoch),
    /// The write quorum was missed, and some nodes were unreachable without being down. The write must be retried as a
    /// last resort that bypasses their circuit breakers.
    Unreachable,
}

struct StripeWrite<'a> {
    shards: &'a Shards,
    ticket: &'a WriteTicket,
    targets: ShardTargets,
    framed: &'a [FramedShard],
    stored_size: u32,
    pending: FuturesUnordered<BoxFuture<'a, Appended>>,
    /// The shard appends in flight, by shard index and disk. A shard that was hedged to a handoff disk has more than
    /// one.
    running: BTreeSet<(u8, DiskId)>,
    /// Slow disks whose shards were also sent to handoff disks (hedged).
    slow: BTreeSet<DiskId>,
    /// Shards whose disk is slow or has failed, and for which no handoff disk was available.
    unplaced: BTreeSet<u8>,
    settled: BTreeMap<u8, ShardOutcome>,
    /// The newest placement table version that a disk reported when it rejected a shard.
    stale: Option<Epoch>,
    /// Disks that returned [`AppendFault::Unavailable`].
    unavailable: Vec<DiskId>,
    effort: Effort,
}

impl<'a> StripeWrite<'a> {
    fn new(
        shards: &'a Shards,
        ticket: &'a WriteTicket,
        targets: ShardTargets,
        stripe: &'a FramedStripe,
        effort: Effort,
    ) -> Self {
        Self {
            shards,
            ticket,
            targets,
            framed: &stripe.shards,
            stored_size: stripe.stored_size,
            pending: FuturesUnordered::new(),
            running: BTreeSet::new(),
            slow: BTreeSet::new(),
            unplaced: BTreeSet::new(),
            settled: BTreeMap::new(),
            stale: None,
            unavailable: Vec::new(),
            effort,
        }
    }

    async fn run(mut self) -> Result<Attempt> {
        let quorum = self.ticket.quorum;
        self.shards.write_hedges().earn(self.framed.len());
        for index in self.targets.indices() {
            match self.targets.write_target(index) {
                Some(disk) => self.start(index, disk, Destination::Slot),
                None => self.substitute(index, None, AppendFault::Unavailable),
            }
        }
        if Bug::WritesUnawaited.is_injected() {
            return Ok(Attempt::Written(WrittenStripe { missing: BTreeSet::new(), ..self.written() }));
        }
        let mut deadline = self.shards.stripe_deadline();
        let ranking = self.shards.rank_appends(self.targets.group, quorum);
        let mut hedge = self.shards.write_hedge_delay(&ranking);
        while self.durable() < quorum {
            if let Some(version) = self.stale {
                return Ok(Attempt::Stale(version));
            }
            self.retry_unplaced();
            tokio::select! {
                biased;
                appended = self.pending.next() => match appended {
                    Some(appended) => self.settle(appended),
                    None if self.has_last_resort() => return Ok(Attempt::Unreachable),
                    None => return Err(self.failure()),
                },
                () = &mut hedge => {
                    self.hedge();
                    hedge = self.shards.write_hedge_delay(&ranking);
                }
                () = &mut deadline => return Err(self.failure()),
            }
        }
        let mut straggling = self.shards.straggler_timeout(&ranking);
        while self.settled.len() < self.framed.len() && self.stale.is_none() {
            if self.awaits_only_slow_disks(&ranking) {
                straggling = Box::pin(std::future::ready(()));
            }
            tokio::select! {
                biased;
                Some(appended) = self.pending.next() => self.settle(appended),
                () = &mut straggling => break,
            }
        }
        Ok(self.stale.map_or_else(|| Attempt::Written(self.written()), Attempt::Stale))
    }

    fn start(&mut self, index: u8, disk: DiskId, destination: Destination) {
        let shard = self.targets.shard(self.ticket, self.framed[usize::from(index)].clone());
        let (shards, effort) = (self.shards, self.effort);
        self.running.insert((index, disk));
        self.pending.push(Box::pin(async move {
            let result = shards.append(disk, shard, destination, effort).await;
            (index, disk, result)
        }));
    }

    fn settle(&mut self, (index, disk, result): Appended) {
        self.running.remove(&(index, disk));
        if result == Err(AppendFault::Unavailable) {
            self.unavailable.push(disk);
        }
        match result {
            Ok(()) => self.note_durable(index, disk),
            Err(AppendFault::Stale(version)) => self.stale = self.stale.max(Some(version)),
            Err(_) if self.is_durable(index) || self.is_running(index) => {}
            Err(fault) => {
                // A slow disk was already counted as failed when its shard was hedged, so it is not counted again.
                let failed = (!self.slow.contains(&disk)).then_some(disk);
                self.substitute(index, failed, fault);
            }
        }
    }

    /// Records a durable shard. If two disks have stored it, the slot's disk is preferred. The other copy is garbage,
    /// and its disk can take another shard.
    fn note_durable(&mut self, index: u8, disk: DiskId) {
        self.unplaced.remove(&index);
        if self.slow.remove(&disk) {
            self.targets.note_recovered(disk);
        }
        let mut named = disk;
        if let Some(&ShardOutcome::Durable(first)) = self.settled.get(&index) {
            let spare;
            (named, spare) = if self.targets.write_target(index) == Some(disk) { (disk, first) } else { (first, disk) };
            self.targets.give_back(spare);
        }
        self.settled.insert(index, ShardOutcome::Durable(named));
    }

    /// Sends late shards to handoff disks as well, if there are any and the hedge budget allows it. Otherwise a hung
    /// node would delay the write until its calls time out.
    fn hedge(&mut self) {
        let late = self.running.iter().filter(|(index, disk)| !self.is_durable(*index) && !self.slow.contains(disk));
        let late: Vec<(u8, DiskId)> = late.copied().collect();
        if late.is_empty() {
            return;
        }
        if !self.shards.write_hedges().spend(late.len()) {
            metrics::counter!("stonecrop_write_hedges_denied_total").increment(1);
            return;
        }
        CoveragePoint::WriteHedged.note();
        metrics::counter!("stonecrop_hedged_writes_total").increment(1);
        for (index, disk) in late {
            self.slow.insert(disk);
            self.start_elsewhere(index, Some(disk));
        }
    }

    /// Sends a shard to a handoff disk in place of `failed`. If there is none, the shard stays missing.
    fn substitute(&mut self, index: u8, failed: Option<DiskId>, fault: AppendFault) {
        if self.start_elsewhere(index, failed) {
            CoveragePoint::Substituted.note();
        } else {
            self.settled.insert(index, ShardOutcome::Failed(fault));
        }
    }

    /// Retries the shards that found no handoff disk, on the handoff disks that have become free. When all disks are
    /// late at once, the first shards take the handoff disks, and they may not be the shards whose disks hang.
    fn retry_unplaced(&mut self) {
        for index in std::mem::take(&mut self.unplaced) {
            self.start_elsewhere(index, None);
        }
    }

    /// Starts to append a shard on a handoff disk. Returns `false` if no such disk is available.
    fn start_elsewhere(&mut self, index: u8, failed: Option<DiskId>) -> bool {
        let Some(disk) = self.targets.take_substitute(failed) else {
            self.unplaced.insert(index);
            return false;
        };
        self.start(index, disk, Destination::Substitute);
        true
    }

    /// Returns whether an attempt with [`Effort::LastResort`] could reach a disk that this attempt did not.
    fn has_last_resort(&self) -> bool {
        let topology = self.shards.cluster().topology();
        self.effort == Effort::Normal && self.unavailable.iter().any(|disk| topology.last_resort(*disk).is_some())
    }

    /// Returns whether all outstanding shards are on their way to disks that would miss the straggler timeout anyway.
    fn awaits_only_slow_disks(&self, ranking: &Ranking) -> bool {
        let mut outstanding = self.running.iter().filter(|(index, _)| !self.is_durable(*index));
        outstanding.all(|(index, disk)| ranking.is_slow(*index) && self.targets.write_target(*index) == Some(*disk))
    }

    fn is_running(&self, index: u8) -> bool {
        self.running.range((index, DiskId(0))..).next().is_some_and(|(running, _)| *running == index)
    }

    fn is_durable(&self, index: u8) -> bool {
        matches!(self.settled.get(&index), Some(ShardOutcome::Durable(_)))
    }

    fn durable(&self) -> usize {
        self.settled.values().filter(|settled| matches!(settled, ShardOutcome::Durable(_))).count()
    }

    fn written(self) -> WrittenStripe {
        let mut missing: BTreeSet<u8> = self.targets.indices().collect();
        let mut overrides = BTreeMap::new();
        for (index, settled) in self.settled {
            let ShardOutcome::Durable(disk) = settled else { continue };
            missing.remove(&index);
            if self.targets.write_target(index) != Some(disk) {
                overrides.insert(index, disk);
            }
        }
        let (group, epoch) = (self.targets.group, self.targets.epoch);
        WrittenStripe {
            group,
            epoch,
            missing,
            overrides,
            holders: self.targets.holders(),
            stored_size: self.stored_size,
        }
    }

    fn failure(&self) -> Error {
        let full = |settled: &ShardOutcome| matches!(settled, ShardOutcome::Failed(AppendFault::Full));
        let full_count = self.settled.values().filter(|settled| full(settled)).count();
        let topology = self.shards.cluster().topology();
        let is_missing = |disk: &DiskId| {
            self.unavailable.contains(disk) || topology.disks().get(disk).is_none_or(|disk| !disk.is_responsive())
        };
        let missing_count = self.targets.holders().into_iter().flatten().filter(is_missing).count();
        // If the return of the missing disks would be enough, the client should retry instead of deleting data.
        if self.durable() + missing_count < self.ticket.quorum && self.ticket.quorum <= self.durable() + full_count {
            return Error::DiskFull;
        }
        let reason = format!(
            "{} of {} shards were written, but the write quorum is {}",
            self.durable(),
            self.framed.len(),
            self.ticket.quorum
        );
        Error::Unavailable { reason }
    }
}
