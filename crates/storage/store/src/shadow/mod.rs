//! [`Shadows`]: online migration. A bucket serves the objects of a migration source while it copies them (decision
//! 0022).
//!
//! A key is *settled* once it has been written here or all its versions have been copied. Until then the migration
//! source is authoritative for it. An operation settles its key first (`fill`), except that reads of large objects are
//! proxied (`read`). Listings merge both stores (`list`). The leader copies the remaining keys in the background and
//! then ends the migration (`sweep`). A [`Connector`] provides access to the migration source (`source_bucket`).

mod fill;
mod list;
mod read;
mod source_bucket;
mod splitter;
mod sweep;

use std::sync::{Arc, OnceLock};

use meta::command::SetShadow;
use meta::record::{SHADOW_PROGRESS, SHADOW_SOURCE, ShadowMark};
use meta::{Command, query};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub(crate) use self::read::Route;
pub use self::source_bucket::{Connector, History, HistoryPage, SourceBucket, SourceVersion};
pub use self::sweep::{Outcome, Pass, Progress};
use crate::bucket::{Bucket, ConfigurationKind};
use crate::error::{Error, Result};
use crate::speculation;
use crate::store::Store;

/// The format version of the metadata documents that store a migration's source and progress.
const VERSION: u8 = 1;

/// The location of the migration source, and the settings of the copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    /// Scheme, host and port of the source store.
    pub endpoint: String,
    /// The name of the source bucket.
    pub bucket: String,
    /// The region with which requests to the migration source are signed.
    pub region: String,
    /// The access key and the encrypted secret key for the migration source. `None` sends anonymous requests.
    pub credentials: Option<(String, String)>,
    /// Whether the source bucket has versions.
    pub is_versioned: bool,
    /// Whether the background copy is paused.
    pub is_paused: bool,
    /// Rate limit of the background copy, in bytes per second.
    pub rate: Option<u64>,
}

impl Source {
    /// Returns the URL of the source bucket.
    pub fn address(&self) -> String {
        format!("{}/{}", self.endpoint, self.bucket)
    }
}

/// The state that all migrations on a node share.
#[derive(Default)]
pub(crate) struct ShadowState {
    connector: OnceLock<Arc<dyn Connector>>,
    fills: fill::Fills,
}

/// Starts, monitors and ends the online migrations ("shadows") of buckets.
#[derive(Clone, Copy)]
pub struct Shadows<'a> {
    pub(crate) store: &'a Store,
}

impl Shadows<'_> {
    /// Sets the connector for migration sources. Later calls have no effect. Without one, keys that still need the
    /// source are unavailable.
    pub fn connect_by(self, connector: Arc<dyn Connector>) {
        self.store.shadow_state().connector.get_or_init(|| connector);
    }

    /// Starts a migration from `source` into an empty bucket, or changes the settings of a running migration.
    ///
    /// # Errors
    ///
    /// `BucketNotEmpty`, `UpgradeUnfinished`; `ConcurrentChange` if a migration started or ended since `bucket` was
    /// found.
    pub async fn set(self, bucket: &Bucket, source: &Source) -> Result<()> {
        let progress = bucket.shadow.is_none().then(|| Progress { from: source.address(), ..Progress::default() });
        self.propose(bucket, Some(source), progress.as_ref()).await
    }

    /// Ends a migration immediately. Keys that have not been copied remain only in the migration source.
    ///
    /// # Errors
    ///
    /// `ConcurrentChange` if it ended since `bucket` was found.
    pub async fn abandon(self, bucket: &Bucket) -> Result<()> {
        let Some(progress) = self.progress(bucket).await?.filter(|_| bucket.shadow.is_some()) else { return Ok(()) };
        self.propose(bucket, None, Some(&Progress { outcome: Some(Outcome::Abandoned), ..progress })).await
    }

    /// Returns the source of a running migration.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn source(self, bucket: &Bucket) -> Result<Option<Source>> {
        self.document(bucket, SHADOW_SOURCE).await
    }

    /// Returns the progress of a bucket's last migration, or `None` if it never had one.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn progress(self, bucket: &Bucket) -> Result<Option<Progress>> {
        self.document(bucket, SHADOW_PROGRESS).await
    }

    async fn propose(self, bucket: &Bucket, source: Option<&Source>, progress: Option<&Progress>) -> Result<()> {
        let ends = progress.is_some_and(|progress| progress.outcome.is_some());
        if ends {
            // This precedes the end, so that it is repeated after a crash.
            self.abort_copies(bucket).await?;
        }
        let (source, progress) = (source.map(encode), progress.map(encode));
        let command = SetShadow { bucket: bucket.id, shadow: bucket.shadow, source, progress, ends };
        self.store.metadata().propose(Command::SetShadow(Box::new(command))).await?;
        Ok(())
    }

    async fn document<T: DeserializeOwned>(self, bucket: &Bucket, kind: ConfigurationKind) -> Result<Option<T>> {
        let Some(bytes) = self.store.buckets().configuration(bucket, kind).await? else { return Ok(None) };
        let decoded = bytes.strip_prefix(&[VERSION]).and_then(|rest| postcard::from_bytes(rest).ok());
        decoded.map(Some).ok_or_else(|| Error::Unavailable {
            reason: "the stored migration settings or progress cannot be decoded".to_owned(),
        })
    }

    /// Connects to the migration source. Returns `None` once the migration has ended.
    async fn source_bucket(self, bucket: &Bucket) -> Result<Option<Arc<dyn SourceBucket>>> {
        let Some(source) = self.source(bucket).await? else { return Ok(None) };
        speculation::confirm().await?;
        let connector = self.store.shadow_state().connector.get();
        let connector = connector
            .ok_or_else(|| Error::MigrationSource("this process has no client for migration sources".to_owned()))?;
        connector.connect(self.store, bucket, &source).await.map(Some)
    }

    /// Returns the migration state of a key, or `None` once the migration has ended.
    async fn mark(self, bucket: &Bucket, key: &str) -> Result<Option<ShadowMark>> {
        let (id, key, metadata) = (bucket.id, key.to_owned(), self.store.metadata());
        let reading = metadata.read_since(bucket.found_at).await?;
        metadata.query_small(reading, move |view| query::shadow_mark(view, id, &key)).await
    }
}

fn encode(document: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(&(VERSION, document)).expect("strings and numbers can be encoded")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_documents_of_shadows() {
        let [endpoint, bucket, region, from, after] =
            ["http://old", "bucket", "region", "from", "after"].map(String::from);
        let pair = ("first".to_owned(), "second".to_owned());
        let (credentials, rate) = (Some(pair.clone()), Some(300));
        let source = Source { endpoint, bucket, region, credentials, is_versioned: true, is_paused: false, rate };
        let current =
            Pass { keys: 1, versions: 2, bytes: 300, copied: 4, failed: 5, conflicts: 6, problems: vec![pair] };
        let (previous, error, outcome) = (Some(Pass::default()), Some("error".to_owned()), Some(Outcome::Abandoned));
        let mut samples = golden::Samples::new("shadows");
        samples.add(4, "source", encode(&source));
        samples.add(4, "progress", encode(&Progress { from, after, current, previous, error, outcome }));
        samples.check();
    }
}
