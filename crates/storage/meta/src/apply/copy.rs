//! Copying object records: the writes of the source gain a reference and are permanently marked as shared.

use env::Bug;

use super::draft::{Decision, Draft, ResultKey};
use super::object::{self, Subject, check_precondition};
use super::version::Key;
use super::{KEY_SIZE_MAX, annotation, check_name, event, lifecycle, lock, manifest, quota, transition, upload};
use crate::command::{CopyDetails, CopyKey, CopyObject, CopyPart, DeleteObject, ObjectBase, Precondition};
use crate::error::{Error, Result};
use crate::keys;
use crate::level;
use crate::outcome::{InvalidManifest, ObjectPut, Refusal, Reply};
use crate::query;
use crate::record::{
    BucketRecord, ObjectRecord, PartRecord, RememberedReply, StorageClass, UnknownFields, VersionLock, VersionName,
    VersionRecord,
};
use crate::view::{BucketId, TreeId};
use crate::warehouse;

/// Annotations by name, with their small bodies.
type Annotations = Vec<(String, ObjectRecord)>;

pub(super) fn object(draft: &mut Draft<'_>, command: &CopyObject) -> Decision<Reply> {
    check_name(&command.key, KEY_SIZE_MAX)?;
    let result = ResultKey::Write(keys::write_result(command.write_id));
    if let Some(reply) = draft.remembered(&result)? {
        return Ok(reply);
    }
    let bucket = draft.require_bucket(command.bucket)?;
    let from = draft.require_source(command.from)?;
    let source = require(draft, command.from, (&command.source_key, command.source_version), &command.source)?;
    // The data keys of an encrypted object can be unwrapped only in buckets of the same origin.
    if source.encryption.is_some() && from.origin.unwrap_or(command.from) != bucket.origin.unwrap_or(command.bucket) {
        return Err(Refusal::Unrelated.into());
    }
    let current = draft.current(command.bucket, &command.key)?;
    check_precondition(&command.precondition, current.as_ref().map(Subject::of_object))?;
    let CopyDetails { headers, user_metadata, tags, storage_class, acl, retention, hold } = command.details.clone();
    let lock = VersionLock { retention, hold };
    let mut copy =
        ObjectRecord { headers, user_metadata, tags, storage_class, acl, lock, transitioned_to: None, ..source };
    transition::move_archive_class(draft, &mut copy);
    check_shareable(draft, &copy, copy.class(), [command.from, command.bucket])?;
    if !Bug::CopyUnmarked.is_injected() {
        share(draft, &copy, command.bucket, &keys::object(&command.key))?;
    }
    let put = put(draft, (command.bucket, &bucket), &command.key, current, (copy, Vec::new()))?;
    draft.remember(result, RememberedReply::Put(put.clone()))?;
    Ok(Reply::ObjectPut(put))
}

pub(super) fn key(draft: &mut Draft<'_>, command: &CopyKey) -> Decision<Reply> {
    let CopyKey { from, bucket, ref key, write_id, .. } = *command;
    check_name(key, KEY_SIZE_MAX)?;
    let result = ResultKey::Write(keys::write_result(write_id));
    if let Some(reply) = draft.remembered(&result)? {
        return Ok(reply);
    }
    let record = draft.require_bucket(bucket)?;
    if draft.require_source(from)?.origin.unwrap_or(from) != record.origin.unwrap_or(bucket) {
        return Err(Refusal::Unrelated.into());
    }
    if !warehouse::is_copyable(draft.view(), [from, bucket], key)? {
        return Err(Refusal::TableKey.into());
    }
    let (source, current) = (query::object(draft.view(), from, key)?, draft.current(bucket, key)?);
    check_base(source.as_ref(), command.source.as_ref())?;
    check_base(current.as_ref(), command.target.as_ref())?;
    let Some(source) = source else {
        let deletion = DeleteObject { bucket, key: key.clone(), precondition: Precondition::default(), write_id };
        return object::delete(draft, &deletion);
    };
    let annotations = annotations_of(draft, from, key, &source)?;
    let mut copy = ObjectRecord { acl: None, lock: VersionLock::default(), ..source };
    if level::SHARED_TRANSITIONS <= draft.view().level() {
        copy.transitioned_to = query::colder_class(draft.view(), &copy)?.or(copy.transitioned_to);
    }
    if !Bug::RestoredKeysUnmarked.is_injected() {
        share(draft, &copy, bucket, &keys::object(key))?;
    }
    let put = put(draft, (bucket, &record), key, current, (copy, annotations))?;
    draft.remember(result, RememberedReply::Put(put.clone()))?;
    Ok(Reply::ObjectPut(put))
}

pub(super) fn part(draft: &mut Draft<'_>, command: &CopyPart) -> Decision<Reply> {
    let of_upload = upload::require_part(draft, command.bucket, &command.key, command.upload, command.number)?;
    draft.require_source(command.from)?;
    let source = require(draft, command.from, (&command.source_key, command.source_version), &command.source)?;
    let ([segment], None, None) = (source.segments(), &source.encryption, &of_upload.encryption) else {
        return Err(Refusal::InvalidManifest(InvalidManifest::Size).into());
    };
    check_shareable(draft, &source, of_upload.class(), [command.from, command.bucket])?;
    let (tree, key) = (TreeId::Uploads(command.bucket), keys::part(command.upload, command.number));
    let previous: Option<PartRecord> = draft.read(tree, &key)?;
    let replaced = previous.as_ref().map_or(0, PartRecord::size);
    quota::admit_part(draft, command.bucket, (&command.key, command.upload, command.number), segment.size, replaced)?;
    let modified = draft.date_above(previous.as_ref().map(|previous| previous.modified));
    if !Bug::PartCopyUnmarked.is_injected() {
        // The object key of the copy's source is recorded, so that damage reports keep identifying the shared write by
        // that key.
        share(draft, &source, command.from, &keys::object(&command.source_key))?;
    }
    let (segment, unknown) = (segment.clone(), UnknownFields::default());
    let ObjectRecord { etag, checksum, .. } = source;
    let part = PartRecord { modified, etag, checksum, segment, plain_size: None, unknown };
    draft.put(tree, key, &part);
    event::part_put(draft, &command.key, command.upload, command.number, &part);
    if let Some(previous) = previous {
        manifest::drop_name(draft, &previous.segment, None)?;
    }
    Ok(Reply::PartPut { modified })
}

/// Refuses to share the writes of `source` with a copy of class `class`, if they have another class or if one of the
/// two buckets has transition rules. The proposer then copies the data, so that each object's data moves by itself.
fn check_shareable(
    draft: &Draft<'_>,
    source: &ObjectRecord,
    class: StorageClass,
    buckets: [BucketId; 2],
) -> Decision<()> {
    if draft.view().level() < level::CLASSES || source.segments().is_empty() {
        return Ok(());
    }
    let mut is_shareable = !has_transitions(draft, buckets[0])? && !has_transitions(draft, buckets[1])?;
    for segment in source.segments() {
        let write = manifest::require_write(draft, segment.write_id)?;
        is_shareable &= write.record.class == class || Bug::CopySharesAnyClass.is_injected();
    }
    if is_shareable { Ok(()) } else { Err(Refusal::BaseChanged { size: Some(source.size) }.into()) }
}

/// Returns whether a bucket, or the bucket of a snapshot, has lifecycle rules with transitions.
fn has_transitions(draft: &Draft<'_>, bucket: BucketId) -> Result<bool> {
    match query::bucket_by_id(draft.view(), bucket)? {
        Some(BucketRecord { snapshot_of: Some(live), .. }) => has_transitions(draft, live),
        Some(BucketRecord { lifecycle: Some(_), .. }) => {
            Ok(query::lifecycle_rules(draft.view(), bucket)?.has_transitions())
        }
        _ => Ok(false),
    }
}

/// Marks as shared the writes of a record that is, or is about to be, stored under `key`.
fn share(draft: &mut Draft<'_>, record: &ObjectRecord, bucket: BucketId, key: &[u8]) -> Result<()> {
    record.segments().iter().try_for_each(|segment| manifest::share(draft, segment, TreeId::Objects(bucket), key))
}

/// Returns the source of a copy if it is still the one that the proposer read, and refuses otherwise.
fn require(
    draft: &Draft<'_>,
    bucket: BucketId,
    (key, version): (&str, Option<VersionName>),
    expected: &ObjectBase,
) -> Decision<ObjectRecord> {
    let source = match version {
        None => query::object(draft.view(), bucket, key)?,
        Some(name) => query::version(draft.view(), bucket, key, name)?.and_then(VersionRecord::object),
    };
    check_base(source.as_ref(), Some(expected))?;
    Ok(source.ok_or(Refusal::NoSuchKey)?)
}

/// Refuses unless the object is the one that the proposer has read.
fn check_base(found: Option<&ObjectRecord>, expected: Option<&ObjectBase>) -> std::result::Result<(), Refusal> {
    let is_same = found.map(ObjectBase::of).as_ref() == expected;
    if is_same { Ok(()) } else { Err(Refusal::BaseChanged { size: found.map(|found| found.size) }) }
}

fn annotations_of(draft: &Draft<'_>, bucket: BucketId, key: &str, object: &ObjectRecord) -> Result<Annotations> {
    if object.annotations == 0 {
        return Ok(Vec::new());
    }
    let version = (key, object.version.into());
    let with_body = |(name, _): (String, ObjectRecord)| {
        let found = query::annotation(draft.view(), bucket, version, &name)?;
        Ok((name, found.ok_or(Error::Inconsistent("a listed annotation is missing"))?))
    };
    query::annotations(draft.view(), bucket, version)?.into_iter().map(with_body).collect()
}

/// Makes `copy` the new version that supersedes `current`. Its segments must have been read from the state and marked
/// as shared.
fn put(
    draft: &mut Draft<'_>,
    (bucket, record): (BucketId, &BucketRecord),
    name: &str,
    current: Option<ObjectRecord>,
    (copy, annotations): (ObjectRecord, Annotations),
) -> Decision<ObjectPut> {
    let lifecycle = lifecycle::of(draft, bucket, record)?;
    let key = Key::of(bucket, record, name, lifecycle.as_ref());
    let version = VersionName::from(object::new_id(draft, &key));
    for (name, annotation) in &annotations {
        share(draft, annotation, bucket, &keys::annotation(key.name, version, name))?;
    }
    let lock = lock::of_new_version(draft, record, copy.lock)?;
    let copy = ObjectRecord { lock, noncurrent_since: None, annotations: annotations.len() as u64, ..copy };
    let put = object::replace(draft, &key, current, copy)?;
    for (name, annotation) in annotations {
        annotation::attach(draft, (&key, version), &name, annotation)?;
    }
    Ok(put)
}
