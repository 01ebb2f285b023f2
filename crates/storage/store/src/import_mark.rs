//! The import mark: the totals that a bucket had when an import last ended (decision 0022).
//!
//! Other totals show that something else has changed the bucket since, as clients do after their switch. Another
//! import would undo these changes. The totals show nothing while an import runs, or after an interrupted one. A
//! client's change therefore also outdates the mark, before it takes effect.

use std::ops::Bound;

use meta::{TreeId, View, level, query};

use crate::bucket::{Bucket, Buckets, ConfigurationKind};
use crate::error::{Error, Result};
use crate::speculation::Speculation;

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

    /// Returns whether a bucket that had no import mark at the start of this request has one now. Call it after the
    /// request's commit.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn has_first_import_mark(self, bucket: &Bucket) -> Result<bool> {
        // A guarded commit has checked the bucket's record, which changes with each configuration.
        if Speculation::current().is_some_and(|speculation| speculation.is_committed()) {
            return Ok(false);
        }
        // The only voter has applied its commit. Any other node may still lag.
        let may_lag = self.cluster.commits_through_others() || !self.cluster.is_leader();
        let reading = if may_lag { self.metadata.read().await? } else { self.cluster.consensus().newest() };
        let id = bucket.id;
        Ok(self.metadata.query_small(reading, move |view| query::bucket_configuration(view, id, KIND)).await?.is_some())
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
