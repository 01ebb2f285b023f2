//! Disks whose calls block real threads: at run time, at a start and at a stop.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cluster::{Cluster, ClusterConfig, LocalMetadata, Topology};
use env::{Env, RealClock, Watchdog};

use crate::machines::wait_until;
use crate::world::{World, config, create_bucket, disk_at, has_bucket, path};

const DEADLINE: Duration = Duration::from_secs(3);

/// A process with disk deadlines. Its watchdog ticks only at the request of the test, so that no working disk misses
/// a deadline on a loaded machine.
struct Process {
    world: World,
    watchdog: Watchdog,
    env: Env,
}

impl Process {
    fn new(world: World) -> Self {
        let watchdog = Watchdog::new(DEADLINE);
        let files = watchdog.files(Arc::new(world.files.clone()));
        let env = Env { files, clock: Arc::new(RealClock::new()), ..world.env() };
        Self { world, watchdog, env }
    }

    async fn open(&self, disks: usize) -> Cluster {
        Cluster::open(&self.env, quick(disks)).await.unwrap()
    }

    /// Awaits `work`, and meanwhile lets the deadline of the hung disk `number` pass.
    async fn outlast<T>(&self, number: usize, work: impl Future<Output = T>) -> T {
        let expire = async {
            loop {
                self.env.clock.sleep(Duration::from_millis(30)).await;
                // The calls to other disks are at most two ticks old, which is within the deadline.
                let is_late = |other| other != number && self.env.files.watch(&path(other)).is_late();
                if !(1..=6).any(is_late) {
                    self.watchdog.tick();
                }
            }
        };
        tokio::select! {
            result = work => result,
            () = expire => unreachable!("the loop has no end"),
        }
    }
}

fn quick(disks: usize) -> ClusterConfig {
    ClusterConfig { probe_interval: Duration::from_millis(20), waits_for_disks: true, ..config(disks) }
}

fn is_open(topology: &Topology, number: usize) -> bool {
    topology.disks()[&disk_at(topology, number)].local().is_some()
}

fn assert_named(node: &Cluster, number: usize) {
    let topology = node.topology();
    let reason = topology.disks()[&disk_at(&topology, number)].reason();
    assert!(!is_open(&topology, number) && reason.ends_with("has not responded for 3 seconds"), "{reason}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hung_disk_with_a_mirror_leaves_service_and_returns() {
    let process = Process::new(World::new(30));
    let node = process.open(6).await;
    assert!(node.engine().mirrors().iter().any(|mirror| mirror.directory == path(1).join("meta")));
    process.world.files.hang(&path(1));
    let work = async {
        create_bucket(&node, "photos").await.unwrap().unwrap();
        node.engine().flush().await.unwrap();
        node.capacity().await;
        wait_until("the disk to leave service", async || !is_open(&node.topology(), 1)).await;
    };
    process.outlast(1, work).await;
    assert_named(&node, 1);
    wait_until("a new mirror", async || node.health().is_mirrored()).await;
    process.world.files.vanish(&path(5));
    wait_until("another disk to leave service", async || !is_open(&node.topology(), 5)).await;
    process.world.files.release(&path(1));
    wait_until("the disk to return", async || is_open(&node.topology(), 1)).await;
    assert!(has_bucket(&node, "photos").await && !LocalMetadata::of(&node).is_read_only());
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_stops_and_starts_beside_a_hung_disk() {
    for (seed, hung) in [(1, ""), (2, "meta"), (3, "extents"), (4, "witness-a")] {
        let (process, hung) = (Process::new(World::new(seed)), path(1).join(hung));
        let node = process.open(4).await;
        create_bucket(&node, "before").await.unwrap().unwrap();
        process.world.files.hang(&hung);
        process.outlast(1, node.close()).await.unwrap();

        // The first process still has its blocked threads, and the lock of the disk.
        let next = Process::new(process.world.later());
        let node = next.outlast(1, next.open(4)).await;
        assert!(!is_open(&node.topology(), 1), "{hung:?}");
        create_bucket(&node, "after").await.unwrap().unwrap();
        next.world.files.release(&hung);
        wait_until("the disk to return", async || is_open(&node.topology(), 1)).await;
        node.close().await.unwrap();

        // The late writes of the first process have arrived.
        let node = Process::new(next.world.after_power_cut(seed)).open(4).await;
        assert!(has_bucket(&node, "before").await && has_bucket(&node, "after").await, "{hung:?}");
        node.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_that_hangs_while_it_is_opened_does_not_prevent_the_start() {
    let process = Process::new(World::new(5));
    process.open(4).await.close().await.unwrap();
    let next = Process::new(process.world.later());
    next.world.files.hang(&path(2).join("extents/roots"));
    let node = next.outlast(2, next.open(4)).await;
    assert_named(&node, 2);
    create_bucket(&node, "photos").await.unwrap().unwrap();
    node.close().await.unwrap();
    next.world.files.release(&path(2).join("extents/roots"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_only_disk_hangs_fails_changes_and_then_waits_for_it() {
    let process = Process::new(World::new(6));
    let node = process.open(1).await;
    create_bucket(&node, "before").await.unwrap().unwrap();
    process.world.files.hang(&path(1));
    assert!(process.outlast(1, create_bucket(&node, "during")).await.is_err());
    drop(node.close().await);

    let config = quick(1);
    let release = async {
        wait_until("the start to wait", async || config.is_waiting.load(Ordering::Relaxed)).await;
        process.world.files.release(&path(1));
    };
    let node = tokio::join!(Cluster::open(&process.env, config.clone()), release).0.unwrap();
    assert!(has_bucket(&node, "before").await);
    create_bucket(&node, "after").await.unwrap().unwrap();
    node.close().await.unwrap();
}
