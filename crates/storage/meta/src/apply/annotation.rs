//! Annotations: named payloads that belong to one object version, move with it and are deleted with it.
//!
//! An annotation is stored as the record of a single-part object, under its own tree key next to the versions. Code
//! that follows manifests therefore finds its segment too. A small body has a separate record, which stays in place
//! when the object is renamed. The version's record counts its annotations, so that versions without any need no
//! lookup.

use std::collections::{BTreeMap, BTreeSet};

use super::draft::{Decision, Draft, ResultKey};
use super::object::{Subject, check_body, check_precondition, require_version};
use super::quota::signed;
use super::version::Key;
use super::{KEY_SIZE_MAX, check_name, event, lock, manifest};
use crate::command::{
    ANNOTATION_COUNT_MAX, ANNOTATION_NAME_SIZE_MAX, ANNOTATION_SIZE_MAX, DeleteAnnotation, NewAnnotation, PutAnnotation,
};
use crate::error::{Error, Result};
use crate::keys;
use crate::outcome::{InvalidManifest, ObjectDeleted, ObjectPut, Refusal, Reply};
use crate::query;
use crate::record::{
    Body, BodyRecord, EventKind, Governance, ObjectRecord, RememberedReply, StorageClass, UnknownFields, VersionName,
    WriteId,
};

pub(super) fn put(draft: &mut Draft<'_>, command: &PutAnnotation) -> Decision<Reply> {
    check_name(&command.key, KEY_SIZE_MAX)?;
    let result = ResultKey::Write(keys::write_result(command.annotation.write_id));
    if let Some(reply) = draft.remembered(&result)? {
        return Ok(reply);
    }
    let bucket = draft.require_bucket(command.bucket)?;
    let (tree_key, object) = require_version(draft, command.bucket, &command.key, Some(command.version))?;
    check_precondition(&command.precondition, Some(Subject::of_object(&object)))?;
    if object.modified != command.base {
        return Err(Refusal::BaseChanged { size: Some(object.size) }.into());
    }
    check(draft, &command.name, &command.annotation)?;
    event::annotated(draft, EventKind::PutAnnotation, &command.key, &object, &command.name);

    let key = Key::of(command.bucket, &bucket, &command.key, None);
    let annotation_key = keys::annotation(key.name, command.version, &command.name);
    match draft.read::<ObjectRecord>(key.tree(), &annotation_key)? {
        Some(replaced) => {
            // Replacing an annotation destroys it, so object lock applies as it does to a deletion.
            lock::check_removal(draft, &key, &object, Governance::Observed)?;
            retire(draft, &key, annotation_key, &command.name, &replaced)?;
        }
        None if ANNOTATION_COUNT_MAX <= object.annotations => return Err(Refusal::TooManyAnnotations.into()),
        None => {
            let annotations = object.annotations + 1;
            draft.put(key.tree(), tree_key, &ObjectRecord { annotations, ..object });
        }
    }
    let put = enter(draft, (&key, command.version), &command.name, &command.annotation)?;
    draft.remember(result, RememberedReply::Put(put.clone()))?;
    Ok(Reply::ObjectPut(put))
}

pub(super) fn delete(draft: &mut Draft<'_>, command: &DeleteAnnotation) -> Decision<Reply> {
    check_name(&command.key, KEY_SIZE_MAX)?;
    let result = ResultKey::Write(keys::write_result(command.write_id));
    if let Some(reply) = draft.remembered(&result)? {
        return Ok(reply);
    }
    let bucket = draft.require_bucket(command.bucket)?;
    let (tree_key, object) = require_version(draft, command.bucket, &command.key, command.version)?;
    check_precondition(&command.precondition, Some(Subject::of_object(&object)))?;
    let key = Key::of(command.bucket, &bucket, &command.key, None);
    let version = VersionName::from(object.version);
    let annotation_key = keys::annotation(key.name, version, &command.name);
    let shown = key.versioning.map(|_| version);
    let Some(record) = draft.read::<ObjectRecord>(key.tree(), &annotation_key)? else {
        return draft.deleted_nothing(result, ObjectDeleted { version: shown, ..ObjectDeleted::default() });
    };
    lock::check_removal(draft, &key, &object, command.governance)?;
    retire(draft, &key, annotation_key, &command.name, &record)?;
    event::annotated(draft, EventKind::DeleteAnnotation, key.name, &object, &command.name);
    let annotations = object.annotations.checked_sub(1);
    let annotations = annotations.ok_or(Error::Inconsistent("the annotation count of a version is wrong"))?;
    draft.put(key.tree(), tree_key, &ObjectRecord { annotations, ..object });
    let deleted = ObjectDeleted { existed: true, version: shown, is_marker: false };
    draft.remember(result, RememberedReply::Deleted(deleted.clone()))?;
    Ok(Reply::ObjectDeleted(deleted))
}

/// Validates the annotations that are written together with an object: their number, names, sizes and manifests. Their
/// write ids must differ from each other and from `object_write`, the object's write.
pub(super) fn check_all(
    draft: &Draft<'_>,
    object_write: WriteId,
    annotations: &BTreeMap<String, NewAnnotation>,
) -> Decision<()> {
    if ANNOTATION_COUNT_MAX < annotations.len() as u64 {
        return Err(Refusal::TooManyAnnotations.into());
    }
    let mut writes = BTreeSet::from([object_write]);
    for (name, annotation) in annotations {
        if !writes.insert(annotation.write_id) {
            return Err(Refusal::InvalidManifest(InvalidManifest::WriteId).into());
        }
        check(draft, name, annotation)?;
    }
    Ok(())
}

fn check(draft: &Draft<'_>, name: &str, annotation: &NewAnnotation) -> Decision<()> {
    let NewAnnotation { record, write_id, intent_epoch } = annotation;
    check_name(name, ANNOTATION_NAME_SIZE_MAX)?;
    manifest::check_intent_epoch(draft, *write_id, *intent_epoch)?;
    if !(1..=ANNOTATION_SIZE_MAX).contains(&record.size) {
        return Err(Refusal::InvalidManifest(InvalidManifest::Size).into());
    }
    check_body(record, *write_id).map_err(Refusal::InvalidManifest)?;
    record.segments().iter().try_for_each(|segment| manifest::check_segment(draft, segment))
}

/// Attaches a validated annotation to a version. The caller updates the version's annotation count.
pub(super) fn enter(
    draft: &mut Draft<'_>,
    (key, version): (&Key<'_>, VersionName),
    name: &str,
    annotation: &NewAnnotation,
) -> Decision<ObjectPut> {
    let tree_key = keys::annotation(key.name, version, name);
    let mut record = annotation.record.clone();
    if let Body::Striped(segments) = &mut record.body {
        for segment in segments {
            *segment = manifest::stamped(segment, draft.now());
            manifest::adopt(draft, segment, key.tree(), &tree_key, StorageClass::Standard)?;
        }
    }
    attach(draft, (key, version), name, record)
}

/// Writes the records of an annotation whose segments are already adopted or shared.
pub(super) fn attach(
    draft: &mut Draft<'_>,
    (key, version): (&Key<'_>, VersionName),
    name: &str,
    record: ObjectRecord,
) -> Decision<ObjectPut> {
    let tree_key = keys::annotation(key.name, version, name);
    let mut modified = draft.date();
    // The key of the annotation's body contains its timestamp, so the timestamp is advanced until the key is unused.
    // Only the log clock is unique, so other timestamps may collide.
    while modified != draft.now() && draft.holds(key.tree(), &keys::annotation_body(modified, name))? {
        modified = modified.next();
    }
    let mut record = ObjectRecord { modified, annotations: 0, ..record };
    record.body = match record.body {
        Body::Inline(bytes) => {
            let body = BodyRecord { bytes, unknown: UnknownFields::default() };
            draft.put(key.tree(), keys::annotation_body(record.modified, name), &body);
            Body::Apart
        }
        body @ (Body::Striped(_) | Body::Apart | Body::Member(_)) => body,
    };
    draft.grow(key, signed(record.size), 0);
    draft.put_annotation(key.tree(), tree_key, &record);
    let version = key.versioning.map(|_| version);
    let ObjectRecord { modified, etag, checksum, size, .. } = record;
    Ok(ObjectPut { modified, etag, checksum, size, version })
}

/// Deletes an annotation.
pub(super) fn retire(
    draft: &mut Draft<'_>,
    key: &Key<'_>,
    tree_key: Vec<u8>,
    name: &str,
    record: &ObjectRecord,
) -> Result<()> {
    record.segments().iter().try_for_each(|segment| manifest::drop_name(draft, segment, key.copied))?;
    if record.body == Body::Apart {
        draft.remove(key.tree(), keys::annotation_body(record.modified, name));
    }
    draft.grow(key, -signed(record.size), 0);
    draft.remove_annotation(key.tree(), tree_key);
    Ok(())
}

/// Deletes the annotations of a version that is removed.
pub(super) fn retire_all(draft: &mut Draft<'_>, key: &Key<'_>, object: &ObjectRecord) -> Decision<()> {
    let version = VersionName::from(object.version);
    for (name, record) in of(draft, (key, version), object.annotations)? {
        retire(draft, key, keys::annotation(key.name, version, &name), &name, &record)?;
    }
    Ok(())
}

/// Moves the `count` annotations of a renamed version to its new key and version id.
pub(super) fn carry(
    draft: &mut Draft<'_>,
    (source, was): (&Key<'_>, VersionName),
    (target, is): (&Key<'_>, VersionName),
    count: u64,
) -> Decision<()> {
    for (name, record) in of(draft, (source, was), count)? {
        draft.remove_annotation(source.tree(), keys::annotation(source.name, was, &name));
        let tree_key = keys::annotation(target.name, is, &name);
        for segment in record.segments() {
            manifest::move_name(draft, segment, target.tree(), &tree_key)?;
        }
        draft.put_annotation(target.tree(), tree_key, &record);
    }
    Ok(())
}

/// Returns the annotations of a version. Fails unless there are exactly `count`.
fn of(draft: &Draft<'_>, (key, version): (&Key<'_>, VersionName), count: u64) -> Decision<Vec<(String, ObjectRecord)>> {
    if count == 0 {
        return Ok(Vec::new());
    }
    let found = query::annotations(draft.view(), key.bucket, (key.name, version))?;
    if found.len() as u64 == count {
        Ok(found)
    } else {
        Err(Error::Inconsistent("the annotation count of a version is wrong").into())
    }
}
