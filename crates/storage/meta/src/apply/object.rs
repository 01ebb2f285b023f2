//! Putting and deleting objects.

use std::collections::BTreeMap;

use bytes::Bytes;
use env::{Bug, UnixMillis};

use super::draft::{Decision, Draft, ResultKey};
use super::quota::signed;
use super::version::{self, Key, Replaced};
use super::{KEY_SIZE_MAX, annotation, bundle, check_name, event, imported_id, lifecycle, lock, manifest};
use crate::command::{
    DeleteObject, DeleteVersion, EtagCondition, NewAnnotation, ObjectDetail, Precondition, PutObject, SetObjectDetail,
};
use crate::keys;
use crate::level;
use crate::outcome::{InvalidManifest, ObjectDeleted, ObjectPut, Refusal, Reply};
use crate::query;
use crate::record::{
    Body, Etag, Governance, Hlc, ObjectRecord, RememberedReply, Segment, VersionId, VersionName, VersionRecord,
    Versioning, WriteId,
};
use crate::view::{BucketId, TreeId};
use crate::warehouse;

pub(super) fn put(
    draft: &mut Draft<'_>,
    command: &PutObject,
    annotations: &BTreeMap<String, NewAnnotation>,
) -> Decision<Reply> {
    check_name(&command.key, KEY_SIZE_MAX)?;
    let result = ResultKey::Write(keys::write_result(command.write_id));
    if let Some(reply) = draft.remembered(&result)? {
        return Ok(reply);
    }
    let bucket = draft.require_bucket(command.bucket)?;
    manifest::check_intent_epoch(draft, command.write_id, command.intent_epoch)?;
    check_body(&command.object, command.write_id).map_err(Refusal::InvalidManifest)?;
    annotation::check_all(draft, command.write_id, annotations)?;
    if let Body::Striped(segments) = &command.object.body {
        segments.iter().try_for_each(|segment| manifest::check_segment(draft, segment))?;
    }
    let current = draft.current(command.bucket, &command.key)?;
    check_precondition(&command.precondition, current.as_ref().map(Subject::of_object))?;

    let mut object = command.object.clone();
    object.lock = lock::of_new_version(draft, &bucket, object.lock)?;
    object.annotations = annotations.len() as u64;
    adopt(draft, command.bucket, &command.key, &mut object)?;
    let lifecycle = lifecycle::of(draft, command.bucket, &bucket)?;
    let lifecycle = lifecycle.as_ref();
    let key = Key::of(command.bucket, &bucket, &command.key, lifecycle);
    let reply = replace(draft, &key, current, object)?;
    for (name, new) in annotations {
        annotation::enter(draft, (&key, reply.version.unwrap_or(VersionName::Null)), name, new)?;
    }
    draft.remember(result, RememberedReply::Put(reply.clone()))?;
    Ok(Reply::ObjectPut(reply))
}

/// Registers the validated segments of a new object that becomes the current version of `key`.
pub(super) fn adopt(draft: &mut Draft<'_>, bucket: BucketId, key: &str, object: &mut ObjectRecord) -> Decision<()> {
    let class = object.class();
    if let Body::Striped(segments) = &mut object.body {
        let tree_key = keys::object(key);
        for segment in segments {
            *segment = manifest::stamped(segment, draft.now());
            manifest::adopt(draft, segment, TreeId::Objects(bucket), &tree_key, class)?;
        }
    }
    Ok(())
}

/// Checks that a single-part object or an annotation has no parts, and that its body is inline or is one segment of
/// `write`, with the recorded size.
pub(super) fn check_body(object: &ObjectRecord, write: WriteId) -> std::result::Result<(), InvalidManifest> {
    let size = match &object.body {
        Body::Inline(bytes) => bytes.len() as u64,
        Body::Apart | Body::Member(_) => return Err(InvalidManifest::Size),
        Body::Striped(segments) => match segments.as_slice() {
            [Segment { write_id, size, .. }] if *write_id == write => *size,
            _ => return Err(InvalidManifest::WriteId),
        },
    };
    let valid = size == object.stored_size() && object.parts.is_empty();
    if valid { Ok(()) } else { Err(InvalidManifest::Size) }
}

/// Makes `object` the current version in place of `current`, with a new timestamp. Retires any version that this
/// removes.
pub(super) fn replace(
    draft: &mut Draft<'_>,
    key: &Key<'_>,
    current: Option<ObjectRecord>,
    mut object: ObjectRecord,
) -> Decision<ObjectPut> {
    object.modified = time_above(draft, current.as_ref());
    if let Some(etag) = draft.replica.as_ref().and_then(|replica| replica.etag.clone()) {
        object.etag = etag;
    }
    let (put, removed) = supersede(draft, key, current, object)?;
    if let Some(removed) = &removed {
        version::retire(draft, key, removed)?;
    }
    Ok(put)
}

/// Makes `object` the current version in place of `current`. An inline body moves out of the record. Returns the
/// version that this removes, if any. The caller must release its segments and annotations ([`version::retire`]).
pub(super) fn supersede(
    draft: &mut Draft<'_>,
    key: &Key<'_>,
    current: Option<ObjectRecord>,
    mut object: ObjectRecord,
) -> Decision<(ObjectPut, Option<ObjectRecord>)> {
    object.version = new_id(draft, key);
    imported_id::enter(draft, key, object.version.into())?;
    // A replicated null version loses its recorded position when it is renamed or appended to.
    object.noncurrent_since.take_if(|_| level::SITES <= draft.view().level());
    draft.grow(key, signed(object.size), i64::from(current.is_none()));
    let Replaced { object: removed, was_noted } = version::displace_current(draft, key, current)?;
    if was_noted {
        draft.remove(key.tree(), keys::null_version(key.name));
    }
    if let Body::Inline(bytes) = &object.body
        && !bytes.is_empty()
    {
        object.body = bundle::store_body(draft, key.tree(), keys::body(key.name, object.version), bytes);
    }
    // A new body record has overwritten that of `removed`: both are the null version and have the same body key.
    let is_overwritten = object.body == Body::Apart || (Bug::OldBodyKept.is_injected() && object.member().is_some());
    if let Some(removed) = removed.as_ref().filter(|_| !is_overwritten) {
        version::remove_body(draft, key, removed);
    }
    draft.put(key.tree(), key.current(), &object);
    lifecycle::enter_current(draft, key, &object);
    event::created(draft, key.name, &object);
    let version = key.versioning.map(|_| object.version.into());
    let ObjectRecord { modified, etag, checksum, size, .. } = object;
    Ok((ObjectPut { modified, etag, checksum, size, version }, removed))
}

/// Returns the timestamp of a version that supersedes `current`. A replica keeps its timestamp from the other store.
pub(super) fn time_above(draft: &Draft<'_>, current: Option<&ObjectRecord>) -> Hlc {
    match &draft.replica {
        Some(replica) => draft.now().moved_to(UnixMillis(replica.modified_millis)),
        None => draft.date_above(current.map(|current| current.modified)),
    }
}

/// Returns the id of a new version; `None` for the null version.
pub(super) fn new_id(draft: &Draft<'_>, key: &Key<'_>) -> Option<VersionId> {
    (key.versioning == Some(Versioning::Enabled)).then(|| VersionId::at_site(key.position(draft.now()), key.site))
}

pub(super) fn delete(draft: &mut Draft<'_>, command: &DeleteObject) -> Decision<Reply> {
    check_name(&command.key, KEY_SIZE_MAX)?;
    let result = ResultKey::Write(keys::write_result(command.write_id));
    if let Some(reply) = draft.remembered(&result)? {
        return Ok(reply);
    }
    let bucket = draft.require_bucket(command.bucket)?;
    let lifecycle = lifecycle::of(draft, command.bucket, &bucket)?;
    let lifecycle = lifecycle.as_ref();
    let key = Key::of(command.bucket, &bucket, &command.key, lifecycle);
    let current = draft.current(key.bucket, key.name)?;
    let deleted = match bucket.versioning {
        None => delete_only_version(draft, &key, current, &command.precondition)?,
        Some(_) => hide(draft, &key, current, &command.precondition)?,
    };
    if deleted == ObjectDeleted::default() {
        return draft.deleted_nothing(result, deleted);
    }
    draft.remember(result, RememberedReply::Deleted(deleted.clone()))?;
    Ok(Reply::ObjectDeleted(deleted))
}

/// Deletes the only version of a key in an unversioned bucket.
pub(super) fn delete_only_version(
    draft: &mut Draft<'_>,
    key: &Key<'_>,
    current: Option<ObjectRecord>,
    precondition: &Precondition,
) -> Decision<ObjectDeleted> {
    assert!(key.versioning.is_none(), "a deletion without a version id removes no version of a versioned bucket");
    let Some(current) = current else { return Ok(ObjectDeleted::default()) };
    check_precondition(precondition, Some(Subject::of_object(&current)))?;
    version::remove(draft, key, key.current(), &VersionRecord::Object(current), Governance::Observed)?;
    Ok(ObjectDeleted { existed: true, ..ObjectDeleted::default() })
}

/// Adds a delete marker as the newest version of a key.
pub(super) fn hide(
    draft: &mut Draft<'_>,
    key: &Key<'_>,
    current: Option<ObjectRecord>,
    precondition: &Precondition,
) -> Decision<ObjectDeleted> {
    if *precondition != Precondition::default() {
        let marker = match &current {
            Some(_) => None,
            None => query::newest_versions(draft.view(), key.bucket, key.name, 1)?.pop().map(|(_, newest)| newest),
        };
        let newest = current.as_ref().map(Subject::of_object).or(marker.as_ref().map(Subject::of));
        let Some(newest) = newest else { return Ok(ObjectDeleted::default()) };
        check_precondition(precondition, Some(newest))?;
    }
    let existed = current.is_some();
    draft.grow(key, 0, -i64::from(existed));
    let (id, modified) = (new_id(draft, key), time_above(draft, current.as_ref()));
    let Replaced { object: removed, was_noted } = version::displace_current(draft, key, current)?;
    let displaced = existed && (removed.is_none() || was_noted);
    let is_sole = !displaced && lifecycle::has_no_other(draft, key, was_noted)?;
    if let Some(removed) = &removed {
        version::remove_body(draft, key, removed);
        version::retire(draft, key, removed)?;
    }
    if existed {
        draft.remove(key.tree(), key.current());
    }
    imported_id::enter(draft, key, id.into())?;
    version::put_marker(draft, key, (id, modified), is_sole);
    Ok(ObjectDeleted { existed, version: Some(id.into()), is_marker: true })
}

pub(super) fn delete_version(draft: &mut Draft<'_>, command: &DeleteVersion) -> Decision<Reply> {
    check_name(&command.key, KEY_SIZE_MAX)?;
    let result = ResultKey::Write(keys::write_result(command.write_id));
    if let Some(reply) = draft.remembered(&result)? {
        return Ok(reply);
    }
    let bucket = draft.require_bucket(command.bucket)?;
    let version = Some(command.version);
    let found = query::locate_version(draft.view(), command.bucket, &command.key, command.version)?;
    let Some((tree_key, record)) = found else {
        return draft.deleted_nothing(result, ObjectDeleted { existed: false, version, is_marker: false });
    };
    check_precondition(&command.precondition, Some(Subject::of(&record)))?;
    let lifecycle = lifecycle::of(draft, command.bucket, &bucket)?;
    let lifecycle = lifecycle.as_ref();
    let key = Key::of(command.bucket, &bucket, &command.key, lifecycle);
    // An older version of a catalog record may reference files that were deleted since.
    if key.name.starts_with(warehouse::PREFIX)
        && let Some((_, older)) = version::successor(draft, &key, &tree_key, &record)?
        && warehouse::is_record(draft.view(), &older)
    {
        return Err(Refusal::UncoversRecord.into());
    }
    version::remove(draft, &key, tree_key, &record, command.governance)?;
    let is_marker = matches!(record, VersionRecord::Marker(_));
    let deleted = ObjectDeleted { existed: true, version, is_marker };
    draft.remember(result, RememberedReply::Deleted(deleted.clone()))?;
    Ok(Reply::ObjectDeleted(deleted))
}

pub(super) fn set_detail(draft: &mut Draft<'_>, command: &SetObjectDetail) -> Decision<Reply> {
    check_name(&command.key, KEY_SIZE_MAX)?;
    let bucket = draft.require_bucket(command.bucket)?;
    let (tree_key, mut object) = require_version(draft, command.bucket, &command.key, command.version)?;
    let before = object.clone();
    match &command.detail {
        ObjectDetail::Tags(tags) => object.tags.clone_from(tags),
        ObjectDetail::Acl(acl) => object.acl.clone_from(acl),
        ObjectDetail::Retention { retention, governance } => {
            lock::require(&bucket)?;
            lock::set_retention(draft, &mut object.lock, *retention, *governance)?;
        }
        ObjectDetail::LegalHold(hold) => {
            lock::require(&bucket)?;
            object.lock.hold = Some(*hold);
        }
        ObjectDetail::Envelope { from, to } => {
            // If another object has replaced this one meanwhile, overwriting its envelope would lose its data keys.
            let encryption = object.encryption.as_mut().filter(|encryption| encryption.envelope == *from);
            encryption.ok_or(Refusal::PreconditionFailed)?.envelope = Bytes::copy_from_slice(to);
        }
    }
    let lifecycle = lifecycle::of(draft, command.bucket, &bucket)?;
    let lifecycle = lifecycle.as_ref();
    let key = Key::of(command.bucket, &bucket, &command.key, lifecycle);
    lock::assert_compliant(draft, &key, before.lock.retention, object.lock.retention);
    lifecycle::change(draft, &key, &tree_key, before, &object);
    event::detail_set(draft, key.name, &object, &command.detail);
    draft.put(key.tree(), tree_key, &object);
    Ok(Reply::Done)
}

/// Returns the tree key and object of the given version of a key, or of its current version.
pub(super) fn require_version(
    draft: &Draft<'_>,
    bucket: BucketId,
    key: &str,
    version: Option<VersionName>,
) -> Decision<(Vec<u8>, ObjectRecord)> {
    let Some(version) = version else {
        let current = draft.current(bucket, key)?.ok_or(Refusal::NoSuchKey)?;
        return Ok((keys::object(key), current));
    };
    match query::locate_version(draft.view(), bucket, key, version)? {
        Some((tree_key, VersionRecord::Object(object))) => Ok((tree_key, object)),
        // A delete marker has no attributes to change, so it counts as a missing key.
        Some((_, VersionRecord::Marker(_))) | None => Err(Refusal::NoSuchKey.into()),
    }
}

/// The attributes of a version that a precondition tests.
pub(super) struct Subject<'a> {
    /// The version's ETag; `None` for a delete marker.
    etag: Option<&'a Etag>,
    modified: Hlc,
    size: u64,
}

impl<'a> Subject<'a> {
    pub(super) fn of_object(object: &'a ObjectRecord) -> Self {
        Self { etag: Some(&object.etag), modified: object.modified, size: object.size }
    }

    fn of(version: &'a VersionRecord) -> Self {
        match version {
            VersionRecord::Object(object) => Self::of_object(object),
            VersionRecord::Marker(marker) => Self { etag: None, modified: marker.modified, size: 0 },
        }
    }
}

/// Evaluates a precondition. Refuses with `NoSuchKey` if it requires a version and there is none.
pub(super) fn check_precondition(
    precondition: &Precondition,
    subject: Option<Subject<'_>>,
) -> std::result::Result<(), Refusal> {
    let Precondition { if_match, if_none_match, if_modified_at_seconds, if_size } = precondition;
    let requires_version = if_match.is_some() || if_modified_at_seconds.is_some() || if_size.is_some();
    let Some(Subject { etag, modified, size }) = subject else {
        return if requires_version { Err(Refusal::NoSuchKey) } else { Ok(()) };
    };
    let holds = (Bug::IfMatchIgnored.is_injected()
        || if_match.as_ref().is_none_or(|condition| matches(condition, etag)))
        && (Bug::IfNoneMatchIgnored.is_injected()
            || !if_none_match.as_ref().is_some_and(|condition| matches(condition, etag)))
        && if_modified_at_seconds.is_none_or(|seconds| seconds == modified.millis().0 / 1000)
        && if_size.is_none_or(|expected| expected == size);
    if holds { Ok(()) } else { Err(Refusal::PreconditionFailed) }
}

fn matches(condition: &EtagCondition, etag: Option<&Etag>) -> bool {
    match condition {
        EtagCondition::Any => true,
        EtagCondition::OneOf(etags) => etag.is_some_and(|etag| etags.contains(etag)),
    }
}
