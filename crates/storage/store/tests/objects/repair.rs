//! Concurrent repair of many stripes: its load on the metadata, unrepairable stripes, and crashes during repair.

use std::collections::BTreeSet;

use erasure::{BlockHash, FramedShard};
use futures_util::future::join_all;
use store::write::delete::Deletion;

use crate::node::{Node, bytes, disk_path, held_by};

const OBJECTS: u64 = 40;
const SIZE: usize = 20_000;

fn key(number: u64) -> String {
    format!("key-{number}")
}

async fn put_objects(node: &Node) {
    for number in 0..OBJECTS {
        node.put(&key(number), bytes(number, SIZE)).await.unwrap();
    }
}

async fn assert_readable(node: &Node, what: &str) {
    for number in 0..OBJECTS {
        assert!(node.get(&key(number)).await.unwrap() == bytes(number, SIZE), "{} {what}", key(number));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_is_filled_without_a_command_for_each_stripe() {
    let node = Node::start(6, "4+2").await;
    put_objects(&node).await;
    node.replace(&[1]).await;
    let before = node.cluster.consensus().newest().index;
    let audit = node.maintenance.shard_auditor().run().await.unwrap();
    assert_eq!(audit.lost, OBJECTS);
    assert_readable(&node, "with an empty disk").await;
    let report = node.maintenance.heal_report().await.unwrap();
    assert!(report.queue.is_empty() && 0 < report.slots_rebuilding && !report.complete, "{report:?}");

    let rebuilt = node.maintenance.rebuilder().run().await.unwrap();
    assert_eq!((rebuilt.repaired_shards, rebuilt.waiting_stripes), (OBJECTS, 0));
    let entries = node.cluster.consensus().newest().index - before;
    assert!(entries < OBJECTS / 2, "{entries} entries of the log");
    assert_eq!(node.maintenance.shard_auditor().run().await.unwrap().lost, 0);
    node.lose(&[0, 2]).await;
    assert_readable(&node, "after two other disks").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stripe_that_no_disk_can_be_filled_from_is_named_until_its_shards_return() {
    let body = bytes(1, SIZE);
    let (node, holders, _) = Node::with_one_stripe("key", &body).await;
    let mut taken = Vec::new();
    for disk in &holders[..2] {
        let entry = held_by(disk)[0];
        taken.push((entry, disk.read_all(&entry.identity).await.unwrap()));
        disk.delete(&disk::Permit::issue(), vec![entry.identity]).await.unwrap();
    }
    let replaced = (0..8).find(|disk| holders[2].path() == disk_path(*disk)).unwrap();
    node.replace(&[replaced]).await;

    assert!(0 < node.maintenance.rebuilder().run().await.unwrap().waiting_stripes);
    assert_eq!(node.maintenance.shard_auditor().run().await.unwrap().lost, 3);
    let report = node.maintenance.heal_report().await.unwrap();
    assert_eq!((report.unreadable_stripes, report.unreadable_objects), (1, vec!["bucket/key".to_owned()]));
    assert!(0 < node.maintenance.status().open_slots, "a slot that lacks a shard is not settled");

    let (entry, payload) = taken.pop().unwrap();
    let framed = FramedShard::new(BlockHash::Xxh3, entry.identity, payload);
    let (group, intent_epoch) = (entry.entry.group, entry.entry.intent_epoch);
    holders[1].append(disk::Shard { framed, group, epoch: 0, intent_epoch }).await.unwrap();
    assert_eq!(node.maintenance.repairer().run().await.unwrap().waiting_stripes, 0);
    node.maintenance.rebuilder().run().await.unwrap();
    assert_eq!(node.maintenance.status().open_slots, 0);
    assert_eq!(node.maintenance.shard_auditor().run().await.unwrap().lost, 0);
    let report = node.maintenance.heal_report().await.unwrap();
    assert!(report.complete && report.queue.is_empty(), "{report:?}");
    assert!(node.get("key").await.unwrap() == body);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stripes_deleted_meanwhile_do_not_keep_others_from_being_repaired() {
    let node = Node::start(6, "4+2").await;
    node.lose(&[3]).await;
    put_objects(&node).await;
    node.lose(&[]).await;
    let deleted: BTreeSet<u64> = (0..OBJECTS).filter(|number| number % 3 == 0).collect();
    let bucket = node.bucket().await;
    let keys: Vec<String> = deleted.iter().map(|number| key(*number)).collect();
    let deletions = keys.iter().map(|key| node.store.delete_object(&bucket, Deletion::of(key)));
    let (repaired, deletions) = tokio::join!(node.maintenance.repairer().run(), join_all(deletions));
    assert!(deletions.iter().all(Result::is_ok));
    assert_eq!(repaired.unwrap().waiting_stripes, 0);
    let report = node.maintenance.heal_report().await.unwrap();
    assert!(report.queue.is_empty(), "{:?}", report.queue);
    let report = node.maintenance.fsck().await.unwrap();
    assert!(report.is_clean() && report.degraded_stripes == 0, "{report:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn power_lost_while_disks_are_filled_and_shards_repaired_loses_nothing() {
    for round in 0..6 {
        let node = Node::start(6, "4+2").await;
        // One disk lacks the shards that the manifests mark as missing. Another disk lacks all its shards.
        node.lose(&[4]).await;
        put_objects(&node).await;
        node.lose(&[]).await;
        node.replace(&[1]).await;
        let work = tokio::spawn({
            let maintenance = node.maintenance.clone();
            async move {
                maintenance.shard_auditor().run().await?;
                maintenance.repairer().run().await?;
                maintenance.rebuilder().run().await
            }
        });
        let cut_at = node.files.calls() + round * 100;
        while node.files.calls() < cut_at && !work.is_finished() {
            tokio::task::yield_now().await;
        }
        let files = node.cut_power(round).await;
        // Abort the repair task: after the power loss it may have failed, or may be waiting forever.
        work.abort();
        let _ = work.await;

        let node = Node::open(files, 6, "4+2").await;
        assert_readable(&node, &format!("after power was lost in round {round}")).await;
        node.maintenance.shard_auditor().run().await.unwrap();
        node.maintenance.repairer().run().await.unwrap();
        node.maintenance.rebuilder().run().await.unwrap();
        assert_eq!(node.maintenance.status().open_slots, 0, "round {round}");
        assert_eq!(node.maintenance.shard_auditor().run().await.unwrap().lost, 0, "round {round}");
        let report = node.maintenance.fsck().await.unwrap();
        assert!(report.is_clean() && report.degraded_stripes == 0, "round {round}: {report:?}");
        node.lose(&[0, 2]).await;
        assert_readable(&node, &format!("on other disks, round {round}")).await;
        node.stop().await;
    }
}
