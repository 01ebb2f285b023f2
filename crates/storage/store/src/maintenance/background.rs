//! [`Background`]: the tasks that run the maintenance of a node, each on its own schedule.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use disk::Disk;
use env::Task;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use meta::record::WriteId;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::error::Result;
use crate::maintenance::queues::Queues;
use crate::maintenance::scrub::{Pace, ScrubProgress};
use crate::maintenance::snapshots::SnapshotScheduler;
use crate::maintenance::{Maintenance, orphan_passes, scheduler};

/// Interval between checks of whether a scrub is due.
const REPAIR_PERIOD: Duration = Duration::from_secs(10);

/// How many times per intent epoch a node checks whether the epoch has advanced.
const LOOKS_PER_EPOCH: u32 = 8;

/// How often retired segments are freed.
const FREE_PERIOD: Duration = Duration::from_secs(2);

/// The running maintenance tasks. Dropping this value does not stop them; call [`Background::stop`].
pub struct Background {
    tasks: Vec<Task>,
    cancelled: CancellationToken,
}

impl Background {
    /// Starts all maintenance tasks.
    pub fn start(maintenance: &Maintenance, queues: Queues) -> Self {
        let cancelled = CancellationToken::new();
        let Queues { faults, discarded } = queues;
        let spawn = |name, work: Work| {
            let token = cancelled.clone();
            let task = async move {
                // A maintenance task can be cancelled at any await point, so each step must be safe to repeat.
                tokio::select! {
                    biased;
                    () = token.cancelled() => {}
                    () = work => {}
                }
            };
            maintenance.shared.store.env().spawn.task(name, Box::pin(task))
        };
        let rewriter = || maintenance.rewriter().clone();
        let (repairing, auditing) = scheduler::tasks(maintenance, faults);
        let packer = || maintenance.packer().clone();
        let tasks = vec![
            spawn("repair", Box::pin(repairing)),
            spawn("census", Box::pin(auditing)),
            spawn("index handoffs", Box::pin(maintenance.handoffs().index_when_due())),
            spawn("scrub", Box::pin(scrub(maintenance.clone()))),
            spawn("slow disks", Box::pin(maintenance.clone().watch_latencies())),
            spawn("discard", Box::pin(discard(maintenance.clone(), discarded))),
            spawn("free", Box::pin(free(maintenance.clone()))),
            spawn("reclaim", Box::pin(reclaim(maintenance.clone()))),
            spawn("requested reclaim", Box::pin(maintenance.clone().serve_reclaim_requests())),
            spawn("lifecycle", Box::pin(lifecycle(maintenance.clone()))),
            spawn("collect", Box::pin(collect(maintenance.clone()))),
            spawn("orphans", Box::pin(orphan_passes::run(maintenance.garbage_collector().orphans.clone()))),
            spawn("newest shards", Box::pin(maintenance.garbage_collector().hold.clone().run())),
            spawn("copy check", Box::pin(check_for_copy(maintenance.clone()))),
            spawn("advance-epoch", Box::pin(advance_epoch(maintenance.clone()))),
            spawn("follow-epoch", Box::pin(follow_epoch(maintenance.clone()))),
            spawn("snapshots", Box::pin(snapshots(maintenance.clone()))),
            spawn("rewrite", Box::pin(rewriter().run_passes())),
            spawn("rewrite hinted", Box::pin(rewriter().run_hinted())),
            spawn("count pools", Box::pin(rewriter().run_surveys())),
            spawn("pools", Box::pin(rewriter().run_pools())),
            spawn("compaction control", Box::pin(rewriter().run_compaction_control())),
            spawn("tier deletions", Box::pin(rewriter().run_tier_deletions())),
            spawn("tier audit", Box::pin(rewriter().run_tier_audits())),
            spawn("tier findings", Box::pin(rewriter().run_tier_findings())),
            spawn("pack", Box::pin(packer().run_packing())),
            spawn("rewrite bundles", Box::pin(packer().run_rewriting())),
            spawn("return metadata space", Box::pin(packer().run_space_return())),
            spawn("count small objects", Box::pin(packer().run_counts())),
        ];
        Self { tasks, cancelled }
    }

    /// Cancels the tasks and waits for them to end.
    pub async fn stop(self) {
        self.cancelled.cancel();
        for task in self.tasks {
            if let Err(error) = task.join().await {
                tracing::error!(%error, "background task failed");
            }
        }
    }
}

type Work = std::pin::Pin<Box<dyn Future<Output = ()> + Send>>;

/// Scrubs all local disks concurrently, each at its own rate, when a pass is due or an operator requests one.
async fn scrub(maintenance: Maintenance) {
    let mut requests = maintenance.scrubber().requests.subscribe();
    let mut passes = FuturesUnordered::new();
    let mut busy: BTreeSet<u128> = BTreeSet::new();
    let mut requested: Option<RequestedScrub> = None;
    loop {
        for disk in maintenance.shared.store.local_disks() {
            let id = disk.identity().disk_id;
            if !busy.contains(&id) && maintenance.scrubber().is_due(&disk).await.unwrap_or(false) {
                busy.insert(id);
                passes.push(scrub_pass(maintenance.clone(), disk, Pace::Slow).boxed());
            }
        }
        tokio::select! {
            biased;
            Ok(()) = requests.changed() => {
                // A requested scrub replaces the throttled passes in progress, and starts from the beginning.
                let pass = |disk| scrub_pass(maintenance.clone(), disk, Pace::Fast).boxed();
                passes = maintenance.shared.store.local_disks().into_iter().map(pass).collect();
                busy = maintenance.shared.store.local_disks().iter().map(|disk| disk.identity().disk_id).collect();
                requested = Some(RequestedScrub { left: busy.clone(), total: ScrubProgress::default() });
            }
            Some((id, progress)) = passes.next(), if !passes.is_empty() => {
                busy.remove(&id);
                requested = requested.and_then(|requested| requested.after(id, progress));
            }
            () = maintenance.shared.store.env().clock.sleep(REPAIR_PERIOD) => {}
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

async fn scrub_pass(maintenance: Maintenance, disk: Arc<Disk>, pace: Pace) -> (u128, ScrubProgress) {
    let id = disk.identity().disk_id;
    let result = maintenance.scrubber().scrub_disk(&disk, pace).await;
    let progress = *result.as_ref().unwrap_or(&ScrubProgress::default());
    log_failure("scrub", result);
    if maintenance.shared.progress.scrub(id).is_none_or(|bookmark| bookmark.cursor.is_some()) {
        // The scrub pass was interrupted and is due again immediately, so back off.
        maintenance.shared.store.env().clock.sleep(REPAIR_PERIOD).await;
    }
    (id, progress)
}

async fn discard(maintenance: Maintenance, mut discarded: mpsc::Receiver<WriteId>) {
    while let Some(write_id) = discarded.recv().await {
        log_failure("discard", maintenance.garbage_collector().delete_discarded(write_id).await);
    }
}

async fn free(maintenance: Maintenance) {
    loop {
        if maintenance.shared.store.cluster().is_leader() {
            log_failure("free", maintenance.garbage_collector().free_retired().await);
        }
        maintenance.shared.store.env().clock.sleep(FREE_PERIOD).await;
    }
}

async fn reclaim(maintenance: Maintenance) {
    loop {
        maintenance.shared.store.env().clock.sleep(maintenance.reclaimer().period()).await;
        if maintenance.shared.store.cluster().is_leader() {
            log_failure("reclaim", maintenance.reclaimer().run_if_due().await);
        }
    }
}

async fn lifecycle(maintenance: Maintenance) {
    loop {
        if maintenance.shared.store.cluster().is_leader() {
            log_failure("lifecycle", maintenance.expirer().run().await);
        }
        maintenance.shared.store.env().clock.sleep(maintenance.expirer().period()).await;
    }
}

async fn snapshots(maintenance: Maintenance) {
    let scheduler = SnapshotScheduler { store: maintenance.shared.store.clone() };
    let mut delay = scheduler.period();
    loop {
        scheduler.store.env().clock.sleep(std::mem::replace(&mut delay, scheduler.period())).await;
        if scheduler.store.cluster().is_leader() {
            log_failure("snapshots", scheduler.run().await.map(|next| delay = next));
        }
    }
}

/// Collects the garbage of recent writes once per intent epoch.
async fn collect(maintenance: Maintenance) {
    // At the start, the first full pass covers the shards of recent writes.
    log_failure("collect", maintenance.garbage_collector().collect_records().await);
    loop {
        maintenance.shared.store.env().clock.sleep(maintenance.shared.store.config().epoch_period).await;
        log_failure("collect", maintenance.garbage_collector().run_recent().await);
    }
}

async fn check_for_copy(maintenance: Maintenance) {
    maintenance.shared.store.bodies().tiers.copy_check.run().await;
}

async fn advance_epoch(maintenance: Maintenance) {
    loop {
        maintenance.shared.store.env().clock.sleep(maintenance.shared.store.config().epoch_period).await;
        if maintenance.shared.store.cluster().is_leader() {
            log_failure("advance-epoch", maintenance.intent_epochs().advance().await);
        }
    }
}

async fn follow_epoch(maintenance: Maintenance) {
    loop {
        maintenance
            .shared
            .store
            .env()
            .clock
            .sleep(maintenance.shared.store.config().epoch_period / LOOKS_PER_EPOCH)
            .await;
        log_failure("follow-epoch", maintenance.intent_epochs().follow().await);
    }
}

pub(super) fn log_failure<T>(work: &'static str, result: Result<T>) {
    if let Err(error) = result {
        tracing::warn!(work, %error, "background task failed and will be retried");
    }
}
