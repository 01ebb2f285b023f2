//! Tests the removal and the erasure of disks and nodes.

use std::cell::Cell;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use cluster::{
    Cluster, ClusterConfig, Discarded, DiskCommand, Doubt, DoubtId, Doubts, Error, NodeCommand, Role, Topology,
};
use env::{Clock, DeferringSpawn, Env, Files, OpenMode, UnixMillis};
use meta::level::HIGHEST;
use placement::{DiskId, Slot};
use tokio::sync::mpsc;

use crate::disks::{in_flight, lose_after};
use crate::machines::{MEMBER, Machines, wait_for_voters, wait_until};
use crate::world::{World, config, config_of, create_bucket, disk_at, has_bucket, path, slots};

/// Returns whether disk 7 has its credentials, and whether it has its shards.
fn remains(world: &World) -> [bool; 2] {
    ["credentials.toml", "extents/roots"].map(|name| world.files.exists(&path(7).join(name)).unwrap())
}

async fn open_with_credentials(world: &World) -> Cluster {
    let node = world.open(7).await;
    world.files.open(&path(7).join("credentials.toml"), OpenMode::CreateNew).unwrap();
    create_bucket(&node, "kept").await.unwrap().unwrap();
    node
}

async fn two_data_nodes_and_a_metadata_node() -> (Machines, [Cluster; 3]) {
    let mut machines = Machines::new(3);
    machines.roles[2] = Role::Metadata;
    let first = machines.found(HIGHEST).await;
    let second = machines.join(&first, 1, HIGHEST).await.unwrap();
    let third = machines.join(&first, 2, HIGHEST).await.unwrap();
    wait_for_voters(&first).await;
    (machines, [first, second, third])
}

async fn drain(world: &World, node: &Cluster, disk: DiskId) {
    node.command_disk(&disk.to_string(), DiskCommand::Drain).await.unwrap();
    wait_until("the drain", async || {
        world.let_rounds_pass().await;
        node.settle(&in_flight(&node.topology())).await.unwrap();
        slots(&node.topology(), |slot| slot.read_sources().any(|holder| holder == disk)) == 0
    })
    .await;
}

/// Drains and removes `disk`. With `Some(doubt)`, the metadata is in doubt from before the removal.
async fn remove(world: &World, node: &Cluster, disk: DiskId, doubt: Option<DoubtId>) {
    drain(world, node, disk).await;
    if let Some(doubt) = doubt {
        Doubts::raise(node, doubt, Doubt { reason: String::new(), holds_collection: true }).await.unwrap();
    }
    node.command_disk(&disk.to_string(), DiskCommand::Remove).await.unwrap();
    world.wait_for(node, |topology| !topology.disks().contains_key(&disk)).await;
    world.let_rounds_pass().await;
}

async fn wait_until_remains(world: &World, expected: [bool; 2]) {
    wait_until("the erasure", async || {
        world.let_rounds_pass().await;
        remains(world) == expected
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_disk_is_erased_unless_the_metadata_is_in_doubt_and_founds_no_store() {
    let world = World::new(52);
    let node = open_with_credentials(&world).await;
    let disk = disk_at(&node.topology(), 7);
    remove(&world, &node, disk, Some(DoubtId(1))).await;
    assert!(node.await_erasure(&disk.to_string()).await.unwrap_err().contains("doubt"));
    assert_eq!(remains(&world), [true, true]);

    Doubts::confirm(&node, &[DoubtId(1)].into()).await.unwrap();
    node.close().await.unwrap();
    let node = world.later().open(7).await;
    wait_until_remains(&world, [false, false]).await;
    node.close().await.unwrap();
    let alone = world.later().later().try_open(&config_of(vec![7])).await;
    assert!(matches!(alone, Err(Error::MetadataMissing { .. })), "{:?}", alone.err());

    let node = world.later().later().later().open(7).await;
    assert_eq!(node.add_disk(1, &path(7), None).await.unwrap(), disk.to_string());
    world.let_rounds_pass().await;
    assert!(remains(&world)[1] && has_bucket(&node, "kept").await);
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_that_was_removed_while_absent_keeps_its_shards_until_they_are_rebuilt() {
    let world = World::new(53);
    let node = open_with_credentials(&world).await;
    let disk = lose_after(&world, &node, DiskCommand::Undrain).await.to_string();
    node.refuse_loss(Discarded::Disk(&disk)).await.unwrap();
    node.command_disk(&disk, DiskCommand::Remove).await.unwrap();
    world.let_rounds_pass().await;
    world.files.reattach(&path(7));
    wait_until_remains(&world, [false, true]).await;
    world.tick(Duration::from_secs(60));
    world.let_rounds_pass().await;
    assert!(node.await_erasure(&disk).await.unwrap_err().contains("shards are kept"));
    assert_eq!(remains(&world), [false, true]);
    node.settle(&in_flight(&node.topology())).await.unwrap();
    wait_until_remains(&world, [false, false]).await;
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_disk_is_erased_after_a_start_that_does_not_name_it() {
    for named_count in [6, 7] {
        let world = World::new(54);
        let node = world.open(named_count).await;
        if named_count == 6 {
            node.add_disk(1, &path(7), None).await.unwrap();
        }
        world.files.open(&path(7).join("credentials.toml"), OpenMode::CreateNew).unwrap();
        remove(&world, &node, disk_at(&node.topology(), 7), Some(DoubtId(1))).await;
        node.close().await.unwrap();
        let node = world.later().open(6).await;
        assert_eq!(remains(&world), [true, true]);
        Doubts::confirm(&node, &[DoubtId(1)].into()).await.unwrap();
        wait_until_remains(&world, [false, false]).await;
        assert_eq!(node.topology().disks().len(), 6);
        node.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_disk_is_erased_and_not_used_when_it_returns_after_another_took_its_path() {
    let world = World::new(55);
    let node = open_with_credentials(&world).await;
    let disk = disk_at(&node.topology(), 7);
    remove(&world, &node, disk, Some(DoubtId(1))).await;
    world.files.rename(&path(7), &path(8)).unwrap();
    node.add_disk(1, &path(7), None).await.unwrap();
    Doubts::confirm(&node, &[DoubtId(1)].into()).await.unwrap();
    node.close().await.unwrap();
    let node = world.later().open(8).await;
    assert!(!node.topology().disks().contains_key(&disk));
    wait_until("the erasure", async || {
        world.let_rounds_pass().await;
        !world.files.exists(&path(8).join("credentials.toml")).unwrap()
    })
    .await;
    assert!(remains(&world)[1], "the new disk is untouched");
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_image_from_before_an_erasure_spares_a_disk_that_was_added_again() {
    let world = World::new(57);
    let node = open_with_credentials(&world).await;
    let disk = disk_at(&node.topology(), 7);
    remove(&world, &node, disk, Some(DoubtId(1))).await;
    node.close().await.unwrap();
    let mut restored = world.later().later();
    restored.files = world.files.image(1);

    let node = world.later().open(6).await;
    node.add_disk(1, &path(7), None).await.unwrap();
    node.close().await.unwrap();
    for ledger in ["witness-a", "witness-b"].map(|name| path(7).join(name)) {
        let file = restored.files.open(&ledger, OpenMode::CreateOrOpen).unwrap();
        file.write_all_at(&[&world.read(&ledger)], 0).unwrap();
    }

    let node = restored.open(6).await;
    Doubts::confirm(&node, &[DoubtId(1)].into()).await.unwrap();
    wait_until("the refusal", async || {
        restored.let_rounds_pass().await;
        !node.await_erasure(&disk.to_string()).await.is_err_and(|reason| reason.contains("doubt"))
    })
    .await;
    assert!(node.await_erasure(&disk.to_string()).await.unwrap_err().contains("used after its removal"));
    assert_eq!(remains(&restored), [true, true]);
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_erasure_of_a_disk_does_not_count_after_another_node_has_used_it() {
    let machines = Machines::new(2);
    let first = machines.found(HIGHEST).await;
    let second = machines.join(&first, 1, HIGHEST).await.unwrap();
    let drain = async |name: &str| {
        first.command_disk(name, DiskCommand::Drain).await.unwrap();
        wait_until("the drain", async || {
            first.settle(&in_flight(&first.topology())).await.unwrap();
            slots(&first.topology(), |slot| slot.read_sources().any(|disk| disk.to_string() == name)) == 0
        })
        .await;
    };
    let remove = async |name: &str| {
        wait_until("the removal", async || {
            first.settle(&in_flight(&first.topology())).await.unwrap();
            first.remove_disk(name).await.is_ok()
        })
        .await;
        first.await_erasure(name).await
    };
    let name = first.add_disk(1, &machines.disk(8), None).await.unwrap();
    drain(&name).await;
    assert_eq!(remove(&name).await, Ok(()));

    Env::real().files.rename(&machines.disk(8), &machines.disk(9)).unwrap();
    assert_eq!(first.add_disk(2, &machines.disk(9), None).await.unwrap(), name);
    // The refused addition runs a round of the first node's monitor.
    first.add_disk(1, &machines.disk(0), None).await.unwrap_err();
    drain(&name).await;
    Doubts::raise(&first, DoubtId(1), Doubt { reason: String::new(), holds_collection: true }).await.unwrap();
    assert!(remove(&name).await.unwrap_err().contains("doubt"));

    Doubts::confirm(&first, &[DoubtId(1)].into()).await.unwrap();
    wait_until("the erasure", async || remove(&name).await.is_ok()).await;
    for node in [second, first] {
        node.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drive_is_not_called_erased_while_it_has_other_files() {
    for other in ["lost+found", ".minio.sys"] {
        let world = World::new(56);
        let node = world.try_open(&ClusterConfig { subdirectory: Some("own"), ..config(6) }).await.unwrap();
        world.files.create_directories(&path(7).join(other)).unwrap();
        let name = node.add_disk(1, &path(7), None).await.unwrap();
        let disk = *node.topology().disks().keys().find(|id| id.to_string() == name).unwrap();
        remove(&world, &node, disk, None).await;
        wait_until("the erasure", async || {
            world.let_rounds_pass().await;
            !world.files.exists(&path(7).join("own/extents/roots")).unwrap()
        })
        .await;
        world.let_rounds_pass().await;
        let outcome = node.await_erasure(&name).await;
        assert_eq!(outcome.as_ref().is_err_and(|it| it.contains("MinIO")), other == ".minio.sys", "{outcome:?}");
        assert!(world.files.exists(&path(7).join(other)).unwrap());
        node.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_removed_node_ends_erases_its_disk_and_never_starts_on_it() {
    let (machines, [first, second, leaving]) = two_data_nodes_and_a_metadata_node().await;
    let has = |name| machines.disk(2).join(name).exists();
    let leaving = machines.restart(leaving, 2, HIGHEST).await;
    assert!(has("node") && has("meta"));
    first.command_node(leaving.node().0, NodeCommand::Remove).await.unwrap();
    let end = tokio::time::timeout(Duration::from_secs(60), leaving.failed()).await.unwrap();
    assert!(matches!(end, Error::Removed { .. }), "{end}");
    leaving.close().await.unwrap();
    assert!(!has("node") && !has("meta"));
    let refusal = machines.start(2, HIGHEST, MEMBER).await.err().unwrap();
    assert!(matches!(refusal, Error::MetadataMissing { .. }), "{refusal}");
    let refusal = machines.join(&first, 2, HIGHEST).await.err().unwrap().to_string();
    assert!(refusal.contains("none has metadata"), "{refusal}");
    second.close().await.unwrap();
    first.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_removed_node_keeps_its_shards_while_the_metadata_is_in_doubt() {
    for holds_collection in [false, true] {
        let (machines, [first, second, leaving]) = two_data_nodes_and_a_metadata_node().await;
        wait_until("stable slots", async || {
            first.settle(&in_flight(&first.topology())).await.unwrap();
            slots(&leaving.topology(), |slot| !matches!(slot, Slot::Stable(_))) == 0
        })
        .await;
        Doubts::raise(&first, DoubtId(1), Doubt { reason: String::new(), holds_collection }).await.unwrap();
        leaving.command_node(leaving.node().0, NodeCommand::Remove).await.unwrap();
        wait_until("the removal", async || leaving.is_removed().await.unwrap()).await;
        leaving.close().await.unwrap();
        let remains = ["node", "extents/roots"].map(|name| machines.disk(2).join(name).exists());
        assert_eq!(remains, [false, holds_collection]);
        second.close().await.unwrap();
        first.close().await.unwrap();
    }
}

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

tokio::task_local! {
    /// The time that the command of a test has spent polling.
    static POLLED: Cell<Duration>;
}

/// A clock on which each poll of a command takes a minute, while the disk monitor waits for its tick.
struct HurriedClock(Arc<dyn Clock>);

impl Clock for HurriedClock {
    fn now(&self) -> UnixMillis {
        self.0.now()
    }

    fn monotonic(&self) -> Duration {
        self.0.monotonic() + POLLED.try_with(Cell::get).unwrap_or_default()
    }

    fn sleep(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let is_poll = span == Duration::from_millis(100)
            && POLLED.try_with(|polled| polled.update(|time| time + Duration::from_mins(1))).is_ok();
        if is_poll { Box::pin(tokio::task::yield_now()) } else { self.0.sleep(span) }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removal_fails_until_the_node_has_released_the_disk() {
    let world = World::new(58);
    let clock = Arc::new(HurriedClock(world.clock.clone()));
    let node = Cluster::open(&Env { clock, ..world.env() }, config(7)).await.unwrap();
    let disk = disk_at(&node.topology(), 7);
    drain(&world, &node, disk).await;
    let remove = async || POLLED.scope(Cell::default(), node.remove_disk(&disk.to_string())).await;
    let removed = remove().await;
    assert!(matches!(removed, Err(Error::NotReleased { .. })), "{removed:?}");
    wait_until("the release", async || {
        world.let_rounds_pass().await;
        remove().await.is_ok()
    })
    .await;
    assert!(!node.topology().disks().contains_key(&disk));
    node.close().await.unwrap();
}
