//! Takes scheduled snapshots, and deletes those that are expired or no longer retained. It runs on the leader.
//!
//! The scheduler is stateless, and each deletion is checked again when it is applied, so a deposed leader does no harm.

use std::collections::BTreeSet;
use std::time::Duration;

use env::UnixMillis;
use jobs::{Group, Pass};
use meta::command::{DropReason, DropSnapshot, SetSnapshot, SnapshotTerm, TakeSnapshot};
use meta::record::{SnapshotKind, SnapshotRecord};
use meta::{Command, Refusal, TreeId, View, query};

use super::backups;
use crate::error::{Error, ProposeError, Result};
use crate::replication::{is_merge_base, snapshot_command};
use crate::snapshot::{RENEWAL_MILLIS, Schedule, shared_bases, time_name};
use crate::store::Store;

/// Maximum interval between checks of the buckets for due snapshots. A schedule period that starts sooner shortens it.
const PERIOD_MAX: Duration = Duration::from_secs(10);
/// Minimum ratio of the snapshot scheduler's sleep time to its planning time.
const REST_FACTOR: u32 = 20;
/// Buckets for which the snapshot scheduler plans in one step.
const PAGE_SIZE: usize = 256;
/// The default schedule starts on no further bucket of an owner that has this many times as many snapshots as the
/// cluster has left, so that short-lived buckets cannot exhaust its share. A single owner reaches that at 8,000.
const DEFAULT_SHARE_FACTOR: u64 = 2;

/// Takes and deletes snapshots according to their schedules and expiry times.
pub(crate) struct SnapshotScheduler {
    pub(crate) store: Store,
}

/// The snapshots to take and to delete in one page of buckets.
struct Round {
    now: UnixMillis,
    confirmed: UnixMillis,
    default: Option<Schedule>,
    /// Buckets that the default schedule skips because there are too many snapshots.
    left_out: usize,
    /// The commands to propose, each with the name of its bucket.
    commands: Vec<(String, Command)>,
    /// The time from `now` until the next schedule period starts.
    delay: Duration,
    /// The bucket after which the next page starts.
    next: Option<String>,
}

impl SnapshotScheduler {
    /// Starts the job of the snapshot scheduler.
    pub(super) fn start(self, group: &Group) {
        let schedule = jobs::Schedule::every(self.period()).on_leader();
        group.periodic("snapshots", schedule, self, |scheduler, pass| Box::pin(scheduler.run(pass)));
    }

    /// Returns the interval between runs of the snapshot scheduler, unless a schedule requires a shorter one.
    fn period(&self) -> Duration {
        (self.store.config().lifecycle_day / 10).min(PERIOD_MAX)
    }

    /// Takes and deletes the snapshots that are due, and sets the time of the next pass.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read or changed.
    async fn run(&self, pass: &mut Pass) -> Result<()> {
        let (cluster, clock) = (self.store.cluster(), &self.store.env().clock);
        let (mut wake, mut rest) = (clock.monotonic() + self.period(), Duration::ZERO);
        let mut next = Some(String::new());
        while let Some(after) = next {
            let (begun, now, confirmed) = (clock.monotonic(), cluster.date(), cluster.confirmed_time());
            let default = self.store.config().snapshots.clone();
            let round =
                Round { now, confirmed, default, left_out: 0, commands: Vec::new(), delay: PERIOD_MAX, next: None };
            let round = self
                .store
                .metadata()
                .query_on(cluster.consensus().newest(), move |view| round.plan(view, &after))
                .await?;
            rest += clock.monotonic().saturating_sub(begun) * REST_FACTOR;
            (wake, next) = (wake.min(begun + round.delay), round.next);
            if 0 < round.left_out {
                tracing::warn!(buckets = round.left_out, "too many snapshots: the default schedule skips some buckets");
                pass.fail("the default schedule skips buckets, because the number of snapshots is near its limit");
            }
            for (bucket, command) in round.commands {
                self.propose(pass, &bucket, command).await?;
            }
        }
        pass.next_in(wake.saturating_sub(clock.monotonic()).max(rest));
        Ok(())
    }

    async fn propose(&self, pass: &mut Pass, bucket: &str, command: Command) -> Result<()> {
        match self.store.metadata().propose(command).await {
            Err(ProposeError::Unknown(error)) => return Err(error),
            Err(error @ (ProposeError::Full | ProposeError::Refused(Refusal::TooManySnapshots))) => {
                let error = Error::from(error);
                tracing::warn!(bucket, %error, "cannot create a scheduled snapshot");
                pass.fail_bucket(bucket, error);
            }
            // A refused snapshot command means that the state has changed. The scheduler's next run plans again.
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
        self.expire(view, bucket, &snapshots)?;
        let Some(schedule) = Schedule::of(view, bucket.id, self.default.as_ref())? else { return Ok(()) };
        self.delay = self.delay.min(schedule.delay(self.now));
        snapshots.retain(|snapshot| snapshot.record.kind == SnapshotKind::Scheduled);
        let taken: Vec<UnixMillis> = snapshots.iter().map(|snapshot| snapshot.bucket.record.created.millis()).collect();
        let (kept, is_time_known) = (schedule.keeps(&taken, self.confirmed), self.confirmed.0 != 0);
        for (snapshot, _) in snapshots.iter().zip(kept).filter(|(_, is_kept)| is_time_known && !is_kept) {
            self.delete(bucket, &snapshot.record, DropReason::Unscheduled { configured: bucket.record.configured });
        }
        let is_due = match snapshots.last().zip(taken.last()) {
            // A locking schedule also snapshots an unchanged bucket. Otherwise the last lock would expire and leave the
            // data unprotected.
            Some((last, taken)) => {
                schedule.is_due(*taken, self.now)
                    && (schedule.locks() || query::differ(view, last.bucket.id, bucket.id)?)
            }
            None => Schedule::of(view, bucket.id, None)?.is_some() || self.begins_by_default(view, bucket)?,
        };
        if is_due {
            let plain = TakeSnapshot::manual(bucket.id, time_name(self.now));
            let command = TakeSnapshot { kind: SnapshotKind::Scheduled, lock_millis: schedule.lock_millis, ..plain };
            self.commands.push((bucket.record.name.clone(), snapshot_command(view, command)?));
        }
        Ok(())
    }

    /// Deletes the expired `snapshots` of a bucket, except for the bases of a deleted fork that other buckets need.
    fn expire(&mut self, view: &dyn View, bucket: &query::Bucket, snapshots: &[query::Snapshot]) -> meta::Result<()> {
        let is_due = |snapshot: &&query::Snapshot| {
            snapshot.record.is_expired(self.confirmed) && !is_merge_base(&bucket.record, &snapshot.bucket.record)
        };
        let expired = Vec::from_iter(snapshots.iter().filter(is_due));
        let has_bases = bucket.record.is_deleted() && expired.iter().any(|it| it.record.kind == SnapshotKind::ForkBase);
        let shared = match bucket.record.origin.filter(|_| has_bases) {
            Some(origin) => shared_bases(view, origin, bucket.id)?,
            None => BTreeSet::new(),
        };
        for snapshot in expired {
            if shared.contains(&snapshot.record.id) {
                let renewal =
                    SetSnapshot { snapshot: snapshot.record.id, term: SnapshotTerm::Expiry(Some(RENEWAL_MILLIS)) };
                self.commands.push((bucket.record.name.clone(), Command::SetSnapshot(renewal)));
            } else {
                let remember = backups::remember_expired(view, bucket, snapshot);
                self.commands.extend(remember.map(|command| (bucket.record.name.clone(), command)));
                self.delete(bucket, &snapshot.record, DropReason::Expired);
            }
        }
        Ok(())
    }

    /// Returns whether the default schedule takes the first snapshot of a bucket.
    fn begins_by_default(&mut self, view: &dyn View, bucket: &query::Bucket) -> meta::Result<bool> {
        let has_objects = view.cursor(TreeId::Objects(bucket.id))?.next()?.is_some();
        let (own, free) = query::snapshot_share(view, &bucket.record.owner)?;
        let has_room = own < DEFAULT_SHARE_FACTOR * free;
        self.left_out += usize::from(has_objects && !has_room);
        Ok(has_objects && has_room)
    }

    fn delete(&mut self, bucket: &query::Bucket, snapshot: &SnapshotRecord, reason: DropReason) {
        if !snapshot.is_locked(self.confirmed) {
            let command = Command::DropSnapshot(DropSnapshot { snapshot: snapshot.id, reason });
            self.commands.push((bucket.record.name.clone(), command));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use cluster::{Cluster, ClusterConfig};
    use env::{Env, Files, SimFiles};
    use meta::LogStamp;
    use meta::command::{BindBucket, CreateBucket, PairBucket, PairVersioning, RaiseLevel};
    use meta::record::FencingToken;
    use meta::testing::MemoryView;
    use replication_wire::protocol::{BACKUP_PIN_MILLIS, SnapshotPin};

    use super::*;
    use crate::bucket::NewBucket;
    use crate::store::StoreConfig;

    fn apply(view: &mut MemoryView, command: Command) {
        let stamp = LogStamp { index: 1, time: UnixMillis(1000), confirmed: Some(UnixMillis(1000)) };
        view.apply(&command, stamp).unwrap().unwrap();
    }

    fn count_expired(view: &MemoryView) -> usize {
        let (now, commands) = (UnixMillis(1 << 40), Vec::new());
        let round = Round { now, confirmed: now, default: None, left_out: 0, commands, delay: PERIOD_MAX, next: None };
        round.plan(view, "").unwrap().commands.len()
    }

    #[test]
    fn the_snapshots_of_a_pair_expire_only_after_the_pair_has_ended() {
        let mut view = MemoryView::new();
        apply(&mut view, Command::RaiseLevel(RaiseLevel { to: meta::level::HIGHEST }));
        let (name, owner) = ("bucket".to_owned(), "owner".to_owned());
        let create = CreateBucket { name, owner, region: None, has_lock: false, configurations: [].into() };
        apply(&mut view, Command::CreateBucket(create));
        let bucket = query::bucket(&view, "bucket").unwrap().unwrap().id;
        let (binding, versioning) = (FencingToken { source: 7 << 64, round: 1 }, PairVersioning::Never);
        apply(&mut view, Command::PairBucket(PairBucket { bucket, expected: None, binding, site: 2, versioning }));
        for holder in [7, 8] {
            let snapshot = TakeSnapshot::manual(bucket, SnapshotPin { holder, tag: 1 }.name());
            apply(&mut view, Command::TakeSnapshot(TakeSnapshot { expiry_millis: Some(1), ..snapshot }));
        }
        assert_eq!(count_expired(&view), 1);
        apply(
            &mut view,
            Command::BindBucket(BindBucket { bucket, expected: Some(binding), binding: None, undo: None }),
        );
        assert_eq!(count_expired(&view), 2);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_backup_stays_known_after_its_snapshot_has_expired() {
        let files = SimFiles::new(1);
        files.create_directories(Path::new("/disk")).unwrap();
        let env = Env { files: Arc::new(files), ..Env::real() };
        let cluster = Arc::new(Cluster::open(&env, ClusterConfig::new(vec!["/disk".into()])).await.unwrap());
        let (store, maintenance, _) = Store::open(env, cluster.clone(), StoreConfig::default()).await.unwrap();
        let bucket = store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
        // The run of the holder 2 is killed, and adds no restore point.
        for holder in [1, 2] {
            store.records().pin(&bucket, SnapshotPin { holder, tag: 7 }, BACKUP_PIN_MILLIS).await.unwrap();
        }
        store.records().release(&bucket, 1, Some(7)).await.unwrap();

        let now = UnixMillis(cluster.clock().now().0 + 2 * BACKUP_PIN_MILLIS);
        let commands = Vec::new();
        let round = Round { now, confirmed: now, default: None, left_out: 0, commands, delay: PERIOD_MAX, next: None };
        for (_, mut command) in store.metadata().query(move |view| round.plan(view, "")).await.unwrap().commands {
            // The clock of the state machine has not advanced.
            if let Command::DropSnapshot(deletion) = &mut command {
                deletion.reason = DropReason::Requested;
            }
            assert!(store.metadata().propose(command).await.is_ok());
        }
        assert!(store.snapshots().list(&bucket).await.unwrap().is_empty());
        assert_eq!(store.records().backup_holders(&bucket).await.unwrap(), [1]);
        assert_eq!(maintenance.backup_ages().await.unwrap().buckets.len(), 1);

        store.records().forget_expired_backup(&bucket).await.unwrap();
        assert!(maintenance.backup_ages().await.unwrap().buckets.is_empty());
        cluster.close().await.unwrap();
    }
}
