//! Implements openraft's log storage on the metadata log.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use env::{Bug, Env};
use meta::level::FeatureLevel;
use meta_engine::{Durable, MetaEngine, MetaLog};
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use parking_lot::Mutex;
use placement::NodeId;
use tokio::sync::watch;

use super::entry::{self, Entry};
use super::heartbeats::Heartbeats;
use super::types::{LogId, Types, Vote};

/// Timeout for the installation of a fully fetched snapshot.
const INSTALL_WAIT: Duration = Duration::from_secs(60);

/// Interval between checks whether a log entry can be appended without a gap.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Maximum payload of the log entries in one call to a follower. A larger entry is sent alone.
const CALL_BYTES_MAX: usize = 4 << 20;

/// The metadata log behind openraft's storage interface. Clones share their state.
#[derive(Clone)]
pub(crate) struct LogStore {
    env: Env,
    node: NodeId,
    log: Arc<MetaLog>,
    recent: Recent,
    /// The log position up to which the state is durable without the log.
    durable: watch::Receiver<Durable>,
    /// The highest feature level that this release supports.
    highest: FeatureLevel,
    heartbeats: Arc<Heartbeats>,
}

/// A cache of decoded log entries that are appended but not yet applied. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Recent {
    entries: Arc<Mutex<BTreeMap<u64, Entry>>>,
    /// The index of the last entry that is known to be committed.
    committed: Arc<AtomicU64>,
}

impl Recent {
    pub(super) fn insert(&self, entry: Entry) {
        self.entries.lock().insert(entry.log_id.index, entry);
    }

    pub(super) fn note_committed(&self, index: u64) {
        self.committed.fetch_max(index, Ordering::AcqRel);
    }

    /// Returns the first result of `select` among the committed entries from `index` on.
    pub(super) fn find_committed<T>(&self, index: u64, select: impl Fn(&Entry) -> Option<T>) -> Option<T> {
        let committed = self.committed.load(Ordering::Acquire);
        let entries = self.entries.lock();
        entries.range(index..).take_while(|(index, _)| **index <= committed).find_map(|(_, entry)| select(entry))
    }

    fn truncate(&self, index: u64) {
        self.entries.lock().split_off(&index);
    }

    /// Evicts the cached log entries up to and including `index`, which have been applied.
    pub(crate) fn release(&self, index: u64) {
        let mut entries = self.entries.lock();
        *entries = entries.split_off(&(index + 1));
    }

    /// Returns all log entries of `range` from the cache, or `None` if some are not cached.
    fn get(&self, range: Range<u64>) -> Option<Vec<Entry>> {
        let entries = self.entries.lock();
        range.map(|index| entries.get(&index).cloned()).collect()
    }
}

impl LogStore {
    pub(super) fn new(
        env: Env,
        node: NodeId,
        log: Arc<MetaLog>,
        recent: Recent,
        engine: &MetaEngine,
        heartbeats: Arc<Heartbeats>,
    ) -> Self {
        Self { env, node, log, recent, durable: engine.durable(), highest: engine.highest_level(), heartbeats }
    }

    /// Purges the log entries up to and including `id` once their effects are durable. openraft may request the purge
    /// while the snapshot that replaces them is still being installed.
    async fn let_go(mut self, id: meta_engine::LogId) {
        let is_durable = |durable: &Durable| durable.newest.is_some_and(|newest| id.index <= newest.index);
        tokio::select! {
            biased;
            _ = self.durable.wait_for(is_durable) => {}
            () = self.env.clock.sleep(INSTALL_WAIT) => {}
        }
        if !is_durable(&self.durable.borrow()) {
            tracing::warn!(
                index = id.index,
                "log purge skipped: the state that replaces the entries is not durable yet"
            );
            return;
        }
        if let Err(error) = self.log.purge(id).await {
            tracing::debug!(%error, "cannot purge log entries");
        }
    }

    /// Waits until entry `index` can be appended without a gap. After a snapshot is installed, the log may first have
    /// to be reset to the snapshot's position.
    pub(super) async fn wait_for_place(&self, index: u64) -> io::Result<()> {
        let follows = || index <= self.log.state().last.map_or(0, |last| last.index + 1);
        let mut expired = self.env.clock.sleep(INSTALL_WAIT);
        while !follows() {
            tokio::select! {
                biased;
                () = &mut expired => return Err(failure(meta::Error::Unavailable)),
                () = self.env.clock.sleep(POLL_INTERVAL) => {}
            }
        }
        Ok(())
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        let range = self.existing(range);
        if let Some(entries) = self.recent.get(range.clone()) {
            return Ok(entries);
        }
        let log = self.log.clone();
        let read = self.env.blocking(move || log.read(range)).await;
        let stored = read.map_err(failure)?;
        stored.into_iter().map(|entry| decode(entry, self.highest)).collect()
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.try_get_log_entries(self.log.limited(start..end, CALL_BYTES_MAX)).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        stored_vote(&self.log).map_err(io::Error::other)
    }
}

impl LogStore {
    /// Returns the part of `range` that the log holds.
    fn existing(&self, range: impl RangeBounds<u64>) -> Range<u64> {
        let state = self.log.state();
        let first = state.purged.map_or(0, |id| id.index + 1);
        let end = state.last.map_or(0, |id| id.index + 1);
        let from = match range.start_bound() {
            Bound::Included(&index) => index,
            Bound::Excluded(&index) => index + 1,
            Bound::Unbounded => 0,
        };
        let to = match range.end_bound() {
            Bound::Included(&index) => index + 1,
            Bound::Excluded(&index) => index,
            Bound::Unbounded => u64::MAX,
        };
        let from = from.max(first);
        from..to.min(end).max(from)
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let state = self.log.state();
        let [last_purged_log_id, last_log_id] = [state.purged, state.last].map(|id| id.map(entry::raft_log_id));
        Ok(LogState { last_purged_log_id, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        // A leader keeps the stored vote of its candidacy. It sends entries before its own log has them, so it must not
        // resume its term after a crash. Releases up to 0.7 would do so after a rollback.
        let is_own_victory = vote.is_committed() && vote.leader_id.node_id == self.node.0;
        if is_own_victory || Bug::VotesForgotten.is_injected() {
            return Ok(());
        }
        let encoded = postcard::to_vec(vote).map_err(io::Error::other)?;
        let start = self.env.clock.monotonic();
        let _guard = self.heartbeats.syncs_vote.set();
        self.log.save_vote(encoded.into()).await.map_err(failure)?;
        self.heartbeats.note_vote_written(start);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let committed = committed.as_ref().map(entry::log_id);
        self.log.save_committed(committed);
        self.recent.note_committed(committed.map_or(0, |id| id.index));
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.log.committed().map(entry::raft_log_id))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut stored = Vec::new();
        for entry in entries {
            stored.push(entry::encode(&entry).map_err(io::Error::other)?);
            self.recent.insert(entry);
        }
        if let Some(first) = stored.first() {
            self.wait_for_place(first.id.index).await?;
        }
        self.heartbeats.note_write_started();
        let heartbeats = self.heartbeats.clone();
        let done = Box::new(move |durable: meta_engine::Result<()>| {
            heartbeats.note_write_ended();
            callback.io_completed(durable.map_err(io::Error::other));
        });
        self.log.append(stored, done).await.map_err(failure)
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let index = last.map_or(0, |id| id.index + 1);
        self.recent.truncate(index);
        self.log.truncate(index).await.map_err(failure)
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        // The purge runs in its own task, because it would otherwise block openraft's main loop.
        let purging = self.clone().let_go(entry::log_id(&log_id));
        self.env.spawn.task("raft-log-purge", Box::pin(purging));
        Ok(())
    }
}

fn decode(stored: meta_engine::LogEntry, highest: FeatureLevel) -> io::Result<Entry> {
    let index = stored.id.index;
    let kind = stored.kind;
    let decoded = entry::decode(stored.clone(), highest);
    if !matches!(decoded, Ok(Some(_)))
        && let Some(level) = entry::unreached_level(&stored, highest)
    {
        return Err(failure(meta::Error::Unreached { level, highest }));
    }
    match decoded {
        Ok(Some(entry)) => Ok(entry),
        Ok(None) => Err(io::Error::other(format!("log entry of kind {kind} is not supported by this release"))),
        Err(error) => Err(io::Error::other(format!("cannot decode log entry {index}: {error}"))),
    }
}

/// Returns the vote in `log`, without I/O. The node has granted no higher vote.
pub(super) fn stored_vote(log: &MetaLog) -> Result<Option<Vote>, entry::DecodeError> {
    log.vote().map(|bytes| postcard::from_bytes(&bytes)).transpose()
}

/// Converts a metadata error for openraft. Raft stops on such an error, and the node can no longer change metadata.
pub(crate) fn failure(error: impl Into<meta::Error>) -> io::Error {
    io::Error::other(error.into())
}
