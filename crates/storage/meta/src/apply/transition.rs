//! Lifecycle transitions and RestoreObject.
//!
//! Both commands change the write index, from which the rewriter derives the home pool of each write. A transition
//! also sets `transitioned_to` in the object's record. The version id, timestamp and digest stay the same.
//!
//! A write has one class, but any number of records can reference it (decision 0018):
//!
//! 1. A transition gives the record its class at once. A write only ever moves to a colder class.
//! 2. The write follows at once, unless a copy may reference it, or a fork may have inherited it.
//! 3. Otherwise a [`ClassScan`](query::ClassScan) finds the warmest class among the write's records, and
//!    [`TransitionWrites`] gives the write that class.
//! 4. That command skips a write that was copied after the scanned state, and requests another scan.

use env::{Bug, UnixMillis};

use super::draft::{Decision, Draft};
use super::lifecycle::{self, Lifecycle};
use super::version::Key;
use super::{KEY_SIZE_MAX, check_name, event, expiration, manifest, object};
use crate::command::{RestoreObject, RestoreOutcome, Transition, TransitionOutcome, TransitionWrites};
use crate::error::Result;
use crate::level;
use crate::lifecycle::{Subject, after};
use crate::outcome::{Refusal, Reply};
use crate::query::{self, RestoreStatus};
use crate::record::{BucketRecord, EventKind, ObjectRecord, StorageClass, VersionRecord};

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
            Ok(Reply::Transitioned(change_class(draft, (&key, &record), (tree_key, object), class)?))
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

/// Gives an object the class `class`, and also those of its writes that no copy or origin can reference.
fn change_class(
    draft: &mut Draft<'_>,
    (key, bucket): (&Key<'_>, &BucketRecord),
    (tree_key, before): (Vec<u8>, ObjectRecord),
    class: StorageClass,
) -> Result<TransitionOutcome> {
    let (mut moved, moves_shared) = (Vec::new(), level::SHARED_TRANSITIONS <= draft.view().level());
    for segment in before.segments() {
        let write = manifest::require_write(draft, segment.write_id)?;
        if write.record.class == class || (moves_shared && class < write.record.class) {
            continue;
        }
        let is_shared = write.record.is_shared && !Bug::TransitionIgnoresCopies.is_injected();
        let is_inherited = bucket.origin.is_some() && write.predates(bucket.copied);
        if !is_shared && (!is_inherited || Bug::TransitionInFork.is_injected()) {
            moved.push((segment.write_id, write));
        } else if moves_shared {
            draft.state.unreferenced_since = Some(draft.now());
        } else {
            return Ok(TransitionOutcome::Shared);
        }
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

pub(super) fn transition_writes(draft: &mut Draft<'_>, command: &TransitionWrites) -> Decision<Reply> {
    for (&write_id, &class) in &command.classes {
        let write = manifest::read_write(draft, write_id)?;
        let Some(mut write) = write.filter(|write| write.record.is_referenced() && write.record.class < class) else {
            continue;
        };
        if Some(command.seen) < write.record.last_shared {
            draft.state.unreferenced_since = Some(draft.now());
        } else {
            write.record.class = class;
            manifest::put_write(draft, &write);
        }
    }
    Ok(Reply::Done)
}

/// Requests a scan for the writes that are warmer than all their records. Those from before [`level::CLASSES`] have the
/// class `STANDARD`, and no scan looks for them while no other class is defined.
pub(super) fn request_scan(draft: &mut Draft<'_>) {
    if level::SHARED_TRANSITIONS <= draft.state.level {
        draft.state.unreferenced_since = Some(draft.now());
    }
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
