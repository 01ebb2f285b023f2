//! [`Outbox`]: delays and combines the requests to a follower for which no client waits.
//!
//! A call with its sync costs a follower as much CPU time as several commands. No commit waits for a learner, and only
//! a read needs the commit index. A delay affects only speed, because Raft tolerates any delay in the network.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

use meta::Command;
use openraft::EntryPayload;
use parking_lot::Mutex;
use placement::NodeId;
use tokio::sync::watch;

use super::entry::{self, Entry};
use super::types::{AppendRequest, MetricsWatch};

/// How long a new commit index waits for an entry that carries it. A read learns it from the leader's response.
const COMMIT_DELAY: Duration = Duration::from_millis(5);

/// Maximum delay under load. A read suspends it for the same time.
const BULK_DELAY: Duration = Duration::from_millis(100);

/// An entry with this many commands indicates load. A lone client can share its entry with a background job.
const BUSY_COMMANDS_MIN: usize = 3;

/// Limits on the delayed commands, which the next read at the learner has to wait for: their number and their size.
const COMMANDS_MAX: usize = 128;
const BYTES_MAX: usize = 512 << 10;

/// The operations that wait for a follower.
#[derive(Clone, Copy, Debug)]
pub(super) enum Need {
    /// The follower serves reads.
    Reads,
    /// The follower is a voter without recent reads.
    Commits,
    /// The follower is a learner without recent reads.
    Nothing,
}

/// The leader's knowledge of each follower's [`Need`]. Times are on the monotonic clock.
#[derive(Default)]
pub(super) struct Demand {
    metrics: OnceLock<MetricsWatch>,
    reading_until: Mutex<BTreeMap<NodeId, watch::Sender<Duration>>>,
}

impl Demand {
    /// Takes the membership from `metrics`. Until then, every node counts as a voter.
    pub(super) fn follow(&self, metrics: MetricsWatch) {
        self.metrics.get_or_init(|| metrics);
    }

    /// Records that `node` has asked for a read index.
    pub(super) fn note_read(&self, node: NodeId, now: Duration) {
        self.reading_until.lock().entry(node).or_default().send_replace(now + BULK_DELAY);
    }

    /// Returns a receiver that signals the reads of `node`.
    pub(super) fn reads(&self, node: NodeId) -> watch::Receiver<Duration> {
        self.reading_until.lock().entry(node).or_default().subscribe()
    }

    pub(super) fn need(&self, node: NodeId, now: Duration) -> Need {
        if now < *self.reads(node).borrow() {
            return Need::Reads;
        }
        let votes = |metrics: &MetricsWatch| metrics.borrow().membership_config.voter_ids().any(|id| id == node.0);
        if self.metrics.get().is_none_or(votes) { Need::Commits } else { Need::Nothing }
    }
}

/// The unsent requests of one replication stream, combined into one. Times are on the monotonic clock.
#[derive(Default)]
pub(super) struct Outbox {
    request: Option<AppendRequest>,
    since: Duration,
    /// Whether the latest entries indicate load.
    is_busy: bool,
}

impl Outbox {
    /// Adds the next request of the stream.
    pub(super) fn push(&mut self, request: AppendRequest, now: Duration) {
        if !request.entries.is_empty() {
            self.is_busy = request.entries.iter().all(may_wait);
        }
        if let Some(held) = &mut self.request {
            assert_eq!((held.vote, held.last_log_id()), (request.vote, request.prev_log_id), "a stream has no gaps");
            held.leader_commit = request.leader_commit;
            held.entries.extend(request.entries);
        } else {
            self.request = Some(request);
            self.since = now;
        }
    }

    /// Returns when the request must be sent, if there is one. `need` is called only under load.
    pub(super) fn due(&self, need: impl FnOnce() -> Need) -> Option<Duration> {
        let entries = &self.request.as_ref()?.entries;
        let delay = match self.is_busy.then(need) {
            Some(Need::Nothing) if !is_full(entries) => BULK_DELAY,
            _ if !entries.is_empty() => Duration::ZERO,
            Some(Need::Commits) => BULK_DELAY,
            _ => COMMIT_DELAY,
        };
        Some(self.since + delay)
    }

    pub(super) fn has_entries(&self) -> bool {
        self.request.as_ref().is_some_and(|request| !request.entries.is_empty())
    }

    pub(super) fn take(&mut self) -> Option<AppendRequest> {
        self.request.take()
    }
}

/// Returns whether `entry` indicates load. Documents never wait, because nodes watch them without a read round.
fn may_wait(entry: &Entry) -> bool {
    let commands = commands_of(entry);
    BUSY_COMMANDS_MIN <= commands.len() && !commands.iter().any(Command::sets_document)
}

fn is_full(entries: &[Entry]) -> bool {
    let command_count: usize = entries.iter().map(|entry| commands_of(entry).len()).sum();
    let bytes: usize = entries.iter().flat_map(entry::encode).map(|stored| stored.payload.len()).sum();
    COMMANDS_MAX <= command_count || BYTES_MAX <= bytes
}

fn commands_of(entry: &Entry) -> &[Command] {
    match &entry.payload {
        EntryPayload::Normal(batch) => batch.content().commands.as_slice(),
        EntryPayload::Blank | EntryPayload::Membership(_) => &[],
    }
}

#[cfg(test)]
mod tests {
    use env::UnixMillis;
    use meta::BucketId;
    use meta::command::DeleteBucket;

    use super::*;
    use crate::raft::entry::Batch;
    use crate::raft::types::{LogId, Vote};

    fn id(index: u64) -> LogId {
        entry::raft_log_id(meta_engine::LogId { term: 1, node: 1, index })
    }

    fn commit(index: u64) -> AppendRequest {
        let last = Some(id(index));
        AppendRequest { vote: Vote::new_committed(1, 1), prev_log_id: last, entries: Vec::new(), leader_commit: last }
    }

    fn append(index: u64, command_count: usize, command_size: usize) -> AppendRequest {
        let command = (Command::DeleteBucket(DeleteBucket { bucket: BucketId(1) }), vec![0; command_size]);
        let payload = EntryPayload::Normal(Batch::new(UnixMillis(0), vec![command; command_count]));
        AppendRequest { entries: vec![Entry { log_id: id(index), payload }], ..commit(index - 1) }
    }

    #[test]
    fn only_requests_for_which_no_client_waits_are_delayed() {
        for (command_count, command_size, need, entry_delay, commit_delay) in [
            (1, 1, Need::Nothing, Duration::ZERO, COMMIT_DELAY),
            (8, 1, Need::Reads, Duration::ZERO, COMMIT_DELAY),
            (8, 1, Need::Commits, Duration::ZERO, BULK_DELAY),
            (8, 1, Need::Nothing, BULK_DELAY, BULK_DELAY),
            (COMMANDS_MAX, 1, Need::Nothing, Duration::ZERO, BULK_DELAY),
            (8, BYTES_MAX / 8, Need::Nothing, Duration::ZERO, BULK_DELAY),
        ] {
            let mut outbox = Outbox::default();
            for (request, delay) in [(append(1, command_count, command_size), entry_delay), (commit(1), commit_delay)] {
                outbox.push(request, Duration::ZERO);
                assert_eq!(outbox.due(|| need), Some(delay), "{command_count} of {command_size} bytes, {need:?}");
                assert!(outbox.take().is_some());
            }
        }
    }

    #[test]
    fn combined_requests_keep_the_first_deadline_and_the_last_commit_index() {
        let mut outbox = Outbox::default();
        for (millis, request) in [(0, append(1, 8, 1)), (1, commit(1)), (2, append(2, 8, 1)), (3, commit(2))] {
            outbox.push(request, Duration::from_millis(millis));
        }
        assert_eq!(outbox.due(|| Need::Nothing), Some(BULK_DELAY));
        let request = outbox.take().unwrap();
        assert_eq!((request.prev_log_id, request.leader_commit), (Some(id(0)), Some(id(2))));
        assert_eq!(request.entries.iter().map(|entry| entry.log_id.index).collect::<Vec<_>>(), [1, 2]);
    }

    #[test]
    fn a_read_signals_its_own_node_and_expires() {
        let demand = Demand::default();
        let reads = [2, 3].map(|node| demand.reads(NodeId(node)));
        demand.note_read(NodeId(2), Duration::ZERO);
        assert_eq!(reads.map(|reads| reads.has_changed().unwrap()), [true, false]);
        assert!(matches!(demand.need(NodeId(2), Duration::ZERO), Need::Reads));
        assert!(matches!(demand.need(NodeId(2), BULK_DELAY), Need::Commits));
    }
}
