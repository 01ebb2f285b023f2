//! [`Cursors`]: chooses the next events of a target, so that a failing event delays only its own key (decision 0026).
//!
//! 1. The *first* cursor visits each event once. If an event fails, the cursor holds its key, and moves on.
//! 2. A cursor skips the events of the keys that it holds. They stay in the queue, so each key keeps its order.
//! 3. The *retry* cursor walks from the start of the queue to the first cursor, by the same rules. Only the keys that
//!    it holds at the end of that pass stay held.
//! 4. Every queued event behind a cursor has a key that the cursor holds. A cursor that holds none may trim the queue.
//!
//! The state is in memory. A new leader starts at the oldest event, and finds the failing ones again.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use env::Backoff;
use store::events::{Event, Position};

/// The backoff after failed deliveries of events, and between the passes of the retry cursor.
pub(crate) const BACKOFF: Backoff = Backoff { first: Duration::from_millis(250), max: Duration::from_secs(16) };
/// The maximum number of held keys, which bounds the memory. The first cursor then waits at the next failing event.
const HELD_KEYS_MAX: usize = 100_000;

/// One of the two cursors.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    First,
    Retry,
}

/// A position in the queue of a target, and the pace of the deliveries from it.
#[derive(Default)]
pub(crate) struct Cursor {
    /// The position of the last visited event.
    pub(crate) after: Position,
    /// The hashes of the held keys.
    held: BTreeSet<u64>,
    /// The binary logarithm of the number of events in the next batch.
    pub(crate) batch_order: u32,
    /// The number of consecutive failed attempts.
    pub(crate) failures: u32,
    /// The time of the next attempt, on the monotonic clock.
    pub(crate) due: Duration,
}

/// The two cursors of a target.
#[derive(Default)]
pub(crate) struct Cursors {
    pub(crate) first: Cursor,
    pub(crate) retry: Cursor,
    /// The number of consecutive passes that have ended with held keys.
    passes: u32,
}

impl Cursor {
    pub(crate) fn holds_any(&self) -> bool {
        !self.held.is_empty()
    }

    /// Returns the next batch among `events`, which follow the cursor, and the position of the last event that it
    /// covers.
    pub(crate) fn batch(&self, events: Vec<(Position, Event)>) -> (Vec<(Position, Event)>, Position) {
        let (mut batch, mut last) = (Vec::new(), self.after);
        for (position, event) in events {
            if batch.len() == 1 << self.batch_order {
                break;
            }
            last = position;
            if !self.held.contains(&key_hash(&event)) {
                batch.push((position, event));
            }
        }
        (batch, last)
    }

    /// Holds the key of a failed event, and moves past the batch that had only this event and ended at `last`.
    pub(crate) fn hold(&mut self, key_hash: u64, last: Position) {
        if self.held.len() < HELD_KEYS_MAX {
            self.held.insert(key_hash);
            self.after = last;
        }
    }

    /// Counts a failure, and returns the delay before the next attempt.
    pub(crate) fn back_off(&mut self) -> Duration {
        self.failures = self.failures.saturating_add(1);
        BACKOFF.delay(self.failures - 1)
    }
}

impl Cursors {
    pub(crate) fn of(&mut self, role: Role) -> &mut Cursor {
        match role {
            Role::First => &mut self.first,
            Role::Retry => &mut self.retry,
        }
    }

    /// Ends the pass of the retry cursor, which has found no further event up to the first cursor.
    pub(crate) fn end_pass(&mut self, now: Duration) {
        self.first.held = std::mem::take(&mut self.retry).held;
        self.passes = if self.first.holds_any() { self.passes.saturating_add(1) } else { 0 };
        self.retry.due = now + BACKOFF.delay(self.passes);
    }
}

/// Returns the hash of an event's bucket and key. Two keys with the same hash only delay each other.
pub(crate) fn key_hash(event: &Event) -> u64 {
    let mut hasher = DefaultHasher::new();
    (&event.source.bucket, &event.key).hash(&mut hasher);
    hasher.finish()
}
