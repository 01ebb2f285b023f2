//! [`VersionIds`]: translates between versions and the ids that clients see, which differ for imported versions.

use meta::record::{ImportedId, VersionName};
use meta::{BucketId, level, query};

use crate::bucket::Bucket;
use crate::error::Result;
use crate::store::Store;

/// The version ids of one bucket. Lookups never contact a migration source.
#[derive(Clone, Copy)]
pub struct VersionIds<'a> {
    store: &'a Store,
    bucket: BucketId,
    found_at: u64,
}

impl Store {
    /// Returns the version ids of `bucket`.
    pub fn version_ids(&self, bucket: &Bucket) -> VersionIds<'_> {
        VersionIds { store: self, bucket: bucket.id, found_at: bucket.found_at }
    }

    /// Returns the version id of another store, if a replica can keep it at the present feature level.
    pub fn importable_id(&self, text: &str) -> Option<ImportedId> {
        self.require_level(level::IMPORTED_IDS).ok().and_then(|()| ImportedId::parse(text))
    }

    /// Copies the versions of `key` from the bucket's migration source, if it has one, so that their ids are known.
    ///
    /// # Errors
    ///
    /// `MigrationSource`, and those of [`Store::put_object`].
    pub async fn fetch_versions(&self, bucket: &Bucket, key: &str) -> Result<()> {
        self.shadows().settle(bucket, key).await
    }
}

impl VersionIds<'_> {
    /// Returns the version of `key` that has the imported id `id`.
    ///
    /// # Errors
    ///
    /// `Unavailable`.
    pub async fn imported_version(self, key: &str, id: ImportedId) -> Result<Option<VersionName>> {
        let (metadata, bucket, key) = (self.store.metadata(), self.bucket, key.to_owned());
        let reading = metadata.read_since(self.found_at).await?;
        metadata.query_on(reading, move |view| query::imported_version(view, bucket, &key, &id)).await
    }

    /// Returns the id that clients see for a version of `key`.
    ///
    /// # Errors
    ///
    /// `Unavailable`.
    pub async fn public_id(self, key: &str, name: VersionName) -> Result<String> {
        let (metadata, bucket, key) = (self.store.metadata(), self.bucket, key.to_owned());
        let reading = metadata.read_since(self.found_at).await?;
        metadata.query_small(reading, move |view| query::public_id(view, bucket, &key, name)).await
    }
}
