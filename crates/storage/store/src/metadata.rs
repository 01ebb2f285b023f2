//! [`Metadata`]: queries and proposals on the cluster's metadata, and the protection of shards that are in use.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use cluster::Cluster;
use env::Env;
use futures_util::FutureExt;
use meta::record::WriteId;
use meta::{Command, InMemory, Reading, Refusal, Reply, View, query};

use crate::active::{ActiveRead, ActiveReads, ActiveWrite, ActiveWrites};
use crate::error::{Error, ProposeError, Result};

/// The metadata of the cluster. Everything that is asked of it or changed in it passes through here, so that it is
/// known how new a state this process has read.
pub(crate) struct Metadata {
    env: Env,
    cluster: Arc<Cluster>,
    writes: ActiveWrites,
    reads: ActiveReads,
    /// Index of the newest state that was read.
    read_index: AtomicU64,
}

impl Metadata {
    /// The metadata of `cluster`. Other nodes learn from now on what this process may still read.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub(crate) async fn open(env: Env, cluster: Arc<Cluster>) -> Result<Arc<Self>> {
        let (writes, reads) = (ActiveWrites::default(), ActiveReads::default());
        let metadata = Arc::new(Self { env, cluster, writes, reads, read_index: AtomicU64::new(0) });
        let (epoch, _) = metadata.query(|view| query::intent_epochs(view)).await?;
        metadata.writes.advance(epoch);
        metadata.tell_read_watermark();
        Ok(metadata)
    }

    /// The writes of this process that go on.
    pub(crate) fn writes(&self) -> &ActiveWrites {
        &self.writes
    }

    /// Asks a state that is not older than this call.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read, or not linearizably.
    pub(crate) async fn query<T: Send + 'static>(
        &self,
        question: impl FnOnce(&dyn View) -> meta::Result<T> + Send + 'static,
    ) -> Result<T> {
        let reading = self.read().await?;
        self.ask(reading, question).await
    }

    /// Asks one state.
    ///
    /// # Errors
    ///
    /// `Unavailable` when it cannot be read.
    pub(crate) async fn ask<T: Send + 'static>(
        &self,
        reading: Reading,
        question: impl FnOnce(&dyn View) -> meta::Result<T> + Send + 'static,
    ) -> Result<T> {
        let answer = self.env.blocking(move || question(reading.view.as_ref())).await;
        answer.map_err(Error::from)
    }

    /// As [`Metadata::ask`], for questions of a few single records: answered at once when they are in memory, which
    /// saves the way to another thread and back, several times the cost of the answer.
    pub(crate) async fn ask_little<T: Send + 'static>(
        &self,
        reading: Reading,
        question: impl Fn(&dyn View) -> meta::Result<T> + Send + 'static,
    ) -> Result<T> {
        let answer = match question(&InMemory(reading.view.as_ref())) {
            Err(meta::Error::NotInMemory) => self.env.blocking(move || question(reading.view.as_ref())).await,
            answer => answer,
        };
        answer.map_err(Error::from)
    }

    /// A state that is not older than this call. Notes how new it is.
    ///
    /// # Errors
    ///
    /// As [`Metadata::query`].
    pub(crate) async fn read(&self) -> Result<Reading> {
        let reading = self.cluster.consensus().read().await.map_err(Error::from)?;
        Ok(self.noted(reading))
    }

    /// A state that is not older than that of `index`, which this or another process has read. A request that has read
    /// one since it came in, to find its bucket or its sender, sees thereby all that was answered before it, and asks
    /// the cluster only once how far that is.
    ///
    /// # Errors
    ///
    /// As [`Metadata::query`].
    pub(crate) async fn read_since(&self, index: u64) -> Result<Reading> {
        let newest = self.cluster.consensus().newest();
        // It is only older where another process has read that state.
        if newest.index < index { self.read().await } else { Ok(self.noted(newest)) }
    }

    fn noted(&self, reading: Reading) -> Reading {
        self.read_index.fetch_max(reading.index, Ordering::AcqRel);
        reading
    }

    /// Has a command applied.
    pub(crate) async fn propose(&self, command: Command) -> Result<Reply, ProposeError> {
        match self.cluster.consensus().propose(command).await {
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(refusal)) => {
                if let Refusal::IntentEpochPassed { minimum } = refusal {
                    // This node has missed some: what it begins from now on can be committed.
                    self.writes.advance(minimum);
                }
                Err(ProposeError::Refused(refusal))
            }
            Err(meta::Error::Full) => Err(ProposeError::Full),
            Err(meta::Error::UpgradeUnfinished) => Err(ProposeError::UpgradeUnfinished),
            Err(error) => Err(ProposeError::Unknown(error.into())),
        }
    }

    /// A write id never used before. It begins with the time, so that the index by write grows at its end.
    pub(crate) fn new_write_id(&self) -> WriteId {
        const RANDOM_BITS: u32 = 80;
        let millis = u128::from(self.env.clock.now().0) << RANDOM_BITS;
        WriteId(millis | self.env.random_u128() >> (u128::BITS - RANDOM_BITS))
    }

    /// Begins a write: until the returned value is dropped, its shards are not taken for orphans.
    pub(crate) fn begin_write(&self) -> ActiveWrite {
        self.writes.begin(self.new_write_id())
    }

    /// Begins a read: until the returned value is dropped, the shards of any state taken from now on stay.
    pub(crate) fn begin_read(&self) -> ActiveRead {
        self.reads.begin(self.read_index())
    }

    /// The read watermark: the oldest state that a reader of this process may still read from. Readers that begin from
    /// now on see the newest state that it has read, or a newer one, and therefore none of the segments that were
    /// retired up to it.
    pub(crate) fn read_watermark(&self) -> u64 {
        let newest = self.read_index();
        self.reads.oldest().map_or(newest, |oldest| oldest.min(newest))
    }

    /// Has other nodes learn this process's read watermark as long as it is there.
    fn tell_read_watermark(self: &Arc<Self>) {
        let metadata = Arc::downgrade(self);
        let oldest = move || {
            let metadata = metadata.upgrade();
            async move {
                let metadata = metadata?;
                // A node that reads little would hold up the others: it looks at what is newest now.
                metadata.read().await.ok()?;
                Some(metadata.read_watermark())
            }
            .boxed()
        };
        self.cluster.tell_read_watermark(Arc::new(oldest));
    }

    /// The newest state that this process has read: later reads see this one or a newer one.
    fn read_index(&self) -> u64 {
        self.read_index.load(Ordering::Acquire)
    }
}
