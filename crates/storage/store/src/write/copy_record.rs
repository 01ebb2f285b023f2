//! Metadata-only CopyObject and UploadPartCopy, which read and write no shard.
//!
//! The copy of a multipart object keeps its parts and its ETag. Encrypted objects are not copied this way, because a
//! copy is the means of giving an object new keys.

use meta::command::{CopyDetails, CopyObject, CopyPart, ObjectBase};
use meta::record::{ObjectRecord, PART_NUMBER_MAX};
use meta::{Command, Refusal, Reply, level};

use crate::bucket::Bucket;
use crate::checksum::ChecksumKind;
use crate::error::{Error, ProposeError, Result};
use crate::etag::Etag;
use crate::multipart::upload::{PartTarget, UploadId, Uploads};
use crate::object::Object;
use crate::read::get::ByteRange;
use crate::store::Store;
use crate::write::copy::{AnnotationDirective, Copied, CopyRequest, CopySource, with_own};
use crate::write::put::{CHECKSUM_DEFAULT, OBJECT_SIZE_MAX, PutResult};

impl Store {
    /// Copies only the metadata record of an object, so that the copy shares its shards. Returns `None`, without any
    /// change, if that is not possible. The caller then falls back to a data copy, which also reports any error in the
    /// request.
    ///
    /// # Errors
    ///
    /// Those of [`Store::copy_object`].
    pub async fn copy_record(
        &self,
        source: &CopySource,
        bucket: &Bucket,
        key: &str,
        request: &CopyRequest,
    ) -> Result<Option<Copied>> {
        self.shadows().before_write(bucket, key, &request.condition).await?;
        if self.cluster().consensus().newest().view.level() < level::OWN_MANIFESTS || source.customer_key.is_some() {
            return Ok(None);
        }
        let found = self.object_without_body(&source.bucket, &source.key, source.version).await?;
        if !is_stored_alike(&found.record, request) || source.conditions.check(&Object::of(&found)?).is_err() {
            return Ok(None);
        }
        // Do not share the shards of an unreadable object with another bucket: a move there would end with the deletion
        // of a replica's good copy.
        if source.bucket.id != bucket.id && self.lacks_shards(source, &found.record).await? {
            return Ok(None);
        }
        let source_version = found.version();
        let command = CopyObject {
            from: source.bucket.id,
            source_key: source.key.clone(),
            source_version: source.version,
            source: ObjectBase::of(&found.record),
            bucket: bucket.id,
            key: key.to_owned(),
            details: details(found.record, request.clone()),
            precondition: request.condition.clone(),
            write_id: self.metadata().new_write_id(),
        };
        let command = Command::CopyObject(Box::new(command)).caused_by(bucket.cause());
        match self.metadata().propose(command).await {
            Ok(reply) => Ok(Some(Copied { result: PutResult::of(reply)?, source_version })),
            Err(ProposeError::Refused(Refusal::BaseChanged { .. } | Refusal::Preparing)) => Ok(None),
            Err(error) => Err(error.under(&request.condition)),
        }
    }

    /// Returns whether the disk indexes list too few shards to read the source of a copy.
    async fn lacks_shards(&self, source: &CopySource, record: &ObjectRecord) -> Result<bool> {
        let version = (source.key.clone(), (source.bucket.id, record.version.into()));
        Ok(self.snapshots().first_without_shards(&[version]).await?.is_some())
    }
}

impl Uploads<'_> {
    /// Copies a part like [`Store::copy_record`], if the part is a whole object that consists of one write.
    pub(crate) async fn copy_part_record(
        self,
        (source, range): (&CopySource, Option<ByteRange>),
        bucket: &Bucket,
        upload: &UploadId,
        part: &PartTarget,
    ) -> Result<Option<Copied>> {
        let has_keys = source.customer_key.is_some() || part.customer_key.is_some();
        if has_keys || self.store.cluster().consensus().newest().view.level() < level::SHARED_PARTS {
            return Ok(None);
        }
        let found = self.store.object_without_body(&source.bucket, &source.key, source.version).await?;
        if !is_one_write(&found.record, range) || source.conditions.check(&Object::of(&found)?).is_err() {
            return Ok(None);
        }
        let (id, of_upload) = self.find(bucket, upload).await?;
        let algorithm = of_upload.checksum.map_or(CHECKSUM_DEFAULT, |(algorithm, _)| algorithm);
        let checksum = found.record.checksum.clone().filter(|checksum| checksum.algorithm() == algorithm);
        if checksum.is_none()
            || of_upload.encryption.is_some()
            || self.store.lacks_shards(source, &found.record).await?
        {
            return Ok(None);
        }
        self.check_quota(bucket, &upload.key, id, part.number, found.record.size).await?;
        let command = CopyPart {
            from: source.bucket.id,
            source_key: source.key.clone(),
            source_version: source.version,
            source: ObjectBase::of(&found.record),
            bucket: bucket.id,
            key: upload.key.clone(),
            upload: id,
            number: part.number,
        };
        let command = Command::CopyPart(Box::new(command)).caused_by(bucket.cause());
        let modified = match self.store.metadata().propose(command).await {
            Ok(Reply::PartPut { modified }) => modified.millis(),
            Ok(_) => return Err(Error::unexpected_reply()),
            Err(ProposeError::Refused(Refusal::BaseChanged { .. } | Refusal::Preparing)) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let (etag, size) = (found.record.etag.clone(), found.record.size);
        let result = PutResult { etag, checksum, size, modified, version: None, encryption: None };
        Ok(Some(Copied { result, source_version: found.version() }))
    }
}

/// Returns whether `range` covers exactly one unencrypted write whose MD5 is known.
fn is_one_write(source: &ObjectRecord, range: Option<ByteRange>) -> bool {
    let is_all = range.is_none_or(|range| range == ByteRange::Between(0, source.size.saturating_sub(1)));
    let is_whole = source.parts.is_empty() && source.segments().len() == 1 && matches!(source.etag, Etag::Md5(_));
    is_all && is_whole && source.encryption.is_none()
}

/// Returns whether the copy can share the shards, ETag and checksum of its source, and needs nothing else stored.
fn is_stored_alike(source: &ObjectRecord, request: &CopyRequest) -> bool {
    let has_shards = !source.segments().is_empty() && source.size <= OBJECT_SIZE_MAX;
    // A data copy merges the parts, which lets a client keep appending to an object that has reached the part limit.
    let has_room = source.parts.len() < usize::from(PART_NUMBER_MAX);
    let is_plain = source.encryption.is_none() && request.protection.is_none();
    let keeps_checksum = source.checksum.as_ref().is_some_and(|checksum| {
        checksum.kind() == ChecksumKind::FullObject
            && request.checksum_algorithm.is_none_or(|asked| asked == checksum.algorithm())
    });
    let is_bare = source.annotations == 0 || matches!(request.annotations, AnnotationDirective::Exclude);
    let has_tags = request.expected_tags.as_ref().is_none_or(|expected| *expected == source.tags);
    has_shards && has_room && is_plain && keeps_checksum && is_bare && has_tags
}

fn details(source: ObjectRecord, request: CopyRequest) -> CopyDetails {
    let copied = || (with_own(source.headers, request.own_headers), source.user_metadata);
    let (headers, user_metadata) = request.replaced_metadata.unwrap_or_else(copied);
    CopyDetails {
        headers,
        user_metadata,
        tags: request.replaced_tags.unwrap_or(source.tags),
        storage_class: request.storage_class,
        acl: request.acl,
        retention: request.lock.retention,
        hold: request.lock.hold,
    }
}
