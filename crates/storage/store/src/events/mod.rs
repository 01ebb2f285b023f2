//! [`Events`]: the queues of notification targets and the change feeds of buckets (decision 0026).

mod listener;
mod reads;

use std::sync::atomic::AtomicBool;

use env::UnixMillis;
pub use meta::command::{Cause, Transfer};
use meta::command::{EVENT_STEP_MAX, QueueCommand};
pub use meta::record::{Current, Event, EventKind, EventObject, NotificationRule, Position, Requester};
use meta::record::{Queue, QueueHead};
use meta::{Command, View, level, query};

pub use self::listener::Listener;
use self::reads::UnreportedReads;
use crate::bucket::Bucket;
use crate::error::{ProposeError, Result};
use crate::store::Store;

/// Days for which a bucket's change feed retains its events, and stays open without a reader. This is enough for a
/// weekly reader.
const FEED_DAYS: u64 = 8;
/// Maximum number of events that a bucket's change feed retains.
const FEED_LENGTH_MAX: u64 = 10_000_000;
/// How many times a day readers renew a change feed to keep it open.
const RENEWALS_A_DAY: u64 = 24;
/// Number of keys that one command compares to generate the events of a bucket restore. All other commands wait for it.
const RESTORE_STEP: u16 = 250;

/// The position at which to start reading a feed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// Reading starts at the oldest event that the change feed retains.
    Oldest,
    /// Reading starts after the newest event in the change feed.
    Now,
    /// After this position.
    After(Position),
}

/// A page of events from a feed.
#[derive(Clone, Debug)]
pub struct FeedPage {
    /// The events, in order.
    pub events: Vec<(Position, Event)>,
    /// The position in the change feed from which the next read continues.
    pub cursor: Position,
    /// Whether the change feed was closed, and this read opened it.
    pub has_begun: bool,
}

/// The undelivered events of a notification target.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    /// The number of undelivered events.
    pub count: u64,
    /// The timestamp of the oldest undelivered event.
    pub oldest: Option<UnixMillis>,
    /// The error of the last delivery attempt.
    pub error: Option<String>,
    /// The number of events that were dropped because the queue was full, until an operator acknowledges them.
    pub dropped: u64,
}

/// The state of events that a node keeps in memory.
#[derive(Default)]
pub(crate) struct EventState {
    reads: UnreportedReads,
    /// Whether the node is stopping, so that its listeners must end.
    is_stopping: AtomicBool,
}

/// Reads and trims event queues. Below feature level 5, all changes fail with `UpgradeUnfinished`.
#[derive(Clone, Copy)]
pub struct Events<'a> {
    pub(crate) store: &'a Store,
}

impl Events<'_> {
    /// Returns the identity of the cluster. Positions of events are unique only within one cluster.
    pub fn cluster_id(self) -> u128 {
        self.store.cluster().id()
    }

    /// Replaces the notification configuration of a bucket.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `UpgradeUnfinished`.
    pub async fn set_rules(self, bucket: &Bucket, document: Vec<u8>, rules: Vec<NotificationRule>) -> Result<()> {
        if rules.iter().any(|rule| rule.kinds & EventKind::READS != 0) {
            self.store.require_level(level::LISTENERS)?;
        }
        let command = Command::Queue(QueueCommand::SetRules { bucket: bucket.id, document, rules });
        self.store.metadata().propose(bucket.guarded(command)).await?;
        Ok(())
    }

    /// Reads the feed of a bucket, and opens it if necessary. Returns `None` if the feed does not have all changes
    /// since `start`.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn read_feed(self, bucket: &Bucket, start: Start, limit: usize) -> Result<Option<FeedPage>> {
        let (queue, has_begun) = (Queue::Feed(bucket.id), self.keep_open(bucket).await?);
        let read = move |view: &dyn View| {
            let head = query::queue_head(view, &queue)?;
            let Some(head) = head.filter(|head| head.renewed.is_some()) else { return Ok(None) };
            let kept = head.trimmed.max(Position::after(head.begun))..=query::present(view)?;
            let after = match start {
                Start::Oldest => *kept.start(),
                Start::Now => *kept.end(),
                Start::After(position) if kept.contains(&position) => position,
                Start::After(_) => return Ok(None),
            };
            let events = query::events(view, &queue, after, limit)?;
            Ok(Some(FeedPage { cursor: events.last().map_or(after, |(last, _)| *last), events, has_begun }))
        };
        self.store.metadata().query(read).await
    }

    /// Opens or renews the change feed of a bucket as needed. Returns whether the feed was closed before.
    async fn keep_open(self, bucket: &Bucket) -> Result<bool> {
        let (metadata, queue) = (self.store.metadata(), Queue::Feed(bucket.id));
        let reading = metadata.read_since(bucket.found_at).await?;
        let head = metadata.query_small(reading, move |view| query::queue_head(view, &queue)).await?;
        let (renewed, now) = (head.and_then(|head| head.renewed), self.store.cluster().date());
        if renewed.is_none_or(|renewed| self.day_millis() / RENEWALS_A_DAY < now.0.abs_diff(renewed.millis().0)) {
            self.propose(QueueCommand::OpenFeed(bucket.id)).await?;
        }
        Ok(renewed.is_none())
    }

    /// Returns the applied log index on the leader, which changes with the metadata. Returns `None` on other nodes.
    pub fn leader_index(self) -> Option<u64> {
        let cluster = self.store.cluster();
        cluster.is_leader().then(|| cluster.consensus().newest().index)
    }

    /// Returns the oldest undelivered events of a target that follow `after`: at most `limit`, and no more than one
    /// command can acknowledge.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn waiting(self, target: &str, after: Position, limit: usize) -> Result<Vec<(Position, Event)>> {
        let queue = Queue::Target(target.to_owned());
        let read = move |view: &dyn View| {
            let head = query::queue_head(view, &queue)?.unwrap_or_default();
            query::events(view, &queue, head.trimmed.max(after), limit.min(EVENT_STEP_MAX))
        };
        self.store.metadata().query(read).await
    }

    /// Removes the events of a target through a position that [`Events::waiting`] has returned.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn acknowledge(self, target: &str, through: Position) -> Result<()> {
        Ok(self.propose(QueueCommand::Trim { queue: Queue::Target(target.to_owned()), through }).await?)
    }

    /// Returns whether the feature level allows [`Events::remove`].
    pub fn can_remove(self) -> bool {
        self.store.require_level(level::BOUNDED_QUEUES).is_ok()
    }

    /// Removes some of the events that one call of [`Events::waiting`] has returned, and keeps all others.
    ///
    /// # Errors
    ///
    /// `UpgradeUnfinished`.
    pub async fn remove(self, target: &str, positions: Vec<Position>) -> Result<()> {
        Ok(self.propose(QueueCommand::Remove { target: target.to_owned(), positions }).await?)
    }

    /// Drops a batch of the oldest events of each failing target whose queue is too long, except for the `working`
    /// targets, which fail only for some events. Returns whether any was dropped. The leader calls this.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn limit_backlogs(self, working: &[&str]) -> Result<bool> {
        let (count_max, mut commands) = (self.store.config().queued_events_max, Vec::new());
        for (target, Backlog { count, oldest, error, dropped }) in self.backlogs().await? {
            let is_dead = error.is_some() && !working.contains(&target.as_str());
            // Without an oldest event, the queue waits for the events of a restore.
            if count_max < count && oldest.is_some() && is_dead && self.can_remove() {
                if dropped == 0 {
                    tracing::error!(
                        name = target,
                        "the queue of a failing notification target is full: dropping events"
                    );
                }
                commands.push(QueueCommand::Limit { target, count_max });
            }
        }
        self.propose_all(commands).await
    }

    /// Resets [`Backlog::dropped`].
    ///
    /// # Errors
    ///
    /// `UpgradeUnfinished`.
    pub async fn forget_dropped(self, target: &str) -> Result<()> {
        Ok(self.propose(QueueCommand::ForgetDropped(target.to_owned())).await?)
    }

    /// Records the delivery error of a target. The next acknowledgement clears it.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn set_error(self, target: &str, error: String) -> Result<()> {
        let queue = Queue::Target(target.to_owned());
        let head = self.query_newest(move |view| query::queue_head(view, &queue)).await?;
        // A target that rejects every event must not cost a log entry for each.
        if head.is_some_and(|head| head.error.as_ref() == Some(&error)) {
            return Ok(());
        }
        Ok(self.propose(QueueCommand::SetError { target: target.to_owned(), error }).await?)
    }

    /// Returns the targets that have undelivered or dropped events, according to this node's newest view.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn backlogs(self) -> Result<Vec<(String, Backlog)>> {
        self.query_newest(|view| {
            let mut found = Vec::new();
            for (queue, QueueHead { trimmed, error, dropped, .. }) in query::target_queues(view)? {
                let oldest =
                    query::events(view, &queue, trimmed, 1)?.pop().map(|(_, event)| event.source.time.millis());
                let count = query::event_count(view, &queue, trimmed)?;
                if let Queue::Target(name) = queue
                    && (0 < count || 0 < dropped)
                {
                    found.push((name, Backlog { count, oldest, error: error.filter(|_| 0 < count), dropped }));
                }
            }
            Ok(found)
        })
        .await
    }

    /// Generates the next batch of events for each restored bucket. Returns whether any restore was pending. The leader
    /// calls this.
    ///
    /// # Errors
    ///
    /// `DiskFull`.
    pub async fn expand_restores(self) -> Result<bool> {
        let times = self.query_newest(query::unexpanded_restores).await?;
        self.propose_all(
            times.into_iter().map(|time| QueueCommand::ExpandRestore { time, limit: RESTORE_STEP }).collect(),
        )
        .await
    }

    /// Removes a batch of old events from each feed and each queue of listeners, and closes those that have no bucket
    /// or no reader. Returns whether there was any work. The leader calls this.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn trim_feeds(self) -> Result<bool> {
        let (now, feed_millis) = (self.store.cluster().confirmed_time().0, FEED_DAYS * self.day_millis());
        let listener_millis = self.listener_retention_millis();
        let expired = move |queue: &Queue| {
            UnixMillis(now.saturating_sub(if matches!(queue, Queue::Feed(_)) { feed_millis } else { listener_millis }))
        };
        let plan = move |view: &dyn View| {
            let feeds = query::feeds(view)?.into_iter().map(|(queue, head)| (expired(&queue), queue, head));
            feeds.filter_map(|(expired, queue, head)| plan_trim(view, queue, &head, expired).transpose()).collect()
        };
        self.propose_all(self.query_newest(plan).await?).await
    }

    fn day_millis(self) -> u64 {
        self.store.config().lifecycle_day.as_secs() * 1000
    }

    async fn query_newest<T: Send + 'static>(
        self,
        query: impl FnOnce(&dyn View) -> meta::Result<T> + Send + 'static,
    ) -> Result<T> {
        self.store.metadata().query_on(self.store.cluster().consensus().newest(), query).await
    }

    /// Proposes the event queue commands and returns whether there were any. A refusal means that the state has
    /// changed, and the caller's next run plans again.
    async fn propose_all(self, commands: Vec<QueueCommand>) -> Result<bool> {
        let has_work = !commands.is_empty();
        for command in commands {
            match self.propose(command).await {
                Ok(()) | Err(ProposeError::Refused(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(has_work)
    }

    async fn propose(self, command: QueueCommand) -> Result<(), ProposeError> {
        self.store.metadata().propose(Command::Queue(command)).await.map(drop)
    }
}

/// Returns the next trim or close command for the queue of a bucket. Events and renewals before `expired` are too old.
fn plan_trim(
    view: &dyn View,
    queue: Queue,
    head: &QueueHead,
    expired: UnixMillis,
) -> meta::Result<Option<QueueCommand>> {
    let (Some(bucket), Some(renewed)) = (queue.bucket(), head.renewed) else {
        return Ok(Some(QueueCommand::Trim { queue, through: query::present(view)? }));
    };
    if renewed.millis() < expired || query::bucket_by_id(view, bucket)?.is_none() {
        return Ok(Some(match queue {
            Queue::Listeners(_) => QueueCommand::StopListening { bucket, renewed },
            Queue::Feed(_) | Queue::Target(_) => QueueCommand::CloseFeed { bucket, renewed },
        }));
    }
    let is_long = FEED_LENGTH_MAX + (EVENT_STEP_MAX as u64) <= query::event_count(view, &queue, head.trimmed)?;
    let last_old = |limit| {
        let events = query::events(view, &queue, head.trimmed, limit)?.into_iter();
        Ok::<_, meta::Error>(events.take_while(|(_, event)| is_long || event.source.time.millis() < expired).last())
    };
    let last = if last_old(1)?.is_some() { last_old(EVENT_STEP_MAX)? } else { None };
    Ok(last.map(|(through, _)| QueueCommand::Trim { queue, through }))
}
