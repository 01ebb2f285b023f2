//! Events for a restored bucket.
//!
//! A restore takes constant time, so it only keeps copies of the old and the new tree. Later commands diff the copies
//! and insert the events at the restore's position in the queues. Readers do not advance past that position until then.

use super::draft::Draft;
use super::{event, queue};
use crate::command::EVENT_STEP_MAX;
use crate::error::{Error, Result};
use crate::keys;
use crate::record::{
    BucketRecord, Current, Event, EventKind, EventObject, Hlc, ObjectRecord, PendingRestore, Position, UnknownFields,
};
use crate::view::{BucketId, Difference, TreeId, decode};

/// Records a restore whose events are yet to be enqueued. Must be called before the tree of `bucket` is replaced by
/// that of `from`.
pub(super) fn begin(draft: &mut Draft<'_>, bucket: BucketId, record: &BucketRecord, from: BucketId) -> Result<()> {
    // The trees before and after the restore are copied, because the snapshots themselves may be deleted at any time.
    let sides = [bucket, from].map(|side| {
        let copy = BucketId(draft.state.next_bucket);
        draft.state.next_bucket += 1;
        draft.copy_tree(TreeId::Objects(side), TreeId::Objects(copy));
        copy
    });
    let pending = PendingRestore {
        bucket,
        sides,
        source: event::source(draft, record),
        consumers: queue::consumers(draft, bucket)?,
        is_versioned: record.versioning.is_some(),
        after: String::new(),
        next: Position { time: draft.now(), number: 0 },
        unknown: UnknownFields::default(),
    };
    draft.put(TreeId::Events, keys::pending_restore(draft.now()), &pending);
    Ok(())
}

pub(super) fn expand(draft: &mut Draft<'_>, time: Hlc, limit: u16) -> Result<()> {
    let tree_key = keys::pending_restore(time);
    let Some(mut pending) = draft.read::<PendingRestore>(TreeId::Events, &tree_key)? else { return Ok(()) };
    let trees = pending.sides.map(TreeId::Objects);
    let end = keys::prefix_end(keys::objects_start()).expect("the kind byte of objects is below 0xff");
    let mut differences = draft.view().diff(trees[0], trees[1], keys::just_above(keys::object(&pending.after))..end)?;
    for _ in 0..usize::from(limit).clamp(1, EVENT_STEP_MAX) {
        let Some(Difference { key, before, after }) = differences.next().transpose()? else {
            trees.into_iter().for_each(|tree| draft.drop_tree(tree));
            draft.remove(TreeId::Events, tree_key);
            return Ok(());
        };
        pending.after = keys::parse_object(&key).ok_or(Error::Inconsistent("malformed key of an object"))?;
        let record = |tree, value: Option<_>| value.map(|value| decode(tree, &key, &value)).transpose();
        if let Some(mut event) = compare(&pending.after, record(trees[0], before)?, record(trees[1], after)?) {
            event.source = pending.source.clone();
            event.object.version.take_if(|_| !pending.is_versioned);
            event::enqueue(draft, pending.bucket, &pending.consumers, pending.next, &event);
            pending.next.number = pending.next.number.saturating_add(1);
        }
    }
    draft.put(TreeId::Events, tree_key, &pending);
    Ok(())
}

/// Returns the event, if any, that describes the change of a key's current object from `before` to `after`.
fn compare(key: &str, before: Option<ObjectRecord>, after: Option<ObjectRecord>) -> Option<Event> {
    let Some(after) = after else {
        return Some(event::new(EventKind::Delete, key, EventObject::named(before?.version.into()), Current::Absent));
    };
    let object = EventObject::of(&after);
    match before.filter(|before| before.modified == after.modified && EventObject::of(before) == object) {
        None => Some(event::new(EventKind::Copy, key, object, Current::New)),
        Some(before) if before.tags == after.tags => None,
        Some(_) => Some(event::new(event::of_tags(&after), key, object, Current::Unchanged)),
    }
}
