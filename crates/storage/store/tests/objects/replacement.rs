//! No empty directory replaces a disk that an object needs (decision 0039).

use std::time::Duration;

use env::{Env, SimFiles};
use meta::Command;
use meta::command::ReportMissing;
use meta::record::WriteId;
use placement::{DiskId, Slot};
use store::bucket::NewBucket;

use crate::node::{Node, bytes, disk_path, held_by};

const DISK_COUNT: usize = 7;
const SIZE: usize = 40 << 10;

/// Starts a store in which each disk is a file system and has one shard of each stripe.
async fn start() -> Node {
    let files = SimFiles::new(1);
    (0..DISK_COUNT).for_each(|disk| files.mount(&disk_path(disk)));
    let node = Node::open(files, DISK_COUNT, "5+2").await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    node
}

fn disk_ids(node: &Node) -> Vec<DiskId> {
    node.cluster.topology().disks().keys().copied().collect()
}

/// Restarts `node` with empty file systems in the place of `disks`, and lets the disk monitor run.
async fn restart_with_empty(node: Node, disks: &[usize]) -> Node {
    let files = node.stop().await;
    for path in disks.iter().map(|disk| disk_path(*disk)) {
        files.unmount(&path);
        files.mount(&path);
    }
    let node = Node::open(files, DISK_COUNT, "5+2").await;
    Env::real().clock.sleep(Duration::from_millis(200)).await;
    node
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_file_systems_wait_until_the_objects_no_longer_need_the_absent_disks() {
    let node = start().await;
    node.put("key", bytes(1, SIZE)).await.unwrap();
    let before = disk_ids(&node);
    let node = restart_with_empty(node, &[4, 5, 6]).await;
    assert_eq!(disk_ids(&node), before);
    assert_eq!(env::Files::list(&node.files, &disk_path(5)).unwrap(), Vec::<String>::new());
    assert!(node.get("key").await.is_err());

    node.files.remount(&disk_path(4));
    let mut topologies = node.cluster.subscribe();
    topologies.wait_for(|topology| topology.local_disks().count() == DISK_COUNT).await.unwrap();
    assert_eq!(disk_ids(&node).iter().filter(|id| before.contains(id)).count(), 5);
    assert_eq!(node.get("key").await.unwrap(), bytes(1, SIZE));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_file_systems_replace_any_disks_of_a_store_without_shards() {
    let node = restart_with_empty(start().await, &[4, 5, 6]).await;
    assert_eq!(node.cluster.topology().local_disks().count(), DISK_COUNT);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stripe_that_awaits_repair_needs_absent_disks_unless_they_lack_its_shard_too() {
    for (damaged, open_count) in [(0, DISK_COUNT - 2), (6, DISK_COUNT)] {
        let node = start().await;
        node.put("key", bytes(1, SIZE)).await.unwrap();
        let topology = node.cluster.topology();
        let disk = topology.local_disks().find(|disk| disk.path() == disk_path(damaged)).unwrap();
        let shard = held_by(disk)[0].identity;
        assert!(topology.slots().all(Slot::is_stable));
        drop(topology);
        let report = ReportMissing { write_id: WriteId(shard.write_id), stripes: [(0, [shard.index].into())].into() };
        node.cluster.consensus().propose(Command::ReportMissing(report)).await.unwrap().unwrap();
        let node = restart_with_empty(node, &[5, 6]).await;
        assert_eq!(node.cluster.topology().local_disks().count(), open_count, "disk {damaged} lacks a shard");
        node.stop().await;
    }
}
