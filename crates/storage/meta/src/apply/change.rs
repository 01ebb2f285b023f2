//! Changes several objects of a bucket atomically (decision 0067).
//!
//! A command cannot read its own edits. That is harmless here, because its keys and writes are distinct, and the draft
//! accumulates everything that they share: usage, events and the numbers of bundle members.

use std::collections::BTreeSet;

use super::draft::{Decision, Draft, ResultKey};
use super::version::Key;
use super::{KEY_SIZE_MAX, check_name, lifecycle, lock, manifest, object};
use crate::command::{CHANGE_CONDITIONS_MAX, CHANGE_KEYS_MAX, ChangeObjects, Condition, NewObject, Precondition};
use crate::error::Result;
use crate::keys;
use crate::outcome::{InvalidManifest, ObjectDeleted, Refusal, Reply};
use crate::record::{BucketRecord, RememberedReply};
use crate::view::TreeId;

pub(super) fn change(draft: &mut Draft<'_>, command: &ChangeObjects) -> Decision<Reply> {
    let result = ResultKey::Write(keys::write_result(command.write_id));
    if let Some(reply) = draft.remembered(&result)? {
        return Ok(reply);
    }
    // An earlier attempt may have been applied and forgotten. The proposer of a replay reports this refusal as an
    // unknown outcome. It must precede the permanent refusals, which the proposer takes as proof of no effect.
    if !draft.remembers_since(command.result_count) {
        return Err(Refusal::PreconditionFailed.into());
    }
    let bucket = draft.require_bucket(command.bucket)?;
    check_conditions(draft, &bucket, command)?;
    check_objects(draft, command)?;

    let lifecycle = lifecycle::of(draft, command.bucket, &bucket)?;
    for (name, new) in &command.objects {
        let key = Key::of(command.bucket, &bucket, name, lifecycle.as_ref());
        match new {
            Some(new) => put(draft, &bucket, &key, new)?,
            None => delete(draft, &key)?,
        }
        // Each version gets its own id and timestamp, as if separate commands had written them.
        draft.state.clock = draft.now();
    }
    if command.ends_epoch {
        draft.put(TreeId::Catalog, keys::bucket(command.bucket), &BucketRecord { epoch: bucket.epoch + 1, ..bucket });
    }
    draft.remember(result, RememberedReply::Deleted(ObjectDeleted::default()))?;
    Ok(Reply::ObjectDeleted(ObjectDeleted::default()))
}

fn check_conditions(draft: &Draft<'_>, bucket: &BucketRecord, command: &ChangeObjects) -> Decision<()> {
    if CHANGE_KEYS_MAX < command.objects.len() || CHANGE_CONDITIONS_MAX < command.conditions.len() {
        return Err(Refusal::InvalidManifest(InvalidManifest::Size).into());
    }
    if bucket.binding.is_some() {
        return Err(if bucket.site.is_some() { Refusal::Paired } else { Refusal::Bound }.into());
    }
    if bucket.epoch != command.epoch {
        return Err(Refusal::PreconditionFailed.into());
    }
    for condition in &command.conditions {
        if !holds(draft, command, bucket, condition)? {
            return Err(Refusal::PreconditionFailed.into());
        }
    }
    Ok(())
}

fn holds(draft: &Draft<'_>, command: &ChangeObjects, bucket: &BucketRecord, condition: &Condition) -> Result<bool> {
    let id = command.bucket;
    Ok(match condition {
        Condition::Absent(key) => !draft.holds(TreeId::Objects(id), &keys::object(key))?,
        Condition::Present(key) => draft.holds(TreeId::Objects(id), &keys::object(key))?,
        Condition::Etag(key, etag) => draft.current(id, key)?.is_some_and(|object| object.etag == *etag),
        Condition::EmptyPrefix(prefix) => deletes_all(draft, command, prefix)?,
        Condition::Configured(time) => bucket.configured == *time,
    })
}

/// Returns whether the command deletes each current object whose key starts with `prefix`.
fn deletes_all(draft: &Draft<'_>, command: &ChangeObjects, prefix: &str) -> Result<bool> {
    let (prefix, mut cursor) = (keys::object(prefix), draft.view().cursor(TreeId::Objects(command.bucket))?);
    cursor.seek(&prefix)?;
    while let Some((key, _)) = cursor.next()?.filter(|(key, _)| key.starts_with(&prefix)) {
        if !matches!(keys::parse_object(&key).and_then(|key| command.objects.get(&key)), Some(None)) {
            return Ok(false);
        }
    }
    Ok(true)
}

fn check_objects(draft: &Draft<'_>, command: &ChangeObjects) -> Decision<()> {
    command.objects.keys().try_for_each(|key| check_name(key, KEY_SIZE_MAX))?;
    let mut writes = BTreeSet::new();
    for NewObject { record, write_id, intent_epoch } in command.objects.values().flatten() {
        if !writes.insert(write_id) {
            return Err(Refusal::InvalidManifest(InvalidManifest::WriteId).into());
        }
        manifest::check_intent_epoch(draft, *write_id, *intent_epoch)?;
        object::check_body(record, *write_id).map_err(Refusal::InvalidManifest)?;
        record.segments().iter().try_for_each(|segment| manifest::check_segment(draft, segment))?;
    }
    Ok(())
}

fn put(draft: &mut Draft<'_>, bucket: &BucketRecord, key: &Key<'_>, new: &NewObject) -> Decision<()> {
    let mut record = new.record.clone();
    record.lock = lock::of_new_version(draft, bucket, record.lock)?;
    record.annotations = 0;
    object::adopt(draft, key.bucket, key.name, &mut record)?;
    let current = draft.current(key.bucket, key.name)?;
    object::replace(draft, key, current, record).map(drop)
}

/// Deletes the current object. A key without one gets no delete marker.
fn delete(draft: &mut Draft<'_>, key: &Key<'_>) -> Decision<()> {
    match (draft.current(key.bucket, key.name)?, key.versioning) {
        (None, _) => Ok(()),
        (current, None) => object::delete_only_version(draft, key, current, &Precondition::default()).map(drop),
        (current, Some(_)) => object::hide(draft, key, current, &Precondition::default()).map(drop),
    }
}
