//! Copies the annotations of an object when the object is copied.

use std::collections::BTreeMap;

use encryption::Protection;
use meta::command::NewAnnotation;
use meta::query;
use meta::record::ObjectRecord;

use super::{AnnotationTarget, Annotations, NOT_WITH_CUSTOMER_KEYS, StoredAnnotation};
use crate::active::ActiveWrite;
use crate::body_store::BodyStore;
use crate::bucket::Bucket;
use crate::checksum::ChecksumRequest;
use crate::error::{Error, Result};
use crate::object::{Object, find_without_body};
use crate::write::copy::{CopySource, SourceBody};
use crate::write::put::ExpectedBody;
use crate::write::retarget::WrittenTargets;

/// Maximum bytes of annotations that one copy commits inline. The rest are striped, regardless of their size. A
/// thousand inline annotations in one command would block the log for other requests.
const INLINE_TOTAL_MAX: u64 = 1 << 20;

/// Stored annotations that are not committed yet. Their shards are deleted on drop, unless `take` has passed them on
/// for the commit.
pub(crate) struct StoredAnnotations<'a> {
    bodies: &'a BodyStore,
    stored: BTreeMap<String, StoredAnnotation>,
}

impl<'a> StoredAnnotations<'a> {
    /// Returns an empty set of stored annotations.
    pub(crate) fn none(bodies: &'a BodyStore) -> Self {
        Self { bodies, stored: BTreeMap::new() }
    }

    /// Returns the writes and the annotations to commit, and adds their disks to `targets`.
    pub(crate) fn take(mut self, targets: &mut WrittenTargets) -> (Vec<ActiveWrite>, BTreeMap<String, NewAnnotation>) {
        let (mut writes, mut annotations) = (Vec::new(), BTreeMap::new());
        for (name, stored) in std::mem::take(&mut self.stored) {
            targets.extend(stored.targets);
            writes.push(stored.write);
            annotations.insert(name, stored.annotation);
        }
        (writes, annotations)
    }
}

impl Drop for StoredAnnotations<'_> {
    fn drop(&mut self) {
        for stored in self.stored.values().filter(|stored| !stored.targets.is_empty()) {
            self.bodies.discard(stored.write.write_id());
        }
    }
}

impl<'a> Annotations<'a> {
    /// Stores copies of the annotations of `source` for an object in `bucket`, encrypted according to `protection`. The
    /// annotations are listed from one view in which the source is still `object`.
    pub(crate) async fn copy_all(
        self,
        source: &CopySource,
        object: &Object,
        bucket: &Bucket,
        protection: Option<&Protection>,
    ) -> Result<StoredAnnotations<'a>> {
        let mut copies = StoredAnnotations::none(self.store.bodies());
        let mut inline_left = INLINE_TOTAL_MAX;
        for (name, record) in self.of_source(source, object).await? {
            if matches!(protection, Some(Protection::Customer(_))) {
                return Err(Error::InvalidRequest(NOT_WITH_CUSTOMER_KEYS));
            }
            let left = inline_left.checked_sub(record.size);
            inline_left = left.unwrap_or(inline_left);
            let inline_size_max = left.map_or(0, |_| self.store.config().inline_size_max);
            let version = object.version.or(source.version);
            let target = AnnotationTarget { key: source.key.clone(), version, name };
            let stored = self.copy(&source.bucket, &target, &record, (bucket, protection), inline_size_max);
            let stored = stored.await?;
            copies.stored.insert(target.name, stored);
        }
        Ok(copies)
    }

    /// Lists the annotations of `source`. Fails with `ConcurrentChange` if it is no longer `object`.
    async fn of_source(self, source: &CopySource, object: &Object) -> Result<Vec<(String, ObjectRecord)>> {
        let (bucket, key, version) = (source.bucket.id, source.key.clone(), object.version.or(source.version));
        let (modified, etag) = (object.modified, object.etag.clone());
        let found = self.store.metadata().query(move |view| {
            let found = match find_without_body(view, bucket, &key, version)? {
                // The date alone does not identify the source: a new null version can get the date of a deleted one.
                Ok(found) if found.record.modified.millis() == modified && found.record.etag == etag => found,
                _ => return Ok(Err(Error::ConcurrentChange)),
            };
            if found.record.annotations == 0 {
                return Ok(Ok(Vec::new()));
            }
            let version = found.record.version.into();
            let all = query::Annotations { key: &key, version, prefix: "", after: None, limit: usize::MAX };
            query::list_annotations(view, bucket, &all).map(Ok)
        });
        found.await?
    }

    /// Copies one annotation. Fails with `ConcurrentChange` if it is no longer the one that was `listed`.
    async fn copy(
        self,
        from: &Bucket,
        target: &AnnotationTarget,
        listed: &ObjectRecord,
        (bucket, protection): (&Bucket, Option<&Protection>),
        inline_size_max: usize,
    ) -> Result<StoredAnnotation> {
        let reading = self.store.metadata().begin_read();
        let (_, record) = match self.find(from, target).await {
            Ok(found) if found.1.modified == listed.modified && found.1.etag == listed.etag => found,
            Ok(_)
            | Err(Error::NoSuchAnnotation | Error::NoSuchKey | Error::NoSuchVersion(_) | Error::KeyDeleted(_)) => {
                return Err(Error::ConcurrentChange);
            }
            Err(error) => return Err(error),
        };
        let (bytes, _) = self.open(from, &record, reading).await?;
        let encryptor = self.store.keys().new_encryptor(protection, bucket.origin).await?;
        let checksum = record.checksum.clone().map_or(ChecksumRequest::default(), ChecksumRequest::Expect);
        let expected = ExpectedBody { size: Some(record.size), md5: None, checksum };
        let (body, failure) = SourceBody::new(bytes);
        let stored = self.write(encryptor.as_ref(), &expected, inline_size_max, Box::new(body)).await;
        stored.map_err(|error| failure.lock().take().unwrap_or(error))
    }
}
