//! Starts that must not create or serve a second store.

use std::path::{Path, PathBuf};

use cluster::{
    Cluster, ClusterConfig, ClusterSecret, Discovery, Entry, Error, NodeConfig, Role, SecondStore, StoreRecord,
};
use env::{Env, Files};
use meta::level::HIGHEST;

use crate::machines::{MEMBER, Machines, wait_until};
use crate::world::{World, config_of, create_bucket, has_bucket, path};

fn recorded(world: &World, numbers: &[usize]) -> ClusterConfig {
    let config = config_of(numbers.to_vec());
    ClusterConfig { record: Some(StoreRecord::new(&world.files, Path::new("/state"), &config.disks)), ..config }
}

fn refusal(opened: cluster::Result<Cluster>) -> SecondStore {
    match opened.err() {
        Some(Error::SecondStore(refusal)) => refusal,
        other => panic!("the start ended with {other:?}"),
    }
}

/// Returns the settings of `machine`, with its record, and with the cluster secret if machines are `listed`.
fn listing(machines: &Machines, machine: usize, listed: &[usize]) -> ClusterConfig {
    let mut config = ClusterConfig::new(vec![machines.disk(machine)]);
    let state = machines.disk(machine).with_extension("state");
    config.record = Some(StoreRecord::new(Env::real().files.as_ref(), &state, &config.disks));
    (config.meta.log_segment_bytes, config.extent_size_max) = (1 << 20, 1 << 20);
    let listed = Vec::from_iter(listed.iter().map(|machine| machines.addresses[*machine].clone()));
    config.node = (!listed.is_empty()).then(|| NodeConfig {
        address: machines.addresses[machine].clone(),
        rack: String::new(),
        role: Role::All,
        entry: Entry::Member { seeds: listed.clone() },
        discovery: Some(Discovery { secret: ClusterSecret::new("a secret of tests"), listed, metadata_count: 0 }),
    });
    config
}

async fn open(config: ClusterConfig) -> cluster::Result<Cluster> {
    Cluster::open(&Env::real(), config).await
}

async fn open_both(machines: &Machines) -> [Cluster; 2] {
    let (first, second) = tokio::join!(open(listing(machines, 0, &[0, 1])), open(listing(machines, 1, &[0, 1])));
    [first.unwrap(), second.unwrap()]
}

async fn make_used_store(machines: &Machines, machine: usize) {
    let single = open(listing(machines, machine, &[])).await.unwrap();
    create_bucket(&single, "own").await.unwrap().unwrap();
    single.close().await.unwrap();
}

fn move_away(directory: &Path) -> PathBuf {
    let away = directory.with_extension("away");
    Env::real().files.rename(directory, &away).unwrap();
    away
}

#[tokio::test]
async fn a_deleted_store_gives_way_only_to_one_on_another_port() {
    let world = World::new(1);
    let serving = |port| {
        let config = recorded(&world, &[1]);
        ClusterConfig { record: config.record.clone().map(|record| record.serving(port)), ..config }
    };
    world.try_open(&serving(9000)).await.unwrap().close().await.unwrap();
    world.files.vanish(&path(1));
    assert!(matches!(refusal(world.later().try_open(&serving(9000)).await), SecondStore::Remembered { .. }));
    world.files.create_directories(&path(1)).unwrap();
    assert!(matches!(refusal(world.later().try_open(&serving(9100)).await), SecondStore::Remembered { .. }));
    world.files.vanish(&path(1));
    assert!(world.later().try_open(&serving(9100)).await.unwrap().is_new());
}

#[tokio::test]
async fn empty_directories_that_had_a_store_get_a_new_one_only_on_purpose() {
    let world = World::new(1);
    world.try_open(&recorded(&world, &[1, 2])).await.unwrap().close().await.unwrap();
    [1, 2].iter().for_each(|number| world.files.vanish(&path(*number)));
    for numbers in [&[2, 1][..], &[2], &[1, 2, 3]] {
        let refused = refusal(world.later().try_open(&recorded(&world, numbers)).await);
        assert!(matches!(&refused, SecondStore::Remembered { disks, .. } if disks.len() == 2), "{refused}");
        assert!(!world.files.exists(&path(2)).unwrap());
    }
    let SecondStore::Remembered { records, .. } = refusal(world.try_open(&recorded(&world, &[1, 2])).await) else {
        panic!("the disks were not mounted");
    };
    records.iter().for_each(|record| world.files.remove(record).unwrap());
    assert!(world.later().try_open(&recorded(&world, &[1, 2])).await.unwrap().is_new());
}

#[tokio::test]
async fn an_unmounted_disk_stops_a_join_and_a_store_below_its_mount_point() {
    let world = World::new(1);
    let mut config = ClusterConfig { disks: vec![path(1).join("data")], ..config_of(Vec::new()) };
    let unrecorded = config.clone();
    config.record = Some(StoreRecord::new(&world.files, Path::new("/state"), &config.disks));
    world.files.mount(&path(1));
    world.try_open(&config).await.unwrap().close().await.unwrap();
    world.files.unmount(&path(1));
    let joining = ClusterConfig { node: listing(&Machines::new(1), 0, &[0]).node, ..config.clone() };
    assert!(matches!(refusal(world.later().try_open(&joining).await), SecondStore::Unmounted { .. }));
    world.later().try_open(&unrecorded).await.unwrap().close().await.unwrap();
    assert!(matches!(refusal(world.later().try_open(&config).await), SecondStore::Unmounted { .. }));
}

#[tokio::test]
async fn the_same_settings_find_the_added_disks_after_the_named_one_is_lost() {
    let world = World::new(1);
    let node = world.try_open(&recorded(&world, &[1])).await.unwrap();
    create_bucket(&node, "kept").await.unwrap().unwrap();
    for number in [2, 3] {
        node.add_disk(1, &path(number), None).await.unwrap();
    }
    world.wait_for(&node, |_| node.health().is_mirrored()).await;
    node.close().await.unwrap();
    world.files.vanish(&path(1));
    let node = world.later().try_open(&recorded(&world, &[1])).await.unwrap();
    assert!(has_bucket(&node, "kept").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_used_store_becomes_the_cluster_only_as_the_first_machine() {
    let machines = Machines::new(3);
    make_used_store(&machines, 0).await;
    open(listing(&machines, 1, &[])).await.unwrap().close().await.unwrap();
    make_used_store(&machines, 2).await;
    let [_first, second] = open_both(&machines).await;
    assert!(has_bucket(&second, "own").await);
    let names = Env::real().files.list(&machines.disk(1)).unwrap();
    assert_eq!(names.iter().filter(|name| name.starts_with("unused-store-")).count(), 1, "{names:?}");

    assert!(matches!(refusal(open(listing(&machines, 2, &[0, 1, 2])).await), SecondStore::OwnStore { .. }));
    let own = machines.start(2, HIGHEST, Entry::Init).await;
    assert!(matches!(own.err(), Some(Error::ProfileChanged { .. })), "the store is still there, with its code 1+0");
    assert!(matches!(refusal(open(listing(&machines, 2, &[0, 1, 2])).await), SecondStore::OwnStore { .. }));
}

/// Returns the settings of `machine` with an address, and without `--join`.
fn addressed(machines: &Machines, machine: usize) -> ClusterConfig {
    let mut config = listing(machines, machine, &[machine]);
    config.node = config.node.map(|node| NodeConfig { entry: MEMBER, discovery: None, ..node });
    config
}

/// Makes the store of `machine` a cluster of one node.
async fn make_founder(machines: &Machines, machine: usize) {
    open(listing(machines, machine, &[])).await.unwrap().close().await.unwrap();
    open(addressed(machines, machine)).await.unwrap().close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn of_clusters_of_one_node_that_start_together_only_the_first_serves() {
    let machines = Machines::new(3);
    make_used_store(&machines, 2).await;
    for machine in 0..3 {
        make_founder(&machines, machine).await;
    }
    let start = |machine| open(listing(&machines, machine, &[0, 1, 2]));
    let late = async {
        Env::real().clock.sleep(std::time::Duration::from_secs(2)).await;
        start(0).await.unwrap()
    };
    let (first, unused, used) = tokio::join!(late, start(1), start(2));
    assert_eq!(first.id(), unused.unwrap().id());
    assert!(matches!(refusal(used), SecondStore::OwnStore { .. }));
    assert!(has_bucket(&open(addressed(&machines, 2)).await.unwrap(), "own").await, "the advice of the refusal works");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_founder_that_is_listed_later_is_joined_by_empty_machines() {
    let machines = Machines::new(2);
    make_used_store(&machines, 1).await;
    make_founder(&machines, 1).await;
    for _ in 0..2 {
        let [first, second] = open_both(&machines).await;
        assert!(has_bucket(&first, "own").await);
        first.close().await.unwrap();
        second.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unused_cluster_of_one_node_gives_way_to_a_token() {
    let machines = Machines::new(2);
    let first = machines.found(HIGHEST).await;
    make_founder(&machines, 1).await;
    assert_eq!(machines.join(&first, 1, HIGHEST).await.unwrap().id(), first.id());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_of_one_node_that_is_told_to_join_without_a_secret_does_not_serve() {
    let machines = Machines::new(2);
    make_founder(&machines, 0).await;
    let joining = |listed: &[usize]| {
        let config = listing(&machines, 0, listed);
        ClusterConfig { node: config.node.clone().map(|node| NodeConfig { discovery: None, ..node }), ..config }
    };
    assert!(matches!(open(joining(&[0, 1])).await.err(), Some(Error::NotAdmitted { .. })));
    open(joining(&[0])).await.unwrap().close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_without_a_rack_keeps_the_recorded_one() {
    let machines = Machines::new(1);
    make_founder(&machines, 0).await;
    for (given, expected) in [("east", "east"), ("", "east"), ("west", "west"), ("-", "")] {
        let mut config = addressed(&machines, 0);
        config.node.as_mut().unwrap().rack = given.to_owned();
        let node = open(config).await.unwrap();
        assert_eq!(node.overview().await.unwrap().nodes[0].rack, expected);
        node.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_gives_way_without_the_files_of_the_operator() {
    let (machines, env) = (Machines::new(1), Env::real());
    make_founder(&machines, 0).await;
    env.files.create_directories(&machines.disk(0).join("metadata-backup")).unwrap();
    assert!(cluster::set_aside_if_unused(&env, machines.disk(0)).await.unwrap());
    let mut names = env.files.list(&machines.disk(0)).unwrap();
    names.retain(|name| !name.starts_with("unused-store-"));
    assert_eq!(names, ["lock", "metadata-backup"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_machine_that_remembers_its_cluster_agrees_to_no_new_one() {
    let machines = Machines::new(2);
    let [first, second] = open_both(&machines).await;
    let cluster_id = first.id();
    second.close().await.unwrap();
    first.close().await.unwrap();
    let away = [0, 1].map(|machine| move_away(&machines.disk(machine)));
    // The first machine has also lost its record.
    let first = open(ClusterConfig { record: None, ..listing(&machines, 0, &[0, 1]) });
    let mut second = Box::pin(open(listing(&machines, 1, &[0, 1])));
    tokio::select! {
        _ = first => panic!("the first machine has stopped waiting"),
        _ = &mut second => panic!("the second machine has stopped waiting"),
        () = Env::real().clock.sleep(std::time::Duration::from_secs(4)) => {}
    }
    (0..2).for_each(|machine| Env::real().files.rename(&away[machine], &machines.disk(machine)).unwrap());
    wait_until("a free port", async || std::net::TcpListener::bind(&machines.addresses[0]).is_ok()).await;
    let (first, second) = tokio::join!(open(listing(&machines, 0, &[0, 1])), second);
    assert_eq!([first.unwrap().id(), second.unwrap().id()], [cluster_id; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_its_node_file_returns_as_itself_and_never_as_a_single_node() {
    let machines = Machines::new(2);
    let first = machines.found(HIGHEST).await;
    let second = machines.join(&first, 1, HIGHEST).await.unwrap();
    second.close().await.unwrap();
    Env::real().files.remove(&machines.disk(1).join("node")).unwrap();
    assert!(matches!(refusal(open(listing(&machines, 1, &[])).await), SecondStore::NodeFileLost { .. }));
    let second = machines.start(1, HIGHEST, MEMBER).await.unwrap();
    create_bucket(&second, "shared").await.unwrap().unwrap();
    assert!(has_bucket(&first, "shared").await);
    assert_eq!(second.node().0, 2);
}
