//! Deletions reach only the disks of their stripes, and scans in short calls miss nothing (decision 0039).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use env::SimFiles;
use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};
use store::bucket::NewBucket;
use store::{Deletion, Precondition, PutRequest, StoreConfig};

use crate::node::{Node, bytes, held_by};

/// Counts the requests to delete shards.
#[derive(Default)]
struct DeletionCalls(Arc<AtomicU64>);

impl Recorder for DeletionCalls {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        let is_deletion = key.name() == "stonecrop_shard_deletion_calls_total";
        if is_deletion { Counter::from_arc(self.0.clone()) } else { Counter::noop() }
    }

    fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::noop()
    }

    fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::noop()
    }
}

#[tokio::test]
async fn the_deletion_of_one_stripe_reaches_only_its_disks() {
    let (node, calls) = (Node::start(48, "4+2").await, DeletionCalls::default());
    node.put("key", bytes(1, 100_000)).await.unwrap();
    assert_eq!(node.shard_count(), 6);
    node.store.delete_object(&node.bucket().await, Deletion::of("key")).await.unwrap();
    let _recording = metrics::set_default_local_recorder(&calls);
    let collected = node.maintenance.garbage_collector().run().await.unwrap();
    assert_eq!((collected.retired_segments, collected.orphaned_shards, node.shard_count()), (1, 0, 0));
    assert_eq!(calls.0.load(Ordering::Relaxed), 6);
}

#[tokio::test]
async fn a_refused_commit_reaches_only_the_disks_of_its_stripe() {
    let (mut node, calls) = (Node::start(48, "4+2").await, DeletionCalls::default());
    let (bucket, body) = (node.bucket().await, Bytes::from(bytes(1, 100_000)));
    let create = || {
        let request = PutRequest { condition: Precondition::absent(), ..PutRequest::default() };
        node.store.put_object(&bucket, "key", request, Box::new(body.clone()))
    };
    // Both writes pass the early check of the condition, and store their shards.
    let (first, second) = tokio::join!(create(), create());
    assert_eq!((first.is_ok() != second.is_ok(), node.shard_count()), (true, 12));
    let _recording = metrics::set_default_local_recorder(&calls);
    node.drain_queues().await;
    assert_eq!((calls.0.load(Ordering::Relaxed), node.shard_count()), (6, 6));
}

/// Returns a node with 40 objects of one stripe, whose scans read two entries in a call. Most pages of a scan for one
/// disk are therefore empty.
async fn node_with_short_scans() -> Node {
    let config = StoreConfig { scan_entries_max: 2, ..Node::config() };
    let node = Node::open_with(SimFiles::new(1), 12, "2+1", config).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    for number in 0..40 {
        node.put(&number.to_string(), bytes(number, 30_000)).await.unwrap();
    }
    node
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_page_does_not_end_a_rebuild() {
    let node = node_with_short_scans().await;
    node.replace(&[3]).await;
    assert!(node.shard_count() < 120);
    assert_eq!(node.maintenance.rebuilder().run().await.unwrap().waiting_stripes, 0);
    let report = node.maintenance.fsck().await.unwrap();
    assert!(report.is_clean() && report.degraded_stripes == 0, "{report:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_short_page_does_not_end_an_audit() {
    let node = node_with_short_scans().await;
    let mut lost = 0;
    for disk in node.cluster.topology().local_disks().take(1) {
        lost += held_by(disk).len() as u64;
        disk.delete(&disk::Permit::issue(), held_by(disk).iter().map(|shard| shard.identity).collect()).await.unwrap();
    }
    assert!(0 < lost);
    assert_eq!(node.maintenance.shard_auditor().run().await.unwrap().lost, lost);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_pass_over_inventories_of_several_pages_finds_exactly_the_orphans() {
    let config = StoreConfig { shard_unit: 4 << 10, ..Node::config() };
    let node = Node::open_with(SimFiles::new(1), 3, "1+1", config).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    let shards = || {
        let topology = node.cluster.topology();
        BTreeSet::from_iter(topology.local_disks().flat_map(|disk| held_by(disk)).map(|shard| shard.identity))
    };
    let mut kept = BTreeSet::new();
    for number in 0..4 {
        let before = shards();
        node.put(&number.to_string(), bytes(number, 3 << 20)).await.unwrap();
        if number % 2 == 0 {
            kept.extend(shards().difference(&before));
        } else {
            node.store.delete_object(&node.bucket().await, Deletion::of(&number.to_string())).await.unwrap();
        }
    }
    assert!(node.cluster.topology().local_disks().all(|disk| 1024 < held_by(disk).len()));
    // The shards on a detached disk outlive their manifests.
    node.lose(&[1]).await;
    assert_eq!(node.maintenance.garbage_collector().run().await.unwrap().retired_segments, 2);
    node.lose(&[]).await;
    assert!(kept.len() < node.shard_count());
    for _ in 0..3 {
        node.maintenance.intent_epochs().advance().await.unwrap();
        node.maintenance.garbage_collector().run().await.unwrap();
    }
    assert!(shards() == kept && node.shard_count() == kept.len());
}
