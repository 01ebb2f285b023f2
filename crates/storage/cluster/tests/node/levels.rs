//! Tests nodes of different releases. A release is emulated by setting the highest feature level that a node supports.

use std::time::Duration;

use cluster::{Cluster, ClusterConfig, Error, Purpose, StoppedNode};
use meta::level::{FIRST, FeatureLevel, HIGHEST};

use crate::machines::{MEMBER, Machines, wait_for_voters, wait_until};
use crate::world::{World, config, create_bucket, has_bucket, path};

/// The feature level of a release that does not exist yet.
const NEXT: FeatureLevel = HIGHEST + 1;

/// How long the test waits to confirm that a node does not become ready.
const GRACE: Duration = Duration::from_secs(3);

fn reaching(highest: FeatureLevel, disks: usize) -> ClusterConfig {
    let mut config = config(disks);
    config.meta.highest_level = highest;
    config
}

fn assert_unreached(refused: cluster::Result<Cluster>, data: FeatureLevel, program: FeatureLevel) {
    let error = refused.err().expect("the program does not reach the level of the data");
    let expected = format!(
        "the data has feature level {data}, but this release supports only up to level {program}: start a later release"
    );
    assert_eq!(error.to_string(), expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_older_program_can_be_put_back_until_the_upgrade_is_finished() {
    let world = World::new(51);
    let node = world.try_open(&reaching(FIRST, 2)).await.unwrap();
    create_bucket(&node, "old").await.unwrap().unwrap();
    assert_eq!(node.upgrade().await.unwrap().level, FIRST);
    node.close().await.unwrap();
    for highest in [HIGHEST, FIRST, NEXT, HIGHEST] {
        let node = world.later().try_open(&reaching(highest, 2)).await.unwrap();
        assert_eq!(node.upgrade().await.unwrap().level, FIRST, "a start raises nothing");
        assert!(has_bucket(&node, "old").await);
        node.close().await.unwrap();
    }

    let node = world.later().try_open(&reaching(HIGHEST, 2)).await.unwrap();
    for _ in 0..2 {
        assert_eq!(node.finish_upgrade().await.unwrap().level, HIGHEST, "an order may be repeated");
    }
    // After an immediate power failure, only the log has the new feature level.
    let cut = world.after_power_cut(1);
    let _ = node.close().await;
    assert_unreached(cut.try_open(&reaching(FIRST, 2)).await, HIGHEST, FIRST);
    let inspected = ClusterConfig { purpose: Purpose::Inspect, ..reaching(FIRST, 2) };
    assert_unreached(cut.later().try_open(&inspected).await, HIGHEST, FIRST);
    let node = cut.later().try_open(&reaching(HIGHEST, 2)).await.unwrap();
    assert!(has_bucket(&node, "old").await);
    node.close().await.unwrap();
    // After the next flush, the root record has the new feature level too.
    assert_unreached(cut.later().try_open(&reaching(FIRST, 2)).await, HIGHEST, FIRST);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_cluster_has_the_highest_level_and_recovery_refuses_what_it_does_not_reach() {
    let world = World::new(52);
    let node = world.try_open(&reaching(NEXT, 1)).await.unwrap();
    assert_eq!(node.upgrade().await.unwrap().level, NEXT);
    node.close().await.unwrap();
    let refused = StoppedNode::open(&world.later().env(), vec![path(1)]).await.err().unwrap();
    assert!(matches!(refused, Error::Meta(meta::Error::Unreached { level: NEXT, highest: HIGHEST })), "{refused:?}");
    world.later().try_open(&reaching(NEXT, 1)).await.unwrap().close().await.unwrap();
}

/// Checks the compatibility rules of `docs/formats/node-calls.md`.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn two_releases_serve_together_until_the_level_rises_and_the_older_one_is_kept_out_afterwards() {
    let machines = Machines::new(4);
    let first = machines.found(FIRST).await;
    let second = machines.join(&first, 1, FIRST).await.unwrap();
    let third = machines.join(&first, 2, HIGHEST).await.unwrap();
    wait_for_voters(&first).await;

    // Both releases serve each other's calls, whichever is the leader.
    for (node, name) in [(&first, "one"), (&second, "two"), (&third, "three")] {
        create_bucket(node, name).await.unwrap().unwrap();
        assert!(has_bucket(&first, name).await && has_bucket(&third, name).await);
    }
    let refused = third.finish_upgrade().await.unwrap_err().to_string();
    let lags = |node| format!("node {node} supports only feature level 1: start it with the new release");
    assert!(refused.contains(&lags(1)) && refused.contains(&lags(2)) && !refused.contains(&lags(3)), "{refused}");

    let first = machines.restart(first, 0, HIGHEST).await;
    // The upgrade cannot finish while a node is down: it may hold data that only the older release has written.
    second.close().await.unwrap();
    let old = machines.disk(9);
    let copied = std::process::Command::new("cp").arg("-a").args([&machines.disk(1), &old]).status().unwrap();
    assert!(copied.success());
    let refused = first.finish_upgrade().await.unwrap_err().to_string();
    assert!(refused.contains("node 2 is not responding: start it, or remove it"), "{refused}");
    let second = machines.start(1, HIGHEST, MEMBER).await.unwrap();
    let finished = second.finish_upgrade().await.unwrap();
    assert_eq!(finished.level, HIGHEST);
    wait_until("the level everywhere", async || {
        [&first, &third].iter().all(|node| node.consensus().newest().view.level() == HIGHEST)
    })
    .await;

    // After the upgrade, the older release cannot open the node's disks. On an old copy of them, it cannot join or
    // disrupt the cluster.
    second.close().await.unwrap();
    assert_unreached(machines.start(1, FIRST, MEMBER).await, HIGHEST, FIRST);
    let term = |node: &Cluster| node.engine().applied().unwrap().term;
    let before = term(&first);
    let lost = tokio::time::timeout(GRACE, machines.start_on(old, 1, FIRST, MEMBER)).await;
    assert!(lost.is_err(), "a node of the older release got ready");
    create_bucket(&first, "later").await.unwrap().unwrap();
    assert_eq!(term(&first), before, "a node of the older release had another leader elected");

    let refused = machines.join(&first, 3, FIRST).await.err().unwrap().to_string();
    let unreached =
        format!("this release does not support the cluster's feature level {HIGHEST}: install a later release");
    assert!(refused.contains(&unreached), "{refused}");
    first.close().await.unwrap();
    third.close().await.unwrap();
}
