//! Takes the snapshots that schedules ask for, and deletes those that are over: the leader's work.
//!
//! It remembers nothing, and each deletion is decided again when it is applied, so that a former leader does no harm.

use std::time::Duration;

use env::UnixMillis;
use meta::command::{DropReason, DropSnapshot, SNAPSHOT_TOTAL_MAX, TakeSnapshot};
use meta::record::{SnapshotKind, SnapshotRecord};
use meta::{Command, Refusal, TreeId, View, query};

use crate::error::{Error, ProposeError, Result};
use crate::snapshot::{Schedule, time_name};
use crate::store::Store;

/// How often the buckets are looked at, unless a period begins sooner.
const PERIOD_MAX: Duration = Duration::from_secs(10);
/// How much longer than it has looked at them this work rests, at least.
const REST_FACTOR: u32 = 20;
/// Buckets looked at in one step.
const PAGE_SIZE: usize = 256;
/// With so many snapshots the default schedule takes on no further bucket: short-lived ones must not use up all.
const DEFAULT_TOTAL_MAX: u64 = SNAPSHOT_TOTAL_MAX / 5 * 4;

/// Follows the schedules and expiry times of snapshots.
pub(crate) struct SnapshotScheduler {
    pub(crate) store: Store,
}

/// What there is to do in some buckets.
struct Round {
    now: UnixMillis,
    proven: UnixMillis,
    default: Option<Schedule>,
    /// Buckets for which the default has no room.
    left_out: usize,
    /// Each with the name of its bucket.
    commands: Vec<(String, Command)>,
    /// From `now` until a period begins.
    pause: Duration,
    /// The bucket after which to go on.
    next: Option<String>,
}

impl SnapshotScheduler {
    /// How long to wait where no schedule says otherwise.
    pub(crate) fn period(&self) -> Duration {
        (self.store.config().lifecycle_day / 10).min(PERIOD_MAX)
    }

    /// Does what is due now; returns how long to wait.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read or changed.
    pub(crate) async fn run(&self) -> Result<Duration> {
        let (cluster, clock) = (self.store.cluster(), &self.store.env().clock);
        let (mut wake, mut rest) = (clock.monotonic() + self.period(), Duration::ZERO);
        let mut next = Some(String::new());
        while let Some(after) = next {
            let (begun, now, proven) = (clock.monotonic(), cluster.clock().now(), cluster.proven_time());
            let default = self.store.config().snapshots.clone();
            let round =
                Round { now, proven, default, left_out: 0, commands: Vec::new(), pause: PERIOD_MAX, next: None };
            let round =
                self.store.metadata().ask(cluster.consensus().newest(), move |view| round.plan(view, &after)).await?;
            rest += clock.monotonic().saturating_sub(begun) * REST_FACTOR;
            (wake, next) = (wake.min(begun + round.pause), round.next);
            if 0 < round.left_out {
                tracing::warn!(buckets = round.left_out, "too many snapshots: the default schedule leaves buckets out");
            }
            for (bucket, command) in round.commands {
                self.propose(&bucket, command).await?;
            }
        }
        Ok(wake.saturating_sub(clock.monotonic()).max(rest))
    }

    async fn propose(&self, bucket: &str, command: Command) -> Result<()> {
        match self.store.metadata().propose(command).await {
            Err(ProposeError::Unknown(error)) => return Err(error),
            Err(error @ (ProposeError::Full | ProposeError::Refused(Refusal::TooManySnapshots))) => {
                tracing::warn!(bucket, error = %Error::from(error), "a scheduled snapshot is not taken");
            }
            // What is refused has changed meanwhile, and is looked at again in the next round.
            _ => {}
        }
        Ok(())
    }
}

impl Round {
    fn plan(mut self, view: &dyn View, after: &str) -> meta::Result<Self> {
        let page = query::list_buckets_and_deleted(view, after, PAGE_SIZE)?;
        page.buckets.iter().try_for_each(|bucket| self.plan_bucket(view, bucket))?;
        self.next = page.buckets.last().filter(|_| page.truncated).map(|last| last.record.name.clone());
        Ok(self)
    }

    fn plan_bucket(&mut self, view: &dyn View, bucket: &query::Bucket) -> meta::Result<()> {
        let mut snapshots = query::snapshots_by_age(view, bucket.id)?;
        for snapshot in &snapshots {
            if snapshot.record.is_expired(self.proven) {
                self.delete(bucket, &snapshot.record, DropReason::Expired);
            }
        }
        let Some(schedule) = Schedule::of(view, bucket.id, self.default.as_ref())? else { return Ok(()) };
        self.pause = self.pause.min(schedule.pause(self.now));
        snapshots.retain(|snapshot| snapshot.record.kind == SnapshotKind::Scheduled);
        let taken: Vec<UnixMillis> = snapshots.iter().map(|snapshot| snapshot.bucket.record.created.millis()).collect();
        for (snapshot, _) in snapshots.iter().zip(schedule.keeps(&taken)).filter(|(_, is_kept)| !is_kept) {
            self.delete(bucket, &snapshot.record, DropReason::Unscheduled { configured: bucket.record.configured });
        }
        let is_due = match snapshots.last().zip(taken.last()) {
            // With a lock, also while nothing changes: otherwise the last lock would end and leave nothing protected.
            Some((last, taken)) => {
                schedule.is_due(*taken, self.now)
                    && (schedule.locks() || query::differ(view, last.bucket.id, bucket.id)?)
            }
            None => Schedule::of(view, bucket.id, None)?.is_some() || self.begins_by_default(view, bucket)?,
        };
        if is_due {
            let plain = TakeSnapshot::manual(bucket.id, time_name(self.now));
            let command = TakeSnapshot { kind: SnapshotKind::Scheduled, lock_millis: schedule.lock_millis, ..plain };
            self.commands.push((bucket.record.name.clone(), Command::TakeSnapshot(command)));
        }
        Ok(())
    }

    /// Whether the default schedule takes the first snapshot of a bucket.
    fn begins_by_default(&mut self, view: &dyn View, bucket: &query::Bucket) -> meta::Result<bool> {
        let has_objects = view.cursor(TreeId::Objects(bucket.id))?.next()?.is_some();
        let has_room = query::snapshot_count(view)? < DEFAULT_TOTAL_MAX;
        self.left_out += usize::from(has_objects && !has_room);
        Ok(has_objects && has_room)
    }

    fn delete(&mut self, bucket: &query::Bucket, snapshot: &SnapshotRecord, reason: DropReason) {
        if !snapshot.is_locked(self.proven) {
            let command = Command::DropSnapshot(DropSnapshot { snapshot: snapshot.id, reason });
            self.commands.push((bucket.record.name.clone(), command));
        }
    }
}
