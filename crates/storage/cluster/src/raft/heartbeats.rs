//! Extra heartbeats and an election guard, which prevent needless leader changes.
//!
//! openraft 0.9 deposes a healthy leader in two cases. First, no heartbeats are sent while its main loop waits for the
//! log's disk (`RaftCore::append_to_log`), or while a replication stream waits for its follower. Second, a node that
//! was stalled (a frozen machine, CPU starvation) mistakes its own stall for the leader's silence. It starts an
//! election before it has read its pending messages.
//!
//! The leader therefore sends heartbeats outside the main loop, and a node starts an election only after a silence
//! during which it was running.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use env::Env;
use openraft::raft::AppendEntriesRequest;
use openraft::{BasicNode, Raft, RaftMetrics, ServerState, Vote};
use parking_lot::Mutex;
use placement::NodeId;

use super::entry::Types;
use crate::rpc::{Call, Method, Peers};

/// Interval between checks.
const PERIOD: Duration = Duration::from_millis(100);

/// If the periodic heartbeat check is this late, the process was stalled.
const ASLEEP: Duration = Duration::from_millis(300);

/// Minimum interval between two stalls of this process that each postpone an election. A node that always stalls must
/// still be able to elect.
const AWAKE_MIN: Duration = Duration::from_secs(3);

/// A follower that was sent nothing for this long gets an extra heartbeat. It is twice openraft's interval.
const SILENCE_MAX: Duration = Duration::from_millis(300);

/// Minimum leader silence before an election. It is shorter than openraft's own wait, so it delays no election.
const SILENCE_MIN: Duration = Duration::from_millis(500);

/// A leader stops its heartbeats when one log write takes longer than this, so that another node takes over.
const WRITE_MAX: Duration = Duration::from_secs(5);

/// Timeout of a heartbeat.
const DEADLINE: Duration = Duration::from_secs(1);

/// When this node last sent and received heartbeats. Times are on the monotonic clock.
#[derive(Default)]
pub(super) struct Heartbeats {
    /// When each follower was last sent a message.
    told: Mutex<BTreeMap<u64, Duration>>,
    /// When a message from the leader last arrived.
    heard: Mutex<Duration>,
    /// When the pending log write started, if there is one.
    writing: Mutex<Option<Duration>>,
    /// Whether this node is giving up leadership.
    steps_aside: AtomicBool,
}

/// A guard that suspends the leader's heartbeats, so that its followers elect another leader.
pub(super) struct Silence(Arc<Heartbeats>);

impl Drop for Silence {
    fn drop(&mut self) {
        self.0.steps_aside.store(false, Ordering::Release);
    }
}

impl Heartbeats {
    pub(super) fn fall_silent(self: &Arc<Self>) -> Silence {
        self.steps_aside.store(true, Ordering::Release);
        Silence(self.clone())
    }

    /// Returns whether this leader is stepping down. It then sends no heartbeats, proposes nothing and confirms no
    /// reads.
    pub(super) fn step_aside(&self) -> bool {
        self.steps_aside.load(Ordering::Acquire)
    }

    pub(super) fn note_sent(&self, node: NodeId, now: Duration) {
        self.told.lock().insert(node.0, now);
    }

    /// Records a message from a leader with `vote`, unless `newest`, the latest vote known here, supersedes it.
    pub(super) fn note_heard(&self, vote: &Vote<u64>, newest: &Vote<u64>, now: Duration) {
        if newest <= vote {
            *self.heard.lock() = now;
        }
    }

    pub(super) fn note_writing(&self, since: Option<Duration>) {
        *self.writing.lock() = since;
    }

    /// Returns the voters to which the leader described by `metrics` should now send an extra heartbeat.
    fn waiting(&self, metrics: &RaftMetrics<u64, BasicNode>, now: Duration) -> Vec<NodeId> {
        let leads = metrics.state == ServerState::Leader && metrics.vote.is_committed();
        let hangs = self.writing.lock().is_some_and(|since| since + WRITE_MAX < now);
        if !leads || hangs || self.step_aside() {
            return Vec::new();
        }
        let told = self.told.lock();
        let waits = |node: &u64| *node != metrics.id && told.get(node).is_none_or(|at| *at + SILENCE_MAX <= now);
        metrics.membership_config.voter_ids().filter(waits).map(NodeId).collect()
    }
}

/// Sends extra heartbeats while this node is the leader, and enables elections when the leader is silent.
pub(super) struct HeartbeatSender {
    pub(super) env: Env,
    pub(super) raft: Raft<Types>,
    pub(super) peers: Arc<Peers>,
    pub(super) heartbeats: Arc<Heartbeats>,
    pub(super) log: Arc<meta_engine::MetaLog>,
    /// The position that the log must reach before this node stands for election.
    pub(super) floor: Option<meta_engine::LogId>,
}

impl HeartbeatSender {
    /// Sends extra heartbeats and watches for a silent leader until the consensus stops.
    pub(super) async fn run(self) {
        let metrics = self.raft.metrics();
        let mut looked = self.env.clock.monotonic();
        let mut awake_since = Duration::ZERO;
        while metrics.borrow().running_state.is_ok() {
            self.env.clock.sleep(PERIOD).await;
            let now = self.env.clock.monotonic();
            if looked + PERIOD + ASLEEP < now && awake_since + AWAKE_MIN <= now {
                tracing::info!(
                    span = ?(now - looked),
                    "this node was suspended: restarting the wait for the leader's heartbeat"
                );
                awake_since = now;
            }
            looked = now;
            let silent_since = awake_since.max(*self.heartbeats.heard.lock());
            let is_silent = silent_since.is_zero() || silent_since + SILENCE_MIN <= now;
            self.raft.runtime_config().elect(is_silent && self.floor <= self.log.state().last);
            let metrics = metrics.borrow().clone();
            for node in self.heartbeats.waiting(&metrics, now) {
                self.heartbeats.note_sent(node, now);
                self.send(node, metrics.vote);
            }
        }
    }

    fn send(&self, node: NodeId, vote: Vote<u64>) {
        let heartbeat =
            AppendEntriesRequest::<Types> { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
        let call = Call::new(Method::RaftAppend, &heartbeat, DEADLINE);
        let peers = self.peers.clone();
        // The response to the extra heartbeat is ignored, because openraft's own calls return the same information.
        self.env.spawn.task("raft-heartbeat", Box::pin(async move { drop(peers.call(node, call).await) }));
    }
}

#[cfg(test)]
mod tests {
    use openraft::{Membership, StoredMembership};

    use super::*;

    fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    #[test]
    fn a_leader_sends_heartbeats_to_voters_that_hear_nothing_unless_its_disk_hangs() {
        let members = Membership::new(vec![[1, 2, 3].into()], None);
        let leader = RaftMetrics {
            state: ServerState::Leader,
            vote: Vote::new_committed(4, 1),
            membership_config: Arc::new(StoredMembership::new(None, members)),
            ..RaftMetrics::new_initial(1)
        };
        let heartbeats = Heartbeats::default();
        heartbeats.note_sent(NodeId(2), seconds(10));
        assert_eq!(heartbeats.waiting(&leader, seconds(10)), [NodeId(3)]);
        assert_eq!(heartbeats.waiting(&leader, seconds(11)), [NodeId(2), NodeId(3)]);
        heartbeats.note_writing(Some(seconds(8)));
        assert_eq!(heartbeats.waiting(&leader, seconds(11)).len(), 2, "a slow disk is no reason to be silent");
        assert_eq!(heartbeats.waiting(&leader, seconds(14)), [], "one that hangs is");
        heartbeats.note_writing(None);
        let heartbeats = Arc::new(heartbeats);
        let silence = heartbeats.fall_silent();
        assert_eq!(heartbeats.waiting(&leader, seconds(14)), [], "it steps aside");
        drop(silence);
        assert_eq!(heartbeats.waiting(&leader, seconds(14)).len(), 2);
        let follower = RaftMetrics { state: ServerState::Follower, ..leader };
        assert_eq!(heartbeats.waiting(&follower, seconds(11)), []);
    }

    #[test]
    fn only_the_newest_leader_counts_as_heard() {
        let heartbeats = Heartbeats::default();
        heartbeats.note_heard(&Vote::new_committed(3, 2), &Vote::new(4, 1), seconds(5));
        assert!(heartbeats.heard.lock().is_zero(), "it has been deposed");
        heartbeats.note_heard(&Vote::new_committed(4, 1), &Vote::new(4, 1), seconds(5));
        assert_eq!(*heartbeats.heard.lock(), seconds(5));
    }
}
