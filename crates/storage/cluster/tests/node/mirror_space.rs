//! Tests the choice of mirrors by free space, the space that shards leave to them, and mirrors on added disks.

use cluster::{Cluster, ClusterConfig};
use env::Failure;
use placement::Profile;

use crate::kinds::mirrored;
use crate::world::{World, config, create_bucket, disk_at, has_bucket, path};

const MIB: u64 = 1 << 20;

/// Returns a machine whose disks are file systems with the `sizes`, in MiB.
fn world_of(seed: u64, sizes: &[u64]) -> World {
    let world = World::new(seed);
    for (number, size) in (1..).zip(sizes) {
        world.files.mount(&path(number));
        world.files.set_capacity(&path(number), size * MIB);
    }
    world
}

async fn run_rounds_until(world: &World, holds: impl AsyncFn() -> bool) {
    for _ in 0..100 {
        if holds().await {
            return;
        }
        world.let_rounds_pass().await;
    }
    panic!("the monitor never reached the expected state");
}

async fn reserve(node: &Cluster, number: usize) -> u64 {
    let topology = node.topology();
    topology.disks()[&disk_at(&topology, number)].local().unwrap().usage().await.unwrap().reserve
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_mirrors_go_to_the_most_free_space() {
    let world = world_of(101, &[100, 1000, 100, 500, 500, 500]);
    let node = world.open(6).await;
    assert_eq!(mirrored(&node), [2, 4, 5].map(path));
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shards_leave_half_the_size_of_the_packs_on_the_disks_with_mirrors() {
    let world = world_of(102, &[64; 4]);
    let node = world.open(4).await;
    let usual = reserve(&node, 4).await;
    for number in 0..200_u8 {
        node.set_agreed(&format!("value-{number}"), vec![number; 50_000]).await.unwrap();
    }
    node.engine().flush().await.unwrap();
    assert!(2 * usual < node.engine().space().stored_bytes);
    run_rounds_until(&world, async || reserve(&node, 1).await == node.engine().space().stored_bytes / 2).await;
    assert_eq!(reserve(&node, 4).await, usual);
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mirror_leaves_a_disk_that_another_program_has_filled() {
    let world = world_of(103, &[64; 4]);
    let node = world.open(4).await;
    create_bucket(&node, "before").await.unwrap().unwrap();
    world.files.set_capacity(&path(1), world.files.used(&path(1)));
    run_rounds_until(&world, async || mirrored(&node) == [2, 3, 4].map(path)).await;
    create_bucket(&node, "after").await.unwrap().unwrap();
    node.close().await.unwrap();

    (1..=3).for_each(|number| world.files.vanish(&path(number).join("meta")));
    let node = world.later().open(4).await;
    assert!(has_bucket(&node, "before").await && has_bucket(&node, "after").await);
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_status_does_not_count_a_mirror_that_has_no_space() {
    let world = world_of(104, &[64; 4]);
    let config = ClusterConfig { profile: Some(Profile::new(1, 2).unwrap()), ..config(4) };
    let node = world.try_open(&config).await.unwrap();
    let tolerated_disks = || node.health_status().tolerance.reads.unwrap().disks;
    assert_eq!(tolerated_disks(), 2);
    for full in [1, 4].map(path) {
        world.files.set_capacity(&full, world.files.used(&full));
    }
    node.engine().flush().await.unwrap();
    world.let_rounds_pass().await;
    assert_eq!((mirrored(&node), tolerated_disks()), ([2, 3].map(path).to_vec(), 1));

    world.files.set_capacity(&path(1), 64 * MIB);
    run_rounds_until(&world, async || tolerated_disks() == 2).await;
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_starts_from_its_first_directory_after_the_mirrors_have_moved_to_added_disks() {
    let world = world_of(105, &[64; 4]);
    (2..=4).for_each(|number| world.files.set_solid_state(&path(number)));
    let node = world.open(1).await;
    for number in 2..=4 {
        node.add_disk(1, &path(number), None).await.unwrap();
    }
    run_rounds_until(&world, async || mirrored(&node) == [2, 3, 4].map(path)).await;
    create_bucket(&node, "kept").await.unwrap().unwrap();
    node.close().await.unwrap();

    world.files.vanish(&path(3));
    let node = world.later().open(1).await;
    assert!(has_bucket(&node, "kept").await);
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_that_only_the_mirrors_on_added_disks_have_survive_a_crash() {
    let world = world_of(106, &[64; 3]);
    let node = world.open(1).await;
    for number in 2..=3 {
        node.add_disk(1, &path(number), None).await.unwrap();
    }
    run_rounds_until(&world, async || mirrored(&node) == [1, 2, 3].map(path)).await;
    // The first mirror can neither take the entry nor be marked as retired.
    world.files.fail_path(&path(1).join("meta"), Failure::Io);
    create_bucket(&node, "kept").await.unwrap().unwrap();
    let world = world.after_power_cut(1);
    drop(node.close().await);

    world.files.heal_path(&path(1).join("meta"));
    let node = world.open(1).await;
    assert!(has_bucket(&node, "kept").await);
    node.close().await.unwrap();
}
