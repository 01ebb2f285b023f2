//! A full disk refuses new objects, serves and deletes old ones, and recovers by itself.

use std::sync::Arc;
use std::time::Duration;

use cluster::{ClusterConfig, Topology};
use env::{Env, SimFiles};
use placement::Slot;
use store::bucket::{ConfigurationKind, NewBucket};
use store::{Deletion, Error};

use crate::node::{Node, bytes, disk_path};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_disks_refuse_objects_and_recover_when_space_returns() {
    let files = SimFiles::new(1);
    (0..6).for_each(|disk| files.set_capacity(&disk_path(disk), 120 << 20));
    let node = Node::open(files, 6, "4+2").await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    let mut stored = Vec::new();
    let refused = loop {
        let key = format!("key-{}", stored.len());
        match node.put(&key, bytes(stored.len() as u64, 8 << 20)).await {
            Ok(_) => stored.push(key),
            Err(error) => break error,
        }
        assert!(stored.len() < 100, "the disks never fill");
    };
    assert!(matches!(refused, Error::DiskFull), "{refused}");
    assert!(2 < stored.len(), "only {stored:?} fit");
    for (key, seed) in stored.iter().zip(0..) {
        assert!(node.get(key).await.unwrap() == bytes(seed, 8 << 20), "{key}");
    }
    for key in &stored {
        node.store.delete_object(&node.bucket().await, Deletion::of(key)).await.unwrap();
    }
    for _ in 0..3 {
        collect_garbage(&node).await;
    }
    assert_eq!(node.shard_count(), 0);
    let topology = node.cluster.topology();
    for member in topology.disks().values() {
        member.local().unwrap().compact().await.unwrap();
    }
    node.wait_until_writable().await;
    // Retry the PUT: the free space for shards is known by now, but the space for metadata is checked only once a
    // second.
    let mut refusals = 0;
    while let Err(error) = node.put("after", bytes(7, 8 << 20)).await {
        assert!(matches!(error, Error::DiskFull), "{error}");
        refusals += 1;
        assert!(refusals < 100, "the space that returned is not found");
        collect_garbage(&node).await;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert!(node.get("after").await.unwrap() == bytes(7, 8 << 20));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_origin_is_deleted_and_leaves_its_denials_while_the_metadata_is_full() {
    let files = SimFiles::new(1);
    let node = Node::open(files.clone(), 1, "1+0").await;
    let (buckets, snapshots) = (node.store.buckets(), node.store.snapshots());
    let kind = ConfigurationKind::new(replication_wire::settings::POLICY).unwrap();
    let policy = br#"{"Statement":{"Effect":"Deny"}}"#;
    buckets.create(NewBucket::new("bucket", "owner")).await.unwrap();
    let origin = node.bucket().await;
    snapshots.fork(&origin, NewBucket::new("fork", "owner")).await.unwrap();
    buckets.set_configuration(&origin, kind, Some(policy.to_vec())).await.unwrap();
    // Less than the reserve stays free.
    let used = files.used(&disk_path(0));
    files.set_capacity(&disk_path(0), used + used / 40);
    for count in 0.. {
        match buckets.set_configuration(&origin, kind, Some(policy.to_vec())).await {
            Err(Error::DiskFull) => break,
            stored => stored.unwrap(),
        }
        assert!(count < 200, "the metadata never fills");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    snapshots.with_cleanup(&origin, async |origin| buckets.delete(&origin).await).await.unwrap();
    let origins = snapshots.origins(&buckets.find("fork").await.unwrap()).await.unwrap();
    assert!(origins.all().first().is_some_and(|origin| origin.denials.is_some()), "{origins:?}");
}

/// Advances the intent epoch and collects the garbage of deletes and rejected writes.
async fn collect_garbage(node: &Node) {
    node.maintenance.intent_epochs().advance().await.unwrap();
    node.maintenance.garbage_collector().run().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_early_rebuild_waits_for_room() {
    // A 2+1 stripe without a spare shard is rebuilt after a thirtieth of this time.
    let config = ClusterConfig { absence_max: Duration::from_secs(60), ..Node::cluster_config(4, "2+1") };
    let node = Node::open_configured(Env::real(), SimFiles::new(1), config, Node::config()).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    for number in 0..8 {
        node.put(&number.to_string(), bytes(number, 8 << 20)).await.unwrap();
    }
    let leave = |free: u64| {
        (0..3).map(disk_path).for_each(|disk| node.files.set_capacity(&disk, node.files.used(&disk) + free));
    };
    let is_rebuilding = |topology: &Arc<Topology>| topology.slots().any(|slot| !matches!(slot, Slot::Stable(_)));
    // The absent disk has 24 MiB of shards, which is more than half of the free space.
    leave(12 << 20);
    node.lose(&[3]).await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(!is_rebuilding(&node.cluster.topology()));
    leave(1 << 30);
    let mut topologies = node.cluster.subscribe();
    let rebuilt = tokio::time::timeout(Duration::from_secs(40), topologies.wait_for(is_rebuilding)).await;
    assert!(rebuilt.is_ok(), "the rebuild waits although there is room");
}
