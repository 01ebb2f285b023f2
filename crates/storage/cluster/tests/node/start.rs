//! Starting and stopping.

use std::path::Path;
use std::time::Duration;

use cluster::{Cluster, ClusterConfig, Entry, Error, HealthState, NodeConfig, ObservedState, Purpose, StoppedNode};
use env::{Files, OpenMode};
use placement::Slot;

use crate::machines::reserve_address;
use crate::world::{World, config, config_of, create_bucket, disk_at, has_bucket, path, slots};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restart_finds_everything_as_it_was() {
    for (disks, profile) in [(1, "1+0"), (2, "1+1"), (3, "1+2"), (4, "2+2"), (6, "4+2"), (7, "4+2")] {
        let world = World::new(1);
        let first = world.open(disks).await;
        assert!(first.health().is_whole(), "{:?}", first.health());
        assert_eq!(first.health().profile.to_string(), profile);
        create_bucket(&first, "photos").await.unwrap().unwrap();
        let (id, table) = (first.id(), first.topology().standard_table().clone());
        first.close().await.unwrap();

        let second = world.later().open(disks).await;
        assert_eq!(second.id(), id);
        assert_eq!(second.topology().standard_table(), &table, "a restart changed the placement");
        assert!(second.health().is_whole());
        assert!(has_bucket(&second, "photos").await);
        second.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_answered_survives_a_power_cut() {
    let mut world = World::new(2);
    for round in 0..8 {
        let node = world.open(6).await;
        for earlier in 0..round {
            assert!(has_bucket(&node, &format!("bucket-{earlier}")).await, "bucket {earlier} is gone in round {round}");
        }
        create_bucket(&node, &format!("bucket-{round}")).await.unwrap().unwrap();
        world = world.after_power_cut(round);
        assert!(node.close().await.is_err(), "the machine it ran on is gone");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_start_may_be_interrupted_anywhere() {
    let calls = {
        let world = World::new(3);
        let node = world.open(2).await;
        let calls = world.files.calls();
        node.close().await.unwrap();
        calls
    };
    let step = option_env!("STONECROP_TEST_CASES").map_or(calls.div_ceil(24), |_| 1);
    for crash_at in (0..calls).step_by(usize::try_from(step).unwrap()) {
        let world = World::new(3);
        world.files.fail_call(crash_at, env::Failure::Crash);
        if let Ok(node) = world.try_open(&config(2)).await {
            let _ = node.close().await;
        }
        let world = world.after_power_cut(crash_at);
        let node = world.try_open(&config(2)).await;
        let node = node.unwrap_or_else(|error| panic!("no start after a power cut at call {crash_at}: {error}"));
        assert!(node.health().is_whole(), "after a power cut at call {crash_at}: {:?}", node.health());
        create_bucket(&node, "photos").await.unwrap().unwrap();
        node.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_directories_are_refused_with_a_reason() {
    let world = World::new(4);
    world.open(3).await.close().await.unwrap();
    world.later().try_open(&config_of(vec![11, 12])).await.unwrap().close().await.unwrap();
    type Case = (&'static str, ClusterConfig, fn(&Error) -> bool);
    let cases: [Case; 5] = [
        ("another cluster's", config_of(vec![1, 2, 11]), |error| matches!(error, Error::MixedClusters { .. })),
        ("twice the same", config_of(vec![1, 2, 3, 3]), |error| matches!(error, Error::DuplicateDirectory { .. })),
        ("none", config_of(vec![]), |error| matches!(error, Error::NoDisks)),
        ("another profile", ClusterConfig { profile: Some("1+1".parse().unwrap()), ..config(3) }, |error| {
            matches!(error, Error::ProfileChanged { .. })
        }),
        (
            "too few for the profile",
            ClusterConfig { profile: Some("4+2".parse().unwrap()), ..config_of(vec![21, 22]) },
            |error| matches!(error, Error::TooFewDisks { disks: 2, .. }),
        ),
    ];
    for (name, config, expected) in cases {
        let error = world.later().try_open(&config).await.err().unwrap_or_else(|| panic!("{name}: started"));
        assert!(expected(&error), "{name}: {error:?}");
    }
    // The refused starts did no harm: the node still opens on its own directories and is healthy.
    let node = world.later().open(3).await;
    assert!(node.health().is_whole());
    node.close().await.unwrap();
}

fn node_at(address: &str, entry: Entry) -> Option<NodeConfig> {
    Some(NodeConfig {
        address: address.to_owned(),
        rack: String::new(),
        role: cluster::Role::All,
        entry,
        discovery: None,
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_address_that_cannot_be_listened_on_is_refused_before_anything_is_changed() {
    let world = World::new(13);
    let listener = world.env().net.listen("127.0.0.1:0".to_owned()).await.unwrap();
    let taken = listener.local_address().unwrap().to_string();
    let first = ClusterConfig { node: node_at(&taken, Entry::Init), ..config(2) };
    let error = world.try_open(&first).await.err().unwrap();
    assert!(matches!(error, Error::Listen { .. }), "{error:?}");
    assert!(!world.files.exists(&path(1)).unwrap() && !world.files.exists(&path(2)).unwrap());
    drop(listener);
    world.later().try_open(&first).await.unwrap().close().await.unwrap();
}

/// A join with a wrong seed address or token must fail without retries. Backoffs never end on this test clock.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_that_will_never_do_is_refused_at_once() {
    let mut clusters = Vec::new();
    for seed in [14, 15] {
        let world = World::new(seed);
        let listener = world.env().net.listen("127.0.0.1:0".to_owned()).await.unwrap();
        let address = listener.local_address().unwrap().to_string();
        drop(listener);
        let first = ClusterConfig { node: node_at(&address, Entry::Init), ..config(1) };
        let node = world.try_open(&first).await.unwrap();
        let token = node.create_join_token(Duration::from_secs(3600)).await.unwrap();
        clusters.push((node, address, token, world));
    }
    let [(one, address, token, one_world), (other, _, other_token, _)] = &clusters[..] else { panic!("two clusters") };
    let joining = World::new(16);
    let refusal = async |token: &str| {
        let entry = Entry::Join { seeds: vec![address.clone()], token: token.to_owned() };
        let joiner = ClusterConfig { node: node_at("127.0.0.1:0", entry), ..config(1) };
        let refused = tokio::time::timeout(Duration::from_secs(20), joining.try_open(&joiner)).await;
        let error = refused.expect("it does not wait").err().unwrap();
        let Error::NotAdmitted { reason } = error else { panic!("{error:?}") };
        assert!(!joining.files.exists(&path(1)).unwrap());
        reason
    };
    let reason = refusal(other_token).await;
    assert!(reason.contains("another cluster"), "{reason}");
    one_world.tick(Duration::from_secs(3601));
    let reason = refusal(token).await;
    assert!(reason.contains("not valid"), "{reason}");
    one.close().await.unwrap();
    other.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn directories_in_use_are_refused() {
    let world = World::new(5);
    let node = world.open(3).await;
    let error = world.later().try_open(&config(3)).await.err().unwrap();
    assert!(matches!(error, Error::Disk(disk::Error::InUse { .. })), "{error:?}");
    create_bucket(&node, "photos").await.unwrap().unwrap();
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unmounted_disk_is_kept_out_and_works_again_once_mounted() {
    let world = World::new(6);
    for number in 1..=4 {
        world.files.mount(&path(number));
    }
    world.open(4).await.close().await.unwrap();
    world.files.unmount(&path(2));
    let node = world.later().open(4).await;
    create_bucket(&node, "photos").await.unwrap().unwrap();
    let reason = absence(&node, 2);
    assert!(reason.contains("mount the disk"), "{reason}");
    assert!(world.files.list(&path(2)).unwrap().is_empty(), "nothing is written below a mount point");
    world.files.remount(&path(2));
    world.wait_for(&node, |topology| topology.disks().values().all(|cluster_disk| cluster_disk.disk().is_some())).await;
    world.wait_until(|| node.health().is_whole()).await;
    node.close().await.unwrap();
}

/// Returns the reason why the disk in directory `number` is absent.
fn absence(node: &Cluster, number: usize) -> String {
    let topology = node.topology();
    let cluster_disk = &topology.disks()[&disk_at(&topology, number)];
    assert_eq!(cluster_disk.state().observed(), ObservedState::Absent);
    cluster_disk.reason().to_owned()
}

/// Copies all files of a disk to another machine, as `cp -a` does.
fn copy(source: &World, target: &World, number: usize) {
    let mut directories = vec![path(number)];
    while let Some(directory) = directories.pop() {
        target.files.create_directories(&directory).unwrap();
        for name in source.files.list(&directory).unwrap() {
            let path = directory.join(name);
            if source.files.list(&path).is_ok() {
                directories.push(path);
                continue;
            }
            let bytes = source.read(&path);
            let file = target.files.open(&path, OpenMode::CreateOrOpen).unwrap();
            file.set_size(0).unwrap();
            file.write_all_at(&[&bytes], 0).unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disks_copied_off_their_mounts_are_served() {
    let world = World::new(17);
    (1..=4).for_each(|number| world.files.mount(&path(number)));
    let node = world.open(4).await;
    create_bucket(&node, "photos").await.unwrap().unwrap();
    node.close().await.unwrap();

    let elsewhere = World::new(18);
    (1..=4).for_each(|number| copy(&world, &elsewhere, number));
    for _ in 0..2 {
        let node = elsewhere.later().open(4).await;
        assert!(has_bucket(&node, "photos").await && node.health().is_whole());
        node.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_copy_below_a_mount_point_is_kept_out() {
    let world = World::new(19);
    (1..=6).for_each(|number| world.files.mount(&path(number)));
    world.open(6).await.close().await.unwrap();
    let backup = World::new(20);
    (1..=3).for_each(|number| copy(&world, &backup, number));
    let node = world.later().open(6).await;
    create_bucket(&node, "photos").await.unwrap().unwrap();
    let mirrors = node.health().mirrors.len();
    node.close().await.unwrap();
    assert_eq!(mirrors, 3);

    // The old copies of three disks hold a complete state of the metadata, but the other disks' markers show that it is
    // stale.
    for number in 1..=3 {
        world.files.unmount(&path(number));
        copy(&backup, &world, number);
    }
    let outcome = world.later().try_open(&config(6)).await;
    let error = outcome.err().expect("the state of the copies is not served");
    assert!(matches!(error, Error::MetadataMissing { present: 3, .. }), "{error:?}");

    (2..=3).for_each(|number| world.files.remount(&path(number)));
    let node = world.later().open(6).await;
    let reason = absence(&node, 1);
    assert!(reason.contains("older copy") && has_bucket(&node, "photos").await, "{reason}");
    world.files.remount(&path(1));
    world.wait_for(&node, |topology| topology.disks().values().all(|cluster_disk| cluster_disk.disk().is_some())).await;
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_is_never_created_again_beside_its_disks() {
    let world = World::new(7);
    let node = world.open(6).await;
    create_bucket(&node, "photos").await.unwrap().unwrap();
    let mirrors: Vec<String> =
        node.health().mirrors.iter().map(|mirror| mirror.directory.display().to_string()).collect();
    node.close().await.unwrap();
    let with_metadata = |number: &usize| mirrors.contains(&path(*number).join("meta").display().to_string());
    let without: Vec<usize> = (1..=6).filter(|number| !with_metadata(number)).collect();
    assert_eq!(without.len(), 3);
    let error = world.later().try_open(&config_of(without)).await.err().unwrap();
    assert!(matches!(error, Error::MetadataMissing { present: 3, .. }), "{error:?}");
    let node = world.later().open(6).await;
    assert!(has_bucket(&node, "photos").await);
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_unreadable_mirror_does_not_keep_a_node_from_starting() {
    type Harm = fn(&World, &Path);
    let rot: Harm = |world, identity| world.files.flip_bits(identity, 1, 7).clear();
    let bad_sector: Harm = |world, identity| world.files.fail_path(identity, env::Failure::Io);
    for harm in [rot, bad_sector] {
        let world = World::new(13);
        let node = world.open(3).await;
        create_bucket(&node, "photos").await.unwrap().unwrap();
        let mirror = node.health().mirrors[0].directory.clone();
        node.close().await.unwrap();
        harm(&world, &mirror.join("mirror"));
        let node = world.later().open(3).await;
        assert!(has_bucket(&node, "photos").await);
        node.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_directories_leave_the_node_degraded() {
    for pair in [[1, 2], [2, 5], [4, 6]] {
        let world = World::new(8);
        let node = world.open(6).await;
        create_bucket(&node, "photos").await.unwrap().unwrap();
        node.close().await.unwrap();
        pair.iter().for_each(|&number| world.files.vanish(&path(number)));

        let node = world.later().open(6).await;
        let topology = node.topology();
        for number in pair {
            let state = topology.disks()[&disk_at(&topology, number)].state();
            assert_eq!(state.observed(), ObservedState::Absent);
        }
        let health_status = node.health_status();
        assert_eq!(health_status.state, HealthState::Unwritable, "{health_status:?}");
        assert!(has_bucket(&node, "photos").await);
        create_bucket(&node, "more").await.unwrap().unwrap();

        pair.iter().for_each(|&number| world.files.reattach(&path(number)));
        world
            .wait_for(&node, |topology| topology.disks().values().all(|cluster_disk| cluster_disk.disk().is_some()))
            .await;
        assert_eq!(slots(&node.topology(), |slot| !slot.is_stable()), 0);
        assert!(has_bucket(&node, "more").await);
        node.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disk_that_cannot_be_read_leaves_the_node_degraded() {
    let world = World::new(10);
    world.open(6).await.close().await.unwrap();
    world.files.fail_path(&path(1), env::Failure::Io);
    let node = world.later().open(6).await;
    let topology = node.topology();
    assert_eq!(topology.disks()[&disk_at(&topology, 1)].state().observed(), ObservedState::Absent);
    create_bucket(&node, "photos").await.unwrap().unwrap();
    world.files.heal_path(&path(1));
    world.wait_for(&node, |topology| topology.disks().values().all(|cluster_disk| cluster_disk.disk().is_some())).await;
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn returning_disk_does_not_bring_old_metadata_back() {
    for absent in 1..=3 {
        let world = World::new(11);
        let node = world.open(6).await;
        create_bucket(&node, "first").await.unwrap().unwrap();
        node.close().await.unwrap();
        world.files.vanish(&path(absent));
        let node = world.later().open(6).await;
        create_bucket(&node, "second").await.unwrap().unwrap();
        node.close().await.unwrap();
        world.files.reattach(&path(absent));
        for round in 0..2 {
            let node = world.later().open(6).await;
            assert!(has_bucket(&node, "first").await && has_bucket(&node, "second").await, "in round {round}");
            assert!(node.health().is_whole(), "{:?}", node.health());
            node.close().await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inspection_changes_nothing() {
    let world = World::new(12);
    let inspect = |numbers| ClusterConfig { purpose: Purpose::Inspect, ..config_of(numbers) };
    let error = world.try_open(&inspect(vec![1, 2])).await.err().unwrap();
    assert!(matches!(error, Error::NotMember { .. }), "{error:?}");
    assert!(!world.files.exists(&path(1)).unwrap());

    let node = world.open(6).await;
    let before = node.topology();
    node.close().await.unwrap();
    world.files.vanish(&path(4));
    world.make_directory(4);
    let node = world.later().try_open(&inspect((1..=6).collect())).await.unwrap();
    let topology = node.topology();
    assert_eq!(topology.standard_table(), before.standard_table());
    assert_eq!(topology.disks()[&disk_at(&before, 4)].state().observed(), ObservedState::Absent);
    node.close().await.unwrap();
    assert!(world.files.list(&path(4)).unwrap().is_empty());
    let error = world.later().try_open(&inspect((1..=7).collect())).await.err().unwrap();
    assert!(matches!(error, Error::NotMember { .. }), "{error:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_directories_replace_lost_disks() {
    let world = World::new(9);
    let node = world.open(6).await;
    create_bucket(&node, "photos").await.unwrap().unwrap();
    let before = node.topology();
    node.close().await.unwrap();
    for number in [1, 4] {
        world.files.vanish(&path(number));
        world.make_directory(number);
    }

    let node = world.later().open(6).await;
    let after = node.topology();
    for number in 1..=6 {
        let replaced = [1, 4].contains(&number);
        assert_eq!(disk_at(&before, number) != disk_at(&after, number), replaced, "directory {number}");
    }
    assert_eq!(slots(&after, |slot| matches!(slot, Slot::Rebuilding(_))), 2 * 256);
    assert_eq!(slots(&after, |slot| slot.is_stable()), 4 * 256);
    assert!(has_bucket(&node, "photos").await);
    node.close().await.unwrap();

    let node = world.later().open(6).await;
    assert_eq!(node.topology().standard_table(), after.standard_table(), "a restart goes on with the same rebuild");
    node.close().await.unwrap();
    assert!(world.files.exists(Path::new("/srv/d1/joined")).unwrap());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_an_address_takes_empty_directories_as_a_lone_one_does() {
    let world = World::new(12);
    let addressed = |disks, entry| {
        let node = NodeConfig {
            address: reserve_address(),
            rack: String::new(),
            role: cluster::Role::All,
            entry,
            discovery: None,
        };
        ClusterConfig { node: Some(node), ..config(disks) }
    };
    let node = world.try_open(&addressed(6, Entry::Init)).await.unwrap();
    let before = node.topology();
    node.close().await.unwrap();
    world.files.vanish(&path(4));
    world.make_directory(4);
    world.make_directory(7);

    let node = world.later().try_open(&addressed(7, Entry::Member { seeds: Vec::new() })).await.unwrap();
    let after = node.topology();
    assert_ne!(disk_at(&before, 4), disk_at(&after, 4));
    assert_eq!(after.disks().values().filter(|cluster_disk| cluster_disk.disk().is_some()).count(), 7);
    node.close().await.unwrap();
    let strangers = (1..=7).filter(|number| !world.files.exists(&path(*number).join("node")).unwrap());
    assert_eq!(strangers.collect::<Vec<_>>(), [], "disks that do not know which node they belong to");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificate_is_renewed_while_the_node_runs() {
    let world = World::new(31);
    let first = ClusterConfig { node: node_at(&reserve_address(), Entry::Init), ..config(2) };
    let node = world.try_open(&first).await.unwrap();
    let kept = |number| world.read(&path(number).join("node"));
    let before = kept(1);
    assert_eq!(kept(2), before);
    world.let_season_pass(Duration::from_secs(30 * 24 * 3600));
    world.wait_until(|| kept(1) != before && kept(2) != before).await;
    // The stop waits for a second renewal that may be in progress.
    node.close().await.unwrap();
    assert_eq!(kept(1), kept(2));
    world.later().try_open(&first_again(first)).await.unwrap().close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_alone_is_known_by_the_address_that_it_gets() {
    let world = World::new(33);
    world.open(2).await.close().await.unwrap();
    let address = reserve_address();
    let addressed = ClusterConfig { node: node_at(&address, Entry::Member { seeds: Vec::new() }), ..config(2) };
    world.later().try_open(&addressed).await.unwrap().close().await.unwrap();
    let stopped = StoppedNode::open(&world.later().env(), vec![path(1), path(2)]).await.unwrap();
    assert_eq!(stopped.log_state().unwrap().members, [(1, address)].into(), "else it changes the membership for ever");
    stopped.close().await;
}

fn first_again(first: ClusterConfig) -> ClusterConfig {
    let node = first.node.map(|node| NodeConfig { entry: Entry::Member { seeds: Vec::new() }, ..node });
    ClusterConfig { node, ..first }
}
