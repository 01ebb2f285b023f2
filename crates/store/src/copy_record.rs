//! CopyObject without reading or writing a shard.
//!
//! Clients cannot tell it from a copy of the bytes. So it is not for multipart objects, whose copies are whole and have
//! another entity tag, nor for what is encrypted, as a copy is the way to give an object new keys.

use meta::command::{CopyDetails, CopyObject, ObjectBase};
use meta::record::ObjectRecord;
use meta::{Command, Refusal, level};

use crate::bucket::Bucket;
use crate::checksum::ChecksumKind;
use crate::copy::{AnnotationDirective, Copied, CopyRequest, CopySource, with_own};
use crate::error::{ProposeError, Result};
use crate::object::Object;
use crate::put::PutResult;
use crate::store::Store;

impl Store {
    /// Copies the record of an object. `None`: nothing has happened, and a copy of the bytes has to do it, or to say
    /// what is wrong with the request.
    pub(crate) async fn copy_record(
        &self,
        source: &CopySource,
        bucket: &Bucket,
        key: &str,
        request: &CopyRequest,
    ) -> Result<Option<Copied>> {
        if self.cluster().consensus().newest().view.level() < level::OWN_MANIFESTS || source.customer_key.is_some() {
            return Ok(None);
        }
        let found = self.object_without_body(&source.bucket, &source.key, source.version).await?;
        if !is_stored_alike(&found.record, request) || source.conditions.check(&Object::of(&found)?).is_err() {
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
        match self.metadata().propose(Command::CopyObject(Box::new(command))).await {
            Ok(reply) => Ok(Some(Copied { result: PutResult::of(reply)?, source_version })),
            Err(ProposeError::Refused(Refusal::BaseChanged { .. } | Refusal::Preparing)) => Ok(None),
            Err(error) => Err(error.under(&request.condition)),
        }
    }
}

/// Whether the copy would have the shards, the entity tag and the checksum of its source, and nothing else to store.
fn is_stored_alike(source: &ObjectRecord, request: &CopyRequest) -> bool {
    let is_whole = source.parts.is_empty() && !source.segments().is_empty();
    let is_plain = source.encryption.is_none() && request.protection.is_none();
    let keeps_checksum = source.checksum.as_ref().is_some_and(|checksum| {
        checksum.kind() == ChecksumKind::FullObject
            && request.checksum_algorithm.is_none_or(|asked| asked == checksum.algorithm())
    });
    let is_bare = source.annotations == 0 || matches!(request.annotations, AnnotationDirective::Exclude);
    let has_tags = request.expected_tags.as_ref().is_none_or(|expected| *expected == source.tags);
    is_whole && is_plain && keeps_checksum && is_bare && has_tags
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
