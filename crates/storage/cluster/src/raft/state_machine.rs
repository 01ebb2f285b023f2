//! Implements openraft's state machine on the metadata engine.

use std::sync::Arc;

use env::{Bug, Env};
use meta::Command;
use meta_engine::{Committed, MetaEngine, PageSource, SnapshotHeader};
use openraft::storage::RaftStateMachine;
use openraft::{
    AnyError, BasicNode, EntryPayload, ErrorSubject, ErrorVerb, LogId, OptionalSend, RaftSnapshotBuilder, Snapshot,
    SnapshotMeta, StorageError, StorageIOError, StoredMembership,
};
use tokio::sync::watch;

use super::backlog::Backlog;
use super::entry::{self, BatchOutcomes, Entry, StateSnapshot, Types};
use super::log_store::{Recent, failure, invalid};

type StorageResult<T> = Result<T, StorageError<u64>>;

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
}

impl StateMachine {
    pub(crate) fn new(env: Env, engine: Arc<MetaEngine>, recent: Recent) -> Self {
        let applied = engine.applied().map_or(0, |id| id.index);
        let progress = Progress { applied: watch::Sender::new(applied), documents: watch::Sender::new(0) };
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

    fn membership(&self) -> StorageResult<StoredMembership<u64, BasicNode>> {
        let Some(bytes) = self.engine.membership() else { return Ok(StoredMembership::default()) };
        entry::decode_membership(&bytes).map_err(|error| invalid(ErrorSubject::StateMachine, ErrorVerb::Read, &error))
    }

    async fn apply_entry(&self, entry: Entry, backlog: Backlog) -> StorageResult<BatchOutcomes> {
        let id = entry::log_id(&entry.log_id);
        match entry.payload {
            EntryPayload::Blank => {
                self.engine.apply_blank(id);
                Ok(BatchOutcomes(Vec::new()))
            }
            EntryPayload::Membership(membership) => {
                let stored = StoredMembership::new(Some(entry.log_id), membership);
                let fail = |error| invalid(ErrorSubject::Apply(entry.log_id), ErrorVerb::Write, &error);
                self.engine.apply_membership(id, entry::encode_membership(&stored).map_err(fail)?);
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
                let outcomes =
                    outcomes.map_err(|error| failure(ErrorSubject::Apply(entry.log_id), ErrorVerb::Write, error))?;
                if batch.content().commands.iter().any(Command::sets_document) {
                    self.progress.documents.send_modify(|count| *count += 1);
                }
                Ok(BatchOutcomes(outcomes))
            }
        }
    }

    /// Returns the latest durable state as a snapshot. Nothing has to be built, because the engine flushes by itself.
    async fn snapshot(&self) -> StorageResult<Option<Snapshot<Types>>> {
        let header = self.engine.snapshot().await;
        let header = header.map_err(|error| failure(ErrorSubject::StateMachine, ErrorVerb::Read, error))?;
        let Some(header) = header else { return Ok(None) };
        Ok(Some(Snapshot { meta: meta_of(&header)?, snapshot: Box::new(StateSnapshot::Header(header)) }))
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
    pub(crate) async fn receive(
        &self,
        header: &SnapshotHeader,
        source: &dyn PageSource,
    ) -> meta::Result<Snapshot<Types>> {
        let unreadable = |_| meta::Error::Inconsistent("a snapshot has an unreadable membership");
        let meta = meta_of(header).map_err(unreadable)?;
        let fetched = self.engine.fetch_snapshot(header, source).await?;
        Ok(Snapshot { meta, snapshot: Box::new(StateSnapshot::Fetched(fetched)) })
    }
}

/// Returns openraft's metadata for a snapshot.
fn meta_of(header: &SnapshotHeader) -> StorageResult<SnapshotMeta<u64, BasicNode>> {
    let applied = header.applied();
    let membership = header.membership().map(entry::decode_membership).transpose();
    let membership = membership.map_err(|error| invalid(ErrorSubject::StateMachine, ErrorVerb::Read, &error))?;
    Ok(SnapshotMeta {
        last_log_id: Some(entry::raft_log_id(applied)),
        last_membership: membership.unwrap_or_default(),
        snapshot_id: format!("{}-{}", applied.term, applied.index),
    })
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> StorageResult<(Option<LogId<u64>>, StoredMembership<u64, BasicNode>)> {
        let membership = self.membership()?;
        Ok((self.engine.applied().map(entry::raft_log_id), membership))
    }

    async fn apply<I>(&mut self, entries: I) -> StorageResult<Vec<BatchOutcomes>>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        // The log entries are collected first, because the iterator of a generic caller may not be held across an
        // await.
        let entries: Vec<Entry> = entries.into_iter().collect();
        let mut responses = Vec::with_capacity(entries.len());
        let backlog = Backlog::new(&entries, self.recent.clone());
        for entry in entries {
            let index = entry.log_id.index;
            responses.push(self.apply_entry(entry, backlog.clone()).await?);
            self.recent.release(index);
            self.progress.applied.send_replace(index);
        }
        Ok(responses)
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> StorageResult<Box<StateSnapshot>> {
        let error = AnyError::error("chunked snapshot transfer is not supported");
        Err(StorageIOError::new(ErrorSubject::Snapshot(None), ErrorVerb::Write, error).into())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<u64, BasicNode>,
        snapshot: Box<StateSnapshot>,
    ) -> StorageResult<()> {
        let subject = || ErrorSubject::Snapshot(Some(meta.signature()));
        let StateSnapshot::Fetched(fetched) = *snapshot else {
            let error = AnyError::error("cannot install a snapshot that was not fetched");
            return Err(StorageIOError::new(subject(), ErrorVerb::Write, error).into());
        };
        let index = fetched.header().applied().index;
        let installed = self.engine.install_snapshot(fetched).await;
        installed.map_err(|error| failure(subject(), ErrorVerb::Write, error))?;
        self.recent.release(index);
        // The log entries that the installed snapshot replaces may have changed anything, so all watchers are notified.
        self.progress.applied.send_replace(index);
        self.progress.documents.send_modify(|count| *count += 1);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> StorageResult<Option<Snapshot<Types>>> {
        self.snapshot().await
    }
}

impl RaftSnapshotBuilder<Types> for StateMachine {
    async fn build_snapshot(&mut self) -> StorageResult<Snapshot<Types>> {
        if let Some(snapshot) = self.snapshot().await? {
            return Ok(snapshot);
        }
        self.engine.flush().await.map_err(|error| failure(ErrorSubject::StateMachine, ErrorVerb::Write, error))?;
        let none = || {
            let error = AnyError::error("a flush left no durable root");
            StorageIOError::new(ErrorSubject::StateMachine, ErrorVerb::Read, error)
        };
        Ok(self.snapshot().await?.ok_or_else(none)?)
    }
}
