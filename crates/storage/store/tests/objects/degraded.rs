//! Lost disks and bit rot: reads return correct bytes or an error, and repair restores the shards.

use std::time::Duration;

use bytes::Bytes;
use cluster::Work;
use env::SimFiles;
use erasure::{BlockHash, FramedShard};
use futures_util::{StreamExt, stream};
use store::bucket::NewBucket;
use store::{ByteRange, Error, GetRequest, PutRequest, StoreConfig, StreamBody};

use crate::node::{Node, bytes, disk_path, held_by};

const BLOCK: usize = 64 << 10;

/// Puts objects of several sizes: inline, one stripe, several stripes with a short last one.
async fn put_some(node: &Node) -> Vec<(String, Vec<u8>)> {
    let mut objects = Vec::new();
    for (size, seed) in [100, 20_000, 4 * BLOCK, 11 * BLOCK + 333].into_iter().zip(0..) {
        let (key, body) = (format!("object-{size}"), bytes(seed, size));
        node.put(&key, body.clone()).await.unwrap();
        objects.push((key, body));
    }
    objects
}

async fn assert_all_readable(node: &Node, objects: &[(String, Vec<u8>)], what: &str) {
    for (key, body) in objects {
        assert!(node.get(key).await.unwrap() == *body, "{key} with {what}");
        let middle = body.len() / 2;
        let range = Some(ByteRange::Between(middle as u64 / 2, middle as u64));
        let (_, part) = node.get_with(key, GetRequest { range, ..GetRequest::default() }).await.unwrap();
        assert!(part == body[middle / 2..=middle], "a range of {key} with {what}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nightly_every_pair_of_disks_may_be_lost_and_is_rebuilt() {
    for first in 0..6 {
        for second in first + 1..6 {
            let pair = [first, second];
            let node = Node::start(6, "4+2").await;
            let objects = put_some(&node).await;
            node.lose(&pair).await;
            assert_all_readable(&node, &objects, &format!("disks {pair:?} lost")).await;

            let files = node.stop().await;
            let node = Node::open(files, 6, "4+2").await;
            assert_all_readable(&node, &objects, &format!("disks {pair:?} replaced by empty ones")).await;
            let rebuilt = node.maintenance.rebuilder().run().await.unwrap();
            assert!(0 < rebuilt.repaired_shards && rebuilt.waiting_stripes == 0, "{pair:?}: {rebuilt:?}");
            assert_eq!(node.maintenance.status().open_slots, 0, "{pair:?}");
            let report = node.maintenance.fsck().await.unwrap();
            assert!(report.is_clean() && report.degraded_stripes == 0, "{pair:?}: {report:?}");
            assert_all_readable(&node, &objects, &format!("disks {pair:?} rebuilt")).await;
            node.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disks_replaced_while_the_node_runs_are_rebuilt() {
    let node = Node::start(6, "4+2").await;
    let objects = put_some(&node).await;
    node.replace(&[1, 4]).await;
    assert_all_readable(&node, &objects, "two empty disks").await;
    node.put("new", bytes(8, 300_000)).await.unwrap();
    node.maintenance.rebuilder().run().await.unwrap();
    node.lose(&[0, 2]).await;
    assert_all_readable(&node, &objects, "two other disks lost").await;
    assert!(node.get("new").await.unwrap() == bytes(8, 300_000));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn more_losses_than_parity_are_an_error_and_no_bytes() {
    let node = Node::start(6, "4+2").await;
    let objects = put_some(&node).await;
    // The disks fail in turn, so the metadata keeps its quorum.
    node.lose(&[0, 2]).await;
    node.lose(&[0, 2, 4]).await;
    for (key, body) in &objects {
        match node.get(key).await {
            Ok(read) => assert!(body.len() <= 16 << 10 && read == *body, "{key}"),
            Err(error) => assert!(matches!(error, Error::Unavailable { .. }), "{key}: {error}"),
        }
    }
    let refused = node.put("new", bytes(9, 100_000)).await;
    assert!(matches!(refused, Err(Error::TooFewDisks { taking: 3, needed: 5 })), "{refused:?}");
    node.lose(&[]).await;
    assert_all_readable(&node, &objects, "all disks back").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shard_missed_at_commit_is_repaired_when_its_disk_is_back() {
    let node = Node::start(6, "4+2").await;
    node.lose(&[3]).await;
    let objects = put_some(&node).await;
    let waiting = node.maintenance.repairer().run().await.unwrap();
    assert_eq!(waiting.repaired_shards, 0);
    assert!(0 < waiting.waiting_stripes);
    node.lose(&[]).await;
    assert_all_readable(&node, &objects, "shards missing").await;
    let repaired = node.maintenance.repairer().run().await.unwrap();
    assert_eq!((repaired.repaired_shards, repaired.waiting_stripes), (waiting.waiting_stripes, 0));
    assert!(node.maintenance.fsck().await.unwrap().is_clean());
    assert_eq!(node.maintenance.repairer().run().await.unwrap().repaired_shards, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rot_on_two_disks_is_read_around_found_and_repaired() {
    let node = Node::start(6, "4+2").await;
    let objects = put_some(&node).await;
    for round in 0..4u64 {
        let (first, second) = (round as usize % 6, (round as usize * 2 + 1) % 6);
        for disk in [first, second] {
            node.files.flip_bits(&disk_path(disk).join("extents"), 200, round * 7 + disk as u64);
        }
        assert_all_readable(&node, &objects, "rotten bits").await;
        node.maintenance.scrubber().run().await.unwrap();
        node.maintenance.shard_auditor().run().await.unwrap();
        let repaired = node.maintenance.repairer().run().await.unwrap();
        assert_eq!(repaired.waiting_stripes, 0, "round {round}: {repaired:?}");
        let report = node.maintenance.fsck().await.unwrap();
        assert!(report.is_clean(), "round {round}: {report:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_more_takes_its_share_and_leaves_nothing_behind() {
    let node = Node::start(6, "4+2").await;
    let objects = put_some(&node).await;
    let shards = node.shard_count();
    let files = node.stop().await;
    let node = Node::open(files, 7, "4+2").await;
    assert!(0 < node.maintenance.status().open_slots);
    node.maintenance.rebuilder().run().await.unwrap();
    assert_eq!(node.maintenance.status().open_slots, 0);
    assert!(shards < node.shard_count(), "copies, and what they leave behind");
    node.maintenance.garbage_collector().run().await.unwrap();
    assert_eq!(node.shard_count(), shards);
    let report = node.maintenance.fsck().await.unwrap();
    assert!(report.is_clean() && report.stray_shards == 0, "{report:?}");
    assert_all_readable(&node, &objects, "seven disks").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upload_survives_that_its_groups_change_meanwhile() {
    let node = Node::start(6, "4+2").await;
    let body = bytes(5, 3_000_000);
    let (sender, receiver) = tokio::sync::mpsc::channel::<Bytes>(1);
    let chunks = Box::pin(stream::unfold(receiver, |mut receiver| async { Some((receiver.recv().await?, receiver)) }));
    let bucket = node.bucket().await;
    let upload = node.store.put_object(&bucket, "long", PutRequest::default(), Box::new(StreamBody(chunks.map(Ok))));
    let feed = async {
        let (first, rest) = body.split_at(body.len() / 2);
        for chunk in first.chunks(250_000) {
            sender.send(Bytes::copy_from_slice(chunk)).await.unwrap();
        }
        // Replace a disk during the upload: the shards that were written to it are lost, and its slots move to the
        // replacement.
        node.replace(&[1]).await;
        for chunk in rest.chunks(250_000) {
            sender.send(Bytes::copy_from_slice(chunk)).await.unwrap();
        }
        drop(sender);
    };
    let (stored, ()) = tokio::join!(upload, feed);
    stored.unwrap();
    assert!(node.get("long").await.unwrap() == body);
    node.maintenance.rebuilder().run().await.unwrap();
    let report = node.maintenance.fsck().await.unwrap();
    assert!(report.is_clean() && report.degraded_stripes == 0, "{report:?}");
    assert_eq!(node.maintenance.repairer().run().await.unwrap().repaired_shards, 0, "the repair index is empty");
    assert_eq!(node.maintenance.shard_auditor().run().await.unwrap().lost, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_repair_counts_what_is_left_and_repairs_it_later() {
    let node = Node::start(6, "4+2").await;
    put_some(&node).await;
    node.maintenance.shard_auditor().run().await.unwrap();
    let report = node.maintenance.heal_report().await.unwrap();
    assert!(report.complete && report.seconds_left == Some(0), "{report:?}");

    let mut paused = node.cluster.subscribe_paused_work();
    node.cluster.pause(Work::Repair).await.unwrap();
    paused.wait_for(|paused| paused.repair).await.unwrap();
    node.replace(&[1, 4]).await;
    let report = node.maintenance.heal_report().await.unwrap();
    assert_eq!((report.rebuild.left, report.seconds_left), (None, None), "nobody has counted yet");
    assert_eq!(node.maintenance.rebuilder().run().await.unwrap().repaired_shards, 0);
    let report = node.maintenance.heal_report().await.unwrap();
    let left = report.rebuild.left.unwrap();
    assert!(report.stopped && !report.complete && 0 < report.slots_rebuilding && 0 < left.shards, "{report:?}");

    node.cluster.resume(Work::Repair).await.unwrap();
    paused.wait_for(|paused| !paused.repair).await.unwrap();
    let rebuilt = node.maintenance.rebuilder().run().await.unwrap();
    assert_eq!((rebuilt.repaired_shards, rebuilt.waiting_stripes), (left.shards, 0));
    node.maintenance.shard_auditor().run().await.unwrap();
    let report = node.maintenance.heal_report().await.unwrap();
    assert!(report.complete && report.rebuild.done == left && report.seconds_left == Some(0), "{report:?}");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shards_on_disks_that_nobody_expects_them_on_are_found_when_too_few_are_left() {
    let body = bytes(3, 4 * BLOCK);
    let (node, with, without) = Node::with_one_stripe("key", &body).await;
    for (disk, other) in with[..3].iter().zip(without.iter().cycle()) {
        let entry = held_by(disk)[0];
        let payload = disk.read(&entry.identity, 0..u64::from(entry.entry.size)).await.unwrap();
        let framed = FramedShard::new(BlockHash::Xxh3, entry.identity, payload);
        let (group, intent_epoch) = (entry.entry.group, entry.entry.intent_epoch);
        other.append(disk::Shard { framed, group, epoch: 0, intent_epoch }).await.unwrap();
        disk.delete(&disk::Permit::issue(), vec![entry.identity]).await.unwrap();
    }
    let read = node.get("key").await;
    assert!(matches!(read, Err(Error::Unavailable { .. })), "three of six shards are where they belong");
    assert_eq!(node.maintenance.shard_auditor().run().await.unwrap().lost, 3);
    let repaired = node.maintenance.repairer().run().await.unwrap();
    assert_eq!((repaired.repaired_shards, repaired.waiting_stripes), (3, 0));
    assert!(node.get("key").await.unwrap() == body);
}

/// Makes the disks `hung` hang: their calls neither complete nor fail.
fn hang(node: &Node, hung: &[usize]) {
    hung.iter().for_each(|disk| node.files.hang(&disk_path(*disk).join("extents")));
}

fn release(node: &Node, hung: &[usize]) {
    hung.iter().for_each(|disk| node.files.release(&disk_path(*disk).join("extents")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_pair_of_disks_that_hangs_is_read_around() {
    let node = Node::start(6, "4+2").await;
    let objects = put_some(&node).await;
    for first in 0..6 {
        for second in first + 1..6 {
            hang(&node, &[first, second]);
            assert_all_readable(&node, &objects, &format!("disks {first} and {second} that hang")).await;
            release(&node, &[first, second]);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shards_for_disks_that_hang_go_to_others() {
    let shard_timeout = StoreConfig::default().shard_timeout;
    let config = StoreConfig { shard_timeout, ..Node::config() };
    let node = Node::open_with(SimFiles::new(1), 9, "4+2", config).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    hang(&node, &[2, 7]);
    let objects = put_some(&node).await;
    assert_all_readable(&node, &objects, "written while two disks hung").await;
    release(&node, &[2, 7]);
    node.maintenance.repairer().run().await.unwrap();
    node.maintenance.garbage_collector().run().await.unwrap();
    let report = node.maintenance.fsck().await.unwrap();
    assert!(report.is_clean() && report.degraded_stripes == 0, "{report:?}");
    assert_all_readable(&node, &objects, "two disks that hung").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_substitute_that_was_not_needed_takes_the_shard_of_a_disk_that_hangs() {
    let config = StoreConfig { shard_timeout: Duration::from_millis(5), ..Node::config() };
    let node = Node::open_with(SimFiles::new(1), 7, "4+2", config).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    // All disks are late at first, so the only handoff disk of each stripe goes to its first shard.
    hang(&node, &[0, 1, 2, 3, 4, 5, 6]);
    let objects: Vec<_> = (0..16).map(|seed| (format!("object-{seed}"), bytes(seed, 20_000))).collect();
    let puts = futures_util::future::try_join_all(objects.iter().map(|(key, body)| node.put(key, body.clone())));
    let (stored, ()) = tokio::join!(puts, async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        release(&node, &[0, 1, 2, 3, 4]);
    });
    release(&node, &[5, 6]);
    stored.unwrap();
    node.lose(&[0]).await;
    assert_all_readable(&node, &objects, "five shards on five disks, one of them lost").await;
}
