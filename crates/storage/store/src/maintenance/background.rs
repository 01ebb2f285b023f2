//! [`Background`]: the jobs that run the maintenance of a node, each on its own schedule.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::RepairActivity;
use disk::Disk;
use env::Env;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use jobs::{Group, JobHandle, Schedule};
use tokio::sync::{mpsc, watch};

use crate::body_store::Discarded;
use crate::class::Follower;
use crate::maintenance::epoch_schedule::EpochSchedule;
use crate::maintenance::queues::Queues;
use crate::maintenance::scrub::{Pace, ScrubProgress};
use crate::maintenance::snapshots::SnapshotScheduler;
use crate::maintenance::{Maintenance, moved_shards, orphan_passes, scheduler, spared};

/// Interval between checks of whether a scrub is due.
const SCRUB_CHECK_PERIOD: Duration = Duration::from_secs(10);

/// How many times per intent epoch a node checks whether the epoch has advanced.
const LOOKS_PER_EPOCH: u32 = 8;

/// How often retired segments are freed.
const FREE_PERIOD: Duration = Duration::from_secs(2);

/// The time for which the buffer pool keeps unused memory. Bursts that are closer together cause no page faults.
const SHRINK_PERIOD: Duration = Duration::from_secs(30);

/// How often a storage node updates the report on its repairs.
const REPORT_PERIOD: Duration = Duration::from_secs(2);

/// The running maintenance jobs. Dropping this value does not stop them; call [`Background::stop`].
pub struct Background {
    group: Group,
}

impl Background {
    /// Starts all maintenance jobs, in the registry of the store's node.
    pub fn start(maintenance: &Maintenance, queues: Queues) -> Self {
        let background = Self::start_without_rules(maintenance, queues);
        background.start_rules(maintenance);
        background
    }

    /// Starts the jobs that change nothing that a client can see. A storage node runs only those for its own shards.
    pub fn start_without_rules(maintenance: &Maintenance, queues: Queues) -> Self {
        // A job can be cancelled at any await point, so each step must be safe to repeat.
        let group = maintenance.shared.store.cluster().jobs().group();
        let Queues { faults, discarded } = queues;
        scheduler::start(&group, maintenance, faults);
        group.service("scrub", |job| scrub(maintenance.clone(), job));
        group.service("slow-disks", |job| maintenance.clone().watch_latencies(job));
        group.service("shrink-buffers", |_| shrink_buffers(maintenance.shared.store.env().clone()));
        group.service("compaction-control", |_| maintenance.rewriter().clone().run_compaction_control());
        let caught_up = start_shard_collection(&group, maintenance);
        if !maintenance.shared.store.cluster().role().stores_metadata() {
            group.service("repair-report", |_| report_repairs(maintenance.clone()));
            return Self { group };
        }
        maintenance.handoffs().start_indexing(&group);
        group.service("discard", |job| discard(maintenance.clone(), job, discarded));
        start_record_collection(&group, maintenance, caught_up);
        maintenance.rewriter().start(&group);
        maintenance.packer().start(&group);
        Follower::start(maintenance.shared.store.clone(), &group);
        Self { group }
    }

    /// Starts the remaining jobs, which apply lifecycle rules and snapshot schedules. Call it only once.
    pub fn start_rules(&self, maintenance: &Maintenance) {
        let schedule = Schedule::every(maintenance.expirer().period()).starting_now().on_leader();
        self.group.periodic("lifecycle", schedule, maintenance.expirer().clone(), |expirer, pass| {
            Box::pin(expirer.run_pass(pass))
        });
        SnapshotScheduler { store: maintenance.shared.store.clone() }.start(&self.group);
    }

    /// Cancels the jobs and waits for them to end.
    pub async fn stop(self) {
        // A panic was logged when it happened, and closing the cluster returns it.
        drop(self.group.stop().await);
    }
}

/// Scrubs all local disks concurrently, each at its own rate, when a pass is due or an operator requests one.
async fn scrub(maintenance: Maintenance, job: JobHandle) {
    // Each disk is a part of the job, so that the other disks do not hide its failures.
    let mut parts: BTreeMap<u128, JobHandle> = BTreeMap::new();
    let mut requests = maintenance.scrubber().requests.subscribe();
    let mut passes = FuturesUnordered::new();
    let mut busy: BTreeSet<u128> = BTreeSet::new();
    let mut requested: Option<RequestedScrub> = None;
    loop {
        let disks = maintenance.shared.store.local_disks();
        parts.retain(|id, _| disks.iter().any(|disk| disk.identity().disk_id == *id));
        for disk in disks {
            let id = disk.identity().disk_id;
            if busy.contains(&id) {
                continue;
            }
            let part = parts.entry(id).or_insert_with(|| job.part());
            match maintenance.scrubber().is_due(&disk).await {
                Ok(true) => {
                    busy.insert(id);
                    passes.push(scrub_pass(maintenance.clone(), part.clone(), disk, Pace::Slow).boxed());
                }
                checked => part.record(&checked),
            }
        }
        tokio::select! {
            biased;
            Ok(()) = requests.changed() => {
                // A requested scrub replaces the throttled passes in progress, and starts from the beginning.
                let pass = |disk: Arc<Disk>| {
                    let part = parts.entry(disk.identity().disk_id).or_insert_with(|| job.part());
                    scrub_pass(maintenance.clone(), part.clone(), disk, Pace::Fast).boxed()
                };
                passes = maintenance.shared.store.local_disks().into_iter().map(pass).collect();
                busy = maintenance.shared.store.local_disks().iter().map(|disk| disk.identity().disk_id).collect();
                requested = Some(RequestedScrub { left: busy.clone(), total: ScrubProgress::default() });
            }
            Some((id, progress)) = passes.next(), if !passes.is_empty() => {
                busy.remove(&id);
                requested = requested.and_then(|requested| requested.after(id, progress));
            }
            () = maintenance.shared.store.env().clock.sleep(SCRUB_CHECK_PERIOD) => {}
        }
    }
}

/// A scrub that an operator requested.
struct RequestedScrub {
    left: BTreeSet<u128>,
    total: ScrubProgress,
}

impl RequestedScrub {
    /// Records the end of the requested scrub of one disk. Returns `None` when all disks are done.
    fn after(mut self, disk: u128, progress: ScrubProgress) -> Option<Self> {
        if self.left.remove(&disk) {
            self.total.bytes += progress.bytes;
            self.total.findings += progress.findings;
        }
        let ScrubProgress { bytes, findings } = self.total;
        if self.left.is_empty() {
            tracing::info!(bytes, findings, "scrubbed all disks");
            return None;
        }
        Some(self)
    }
}

async fn scrub_pass(maintenance: Maintenance, job: JobHandle, disk: Arc<Disk>, pace: Pace) -> (u128, ScrubProgress) {
    let id = disk.identity().disk_id;
    let result = maintenance.scrubber().scrub_disk(&disk, pace).await;
    let progress = *result.as_ref().unwrap_or(&ScrubProgress::default());
    let is_interrupted = maintenance.shared.progress.scrub(id).is_none_or(|bookmark| bookmark.cursor.is_some());
    if result.is_ok() && is_interrupted {
        job.fail(&format!("an I/O error has interrupted the scrub of {}", disk.path().display()));
    } else {
        job.report(result);
    }
    if is_interrupted {
        // The scrub pass is due again immediately, so back off.
        maintenance.shared.store.env().clock.sleep(SCRUB_CHECK_PERIOD).await;
    }
    (id, progress)
}

async fn discard(maintenance: Maintenance, job: JobHandle, mut discarded: mpsc::Receiver<Discarded>) {
    while let Some(write) = discarded.recv().await {
        job.report(maintenance.garbage_collector().delete_discarded(write).await);
    }
}

/// Returns the unused memory of the buffer pool to the system.
async fn shrink_buffers(env: Env) {
    loop {
        env.clock.sleep(SHRINK_PERIOD).await;
        let buffers = env.buffers.clone();
        env.blocking(move || buffers.shrink()).await;
    }
}

/// Tells the metadata nodes about the repairs of this storage node.
async fn report_repairs(maintenance: Maintenance) {
    let (store, progress) = (&maintenance.shared.store, &maintenance.shared.progress);
    loop {
        let now = store.env().clock.monotonic();
        let is_repairing = progress.last_repair().is_some_and(|time| now < time + 2 * REPORT_PERIOD);
        store.cluster().report_repairs(RepairActivity { is_repairing, waiting_stripes: progress.waiting_stripes() });
        store.env().clock.sleep(REPORT_PERIOD).await;
    }
}

/// Starts the jobs that delete what the metadata lists as garbage, and the job that advances the intent epoch.
fn start_record_collection(group: &Group, maintenance: &Maintenance, caught_up: watch::Sender<()>) {
    let (store, collector) = (maintenance.shared.store.clone(), maintenance.garbage_collector());
    let schedule = Schedule::every(FREE_PERIOD).starting_now().on_leader();
    group.periodic("free-retired", schedule, collector.clone(), |collector, _| Box::pin(collector.free_retired()));
    maintenance.reclaimer().clone().start(group);
    group.service("reclaim-requests", |job| maintenance.clone().serve_reclaim_requests(job));
    group.service("copy-check", |job| async move { store.bodies().tiers.copy_check.run(job).await });
    EpochSchedule::new(maintenance.clone(), caught_up).start(group);
}

/// Starts the jobs that search the local disks for garbage, and those that maintain their conditions. Returns the
/// sender that starts a search of recent writes.
fn start_shard_collection(group: &Group, maintenance: &Maintenance) -> watch::Sender<()> {
    let (store, collector) = (&maintenance.shared.store, maintenance.garbage_collector());
    let epoch_period = store.config().epoch_period;
    let caught_up = watch::Sender::new(());
    let schedule = Schedule::every(epoch_period).starting_now().woken_by_changes(caught_up.subscribe());
    let recent = (store.clone(), collector.clone(), true);
    group.periodic("collect-recent", schedule, recent, |(store, collector, is_first), pass| {
        store.transfers().expire(store.env().clock.monotonic());
        // At the start, the first full pass covers the shards of recent writes.
        match std::mem::take(is_first) {
            true => collector.collect_records().boxed(),
            false => collector.run_recent_in(pass).map(|collected| Ok(collected?.retired_segments)).boxed(),
        }
    });
    orphan_passes::start(group, collector.orphans.clone());
    group.service("moved-shards", |job| moved_shards::run(collector.orphans.clone(), job));
    group.service("newest-shards", |job| {
        let store = store.clone();
        async move { store.gate().run(job).await }
    });
    spared::start(group, collector.orphans.clone());
    let schedule = Schedule::every(epoch_period / LOOKS_PER_EPOCH);
    group
        .periodic("follow-epoch", schedule, maintenance.intent_epochs().clone(), |epochs, _| Box::pin(epochs.follow()));
    caught_up
}
