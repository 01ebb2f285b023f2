//! The import mark: the totals that a bucket had when an import last ended (decision 0022).
//!
//! Other totals show that something else has changed the bucket since, as clients do after their switch. Another
//! import would undo these changes. The totals show nothing while an import runs, or after an interrupted one. A
//! client's change therefore also outdates the mark, before it takes effect.

use std::ops::Bound;

use meta::command::SetBucketConfiguration;
use meta::{BucketId, Command, Refusal, Reply, TreeId, View, level, query};

use crate::bucket::{Bucket, Buckets, ConfigurationKind};
use crate::error::{Error, ProposeError, Result};
use crate::metadata::Metadata;

const KIND: ConfigurationKind = ConfigurationKind::new(55).expect("not zero");
/// A mark that differs from all totals.
const OUTDATED: &[u8] = b"outdated";
/// The mark from the start of an import's changes to their end.
const RUNNING: &[u8] = b"running";
/// The feature level from which [`RUNNING`] is written.
const RUNNING_LEVEL: level::FeatureLevel = 9;

/// The state of a bucket's import mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImportState {
    /// An import is running, or was interrupted.
    Running,
    /// An import has ended, and the mark has the totals of that time.
    Ended,
    /// A client has changed the bucket since.
    Outdated,
}

tokio::task_local! {
    static UNMARKED: UnmarkedWrite;
}

/// The bucket of a client's write, if it had no import mark to outdate at the write's authorization.
#[derive(Clone, Copy)]
pub struct UnmarkedWrite(pub Option<BucketId>);

impl UnmarkedWrite {
    /// Runs `write`. If its commit follows the bucket's first mark, it outdates that mark and fails with `Unavailable`,
    /// because the import may already have replaced the object.
    pub fn scope<F: Future>(self, write: F) -> impl Future<Output = F::Output> {
        UNMARKED.scope(self, write)
    }

    /// Returns the bucket of the running write.
    pub(crate) fn bucket() -> Option<BucketId> {
        UNMARKED.try_with(|write| write.0).ok().flatten()
    }
}

impl Metadata {
    /// Submits a `command` of an [`UnmarkedWrite`] to `bucket`.
    pub(crate) async fn submit_unmarked(&self, bucket: BucketId, command: Command) -> Result<Reply, ProposeError> {
        let (consensus, unknown) = (self.cluster.consensus(), ProposeError::Unknown);
        let is_marked = move |view: &dyn View| Ok(query::bucket_configuration(view, bucket, KIND)?.is_some());
        // The only voter applies its commit before it returns. Any other node saves a read round with a guard.
        let may_lag = || self.cluster.commits_through_others() || !self.cluster.is_leader();
        if may_lag() {
            let absence = move |view: &dyn View| {
                (!is_marked(view)?).then(|| query::configuration_guard(view, bucket, &[KIND])).transpose()
            };
            if let Some(guard) = self.query_small(consensus.newest(), absence).await.map_err(unknown)? {
                match self.send(command.clone().guarded_by(guard)).await {
                    // This proves no mark: the leader refuses all guarded PUTs while any default encryption changes.
                    Err(ProposeError::Refused(Refusal::GuardFailed)) => {}
                    outcome => return outcome,
                }
            }
        }
        let reply = self.send(command).await?;
        let reading = if may_lag() { self.read().await.map_err(unknown)? } else { consensus.newest() };
        if !self.query_small(reading, is_marked).await.map_err(unknown)? {
            return Ok(reply);
        }
        let outdate = SetBucketConfiguration { bucket, kind: KIND, value: Some(OUTDATED.to_vec()) };
        // No failure may pass for a refusal of the write, whose shards would then be deleted.
        self.send(Command::SetBucketConfiguration(outdate)).await.map_err(|error| unknown(error.into()))?;
        Err(unknown(Error::Unavailable { reason: "an import into the bucket began during the write".to_owned() }))
    }
}

impl Buckets<'_> {
    /// Returns the state of the bucket's import mark, if it has one.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn import_state(self, bucket: &Bucket) -> Result<Option<ImportState>> {
        Ok(self.configuration(bucket, KIND).await?.map(|mark| match &mark[..] {
            RUNNING => ImportState::Running,
            OUTDATED => ImportState::Outdated,
            _ => ImportState::Ended,
        }))
    }

    /// Marks the bucket's present totals as the result of an import. Any mark but that of a running import
    /// stays. Does nothing below the feature level of marks, or if an unmarked bucket has changed during the import.
    ///
    /// # Errors
    ///
    /// Those of [`Buckets::set_configuration`].
    pub async fn mark_imported(self, bucket: &Bucket) -> Result<()> {
        let level = self.cluster.consensus().newest().view.level();
        let (mark, unchanged) = self.configuration_for_update(bucket, KIND).await?;
        if level < level::IMPORT_MARKS || mark.as_ref().is_some_and(|mark| *mark != RUNNING) {
            return Ok(());
        }
        let totals = self.present_mark(bucket).await?;
        if mark.is_none() && self.differs_from_record(bucket, &totals).await? {
            return Ok(());
        }
        self.set_configuration(&unchanged, KIND, Some(totals)).await
    }

    /// Returns whether the bucket's import mark differs from its totals, or the imported bucket was replaced.
    /// Returns `None` if the bucket has objects and no mark.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn has_changed_since_import(self, bucket: &Bucket) -> Result<Option<bool>> {
        let present = self.present_mark(bucket).await?;
        Ok(match self.configuration(bucket, KIND).await? {
            Some(mark) => Some(mark != RUNNING && mark != present),
            None if self.replaces_import(bucket).await? => Some(true),
            None => present.iter().all(|byte| *byte == 0).then_some(false),
        })
    }

    /// Starts the changes of an import, unless a client has changed the bucket. Returns whether a mark has shown that.
    ///
    /// # Errors
    ///
    /// `ConcurrentChange` after a client's change. Those of [`Buckets::set_configuration`].
    pub async fn begin_import(self, bucket: &Bucket) -> Result<bool> {
        let (mark, unchanged) = self.configuration_for_update(bucket, KIND).await?;
        let has_changed = self.has_changed_since_import(bucket).await?;
        if has_changed == Some(true) || mark.is_none() && self.has_changed_since_record(bucket).await? {
            return Err(Error::ConcurrentChange);
        }
        self.unmark_imported(&unchanged).await?;
        // A write that commits after this second look finds the mark itself.
        if mark.is_none() && self.has_changed_since_record(bucket).await? {
            self.outdate_import_mark(bucket).await?;
            return Err(Error::ConcurrentChange);
        }
        Ok(has_changed.is_some())
    }

    /// Replaces the import mark with that of a running import, or removes it below the feature level of that mark.
    ///
    /// # Errors
    ///
    /// Those of [`Buckets::set_configuration`].
    pub async fn unmark_imported(self, bucket: &Bucket) -> Result<()> {
        self.adopt_import_record(bucket).await?;
        let running = (RUNNING_LEVEL <= self.cluster.consensus().newest().view.level()).then_some(RUNNING);
        if self.configuration(bucket, KIND).await?.as_deref() != running {
            self.set_configuration(bucket, KIND, running.map(<[u8]>::to_vec)).await?;
        }
        Ok(())
    }

    /// Makes the import mark differ from all totals. Call it before a change by a client.
    ///
    /// # Errors
    ///
    /// Those of [`Buckets::set_configuration`].
    pub async fn outdate_import_mark(self, bucket: &Bucket) -> Result<()> {
        self.set_configuration(bucket, KIND, Some(OUTDATED.to_vec())).await
    }

    /// Returns the totals of a bucket without a mark. Below the feature level of [`RUNNING`], a running import has no
    /// mark either, so the totals show nothing.
    pub(crate) async fn unmarked_totals(self, bucket: &Bucket) -> Result<Option<Vec<u8>>> {
        let level = self.cluster.consensus().newest().view.level();
        if level < RUNNING_LEVEL || self.import_state(bucket).await?.is_some() {
            return Ok(None);
        }
        self.present_mark(bucket).await.map(Some)
    }

    async fn has_changed_since_record(self, bucket: &Bucket) -> Result<bool> {
        self.differs_from_record(bucket, &self.present_mark(bucket).await?).await
    }

    async fn present_mark(self, bucket: &Bucket) -> Result<Vec<u8>> {
        let tree = TreeId::Objects(bucket.id);
        let everything = (Bound::Unbounded, Bound::Unbounded);
        let totals = self.metadata.query(move |view: &dyn View| view.summary(tree, everything)).await?;
        // The number of records is left out, because bundling changes it.
        Ok([totals.objects, totals.bytes, totals.newest].map(u64::to_be_bytes).concat())
    }
}
