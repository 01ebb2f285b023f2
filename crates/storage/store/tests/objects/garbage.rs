//! Garbage is eventually deleted, and referenced shards never are (invariant I8).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::{DiskCommand, Topology};
use disk::Shard;
use erasure::{BlockHash, FramedShard};
use futures_util::future::try_join_all;
use futures_util::{Stream, StreamExt, stream};
use placement::{DiskId, PoolId};
use store::{BodyError, Deletion, GetRequest, PutRequest, StreamBody};
use tokio::sync::Semaphore;

use crate::node::{Node, bucket, bytes, held_by, shard_count};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overwritten_shards_stay_until_their_readers_are_done() {
    let node = Node::start(6, "4+2").await;
    let old = bytes(1, 3_000_000);
    node.put("key", old.clone()).await.unwrap();
    let reader = node.store.get_object(&node.bucket().await, "key", GetRequest::default()).await.unwrap();
    node.put("key", bytes(2, 100_000)).await.unwrap();
    assert_eq!(node.maintenance.garbage_collector().run().await.unwrap().retired_segments, 0);
    let chunks: Vec<_> = reader.body.map(Result::unwrap).collect().await;
    assert!(chunks.concat() == old, "read to the end after the overwrite");
    assert_eq!(node.maintenance.garbage_collector().run().await.unwrap().retired_segments, 1);
    assert!(node.get("key").await.unwrap() == bytes(2, 100_000));
    let report = node.maintenance.fsck().await.unwrap();
    assert!(report.is_clean() && report.orphaned_shards == 0, "{report:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shards_freed_just_before_a_crash_are_not_taken_for_lost() {
    let mut node = Node::start(6, "4+2").await;
    node.put("overwritten", bytes(1, 300_000)).await.unwrap();
    node.put("deleted", bytes(2, 300_000)).await.unwrap();
    let topology = node.cluster.topology();
    for disk in topology.local_disks() {
        disk.delete(&disk::Permit::issue(), held_by(disk).iter().map(|shard| shard.identity).collect()).await.unwrap();
    }
    node.put("overwritten", bytes(3, 300_000)).await.unwrap();
    node.store.delete_object(&node.bucket().await, Deletion::of("deleted")).await.unwrap();
    let report = node.maintenance.fsck().await.unwrap();
    assert!(report.is_clean(), "{report:?}");
    assert_eq!(node.maintenance.shard_auditor().run().await.unwrap().lost, 0);
    node.drain_queues().await;
    assert_eq!(node.maintenance.garbage_collector().run().await.unwrap().retired_segments, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shard_that_is_being_deleted_where_it_was_is_not_counted_there_again() {
    let node = Node::start(3, "1+1").await;
    for number in 0..8 {
        node.put(&format!("key-{number}"), bytes(number, 100_000)).await.unwrap();
    }
    let topology = node.cluster.topology();
    let (&drained, member) = topology.disks().iter().next().unwrap();
    let disk = member.local().unwrap().clone();
    let name = drained.to_string();
    node.cluster.command_disk(&name, DiskCommand::Drain).await.unwrap();
    settle(&node, |holds| !holds, drained).await;
    assert!(!held_by(&disk).is_empty(), "what has moved is still there");

    node.files.hang(&disk.path().join("extents"));
    let collecting = tokio::spawn({
        let maintenance = node.maintenance.clone();
        async move { maintenance.garbage_collector().run().await }
    });
    let mut topologies = node.cluster.subscribe();
    node.cluster.command_disk(&name, DiskCommand::Undrain).await.unwrap();
    topologies.wait_for(|topology| is_holder(topology, drained)).await.unwrap();
    let rebuilding = tokio::spawn({
        let maintenance = node.maintenance.clone();
        async move { maintenance.rebuilder().run().await }
    });
    // Give the rebuild enough time to finish, in case it wrongly does not wait for the shard's deletion.
    assert!(tokio::time::timeout(Duration::from_millis(500), std::future::pending::<()>()).await.is_err());
    node.files.release(&disk.path().join("extents"));
    collecting.await.unwrap().unwrap();
    rebuilding.await.unwrap().unwrap();
    settle(&node, |holds| holds, drained).await;
    node.maintenance.garbage_collector().run().await.unwrap();
    assert_eq!(node.maintenance.shard_auditor().run().await.unwrap().lost, 0);
    assert!(node.maintenance.fsck().await.unwrap().is_clean());
}

fn is_holder(topology: &Topology, disk: DiskId) -> bool {
    let mut slots = topology.standard_table().groups().flat_map(|(_, group)| &group.slots);
    slots.any(|slot| slot.write_target() == Some(disk))
}

/// Rebuilds until all placement slots are filled and `wish` returns true. Its argument is whether `disk` has a slot.
async fn settle(node: &Node, wish: impl Fn(bool) -> bool, disk: DiskId) {
    loop {
        let mut topologies = node.cluster.subscribe();
        node.maintenance.rebuilder().run().await.unwrap();
        let topology = node.cluster.topology();
        let mut slots = topology.standard_table().groups().flat_map(|(_, group)| &group.slots);
        if wish(is_holder(&topology, disk)) && slots.all(|slot| slot.is_stable()) {
            return;
        }
        let _nothing_new = tokio::time::timeout(Duration::from_millis(50), topologies.changed()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn orphans_are_collected_within_three_epochs_and_nothing_else() {
    let node = Node::start(6, "4+2").await;
    node.put("kept", bytes(1, 500_000)).await.unwrap();
    let expected = node.shard_count();
    let broken = broken_off(&node);
    // The queue of failed writes whose shards must be discarded is not processed here, which simulates a crash.
    node.store
        .put_object(&bucket(&node.store).await, "lost", PutRequest::default(), Box::new(broken))
        .await
        .unwrap_err();
    assert!(expected < node.shard_count());
    assert_eq!(node.maintenance.garbage_collector().run().await.unwrap().orphaned_shards, 0, "its epoch is not over");
    for _ in 0..3 {
        node.maintenance.intent_epochs().advance().await.unwrap();
        node.maintenance.garbage_collector().run().await.unwrap();
    }
    assert_eq!(node.shard_count(), expected);
    assert!(node.get("kept").await.unwrap() == bytes(1, 500_000));
    assert!(node.maintenance.fsck().await.unwrap().is_clean());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_upload_outlives_epochs() {
    let node = Node::start(6, "4+2").await;
    let body = bytes(4, 2_000_000);
    let (sender, receiver) = tokio::sync::mpsc::channel::<Bytes>(1);
    let chunks = Box::pin(stream::unfold(receiver, |mut receiver| async { Some((receiver.recv().await?, receiver)) }));
    let store = node.store.clone();
    let put = tokio::task::LocalSet::new();
    let bucket = bucket(&store).await;
    let upload = store.put_object(&bucket, "long", PutRequest::default(), Box::new(StreamBody(chunks.map(Ok))));
    let feed = async {
        for chunk in body.chunks(500_000) {
            sender.send(Bytes::copy_from_slice(chunk)).await.unwrap();
            node.maintenance.intent_epochs().advance().await.unwrap();
            node.maintenance.garbage_collector().run().await.unwrap();
        }
        drop(sender);
    };
    let (stored, ()) = put.run_until(async { tokio::join!(upload, feed) }).await;
    stored.unwrap();
    assert!(node.get("long").await.unwrap() == body);
    assert!(node.maintenance.fsck().await.unwrap().is_clean());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_pins_of_long_uploads_share_log_entries() {
    const COUNT: u32 = 32;
    let node = Node::start(6, "4+2").await;
    let (bucket, started, resumed) = (node.bucket().await, Arc::new(Semaphore::new(0)), Arc::new(Semaphore::new(0)));
    let upload = |_| {
        let (started, resumed) = (started.clone(), resumed.clone());
        let body = stream::once(async move {
            started.add_permits(1);
            drop(resumed.acquire().await);
            Ok(Bytes::from_static(b"late"))
        });
        let mut request = PutRequest::default();
        request.expected.size = Some(4);
        node.store.put_object(&bucket, "long", request, Box::new(StreamBody(body.boxed())))
    };
    let advance = async {
        drop(started.acquire_many(COUNT).await);
        let before = node.cluster.consensus().newest().index;
        for _ in 0..2 {
            node.maintenance.intent_epochs().advance().await.unwrap();
        }
        let after = node.cluster.consensus().newest().index;
        resumed.add_permits(1);
        after - before
    };
    let (stored, entry_count) = tokio::join!(try_join_all((0..COUNT).map(upload)), advance);
    stored.unwrap();
    assert!(entry_count < u64::from(COUNT), "{entry_count} entries");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_background_deletes_nothing_that_is_needed() {
    let node = Node::start(6, "4+2").await;
    let broken = broken_off(&node);
    let background = store::Background::start(&node.maintenance, node.queues);
    node.store
        .put_object(&bucket(&node.store).await, "lost", PutRequest::default(), Box::new(broken))
        .await
        .unwrap_err();
    for seed in 0..20 {
        let body = Bytes::from(bytes(seed, 900_000));
        node.store
            .put_object(&bucket(&node.store).await, &format!("key-{}", seed % 3), PutRequest::default(), Box::new(body))
            .await
            .unwrap();
    }
    background.stop().await;
    node.maintenance.garbage_collector().run().await.unwrap();
    let report = node.maintenance.fsck().await.unwrap();
    assert!(report.is_clean() && report.objects == 3, "{report:?}");
    node.cluster.close().await.unwrap();
}

/// Returns a body that fails after some of its shards have been stored.
fn broken_off(node: &Node) -> StreamBody<impl Stream<Item = Result<Bytes, BodyError>> + Send + Unpin + use<>> {
    let (cluster, before) = (node.cluster.clone(), node.shard_count());
    let breaks_off = async move {
        while shard_count(&cluster) == before {
            tokio::task::yield_now().await;
        }
        Err(BodyError::Incomplete)
    };
    StreamBody(stream::iter([Ok(Bytes::from(bytes(2, 1_000_000)))]).chain(stream::once(breaks_off).boxed()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shard_of_an_attempt_in_another_group_is_deleted_unless_it_is_the_only_copy() {
    let body = bytes(1, 100_000);
    let (node, holders, others) = Node::with_one_stripe("key", &body).await;
    let (home, other, held) = (&holders[0], &others[0], held_by(&holders[0])[0]);
    let framed = FramedShard::new(BlockHash::Xxh3, held.identity, home.read_all(&held.identity).await.unwrap());
    // The earlier attempt chose a group in which the shard's slot is on the other disk.
    let (topology, slot) = (node.cluster.topology(), usize::from(held.identity.index));
    let mut groups = topology.table_of(PoolId::FIRST).unwrap().groups();
    let target = Some(DiskId(other.identity().disk_id));
    let (group, row) = groups.find(|(_, row)| row.slots[slot].write_target() == target).unwrap();
    let copy = Shard { framed, group: group.0, epoch: row.epoch.0, intent_epoch: held.entry.intent_epoch };
    other.append(copy.clone()).await.unwrap();

    home.delete(&disk::Permit::issue(), vec![held.identity]).await.unwrap();
    assert_eq!(node.maintenance.garbage_collector().run().await.unwrap().orphaned_shards, 0);
    assert_eq!(held_by(other).len(), 1);

    home.append(copy).await.unwrap();
    assert_eq!(node.maintenance.garbage_collector().run().await.unwrap().orphaned_shards, 1);
    assert_eq!((held_by(home).len(), held_by(other).len(), node.shard_count()), (1, 0, 6));
    assert!(node.get("key").await.unwrap() == body);
}
