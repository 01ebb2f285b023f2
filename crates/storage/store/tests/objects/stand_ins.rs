//! Two servers with one disk each and a metadata node accept writes while a server is down (I36).

use cluster::{Drain, NodeCommand, Role};
use store::Error;
use store::class::Consent;

use crate::hardware::eventually;
use crate::members::{Settings, World};
use crate::node::{Node, bytes};

/// Returns the cluster after the second server has failed.
async fn without_a_server() -> World {
    let mut world = World::start(Settings::new("1+1", Node::config()), 2, 1).await;
    world.join_as(Role::Metadata, 1).await;
    let tolerance = || world.members[0].store.health_status().tolerance;
    eventually("writes tolerate the loss of a node", async || tolerance().writes.is_some_and(|it| it.nodes == 1)).await;
    world.members.remove(1).kill().await;
    world
}

async fn put_when_possible(world: &World, key: &str) {
    eventually("an upload succeeds", async || world.members[0].put(key, bytes(1, 300_000)).await.is_ok()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_metadata_node_keeps_the_second_copy_until_a_server_can_take_it() {
    let mut world = without_a_server().await;
    put_when_possible(&world, "key").await;
    let (server, witness) = (&world.members[0], &world.members[1]);
    assert!(0 < witness.shard_count() && witness.shard_count() <= server.shard_count());
    assert!(witness.get("key").await.unwrap() == bytes(1, 300_000));
    assert!(server.store.health_status().tolerance.writes.is_some());

    world.join(1).await;
    world.members[0].cluster.command_node(2, NodeCommand::Remove).await.unwrap();
    eventually("the shards have left the metadata node", async || {
        for member in &world.members {
            member.maintenance.rebuilder().run().await.unwrap();
            member.maintenance.handoffs().run().await.unwrap();
        }
        world.delete_orphans().await;
        world.members[1].shard_count() == 0
    })
    .await;
    assert!([0, 2].iter().all(|server| 5 <= world.members[*server].shard_count()), "each server has all five stripes");
    world.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_removal_of_a_metadata_node_that_stands_in_needs_consent() {
    let world = without_a_server().await;
    let server = &world.members[0];
    eventually("the node is down", async || server.store.health_status().sentence().contains("has been down")).await;
    put_when_possible(&world, "key").await;
    let asked = server.store.classes().drain(Drain::Removal(3), Some(Consent::Absent)).await;
    assert!(matches!(asked, Err(Error::ConsentNeeded { .. })), "{asked:?}");
    world.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nightly_a_metadata_node_keeps_half_of_its_disk_free() {
    const CAPACITY: u64 = 256 << 20;
    let world = without_a_server().await;
    let (server, witness) = (&world.members[0], &world.members[1]);
    let path = witness.disks()[0].path().to_owned();
    witness.files.set_capacity(&path, CAPACITY);
    put_when_possible(&world, "first").await;
    let mut count = 0;
    while server.put(&format!("key-{count}"), bytes(1, 2 << 20)).await.is_ok() {
        count += 1;
    }
    assert!(10 < count && witness.files.used(&path) < CAPACITY / 3 * 2, "{count} uploads");
    server.put("small", bytes(1, 100)).await.unwrap();
    world.close().await;
}
