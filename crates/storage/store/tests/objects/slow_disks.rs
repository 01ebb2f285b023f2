//! Slow disks delay neither reads nor writes, and get a warning. The tests run in virtual time.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use env::{Clock, Env, Pace, SeededEntropy, SimFiles, SimSpawn, UnixMillis};
use parking_lot::Mutex;
use store::StoreConfig;
use store::bucket::NewBucket;
use tokio::time::{Instant, sleep};

use crate::node::{Node, bytes, disk_path};

const OBJECT_COUNT: u64 = 24;
const SIZE: usize = 20_000;
const SLOW: Duration = Duration::from_millis(500);

/// Tokio's paused clock.
struct VirtualClock(Instant);

impl Clock for VirtualClock {
    fn now(&self) -> UnixMillis {
        UnixMillis(1_800_000_000_000 + self.monotonic().as_millis() as u64)
    }

    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }

    fn sleep(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(sleep(span))
    }
}

/// The delays of the disks' workers, by role and directory.
#[derive(Default)]
pub struct Delays(Mutex<BTreeMap<(&'static str, String), Duration>>);

impl Delays {
    pub fn set(&self, role: &'static str, disks: impl IntoIterator<Item = usize>, delay: Duration) {
        self.0.lock().extend(disks.into_iter().map(|disk| ((role, disk_path(disk).display().to_string()), delay)));
    }
}

impl Pace for Delays {
    fn delay(&self, name: &str) -> Option<Duration> {
        let delays = self.0.lock();
        delays.iter().find(|((role, path), _)| name.starts_with(role) && name.ends_with(path)).map(|(_, delay)| *delay)
    }
}

/// Returns an environment in virtual time, and the delays of its workers.
pub fn virtual_env() -> (Env, Arc<Delays>) {
    let (clock, delays) = (Arc::new(VirtualClock(Instant::now())), Arc::<Delays>::default());
    let spawn = Arc::new(SimSpawn::new(clock.clone(), delays.clone()));
    (Env { clock, spawn, entropy: Arc::new(SeededEntropy::new(1)), ..Env::real() }, delays)
}

/// Starts a node with some objects on six disks, whose reads take 2 ms.
async fn start() -> (Node, Arc<Delays>) {
    let (env, delays) = virtual_env();
    let config = StoreConfig { shard_timeout: StoreConfig::default().shard_timeout, ..Node::config() };
    let cluster = cluster::ClusterConfig { probe_interval: Duration::from_secs(5), ..Node::cluster_config(6, "4+2") };
    let node = Node::open_configured(env, SimFiles::new(1), cluster, config).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    for number in 0..OBJECT_COUNT {
        node.put(&number.to_string(), bytes(number, SIZE)).await.unwrap();
    }
    delays.set("disk-reader", 0..6, Duration::from_millis(2));
    (node, delays)
}

/// Reads every object `rounds` times, with `pause` after each. Returns the longest latency.
async fn read(node: &Node, rounds: u64, pause: Duration) -> Duration {
    let mut longest = Duration::ZERO;
    for number in (0..rounds).flat_map(|_| 0..OBJECT_COUNT) {
        let started = Instant::now();
        assert!(node.get(&number.to_string()).await.unwrap() == bytes(number, SIZE));
        longest = longest.max(started.elapsed());
        sleep(pause).await;
    }
    longest
}

/// Returns the number of reads that the disks `disks` have served.
fn read_count(node: &Node, disks: std::ops::Range<usize>) -> u64 {
    let (topology, paths): (_, Vec<_>) = (node.cluster.topology(), disks.map(disk_path).collect());
    let chosen = topology.local_disks().filter(|disk| paths.iter().any(|path| path == disk.path()));
    chosen.map(|disk| disk.stats().reads).sum()
}

#[tokio::test(start_paused = true)]
async fn reads_avoid_slow_disks_until_they_recover() {
    let (node, delays) = start().await;
    let pause = Duration::from_millis(200);
    read(&node, 1, pause).await;
    let (healthy, share) = (read_count(&node, 0..6), read_count(&node, 0..2));
    assert_eq!(healthy, 4 * OBJECT_COUNT, "healthy disks serve only the data shards");
    // Two disks at 100 ms are what one distant node of three looks like.
    for delay in [SLOW, Duration::from_millis(100)] {
        delays.set("disk-reader", 0..2, delay);
        assert!(read(&node, 3, pause).await < Duration::from_millis(100), "hedges cover the first reads");
        assert!(read(&node, 1, pause).await < Duration::from_millis(20), "later reads do not wait for a hedge");
        delays.set("disk-reader", 0..2, Duration::from_millis(2));
        read(&node, 3, pause).await;
        let before = (read_count(&node, 0..6), read_count(&node, 0..2));
        read(&node, 1, pause).await;
        assert_eq!((read_count(&node, 0..6) - before.0, read_count(&node, 0..2) - before.1), (healthy, share));
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_disk_is_read_when_no_other_can_replace_it() {
    let (node, delays) = start().await;
    delays.set("disk-reader", [0], SLOW);
    read(&node, 2, Duration::from_millis(200)).await;
    node.lose(&[4, 5]).await;
    assert!(SLOW / 5 <= read(&node, 1, Duration::ZERO).await);
}

#[tokio::test(start_paused = true)]
async fn writes_stop_waiting_for_a_slow_disk_until_it_recovers() {
    let (node, delays) = start().await;
    let put = async |count| {
        let mut latency = Duration::ZERO;
        for _ in 0..count {
            sleep(Duration::from_millis(600)).await;
            let started = Instant::now();
            node.put("new", bytes(0, SIZE)).await.unwrap();
            latency = started.elapsed();
        }
        latency
    };
    delays.set("disk-writer", [0], SLOW);
    assert!(Duration::from_millis(50) <= put(1).await);
    assert!(put(40).await < Duration::from_millis(20));
    delays.set("disk-writer", [0], Duration::from_millis(30));
    let latency = put(20).await;
    assert!(Duration::from_millis(30) <= latency, "the write waits for all shards again: {latency:?}");
}

#[tokio::test(start_paused = true)]
async fn a_persistently_slow_disk_is_named_until_it_recovers() {
    let (node, delays) = start().await;
    let watcher = tokio::spawn(node.maintenance.clone().watch_latencies(jobs::JobHandle::unlisted(&env::Env::real())));
    delays.set("disk-reader", [3], SLOW);
    read(&node, 2, Duration::from_secs(1)).await;
    assert!(node.maintenance.slow_disk_warnings().await.is_empty());
    read(&node, 4, Duration::from_secs(1)).await;
    let warnings = node.maintenance.slow_disk_warnings().await;
    assert!(warnings.len() == 1 && warnings[0].starts_with("disk /disks/3 of node 1 is slow (reads"), "{warnings:?}");
    delays.set("disk-reader", [3], Duration::from_millis(2));
    read(&node, 2, Duration::from_secs(1)).await;
    assert!(node.maintenance.slow_disk_warnings().await.is_empty());
    watcher.abort();
}
