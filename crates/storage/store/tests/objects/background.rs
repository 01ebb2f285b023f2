//! Tests the triggers of background orphan searches and shard audits, and that they delay no other task.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cluster::{Cluster, DiskCommand};
use disk::{Disk, Shard};
use env::{Clock, Env, Failure, RealClock, SimFiles, UnixMillis};
use erasure::{BlockHash, FramedShard, ShardIdentity};
use futures_util::future::BoxFuture;
use jobs::{JobState, JobStatus};
use meta::command::ReportMissing;
use meta::record::WriteId;
use meta::{Command, query};
use placement::DiskId;
use store::bucket::NewBucket;
use store::{Background, Maintenance, Queues, StoreConfig};

use crate::node::{Node, bytes, disk_path, held_by};

const EPOCH: Duration = Duration::from_millis(20);
/// The intent epochs that a test waits for a result. A loaded machine delays the epochs too.
const TIMEOUT_EPOCHS: u64 = 200;
const MINUTE_MILLIS: u64 = 60_000;

/// Returns a node with one object, whose first intent epoch is over.
async fn start(config: StoreConfig) -> Node {
    let node = Node::open_with(SimFiles::new(1), 4, "2+1", config).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    node.put("kept", bytes(1, 100_000)).await.unwrap();
    for _ in 0..3 {
        node.maintenance.intent_epochs().advance().await.unwrap();
    }
    node
}

fn short_epochs() -> StoreConfig {
    StoreConfig { epoch_period: EPOCH, ..Node::config() }
}

/// Starts the background tasks. They get the queues of another node, so that `node` stays whole.
pub async fn start_background(maintenance: &Maintenance) -> Background {
    let queues: Queues = Node::start(3, "2+1").await.queues;
    Background::start(maintenance, queues)
}

/// Returns the status of the job `name`.
pub fn job_status(cluster: &Cluster, name: &str) -> JobStatus {
    cluster.jobs().statuses().into_iter().find(|job| job.name == name).unwrap()
}

/// Returns a disk that has a shard.
fn holder(cluster: &Cluster) -> Arc<Disk> {
    cluster.topology().local_disks().find(|disk| !held_by(disk).is_empty()).unwrap().clone()
}

/// Stores a shard of an uncommitted write that started `minutes` ago, in the first intent epoch.
async fn plant_orphan(disk: &Disk, minutes: u64) -> ShardIdentity {
    plant_orphan_at(disk, RealClock::new().now().0 - minutes * MINUTE_MILLIS).await
}

async fn plant_orphan_at(disk: &Disk, started_millis: u64) -> ShardIdentity {
    let write_id = u128::from(started_millis) << 80 | Env::real().random_u128() >> 48;
    let identity = ShardIdentity { write_id, stripe: 0, index: 0 };
    let framed = FramedShard::new(BlockHash::Xxh3, identity, bytes(2, 1000).into());
    disk.append(Shard { framed, group: 0, epoch: u32::MAX, intent_epoch: 0 }).await.unwrap();
    identity
}

fn is_stored(cluster: &Cluster, shard: ShardIdentity) -> bool {
    cluster.topology().local_disks().any(|disk| held_by(disk).iter().any(|held| held.identity == shard))
}

fn epoch(cluster: &Cluster) -> u64 {
    query::intent_epochs(cluster.engine().view().as_ref()).unwrap().0.0
}

/// Returns whether `condition` comes true within `count` intent epochs.
async fn within_epochs(cluster: &Cluster, count: u64, condition: impl Fn() -> bool) -> bool {
    let last = epoch(cluster) + count;
    let waiting = async {
        while !condition() && epoch(cluster) < last {
            tokio::time::sleep(EPOCH / 4).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(120), waiting).await.expect("the intent epoch advances");
    condition()
}

async fn check_deleted(cluster: &Cluster, orphan: ShardIdentity) {
    assert!(within_epochs(cluster, TIMEOUT_EPOCHS, || !is_stored(cluster, orphan)).await, "the orphan is still there");
}

/// Starts the background tasks, and makes their first full pass last so long that no routine pass follows during a
/// test. Returns an old orphan that has appeared after that pass.
async fn after_a_slow_pass(node: &Node) -> (Background, ShardIdentity) {
    let disk = holder(&node.cluster);
    let first = plant_orphan(&disk, 120).await;
    let extents = disk.path().join("extents");
    node.files.hang(&extents);
    let background = start_background(&node.maintenance).await;
    // The pass hangs in its deletion, and the epochs advance nevertheless.
    within_epochs(&node.cluster, 25, || false).await;
    node.files.release(&extents);
    check_deleted(&node.cluster, first).await;
    within_epochs(&node.cluster, 10, || false).await;
    let orphan = plant_orphan(&disk, 120).await;
    assert!(!within_epochs(&node.cluster, 10, || !is_stored(&node.cluster, orphan)).await, "no pass is due");
    (background, orphan)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_epoch_covers_the_last_hour_and_a_full_run_covers_all() {
    let node = start(Node::config()).await;
    let disk = holder(&node.cluster);
    let (old, recent) = (plant_orphan(&disk, 65).await, plant_orphan(&disk, 55).await);
    assert_eq!(node.maintenance.garbage_collector().run_recent().await.unwrap().orphaned_shards, 1);
    assert!(is_stored(&node.cluster, old) && !is_stored(&node.cluster, recent));
    assert_eq!(node.maintenance.garbage_collector().run().await.unwrap().orphaned_shards, 1);
    assert!(!is_stored(&node.cluster, old));
    assert!(node.maintenance.fsck().await.unwrap().is_clean());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_search_fails_while_a_disk_in_service_keeps_an_orphan() {
    let node = start(short_epochs()).await;
    let extents = holder(&node.cluster).path().join("extents");
    // An orphan from the future counts as recent, however short the epochs are.
    let orphan = plant_orphan_at(&holder(&node.cluster), RealClock::new().now().0 + 10 * MINUTE_MILLIS).await;
    // After a restart, a deletion needs a new extent.
    let node = Node::open_with(node.stop().await, 4, "2+1", short_epochs()).await;
    node.files.set_capacity(&extents, node.files.used(&extents));
    let background = start_background(&node.maintenance).await;
    let statuses = || ["orphans", "collect-recent"].map(|name| job_status(&node.cluster, name));
    wait_until("three failures", || statuses().iter().all(|status| 3 <= status.failures)).await;
    for status in statuses() {
        assert!(status.last_error.as_ref().unwrap().1.contains("cannot delete shards"), "{status:?}");
    }
    node.files.set_capacity(&extents, 1 << 40);
    wait_until("a success", || statuses().iter().all(|status| status.failures == 0)).await;
    assert!(!is_stored(&node.cluster, orphan));
    background.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn routine_passes_delete_old_orphans() {
    let node = start(StoreConfig { orphan_period_max: 5 * EPOCH, ..short_epochs() }).await;
    let background = start_background(&node.maintenance).await;
    for _ in 0..3 {
        check_deleted(&node.cluster, plant_orphan(&holder(&node.cluster), 120).await).await;
    }
    background.stop().await;
    assert!(node.get("kept").await.unwrap() == bytes(1, 100_000));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_that_returns_causes_a_full_pass() {
    let node = start(short_epochs()).await;
    let (background, orphan) = after_a_slow_pass(&node).await;
    let has_orphan = holder(&node.cluster).path().to_owned();
    node.lose(&[usize::from(has_orphan == disk_path(0))]).await;
    node.lose(&[]).await;
    check_deleted(&node.cluster, orphan).await;
    background.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slots_that_settle_cause_a_full_pass() {
    let node = start(short_epochs()).await;
    let (background, orphan) = after_a_slow_pass(&node).await;
    let drained = holder(&node.cluster);
    node.cluster.command_disk(&DiskId(drained.identity().disk_id).to_string(), DiskCommand::Drain).await.unwrap();
    check_deleted(&node.cluster, orphan).await;
    assert!(within_epochs(&node.cluster, 5 * TIMEOUT_EPOCHS, || held_by(&drained).is_empty()).await, "a stray is left");
    background.stop().await;
    assert!(node.get("kept").await.unwrap() == bytes(1, 100_000));
}

/// Waits until `condition` holds.
pub async fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let waiting = async {
        while !condition() {
            tokio::time::sleep(EPOCH / 4).await;
        }
    };
    assert!(tokio::time::timeout(Duration::from_secs(60), waiting).await.is_ok(), "timeout: {what}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_heal_request_and_a_disk_that_returns_each_cause_an_audit() {
    let node = start(Node::config()).await;
    let background = start_background(&node.maintenance).await;
    wait_until("the first audit", || node.maintenance.status().audit.is_some()).await;
    let lose_shard = async || {
        let disk = holder(&node.cluster);
        let shard = held_by(&disk)[0].identity;
        disk.delete(&disk::Permit::issue(), vec![shard]).await.unwrap();
        shard
    };
    let shard = lose_shard().await;
    node.maintenance.begin_heal_everywhere().await.unwrap();
    wait_until("the repair after a heal request", || is_stored(&node.cluster, shard)).await;
    wait_until("the audit after the repair", || node.maintenance.status().audit.unwrap().1.lost == 0).await;

    let shard = lose_shard().await;
    node.lose(&[3]).await;
    node.lose(&[]).await;
    wait_until("the repair after a disk has returned", || is_stored(&node.cluster, shard)).await;
    background.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repair_does_not_wait_for_an_audit() {
    // At this rate, an audit never finishes moving handoff shards. Stripes without a spare shard are not throttled.
    let node = start(StoreConfig { repair_rate: Some(1), ..Node::config() }).await;
    let topology = node.cluster.topology();
    let home = topology.local_disks().find(|disk| disk.path() != disk_path(0) && !held_by(disk).is_empty()).unwrap();
    let kept = held_by(home)[0].identity;
    // Shards are handed off until the node has noticed that their disk fails. The rate admits the first move at once.
    let (bucket, mut handed_off) = (node.bucket().await.id, 0);
    for key in (0..).map(|number: u32| number.to_string()) {
        node.files.fail_path(&disk_path(0).join("extents"), Failure::Io);
        node.put(&key, bytes(2, 3_000_000)).await.unwrap();
        node.files.heal_path(&disk_path(0).join("extents"));
        node.lose(&[0]).await;
        node.lose(&[]).await;
        let object = query::object_without_body(node.cluster.engine().view().as_ref(), bucket, &key).unwrap().unwrap();
        handed_off += object.segments()[0].exceptions.values().filter(|stripe| !stripe.overrides.is_empty()).count();
        if 3 <= handed_off {
            break;
        }
    }
    let background = start_background(&node.maintenance).await;
    for _ in 0..2 {
        home.delete(&disk::Permit::issue(), vec![kept]).await.unwrap();
        let report = ReportMissing { write_id: WriteId(kept.write_id), stripes: [(0, [kept.index].into())].into() };
        node.cluster.consensus().propose(Command::ReportMissing(report)).await.unwrap().unwrap();
        node.maintenance.begin_heal_everywhere().await.unwrap();
        let is_repaired = || query::repair_queue(node.cluster.engine().view().as_ref(), None, 1).unwrap().is_empty();
        wait_until("the repair", is_repaired).await;
        assert!(is_stored(&node.cluster, kept));
    }
    assert_eq!(node.maintenance.status().audit, None, "the audit is still running");
    background.stop().await;
}

/// The clock of a machine that keeps running while its server is stopped. Its wall clock can also be set ahead.
#[derive(Default)]
struct Machine {
    real: RealClock,
    passed_minutes: AtomicU64,
    ahead_minutes: AtomicU64,
}

impl Clock for Machine {
    fn now(&self) -> UnixMillis {
        let minutes = self.passed_minutes.load(Ordering::SeqCst) + self.ahead_minutes.load(Ordering::SeqCst);
        UnixMillis(self.real.now().0 + minutes * MINUTE_MILLIS)
    }

    fn monotonic(&self) -> Duration {
        self.real.monotonic()
    }

    fn sleep(&self, span: Duration) -> BoxFuture<'static, ()> {
        self.real.sleep(span)
    }

    fn boot_time(&self) -> Duration {
        self.monotonic() + Duration::from_secs(60 * self.passed_minutes.load(Ordering::SeqCst))
    }

    fn boot_id(&self) -> Option<u128> {
        Some(1)
    }
}

impl Machine {
    /// Starts the node after a pause of `minutes`, and waits for the first pass of the job that advances the epoch.
    async fn start(self: &Arc<Self>, files: SimFiles, minutes: u64) -> (Node, Background) {
        self.passed_minutes.fetch_add(minutes, Ordering::SeqCst);
        let env = Env { clock: self.clone(), ..Env::real() };
        let mut node = Node::open_in(env.clone(), files, 3, "2+1", Node::config()).await;
        let (_, maintenance, queues) = store::Store::open(env, node.cluster.clone(), Node::config()).await.unwrap();
        let background = Background::start(&maintenance, queues);
        node.maintenance = maintenance;
        let has_run = |job: &JobStatus| job.state == JobState::Idle && job.last_success.is_some();
        wait_until("the first pass", || has_run(&job_status(&node.cluster, "advance-epoch"))).await;
        (node, background)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_that_only_runs_briefly_advances_its_epoch_once_per_period_and_frees_its_orphans() {
    let machine = Arc::new(Machine::default());
    let (mut node, mut background) = machine.start(SimFiles::new(1), 0).await;
    let disk = node.cluster.topology().local_disks().next().unwrap().clone();
    let orphan = plant_orphan(&disk, 0).await;
    drop(disk);
    // Each start has the pause before it, the error of the wall clock, and the epoch that it must reach.
    let day = 24 * 60;
    for (minutes, ahead, expected) in [(0, 0, 0), (4, 0, 0), (7, 0, 1), (0, 0, 1), (1, day, 1), (1, 0, 1), (9, 0, 2)] {
        assert!(is_stored(&node.cluster, orphan));
        background.stop().await;
        let files = node.stop().await;
        machine.ahead_minutes.store(ahead, Ordering::SeqCst);
        (node, background) = machine.start(files, minutes).await;
        assert_eq!(epoch(&node.cluster), expected, "after {minutes} minutes, {ahead} minutes ahead");
    }
    wait_until("the deletion of the orphan", || !is_stored(&node.cluster, orphan)).await;
    background.stop().await;
}
