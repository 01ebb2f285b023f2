//! Stores on small and unequal disks: the available space, refused rewrites, and the relief by a further disk.

use std::time::Duration;

use env::{Env, SimFiles};
use store::bucket::NewBucket;
use store::class::{ClassRequest, Consent, DiskRequest, StorageClass};
use store::{Background, Deletion, Error};

use crate::node::{Node, bytes, disk_path, held_by, shard_count};

const MIB: u64 = 1 << 20;
const SIZE: usize = 256 << 10;

/// Starts a node whose disks are file systems with the `sizes`, in MiB.
async fn start(profile: &str, sizes: &[u64]) -> Node {
    let files = SimFiles::new(1);
    for (disk, size) in sizes.iter().enumerate() {
        files.mount(&disk_path(disk));
        files.set_capacity(&disk_path(disk), size * MIB);
    }
    let mut config = Node::cluster_config(sizes.len(), profile);
    config.meta.log_segment_bytes = 256 << 10;
    config.extent_size_max = 512 << 10;
    config.probe_interval = Duration::from_millis(20);
    let node = Node::open_configured(Env::real(), files, config, Node::config()).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    node
}

async fn wait_until(what: &str, holds: impl AsyncFn() -> bool) {
    for _ in 0..6000 {
        if holds().await {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("timeout while waiting until {what}");
}

/// Stores objects until no space is available, and returns their number. Checks that a further one is refused.
async fn fill(node: &Node) -> u64 {
    let (body, mut count) = (bytes(1, SIZE), 0);
    for _ in 0..2000 {
        match node.put(&format!("key-{count}"), body.clone()).await {
            Ok(_) => count += 1,
            Err(Error::DiskFull | Error::Unavailable { .. }) if node.cluster.capacity().await.available == 0 => {
                return count;
            }
            // The topology does not show the full disk yet.
            Err(Error::DiskFull | Error::Unavailable { .. }) => tokio::time::sleep(Duration::from_millis(20)).await,
            Err(error) => panic!("{error}"),
        }
    }
    panic!("writes fail beside {:?}", node.cluster.capacity().await);
}

async fn check_available(profile: &str, sizes: &[u64]) {
    let node = start(profile, sizes).await;
    let promised = node.cluster.capacity().await.available;
    let stored = fill(&node).await * SIZE as u64;
    assert!(promised.abs_diff(stored) < promised * 15 / 100, "{sizes:?}: {promised} available, {stored} stored");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_small_disks_limit_a_code_that_needs_all_disks() {
    check_available("4+2", &[8, 8, 8, 200, 200, 200]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_small_disk_does_not_limit_a_code_with_a_spare_shard() {
    check_available("2+2", &[4, 12, 12, 200]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_narrow_code_continues_on_the_large_disks() {
    check_available("2+1", &[4, 4, 12, 16, 200]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_disk_stores_what_is_available() {
    check_available("1+0", &[20]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_that_refuses_writes_compacts_its_large_disks_too() {
    let node = start("2+2", &[200, 200, 8, 8]).await;
    for number in 0..40 {
        node.put(&format!("small-{number}"), bytes(number, 40_000)).await.unwrap();
    }
    for number in (0..40).step_by(8) {
        node.store.delete_object(&node.bucket().await, Deletion::of(&format!("small-{number}"))).await.unwrap();
    }
    node.maintenance.garbage_collector().run().await.unwrap();
    fill(&node).await;
    // The reads keep the disks from becoming idle.
    let are_compacted = async || {
        let topology = node.cluster.topology();
        for disk in topology.local_disks() {
            disk.read_all(&held_by(disk)[0].identity).await.unwrap();
        }
        drop(node.put("further", bytes(1, SIZE)).await);
        topology.local_disks().all(|disk| 0 < disk.stats().compacted_extents)
    };
    wait_until("all disks have compacted", are_compacted).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_free_space_of_a_disk_excludes_what_its_mirror_needs() {
    let mut config = Node::cluster_config(1, "1+0");
    config.meta.log_segment_bytes = 4 * MIB;
    let files = SimFiles::new(1);
    files.mount(&disk_path(0));
    files.set_capacity(&disk_path(0), 20 * MIB);
    let node = Node::open_configured(Env::real(), files, config, Node::config()).await;
    let agrees = async || {
        let seen = node.cluster.overview().await.unwrap();
        0 < seen.capacity.available && seen.disks[0].space.unwrap().free == seen.capacity.available
    };
    wait_until("the free space is the available space", agrees).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_store_refuses_a_rewrite_and_names_the_remedy() {
    let node = start("2+2", &[200, 200, 4, 4]).await;
    fill(&node).await;
    let request = ClassRequest::Disks(DiskRequest { is_compressed: Some(true), ..DiskRequest::default() });
    let refused = node.store.classes().set(StorageClass::Standard, &request, Consent::Absent).await;
    assert!(matches!(&refused, Err(Error::ClassRefused { reason }) if reason.contains("is full, and")), "{refused:?}");
    assert!(node.cluster.topology().classes().is_initial());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moved_shards_leave_their_old_disks_long_before_the_next_full_pass() {
    let node = start("2+1", &[200; 3]).await;
    for number in 0..40 {
        node.put(&format!("key-{number}"), bytes(number, 40_000)).await.unwrap();
    }
    let background = Background::start(&node.maintenance, Node::start(3, "2+1").await.queues);
    // The second move begins after the full pass of the start has ended.
    for added in [3, 4].map(disk_path) {
        node.files.mount(&added);
        node.files.set_capacity(&added, 200 * MIB);
        node.cluster.add_disk(1, &added, None).await.unwrap();
        let has_moved = async || {
            let topology = node.cluster.topology();
            let is_used = topology.local_disks().any(|disk| disk.path() == added && !held_by(disk).is_empty());
            is_used && topology.slots().all(|slot| slot.is_stable())
        };
        wait_until("the slots have moved", has_moved).await;
        wait_until("the old copies are deleted", async || shard_count(&node.cluster) == 3 * 40).await;
    }
    background.stop().await;
    for lost in 0..3 {
        node.lose(&[lost]).await;
        for number in 0..40 {
            assert!(node.get(&format!("key-{number}")).await.unwrap() == bytes(number, 40_000), "without disk {lost}");
        }
    }
}
