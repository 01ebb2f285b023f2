//! [`Succession`]: leadership transfer (Ongaro's thesis, §3.10; decision 0092).

use std::sync::Arc;
use std::time::Duration;

use env::Clock;
use futures_util::future::join_all;
use parking_lot::Mutex;
use placement::NodeId;

use super::heartbeats::Heartbeats;
use super::leader::LeaderWatch;
use super::pace::quorum_round_trip;
use super::types::Raft;
use super::wire::{self, Election};
use crate::rpc::{Call, Method, Peers};

/// Timeout for a voter to declare its candidacy, and for the entries in flight to be applied.
const PREPARATION_MAX: Duration = Duration::from_millis(500);

/// How long a leader waits for the election of the successor that it has chosen.
const TRANSFER_MAX: Duration = Duration::from_secs(1);

/// How long a silent leader waits for any successor: twice the duration of an election.
const SILENCE_MAX: Duration = Duration::from_secs(4);

/// How long a node declines transfers after it has given up leadership because of a fault.
const ABSTENTION: Duration = Duration::from_secs(600);

/// Maximum replication lag of a successor, in entries.
const LAG_MAX: u64 = 64;

/// A leader is distant if its round trip to a quorum exceeds twice that of another voter by this margin.
const DISTANCE_MARGIN: Duration = Duration::from_millis(10);

/// A leader hands over after it was distant in this many consecutive checks, which have this interval.
const DISTANT_CHECKS: u32 = 4;
const DISTANCE_PERIOD: Duration = Duration::from_secs(5);

/// The longest round trip to a quorum at which openraft accepts proposals without pauses (decision 0092).
const DISTANCE_MAX: Duration = Duration::from_millis(200);

/// Interval between warnings about a longer round trip.
const WARNING_PERIOD: Duration = Duration::from_secs(60);

/// Hands the leadership to another voter.
pub(super) struct Succession {
    pub(super) clock: Arc<dyn Clock>,
    pub(super) node: NodeId,
    pub(super) raft: Raft,
    pub(super) peers: Arc<Peers>,
    pub(super) heartbeats: Arc<Heartbeats>,
    pub(super) leaders: LeaderWatch,
    /// The monotonic time until which this node declines transfers.
    pub(super) declines_until: Mutex<Duration>,
}

impl Succession {
    /// Returns whether this node accepts a transfer.
    pub(super) fn is_candidate(&self) -> bool {
        let is_running = self.leaders.metrics.borrow().running_state.is_ok();
        is_running && *self.declines_until.lock() <= self.clock.monotonic() && !self.heartbeats.is_silent()
    }

    /// Returns this node's round trip to a quorum.
    pub(super) fn distance(&self) -> Option<Duration> {
        quorum_round_trip(&self.peers, &self.leaders.metrics.borrow())
    }

    /// Returns the round trip to a quorum, if this node is the leader and the round trip exceeds [`DISTANCE_MAX`].
    pub(super) fn excessive_distance(&self) -> Option<Duration> {
        let is_leader = self.leaders.metrics.borrow().current_leader == Some(self.node.0);
        self.distance().filter(|distance| is_leader && DISTANCE_MAX < *distance)
    }

    /// Transfers the leadership, if this node has it and another voter accepts it.
    pub(super) async fn hand_over(&self) {
        if let Some((_, successor)) = self.nearest_candidate().await {
            self.transfer(successor).await;
        }
    }

    /// Gives up leadership. If no transfer is possible, the node suspends its heartbeats until another is elected.
    pub(super) async fn step_aside(&self) {
        *self.declines_until.lock() = self.clock.monotonic() + ABSTENTION;
        self.hand_over().await;
        let _guards = (self.heartbeats.steps_aside.set(), self.heartbeats.silence.set());
        self.wait_for_successor(SILENCE_MAX).await;
    }

    /// Transfers the leadership whenever this node stays much farther from a quorum than another voter. Never returns.
    pub(super) async fn watch_distance(self: Arc<Self>) {
        let mut distant_count = 0;
        let mut next_warning = Duration::ZERO;
        loop {
            self.clock.sleep(DISTANCE_PERIOD).await;
            let now = self.clock.monotonic();
            if let Some(round_trip) = self.excessive_distance().filter(|_| next_warning <= now) {
                tracing::warn!(
                    ?round_trip,
                    limit = ?DISTANCE_MAX,
                    "round trip to a majority of the voters is too long: writes can be delayed or fail"
                );
                next_warning = now + WARNING_PERIOD;
            }
            distant_count = match self.much_nearer_candidate().await {
                Some(_) if distant_count + 1 < DISTANT_CHECKS => distant_count + 1,
                Some(successor) => {
                    tracing::info!("giving up leadership, because another voter is nearer to a quorum");
                    self.transfer(successor).await;
                    0
                }
                None => 0,
            };
        }
    }

    async fn much_nearer_candidate(&self) -> Option<NodeId> {
        let limit = self.distance()?.checked_sub(DISTANCE_MARGIN)? / 2;
        let (distance, candidate) = self.nearest_candidate().await?;
        (distance < limit).then_some(candidate)
    }

    /// Returns the distance and the ID of the nearest voter that is up to date and accepts a transfer from this leader.
    async fn nearest_candidate(&self) -> Option<(Duration, NodeId)> {
        if !wire::is_pipelined(&self.peers) {
            return None;
        }
        let voters: Vec<NodeId> = {
            let metrics = self.leaders.metrics.borrow();
            let replication = metrics.replication.as_ref()?;
            let is_current = |voter: &NodeId| {
                let matched = replication.get(&voter.0).copied().flatten();
                metrics.last_log_index <= matched.map(|id| id.index + LAG_MAX)
            };
            metrics
                .membership_config
                .voter_ids()
                .map(NodeId)
                .filter(|voter| *voter != self.node)
                .filter(is_current)
                .collect()
        };
        let ask = |voter| async move {
            let call =
                Call::new(Method::RaftElection, &Election::Candidacy, self.peers.timeout(voter, PREPARATION_MAX));
            let distance: Option<Duration> = self.peers.call(voter, call).await.ok()?.parse(voter).ok()?;
            Some((distance.unwrap_or(Duration::MAX), voter))
        };
        join_all(voters.into_iter().map(ask)).await.into_iter().flatten().min()
    }

    async fn transfer(&self, successor: NodeId) {
        tracing::info!(successor = successor.0, "transferring leadership");
        let _guard = self.heartbeats.steps_aside.set();
        // A forwarded command has an unknown outcome if the leader changes before its response.
        let mut metrics = self.leaders.metrics.clone();
        tokio::select! {
            biased;
            () = metrics.wait_for(|metrics| metrics.last_log_index <= metrics.last_applied.map(|id| id.index)) => {}
            () = self.clock.sleep(self.peers.timeout(successor, PREPARATION_MAX)) => {}
        }
        if self.raft.trigger().transfer_leader(successor.0).await.is_ok() {
            let syncs = 4 * self.heartbeats.write_latency();
            self.wait_for_successor(self.peers.timeout(successor, TRANSFER_MAX + syncs)).await;
        }
    }

    async fn wait_for_successor(&self, timeout: Duration) {
        let mut leaders = self.leaders.clone();
        tokio::select! {
            biased;
            () = leaders.deposed(self.node) => {}
            () = self.clock.sleep(timeout) => tracing::info!("no successor was elected"),
        }
    }
}
