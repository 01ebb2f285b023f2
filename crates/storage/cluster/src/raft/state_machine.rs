//! Implements openraft's state machine on the metadata engine.

use std::io;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use env::{Bug, Env};
use futures_util::{FutureExt, Stream, TryStreamExt};
use meta::Command;
use meta_engine::{Committed, MetaEngine, PageSource, SnapshotHeader};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use tokio::sync::watch;

use super::backlog::Backlog;
use super::entry::{self, BatchOutcomes, Entry, StateSnapshot};
use super::log_store::{Recent, failure};
use super::types::{LogId, Snapshot, SnapshotMeta, StoredMembership, Types};

/// The metadata engine behind openraft's state machine interface. Clones share their state.
#[derive(Clone)]
pub(crate) struct StateMachine {
    env: Env,
    engine: Arc<MetaEngine>,
    recent: Recent,
    progress: Arc<Progress>,
}

/// The progress of the state machine, which other tasks wait for.
struct Progress {
    /// Index of the last applied log entry.
    applied: watch::Sender<u64>,
    /// Counts the log entries that changed metadata documents or the placement table.
    documents: watch::Sender<u64>,
    /// Whether the application of a log entry has panicked. No further entry is applied.
    has_panicked: AtomicBool,
}

impl StateMachine {
    pub(crate) fn new(env: Env, engine: Arc<MetaEngine>, recent: Recent) -> Self {
        let applied = engine.applied().map_or(0, |id| id.index);
        let progress = Progress {
            applied: watch::Sender::new(applied),
            documents: watch::Sender::new(0),
            has_panicked: AtomicBool::new(false),
        };
        Self { env, engine, recent, progress: Arc::new(progress) }
    }

    /// Returns a receiver for the index of the last applied entry.
    pub(crate) fn applied(&self) -> watch::Receiver<u64> {
        self.progress.applied.subscribe()
    }

    /// Returns a receiver that signals possible changes to a metadata document or the placement table.
    pub(crate) fn documents(&self) -> watch::Receiver<u64> {
        self.progress.documents.subscribe()
    }

    /// Returns whether the application of a log entry has panicked.
    pub(super) fn has_panicked(&self) -> bool {
        self.progress.has_panicked.load(Ordering::Acquire)
    }

    fn membership(&self) -> io::Result<StoredMembership> {
        let Some(bytes) = self.engine.membership() else { return Ok(StoredMembership::default()) };
        entry::decode_membership(&bytes).map_err(io::Error::other)
    }

    /// Applies `entry`, and converts a panic into an error, which stops Raft at once. openraft would notice the panic
    /// only at its next call to the state machine, and the node would look healthy until then.
    async fn apply_or_stop(&self, entry: Entry, backlog: Backlog) -> io::Result<BatchOutcomes> {
        let index = entry.log_id.index;
        // Unwinding is safe, because the engine publishes the effects of an entry only after its last command.
        AssertUnwindSafe(self.apply_entry(entry, backlog)).catch_unwind().await.unwrap_or_else(|_| {
            self.progress.has_panicked.store(true, Ordering::Release);
            Err(io::Error::other(format!("the state machine panicked at log entry {index}")))
        })
    }

    async fn apply_entry(&self, entry: Entry, backlog: Backlog) -> io::Result<BatchOutcomes> {
        let id = entry::log_id(&entry.log_id);
        debug_assert!(
            self.engine.applied().is_none_or(|applied| applied.index < id.index),
            "log entries are applied once, in the order of their indexes"
        );
        match entry.payload {
            EntryPayload::Blank => {
                self.engine.apply_blank(id);
                Ok(BatchOutcomes(Vec::new()))
            }
            EntryPayload::Membership(membership) => {
                let stored = StoredMembership::new(Some(entry.log_id), membership);
                self.engine.apply_membership(id, entry::encode_membership(&stored).map_err(io::Error::other)?);
                Ok(BatchOutcomes(Vec::new()))
            }
            EntryPayload::Normal(batch) => {
                let (engine, content) = (self.engine.clone(), batch.content().clone());
                self.engine.wait_for_space().await;
                let mut stamp = content.stamp(id.index);
                if Bug::ClockInState.is_injected() {
                    stamp.time = self.env.clock.now();
                }
                let committed = Committed { stamp, commands: content };
                let applied = move || engine.apply_committed(id, &committed, &|index| backlog.first_from(index));
                let outcomes = self.env.blocking(applied).await;
                let outcomes = outcomes.map_err(failure)?;
                assert_eq!(
                    outcomes.len(),
                    batch.content().commands.len(),
                    "apply returns one outcome for each command"
                );
                if batch.content().commands.iter().any(Command::sets_document) {
                    self.progress.documents.send_modify(|count| *count += 1);
                }
                Ok(BatchOutcomes(outcomes))
            }
        }
    }

    /// Returns the latest durable state as a snapshot. Nothing has to be built, because the engine flushes by itself.
    async fn snapshot(&self) -> io::Result<Option<Snapshot>> {
        let header = self.engine.snapshot().await;
        let header = header.map_err(failure)?;
        let Some(header) = header else { return Ok(None) };
        Ok(Some(Snapshot { meta: meta_of(&header)?, snapshot: StateSnapshot::Header(header) }))
    }

    /// Fetches the missing pages of another node's snapshot from `source`, and returns a snapshot that can be
    /// installed.
    ///
    /// This must complete before the snapshot is passed to openraft, which applies nothing during an installation and
    /// treats its failure as a storage failure. After a cancellation or an error, the next call resumes the fetch.
    ///
    /// # Errors
    ///
    /// As [`MetaEngine::fetch_snapshot`].
    pub(crate) async fn receive(&self, header: &SnapshotHeader, source: &dyn PageSource) -> meta::Result<Snapshot> {
        let unreadable = |_| meta::Error::Inconsistent("a snapshot has an unreadable membership");
        let meta = meta_of(header).map_err(unreadable)?;
        let fetched = self.engine.fetch_snapshot(header, source).await?;
        Ok(Snapshot { meta, snapshot: StateSnapshot::Fetched(fetched) })
    }
}

/// Returns openraft's metadata for a snapshot.
fn meta_of(header: &SnapshotHeader) -> io::Result<SnapshotMeta> {
    let applied = header.applied();
    let membership = header.membership().map(entry::decode_membership).transpose();
    let membership = membership.map_err(io::Error::other)?;
    Ok(SnapshotMeta { last_log_id: Some(entry::raft_log_id(applied)), last_membership: membership.unwrap_or_default() })
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = StateSnapshot;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let membership = self.membership()?;
        Ok((self.engine.applied().map(entry::raft_log_id), membership))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        let (entries, responders): (Vec<Entry>, Vec<_>) = entries.try_collect().await?;
        let backlog = Backlog::new(&entries, self.recent.clone());
        for (entry, responder) in entries.into_iter().zip(responders) {
            let index = entry.log_id.index;
            let outcomes = self.apply_or_stop(entry, backlog.clone()).await?;
            self.recent.release(index);
            self.progress.applied.send_replace(index);
            if let Some(responder) = responder {
                responder.send(outcomes);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, _: &SnapshotMeta, snapshot: StateSnapshot) -> io::Result<()> {
        let StateSnapshot::Fetched(fetched) = snapshot else {
            return Err(io::Error::other("cannot install a snapshot that was not fetched"));
        };
        let index = fetched.header().applied().index;
        let installed = self.engine.install_snapshot(fetched).await;
        installed.map_err(failure)?;
        self.recent.release(index);
        // The log entries that the installed snapshot replaces may have changed anything, so all watchers are notified.
        self.progress.applied.send_replace(index);
        self.progress.documents.send_modify(|count| *count += 1);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        self.snapshot().await
    }
}

impl RaftSnapshotBuilder<Types> for StateMachine {
    type SnapshotData = StateSnapshot;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        if let Some(snapshot) = self.snapshot().await? {
            return Ok(snapshot);
        }
        self.engine.flush().await.map_err(failure)?;
        self.snapshot().await?.ok_or_else(|| io::Error::other("a flush left no durable root"))
    }
}
