//! Deleted data becomes free space: on request, on an idle store, and at once on a full one.

use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::{ClusterConfig, CompactionRun, DiskUsage};
use env::{Env, Failure, Files, SimFiles};
use store::bucket::NewBucket;
use store::{Background, BundleSelection, CompactionReport, Deletion, Error, Maintenance};

use crate::background::job_status;
use crate::job_faults::{keeps_failing, recovers};
use crate::members::{Settings, World};
use crate::node::{Node, bytes, disk_path};

const MIB: u64 = 1 << 20;
const TIMEOUT: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(5);
const NEVER: Duration = Duration::from_secs(1 << 20);

/// The size of an extent, and of a segment of the metadata log, in the tests that have no capacities.
const FILE_SIZE: u64 = 512 << 10;
/// The files of a disk that are neither live nor reclaimable: the two open files, and the small ones.
const OVERHEAD: u64 = 2 * FILE_SIZE + (256 << 10);

async fn start(files: SimFiles, disks: usize, profile: &str, file_size: u64, idle_time: Duration) -> Node {
    let mut config = ClusterConfig {
        extent_size_max: file_size,
        idle_time,
        probe_interval: Duration::from_millis(20),
        ..Node::cluster_config(disks, profile)
    };
    config.meta.log_segment_bytes = file_size;
    let node = Node::open_configured(Env::real(), files, config, Node::config()).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    node
}

/// Starts the background tasks. They get the queues of another node, so that the caller's node stays whole.
async fn start_background(maintenance: &Maintenance) -> Background {
    Background::start(maintenance, Node::start(1, "1+0").await.queues)
}

/// Stores large and small objects, and deletes a scattered third.
async fn delete_a_third(node: &Node) {
    for number in 0..240 {
        node.put(&number.to_string(), bytes(number, size_of_object(number))).await.unwrap();
    }
    for number in (0..240).step_by(3) {
        node.store.delete_object(&node.bucket().await, Deletion::of(&number.to_string())).await.unwrap();
    }
}

fn size_of_object(number: u64) -> usize {
    if number.is_multiple_of(4) { 120_000 } else { 15_000 }
}

async fn assert_the_rest_is_intact(node: &Node) {
    for number in (0..240).filter(|number| number % 3 != 0) {
        assert!(node.get(&number.to_string()).await.unwrap() == bytes(number, size_of_object(number)), "{number}");
    }
}

/// Returns the reported usage of the only disk, and whether it agrees with the file system.
async fn usage(node: &Node) -> (DiskUsage, bool) {
    let usage = node.cluster.overview().await.unwrap().disks[0].usage.unwrap();
    let (used, total) = (node.files.used(&disk_path(0)), usage.total());
    (usage, total - total / 20 <= used && used <= total + total / 20 + OVERHEAD)
}

async fn wait_for_usage(node: &Node, is_expected: impl Fn(DiskUsage) -> bool) -> DiskUsage {
    let started = tokio::time::Instant::now();
    loop {
        let (usage, agrees) = usage(node).await;
        if agrees && is_expected(usage) {
            return usage;
        }
        assert!(started.elapsed() < TIMEOUT, "{usage:?}, and the files have {}", node.files.used(&disk_path(0)));
        tokio::time::sleep(10 * PAUSE).await;
    }
}

async fn reclaim_all(maintenance: &Maintenance) -> CompactionReport {
    maintenance.request_reclaim(BundleSelection::All);
    let finished = async {
        loop {
            if let Some((Some(_), report)) = maintenance.reclaim_progress().unwrap() {
                return report;
            }
            tokio::time::sleep(PAUSE).await;
        }
    };
    tokio::time::timeout(TIMEOUT, finished).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_usage_agrees_with_the_files_and_a_request_frees_extents_packs_and_log() {
    let node = start(SimFiles::new(1), 1, "1+0", FILE_SIZE, NEVER).await;
    delete_a_third(&node).await;
    node.cluster.engine().flush().await.unwrap();
    node.maintenance.garbage_collector().run().await.unwrap();
    wait_for_usage(&node, |usage| 2 * MIB < usage.reclaimable).await;

    let (before, background) = (node.files.used(&disk_path(0)), start_background(&node.maintenance).await);
    let report = reclaim_all(&node.maintenance).await;
    assert_eq!(report.obstacles, [""; 0]);
    let freed = before - node.files.used(&disk_path(0));
    assert!(4 * MIB < freed && freed.abs_diff(report.freed_bytes) < OVERHEAD, "{freed} {report:?}");
    wait_for_usage(&node, |usage| usage.reclaimable < usage.live / 20).await;
    assert!(reclaim_all(&node.maintenance).await.freed_bytes < FILE_SIZE);
    background.stop().await;
    assert_the_rest_is_intact(&node).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_store_gets_below_a_tenth_of_garbage() {
    let node = start(SimFiles::new(1), 1, "1+0", FILE_SIZE, Duration::from_millis(200)).await;
    delete_a_third(&node).await;
    node.maintenance.garbage_collector().run().await.unwrap();
    let stored: u64 = (0..240).filter(|number| number % 3 != 0).map(|number| size_of_object(number) as u64).sum();
    wait_for_usage(&node, |usage| stored <= usage.live && usage.total() < stored + stored / 9).await;
    assert_the_rest_is_intact(&node).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failing_compaction_is_in_the_status_until_one_succeeds() {
    let node = start(SimFiles::new(1), 1, "1+0", FILE_SIZE, Duration::from_millis(200)).await;
    delete_a_third(&node).await;
    let extents = disk_path(0).join("extents");
    let first = extents.join(node.files.list(&extents).unwrap().into_iter().min().unwrap());
    node.files.fail_path(&first, Failure::Io);
    node.maintenance.garbage_collector().run().await.unwrap();
    keeps_failing(&node, "compaction", first.to_str().unwrap()).await;
    node.files.heal_path(&first);
    recovers(&node, "compaction").await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failing_flush_of_the_metadata_is_in_the_status_until_one_succeeds() {
    let node = start(SimFiles::new(1), 1, "1+0", FILE_SIZE, NEVER).await;
    let (packs, status) = (disk_path(0).join("meta/packs"), || job_status(&node.cluster, "compaction"));
    node.files.fail_path(&packs, Failure::NoSpace);
    node.cluster.engine().flush().await.unwrap_err();
    assert!(0 < status().failures && status().last_error.unwrap().1.starts_with("cannot flush the metadata"));
    node.files.heal_path(&packs);
    node.cluster.engine().flush().await.unwrap();
    assert_eq!(status().failures, 0);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_compacts_other_nodes_and_names_one_that_is_down() {
    let settings = Settings { absence_max: NEVER, ..Settings::new("2+1", Node::config()) };
    let mut world = World::start(settings, 3, 1).await;
    for number in 0..8 {
        world.members[0].put(&(number % 6).to_string(), bytes(number, 400_000)).await.unwrap();
    }
    for member in &world.members {
        member.maintenance.garbage_collector().run().await.unwrap();
    }
    let mut backgrounds = Vec::new();
    for member in &world.members {
        backgrounds.push(start_background(&member.maintenance).await);
    }
    assert_eq!(reclaim_all(&world.members[1].maintenance).await.obstacles, [""; 0]);
    let usages = world.members[0].cluster.disk_usages().await;
    assert!(usages.len() == 3 && usages.values().all(|usage| usage.live < 1_400_000), "{usages:?}");
    assert!(world.members.iter().all(|member| 0 < member.disks()[0].stats().compacted_extents));

    backgrounds.pop().unwrap().stop().await;
    let last = world.members.pop().unwrap();
    let name = format!("node {} was not compacted", last.cluster.node().0);
    last.kill().await;
    let obstacles = reclaim_all(&world.members[0].maintenance).await.obstacles;
    assert!(obstacles.iter().any(|obstacle| obstacle.starts_with(&name)), "{obstacles:?}");
    for background in backgrounds {
        background.stop().await;
    }
    world.close().await;
}

/// A store on file systems of the given capacities, whose objects are overwritten at random.
struct Churn {
    node: Node,
    /// The seed and the size of each object.
    objects: Vec<(u64, usize)>,
    size_max: usize,
    draws: u64,
}

impl Churn {
    async fn start(capacities: &[(PathBuf, u64)], disks: usize, profile: &str) -> Self {
        let files = SimFiles::new(1);
        for (path, capacity) in capacities {
            files.mount(path);
            files.set_capacity(path, *capacity);
        }
        // The extents have the share of the smallest file system that they have in production.
        let file_size = capacities.iter().map(|(_, capacity)| capacity / 64).min().unwrap();
        let node = start(files, disks, profile, file_size, NEVER).await;
        Self { node, objects: Vec::new(), size_max: file_size as usize, draws: 0 }
    }

    fn below(&mut self, limit: usize) -> usize {
        self.draws += 1;
        usize::from_le_bytes(bytes(self.draws, 8).try_into().unwrap()) % limit
    }

    /// Returns a new seed and a size. A quarter of the objects are small enough to be stored in the metadata.
    fn draw(&mut self) -> (u64, usize) {
        let limit = [16_000, self.size_max / 4, self.size_max, self.size_max][self.below(4)];
        (self.draws, 1 + self.below(limit))
    }

    /// Returns whether the store has accepted the object.
    async fn put(&self, key: usize, (seed, size): (u64, usize)) -> bool {
        match self.node.put(&key.to_string(), bytes(seed, size)).await {
            Ok(_) => true,
            Err(Error::DiskFull) => false,
            Err(error) => panic!("{error}"),
        }
    }

    /// Does what the background tasks do within seconds. Compaction is left to the node.
    async fn delete_shards(&mut self) {
        self.node.drain_queues().await;
        self.node.maintenance.garbage_collector().run_recent().await.unwrap();
    }

    fn stored(&self) -> usize {
        self.objects.iter().map(|(_, size)| size).sum()
    }

    /// Fills the store until it refuses an object, and then overwrites objects at `percent` of that level until it has
    /// written `factor` times as much. Prints the write amplification of compaction.
    async fn run(mut self, name: &str, percent: usize, factor: usize) {
        loop {
            let object = self.draw();
            if !self.put(self.objects.len(), object).await {
                break;
            }
            self.objects.push(object);
        }
        let capacity = self.stored();
        while capacity / 100 * percent < self.stored() {
            self.objects.pop();
            let (bucket, key) = (self.node.bucket().await, self.objects.len().to_string());
            self.node.store.delete_object(&bucket, Deletion::of(&key)).await.unwrap();
        }
        let (before, mut written, mut refusals) = (self.shard_bytes(), 0, 0);
        while written < factor * capacity {
            let (key, object) = (self.below(self.objects.len()), self.draw());
            let level = self.stored() - self.objects[key].1 + object.1;
            if !(capacity / 100 * (percent - 1)..=capacity / 100 * (percent + 1)).contains(&level) {
                continue;
            }
            let started = tokio::time::Instant::now();
            if key.is_multiple_of(8) {
                self.delete_shards().await;
            }
            while !self.put(key, object).await {
                assert!(started.elapsed() < TIMEOUT, "stuck: {:?}", self.node.cluster.overview().await.unwrap().disks);
                refusals += 1;
                self.delete_shards().await;
                tokio::time::sleep(PAUSE).await;
            }
            self.objects[key] = object;
            written += object.1;
        }
        let after = self.shard_bytes();
        let amplification = 1.0 + (after.1 - before.1) as f64 / (after.0 - before.0) as f64;
        println!("{name}: {capacity} bytes fit, {refusals} retries, write amplification {amplification:.2}");
        for (key, (seed, size)) in self.objects.iter().enumerate() {
            assert!(self.node.get(&key.to_string()).await.unwrap() == bytes(*seed, *size), "object {key}");
        }
        self.node.stop().await;
    }

    /// Returns the bytes of shards that clients have written, and those that compaction has copied.
    fn shard_bytes(&self) -> (u64, u64) {
        let stats: Vec<_> = self.node.cluster.topology().local_disks().map(|disk| disk.stats()).collect();
        (stats.iter().map(|it| it.appended_bytes).sum(), stats.iter().map(|it| it.copied_bytes).sum())
    }
}

async fn on_one_volume(capacity: u64, percent: usize, factor: usize) {
    Churn::start(&[(disk_path(0), capacity)], 1, "1+0").await.run("one volume", percent, factor).await;
}

async fn on_six_unequal_disks(smallest: u64, factor: usize) {
    let disks: Vec<_> =
        [8, 6, 5, 4, 3, 2].into_iter().zip(0..).map(|(it, n)| (disk_path(n), smallest * it / 2)).collect();
    Churn::start(&disks, 6, "4+2").await.run("six unequal disks", 90, factor).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_nearly_full_volume_keeps_accepting_overwrites() {
    // The metadata's growth and the padding can take a tenth of a volume this small.
    on_one_volume(8 * MIB, 80, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nearly_full_directories_on_one_file_system_keep_accepting_overwrites() {
    let shared = [(Path::new("/disks").to_owned(), 16 * MIB)];
    Churn::start(&shared, 3, "2+1").await.run("three directories", 80, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nightly_a_nearly_full_volume_writes_ten_times_its_capacity() {
    on_one_volume(64 * MIB, 90, 10).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nightly_six_nearly_full_unequal_disks_write_ten_times_their_capacity() {
    on_six_unequal_disks(16 * MIB, 10).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_step_of_a_compaction_returns_while_its_disk_is_still_at_work() {
    let node = start(SimFiles::new(1), 1, "1+0", FILE_SIZE, NEVER).await;
    delete_a_third(&node).await;
    node.maintenance.garbage_collector().run().await.unwrap();
    let mut run = CompactionRun::prepare(&node.cluster).await;
    assert!(run.step().await);
    node.files.hang(&disk_path(0));
    assert!(run.step().await);
    node.files.release(&disk_path(0));
    while run.step().await {}
    assert_eq!(run.obstacles(), [""; 0]);
    assert!(MIB < run.freed_bytes());
    assert_the_rest_is_intact(&node).await;
}
