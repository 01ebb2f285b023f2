//! The repair scheduler: pre-emption, stripes that keep failing, and the charges of the rate limit.

use std::time::Duration;

use cluster::DiskCommand;
use env::SimFiles;
use erasure::ShardIdentity;
use meta::Command;
use meta::command::ReportMissing;
use meta::record::WriteId;
use store::StoreConfig;
use store::bucket::NewBucket;

use crate::background::{start_background, wait_until};
use crate::node::{Node, bytes, held_by};

const SHARD_SIZE: usize = 10_000;

/// Returns a 4+2 node with seven disks and `count` objects, which drains a disk at `rate` bytes per second.
async fn draining(count: u64, rate: u64) -> Node {
    let config = StoreConfig { repair_rate: Some(rate), ..Node::config() };
    let node = Node::open_with(SimFiles::new(1), 7, "4+2", config).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    for number in 0..count {
        node.put(&number.to_string(), bytes(number, 4 * SHARD_SIZE)).await.unwrap();
    }
    let topology = node.cluster.topology();
    let (disk, _) = topology.disks().iter().max_by_key(|(_, disk)| held_by(disk.local().unwrap()).len()).unwrap();
    node.cluster.command_disk(&disk.to_string(), DiskCommand::Drain).await.unwrap();
    wait_until("the slots move", || 0 < node.maintenance.status().open_slots).await;
    node
}

fn shards(node: &Node) -> Vec<ShardIdentity> {
    node.cluster.topology().local_disks().flat_map(|disk| held_by(disk)).map(|shard| shard.identity).collect()
}

/// Deletes the first `count` shards of a write, and adds them to the repair index.
async fn lose(node: &Node, write_id: u128, count: u8) {
    for disk in node.cluster.topology().local_disks() {
        let held = held_by(disk).into_iter().map(|shard| shard.identity);
        disk.delete(
            &disk::Permit::issue(),
            held.filter(|shard| shard.write_id == write_id && shard.index < count).collect(),
        )
        .await
        .unwrap();
    }
    let report = ReportMissing { write_id: WriteId(write_id), stripes: [(0, (0..count).collect())].into() };
    node.cluster.consensus().propose(Command::ReportMissing(report)).await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_urgent_stripe_overtakes_moves_that_wait_for_the_rate_limit() {
    // At this rate, the second move waits for hours.
    let node = draining(12, 1).await;
    let background = start_background(&node.maintenance).await;
    wait_until("the first move", || 0 < node.maintenance.status().repaired_shards).await;
    let write_id = shards(&node)[0].write_id;
    lose(&node, write_id, 2).await;
    let is_stored = |index| shards(&node).iter().any(|shard| (shard.write_id, shard.index) == (write_id, index));
    wait_until("the repair", || is_stored(0) && is_stored(1)).await;
    assert_eq!(node.maintenance.rebalance_report().await.moves.done.shards, 1);
    background.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_stripes_do_not_keep_less_urgent_work_waiting() {
    let node = draining(12, 1 << 30).await;
    let mut writes: Vec<u128> = shards(&node).iter().map(|shard| shard.write_id).collect();
    writes.sort_unstable();
    writes.dedup();
    for write_id in &writes[1..] {
        lose(&node, *write_id, 3).await;
    }
    lose(&node, writes[0], 1).await;
    let background = start_background(&node.maintenance).await;
    wait_until("the repair", || shards(&node).iter().any(|it| (it.write_id, it.index) == (writes[0], 0))).await;
    wait_until("the count of waiting stripes", || node.maintenance.status().waiting_stripes == 11).await;
    background.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slots_settle_while_writes_keep_arriving() {
    let node = draining(12, 1 << 30).await;
    let background = start_background(&node.maintenance).await;
    let write = async {
        for number in 100..1_000_000 {
            node.put(&number.to_string(), bytes(number, 2 * SHARD_SIZE)).await.unwrap();
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::select! {
        () = write => unreachable!("the writes outlast the deadline of the drain"),
        () = wait_until("the end of the drain", || node.maintenance.status().open_slots == 0) => {}
    }
    background.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_move_is_charged_one_read_and_one_write() {
    let node = draining(12, 1 << 30).await;
    let moved = node.maintenance.rebuilder().run().await.unwrap();
    assert!(0 < moved.repaired_shards);
    assert_eq!(moved.charged_bytes, moved.repaired_shards * 2 * SHARD_SIZE as u64);
    lose(&node, shards(&node)[0].write_id, 1).await;
    assert_eq!(node.maintenance.repairer().run().await.unwrap().charged_bytes, 5 * SHARD_SIZE as u64);
}
