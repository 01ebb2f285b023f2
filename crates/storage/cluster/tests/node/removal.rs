//! Tests the removal of a disk, interleaved with other commands.

use std::sync::Arc;

use cluster::{Cluster, DiskCommand, Error, Topology};
use env::{DeferringSpawn, Env};
use placement::Slot;
use tokio::sync::mpsc;

use crate::disks::in_flight;
use crate::world::{World, config, disk_at, slots};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_that_is_undrained_during_the_check_is_not_removed() {
    let world = World::new(51);
    let node = Cluster::open(&Env { spawn: Arc::new(DeferringSpawn), ..world.env() }, config(7)).await.unwrap();
    let disk = disk_at(&node.topology(), 7);
    let name = disk.to_string();
    let held = |topology: &Topology| slots(topology, |slot| slot.read_sources().any(|holder| holder == disk));
    node.command_disk(&name, DiskCommand::Drain).await.unwrap();
    world.wait_for(&node, |topology| 0 < slots(topology, |slot| matches!(slot, Slot::Moving { .. }))).await;
    node.settle(&in_flight(&node.topology())).await.unwrap();
    assert_eq!(held(&node.topology()), 0);

    let (sender, mut deferred) = mpsc::channel(1);
    // The async block drops the sender of deferred jobs when the removal ends, which closes the channel.
    let removal = async { DeferringSpawn::defer(sender, node.command_disk(&name, DiskCommand::Remove)).await };
    let (removed, ()) = tokio::join!(removal, async {
        let scan_of_manifests = deferred.recv().await.unwrap();
        node.command_disk(&name, DiskCommand::Undrain).await.unwrap();
        scan_of_manifests();
        while let Some(job) = deferred.recv().await {
            job();
        }
    });
    // The removal fails with either error: the controller may or may not have given the undrained disk slots again.
    assert!(matches!(removed, Err(Error::NotDrained { .. } | Error::DiskInUse { .. })), "{removed:?}");
    world.wait_for(&node, |topology| 0 < held(topology)).await;
    node.close().await.unwrap();
}
