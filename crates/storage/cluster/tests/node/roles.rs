//! Tests the roles `metadata` and `storage` (decision 0121).

use std::fs;
use std::path::Path;
use std::time::Duration;

use cluster::{Cluster, DiskCommand, Doubt, DoubtId, Doubts, Entry, Error, NodeCommand, Role, StoppedNode};
use env::Env;
use meta::level::{FeatureLevel, HIGHEST, REUSE_MARKS, ROLES};
use meta::query::{self, GroupSelection, LayoutState, LookUpLayouts};
use meta::record::WriteId;

use crate::disks::in_flight;
use crate::machines::{MEMBER, Machines, wait_for_voters, wait_until};
use crate::world::{create_bucket, has_bucket};

fn machines(roles: &[Role]) -> Machines {
    let mut machines = Machines::new(roles.len());
    machines.roles = roles.to_vec();
    machines
}

fn has_slots(node: &Cluster, owner: &Cluster) -> bool {
    let topology = node.topology();
    let mut targets = topology.slots().filter_map(|slot| slot.write_target());
    targets.any(|disk| topology.disks()[&disk].node == owner.node())
}

#[expect(clippy::disallowed_methods, reason = "the operator handles real directories")]
fn copy_directory(source: &Path, target: &Path) {
    fs::create_dir(target).unwrap();
    for entry in fs::read_dir(source).unwrap().map(Result::unwrap) {
        if entry.path().is_dir() {
            copy_directory(&entry.path(), &target.join(entry.file_name()));
        } else {
            fs::copy(entry.path(), target.join(entry.file_name())).unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_metadata_node_votes_and_gets_no_slots() {
    let machines = machines(&[Role::All, Role::Metadata, Role::All]);
    let first = machines.found(HIGHEST).await;
    let witness = machines.join(&first, 1, HIGHEST).await.unwrap();
    let third = machines.join(&first, 2, HIGHEST).await.unwrap();
    wait_for_voters(&first).await;
    wait_until("the second data node has slots", async || has_slots(&first, &third)).await;
    assert!(!has_slots(&first, &witness));
    first.close().await.unwrap();
    wait_until("the others commit", async || create_bucket(&third, "later").await.is_ok()).await;
    assert!(has_bucket(&witness, "later").await);
    witness.close().await.unwrap();
    third.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_start_with_another_role_is_refused() {
    let mut machines = machines(&[Role::All, Role::Metadata]);
    let first = machines.found(HIGHEST).await;
    let witness = machines.join(&first, 1, HIGHEST).await.unwrap();
    witness.close().await.unwrap();
    machines.roles[1] = Role::All;
    let refused = machines.start(1, HIGHEST, MEMBER).await.err().unwrap();
    assert!(matches!(refused, Error::RoleChanged { existing: Role::Metadata, wanted: Role::All, .. }), "{refused}");
    machines.roles[1] = Role::Metadata;
    machines.start(1, HIGHEST, MEMBER).await.unwrap().close().await.unwrap();
    first.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_role_needs_its_feature_level() {
    let machines = machines(&[Role::All, Role::Metadata]);
    let first = machines.found(ROLES - 1).await;
    let first = machines.restart(first, 0, HIGHEST).await;
    let refused = machines.join(&first, 1, HIGHEST).await.err().unwrap();
    assert!(refused.to_string().contains("upgrade finish"), "{refused}");
    assert_eq!(first.overview().await.unwrap().nodes.len(), 1);
    first.finish_upgrade().await.unwrap();
    machines.join(&first, 1, HIGHEST).await.unwrap().close().await.unwrap();
    first.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_metadata_node_creates_a_cluster_for_later_data_nodes() {
    let machines = machines(&[Role::Metadata, Role::All, Role::All]);
    let first = machines.start(0, HIGHEST, Entry::Init).await.unwrap();
    let second = machines.join(&first, 1, HIGHEST).await.unwrap();
    let third = machines.join(&first, 2, HIGHEST).await.unwrap();
    wait_until("the data nodes have slots", async || has_slots(&first, &second) && has_slots(&first, &third)).await;
    assert!(!has_slots(&first, &first));
    for node in [third, second, first] {
        node.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn metadata_nodes_start_before_any_node_has_shards() {
    let machines = machines(&[Role::Metadata, Role::Metadata]);
    let first = machines.start(0, HIGHEST, Entry::Init).await.unwrap();
    machines.join(&first, 1, HIGHEST).await.unwrap().close().await.unwrap();
    first.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_storage_node_has_slots_and_only_the_state_of_the_cluster() {
    let mut machines = machines(&[Role::All, Role::Storage]);
    let first = machines.found(HIGHEST).await;
    let storage = machines.join(&first, 1, HIGHEST).await.unwrap();
    wait_until("the storage node has slots", async || has_slots(&storage, &storage)).await;
    create_bucket(&first, "bucket").await.unwrap().unwrap();
    let view = storage.consensus().read().await.unwrap().view;
    assert!(query::bucket(view.as_ref(), "bucket").is_err() && query::write_record(view.as_ref(), WriteId(1)).is_err());
    let found = storage.remote_queries().unwrap().ask(&LookUpLayouts(vec![WriteId(1)]), &GroupSelection::all()).await;
    assert!(matches!(found.unwrap()[&WriteId(1)], LayoutState::Absent { .. }));
    let overview = first.overview().await.unwrap();
    assert_eq!(Vec::from_iter(overview.nodes.iter().map(|node| node.votes)), [true, false]);
    assert!(overview.health_status.sentence().contains("1 metadata node"));

    first.close().await.unwrap();
    let lookup = LookUpLayouts(vec![WriteId(1)]);
    assert!(storage.remote_queries().unwrap().ask(&lookup, &GroupSelection::all()).await.is_err());
    storage.close().await.unwrap();
    let refused = StoppedNode::open(&Env::real(), vec![machines.disk(1)]).await.err().unwrap();
    assert!(matches!(refused, Error::NoMetadata { .. }), "{refused}");
    machines.roles = vec![Role::Storage, Role::All];
    for machine in 0..2 {
        let refused = machines.start(machine, HIGHEST, MEMBER).await.err().unwrap();
        assert!(matches!(refused, Error::RoleChanged { .. }), "{refused}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_storage_node_cannot_create_a_cluster() {
    let machines = machines(&[Role::Storage]);
    assert!(matches!(machines.start(0, HIGHEST, Entry::Init).await.err(), Some(Error::StorageFirst)));
    assert!(!machines.disk(0).exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_storage_node_follows_the_take_over_of_a_sole_voter() {
    let machines = machines(&[Role::All, Role::Storage]);
    let first = machines.found(HIGHEST).await;
    let storage = machines.join(&first, 1, HIGHEST).await.unwrap();
    first.close().await.unwrap();
    StoppedNode::take_over(&Env::real(), vec![machines.disk(0)], None).await.unwrap();
    let first = machines.start(0, HIGHEST, MEMBER).await.unwrap();
    assert!(storage.consensus().read().await.is_err());
    storage.writable_again().await;
    let storage = machines.restart(storage, 1, HIGHEST).await;
    storage.consensus().read().await.unwrap();
    storage.close().await.unwrap();
    first.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[expect(clippy::disallowed_methods, reason = "the operator handles real directories")]
async fn a_returning_disk_that_has_seen_later_metadata_raises_a_doubt() {
    let machines = machines(&[Role::All, Role::Storage]);
    let (late, aside) = (machines.disk(2), machines.disk(2).with_extension("aside"));
    let start_storage =
        async |entry| machines.start_on_all(vec![machines.disk(1), late.clone()], 1, HIGHEST, entry).await;
    let restored = [0, 1].map(|number| (machines.disk(number), machines.disk(number).with_extension("image")));
    let first = machines.found(HIGHEST).await;
    let token = first.create_join_token(Duration::from_secs(600)).await.unwrap();
    let joining = Entry::Join { seeds: vec![machines.addresses[0].clone()], token };
    start_storage(joining).await.unwrap().close().await.unwrap();
    first.close().await.unwrap();
    for (disk, image) in &restored {
        copy_directory(disk, image);
    }
    // Each start raises the counter of the storage node.
    let first = machines.start(0, HIGHEST, MEMBER).await.unwrap();
    for _ in 0..4 {
        start_storage(MEMBER).await.unwrap().close().await.unwrap();
    }
    first.close().await.unwrap();
    for (disk, image) in &restored {
        fs::remove_dir_all(disk).unwrap();
        fs::rename(image, disk).unwrap();
    }
    // A file in place of the directory keeps the node from admitting an empty replacement.
    fs::rename(&late, &aside).unwrap();
    fs::write(&late, "").unwrap();
    let first = machines.start(0, HIGHEST, MEMBER).await.unwrap();
    let storage = start_storage(MEMBER).await.unwrap();
    let is_held = async || Doubts::current(&first).await.unwrap().holds_collection();
    assert!(!is_held().await);

    fs::remove_file(&late).unwrap();
    fs::rename(&aside, &late).unwrap();
    wait_until("the storage node to stop using the metadata", async || storage.consensus().read().await.is_err()).await;
    assert!(is_held().await);
    storage.close().await.unwrap();
    first.close().await.unwrap();
}

async fn drain_and_remove(node: &Cluster, disk: &str) {
    node.command_disk(disk, DiskCommand::Drain).await.unwrap();
    wait_until("the removal", async || {
        node.settle(&in_flight(&node.topology())).await.unwrap();
        node.remove_disk(disk).await.is_ok()
    })
    .await;
}

/// Removes a disk of a storage node at `level` and adds it to the node `taker`. Then restores all other disks from
/// images that precede the addition. Returns the disk's ID, and the node with metadata.
#[expect(clippy::disallowed_methods, reason = "the operator handles real directories")]
async fn restore_before_second_use(machines: &Machines, level: FeatureLevel, taker: u64) -> (String, Cluster) {
    let first = machines.found(level).await;
    let storage = machines.join(&first, 1, level).await.unwrap();
    let disk = first.add_disk(2, &machines.disk(2), None).await.unwrap();
    // This doubt postpones the erasure.
    Doubts::raise(&first, DoubtId(1), Doubt { reason: String::new(), holds_collection: true }).await.unwrap();
    drain_and_remove(&first, &disk).await;
    storage.close().await.unwrap();
    first.close().await.unwrap();
    let restored = [0, 1].map(|number| (machines.disk(number), machines.disk(number).with_extension("image")));
    restored.iter().for_each(|(disk, image)| copy_directory(disk, image));

    let first = machines.start(0, level, MEMBER).await.unwrap();
    let storage = machines.start(1, level, MEMBER).await.unwrap();
    assert_eq!(first.add_disk(taker, &machines.disk(2), None).await.unwrap(), disk);
    storage.close().await.unwrap();
    first.close().await.unwrap();
    for (disk, image) in &restored {
        fs::remove_dir_all(disk).unwrap();
        fs::rename(image, disk).unwrap();
    }

    let first = machines.start(0, HIGHEST, MEMBER).await.unwrap();
    Doubts::confirm(&first, &[DoubtId(1)].into()).await.unwrap();
    (disk, first)
}

/// Checks that the storage node erases the keys of `disk`, and its shards only after another addition and removal.
async fn check_spared(machines: &Machines, first: Cluster, disk: &str) {
    let mut storage = machines.start(1, HIGHEST, MEMBER).await.unwrap();
    // Each start raises the counter of the storage node, until it has passed that of the disk.
    for _ in 0..3 {
        assert!(storage.await_erasure(disk).await.unwrap_err().contains("used after its removal"));
        assert!(machines.disk(2).join("extents/roots").exists() && !machines.disk(2).join("node").exists());
        storage = machines.restart(storage, 1, HIGHEST).await;
    }
    assert_eq!(first.add_disk(2, &machines.disk(2), None).await.unwrap(), disk);
    drain_and_remove(&first, disk).await;
    wait_until("the erasure", async || storage.await_erasure(disk).await.is_ok()).await;
    storage.close().await.unwrap();
    first.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn images_from_before_an_erasure_spare_a_disk_that_a_storage_node_has_added_again() {
    let machines = machines(&[Role::All, Role::Storage]);
    let (disk, first) = restore_before_second_use(&machines, HIGHEST, 2).await;
    check_spared(&machines, first, &disk).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[expect(clippy::disallowed_methods, reason = "the operator handles real directories")]
async fn images_spare_a_disk_that_an_earlier_release_has_added_again() {
    let machines = machines(&[Role::All, Role::Storage]);
    let (disk, first) = restore_before_second_use(&machines, REUSE_MARKS - 1, 2).await;
    fs::remove_file(machines.disk(2).join("added-again")).unwrap();
    check_spared(&machines, first, &disk).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn images_spare_everything_on_a_disk_that_another_node_has_added() {
    let machines = machines(&[Role::All, Role::Storage]);
    let (disk, first) = restore_before_second_use(&machines, HIGHEST, 1).await;
    let storage = machines.start(1, HIGHEST, MEMBER).await.unwrap();
    assert!(storage.await_erasure(&disk).await.unwrap_err().contains("may have data that this store lacks"));
    assert!(machines.disk(2).join("extents/roots").exists() && machines.disk(2).join("node").exists());
    storage.close().await.unwrap();
    first.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_erasure_below_the_level_of_marks_is_still_reported_after_a_restart() {
    let (machines, level) = (machines(&[Role::All, Role::Storage]), REUSE_MARKS - 1);
    let first = machines.found(level).await;
    let storage = machines.join(&first, 1, level).await.unwrap();
    let disk = first.add_disk(2, &machines.disk(2), None).await.unwrap();
    drain_and_remove(&first, &disk).await;
    wait_until("the erasure", async || storage.await_erasure(&disk).await.is_ok()).await;
    storage.close().await.unwrap();
    let storage = machines.start_on_all(vec![machines.disk(1), machines.disk(2)], 1, level, MEMBER).await.unwrap();
    assert_eq!(storage.await_erasure(&disk).await, Ok(()));
    storage.close().await.unwrap();
    first.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_storage_node_erases_a_disk_after_a_restart() {
    let machines = machines(&[Role::All, Role::Storage]);
    let first = machines.found(HIGHEST).await;
    let storage = machines.join(&first, 1, HIGHEST).await.unwrap();
    let disk = first.add_disk(2, &machines.disk(2), None).await.unwrap();
    // This doubt postpones the erasure.
    Doubts::raise(&first, DoubtId(1), Doubt { reason: String::new(), holds_collection: true }).await.unwrap();
    drain_and_remove(&first, &disk).await;
    storage.close().await.unwrap();
    Doubts::confirm(&first, &[DoubtId(1)].into()).await.unwrap();
    let storage = machines.start(1, HIGHEST, MEMBER).await.unwrap();
    wait_until("the erasure", async || storage.await_erasure(&disk).await.is_ok()).await;
    assert!(!machines.disk(2).join("extents/roots").exists());
    storage.close().await.unwrap();
    first.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_metadata_node_stays_for_the_storage_nodes_until_three_others_have_caught_up() {
    let machines = machines(&[Role::All, Role::Storage, Role::Metadata, Role::Metadata, Role::Metadata]);
    let first = machines.found(HIGHEST).await;
    let mut others = Vec::new();
    for machine in 1..4 {
        others.push(machines.join(&first, machine, HIGHEST).await.unwrap());
    }
    let leaving = others[1].node().0;
    let refused = first.command_node(leaving, NodeCommand::Remove).await.unwrap_err();
    assert!(matches!(refused, Error::TooFewMetadataNodes { .. }), "{refused}");
    others.push(machines.join(&first, 4, HIGHEST).await.unwrap());
    let (stopped, view) = (others.pop().unwrap(), async || first.overview().await.unwrap().nodes);
    let id = stopped.node();
    wait_until("the last node has reported", async || first.mirrors().reports().contains_key(&id)).await;
    stopped.announce_stop();
    wait_until("it is down", async || view().await.iter().any(|node| node.id == id.0 && node.state == "down")).await;
    let refused = first.command_node(leaving, NodeCommand::Remove).await.unwrap_err();
    assert!(matches!(refused, Error::TooFewMetadataNodes { .. }), "{refused}");
    others.push(machines.restart(stopped, 4, HIGHEST).await);
    wait_until("the node may leave", async || first.command_node(leaving, NodeCommand::Remove).await.is_ok()).await;
    for node in others.into_iter().chain([first]) {
        node.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_node_that_returns_with_empty_directories_needs_its_former_role() {
    let mut machines = machines(&[Role::All, Role::Metadata]);
    let first = machines.found(HIGHEST).await;
    machines.join(&first, 1, HIGHEST).await.unwrap().close().await.unwrap();
    fs::remove_dir_all(machines.disk(1)).unwrap();
    // The first call finds the connections to the former process broken.
    first.overview().await.unwrap();
    machines.roles[1] = Role::All;
    let refused = machines.join(&first, 1, HIGHEST).await.err().unwrap();
    assert!(refused.to_string().contains("--role metadata"), "{refused}");
    first.close().await.unwrap();
}
