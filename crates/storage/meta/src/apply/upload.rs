//! Multipart uploads.

use std::collections::BTreeMap;

use env::Bug;

use super::draft::{Decision, Draft, ResultKey};
use super::lifecycle::{self, Lifecycle};
use super::object::{Subject, check_precondition, replace};
use super::version::Key;
use super::{KEY_SIZE_MAX, check_name, event, lock, manifest, quota, transition};
use crate::command::{AbortUpload, CompleteUpload, CreateUpload, PutPart};
use crate::keys;
use crate::outcome::{InvalidManifest, Refusal, Reply};
use crate::query;
use crate::record::{
    Body, BucketRecord, EncryptionRecord, ObjectPart, ObjectRecord, PART_NUMBER_MAX, PART_SIZE_MIN, PartRecord,
    RememberedReply, UploadId, UploadRecord,
};
use crate::view::{BucketId, TreeId};

/// The site number in all upload ids.
const SITE: u16 = 0;

pub(super) fn create(draft: &mut Draft<'_>, command: &CreateUpload) -> Decision<Reply> {
    check_name(&command.key, KEY_SIZE_MAX)?;
    let bucket = draft.require_bucket(command.bucket)?;
    if !command.upload.lock.is_empty() {
        lock::require(&bucket)?;
    }
    let id = UploadId { initiated: draft.now(), site: SITE };
    draft.put(TreeId::Uploads(command.bucket), keys::upload(&command.key, id), &command.upload);
    let lifecycle = lifecycle::of(draft, command.bucket, &bucket)?;
    lifecycle::enter_upload(draft, lifecycle.as_ref(), &command.key, id);
    Ok(Reply::UploadCreated(id))
}

pub(super) fn put_part(draft: &mut Draft<'_>, command: &PutPart) -> Decision<Reply> {
    let PutPart { bucket, key, upload, number, part, intent_epoch } = command;
    let of_upload = require_part(draft, *bucket, key, *upload, *number)?;
    let tree = TreeId::Uploads(*bucket);
    let part_key = keys::part(*upload, *number);
    let previous: Option<PartRecord> = draft.read(tree, &part_key)?;
    if let Some(previous) = &previous
        && previous.segment.write_id == part.segment.write_id
    {
        return Ok(Reply::PartPut { modified: previous.modified });
    }
    manifest::check_intent_epoch(draft, part.segment.write_id, *intent_epoch)?;
    manifest::check_segment(draft, &part.segment)?;
    check_size(of_upload.encryption.as_ref(), part).map_err(Refusal::InvalidManifest)?;
    let replaced = previous.as_ref().map_or(0, PartRecord::size);
    quota::admit_part(draft, *bucket, (key, *upload, *number), part.size(), replaced)?;

    let modified = draft.date_above(previous.as_ref().map(|previous| previous.modified));
    let part = PartRecord { modified, segment: manifest::stamped(&part.segment, draft.now()), ..part.clone() };
    manifest::adopt(draft, &part.segment, tree, &part_key, of_upload.class())?;
    draft.put(tree, part_key, &part);
    event::part_put(draft, key, *upload, *number, &part);
    if let Some(previous) = previous {
        manifest::drop_name(draft, &previous.segment, None)?;
    }
    Ok(Reply::PartPut { modified })
}

pub(super) fn complete(draft: &mut Draft<'_>, command: &CompleteUpload) -> Decision<Reply> {
    let result = ResultKey::Upload(keys::upload_result(command.bucket, command.upload));
    if let Some(reply) = draft.remembered(&result)? {
        return Ok(reply);
    }
    let (bucket, upload) = require_upload(draft, command.bucket, &command.key, command.upload)?;
    let mut stored: BTreeMap<_, _> = query::parts(draft.view(), command.bucket, command.upload)?.into_iter().collect();
    let listed = take_listed(command, &mut stored)?;
    assert_eq!(listed.len(), command.parts.len(), "a completed object has every listed part");
    let current = draft.current(command.bucket, &command.key)?;
    check_precondition(&command.precondition, current.as_ref().map(Subject::of_object))?;

    let lifecycle = lifecycle::of(draft, command.bucket, &bucket)?;
    let lifecycle = lifecycle.as_ref();
    lifecycle::leave_upload(draft, lifecycle, &command.key, command.upload);
    remove_upload(draft, command.bucket, &command.key, command.upload, listed.iter().chain(&stored))?;
    stored.values().try_for_each(|unlisted| manifest::drop_name(draft, &unlisted.segment, None))?;
    if Bug::PartsRetired.is_injected() {
        listed.values().try_for_each(|part| manifest::drop_name(draft, &part.segment, None))?;
    }
    let object_key = keys::object(&command.key);
    for part in listed.values() {
        manifest::move_name(draft, &part.segment, TreeId::Objects(command.bucket), &object_key)?;
    }
    let mut object = assemble(command, upload, listed);
    transition::move_archive_class(draft, &mut object);
    object.lock = lock::of_new_version(draft, &bucket, object.lock)?;
    let key = Key::of(command.bucket, &bucket, &command.key, lifecycle);
    let reply = replace(draft, &key, current, object)?;
    draft.remember(result, RememberedReply::Put(reply.clone()))?;
    Ok(Reply::ObjectPut(reply))
}

/// Checks that a part is encrypted if and only if its upload, or the object it is appended to, is encrypted, and that
/// an encrypted part has the expected stored size.
pub(super) fn check_size(
    encryption: Option<&EncryptionRecord>,
    part: &PartRecord,
) -> std::result::Result<(), InvalidManifest> {
    let encrypted_size = encryption.zip(part.plain_size).map(|(by, size)| by.encrypted_size(size));
    let plain = encryption.is_none() && part.plain_size.is_none();
    if plain || encrypted_size == Some(part.segment.size) { Ok(()) } else { Err(InvalidManifest::Size) }
}

/// Validates the parts that a completion lists against the upload's `stored` parts, and moves them out of `stored`.
fn take_listed(
    command: &CompleteUpload,
    stored: &mut BTreeMap<u16, PartRecord>,
) -> std::result::Result<BTreeMap<u16, PartRecord>, Refusal> {
    let last_number = command.parts.last().ok_or(Refusal::NoParts)?.number;
    for pair in command.parts.windows(2) {
        if pair[1].number <= pair[0].number {
            return Err(Refusal::InvalidPartOrder(pair[1].number));
        }
    }
    let mut listed = BTreeMap::new();
    for part in &command.parts {
        let number = part.number;
        let found = stored.remove(&number).filter(|found| {
            let same_checksum = part.checksum.is_none() || part.checksum == found.checksum;
            part.etag == found.etag && same_checksum
        });
        listed.insert(number, found.ok_or(Refusal::InvalidPart(number))?);
    }
    for (&number, part) in &listed {
        let size = part.size();
        if size < PART_SIZE_MIN && number != last_number {
            return Err(Refusal::PartTooSmall { number, size });
        }
    }
    Ok(listed)
}

/// Builds the object of a completed upload from the listed parts. Their segments are referenced, not copied.
fn assemble(command: &CompleteUpload, upload: UploadRecord, listed: BTreeMap<u16, PartRecord>) -> ObjectRecord {
    let mut parts = Vec::with_capacity(listed.len());
    let mut segments = Vec::with_capacity(listed.len());
    for (number, part) in listed {
        parts.push(ObjectPart { number, size: part.size(), checksum: part.checksum });
        segments.push(part.segment);
    }
    let size = parts.iter().map(|part| part.size).sum();
    ObjectRecord {
        storage_class: upload.storage_class,
        checksum: command.checksum.clone(),
        headers: upload.headers,
        user_metadata: upload.user_metadata,
        tags: upload.tags,
        parts,
        acl: upload.acl,
        encryption: upload.encryption,
        lock: upload.lock,
        ..ObjectRecord::plain(size, command.etag.clone(), Body::Striped(segments))
    }
}

pub(super) fn abort(draft: &mut Draft<'_>, command: &AbortUpload) -> Decision<Reply> {
    let (bucket, _) = require_upload(draft, command.bucket, &command.key, command.upload)?;
    let lifecycle = lifecycle::of(draft, command.bucket, &bucket)?;
    drop_upload(draft, lifecycle.as_ref(), command.bucket, &command.key, command.upload)?;
    Ok(Reply::Done)
}

/// Removes an existing upload and its parts.
pub(super) fn drop_upload(
    draft: &mut Draft<'_>,
    lifecycle: Option<&Lifecycle>,
    bucket: BucketId,
    key: &str,
    id: UploadId,
) -> Decision<()> {
    let stored = query::parts(draft.view(), bucket, id)?;
    for (_, part) in &stored {
        manifest::drop_name(draft, &part.segment, None)?;
    }
    lifecycle::leave_upload(draft, lifecycle, key, id);
    event::aborted(draft, key, id);
    remove_upload(draft, bucket, key, id, stored.iter().map(|(number, part)| (number, part)))
}

/// Returns an upload's record. Refuses if the upload does not exist or the part number is out of range.
pub(super) fn require_part(
    draft: &Draft<'_>,
    bucket: BucketId,
    key: &str,
    id: UploadId,
    number: u16,
) -> Decision<UploadRecord> {
    let (_, upload) = require_upload(draft, bucket, key, id)?;
    if (1..=PART_NUMBER_MAX).contains(&number) { Ok(upload) } else { Err(Refusal::InvalidPartNumber(number).into()) }
}

/// Returns the records of a bucket and its upload. Refuses if either does not exist.
fn require_upload(
    draft: &Draft<'_>,
    bucket: BucketId,
    key: &str,
    id: UploadId,
) -> Decision<(BucketRecord, UploadRecord)> {
    let record = draft.require_bucket(bucket)?;
    let upload: Option<UploadRecord> = query::upload(draft.view(), bucket, key, id)?;
    Ok((record, upload.ok_or(Refusal::NoSuchUpload)?))
}

fn remove_upload<'a>(
    draft: &mut Draft<'_>,
    bucket: BucketId,
    key: &str,
    id: UploadId,
    parts: impl Iterator<Item = (&'a u16, &'a PartRecord)>,
) -> Decision<()> {
    let tree = TreeId::Uploads(bucket);
    draft.remove(tree, keys::upload(key, id));
    let mut size = 0;
    for (&number, part) in parts {
        draft.remove(tree, keys::part(id, number));
        size += part.size();
    }
    quota::count_parts(draft, bucket, -quota::signed(size))
}
