//! One of several nodes fails. The others keep serving requests and rebuild its shards.

use std::path::PathBuf;
use std::time::Duration;

use crate::members::{Settings, World};
use crate::node::{Node, bytes};

const NODES: usize = 4;
const DISKS_PER_NODE: usize = 2;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_may_go_and_the_others_rebuild_what_it_held() {
    let settings = Settings::new("4+2", Node::config());
    let mut world = World::start(settings, NODES, DISKS_PER_NODE).await;
    let mut objects = Vec::new();
    for (size, seed) in [100, 20_000, 300_000, 1_000_000].into_iter().cycle().take(12).zip(0..) {
        let (key, body) = (format!("object-{seed}"), bytes(seed, size));
        world.members[seed as usize % NODES].put(&key, body.clone()).await.unwrap();
        let read = world.members[(seed as usize + 1) % NODES].get(&key).await.unwrap();
        assert!(read == body, "{key} on another node");
        objects.push((key, body));
    }
    world.assert_whole("four nodes").await;
    for member in &world.members {
        assert!(0 < member.shard_count(), "every node has a share");
    }

    world.members.pop().unwrap().kill().await;
    for (number, (key, body)) in objects.iter_mut().enumerate() {
        let member = &world.members[number % world.members.len()];
        assert!(member.get(key).await.unwrap() == *body, "{key} while a node is gone");
        if number % 3 == 0 {
            *body = bytes(1000 + number as u64, 400_000);
            member.put(key, body.clone()).await.unwrap();
        }
    }

    world.settle().await;
    world.repair().await;
    world.assert_whole("three nodes").await;
    for (key, body) in &objects {
        for member in &world.members {
            assert!(member.get(key).await.unwrap() == *body, "{key} on three nodes");
        }
    }
    world.close().await;
}

/// Returns a cluster whose first node has opened the circuit breaker of the second node, which works again. Every
/// stripe needs both nodes, as it needs all remaining nodes of a larger cluster after one has stopped.
async fn cluster_with_open_breaker(key: &str, body: Vec<u8>) -> World {
    let settings = Settings { absence_max: Duration::from_secs(3600), ..Settings::new("4+2", Node::config()) };
    let world = World::start(settings, 2, 3).await;
    let (asking, slow) = (&world.members[0], &world.members[1]);
    asking.put(key, body).await.unwrap();
    let extents: Vec<PathBuf> = slow.disks().iter().map(|disk| disk.path().join("extents")).collect();
    extents.iter().for_each(|directory| slow.files.hang(directory));
    // Keep the call waiting until the circuit breaker opens, which takes one second without a response.
    let abandoned = tokio::time::timeout(Duration::from_millis(1500), asking.get(key)).await;
    assert!(abandoned.is_err(), "the read needs the slow node");
    extents.iter().for_each(|directory| slow.files.release(directory));
    world
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_that_needs_a_node_bypasses_its_open_breaker() {
    let world = cluster_with_open_breaker("old", bytes(1, 100_000)).await;
    assert!(world.members[0].get("old").await.unwrap() == bytes(1, 100_000));
    world.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_that_needs_a_node_bypasses_its_open_breaker() {
    let world = cluster_with_open_breaker("old", bytes(1, 100_000)).await;
    world.members[0].put("new", bytes(2, 100_000)).await.unwrap();
    assert!(world.members[1].get("new").await.unwrap() == bytes(2, 100_000));
    world.close().await;
}
