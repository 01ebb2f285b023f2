//! An S3 service as the [`Source`] of an import.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures_util::stream;
use parking_lot::Mutex;
use s3_client::{Checksum, Details, Histories, History, KeyRange, Object};

use super::Import;
use super::minio::unusable;
use super::report::{Kind, Report};
use super::settings::Setting;
use super::source::{Export, Reading, Source, SourceKey, SourceKeys};
use crate::Error;
use crate::commands::minio_export::Archive;
use crate::services::place::Remote;

/// A migration source that is read through the S3 API and MinIO's admin API.
pub(super) struct ServiceSource {
    remote: Remote,
    /// The opened buckets that have object lock.
    locking: Mutex<BTreeSet<String>>,
}

struct ServiceKey {
    bucket: Remote,
    has_lock: bool,
    history: History,
}

impl ServiceSource {
    pub(super) fn new(remote: Remote) -> Self {
        Self { remote, locking: Mutex::default() }
    }
}

impl Source for ServiceSource {
    fn shown(&self, bucket: &str) -> String {
        self.remote.with_bucket(bucket).shown()
    }

    fn root_user(&self) -> Option<String> {
        self.remote.service.endpoint().access_key()
    }

    fn is_minio<'a>(&'a self, bucket: Option<&'a str>) -> Reading<'a, bool> {
        Box::pin(async move {
            self.remote.service.is_minio(bucket).await.map_err(|error| match bucket {
                Some(bucket) if error.is_not_found() => {
                    Error::Refused { place: self.shown(bucket), message: "there is no such bucket".to_owned() }
                }
                _ => self.remote.error()(error),
            })
        })
    }

    fn export<'a>(&'a self, import: &'a Import, export: Export) -> Reading<'a, Option<Archive>> {
        let (export, subject) = match export {
            Export::Identities => (minio_wire::EXPORT_IDENTITIES, "identities"),
            Export::Buckets => (minio_wire::EXPORT_BUCKETS, "quotas"),
        };
        Box::pin(async move {
            match self.remote.service.minio_admin(("GET", export), &[], Vec::new()).await {
                Ok(bytes) => Archive::unpack(&bytes).map(Some).map_err(unusable(export)),
                Err(s3_client::Error::Refused { status, .. }) => {
                    let text = format!(
                        "MinIO returned {status} for {export}: use its root credentials, or specify an export file"
                    );
                    import.report.row(Kind::Missing, subject, &text).map(|()| None)
                }
                Err(error) => Err(self.remote.error()(error)),
            }
        })
    }

    fn remote(&self, bucket: &str) -> Option<Remote> {
        Some(self.remote.with_bucket(bucket))
    }

    fn buckets(&self) -> Reading<'_, Vec<String>> {
        Box::pin(async move {
            let all = self.remote.service.buckets().await.map_err(self.remote.error())?;
            Ok(all.into_iter().map(|bucket| bucket.name).collect())
        })
    }

    fn open_bucket<'a>(&'a self, _report: &'a Report, bucket: &'a str) -> Reading<'a, (bool, bool)> {
        let source = self.remote.with_bucket(bucket);
        Box::pin(async move {
            let (is_versioned, has_lock) = source.service.versioning_and_lock(bucket).await.map_err(source.error())?;
            self.locking.lock().extend(has_lock.then(|| bucket.to_owned()));
            Ok((is_versioned, has_lock))
        })
    }

    fn setting<'a>(&'a self, bucket: &'a str, setting: &'a Setting) -> Reading<'a, Option<Bytes>> {
        let source = self.remote.with_bucket(bucket);
        Box::pin(async move { source.service.known_document(bucket, setting.name).await.map_err(source.error()) })
    }

    fn keys(&self, bucket: &str, is_versioned: bool) -> SourceKeys {
        let range = KeyRange { with_versions: is_versioned, ..KeyRange::default() };
        let start = (self.remote.with_bucket(bucket), Histories::new(&self.remote.service, bucket, range));
        let has_lock = self.locking.lock().contains(bucket);
        Box::pin(stream::try_unfold(start, move |(bucket, mut listing)| async move {
            let Some(history) = listing.next().await.map_err(bucket.error())? else { return Ok::<_, Error>(None) };
            let key: Box<dyn SourceKey> = Box::new(ServiceKey { bucket: bucket.clone(), has_lock, history });
            Ok(Some((key, (bucket, listing))))
        }))
    }
}

impl SourceKey for ServiceKey {
    fn name(&self) -> &str {
        &self.history.key
    }

    fn versions(&self) -> &[Object] {
        &self.history.versions
    }

    fn copy<'a>(
        &'a self,
        import: &'a Import,
        index: usize,
        target: &'a Remote,
        below: Option<&'a Object>,
    ) -> Reading<'a, ()> {
        Box::pin(import.mover.replicate((&self.bucket, self.has_lock), target, &self.history.versions[index], below))
    }

    fn read<'a>(&'a self, import: &'a Import, index: usize) -> Reading<'a, (Option<Checksum>, Details)> {
        Box::pin(async move {
            let version = &self.history.versions[index];
            import.mover.pace(if import.options.verifies { version.size } else { 0 }).await;
            let source = self.bucket.at_version(version);
            let (sum, mut details) = import.read(&source).await?;
            if self.has_lock {
                source.service.require_locks(source.name(), &mut details).await.map_err(source.error())?;
            }
            Ok((sum, details))
        })
    }
}
