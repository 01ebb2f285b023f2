//! The health status for missing disks and nodes correctly predicts which reads and writes succeed.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::{HealthState, HealthStatus, Losses, Topology};
use placement::Slot;

use crate::members::{Settings, World};
use crate::node::{Node, bytes};

const DISKS_PER_NODE: usize = 4;
const OBJECTS: u64 = 40;

/// Sequences of disk failures, as node and directory. Each sequence runs on a new cluster, for twenty sets of missing
/// disks in total. With 8+4 a group has shards on three disks of each node, so a fifth failure makes some objects
/// unreadable. No node loses more than two disks, because it could otherwise lose its metadata.
const LOSSES: [&[(usize, usize)]; 3] = [
    &[(0, 0), (1, 0), (2, 0), (3, 0), (0, 1), (1, 1), (2, 1), (3, 1)],
    &[(1, 2), (1, 3), (2, 2), (2, 3), (3, 2), (3, 3), (0, 2)],
    &[(3, 1), (0, 3), (0, 1), (3, 0), (2, 0)],
];

/// Starts a cluster of four nodes and stores objects in it.
async fn filled() -> World {
    let settings = Settings { absence_max: Duration::from_secs(3600), ..Settings::new("8+4", Node::config()) };
    let world = World::start(settings, 4, DISKS_PER_NODE).await;
    for seed in 0..OBJECTS {
        world.members[0].put(&seed.to_string(), bytes(seed, 20_000)).await.unwrap();
    }
    world
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nightly_the_health_status_says_what_then_happens_to_reads_and_writes() {
    for losses in LOSSES {
        let world = filled().await;
        for count in 1..=losses.len() {
            check(&world, losses[..count].iter().copied().collect()).await;
        }
        for member in world.members {
            member.kill().await;
        }
    }
}

/// Detaches the disks `lost`, and checks that a node's health status matches the actual reads and writes.
async fn check(world: &World, lost: BTreeSet<(usize, usize)>) {
    world.lose(&lost, DISKS_PER_NODE).await;
    let node = lost.len() % world.members.len();
    let health_status = world.members[node].cluster.overview().await.unwrap().health_status;
    let said = format!("without {lost:?}: {}", health_status.sentence());
    // Each lost disk costs one failure. Handoff shards, and nodes with too few disks for their mirrors, cost more.
    let (tolerated, most) = (health_status.tolerance.reads.map(|losses| losses.disks), 4_usize.checked_sub(lost.len()));
    assert!(tolerated <= most && tolerated.is_some() == most.is_some(), "{said}");
    // If only a few placement groups are unreadable, reads may still succeed: the objects may have no stripe in them.
    let (unreadable, groups) = unreadable_groups(&world.members[node].cluster.topology());
    if unreadable == 0 || groups < 4 * unreadable {
        assert_eq!(health_status.tolerance.reads.is_some(), all_readable(world, node).await, "{said}");
    }
    let written = world.members[node].put("new", bytes(1, 20_000)).await;
    assert_eq!(health_status.tolerance.writes.is_some(), written.is_ok(), "{said}: {written:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_may_go_and_says_so_and_the_next_one_is_needed() {
    let mut world = filled().await;
    wait_until(&world, |health_status| health_status.tolerance.reads == Some(Losses { disks: 4, nodes: 1, racks: 0 }))
        .await;
    let judged = world.members[0].maintenance.judge_stop(4).await.unwrap();
    assert!(judged.safe, "{judged:?}");
    let leaving = world.members.pop().unwrap();
    leaving.cluster.announce_stop();
    wait_until(&world, |health_status| health_status.sentence().contains("node 4 has been down")).await;
    let judged = world.members[0].maintenance.judge_stop(3).await.unwrap();
    assert!(!judged.safe, "two nodes of four are too many");
    leaving.kill().await;
    let health_status = world.members[0].store.health_status();
    assert_eq!(
        health_status.tolerance.reads,
        Some(Losses { disks: 1, nodes: 0, racks: 0 }),
        "{}",
        health_status.sentence()
    );
    assert!(all_readable(&world, 0).await);
    world.members[1].put("new", bytes(1, 20_000)).await.unwrap();

    world.members.pop().unwrap().kill().await;
    wait_for(&world, HealthState::Unavailable).await;
    assert!(!all_readable(&world, 0).await);
    for member in world.members {
        member.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nightly_one_rack_may_go_and_no_node_after_it() {
    let settings = Settings { absence_max: Duration::from_secs(3600), ..Settings::new("4+2", Node::config()) };
    let settings = Settings { nodes_per_rack: Some(2), ..settings };
    let mut world = World::start(settings, 6, 2).await;
    for seed in 0..OBJECTS {
        world.members[0].put(&seed.to_string(), bytes(seed, 20_000)).await.unwrap();
    }
    wait_until(&world, |health_status| health_status.tolerance.reads == Some(Losses { disks: 2, nodes: 1, racks: 1 }))
        .await;

    for leaving in world.members.split_off(4) {
        leaving.kill().await;
    }
    let none = Some(Losses { disks: 0, nodes: 0, racks: 0 });
    // Wait for the final health status, because disks may be reported as missing shortly before their node is.
    wait_until(&world, |health_status| {
        health_status.tolerance.reads == none && health_status.sentence().contains("node 5 has been down")
    })
    .await;
    let sentence = world.members[0].store.health_status().sentence();
    assert!(sentence.contains("Does not tolerate the loss of another disk"), "{sentence}");
    assert!(all_readable(&world, 0).await);
    world.members[1].put("new", bytes(1, 20_000)).await.unwrap();
    let judged = world.members[0].maintenance.judge_stop(2).await.unwrap();
    assert!(!judged.safe, "{judged:?}");

    world.members.pop().unwrap().kill().await;
    wait_for(&world, HealthState::Unavailable).await;
    assert!(!all_readable(&world, 0).await);
    for member in world.members {
        member.kill().await;
    }
}

/// Returns the number of placement groups with more unreachable disks than parity shards, and the total number of
/// groups.
fn unreadable_groups(topology: &Topology) -> (usize, usize) {
    let is_lost = |slot: &&Slot| slot.write_target().is_none_or(|disk| !topology.disks()[&disk].is_responsive());
    let groups = topology.standard_table().groups();
    let all = groups.len();
    (groups.filter(|(_, group)| 4 < group.slots.iter().filter(is_lost).count()).count(), all)
}

async fn all_readable(world: &World, node: usize) -> bool {
    for seed in 0..OBJECTS {
        match world.members[node].get(&seed.to_string()).await {
            Ok(read) => assert!(read == bytes(seed, 20_000), "object {seed}"),
            Err(_) => return false,
        }
    }
    true
}

async fn wait_for(world: &World, state: HealthState) {
    wait_until(world, |health_status| health_status.state == state).await;
}

async fn wait_until(world: &World, is_expected: impl Fn(&HealthStatus) -> bool) {
    let reached = async {
        while !is_expected(&world.members[0].store.health_status()) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let reached = tokio::time::timeout(Duration::from_secs(60), reached).await;
    assert!(reached.is_ok(), "it stays so: {:?}", world.members[0].store.health_status());
}
