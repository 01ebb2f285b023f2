//! Decides when a leader suspends its heartbeats, and when a follower may start an election.
//!
//! A node that was stalled (a frozen machine, CPU starvation, a slow disk) mistakes its own stall for the leader's
//! silence. Pre-vote does not help if a majority was stalled. A node therefore starts an election only after a silence
//! during which it was running.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use env::Clock;
use parking_lot::Mutex;
use placement::NodeId;

use super::types::{MetricsWatch, Raft, RaftMetrics, Vote};
use crate::rpc::{Peers, RecentMinimum};

/// Interval between checks.
const PERIOD: Duration = Duration::from_millis(100);

/// If the periodic heartbeat check is this late, the process was stalled.
const ASLEEP: Duration = Duration::from_millis(300);

/// Minimum interval between two stalls of this process that each postpone an election. A node that always stalls must
/// still be able to elect.
const AWAKE_MIN: Duration = Duration::from_secs(3);

/// Minimum leader silence before an election. The round trip to the leader extends it.
const SILENCE_MIN: Duration = Duration::from_millis(500);

/// A leader stops its heartbeats when its log makes no progress for this long, so that another node takes over.
pub(super) const WRITE_MAX: Duration = Duration::from_secs(5);

/// This node's observations of the leader and of its own log. Times are on the monotonic clock.
pub(super) struct Heartbeats {
    clock: Arc<dyn Clock>,
    /// When a message from the leader last arrived.
    heard: Mutex<Duration>,
    /// Whether this node has asked for pre-votes since then.
    is_leader_lost: AtomicBool,
    /// When each pending log write started.
    writes: Mutex<VecDeque<Duration>>,
    /// When the last log write ended.
    written_at: Mutex<Duration>,
    write_latency: Mutex<RecentMinimum>,
    /// When the last write of a vote started and ended.
    vote_write: Mutex<Range<Duration>>,
    /// Set while this node syncs a vote. It refuses pre-votes meanwhile: a grant could overtake the response with the
    /// vote, and the candidate would abandon the election that it is about to win.
    pub(super) syncs_vote: Flag,
    /// Set while this leader proposes nothing, because it is giving up leadership.
    pub(super) steps_aside: Flag,
    /// Set while this leader sends nothing, so that its followers elect another.
    pub(super) silence: Flag,
}

/// A condition that holds while a guard exists.
#[derive(Default)]
pub(super) struct Flag(Arc<()>);

impl Flag {
    /// Sets the flag until the result is dropped.
    #[must_use]
    pub(super) fn set(&self) -> Arc<()> {
        self.0.clone()
    }

    pub(super) fn is_set(&self) -> bool {
        1 < Arc::strong_count(&self.0)
    }
}

impl Heartbeats {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(Self {
            clock,
            heard: Mutex::default(),
            is_leader_lost: AtomicBool::new(false),
            writes: Mutex::default(),
            written_at: Mutex::default(),
            write_latency: Mutex::default(),
            vote_write: Mutex::default(),
            syncs_vote: Flag::default(),
            steps_aside: Flag::default(),
            silence: Flag::default(),
        })
    }

    /// Returns whether this leader must neither send to its followers nor confirm reads.
    pub(super) fn is_silent(&self) -> bool {
        self.silence.is_set() || self.log_hangs(WRITE_MAX)
    }

    /// Returns whether the log has pending writes and has made no progress for `span`.
    pub(super) fn log_hangs(&self, span: Duration) -> bool {
        let waits_since = self.writes.lock().front().copied();
        let hangs = |since: Duration| since.max(*self.written_at.lock()) + span < self.clock.monotonic();
        waits_since.is_some_and(hangs)
    }

    pub(super) fn note_vote_written(&self, start: Duration) {
        *self.vote_write.lock() = start..self.clock.monotonic();
    }

    /// Returns the time that an election needs for its syncs, judging by this node's last vote.
    pub(super) fn election_syncs(&self) -> Duration {
        let write = self.vote_write.lock();
        3 * (write.end - write.start).min(WRITE_MAX)
    }

    /// Returns whether the election of this node's last vote may still succeed, if its calls take `calls`.
    pub(super) fn awaits_election(&self, calls: Duration) -> bool {
        let voted_at = self.vote_write.lock().end;
        self.clock.monotonic() < voted_at + self.election_syncs() + calls
    }

    /// Records a message from a leader with `vote`, unless `newest`, the latest vote known here, supersedes it.
    pub(super) fn note_heard(&self, vote: &Vote, newest: &Vote) {
        if newest <= vote {
            *self.heard.lock() = self.clock.monotonic();
            self.is_leader_lost.store(false, Ordering::Release);
        }
    }

    pub(super) fn note_leader_lost(&self) {
        self.is_leader_lost.store(true, Ordering::Release);
    }

    /// Returns the leader. openraft keeps reporting a silent one while pre-votes fail, because the term stays the same.
    pub(super) fn leader(&self, metrics: &RaftMetrics) -> Option<NodeId> {
        let is_lost = self.is_leader_lost.load(Ordering::Acquire);
        metrics.current_leader.filter(|leader| *leader == metrics.id || !is_lost).map(NodeId)
    }

    pub(super) fn note_write_started(&self) {
        self.writes.lock().push_back(self.clock.monotonic());
    }

    /// Records the end of the oldest pending log write.
    pub(super) fn note_write_ended(&self) {
        *self.written_at.lock() = self.clock.monotonic();
        if let Some(start) = self.writes.lock().pop_front() {
            self.write_latency.lock().note(start, self.clock.monotonic());
        }
    }

    /// Returns the time that a log write takes without queueing.
    pub(super) fn write_latency(&self) -> Duration {
        self.write_latency.lock().get(self.clock.monotonic()).unwrap_or_default()
    }
}

/// Enables elections while the leader is silent.
pub(super) struct ElectionGuard {
    pub(super) raft: Raft,
    pub(super) peers: Arc<Peers>,
    pub(super) heartbeats: Arc<Heartbeats>,
    pub(super) log: Arc<meta_engine::MetaLog>,
    /// The position that the log must reach before this node stands for election.
    pub(super) floor: Option<meta_engine::LogId>,
}

impl ElectionGuard {
    /// Watches for a silent leader until the consensus stops.
    pub(super) async fn run(self) {
        let metrics = MetricsWatch::of(&self.raft);
        let clock = &self.heartbeats.clock;
        let mut looked = clock.monotonic();
        let mut awake_since = Duration::ZERO;
        while metrics.borrow().running_state.is_ok() {
            clock.sleep(PERIOD).await;
            let now = clock.monotonic();
            if looked + PERIOD + ASLEEP < now && awake_since + AWAKE_MIN <= now {
                tracing::info!(
                    span = ?(now - looked),
                    "this node was suspended: restarting the wait for the leader's heartbeat"
                );
                awake_since = now;
            }
            looked = now;
            let leader = NodeId(metrics.borrow().vote.leader_id.node_id);
            let silent_since = awake_since.max(*self.heartbeats.heard.lock());
            let is_silent = silent_since.is_zero() || silent_since + self.peers.timeout(leader, SILENCE_MIN) <= now;
            let may_stand = is_silent && self.floor <= self.log.state().last;
            // Setting the switch wakes the Raft task.
            if may_stand != self.raft.runtime_config().is_elect_enabled() {
                self.raft.runtime_config().elect(may_stand);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use env::{ManualClock, UnixMillis};

    use super::*;

    #[tokio::test]
    async fn a_leader_is_silent_while_its_oldest_write_hangs_or_it_steps_aside() {
        let heartbeats = Heartbeats::new(Arc::new(ManualClock::new(UnixMillis(0))));
        for hangs in [false, true] {
            heartbeats.note_write_started();
            heartbeats.clock.sleep(Duration::from_secs(3)).await;
            assert_eq!(heartbeats.is_silent(), hangs);
        }
        heartbeats.note_write_ended();
        // The wait behind the first write does not count.
        heartbeats.clock.sleep(Duration::from_secs(3)).await;
        let silence = heartbeats.silence.set();
        assert!(heartbeats.is_silent());
        drop(silence);
        assert!(!heartbeats.is_silent());
    }

    #[test]
    fn only_the_newest_leader_counts_as_heard() {
        let heartbeats = Heartbeats::new(Arc::new(ManualClock::new(UnixMillis(0))));
        let metrics = RaftMetrics { current_leader: Some(1), ..RaftMetrics::new_initial(3) };
        heartbeats.note_leader_lost();
        heartbeats.note_heard(&Vote::new_committed(3, 2), &Vote::new(4, 1));
        assert_eq!(heartbeats.leader(&metrics), None);
        heartbeats.note_heard(&Vote::new_committed(4, 1), &Vote::new(4, 1));
        assert_eq!(heartbeats.leader(&metrics), Some(NodeId(1)));
    }
}
