//! [`Background`]: the tasks that run the maintenance of a node, each on its own schedule.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::ClusterDisk;
use disk::Disk;
use env::Task;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use meta::record::WriteId;
use placement::DiskId;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::error::Result;
use crate::maintenance::queues::Queues;
use crate::maintenance::scrub::{Pace, ScrubProgress};
use crate::maintenance::snapshots::SnapshotScheduler;
use crate::maintenance::{Maintenance, orphan_passes};
use crate::shards::FaultyStripe;

/// Interval between routine checks of the repair index and of the placement slots that await shards.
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
        let (repaired, audited) = (watch::Sender::new(()), watch::Sender::new(()));
        let (repairs, audits) = (repaired.subscribe(), audited.subscribe());
        let packer = || maintenance.packer().clone();
        let tasks = vec![
            spawn("repair on read", Box::pin(repair_on_read(maintenance.clone(), faults))),
            spawn("repair", Box::pin(repair(maintenance.clone(), repaired, audits))),
            spawn("census", Box::pin(audit(maintenance.clone(), audited, repairs))),
            spawn("handoffs", Box::pin(maintenance.handoffs().return_periodically())),
            spawn("index handoffs", Box::pin(maintenance.handoffs().index_when_due())),
            spawn("scrub", Box::pin(scrub(maintenance.clone()))),
            spawn("discard", Box::pin(discard(maintenance.clone(), discarded))),
            spawn("free", Box::pin(free(maintenance.clone()))),
            spawn("reclaim", Box::pin(reclaim(maintenance.clone()))),
            spawn("requested reclaim", Box::pin(maintenance.clone().serve_reclaim_requests())),
            spawn("lifecycle", Box::pin(lifecycle(maintenance.clone()))),
            spawn("collect", Box::pin(collect(maintenance.clone()))),
            spawn("orphans", Box::pin(orphan_passes::run(maintenance.garbage_collector().orphans.clone()))),
            spawn("moved shards", Box::pin(super::moved_shards::run(maintenance.garbage_collector().orphans.clone()))),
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

/// Adds the stripes that reads found damaged to the repair index, and repairs them immediately.
async fn repair_on_read(maintenance: Maintenance, mut faults: mpsc::Receiver<FaultyStripe>) {
    while let Some(faulty) = faults.recv().await {
        log_failure("repair on read", maintenance.repairer().repair_faulty(&faulty).await);
    }
}

/// Processes the repair index and the slots that await shards: periodically, on request, whenever the topology changes,
/// and after the `audits` that expect missing shards. Announces the end of each round through `repaired`.
async fn repair(maintenance: Maintenance, repaired: watch::Sender<()>, mut audits: watch::Receiver<()>) {
    let mut topologies = maintenance.shared.store.cluster().subscribe();
    let mut paused = maintenance.shared.store.cluster().subscribe_paused_work();
    let mut requests = maintenance.shared.heal_requests.subscribe();
    loop {
        log_failure("repair", maintenance.repairer().run().await);
        log_failure("rebuild", maintenance.rebuilder().run().await);
        repaired.send_replace(());
        tokio::select! {
            () = maintenance.shared.store.env().clock.sleep(REPAIR_PERIOD) => {}
            Ok(()) = paused.changed() => {}
            Ok(()) = requests.changed() => {}
            Ok(()) = topologies.changed() => {}
            Ok(()) = audits.changed() => {}
        }
    }
}

/// Returns the state of the disks that this node audits; a change triggers a new audit.
///
/// The map has the local disks with the address of their handle, which changes when a disk is reopened. On the leader
/// it also has the unreachable disks of other nodes. The set has the draining disks that no longer have a slot, whose
/// handoff shards must be moved to their slots.
fn disks_to_count(maintenance: &Maintenance) -> (BTreeMap<DiskId, Option<usize>>, BTreeSet<DiskId>) {
    let topology = maintenance.shared.store.cluster().topology();
    let leads = maintenance.shared.store.cluster().is_leader();
    let counted = |cluster_disk: &ClusterDisk| {
        cluster_disk.node == maintenance.shared.store.cluster().node() || (leads && !cluster_disk.is_responsive())
    };
    let cluster_disks = topology.disks().iter().filter(|(_, cluster_disk)| counted(cluster_disk));
    let disks = cluster_disks
        .map(|(id, cluster_disk)| (*id, cluster_disk.local().map(|disk| Arc::as_ptr(disk).addr())))
        .collect();
    (disks, topology.emptied())
}

/// Runs all shard audits: at the start, periodically, on request, when the disks change, and when one of the `repairs`
/// finds the last audit outdated. An audit can take hours, so no other task waits for one.
async fn audit(maintenance: Maintenance, audited: watch::Sender<()>, mut repairs: watch::Receiver<()>) {
    let store = &maintenance.shared.store;
    let mut topologies = store.cluster().subscribe();
    let mut requests = maintenance.shared.heal_requests.subscribe();
    // Other audits wake no repair. One that keeps failing stays outdated, and the two tasks would spin.
    let mut wakes_repair = false;
    loop {
        let counted = disks_to_count(&maintenance);
        requests.mark_unchanged();
        log_failure("census", maintenance.shard_auditor().run().await);
        // Only a round of repairs that has seen this audit's reports can show that it is outdated.
        repairs.mark_unchanged();
        if wakes_repair {
            audited.send_replace(());
        }
        let mut period = store.env().clock.sleep(store.config().audit_period);
        wakes_repair = loop {
            tokio::select! {
                biased;
                Ok(()) = requests.changed() => break true,
                // A disk that has returned may have lost shards.
                Ok(()) = topologies.changed() => if disks_to_count(&maintenance) != counted { break true },
                () = &mut period => break false,
                Ok(()) = repairs.changed() => if maintenance.shard_auditor().is_outdated() { break false },
            }
        };
    }
}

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
