//! Tests the detection and labelling of disk kinds, and the choice of disks for metadata mirrors.

use std::path::PathBuf;

use cluster::{Cluster, Error};
use disk::Tuning;
use meta::level::{CLASSES, HIGHEST};

use crate::machines::{Machines, wait_until};
use crate::world::{World, config, create_bucket, disk_at, has_bucket, path};

fn kind(node: &Cluster, number: usize) -> Option<String> {
    node.refresh_topology().unwrap();
    let topology = node.topology();
    topology.disk_kind(disk_at(&topology, number)).map(str::to_owned)
}

/// Returns the sorted storage directories of the complete mirrors.
pub(crate) fn mirrored(node: &Cluster) -> Vec<PathBuf> {
    let complete = node.engine().mirrors().into_iter().filter(|mirror| mirror.in_service && mirror.complete);
    let mut disks: Vec<PathBuf> = complete.map(|mirror| mirror.directory.parent().unwrap().to_path_buf()).collect();
    disks.sort();
    disks
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_kind_is_detected_once_and_a_label_outlasts_restarts_and_replacements() {
    let world = World::new(91);
    world.files.set_rotational(&path(1));
    world.files.set_solid_state(&path(2));
    world.files.set_solid_state(&path(4));
    let node = world.open(3).await;
    assert_eq!([1, 2, 3].map(|number| kind(&node, number)), [Some("hdd".into()), Some("ssd".into()), None]);
    node.add_disk(1, &path(4), Some("archive")).await.unwrap();
    let second = disk_at(&node.topology(), 2).to_string();
    node.label_disk(&second[..8], "nvme").await.unwrap();
    assert!(matches!(node.label_disk(&second, "any").await, Err(Error::InvalidDiskKind { .. })));
    assert!(matches!(node.add_disk(1, &path(5), Some("Fast")).await, Err(Error::InvalidDiskKind { .. })));
    node.close().await.unwrap();

    world.files.vanish(&path(2));
    world.make_directory(2);
    let node = world.later().open(3).await;
    assert_ne!(disk_at(&node.topology(), 2).to_string(), second);
    assert_eq!([2, 4].map(|number| kind(&node, number)), [Some("nvme".into()), Some("archive".into())]);
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_label_changes_the_tuning_of_a_running_disk() {
    let world = World::new(90);
    world.files.set_rotational(&path(1));
    let node = world.open(1).await;
    let disk = node.topology().local_disks().next().unwrap().clone();
    assert_eq!(disk.tuning(), Tuning::HardDisk);
    node.label_disk(&disk_at(&node.topology(), 1).to_string(), "ssd").await.unwrap();
    world.wait_for(&node, |_| disk.tuning() == Tuning::Concurrent).await;
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kinds_are_recorded_only_after_the_upgrade() {
    let world = World::new(92);
    world.files.set_rotational(&path(1));
    let mut older = config(1);
    older.meta.highest_level = CLASSES - 1;
    world.try_open(&older).await.unwrap().close().await.unwrap();

    let node = world.later().open(1).await;
    world.let_rounds_pass().await;
    let disk = disk_at(&node.topology(), 1);
    assert_eq!(kind(&node, 1), None);
    assert!(node.label_disk(&disk.to_string(), "ssd").await.unwrap_err().needs_finished_upgrade());
    assert!(node.add_disk(1, &path(2), Some("ssd")).await.unwrap_err().needs_finished_upgrade());
    node.finish_upgrade().await.unwrap();
    world.wait_for(&node, |topology| topology.disk_kind(disk) == Some("hdd")).await;
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mirrors_grow_with_the_disks_and_move_to_ssds_on_separate_devices() {
    let world = World::new(93);
    (1..=6).for_each(|number| world.files.mount(&path(number)));
    (4..=6).for_each(|number| world.files.set_solid_state(&path(number)));
    let node = world.open(1).await;
    create_bucket(&node, "kept").await.unwrap().unwrap();
    for number in 2..=3 {
        node.add_disk(1, &path(number), None).await.unwrap();
    }
    world.wait_until(|| node.mirrors().is_complete()).await;
    assert_eq!(mirrored(&node), [1, 2, 3].map(path));
    for number in 4..=6 {
        node.add_disk(1, &path(number), None).await.unwrap();
    }
    world.wait_until(|| mirrored(&node) == [4, 5, 6].map(path)).await;
    node.close().await.unwrap();

    (1..=5).for_each(|number| world.files.vanish(&path(number).join("meta")));
    let node = world.later().open(6).await;
    assert!(has_bucket(&node, "kept").await);
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_disk_of_another_node_is_added_with_its_kind() {
    let machines = Machines::new(2);
    let first = machines.found(HIGHEST).await;
    let second = machines.join(&first, 1, HIGHEST).await.unwrap();
    let added = first.add_disk(second.node().0, &machines.disk(7), Some("cold")).await.unwrap();
    for node in [&first, &second] {
        wait_until("the kind is published", async || {
            let topology = node.topology();
            topology.disks().keys().any(|id| id.to_string() == added && topology.disk_kind(*id) == Some("cold"))
        })
        .await;
    }
    second.close().await.unwrap();
    first.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mirror_on_a_hard_disk_is_reported_once_it_outgrows_memory() {
    for (kind, memory, expected) in [("hdd", 1, true), ("hdd", 1 << 30, false), ("ssd", 1, false)] {
        let world = World::new(97);
        let mut config = config(1);
        config.cached_metadata_bytes_max = memory;
        let node = world.try_open(&config).await.unwrap();
        node.label_disk(&disk_at(&node.topology(), 1).to_string(), kind).await.unwrap();
        node.engine().flush().await.unwrap();
        world.let_rounds_pass().await;
        assert_eq!(node.mirrors().reports()[&node.node()].is_seek_bound, expected, "{kind}, {memory} bytes");
        node.close().await.unwrap();
    }
}
