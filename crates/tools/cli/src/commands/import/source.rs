//! [`Source`]: all that an import reads. `service_source` and `volume_source` implement it.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use s3_client::{Checksum, Details, Object};

use super::Import;
use super::report::Report;
use super::settings::Setting;
use crate::Result;
use crate::commands::minio_export::Archive;
use crate::services::place::Remote;

/// A read from a source.
pub(super) type Reading<'a, T> = BoxFuture<'a, Result<T>>;

/// The keys of a bucket, in byte order.
pub(super) type SourceKeys = BoxStream<'static, Result<Box<dyn SourceKey>>>;

/// One of MinIO's exports.
#[derive(Clone, Copy)]
pub(super) enum Export {
    Identities,
    Buckets,
}

/// The store that an import reads.
pub(super) trait Source: Send + Sync {
    /// Formats the name of a bucket for messages.
    fn shown(&self, bucket: &str) -> String;

    /// Returns the presumed name of MinIO's root user.
    fn root_user(&self) -> Option<String>;

    /// Returns whether the store is MinIO. The caller has access to `bucket`, or else to all buckets.
    fn is_minio<'a>(&'a self, bucket: Option<&'a str>) -> Reading<'a, bool>;

    /// Returns one of MinIO's exports. The reason for `None` is a row of the report.
    fn export<'a>(&'a self, import: &'a Import, export: Export) -> Reading<'a, Option<Archive>>;

    /// Returns a bucket as a place in an S3 service, if the store is one.
    fn remote(&self, _bucket: &str) -> Option<Remote> {
        None
    }

    fn buckets(&self) -> Reading<'_, Vec<String>>;

    /// Starts the import of a bucket. Returns whether it has ever had versioning, and whether it has object lock.
    fn open_bucket<'a>(&'a self, report: &'a Report, bucket: &'a str) -> Reading<'a, (bool, bool)>;

    fn setting<'a>(&'a self, bucket: &'a str, setting: &'a Setting) -> Reading<'a, Option<Bytes>>;

    fn keys(&self, bucket: &str, is_versioned: bool) -> SourceKeys;
}

/// A key of a [`Source`]. An `index` is a position in [`SourceKey::versions`].
pub(super) trait SourceKey: Send + Sync {
    fn name(&self) -> &str;

    /// Returns the versions to import, oldest first.
    fn versions(&self) -> &[Object];

    /// Copies a version to the bucket `target`, if the key's newest version there still matches `below`.
    fn copy<'a>(
        &'a self,
        import: &'a Import,
        index: usize,
        target: &'a Remote,
        below: Option<&'a Object>,
    ) -> Reading<'a, ()>;

    /// Returns the attributes of a version. With `--verify`, it also returns the checksum of the content.
    fn read<'a>(&'a self, import: &'a Import, index: usize) -> Reading<'a, (Option<Checksum>, Details)>;

    /// Tests a version, and omits it if no retry could copy it to the bucket `target`. Returns whether it was omitted.
    /// A delete marker replaces the newest of several versions.
    fn omit_if_hopeless<'a>(
        &'a mut self,
        _import: &'a Import,
        _index: usize,
        _target: &'a Remote,
    ) -> Reading<'a, bool> {
        Box::pin(async { Ok(false) })
    }

    /// Returns whether the source has versions of this key that are omitted.
    fn has_omissions(&self) -> bool {
        false
    }

    /// Reports the key's omissions and notes.
    fn report_findings(&self, _report: &Report) -> Result<()> {
        Ok(())
    }
}
