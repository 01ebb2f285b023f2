//! Queues of events.

use std::ops::Bound;

use bytes::Bytes;

use super::scan;
use crate::codec::read_whole;
use crate::error::{Error, Result};
use crate::keys;
use crate::record::{Event, Hlc, PendingRestore, Position, Queue, QueueHead, StateRecord};
use crate::view::{TreeId, View, decode, read};

/// How a queue stands; `None` if there is none.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn queue_head(view: &dyn View, queue: &Queue) -> Result<Option<QueueHead>> {
    read(view, TreeId::Events, &keys::queue(queue))
}

/// The queues of all targets that were ever named.
///
/// # Errors
///
/// As [`queue_head`].
pub fn target_queues(view: &dyn View) -> Result<Vec<(Queue, QueueHead)>> {
    heads(view, keys::TARGET_QUEUES)
}

/// The feeds of all buckets, closed ones too.
///
/// # Errors
///
/// As [`queue_head`].
pub fn feeds(view: &dyn View) -> Result<Vec<(Queue, QueueHead)>> {
    heads(view, keys::FEEDS)
}

/// At most `limit` events behind `after`, in order. They end where a restore has yet to enter its own, so no event ever
/// appears before one that was read.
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

/// Position, key and value of what [`events`] returns.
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

/// The first position in a queue that a restore may yet fill.
pub(crate) fn horizon(view: &dyn View, queue: &Queue) -> Result<Option<Position>> {
    Ok(pending_restores(view)?.iter().find(|restore| restore.concerns(queue)).map(|restore| restore.next))
}

/// Behind all events of this state, and before all that later commands have.
///
/// # Errors
///
/// As [`queue_head`].
pub fn present(view: &dyn View) -> Result<Position> {
    let state: StateRecord = read(view, TreeId::Internal, &keys::state())?.unwrap_or_default();
    Ok(Position::after(state.clock))
}

/// How many events a queue has behind `after`.
///
/// # Errors
///
/// As [`queue_head`].
pub fn event_count(view: &dyn View, queue: &Queue, after: Position) -> Result<u64> {
    let (start, end) = (keys::event(queue, after), end_of(queue));
    Ok(view.summary(TreeId::Events, (Bound::Excluded(&start), Bound::Excluded(&end)))?.records)
}

/// The times of the restores whose events are not all in their queues yet.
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
    keys::prefix_end(keys::queue(queue)).expect("the kind bytes of queues are not the last")
}
