//! The fault tolerance counts shards and metadata where they really are, and handoff shards return to their slots.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::{Cluster, DiskCommand, Error, HealthState, LocalMetadata, Losses, Work};
use env::{Env, SimFiles};
use meta::{level, query};
use placement::NodeId;
use store::bucket::NewBucket;

use crate::members::{Member, Settings, World};
use crate::node::{Node, bytes, disk_path};

const OBJECTS: u64 = 30;

async fn start(profile: &'static str, nodes: usize, disks_per_node: usize) -> World {
    let settings = Settings { absence_max: Duration::from_secs(3600), ..Settings::new(profile, Node::config()) };
    World::start(settings, nodes, disks_per_node).await
}

async fn eventually(what: &str, holds: impl AsyncFn() -> bool) {
    let waiting = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    assert!(tokio::time::timeout(Duration::from_secs(60), waiting).await.is_ok(), "{what}");
}

/// Returns the disks and the nodes that may fail, as `admin info` shows them.
async fn tolerated(cluster: &Cluster) -> Option<(usize, usize)> {
    let Losses { disks, nodes, .. } = cluster.overview().await.unwrap().health_status.tolerance.reads?;
    Some((disks, nodes))
}

async fn stoppable(member: &Member, nodes: u64) -> Vec<bool> {
    let mut safe = Vec::new();
    for node in 1..=nodes {
        safe.push(member.maintenance.judge_stop(node).await.unwrap().safe);
    }
    safe
}

/// Writes objects while the disks `lost` are absent, and waits until the disks and their mirrors are back.
async fn write_without(world: &World, lost: &[(usize, usize)], disks_per_node: usize) {
    world.lose(&lost.iter().copied().collect(), disks_per_node).await;
    for seed in 0..OBJECTS {
        world.members[0].put(&seed.to_string(), bytes(seed, 20_000)).await.unwrap();
    }
    world.lose(&BTreeSet::new(), disks_per_node).await;
    eventually("mirrors are missing", async || world.members.iter().all(|it| it.cluster.health().is_mirrored())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_shards_lower_the_tolerance_until_they_are_repaired() {
    let mut world = start("4+2", 3, 2).await;
    let cluster = world.members[0].cluster.clone();
    eventually("the cluster is not healthy", async || tolerated(&cluster).await == Some((2, 1))).await;
    write_without(&world, &[(2, 0)], 2).await;
    assert_eq!(tolerated(&cluster).await, Some((1, 0)));
    let reasons = world.members[0].maintenance.judge_stop(2).await.unwrap().reasons;
    assert!(reasons[0].ends_with("because their shards are waiting for repair"), "{reasons:?}");
    let is_known = |member: &Member| member.store.health_status().tolerance.reads.is_some_and(|it| it.disks == 1);
    eventually("a health check promises too much", async || world.members.iter().all(is_known)).await;

    world.repair().await;
    assert_eq!(tolerated(&cluster).await, Some((2, 1)));
    drop(cluster);
    world.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handoff_shards_count_on_their_disks_until_they_have_returned() {
    let world = start("4+2", 3, 3).await;
    let first = &world.members[0];
    eventually("the cluster is not healthy", async || tolerated(&first.cluster).await == Some((2, 1))).await;
    write_without(&world, &[(2, 0), (2, 1)], 3).await;
    assert_eq!(tolerated(&first.cluster).await, Some((2, 0)));
    assert!(stoppable(first, 2).await.contains(&false));
    let waiting = first.maintenance.heal_report().await.unwrap();
    assert!(0 < waiting.handoff_shards && waiting.queue.is_empty() && !waiting.complete, "{waiting:?}");
    assert!(first.maintenance.fsck().await.unwrap().is_clean());

    let (handoffs, paused) =
        (world.members[2].maintenance.handoffs(), world.members[2].cluster.subscribe_paused_work());
    first.cluster.pause(Work::Repair).await.unwrap();
    eventually("repair is not paused", async || paused.borrow().repair).await;
    assert_eq!(handoffs.run().await.unwrap().repaired_shards, 0);
    first.cluster.resume(Work::Repair).await.unwrap();
    first.cluster.pause(Work::Rebalance).await.unwrap();
    eventually("repair is paused", async || !paused.borrow().repair).await;
    assert_eq!(first.maintenance.handoffs().run().await.unwrap().repaired_shards, 0, "the slots are on another node");
    assert_eq!(handoffs.run().await.unwrap().repaired_shards, waiting.handoff_shards);

    assert_eq!(tolerated(&first.cluster).await, Some((2, 1)));
    assert_eq!(stoppable(first, 3).await, [true; 3]);
    assert_eq!(first.maintenance.heal_report().await.unwrap().handoff_shards, 0);
    world.assert_whole("after the return").await;
    drop(handoffs);
    world.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_check_before_a_stop_counts_handoff_shards_without_their_index() {
    let highest_level = level::HANDOFF_INDEX - 1;
    let settings = Settings { absence_max: Duration::from_secs(3600), ..Settings::new("4+2", Node::config()) };
    let world = World::start(Settings { highest_level, ..settings }, 3, 3).await;
    write_without(&world, &[(2, 0), (2, 1)], 3).await;
    let (cluster, mut safe) = (&world.members[0].cluster, Vec::new());
    for node in 1..=2 {
        safe.push(cluster.judge_stop(node).await.unwrap().safe);
        let without = cluster.health_status_without(NodeId(node)).await.unwrap();
        assert_eq!(safe.last(), Some(&without.tolerance.reads.is_some()), "node {node}");
    }
    assert!(safe.contains(&false));
    world.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_indexes_the_older_handoff_shards() {
    let open = async |files: SimFiles, highest_level| {
        let mut config = Node::cluster_config(7, "4+2");
        (config.meta.highest_level, config.absence_max) = (highest_level, Duration::from_secs(3600));
        Node::open_configured(Env::real(), files, config, Node::config()).await
    };
    let node = open(SimFiles::new(1), level::HANDOFF_INDEX - 1).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    node.lose(&[6]).await;
    for seed in 0..OBJECTS {
        node.put(&seed.to_string(), bytes(seed, 20_000)).await.unwrap();
    }
    node.lose(&[]).await;
    let node = open(node.stop().await, level::HIGHEST).await;
    let sentence = async || node.cluster.overview().await.unwrap().health_status.sentence();
    assert!(sentence().await.contains("shards on handoff disks are not counted"), "{}", sentence().await);

    node.cluster.finish_upgrade().await.unwrap();
    assert!(!query::are_handoffs_indexed(node.cluster.engine().view().as_ref()).unwrap());
    node.maintenance.handoffs().complete_index().await.unwrap();
    assert!(!sentence().await.contains("not counted"));
    assert!(node.maintenance.fsck().await.unwrap().is_clean());
    let indexed = node.maintenance.heal_report().await.unwrap().handoff_shards;
    assert!(0 < indexed);
    assert_eq!(node.maintenance.handoffs().run().await.unwrap().repaired_shards, indexed);
    assert_eq!(node.maintenance.shard_auditor().run().await.unwrap().astray, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_lacks_a_disk_must_not_stop_while_another_voter_is_down() {
    let mut world = start("2+2", 3, 2).await;
    eventually("no node can stop", async || stoppable(&world.members[0], 3).await == [true; 3]).await;
    let position = world.members.iter().rposition(|member| !member.cluster.is_leader()).unwrap();
    let damaged = (position + 1) % 3;
    let node = world.members[damaged].cluster.node().0;
    let would_wait = async |member: &Member| {
        let judged = member.maintenance.judge_stop(node).await;
        judged.is_ok_and(|it| it.reasons.iter().any(|reason| reason.contains("would not start")))
    };
    world.lose(&[(damaged, 1)].into(), 2).await;
    assert!(!would_wait(&world.members[0]).await);
    world.members.remove(position).kill().await;
    eventually("the start is not considered", async || would_wait(&world.members[0]).await).await;
    for member in world.members {
        member.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_does_not_respond_is_not_relied_on_before_it_is_declared_down() {
    let mut world = start("2+2", 3, 2).await;
    eventually("no node can stop", async || stoppable(&world.members[0], 3).await == [true; 3]).await;
    let position = world.members.iter().rposition(|member| !member.cluster.is_leader()).unwrap();
    world.members.remove(position).kill().await;
    let (first, second) = (&world.members[0], world.members[1].cluster.node().0);
    assert!(!first.maintenance.judge_stop(second).await.unwrap().safe);
    let status = first.cluster.overview().await.unwrap().health_status;
    assert!(status.state != HealthState::Healthy && status.is_ready(), "{}", status.sentence());
    assert_eq!(status.tolerance.reads, Some(Losses::default()));
    for member in world.members {
        member.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mirrors_follow_the_parity_from_the_first_start() {
    let files = SimFiles::new(1);
    (0..12).for_each(|disk| files.mount(&disk_path(disk)));
    let node = Node::open(files, 12, "6+6").await;
    let overview = node.cluster.overview().await.unwrap();
    assert_eq!(overview.disks.iter().filter(|disk| disk.has_mirror == Some(true)).count(), 7);
    assert_eq!(tolerated(&node.cluster).await, Some((6, 0)));
    let node = Node::open(node.stop().await, 12, "6+6").await;
    assert_eq!(node.cluster.engine().mirrors().len(), 7, "a restart keeps the mirrors");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_is_removed_through_another_node_only_after_its_own_has_released_it() {
    let world = start("1+1", 2, 4).await;
    let (asked, owner) = (&world.members[0], &world.members[1]);
    eventually("mirrors are missing", async || owner.cluster.health().is_mirrored()).await;
    let (held, topology) = (LocalMetadata::of(&owner.cluster).disks(), owner.cluster.topology());
    let (disk, spare) = (*held.mirrors.first().unwrap(), held.witnesses.difference(&held.mirrors).next().unwrap());
    // The mirror cannot move, because the only other disk has no space for it.
    let spare = topology.disks()[spare].path.clone();
    owner.files.set_capacity(&spare, owner.files.used(&spare));
    drop(topology);
    asked.cluster.command_disk(&disk.to_string(), DiskCommand::Drain).await.unwrap();
    world.settle_on(&world.disk_ids().into_iter().filter(|id| *id != disk).collect()).await;
    let shown = async || {
        let disks = asked.cluster.overview().await.unwrap().disks;
        disks.into_iter().find(|shown| shown.id == disk.to_string()).map(|shown| (shown.state, shown.has_mirror))
    };
    assert_eq!(shown().await, Some(("draining", Some(true))));
    let refused = asked.cluster.remove_disk(&disk.to_string()).await;
    assert!(matches!(refused, Err(Error::MirrorLeft { .. })), "{refused:?}");

    owner.files.set_capacity(&spare, 1 << 40);
    eventually("the disk is never empty", async || shown().await.is_some_and(|(state, _)| state == "empty")).await;
    asked.cluster.remove_disk(&disk.to_string()).await.unwrap();
    assert!(!LocalMetadata::of(&owner.cluster).disks().witnesses.contains(&disk));
    assert_eq!(asked.cluster.remove_disk(&disk.to_string()).await.unwrap(), disk.to_string(), "a repetition");
    world.close().await;
}
