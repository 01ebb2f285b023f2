//! The rebuild of a hard disk: its order, its syncs and its rate. The tests run in virtual time.

use std::sync::Arc;
use std::time::Duration;

use disk::Disk;
use env::SimFiles;
use futures_util::future::join_all;
use store::StoreConfig;
use store::bucket::NewBucket;
use store::class::{ClassRequest, Consent, DiskRequest, StorageClass};
use tokio::time::{Instant, sleep};

use crate::node::{Node, bytes, disk_path, held_by};
use crate::slow_disks::{Delays, virtual_env};

const TARGET: usize = 5;
const SMALL_SIZE: usize = 20_000;

/// Starts a 4+2 node on six hard disks.
async fn start(repair_rate: Option<u64>) -> (Node, Arc<Delays>) {
    let ((env, delays), files) = (virtual_env(), SimFiles::new(1));
    (0..6).for_each(|disk| files.set_rotational(&disk_path(disk)));
    let config = StoreConfig { repair_rate, shard_timeout: StoreConfig::default().shard_timeout, ..Node::config() };
    let cluster = cluster::ClusterConfig { probe_interval: Duration::from_secs(1), ..Node::cluster_config(6, "4+2") };
    let node = Node::open_configured(env, files, cluster, config).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    delays.set("disk-reader", 0..6, Duration::from_millis(2));
    (node, delays)
}

async fn fill(node: &Node, count: u64) {
    for number in 0..count {
        node.put(&number.to_string(), bytes(number, SMALL_SIZE)).await.unwrap();
    }
}

/// Replaces the target disk, and returns the duration of its rebuild.
async fn rebuild(node: &Node) -> Duration {
    node.replace(&[TARGET]).await;
    // Searches of the empty repair index sample the load, as those of the background job do.
    for _ in 0..2 {
        node.maintenance.repairer().run().await.unwrap();
        sleep(Duration::from_secs(2)).await;
    }
    let begun = Instant::now();
    assert_eq!(node.maintenance.rebuilder().run().await.unwrap().waiting_stripes, 0);
    assert_eq!(held_by(&disk(node, TARGET)).len(), held_by(&disk(node, 0)).len());
    begun.elapsed()
}

fn disk(node: &Node, number: usize) -> Arc<Disk> {
    node.cluster.topology().local_disks().find(|disk| disk.path() == disk_path(number)).unwrap().clone()
}

/// Returns the stripes in the order of their shards on `disk`.
async fn stripes_on(disk: &Disk) -> Vec<(u128, u32)> {
    let shards: Vec<_> = held_by(disk).iter().map(|shard| shard.identity).collect();
    let mut located: Vec<_> = disk.positions(&shards).await.unwrap().into_iter().zip(shards).collect();
    located.sort_by_key(|(position, _)| *position);
    located.iter().map(|(_, shard)| (shard.write_id, shard.stripe)).collect()
}

#[tokio::test(start_paused = true)]
async fn stripes_are_rebuilt_in_the_order_of_their_sources_and_share_syncs() {
    let (node, _) = start(None).await;
    let put = async |number: u64| node.put(&number.to_string(), bytes(number, SMALL_SIZE)).await.unwrap();
    join_all((0..120).map(put)).await;
    rebuild(&node).await;
    let (source, target) = (stripes_on(&disk(&node, 0)).await, stripes_on(&disk(&node, TARGET)).await);
    // The target may reorder the shards of the two steps in progress.
    let begins_as_source = |order: &[(u128, u32)]| order[..32].iter().all(|stripe| source[..64].contains(stripe));
    // Writes of the same millisecond have their ids in random order.
    let mut by_id = source.clone();
    by_id.sort_unstable();
    assert!(!begins_as_source(&by_id));
    assert!(begins_as_source(&target));
    let syncs = disk(&node, TARGET).stats().syncs;
    assert!(syncs <= 6, "{syncs} syncs");
}

#[tokio::test(start_paused = true)]
async fn an_explicit_limit_holds_on_an_idle_node_without_a_sync_for_each_shard() {
    let (node, _) = start(Some(20 * (SMALL_SIZE as u64 / 4 * 5))).await;
    fill(&node, 120).await;
    let (took, syncs) = (rebuild(&node).await, disk(&node, TARGET).stats().syncs);
    // There are about ten steps. The first shard of a step can reach the idle writer alone.
    assert!((4900..6000).contains(&took.as_millis()) && syncs <= 24, "{took:?}, {syncs} syncs");
}

#[tokio::test(start_paused = true)]
async fn the_default_limit_applies_only_beside_clients() {
    let (node, _) = start(None).await;
    // Each read of this pool is charged 1 MiB, so the limit admits 75 stripes per second.
    let request =
        ClassRequest::Disks(DiskRequest { disk_kind: Some(Some("hdd".to_owned())), ..DiskRequest::default() });
    node.store.classes().set(StorageClass::Standard, &request, Consent::LowerTolerance).await.unwrap();
    fill(&node, 200).await;
    let beside_client = async |pause| {
        let read = async {
            loop {
                node.get("0").await.unwrap();
                sleep(pause).await;
            }
        };
        tokio::select! {
            () = read => unreachable!("the reads have no end"),
            took = rebuild(&node) => took,
        }
    };
    let (busy, idle) = (beside_client(Duration::from_millis(200)).await, beside_client(Duration::from_secs(3)).await);
    assert!(idle.as_millis() < 500 && 1500 < busy.as_millis(), "{idle:?}, {busy:?}");
}

#[tokio::test(start_paused = true)]
async fn a_sick_source_delays_only_the_first_steps() {
    let (node, delays) = start(None).await;
    fill(&node, 200).await;
    delays.set("disk-reader", [1], Duration::from_secs(2));
    let took = rebuild(&node).await;
    assert!(took.as_secs() < 12, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn many_small_shards_are_placed_within_the_latency_of_one_read() {
    const LATENCY: Duration = Duration::from_millis(100);
    let (node, delays) = start(None).await;
    fill(&node, 640).await;
    // A delayed reader then serves all its queued reads at once, as a disk behind a long link does.
    delays.set("disk-reader", 0..6, LATENCY);
    let took = rebuild(&node).await;
    assert!(took <= 10 * LATENCY, "{took:?}");
}
