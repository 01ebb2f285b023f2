//! Lifecycle transitions and RestoreObject.
//!
//! Both commands change the write index, from which the rewriter derives the home pool of each write. A transition
//! also sets `transitioned_to` in the object's record. The version id, timestamp and digest stay the same.

use env::{Bug, UnixMillis};

use super::draft::{Decision, Draft};
use super::lifecycle::{self, Lifecycle};
use super::version::Key;
use super::{KEY_SIZE_MAX, check_name, event, expiration, manifest, object};
use crate::command::{RestoreObject, RestoreOutcome, Transition, TransitionOutcome};
use crate::error::Result;
use crate::level;
use crate::lifecycle::{Subject, after};
use crate::outcome::{Refusal, Reply};
use crate::query::{self, RestoreStatus};
use crate::record::{EventKind, ObjectRecord, StorageClass, VersionRecord};

pub(super) fn transition(draft: &mut Draft<'_>, command: &Transition) -> Decision<Reply> {
    const OBSOLETE: Reply = Reply::Transitioned(TransitionOutcome::Obsolete);
    let Transition { bucket, generation, due_millis, key: ref name, version } = *command;
    draft.require_classes()?;
    let subject = Subject::Transition(name.clone(), version);
    let Some((record, rules)) = lifecycle::take_due(draft, (bucket, generation), UnixMillis(due_millis), &subject)?
    else {
        return Ok(OBSOLETE);
    };
    let Some((tree_key, VersionRecord::Object(object))) = query::locate_version(draft.view(), bucket, name, version)?
    else {
        return Ok(OBSOLETE);
    };
    let key = Key::of(bucket, &record, name, Some(&rules));
    match due_class(draft, (&key, &rules), &tree_key, &object)? {
        // As in Amazon S3, a permanent deletion takes precedence over a transition.
        Some(class) if !expiration::is_due_for_deletion(draft, &key, &tree_key, &object)? => {
            Ok(Reply::Transitioned(change_class(draft, &key, (tree_key, object), class)?))
        }
        _ => Ok(OBSOLETE),
    }
}

/// Returns the coldest class among the transitions that are due for the object under `tree_key`.
fn due_class(
    draft: &Draft<'_>,
    (key, rules): (&Key<'_>, &Lifecycle),
    tree_key: &[u8],
    object: &ObjectRecord,
) -> Result<Option<StorageClass>> {
    let mut transitions = if tree_key == key.current() {
        rules.transitions(key.name, object)
    } else {
        rules.noncurrent_transitions(key.name, object)
    };
    transitions.retain(|transition| transition.due <= draft.confirmed());
    let keep_max = transitions.iter().map(|transition| transition.keep).max().unwrap_or(0);
    let newer = lifecycle::count_newer(draft, key, tree_key, keep_max)?;
    let classes = transitions.iter().filter(|transition| transition.keep <= newer).map(|transition| transition.class);
    Ok(classes.max_by_key(|class| class.rank()))
}

/// Gives an object and its writes the class `class`, unless that would move a write that a copy shares.
fn change_class(
    draft: &mut Draft<'_>,
    key: &Key<'_>,
    (tree_key, before): (Vec<u8>, ObjectRecord),
    class: StorageClass,
) -> Result<TransitionOutcome> {
    let mut moved = Vec::new();
    for segment in before.segments() {
        let write = manifest::require_write(draft, segment.write_id)?;
        if write.record.class == class {
            continue;
        }
        if write.record.is_shared && !Bug::TransitionIgnoresCopies.is_injected() {
            return Ok(TransitionOutcome::Shared);
        }
        moved.push((segment.write_id, write));
    }
    for (_, write) in &mut moved {
        write.record.class = class;
        manifest::put_write(draft, write);
    }
    let mut object = ObjectRecord { transitioned_to: Some(class), ..before.clone() };
    if Bug::TransitionIsHashed.is_injected() {
        object.storage_class = Some(class.name().to_owned());
    }
    lifecycle::change(draft, key, &tree_key, before, &object);
    event::storage_changed(draft, EventKind::Transition, key.name, &object);
    draft.put(key.tree(), tree_key, &object);
    Ok(TransitionOutcome::Done(moved.into_iter().map(|(write_id, _)| write_id).collect()))
}

pub(super) fn restore(draft: &mut Draft<'_>, command: &RestoreObject) -> Decision<Reply> {
    let RestoreObject { bucket, ref key, version, days, day_millis } = *command;
    check_name(key, KEY_SIZE_MAX)?;
    let classes = draft.require_classes()?;
    let record = query::bucket_by_id(draft.view(), bucket)?.ok_or(Refusal::NoSuchBucket)?;
    draft.observed.set(record.has_consumers.then_some(bucket));
    let (_, object) = object::require_version(draft, bucket, key, version)?;
    let writes = object.segments().iter().map(|segment| manifest::require_write(draft, segment.write_id));
    let mut writes = writes.collect::<Result<Vec<_>>>()?;
    // The record of a fork or of a restored bucket can show an earlier class than its writes have, so both are tested.
    if !classes.is_archived(object.class()) && !writes.iter().any(|write| classes.is_archived(write.record.class)) {
        return Err(Refusal::NotArchived.into());
    }
    let now = draft.date().millis();
    for write in &mut writes {
        write.record.restored_until = Some(after(now, days, day_millis));
        manifest::put_write(draft, write);
    }
    let before = query::restore_status(draft.view(), &object, now)?;
    event::storage_changed(draft, EventKind::RestorePost, key, &object);
    if matches!(before, None | Some(RestoreStatus::Permanent)) {
        // Consumers wait for this event before they read. Reads do not depend on the rewriter, which sends no events.
        event::storage_changed(draft, EventKind::RestoreCompleted, key, &object);
    }
    Ok(Reply::Restored(match before {
        Some(RestoreStatus::Until(_) | RestoreStatus::Permanent) => RestoreOutcome::Restored,
        Some(RestoreStatus::Ongoing) | None => {
            RestoreOutcome::Accepted(object.segments().iter().map(|segment| segment.write_id).collect())
        }
    }))
}

/// Moves the archive class that a client specified for a new version into `transitioned_to`
/// ([`ObjectRecord::set_class`]).
pub(super) fn move_archive_class(draft: &Draft<'_>, object: &mut ObjectRecord) {
    let class = object.class();
    if class.is_archive() && level::CLASSES <= draft.view().level() {
        object.set_class(class);
    }
}
