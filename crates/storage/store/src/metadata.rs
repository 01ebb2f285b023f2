//! [`Metadata`]: queries and proposals on the cluster's metadata, and the protection of shards that are in use.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use cluster::Cluster;
use env::{Bug, Env, UnixMillis};
use futures_util::FutureExt;
use meta::query::{GroupSelection, LayoutState, LookUpLayouts, Question};
use meta::record::WriteId;
use meta::{Command, InMemory, Reading, Refusal, Reply, View, level, query};

use crate::active::{ActiveRead, ActiveReads, ActiveWrite, ActiveWrites};
use crate::error::{Error, ProposeError, Result};
use crate::import_mark::UnmarkedWrite;
use crate::speculation::Speculation;

/// The random bits of a write id, which follow its timestamp.
const RANDOM_BITS: u32 = 80;

/// Maximum number of layouts in one query.
const LAYOUTS_MAX: usize = 1024;

/// The metadata of the cluster. All queries and proposals pass through this type, so that it can track the newest view
/// that this process has read.
pub(crate) struct Metadata {
    env: Env,
    pub(crate) cluster: Arc<Cluster>,
    writes: ActiveWrites,
    reads: ActiveReads,
    /// The log index of the newest view of the metadata that this process has read.
    read_index: AtomicU64,
}

impl Metadata {
    /// Opens the metadata of `cluster`, and starts to report this process's read watermark to other nodes.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub(crate) async fn open(env: Env, cluster: Arc<Cluster>) -> Result<Arc<Self>> {
        let (writes, reads) = (ActiveWrites::default(), ActiveReads::default());
        let metadata = Arc::new(Self { env, cluster, writes, reads, read_index: AtomicU64::new(0) });
        let (epoch, _) = metadata.query(|view| query::intent_epochs(view)).await?;
        metadata.writes.advance(epoch);
        metadata.report_read_watermark();
        Ok(metadata)
    }

    /// Returns the active writes of this process.
    pub(crate) fn writes(&self) -> &ActiveWrites {
        &self.writes
    }

    /// Runs a linearizable query, on a view that is not older than this call.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read linearizably.
    pub(crate) async fn query<T: Send + 'static>(
        &self,
        query: impl FnOnce(&dyn View) -> meta::Result<T> + Send + 'static,
    ) -> Result<T> {
        let reading = self.read().await?;
        self.query_on(reading, query).await
    }

    /// Runs a linearizable query of background work. Only such queries and those of the cluster state succeed on a
    /// storage node, whose topology is then at least as new as the answer.
    ///
    /// # Errors
    ///
    /// As [`Metadata::query`].
    pub(crate) async fn ask<Q: Question>(&self, question: Q, groups: Arc<GroupSelection>) -> Result<Q::Answer> {
        match self.cluster.remote_queries() {
            Some(remote) => remote.ask(&question, &groups).await.map_err(Error::of_document),
            None => self.query(move |view| question.answer(view, &groups)).await,
        }
    }

    /// Looks up the layouts `ids`. An id that the result omits permits no action.
    ///
    /// # Errors
    ///
    /// As [`Metadata::query`].
    pub(crate) async fn layouts(&self, ids: &[WriteId]) -> Result<BTreeMap<WriteId, LayoutState>> {
        let mut states = BTreeMap::new();
        for ids in ids.chunks(LAYOUTS_MAX) {
            let answer = self.ask(LookUpLayouts(ids.to_vec()), Arc::default()).await;
            states.extend(self.with_injected_bugs(ids, answer)?);
        }
        Ok(states)
    }

    /// Returns `answer`, unless a bug in the lookups of storage nodes is injected.
    fn with_injected_bugs(
        &self,
        ids: &[WriteId],
        answer: Result<BTreeMap<WriteId, LayoutState>>,
    ) -> Result<BTreeMap<WriteId, LayoutState>> {
        let bugs = [Bug::OutsideIsAbsent, Bug::FailedLookupIsAbsent, Bug::EpochOfLaterState];
        if !bugs.into_iter().any(Bug::is_injected) || self.cluster.role().stores_metadata() {
            return answer;
        }
        let (_, epoch_min) = query::intent_epochs(self.cluster.consensus().newest().view.as_ref())?;
        let mut states = if Bug::FailedLookupIsAbsent.is_injected() { answer.unwrap_or_default() } else { answer? };
        for id in ids {
            let is_absent = match states.get(id) {
                Some(LayoutState::Absent { .. }) => Bug::EpochOfLaterState.is_injected(),
                Some(_) => Bug::OutsideIsAbsent.is_injected(),
                None => true,
            };
            states.extend(is_absent.then_some((*id, LayoutState::Absent { epoch_min })));
        }
        Ok(states)
    }

    /// Runs a query on the given view of the metadata, off the async reactor.
    ///
    /// # Errors
    ///
    /// `Unavailable` when it cannot be read.
    pub(crate) async fn query_on<T: Send + 'static>(
        &self,
        reading: Reading,
        query: impl FnOnce(&dyn View) -> meta::Result<T> + Send + 'static,
    ) -> Result<T> {
        let result = self.env.blocking(move || query(reading.view.as_ref())).await;
        result.map_err(Error::from)
    }

    /// Like [`Metadata::query_on`], for lookups of a few records. If they are in memory, the query runs on the calling
    /// thread, because a round trip to another thread would cost several times more than the lookup.
    pub(crate) async fn query_small<T: Send + 'static>(
        &self,
        reading: Reading,
        query: impl Fn(&dyn View) -> meta::Result<T> + Send + 'static,
    ) -> Result<T> {
        let result = match query(&InMemory(reading.view.as_ref())) {
            Err(meta::Error::NotInMemory) => self.env.blocking(move || query(reading.view.as_ref())).await,
            result => result,
        };
        result.map_err(Error::from)
    }

    /// Returns a view of the metadata that is not older than this call, and records its log index.
    ///
    /// # Errors
    ///
    /// As [`Metadata::query`].
    pub(crate) async fn read(&self) -> Result<Reading> {
        let reading = self.cluster.consensus().read().await.map_err(Error::from)?;
        Ok(self.noted(reading))
    }

    /// Returns a view of the metadata that is not older than the log index `index`, which this or another process has
    /// read.
    ///
    /// A request gets a read index once, when it looks up its bucket or its sender. Any view at least that new includes
    /// all writes that were acknowledged before the request arrived, so no further round trip is needed.
    /// A request with a [`Speculation`] has no read index, and gets a view that records its lookups.
    ///
    /// # Errors
    ///
    /// As [`Metadata::query`].
    pub(crate) async fn read_since(&self, index: u64) -> Result<Reading> {
        let newest = self.cluster.consensus().newest();
        let local = match Speculation::current() {
            Some(speculation) => speculation.admit(newest),
            None => Some(newest),
        };
        // The local view can be older than `index` only if another process read that index. It must then catch up.
        match local.filter(|local| index <= local.index) {
            Some(local) => Ok(self.noted(local)),
            None => self.read().await,
        }
    }

    fn noted(&self, reading: Reading) -> Reading {
        self.read_index.fetch_max(reading.index, Ordering::AcqRel);
        reading
    }

    /// Proposes a command and waits until it is applied.
    pub(crate) async fn propose(&self, command: Command) -> Result<Reply, ProposeError> {
        match Speculation::current() {
            Some(speculation) => Box::pin(speculation.propose(command)).await,
            None => self.submit(command).await,
        }
    }

    /// Like [`Metadata::propose`], but ignores the speculation of the running request.
    pub(crate) async fn submit(&self, command: Command) -> Result<Reply, ProposeError> {
        let has_marks = || level::IMPORT_MARKS <= self.cluster.consensus().newest().view.level();
        // The guard of a speculation covers the bucket's record, which changes with each configuration.
        match UnmarkedWrite::bucket().filter(|_| command.accepts_guard() && has_marks()) {
            Some(bucket) => Box::pin(self.submit_unmarked(bucket, command)).await,
            None => self.send(command).await,
        }
    }

    /// Proposes `command` as it is.
    pub(crate) async fn send(&self, command: Command) -> Result<Reply, ProposeError> {
        match self.cluster.consensus().propose(command).await {
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(refusal)) => {
                if let Refusal::IntentEpochPassed { minimum } = refusal {
                    // This node has missed some intent epochs. Catch up, so that new writes can be committed.
                    self.writes.advance(minimum);
                }
                Err(ProposeError::Refused(refusal))
            }
            Err(meta::Error::Full) => Err(ProposeError::Full),
            Err(meta::Error::UpgradeUnfinished) => Err(ProposeError::UpgradeUnfinished),
            Err(error) => Err(ProposeError::Unknown(error.into())),
        }
    }

    /// Returns a unique write id. It starts with a timestamp, so that the write index grows at its end.
    pub(crate) fn new_write_id(&self) -> WriteId {
        let first = first_write_id_at(self.env.clock.now());
        WriteId(first.0 | self.env.random_u128() >> (u128::BITS - RANDOM_BITS))
    }

    /// Starts a write. Its shards are safe from orphan collection until the returned guard is dropped.
    pub(crate) fn begin_write(&self) -> ActiveWrite {
        self.writes.begin(self.new_write_id())
    }

    /// Returns the number of reads and writes that this process has started.
    pub(crate) fn begun_count(&self) -> u64 {
        self.reads.begun_count() + self.writes.begun_count()
    }

    /// Starts a read. Until the returned guard is dropped, the shards of every view taken from now on are not freed.
    pub(crate) fn begin_read(&self) -> ActiveRead {
        self.reads.begin(self.read_index())
    }

    /// Returns the read watermark: the index of the oldest view that a reader in this process can still use. New
    /// readers see at least the newest view that the process has read. No reader can therefore see a segment that was
    /// retired at or before the watermark.
    pub(crate) fn read_watermark(&self) -> u64 {
        let newest = self.read_index();
        self.reads.oldest().map_or(newest, |oldest| oldest.min(newest))
    }

    /// Registers the callback through which other nodes query this process's read watermark.
    fn report_read_watermark(self: &Arc<Self>) {
        let metadata = Arc::downgrade(self);
        let oldest = move || {
            let metadata = metadata.upgrade();
            async move {
                let metadata = metadata?;
                // Refresh the view first, or an idle node would hold back garbage collection.
                metadata.read().await.ok()?;
                Some(metadata.read_watermark())
            }
            .boxed()
        };
        self.cluster.report_read_watermark(Arc::new(oldest));
    }

    /// Returns the index of the newest view that this process has read. Later reads see at least this view.
    fn read_index(&self) -> u64 {
        self.read_index.load(Ordering::Acquire)
    }
}

/// Returns the lowest id that a write can get at `time`.
pub(crate) fn first_write_id_at(time: UnixMillis) -> WriteId {
    WriteId(u128::from(time.0) << RANDOM_BITS)
}
