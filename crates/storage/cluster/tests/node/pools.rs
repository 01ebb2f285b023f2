//! Tests a node with several pools: their tables, disk commands, the health status, and restarts.

use std::collections::BTreeSet;

use cluster::{Cluster, ClusterConfig, DiskCommand, Error, HealthState, Topology};
use meta::command::{ClassChange, DropPool, SealPool, SetClass};
use meta::record::{DiskPool, Medium, StorageClass};
use meta::{Command, Outcome, Refusal, query};
use placement::{DiskId, PoolId, Slot};

use crate::disks::in_flight;
use crate::world::{World, config, disk_at, path, slots};

/// Plans a new pool for `class`, and returns the command that opens it.
async fn plan_class(node: &Cluster, class: StorageClass, profile: &str, disk_kind: Option<&str>) -> Command {
    let view = node.consensus().read().await.unwrap().view;
    let classes = query::classes(view.as_ref()).unwrap();
    let (pool, expected) = (classes.next_pool, classes.classes.get(&class).map(|record| record.pool));
    let former_profiles = expected.map(|pool| node.topology().table_of(pool).unwrap().profile()).into_iter().collect();
    let settings = DiskPool { disk_kind: disk_kind.map(str::to_owned), ..DiskPool::default() };
    let planned =
        node.plan_pool(pool, profile.parse().unwrap(), &settings, &cluster::Assumed::default()).await.unwrap();
    let change =
        ClassChange::Open { pool, medium: Medium::Disks(settings), table: Some(planned.command), former_profiles };
    Command::SetClass(Box::new(SetClass { class, expected, change }))
}

async fn propose(node: &Cluster, command: Command) -> Outcome {
    let outcome = node.consensus().propose(command).await.unwrap();
    node.refresh_topology().unwrap();
    outcome
}

async fn set_standard(node: &Cluster, profile: &str) {
    propose(node, plan_class(node, StorageClass::Standard, profile, None).await).await.unwrap();
}

async fn drop_pool(node: &Cluster, pool: PoolId) {
    propose(node, Command::SealPool(SealPool { pool })).await.unwrap();
    propose(node, Command::DropPool(DropPool { pool })).await.unwrap();
}

/// Returns the pools that have a slot which satisfies `wish`.
fn pools_with(topology: &Topology, wish: impl Fn(Slot) -> bool) -> BTreeSet<u16> {
    topology.tables().filter(|table| table.slots().any(&wish)).map(|table| table.pool().0).collect()
}

/// Drains `disk`, waits until `pools` move slots, and completes the moves.
async fn drain(world: &World, node: &Cluster, disk: DiskId, pools: &[u16]) {
    node.command_disk(&disk.to_string(), DiskCommand::Drain).await.unwrap();
    let is_leaving = |slot| matches!(slot, Slot::Moving { from, .. } if from == disk);
    world.wait_for(node, |topology| pools_with(topology, is_leaving).iter().eq(pools)).await;
    let moves = in_flight(&node.topology());
    assert_eq!(node.settle(&moves).await.unwrap(), moves.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_starts_without_its_first_pool_and_accepts_the_former_profile() {
    let world = World::new(61);
    let with_profile = |profile: &str| ClusterConfig { profile: Some(profile.parse().unwrap()), ..config(3) };
    let node = world.try_open(&with_profile("1+0")).await.unwrap();
    set_standard(&node, "2+1").await;
    let tolerated = |pool| node.pool_tolerance(pool).map(|tolerance| tolerance.reads.is_some());
    assert_eq!(node.health_status().state, HealthState::AtRisk);
    drop_pool(&node, PoolId::FIRST).await;
    assert_eq!((tolerated(PoolId::FIRST), tolerated(PoolId(1))), (None, Some(true)));
    let table = node.topology().standard_table().clone();
    node.close().await.unwrap();

    let refused = world.later().try_open(&with_profile("1+2")).await.err();
    assert!(matches!(refused, Some(Error::ProfileChanged { .. })), "{refused:?}");
    for profile in ["1+0", "2+1"] {
        let node = world.later().try_open(&with_profile(profile)).await.unwrap();
        assert_eq!(node.topology().tables().collect::<Vec<_>>(), [&table]);
        node.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replaced_disk_is_rebuilt_in_closed_and_open_pools() {
    let world = World::new(62);
    let node = world.open(3).await;
    set_standard(&node, "2+1").await;
    let lost = disk_at(&node.topology(), 3);
    world.files.vanish(&path(3));
    world.wait_for(&node, |topology| topology.disk(lost).is_none()).await;
    world.make_directory(3);
    world.wait_for(&node, |topology| slots(topology, |slot| matches!(slot, Slot::Rebuilding(_))) == 2 * 256).await;
    assert_eq!(node.health().slots_in_flight, 2 * 256);
    assert_eq!(node.settle(&in_flight(&node.topology())).await.unwrap(), 2 * 256);
    assert!(node.topology().slots().all(Slot::is_stable));
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_shrinks_once_its_wide_pool_is_dropped() {
    let world = World::new(63);
    let node = world.open(4).await;
    let disk = disk_at(&node.topology(), 4);
    let refused = node.command_disk(&disk.to_string(), DiskCommand::Drain).await;
    assert!(matches!(refused, Err(Error::TooFewLeft { left: 3, .. })), "{refused:?}");
    set_standard(&node, "1+1").await;
    drain(&world, &node, disk, &[1]).await;
    let refused = node.command_disk(&disk.to_string(), DiskCommand::Remove).await;
    assert!(matches!(refused, Err(Error::DiskInUse { slots: 256, .. })), "the closed pool has slots: {refused:?}");
    drop_pool(&node, PoolId::FIRST).await;
    node.command_disk(&disk.to_string(), DiskCommand::Remove).await.unwrap();
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_removal_of_a_disk_fences_all_pools_and_an_earlier_plan_for_a_new_one() {
    let world = World::new(64);
    let node = world.open(7).await;
    set_standard(&node, "2+2").await;
    let disk = disk_at(&node.topology(), 7);
    let with_the_disk = plan_class(&node, StorageClass::StandardIa, "2+1", None).await;
    drain(&world, &node, disk, &[0, 1]).await;
    let before = node.topology();
    node.command_disk(&disk.to_string(), DiskCommand::Remove).await.unwrap();

    let view = node.consensus().read().await.unwrap().view;
    for table in before.tables() {
        for (group, _) in table.groups() {
            let fence = query::group_fence(view.as_ref(), group).unwrap().unwrap();
            assert!(table.version() < fence.accepted_from, "group {group}");
        }
    }
    drop(view);
    assert!(matches!(propose(&node, with_the_disk).await, Err(Refusal::VersionChanged { .. })));
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_that_changes_its_kind_is_drained_from_the_pools_of_that_kind() {
    let world = World::new(65);
    let node = world.open(4).await;
    let disks = [1, 2, 3, 4].map(|number| disk_at(&node.topology(), number));
    for disk in &disks[..3] {
        node.label_disk(&disk.to_string(), "fast").await.unwrap();
    }
    propose(&node, plan_class(&node, StorageClass::OnezoneIa, "1+1", Some("fast")).await).await.unwrap();
    let holders = || disks.map(|disk| node.topology().has_slot_in(PoolId(1), disk));
    assert_eq!(holders(), [true, true, true, false]);

    node.label_disk(&disks[0].to_string(), "slow").await.unwrap();
    world.wait_for(&node, |topology| !in_flight(topology).is_empty()).await;
    let moves = in_flight(&node.topology());
    assert!(moves.iter().all(|seen| seen.group.pool() == PoolId(1) && matches!(seen.slot, Slot::Moving { .. })));
    node.settle(&moves).await.unwrap();
    assert_eq!(holders(), [false, true, true, false]);

    let refused = node.label_disk(&disks[1].to_string(), "slow").await.unwrap_err().to_string();
    assert!(refused.starts_with("erasure code 1+1 needs 2 working disks of kind fast, but only 1 would"), "{refused}");
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_without_slots_is_empty_only_once_its_mirror_is_replaced() {
    let world = World::new(69);
    let node = world.open(4).await;
    let [leaving, others @ ..] = [1, 2, 3, 4].map(|number| disk_at(&node.topology(), number).to_string());
    for disk in others {
        node.label_disk(&disk, "data").await.unwrap();
    }
    propose(&node, plan_class(&node, StorageClass::Standard, "1+2", Some("data")).await).await.unwrap();
    drop_pool(&node, PoolId::FIRST).await;
    let state = async || node.overview().await.unwrap().disks.iter().find(|disk| disk.id == leaving).unwrap().state;

    // The monitor moves no mirror until the clock ticks.
    node.command_disk(&leaving, DiskCommand::Drain).await.unwrap();
    assert_eq!(state().await, "draining");
    let refused = node.command_disk(&leaving, DiskCommand::Remove).await;
    assert!(matches!(refused, Err(Error::MirrorLeft { .. })), "{refused:?}");

    let is_replaced = || node.engine().mirrors().iter().any(|it| it.complete && it.directory.starts_with(path(4)));
    world.wait_for(&node, |_| is_replaced()).await;
    assert_eq!(state().await, "empty");
    node.command_disk(&leaving, DiskCommand::Remove).await.unwrap();
    node.close().await.unwrap();
}
