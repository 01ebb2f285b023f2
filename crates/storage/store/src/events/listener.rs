//! [`Listener`]: follows the events of one bucket for as long as a client stays connected (decision 0026).
//!
//! The listeners of a bucket share one queue in the metadata. Each keeps its own position, and renews the queue.

use std::sync::atomic::Ordering;
use std::time::Duration;

use meta::command::QueueCommand;
use meta::record::{Event, NotificationRule, Position, Queue};
use meta::{BucketId, View, query};

use super::Events;
use crate::bucket::Bucket;
use crate::error::Result;
use crate::store::Store;

/// The time for which a queue of listeners retains an event, and stays open without a renewal.
const RETENTION_MILLIS: u64 = 5 * 60_000;
/// How many times the queue is renewed during that time.
const RENEWAL_COUNT: u64 = 5;
/// Maximum number of events that one call returns.
const PAGE_SIZE: usize = 256;

/// A position in the events of a bucket.
#[derive(Clone)]
pub struct Listener {
    store: Store,
    bucket: BucketId,
    selection: NotificationRule,
    /// The position of the last event that was read.
    cursor: Position,
    /// The log index of the state that was read last, unless it has further events.
    drained_at: Option<u64>,
    /// When the renewal of the queue is next checked, on the monotonic clock.
    check_at: Duration,
}

impl Events<'_> {
    /// Starts to follow the events of `bucket` that `selection` selects. The listener gets every change that is
    /// acknowledged after this call has returned.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `UpgradeUnfinished`.
    pub async fn listen(self, bucket: &Bucket, selection: NotificationRule) -> Result<Listener> {
        self.renew_listeners(bucket.id, selection.kinds).await?;
        let cursor = self.store.metadata().query(query::present).await?;
        let store = self.store.clone();
        Ok(Listener { store, bucket: bucket.id, selection, cursor, drained_at: None, check_at: Duration::ZERO })
    }

    /// Asks all present and future listeners of this node to end. A shutdown would otherwise wait for them.
    pub fn end_listeners(self) {
        self.store.event_state().is_stopping.store(true, Ordering::Relaxed);
    }

    /// Returns the retention of a queue of listeners. It is shorter than usual if the days of lifecycle rules are.
    pub(super) fn listener_retention_millis(self) -> u64 {
        RETENTION_MILLIS.min(super::FEED_DAYS * self.day_millis())
    }

    /// Opens or renews the queue of a bucket's listeners, unless it records `kinds` and was renewed recently.
    async fn renew_listeners(self, bucket: BucketId, kinds: u64) -> Result<()> {
        let read = move |view: &dyn View| {
            let renewed = query::queue_head(view, &Queue::Listeners(bucket))?.and_then(|head| head.renewed);
            Ok(renewed.filter(|_| query::listened_kinds(view, bucket).is_ok_and(|listened| kinds & !listened == 0)))
        };
        let (renewed, now) = (self.store.metadata().query(read).await?, self.store.cluster().date());
        let period = self.listener_retention_millis() / RENEWAL_COUNT;
        if renewed.is_none_or(|renewed| period < now.0.abs_diff(renewed.millis().0)) {
            self.propose(QueueCommand::Listen { bucket, kinds }).await?;
        }
        Ok(())
    }
}

impl Listener {
    /// Returns the next selected events that this node has applied, if there are any. Returns `None` if the queue no
    /// longer has all events since the last call.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, and server errors. After the latter, the next call continues at the same position.
    pub async fn next(&mut self) -> Result<Option<Vec<(Position, Event)>>> {
        let (events, now) = (self.store.events(), self.store.env().clock.monotonic());
        if self.check_at <= now {
            events.renew_listeners(self.bucket, self.selection.kinds).await?;
            self.check_at = now + Duration::from_millis(events.listener_retention_millis() / RENEWAL_COUNT);
        }
        let reading = self.store.cluster().consensus().newest();
        let (index, queue, cursor) = (reading.index, Queue::Listeners(self.bucket), self.cursor);
        if Some(index) == self.drained_at {
            return Ok(Some(Vec::new()));
        }
        let read = move |view: &dyn View| {
            let head = query::queue_head(view, &queue)?.filter(|head| head.renewed.is_some());
            let is_complete = head.is_some_and(|head| head.trimmed.max(Position::after(head.begun)) <= cursor);
            is_complete.then(|| query::events(view, &queue, cursor, PAGE_SIZE)).transpose()
        };
        let Some(mut page) = self.store.metadata().query_on(reading, read).await? else { return Ok(None) };
        self.cursor = page.last().map_or(cursor, |(last, _)| *last);
        self.drained_at = (page.len() < PAGE_SIZE).then_some(index);
        page.retain(|(_, event)| self.selection.selects(event.kind, &event.key));
        Ok(Some(page))
    }

    /// Returns whether [`Events::end_listeners`] was called.
    pub fn must_end(&self) -> bool {
        self.store.event_state().is_stopping.load(Ordering::Relaxed)
    }

    /// Returns whether the last call of [`Listener::next`] has left events in the queue.
    pub fn is_behind(&self) -> bool {
        self.drained_at.is_none()
    }
}
