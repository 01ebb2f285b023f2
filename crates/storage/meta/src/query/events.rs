//! Queries for event queues.

use std::ops::Bound;

use bytes::Bytes;

use super::scan;
use crate::codec::read_whole;
use crate::command::ObjectRead;
use crate::error::{Error, Result};
use crate::keys;
use crate::record::{CONSUMERS, Consumers, Event, Hlc, PendingRestore, Position, Queue, QueueHead, StateRecord};
use crate::view::{BucketId, TreeId, View, decode, read};

/// Returns the state of an event queue; `None` if the queue does not exist.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn queue_head(view: &dyn View, queue: &Queue) -> Result<Option<QueueHead>> {
    read(view, TreeId::Events, &keys::queue(queue))
}

/// Returns the event queues of all targets that a notification rule has ever specified.
///
/// # Errors
///
/// As [`queue_head`].
pub fn target_queues(view: &dyn View) -> Result<Vec<(Queue, QueueHead)>> {
    heads(view, keys::TARGET_QUEUES)
}

/// Returns the change feeds and the listeners' queues of all buckets, including closed ones.
///
/// # Errors
///
/// As [`queue_head`].
pub fn feeds(view: &dyn View) -> Result<Vec<(Queue, QueueHead)>> {
    Ok([heads(view, keys::FEEDS)?, heads(view, keys::LISTENER_QUEUES)?].concat())
}

/// Returns the bits of the event kinds that the queue of a bucket's listeners records.
///
/// # Errors
///
/// As [`queue_head`].
pub fn listened_kinds(view: &dyn View, bucket: BucketId) -> Result<u64> {
    Ok(consumers(view, bucket)?.listened)
}

/// Returns those `reads` of a bucket that a rule or a listener selects.
///
/// # Errors
///
/// As [`queue_head`].
pub fn wanted_reads(view: &dyn View, bucket: BucketId, mut reads: Vec<ObjectRead>) -> Result<Vec<ObjectRead>> {
    let consumers = consumers(view, bucket)?;
    reads.retain(|read| consumers.want_read(read.kind, &read.key));
    Ok(reads)
}

fn consumers(view: &dyn View, bucket: BucketId) -> Result<Consumers> {
    Ok(read(view, TreeId::Catalog, &keys::configuration(bucket, CONSUMERS))?.unwrap_or_default())
}

/// Returns up to `limit` events after `after`, in order. The result stops where a pending restore has yet to insert its
/// events, so no event is ever inserted before one that was already read.
///
/// # Errors
///
/// As [`queue_head`].
pub fn events(view: &dyn View, queue: &Queue, after: Position, limit: usize) -> Result<Vec<(Position, Event)>> {
    let events = entries(view, queue, after)?.take(limit).map(|entry| {
        let (position, key, value) = entry?;
        Ok((position, decode(TreeId::Events, &key, &value)?))
    });
    events.collect()
}

/// Iterates over the position, key and encoded value of the events that [`events`] returns.
pub(crate) fn entries<'a>(
    view: &'a dyn View,
    queue: &Queue,
    after: Position,
) -> Result<impl Iterator<Item = Result<(Position, Bytes, Bytes)>> + use<'a>> {
    let end = horizon(view, queue)?.map_or_else(|| end_of(queue), |horizon| keys::event(queue, horizon));
    let (mut cursor, prefix_size) = (view.cursor(TreeId::Events)?, keys::queue(queue).len());
    cursor.seek(&keys::just_above(keys::event(queue, after)))?;
    let mut next = move || {
        let Some((key, value)) = cursor.next()?.filter(|(key, _)| key[..] < end[..]) else { return Ok(None) };
        let position = read_whole(&key[prefix_size..]).map_err(|_| Error::Inconsistent("malformed key of an event"))?;
        Ok(Some((position, key, value)))
    };
    Ok(std::iter::from_fn(move || next().transpose()))
}

/// Returns the first position in an event queue that a pending bucket restore may still fill.
pub(crate) fn horizon(view: &dyn View, queue: &Queue) -> Result<Option<Position>> {
    Ok(pending_restores(view)?.iter().find(|restore| restore.concerns(queue)).map(|restore| restore.next))
}

/// Returns the queue position after all events of this state and before those of all later commands.
///
/// # Errors
///
/// As [`queue_head`].
pub fn present(view: &dyn View) -> Result<Position> {
    let state: StateRecord = read(view, TreeId::Internal, &keys::state())?.unwrap_or_default();
    Ok(Position::after(state.clock))
}

/// Counts the events of a queue after `after`.
///
/// # Errors
///
/// As [`queue_head`].
pub fn event_count(view: &dyn View, queue: &Queue, after: Position) -> Result<u64> {
    let (start, end) = (keys::event(queue, after), end_of(queue));
    Ok(view.summary(TreeId::Events, (Bound::Excluded(&start), Bound::Excluded(&end)))?.records)
}

/// Returns the times of the restores whose events are not yet all enqueued.
///
/// # Errors
///
/// As [`queue_head`].
pub fn unexpanded_restores(view: &dyn View) -> Result<Vec<Hlc>> {
    Ok(pending_restores(view)?.iter().map(|restore| restore.next.time).collect())
}

pub(super) fn pending_restores(view: &dyn View) -> Result<Vec<PendingRestore>> {
    scan(view, TreeId::Events, &[keys::PENDING_RESTORES], None, usize::MAX, |key, value| {
        decode(TreeId::Events, key, value)
    })
}

fn heads(view: &dyn View, kind: u8) -> Result<Vec<(Queue, QueueHead)>> {
    let (mut cursor, mut found) = (view.cursor(TreeId::Events)?, Vec::new());
    cursor.seek(&[kind])?;
    while let Some((key, value)) = cursor.next()?.filter(|(key, _)| key.starts_with(&[kind])) {
        let queue = keys::parse_queue(&key).ok_or(Error::Inconsistent("a queue has no head"))?;
        cursor.seek(&end_of(&queue))?;
        found.push((queue, decode(TreeId::Events, &key, &value)?));
    }
    Ok(found)
}

fn end_of(queue: &Queue) -> Vec<u8> {
    keys::prefix_end(keys::queue(queue)).expect("the kind bytes of queues are below 0xff")
}
