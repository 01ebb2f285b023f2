//! [`Cluster`]: the handle of a running node.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use env::{Clock, Env, UnixMillis};
use futures_util::future::BoxFuture;
use jobs::{Group, Jobs};
use meta::{Consensus, View, query};
use meta_engine::MetaEngine;
use parking_lot::Mutex;
use placement::{Epoch, GroupId, Move, Plan, PoolId, Slot, Table};
use tokio::sync::watch;

use crate::config::ClusterConfig;
use crate::disks::additions::Additions;
use crate::disks::monitor::DiskHook;
use crate::disks::opening::close_disks;
use crate::disks::wipe::Outcomes;
use crate::documents;
use crate::error::{Error, Result};
use crate::health::Health;
use crate::health::availability::AvailabilityTracker;
use crate::health::speed::SpeedMeter;
use crate::health::stored_bytes::StoredBytesCounter;
use crate::links::Links;
use crate::membership::join::create_token;
use crate::membership::nodes::Agreed;
use crate::metadata_access::{LocalCopy, MetadataAccess};
use crate::node_queries::NodeQueries;
use crate::paused_work::PausedWork;
use crate::raft::QuorumWait;
use crate::read_watermark::ReadWatermarks;
use crate::remote_metadata::HistoryKeeper;
use crate::shards::ServedShards;
use crate::space::Compactions;
use crate::start;
use crate::tables::TableKeeper;
use crate::timekeeping::MovedClock;
use crate::topology::{Publisher, Topology};
use crate::witness::Gain;

/// The state of a slot when a shard audit observed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlotSeen {
    /// The group.
    pub group: GroupId,
    /// The slot's position, which is the shard index.
    pub index: u8,
    /// The observed state.
    pub slot: Slot,
    /// The epoch of the placement group when the shard audit observed the slot.
    pub epoch: Epoch,
}

/// A running node: its disks, the consensus on the metadata, and the placement tables.
pub struct Cluster {
    pub(crate) cluster_id: u128,
    pub(crate) role: crate::Role,
    pub(crate) consensus: Arc<MetadataAccess>,
    pub(crate) publisher: Arc<Publisher>,
    pub(crate) served_shards: Arc<ServedShards>,
    pub(crate) tables: Arc<TableKeeper>,
    pub(crate) read_watermarks: Arc<ReadWatermarks>,
    pub(crate) links: Arc<Links>,
    pub(crate) additions: Arc<Additions>,
    pub(crate) disk_hook: Arc<Mutex<Option<DiskHook>>>,
    pub(crate) node_queries: NodeQueries,
    pub(crate) compactions: Compactions,
    pub(crate) erasures: Arc<Outcomes>,
    pub(crate) speed_meter: Arc<SpeedMeter>,
    pub(crate) paused: watch::Sender<PausedWork>,
    pub(crate) availability_tracker: AvailabilityTracker,
    pub(crate) stored_bytes: StoredBytesCounter,
    pub(crate) leaving: watch::Sender<bool>,
    pub(crate) env: Env,
    pub(crate) mirror_count: usize,
    pub(crate) has_redundant_volumes: bool,
    /// Whether the node was started with an erasure code.
    pub(crate) is_code_given: bool,
    /// The number of machines that this node was told to form a cluster with, including itself.
    pub(crate) listed_count: usize,
    pub(crate) log_segment_bytes: u64,
    pub(crate) has_new_disks: bool,
    pub(crate) is_new: bool,
    pub(crate) stopping: watch::Sender<bool>,
    pub(crate) tasks: Group,
}

impl Cluster {
    /// Starts the node on its storage directories. Creates or joins a cluster if all of them are blank.
    ///
    /// Missing or unreadable directories leave the node degraded, provided that another one has the metadata. An empty
    /// directory in place of a disk becomes its replacement. One at a new path becomes an additional disk. On return,
    /// every acknowledged change is visible.
    ///
    /// # Errors
    ///
    /// An [`Error`](crate::Error) that tells the operator what to do.
    // The future is boxed, like other large futures at crate boundaries. The compiler generates a future's code where
    // it is polled, so every crate that opens a cluster would otherwise compile all of it again.
    pub fn open(env: &Env, config: ClusterConfig) -> BoxFuture<'_, Result<Self>> {
        Box::pin(start::start(env, config))
    }

    /// Returns the cluster ID, which was chosen when the cluster was created.
    pub fn id(&self) -> u128 {
        self.cluster_id
    }

    /// Creates a join token that is valid for `valid_for`. The token is a secret and must not be logged. Durable on
    /// return.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta); [`Error::NotJoinable`](crate::Error::NotJoinable) for a node without an
    /// address.
    pub async fn create_join_token(&self, valid_for: Duration) -> Result<String> {
        let env = Env { clock: self.clock(), ..self.env.clone() };
        let token = create_token(&env, self.cluster_id, &self.consensus(), valid_for, self.confirmed_time()).await?;
        Ok(token.to_string())
    }

    /// Returns the cluster-wide value `name`. If it is not set yet, it is first set to `proposal`. Durable on return.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub async fn agree(&self, name: &str, proposal: Option<Vec<u8>>) -> Result<Option<Vec<u8>>> {
        let name = format!("agreed/{name}");
        documents::change(&self.consensus(), &name, |agreed: &mut Agreed| {
            if agreed.0.is_none() {
                agreed.0.clone_from(&proposal);
            }
            Ok(agreed.0.clone())
        })
        .await
    }

    /// Replaces the cluster-wide value `name`. Durable on return.
    ///
    /// # Errors
    ///
    /// As [`Cluster::agree`].
    pub async fn set_agreed(&self, name: &str, value: Vec<u8>) -> Result<()> {
        documents::change(&self.consensus(), &format!("agreed/{name}"), |agreed: &mut Agreed| {
            agreed.0 = Some(value.clone());
            Ok(())
        })
        .await
    }

    /// Calls `hook` with the directory of each disk of this node that enters service from now on. The disk is already
    /// listed by [`Cluster::health`] then. A disk for which the hook fails is taken out of service. The hook may block.
    pub fn on_disk_entering_service(&self, hook: DiskHook) {
        *self.disk_hook.lock() = Some(hook);
    }

    /// Returns the interface for reading and changing metadata. The views of a storage node have only the cluster
    /// state, and fail for any other record.
    pub fn consensus(&self) -> Arc<dyn Consensus> {
        match self.consensus.local() {
            Some(local) => local.raft.clone(),
            None => self.consensus.clone(),
        }
    }

    /// Returns whether this node expects that commands can be committed, and that this takes a call to another voter.
    pub fn commits_through_others(&self) -> bool {
        let node = self.node().0;
        let has_other_voters =
            self.consensus.raft().metrics().borrow().membership_config.voter_ids().any(|voter| voter != node);
        has_other_voters && self.consensus.can_commit()
    }

    /// Makes reads and proposals on this node wait for a quorum instead of failing, until the guard is dropped.
    /// Intended for startup work. Returns `None` for a standalone node.
    pub fn suspend_timeouts(&self) -> Option<QuorumWait> {
        self.links.server().map(|_| self.consensus.suspend_timeouts())
    }

    /// Returns this node's metadata engine.
    ///
    /// # Panics
    ///
    /// Panics on a storage node. So do the methods that serve clients and operators, such as the health status.
    pub fn engine(&self) -> &Arc<MetaEngine> {
        self.consensus.raft().engine()
    }

    /// Returns the current pools and disks. The call is cheap. Call it once per operation.
    pub fn topology(&self) -> Arc<Topology> {
        self.publisher.current()
    }

    /// Publishes the classes, tables and disk kinds of the newest state that this node has applied, without waiting for
    /// the background task that does so. After [`Consensus::read`], the topology then has every acknowledged change.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta) or [`Error::Placement`](crate::Error::Placement) when the state cannot be
    /// read.
    pub fn refresh_topology(&self) -> Result<()> {
        self.publisher.refresh(self.consensus.as_ref())
    }

    /// Returns the registry of this node's background jobs. [`Cluster::close`] fails if one of them has panicked.
    pub fn jobs(&self) -> &Jobs {
        &self.links.jobs
    }

    /// Returns the confirmed time, which has certainly passed. Anything that is due by then may expire.
    /// A storage node confirms no time.
    pub fn confirmed_time(&self) -> UnixMillis {
        self.consensus.local().map_or(UnixMillis(0), |local| local.raft.times().confirmed)
    }

    /// Returns the date that new objects and snapshots get. It is later than [`Cluster::clock`] if that has gone back.
    pub fn date(&self) -> UnixMillis {
        self.consensus.local().map_or_else(|| self.env.clock.now(), |local| local.raft.times().date)
    }

    /// Takes an operator's word that it is now `time`, so that the confirmed time no longer lags. The other metadata
    /// nodes follow at their next poll of the clocks.
    ///
    /// Returns the new confirmed time, or `None` unless a majority of the voters' clocks is within a minute of `time`.
    pub fn confirm_clock(&self, time: UnixMillis) -> Option<UnixMillis> {
        let raft = self.consensus.raft();
        let times = Some(raft.times()).filter(|times| times.agree_with(time))?;
        raft.timekeeper().confirm(times.latest);
        Some(times.latest)
    }

    /// Returns the clock for client requests: the local clock, corrected if the majority of nodes disagrees with it.
    pub fn clock(&self) -> Arc<dyn Clock> {
        let Some(local) = self.consensus.local() else { return self.env.clock.clone() };
        Arc::new(MovedClock::new(self.env.clock.clone(), local.raft.clone()))
    }

    /// Subscribes to topology changes: disks that fail, return or are replaced, and slot moves that start or finish.
    pub fn subscribe(&self) -> watch::Receiver<Arc<Topology>> {
        self.publisher.subscribe()
    }

    /// Completes the moves and rebuilds of `slots`, for which a shard audit found every shard on the write target.
    /// The slots may belong to different pools. Returns the number of slots that were settled. Durable on return.
    ///
    /// A slot that has changed since the audit is skipped. So is a slot whose group has lost a write target since, even
    /// if the slot has its old state again: the audit did not cover the writes in between.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta) when the metadata cannot be changed.
    pub async fn settle(&self, slots: &[SlotSeen]) -> Result<usize> {
        let slots: Arc<[SlotSeen]> = slots.into();
        let pools: BTreeSet<PoolId> = slots.iter().map(|seen| seen.group.pool()).collect();
        let mut settled = 0;
        for pool in pools {
            let slots = slots.clone();
            let plan = move |view: &dyn View, table: &Table| Ok(settle(table, &still_counted(view, pool, &slots)?));
            settled += self.tables.change(pool, plan).await?;
        }
        Ok(settled)
    }

    /// Returns the role with which this node was started.
    pub fn role(&self) -> crate::Role {
        self.role
    }

    /// Returns whether this node admitted new disks at its current start.
    pub fn has_new_disks(&self) -> bool {
        self.has_new_disks
    }

    /// Returns whether this node created the cluster at its current start.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// Returns the health of this node.
    pub fn health(&self) -> Health {
        Health::of(self.node(), &self.publisher.current(), &self.consensus, self.mirrors().target)
    }

    /// Waits until this node can no longer serve requests, typically because none of its disks accepts metadata,
    /// or because it was removed.
    ///
    /// The caller should then exit, so that the process restarts from the state on the disks. The other nodes continue.
    /// A sole voter serves reads for as long as it can, so for it this resolves only after a panic.
    pub async fn failed(&self) -> Error {
        match self.consensus.as_ref() {
            MetadataAccess::Local(local) => tokio::select! {
                biased;
                reason = local.raft.failed() => Error::Consensus { reason },
                () = Box::pin(self.departed()) => Error::Removed { node: self.node() },
            },
            MetadataAccess::Remote(remote) => match remote.state.ended().await {
                Error::HistoryChanged => std::future::pending().await,
                failure => failure,
            },
        }
    }

    /// Waits until a sole voter whose metadata became unwritable could write again after a restart, or could read
    /// from more disks, or until a storage node has learned of a take-over.
    ///
    /// The caller should then close and reopen the node, which serves reads meanwhile. Never resolves on a healthy
    /// node.
    pub async fn writable_again(&self) {
        let LocalCopy { raft, witnesses, .. } = match self.consensus.as_ref() {
            MetadataAccess::Local(local) => local.as_ref(),
            MetadataAccess::Remote(remote) => {
                let paths = || self.topology().local_disks().map(|disk| disk.path().to_owned()).collect();
                return match HistoryKeeper::new(self.env.clone(), remote.clone()).ended(paths).await {
                    error @ Error::HistoryChanged => tracing::warn!("{error}"),
                    _ => std::future::pending().await,
                };
            }
        };
        raft.writable_again().await;
        if let Some(message) = witnesses.read_only() {
            tracing::error!("{message}");
        }
        let mut restart = witnesses.restart().await;
        loop {
            match Box::pin(restart.gain()).await {
                Gain::Writes => return,
                // With other members, a start without a majority would wait instead of serving reads.
                Gain::Shards if raft.metrics().borrow().membership_config.nodes().count() == 1 => return,
                Gain::Shards | Gain::Nothing => raft.writable_again().await,
            }
        }
    }

    /// Notifies the other nodes that this one is about to stop, so that they stop relying on it. The node continues to
    /// respond until it is closed.
    pub fn announce_stop(&self) {
        self.leaving.send_replace(true);
    }

    /// Stops the node in reverse order of startup: the background tasks, the consensus (which completes queued
    /// requests), then the disks. Users of the topology must have stopped before. A node that was removed then erases
    /// its disks.
    ///
    /// # Errors
    ///
    /// The first failure. Everything is stopped regardless, and no acknowledged change is lost. A disk that does not
    /// close cleanly is not an error, but its next start takes longer.
    pub fn close(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.stop_all())
    }

    async fn stop_all(&self) -> Result<()> {
        let departure = self.departure().await;
        self.stopping.send_replace(true);
        self.consensus.local().inspect(|local| local.raft.decline_leadership());
        let (watched, mut decided) = (self.tasks.stop().await, Ok(()));
        if let Some(LocalCopy { raft, witnesses, .. }) = self.consensus.local() {
            raft.hand_over().await;
            witnesses.prepare_stop().await;
            decided = raft.close().await;
            witnesses.join().await;
        }
        let parted = self.links.close().await;
        let disks: Vec<_> = self.publisher.current().local_disks().cloned().collect();
        close_disks(disks).await;
        if let Some(departure) = departure {
            let env = self.env.clone();
            self.env.blocking(move || departure.erase(&env)).await;
        }
        watched?;
        parted?;
        self.jobs().check()?;
        decided
    }
}

/// Returns the `slots` of `pool` whose group still accepts commits from the epoch in which they were observed.
fn still_counted(view: &dyn View, pool: PoolId, slots: &[SlotSeen]) -> Result<Vec<SlotSeen>> {
    let mut counted = Vec::new();
    for seen in slots.iter().filter(|seen| seen.group.pool() == pool) {
        if query::group_fence(view, seen.group)?.is_some_and(|fence| fence.accepted_from <= seen.epoch) {
            counted.push(*seen);
        }
    }
    Ok(counted)
}

fn settle(table: &Table, slots: &[SlotSeen]) -> Plan {
    let step = |seen: &SlotSeen| {
        let now = *table.group(seen.group)?.slots.get(usize::from(seen.index))?;
        let after = now.settled().filter(|_| now == seen.slot)?;
        Some(Move { group: seen.group, index: seen.index, before: now, after })
    };
    Plan { based_on: table.version(), splits: 0, moves: slots.iter().filter_map(step).collect() }
}
