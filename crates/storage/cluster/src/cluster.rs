//! [`Cluster`]: the handle of a running node.

use std::sync::Arc;
use std::time::Duration;

use env::{Clock, Env, Task, UnixMillis};
use futures_util::future::BoxFuture;
use meta::{Consensus, View, query};
use meta_engine::MetaEngine;
use parking_lot::Mutex;
use placement::{Epoch, GroupId, Move, Plan, Slot, Table};
use tokio::sync::watch;

use crate::config::ClusterConfig;
use crate::disks::additions::Additions;
use crate::disks::monitor::{DiskHook, answer};
use crate::documents;
use crate::error::{Error, Result};
use crate::health::Health;
use crate::health::sightings::Sightings;
use crate::health::speed::SpeedMeter;
use crate::health::stored_bytes::StoredBytesCounter;
use crate::links::Links;
use crate::membership::join::create_token;
use crate::membership::nodes::Agreed;
use crate::node_queries::NodeQueries;
use crate::paused_work::PausedWork;
use crate::raft::{Patience, RaftConsensus};
use crate::read_watermark::ReadWatermarks;
use crate::start;
use crate::tables::TableKeeper;
use crate::timekeeping::MovedClock;
use crate::topology::{Publisher, Topology};

/// A slot of a group, and what it was when somebody looked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlotSeen {
    /// The group.
    pub group: GroupId,
    /// The slot's position, which is the shard index.
    pub index: u8,
    /// What it was.
    pub slot: Slot,
    /// The group's epoch then.
    pub epoch: Epoch,
}

/// This node: its disks, the metadata's consensus, the placement table.
pub struct Cluster {
    pub(crate) cluster_id: u128,
    pub(crate) consensus: Arc<RaftConsensus>,
    pub(crate) publisher: Arc<Publisher>,
    pub(crate) tables: Arc<TableKeeper>,
    pub(crate) read_watermarks: Arc<ReadWatermarks>,
    pub(crate) links: Arc<Links>,
    pub(crate) additions: Arc<Additions>,
    pub(crate) disk_hook: Arc<Mutex<Option<DiskHook>>>,
    pub(crate) node_queries: NodeQueries,
    pub(crate) speed_meter: Arc<SpeedMeter>,
    pub(crate) paused: watch::Sender<PausedWork>,
    pub(crate) sightings: Sightings,
    pub(crate) stored_bytes: StoredBytesCounter,
    pub(crate) leaving: watch::Sender<bool>,
    pub(crate) env: Env,
    pub(crate) mirror_count: usize,
    pub(crate) has_new_disks: bool,
    pub(crate) stopping: watch::Sender<bool>,
    pub(crate) tasks: Mutex<Vec<Task>>,
}

impl Cluster {
    /// Starts the node on its storage directories; begins a cluster in directories that are all blank.
    ///
    /// Directories that are missing or unreadable leave the node degraded, as long as one of the others has the
    /// metadata. An empty directory where a disk was becomes its replacement; one at a new place becomes an additional
    /// disk. On return everything that was ever acknowledged is visible.
    ///
    /// # Errors
    ///
    /// [`Error`](crate::Error) says what the operator can do.
    //
    // The future is boxed here, as those of other large functions at the borders of crates are: the compiler makes the
    // code of a future where it is polled, so each crate that opens a cluster would compile all that runs in one.
    pub fn open(env: &Env, config: ClusterConfig) -> BoxFuture<'_, Result<Self>> {
        Box::pin(start::start(env, config))
    }

    /// Identity of the cluster, chosen when it began.
    pub fn id(&self) -> u128 {
        self.cluster_id
    }

    /// Makes a token with which nodes can join for as long as `valid_for`; print it on purpose only. Durable on return.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta); [`Error::Damaged`](crate::Error::Damaged) for a node without an address.
    pub async fn create_join_token(&self, valid_for: Duration) -> Result<String> {
        let env = Env { clock: self.clock(), ..self.env.clone() };
        let token = create_token(&env, self.cluster_id, &self.consensus(), valid_for, self.proven_time()).await?;
        Ok(token.to_string())
    }

    /// What all nodes agreed to call `name`: the value that is kept, or else `proposal`, if there is one, from now on.
    /// Durable on return.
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

    /// Replaces the value that all nodes call `name`. Durable on return.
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

    /// Where metadata is changed and read.
    pub fn consensus(&self) -> Arc<dyn Consensus> {
        self.consensus.clone()
    }

    /// Has everybody on this node wait for a majority instead of failing, until the value is dropped: for what a start
    /// does. `None` for a node that decides without others.
    pub fn be_patient(&self) -> Option<Patience> {
        self.links.server().map(|_| self.consensus.be_patient())
    }

    /// The metadata's engine on this node.
    pub fn engine(&self) -> &Arc<MetaEngine> {
        self.consensus.engine()
    }

    /// The placement table and the disks now. Cheap; take it once an operation.
    pub fn topology(&self) -> Arc<Topology> {
        self.publisher.current()
    }

    /// What time has certainly passed, as far as this node knows: what is due by then may end.
    pub fn proven_time(&self) -> UnixMillis {
        self.consensus.times().proven
    }

    /// The clock that clients see: this machine's, unless most nodes have another time.
    pub fn clock(&self) -> Arc<dyn Clock> {
        Arc::new(MovedClock::new(self.env.clock.clone(), self.consensus.clone()))
    }

    /// Tells of every new topology: disks that fail, return or are replaced, and slots that begin or end to move.
    pub fn subscribe(&self) -> watch::Receiver<Arc<Topology>> {
        self.publisher.subscribe()
    }

    /// Notes that a census found every shard of these slots on its write target: moves and rebuilds end. Slots that
    /// changed since are left alone, and so are those of groups that lost a write target since, though the slot be the
    /// same again: the census did not look for what was written meanwhile. Returns how many were settled. Durable on
    /// return.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta) when the metadata cannot be changed.
    pub async fn settle(&self, slots: &[SlotSeen]) -> Result<usize> {
        let slots: Arc<[SlotSeen]> = slots.into();
        self.tables.change(move |view, table| Ok(settle(table, &still_counted(view, &slots)?))).await
    }

    /// Whether this start brought disks that the cluster did not have.
    pub fn has_new_disks(&self) -> bool {
        self.has_new_disks
    }

    /// How the node is.
    pub fn health(&self) -> Health {
        Health::of(self.node(), &self.publisher.current(), &self.consensus, self.mirror_count)
    }

    /// Waits until this node can serve nobody any more, as none of its disks takes metadata: end the process, so that
    /// it starts again with what the disks really have. The other nodes go on. Never resolves while there is hope, nor
    /// for a node that has no others: that serves reads as long as it can.
    pub async fn failed(&self) -> Error {
        Error::Consensus { reason: self.consensus.failed().await }
    }

    /// Waits until a node without others, whose metadata could not be written any more, could do so after another
    /// start: close it and open it again. It has served reads meanwhile. Never resolves while the node is healthy.
    pub async fn writable_again(&self) {
        self.consensus.writable_again().await;
    }

    /// Tells the other nodes that this one is about to stop, so that they count on it no more. It answers as before
    /// until it is closed.
    pub fn announce_stop(&self) {
        self.leaving.send_replace(true);
    }

    /// Stops in reverse order of the start: the monitor, the consensus (which answers what is queued), the disks. Users
    /// of the topology have stopped before.
    ///
    /// # Errors
    ///
    /// The first failure; everything is stopped nevertheless, and nothing acknowledged is lost. A disk that does not
    /// close cleanly is no failure: its next start only takes longer.
    pub fn close(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.stop_all())
    }

    async fn stop_all(&self) -> Result<()> {
        self.stopping.send_replace(true);
        let tasks = std::mem::take(&mut *self.tasks.lock());
        let mut watched = Ok(());
        for task in tasks {
            let ended = task.join().await;
            watched = watched.and(ended);
        }
        let decided = self.consensus.close().await;
        let parted = self.links.close().await;
        for (id, member) in self.publisher.current().members() {
            let Some(disk) = member.local() else { continue };
            match answer(&self.env, disk.close()).await {
                Some(Ok(())) => {}
                Some(Err(error)) => {
                    tracing::warn!(disk = %id, %error, "disk did not close cleanly: its next start takes longer");
                }
                None => tracing::error!(disk = %id, "disk hangs: it is left as it is"),
            }
        }
        watched?;
        parted?;
        decided
    }
}

/// Those of `slots` whose group still accepts commits of the epoch in which they were seen.
fn still_counted(view: &dyn View, slots: &[SlotSeen]) -> Result<Vec<SlotSeen>> {
    let mut counted = Vec::new();
    for seen in slots {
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
