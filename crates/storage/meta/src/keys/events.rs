//! Keys of the tree of events.

use super::{TERMINATOR, escaped, unescape};
use crate::codec::Value;
use crate::record::{Hlc, Position, Queue};
use crate::view::BucketId;

/// The key prefix of the event queues of all notification targets.
pub(crate) const TARGET_QUEUES: u8 = 0x50;
/// The key prefix of all change feeds.
pub(crate) const FEEDS: u8 = 0x51;
/// The key prefix of all bucket restores whose events are not all queued yet.
pub(crate) const PENDING_RESTORES: u8 = 0x52;
/// The key prefix of the event queues of all listeners.
pub(crate) const LISTENER_QUEUES: u8 = 0x53;

/// Returns the key of an event queue's head record, which is also the key prefix of its events.
pub(crate) fn queue(queue: &Queue) -> Vec<u8> {
    match queue {
        Queue::Target(name) => [&escaped(TARGET_QUEUES, name.as_bytes())[..], &TERMINATOR].concat(),
        Queue::Feed(bucket) => [&[FEEDS][..], &bucket.0.to_be_bytes()].concat(),
        Queue::Listeners(bucket) => [&[LISTENER_QUEUES][..], &bucket.0.to_be_bytes()].concat(),
    }
}

/// Parses a key from [`queue`] into the event queue that it identifies.
pub(crate) fn parse_queue(key: &[u8]) -> Option<Queue> {
    match key.split_first()? {
        (&TARGET_QUEUES, name) => String::from_utf8(unescape(name)?.0).ok().map(Queue::Target),
        (&FEEDS, bucket) => Some(Queue::Feed(BucketId(u64::from_be_bytes(bucket.try_into().ok()?)))),
        (&LISTENER_QUEUES, bucket) => Some(Queue::Listeners(BucketId(u64::from_be_bytes(bucket.try_into().ok()?)))),
        _ => None,
    }
}

/// Returns the key of an event in a queue.
pub(crate) fn event(of: &Queue, position: Position) -> Vec<u8> {
    let mut key = queue(of);
    position.write(&mut key);
    key
}

/// Returns the key of the pending restore that was applied at `time`.
pub(crate) fn pending_restore(time: Hlc) -> Vec<u8> {
    [&[PENDING_RESTORES][..], &time.bits().to_be_bytes()].concat()
}
