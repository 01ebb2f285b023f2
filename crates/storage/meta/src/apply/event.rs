//! Enqueues events for a bucket's consumers atomically with the change itself (decision 0026).
//!
//! Events are recorded by the code that adds and removes versions, so no command can omit them. Only the event name
//! depends on the command. For a bucket without consumers nothing is read, allocated or written.

use std::collections::BTreeSet;

use super::draft::{Decision, Draft};
use super::{imported_id, queue};
use crate::command::{Command, ObjectDetail, ObjectRead, ReceiveVersion, Received, Transfer};
use crate::keys;
use crate::record::{
    BucketRecord, Consumers, Current, Event, EventKind, EventObject, EventSource, ObjectRecord, PartRecord, Position,
    Queue, UploadId, VersionName,
};
use crate::view::{BucketId, TreeId};

/// Creates a bucket event whose source and notification rule are filled in later.
pub(super) fn new(kind: EventKind, key: &str, object: EventObject, current: Current) -> Event {
    let (source, rule) = (EventSource::default(), String::new());
    Event { kind, key: key.to_owned(), object, current, source, rule, is_minio: false }
}

fn note(draft: &mut Draft<'_>, event: impl FnOnce() -> Event) {
    if draft.observed.get().is_some() {
        draft.events.push(event());
    }
}

/// Records the event that `object` becomes the current version.
pub(super) fn created(draft: &mut Draft<'_>, key: &str, object: &ObjectRecord) {
    note(draft, || new(EventKind::Put, key, EventObject::of(object), Current::New));
}

/// Records the event that a delete marker becomes the newest version.
pub(super) fn hidden(draft: &mut Draft<'_>, key: &str, marker: VersionName) {
    note(draft, || new(EventKind::Marker, key, EventObject::named(marker), Current::Absent));
}

/// Records the event that a version or delete marker is removed.
pub(super) fn removed(draft: &mut Draft<'_>, key: &str, version: VersionName, current: impl FnOnce() -> Current) {
    note(draft, || new(EventKind::Delete, key, EventObject::named(version), current()));
}

/// Records the event that replication adds or removes a version, which need not be the newest.
pub(super) fn received(draft: &mut Draft<'_>, command: &ReceiveVersion, current: Current) {
    note(draft, || {
        let (kind, object) = match &command.received {
            Received::Object(object) => {
                (EventKind::Put, EventObject::of(&ObjectRecord { version: command.name.id(), ..object.record.clone() }))
            }
            Received::Marker(_) => (EventKind::Marker, EventObject::named(command.name)),
            Received::Nothing => (EventKind::Delete, EventObject::named(command.name)),
        };
        new(kind, &command.key, object, current)
    });
}

/// Records the event that replication changes the tags, ACL or lock of an existing version.
pub(super) fn amended(draft: &mut Draft<'_>, key: &str, old: &ObjectRecord, object: &ObjectRecord) {
    let details = [
        (old.tags != object.tags, of_tags(object)),
        (old.acl != object.acl, EventKind::PutAcl),
        (old.lock.retention != object.lock.retention, EventKind::PutRetention),
        (old.lock.hold != object.lock.hold, EventKind::PutLegalHold),
    ];
    for (_, kind) in details.into_iter().filter(|(differs, _)| *differs) {
        note(draft, || new(kind, key, EventObject::of(object), Current::Unchanged));
    }
}

/// Records the event that the tags, ACL or lock of `object` were set.
pub(super) fn detail_set(draft: &mut Draft<'_>, key: &str, object: &ObjectRecord, detail: &ObjectDetail) {
    let kind = match detail {
        ObjectDetail::Tags(_) => of_tags(object),
        ObjectDetail::Acl(_) => EventKind::PutAcl,
        ObjectDetail::Retention { .. } => EventKind::PutRetention,
        ObjectDetail::LegalHold(_) => EventKind::PutLegalHold,
        ObjectDetail::Envelope { .. } => return,
    };
    note(draft, || new(kind, key, EventObject::of(object), Current::Unchanged));
}

/// Returns the event kind for a change that left `object` with its present tags.
pub(super) fn of_tags(object: &ObjectRecord) -> EventKind {
    if object.tags.is_empty() { EventKind::DeleteTags } else { EventKind::PutTags }
}

/// Records the event that the annotation `name` of `object` is put or deleted.
pub(super) fn annotated(draft: &mut Draft<'_>, kind: EventKind, key: &str, object: &ObjectRecord, name: &str) {
    let object = || EventObject { annotation: Some(name.to_owned()), ..EventObject::of(object) };
    note(draft, || new(kind, key, object(), Current::Unchanged));
}

/// Records an event that leaves the content of `object` unchanged: a transition, or a request to restore it.
pub(super) fn storage_changed(draft: &mut Draft<'_>, kind: EventKind, key: &str, object: &ObjectRecord) {
    note(draft, || new(kind, key, EventObject::of(object), Current::Unchanged));
}

/// Records the event that a part is added to an upload.
pub(super) fn part_put(draft: &mut Draft<'_>, key: &str, upload: UploadId, number: u16, part: &PartRecord) {
    note(draft, || {
        let (size, etag) = (Some(part.size()), Some(part.etag.clone()));
        let object = EventObject { size, etag, part: Some(number.into()), ..of_upload(upload) };
        new(EventKind::PutPart, key, object, Current::Unchanged)
    });
}

/// Records the event that an upload is aborted.
pub(super) fn aborted(draft: &mut Draft<'_>, key: &str, upload: UploadId) {
    note(draft, || new(EventKind::Abort, key, of_upload(upload), Current::Unchanged));
}

fn of_upload(upload: UploadId) -> EventObject {
    EventObject { upload: Some(upload.to_string()), ..EventObject::default() }
}

/// Enqueues the events that `command` has recorded.
pub(super) fn settle(draft: &mut Draft<'_>, command: &Command) -> Decision<()> {
    let Some(bucket) = draft.observed.get() else { return Ok(()) };
    // Copies from the migration source cause no events: clients have already seen these objects in the bucket.
    if draft.events.is_empty() || draft.replica.as_ref().is_some_and(|replica| replica.fill.is_some()) {
        return Ok(());
    }
    let (record, consumers) = (draft.require_bucket(bucket)?, queue::consumers(draft, bucket)?);
    let transfer = draft.cause.map_or(Transfer::Body, |cause| cause.transfer);
    for (mut event, number) in std::mem::take(&mut draft.events).into_iter().zip(0..) {
        let kind = event.kind;
        event.kind = command.exact_kind(kind, transfer);
        event.source = source(draft, &record);
        event.object.version.take_if(|_| record.versioning.is_none());
        imported_id::describe(draft, bucket, &event.key, &mut event.object)?;
        if let (EventKind::Delete, Current::Uncovered(object)) = (kind, &mut event.current) {
            imported_id::describe(draft, bucket, &event.key, object)?;
        }
        enqueue(draft, bucket, &consumers, Position { time: draft.now(), number }, &event);
    }
    Ok(())
}

/// Enqueues the events of `reads`.
pub(super) fn report_reads(draft: &mut Draft<'_>, bucket: BucketId, reads: &[ObjectRead]) -> Decision<()> {
    let (record, consumers) = (draft.require_bucket(bucket)?, queue::consumers(draft, bucket)?);
    for (read, number) in reads.iter().zip(0..) {
        let mut event = new(read.kind, &read.key, read.object.clone(), Current::Unchanged);
        event.source = EventSource { requester: read.requester.clone(), ..source(draft, &record) };
        imported_id::describe(draft, bucket, &event.key, &mut event.object)?;
        enqueue(draft, bucket, &consumers, Position { time: draft.now(), number }, &event);
    }
    Ok(())
}

/// Returns the time, bucket and requester of the command, for its events.
pub(super) fn source(draft: &Draft<'_>, BucketRecord { name, owner, region, .. }: &BucketRecord) -> EventSource {
    let requester = draft.cause.map(|cause| cause.requester.clone());
    EventSource { time: draft.date(), bucket: name.clone(), owner: owner.clone(), region: region.clone(), requester }
}

/// Puts an event into the queues of the bucket that record its kind, and once into the queue of each target for which
/// a rule selects it.
pub(super) fn enqueue(draft: &mut Draft<'_>, bucket: BucketId, consumers: &Consumers, at: Position, event: &Event) {
    let mut put = |queue, rule: &str, is_minio| {
        let mut event = Event { rule: rule.to_owned(), is_minio, ..event.clone() };
        if !is_minio {
            event.object.content_type = None;
            event.object.metadata.clear();
        }
        draft.put(TreeId::Events, keys::event(&queue, at), &event);
    };
    if consumers.has_feed && event.kind.bit() & EventKind::READS == 0 {
        put(Queue::Feed(bucket), "", false);
    }
    if consumers.listened & event.kind.bit() != 0 {
        put(Queue::Listeners(bucket), "", true);
    }
    let mut served = BTreeSet::new();
    for rule in
        consumers.rules.iter().filter(|rule| rule.selects(event.kind, &event.key) && served.insert(&rule.target))
    {
        put(Queue::Target(rule.target.clone()), &rule.id, rule.is_minio);
    }
}
