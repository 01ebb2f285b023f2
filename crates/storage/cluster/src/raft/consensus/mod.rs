//! [`RaftConsensus`]: starts and stops Raft, proposes commands, and performs linearizable reads.

mod failure;
mod members;
mod proposals;
mod quorum_wait;
mod sole_voter;

pub use quorum_wait::QuorumWait;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use env::{Bug, Env};
use jobs::{Group, Jobs, Role};
use meta::command::RaiseLevel;
use meta::{Command, Consensus, ConsensusFuture, Outcome, Reading, level, query};
use meta_engine::{MetaEngine, Opened};
use openraft::{BasicNode, Config, SnapshotPolicy};
use parking_lot::Mutex;
use placement::NodeId;
use tokio::sync::{mpsc, oneshot, watch};

use self::sole_voter::{leads_alone, needs_no_round};
use super::admission::Admission;
use super::batcher::{self, Batcher, Proposal};
use super::confirmation::Confirmation;
use super::entry;
use super::forward::ConsensusHandler;
use super::heartbeats::{ElectionGuard, Heartbeats};
use super::leader::LeaderWatch;
use super::log_store::{LogStore, Recent};
use super::merger::Merger;
use super::network::Network;
use super::offline;
use super::outbox::Demand;
use super::pace::Pace;
use super::proposer::Proposer;
use super::purge;
use super::reader::{self, Reader, Waiting};
use super::state_machine::StateMachine;
use super::succession::Succession;
use super::transfer::TransferHandler;
use super::types::{LogId, MetricsWatch, Raft, Types};
use crate::error::{Error, Result};
use crate::rpc::{Peers, Server};
use crate::timekeeping::{Timekeeper, Times};

/// The heartbeat interval and the range of election timeouts, in milliseconds. openraft refuses votes for one timeout
/// after the last heartbeat, and then waits for another. A dead leader is replaced after 1.0 to 1.6 seconds.
const HEARTBEAT_MILLIS: u64 = 150;
const ELECTION_MILLIS: (u64, u64) = (500, 800);

/// A leader without a quorum acknowledgement for this long reports that it cannot commit.
const FOLLOWERS_SILENT_MILLIS_MAX: u64 = 3000;

/// Maximum number of log entries in one call to a follower.
const ENTRIES_PER_CALL_MAX: u64 = 64;

/// This node's Raft instance for the metadata.
pub(crate) struct RaftConsensus {
    env: Env,
    node: NodeId,
    engine: Arc<MetaEngine>,
    raft: Raft,
    proposer: Proposer,
    merger: Merger,
    demand: Arc<Demand>,
    reader: Arc<Reader>,
    admission: Arc<Admission>,
    state_machine: StateMachine,
    peers: Arc<Peers>,
    deadline: Duration,
    /// Set when this node's state has diverged. The node must then neither serve reads nor commit.
    condemned: AtomicBool,
    /// Whether some metadata was damaged in every local copy at startup.
    started_damaged: bool,
    succession: Arc<Succession>,
    /// The log position that a candidate must reach for this node's vote.
    floor: Option<LogId>,
    heartbeats: Arc<Heartbeats>,
    /// The number of guards that make requests wait indefinitely for a quorum. See [`Self::suspend_timeouts`].
    quorum_waits: Arc<AtomicUsize>,
    /// The queues for proposals and reads. `None` once the node is stopping.
    queues: Mutex<Option<Queues>>,
    /// The jobs that serve the queues. They end when the queues are closed and empty.
    queue_jobs: Group,
    /// The jobs that run until Raft stops, so that closing aborts them instead of waiting.
    raft_jobs: Group,
}

#[derive(Clone)]
struct Queues {
    proposals: mpsc::Sender<Proposal>,
    reads: mpsc::Sender<Waiting>,
}

impl RaftConsensus {
    /// Starts Raft for `node` on the `opened` metadata. Other nodes can reach it once it [serves](Self::serve). It
    /// commits nothing until it is [initialized](Self::begin) or a leader adds it as a member.
    ///
    /// The node votes only for logs, including its own, that reach `floor`. It may have forgotten entries up to there.
    ///
    /// # Errors
    ///
    /// [`Error::Consensus`] when the log or the state machine fails.
    pub(crate) async fn start(
        (env, jobs): (&Env, &Jobs),
        opened: Opened,
        node: NodeId,
        peers: Arc<Peers>,
        deadline: Duration,
        floor: Option<meta_engine::LogId>,
    ) -> Result<Arc<Self>> {
        let recent = Recent::default();
        let started_damaged = opened.engine.is_damaged();
        if let Err(error) = offline::align_log(&opened).await {
            opened.engine.close().await;
            return Err(error);
        }
        let (log, heartbeats) = (opened.log, Heartbeats::new(env.clock.clone()));
        let log_store =
            LogStore::new(env.clone(), node, log.clone(), recent.clone(), &opened.engine, heartbeats.clone());
        let state_machine = StateMachine::new(env.clone(), opened.engine.clone(), recent);
        let demand = Arc::new(Demand::default());
        let network =
            Network { env: env.clone(), peers: peers.clone(), heartbeats: heartbeats.clone(), demand: demand.clone() };
        let config = Config { enable_elect: floor <= log.state().last, ..config(node)? };
        let raft = Raft::new(node.0, Arc::new(config), network, log_store, state_machine.clone()).await;
        let raft = match raft {
            Ok(raft) => raft,
            Err(fatal) => {
                // Raft most likely failed to start because a later release wrote the log. Check for that, to return a
                // clearer error.
                let (log, highest) = (log.clone(), opened.engine.highest_level());
                let reached = env.blocking(move || offline::refuse_unreached(&log, highest)).await;
                opened.engine.close().await;
                return Err(reached.err().unwrap_or_else(|| refused(fatal)));
            }
        };
        demand.follow(MetricsWatch::of(&raft));

        let proposer = Proposer {
            env: env.clone(),
            raft: raft.clone(),
            engine: opened.engine.clone(),
            timekeeper: Arc::new(Timekeeper::new(env.clock.clone())),
            heartbeats: heartbeats.clone(),
            encryption_changes: Arc::default(),
        };
        let leaders = LeaderWatch::new(MetricsWatch::of(&raft), heartbeats.clone(), env.clock.clone());
        let succession = Arc::new(Succession {
            clock: env.clock.clone(),
            node,
            raft: raft.clone(),
            peers: peers.clone(),
            heartbeats: heartbeats.clone(),
            leaders: leaders.clone(),
            declines_until: Mutex::default(),
        });
        let (proposals, proposed) = mpsc::channel(batcher::QUEUE_LENGTH);
        let (reads, waiting) = mpsc::channel(reader::QUEUE_LENGTH);
        let pace = Pace {
            clock: env.clock.clone(),
            peers: peers.clone(),
            metrics: MetricsWatch::of(&raft),
            heartbeats: heartbeats.clone(),
        };
        let (merger, merging) = Merger::new(proposer.clone(), pace.clone());
        let batcher = Batcher {
            merger: merger.clone(),
            pace: pace.clone(),
            clock: env.clock.clone(),
            node,
            peers: peers.clone(),
            leaders: leaders.clone(),
        };
        let reader = Arc::new(Reader {
            raft: raft.clone(),
            log: log.clone(),
            node,
            peers: peers.clone(),
            leaders: leaders.clone(),
            pace,
            deadline,
            confirmation: Confirmation::default(),
        });
        let guard =
            ElectionGuard { raft: raft.clone(), peers: peers.clone(), heartbeats: heartbeats.clone(), log, floor };
        let purge = purge::run(opened.engine.durable(), raft.clone());
        let (queue_jobs, raft_jobs) = (jobs.group(), jobs.group());
        queue_jobs.draining_service("raft-batcher", |_, _| batcher.run(proposed));
        queue_jobs.draining_service("raft-reader", |_, _| reader.clone().run(waiting));
        raft_jobs.service("raft-leader-log", |_| leaders.log_changes());
        raft_jobs.service("raft-merger", |_| merging);
        raft_jobs.service("raft-distance", |_| succession.clone().watch_distance());
        raft_jobs.service("raft-purge", |_| purge);
        raft_jobs.service("raft-heartbeats", |_| guard.run());
        let consensus = Arc::new(Self {
            env: env.clone(),
            node,
            admission: Arc::new(Admission::new(node, opened.engine.clone(), MetricsWatch::of(&raft))),
            engine: opened.engine,
            raft,
            proposer,
            merger,
            demand,
            reader,
            state_machine,
            peers,
            deadline,
            condemned: AtomicBool::new(false),
            started_damaged,
            succession,
            floor: floor.map(entry::raft_log_id),
            heartbeats,
            quorum_waits: Arc::default(),
            queues: Mutex::new(Some(Queues { proposals, reads })),
            queue_jobs,
            raft_jobs,
        });
        jobs.follow(Arc::<Self>::downgrade(&consensus));
        Ok(consensus)
    }

    /// Initializes a Raft group of this node at `address`, if this is the first start. If the node is the only voter,
    /// it is the leader on return, and every acknowledged command has been applied.
    ///
    /// # Errors
    ///
    /// [`Error::Consensus`].
    pub(crate) async fn begin(&self, address: &str) -> Result<()> {
        if !self.raft.is_initialized().await.map_err(stopped)? {
            let members = BTreeMap::from([(self.node.0, BasicNode::new(address))]);
            self.raft.initialize(members).await.map_err(refused)?;
        }
        // Read the voters from the Raft state, because openraft's metrics lag behind it.
        let voters = self.raft.with_raft_state(|state| state.membership_state.effective().voter_ids().collect());
        let voters: BTreeSet<u64> = voters.await.map_err(stopped)?;
        if voters != BTreeSet::from([self.node.0]) {
            return Ok(());
        }
        self.raft.trigger().elect(false).await.map_err(stopped)?;
        let wait = self.raft.wait(None);
        wait.current_leader(self.node.0, "the only voter elects itself").await.map_err(refused)?;
        // Commit an empty entry in the new term. Once it is applied, all earlier entries are applied too.
        let empty = entry::Batch::new(env::UnixMillis(0), Vec::new());
        self.raft.client_write(empty).await.map_err(refused)?;
        let highest = self.engine.highest_level();
        if level::FIRST < highest && query::is_blank(self.engine.view().as_ref())? {
            // A new cluster starts at the highest feature level, because it has no earlier release to roll back to.
            let raised = self.propose(Command::RaiseLevel(RaiseLevel { to: highest })).await?;
            raised.map_err(|refusal| Error::Refused { what: "feature level", refusal })?;
        }
        Ok(())
    }

    fn handler(&self) -> ConsensusHandler {
        let reads = self.queues.lock().as_ref().map(|queues| queues.reads.downgrade());
        ConsensusHandler {
            raft: self.raft.clone(),
            merger: self.merger.clone(),
            demand: self.demand.clone(),
            reader: self.reader.clone(),
            node: self.node,
            engine: self.engine.clone(),
            admission: self.admission.clone(),
            succession: self.succession.clone(),
            heartbeats: self.heartbeats.clone(),
            floor: self.floor,
            reads: reads.expect("called during startup"),
        }
    }

    /// Registers the handlers for consensus calls with `server`.
    pub(crate) fn serve(&self, server: &Server) {
        server.register(&ConsensusHandler::METHODS, Arc::new(self.handler()));
        let transfers = TransferHandler {
            raft: self.raft.clone(),
            engine: self.engine.clone(),
            state_machine: self.state_machine.clone(),
            peers: self.peers.clone(),
            fetching: tokio::sync::Mutex::default(),
        };
        server.register(&TransferHandler::METHODS, Arc::new(transfers));
    }

    /// Returns the state machine's storage engine.
    pub(crate) fn engine(&self) -> &Arc<MetaEngine> {
        &self.engine
    }

    /// Returns the condition of the metadata on all nodes, which decides the admission of commands.
    pub(crate) fn admission(&self) -> &Admission {
        &self.admission
    }

    /// Returns this node's timekeeper, which determines the confirmed time.
    pub(crate) fn timekeeper(&self) -> &Arc<Timekeeper> {
        &self.proposer.timekeeper
    }

    /// Returns the current and the confirmed time.
    pub(crate) fn times(&self) -> Times {
        self.proposer.times()
    }

    /// Gives up leadership because of a fault of this node. If no voter accepts a transfer, this takes as long as a
    /// failover, and commands wait meanwhile. The node stays leader if no other is elected.
    pub(crate) async fn step_aside(&self) {
        self.succession.step_aside().await;
    }

    /// Transfers the leadership, if this node has it and another voter accepts it.
    pub(crate) async fn hand_over(&self) {
        self.succession.hand_over().await;
    }

    /// Declines further leadership transfers, because this node is stopping.
    pub(crate) fn decline_leadership(&self) {
        *self.succession.declines_until.lock() = Duration::MAX;
    }

    /// Returns a receiver that signals possible changes to a metadata document or the placement table in
    /// [`Self::engine`]'s view.
    pub(crate) fn documents(&self) -> watch::Receiver<u64> {
        self.state_machine.documents()
    }

    /// Returns the members' addresses according to the log.
    ///
    /// # Errors
    ///
    /// [`Error::Consensus`] when the log has failed.
    pub(crate) async fn addresses(&self) -> Result<Vec<(NodeId, String)>> {
        // Read the members from the Raft state, because openraft's metrics lag behind it.
        let nodes = self.raft.with_raft_state(|state| {
            let membership = state.membership_state.effective();
            membership.nodes().map(|(id, node)| (NodeId(*id), node.addr.clone())).collect::<Vec<_>>()
        });
        let nodes = nodes.await.map_err(stopped)?;
        Ok(nodes.into_iter().filter(|(_, address)| !address.is_empty()).collect())
    }

    /// Returns whether the log names a voter other than `node`.
    pub(crate) async fn has_other_voters(&self, node: NodeId) -> Result<bool> {
        let found = self.raft.with_raft_state(move |state| {
            state.membership_state.effective().membership().voter_ids().any(|id| id != node.0)
        });
        found.await.map_err(stopped)
    }

    /// Returns Raft's metrics, which include the leader, the voters and the replication progress.
    pub(crate) fn metrics(&self) -> MetricsWatch {
        MetricsWatch::of(&self.raft)
    }

    /// Returns whether this node believes that it is the leader.
    pub(crate) fn is_leader(&self) -> bool {
        self.metrics().borrow().current_leader == Some(self.node.0)
    }

    /// Returns whether commands can be committed: Raft is running, and there is a leader with a quorum.
    pub(crate) fn can_commit(&self) -> bool {
        if self.has_panicked() || (!self.engine.is_writable() && leads_alone(&self.metrics().borrow())) {
            return false;
        }
        let metrics = self.metrics();
        let metrics = metrics.borrow();
        let is_sound = !self.condemned.load(Ordering::Acquire) && metrics.running_state.is_ok();
        is_sound
            && self.heartbeats.leader(&metrics).is_some_and(|leader| {
                // A leader that has lost its quorum does not step down.
                #[expect(deprecated, reason = "the replacement is an instant of a clock other than `env`'s")]
                let silence = metrics.millis_since_quorum_ack;
                leader != self.node || silence.is_some_and(|silence| silence < FOLLOWERS_SILENT_MILLIS_MAX)
            })
    }

    /// Completes the queued requests, flushes the metadata, and stops Raft. Later proposals are refused.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`] when the flush failed; no acknowledged change is lost, but the next start replays more of the
    /// log. [`Error::Task`] when a task panicked.
    pub(crate) async fn close(&self) -> Result<()> {
        drop(self.queues.lock().take());
        self.queue_jobs.stop().await?;
        let flushed = self.engine.flush().await;
        self.raft_jobs.abort();
        let stopped = self.raft.shutdown().await;
        self.engine.close().await;
        stopped.map_err(|error| Error::Consensus { reason: error.to_string() })?;
        Ok(flushed?)
    }

    /// Marks this node's state as diverged. The node refuses all further requests and stops Raft.
    pub(crate) async fn condemn(&self) {
        self.condemned.store(true, Ordering::Release);
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "Raft did not stop cleanly");
        }
    }

    fn queues(&self) -> meta::Result<Queues> {
        if self.condemned.load(Ordering::Acquire) {
            return Err(meta::Error::Inconsistent("this node's metadata differs from the leader's"));
        }
        self.queues.lock().clone().ok_or(meta::Error::Stopping)
    }

    /// Waits until this node has applied every change that was acknowledged before the call.
    pub(crate) async fn catch_up(&self) -> meta::Result<()> {
        let queues = self.queues()?;
        if needs_no_round(&self.metrics().borrow()) || Bug::ReadsWithoutRound.is_injected() {
            return Ok(());
        }
        let (sender, receiver) = oneshot::channel();
        let mut expired = self.env.clock.sleep(self.deadline);
        queues.reads.try_send(sender).map_err(|_| meta::Error::Overloaded)?;
        let mut applied = self.state_machine.applied();
        let caught_up = async {
            let index = receiver.await.map_err(|_| meta::Error::Stopping)??.index;
            // The channel of the applied index stays open, because the state machine lives as long as `self`.
            let is_seen = |applied: &u64| index <= *applied || Bug::ReadsBeforeApplied.is_injected();
            applied.wait_for(is_seen).await.map_err(|_| meta::Error::Stopping)?;
            Ok(())
        };
        tokio::select! {
            biased;
            caught_up = caught_up => caught_up,
            () = &mut expired => Err(meta::Error::NoQuorum),
        }
    }
}

impl Role for RaftConsensus {
    fn is_leader(&self) -> bool {
        Self::is_leader(self)
    }

    fn has_quorum(&self) -> bool {
        self.can_commit()
    }
}

impl Consensus for RaftConsensus {
    fn propose(&self, command: Command) -> ConsensusFuture<'_, Outcome> {
        Box::pin(self.propose_with_retries(command))
    }

    fn read(&self) -> ConsensusFuture<'_, Reading> {
        metrics::counter!("stonecrop_metadata_reads_total").increment(1);
        Box::pin(async {
            self.catch_up_with_retries().await?;
            Ok(self.newest())
        })
    }

    fn newest(&self) -> Reading {
        // The applied log index is read before the view, so that the view is at least as new as the index.
        let index = self.engine.applied().map_or(0, |id| id.index);
        Reading { index, view: self.engine.view() }
    }
}

fn config(node: NodeId) -> Result<Config> {
    let election = election_millis(node);
    let config = Config {
        cluster_name: "stonecrop".to_owned(),
        heartbeat_interval: HEARTBEAT_MILLIS,
        election_timeout_min: election,
        // The range of election timeouts has a single value, because openraft would otherwise use its own random number
        // generator.
        election_timeout_max: election + 1,
        max_payload_entries: ENTRIES_PER_CALL_MAX,
        snapshot_policy: SnapshotPolicy::Never,
        // Only the engine's flushes trigger a purge of the log.
        max_in_snapshot_log_to_keep: u64::MAX,
        // Acknowledged entries replace a heartbeat.
        heartbeat_min_interval: Some(HEARTBEAT_MILLIS / 2),
        enable_pre_vote: Some(true),
        // An election at the start would ignore the floor.
        enable_leader_restore: Some(false),
        // A follower can return with a shorter log after the loss of a disk (decision 0072).
        allow_log_reversion: Some(true),
        // A voter that cannot apply entries must still log them (decision 0045).
        enable_unbounded_state_machine_buffer: Some(true),
        ..Config::default()
    };
    config.validate().map_err(|error| Error::Consensus { reason: error.to_string() })
}

/// Returns a node's election timeout. Timeouts differ between nodes, so that split votes do not repeat forever.
/// Multiples of the golden ratio spread evenly over the range (Fibonacci hashing; Knuth, volume 3, §6.4).
fn election_millis(node: NodeId) -> u64 {
    const RATIO: (u64, u64) = (618_034, 1_000_000);
    let share = node.0.wrapping_mul(RATIO.0) % RATIO.1;
    ELECTION_MILLIS.0 + (ELECTION_MILLIS.1 - ELECTION_MILLIS.0) * share / RATIO.1
}

fn stopped(fatal: openraft::errors::Fatal<Types>) -> Error {
    Error::Consensus { reason: fatal.to_string() }
}

fn refused(error: impl std::fmt::Display) -> Error {
    Error::Consensus { reason: error.to_string() }
}

#[cfg(test)]
mod latency_tests;
#[cfg(test)]
mod tests;
