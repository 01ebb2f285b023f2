//! Tests that a node serves only metadata that its disks prove to be current.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::{Cluster, ClusterConfig, Doubts, Error, LocalMetadata};
use env::{Files, OpenMode};

use crate::world::{World, config, config_of, create_bucket, has_bucket, path};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Start {
    Writes,
    Reads,
    Waits,
}

async fn writes(node: &Cluster, bucket: &str) -> bool {
    matches!(create_bucket(node, bucket).await, Ok(Ok(_)))
}

/// Runs a node on the directories of `config`, and creates `bucket`.
async fn run(world: &mut World, config: &ClusterConfig, bucket: &str) {
    *world = world.later();
    let node = world.try_open(config).await.unwrap();
    assert!(writes(&node, bucket).await, "{bucket}");
    node.close().await.unwrap();
}

/// Starts a node that must have `bucket`, and returns what it allows.
async fn start(world: &mut World, config: &ClusterConfig, bucket: &str) -> Start {
    *world = world.later();
    let node = match world.try_open(config).await {
        Err(Error::MetadataUnproven { .. } | Error::MetadataMissing { .. }) => return Start::Waits,
        opened => opened.unwrap(),
    };
    assert!(has_bucket(&node, bucket).await, "{bucket} is lost");
    let start = if create_bucket(&node, "probe").await.is_ok() { Start::Writes } else { Start::Reads };
    assert_eq!(LocalMetadata::of(&node).disks().read_only.is_some(), start == Start::Reads);
    node.close().await.unwrap();
    start
}

/// Returns all files below `directory` with their contents.
fn contents(world: &World, directory: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    match world.files.list(directory) {
        Ok(names) => names.iter().flat_map(|name| contents(world, &directory.join(name))).collect(),
        Err(_) => vec![(directory.to_path_buf(), world.read(directory))],
    }
}

fn copy(world: &World, source: &Path, target: &Path) {
    for (path, bytes) in contents(world, source) {
        let path = target.join(path.strip_prefix(source).unwrap());
        world.files.create_directories(path.parent().unwrap()).unwrap();
        world.files.open(&path, OpenMode::CreateNew).unwrap().write_all_at(&[&bytes], 0).unwrap();
    }
}

/// Returns `config` with the first ID that `text` offers for `--accept-metadata`.
fn accepting(text: &str, config: ClusterConfig) -> ClusterConfig {
    let (_, rest) = text.split_once("--accept-metadata ").unwrap_or_else(|| panic!("no ID in {text}"));
    ClusterConfig { accept_metadata: Some(rest[..12].to_owned()), ..config }
}

fn doubts(node: &Cluster) -> Doubts {
    Doubts::read(node.engine().view().as_ref()).unwrap()
}

/// Makes the disks look as if a release without epochs had used them last.
fn forget_epochs(world: &World, numbers: impl IntoIterator<Item = usize>) {
    for number in numbers {
        ["witness-a", "witness-b"].iter().for_each(|name| world.files.remove(&path(number).join(name)).unwrap());
    }
}

/// Returns a store of three disks, whose first disk has missed the bucket `new`.
async fn with_outdated_disk() -> World {
    let mut world = World::new(50);
    run(&mut world, &config(3), "old").await;
    world.files.vanish(&path(1));
    run(&mut world, &config(3), "new").await;
    world.files.reattach(&path(1));
    world
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_share_of_the_witnesses_decides_a_start() {
    use Start::*;
    // The number of disks, the disks that are lost in each run, the start without them, and that with empty disks.
    let cases: [(usize, &[&[usize]], Start, Start); 10] = [
        (3, &[&[1]], Writes, Writes),
        (4, &[&[1]], Writes, Writes),
        (6, &[&[1, 2]], Writes, Writes),
        (6, &[&[4, 5, 6]], Writes, Writes),
        (6, &[&[1, 5, 6]], Reads, Writes),
        (2, &[&[1]], Reads, Writes),
        (4, &[&[1, 2]], Reads, Writes),
        (4, &[&[1], &[2]], Writes, Writes),
        (3, &[&[1], &[2]], Reads, Writes),
        (3, &[&[1, 2]], Waits, Waits),
    ];
    for (count, losses, absent, replaced) in cases {
        let mut world = World::new(51);
        for (round, lost) in losses.iter().enumerate() {
            run(&mut world, &config(count), &format!("bucket-{round}")).await;
            lost.iter().for_each(|number| world.files.vanish(&path(*number)));
        }
        let (newest, before) = (format!("bucket-{}", losses.len() - 1), contents(&world, Path::new("/srv")));
        assert_eq!(start(&mut world, &config(count), &newest).await, absent, "{count} without {losses:?}");
        assert!(absent == Writes || before == contents(&world, Path::new("/srv")), "{count} without {losses:?} wrote");
        losses.concat().into_iter().for_each(|number| world.make_directory(number));
        assert_eq!(start(&mut world, &config(count), &newest).await, replaced, "{count} with empty {losses:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_node_without_a_majority_serves_reads_and_names_the_way_back() {
    for (count, lost) in [(2, 1), (4, 2), (3, 2)] {
        let mut world = World::new(52);
        let node = world.open(count).await;
        assert!(writes(&node, "photos").await);
        (1..=lost).for_each(|number| world.files.vanish(&path(number)));
        world.wait_for(&node, |topology| topology.local_disks().count() == count - lost).await;
        world.wait_until(|| LocalMetadata::of(&node).is_read_only() && !node.engine().is_writable()).await;
        assert!(has_bucket(&node, "photos").await && !writes(&node, "refused").await, "{count} without {lost}");
        let message = LocalMetadata::of(&node).disks().read_only.unwrap();
        node.close().await.unwrap();
        assert_eq!(start(&mut world, &accepting(&message, config(count)), "photos").await, Start::Writes);
        assert_eq!(start(&mut world, &config(count), "probe").await, Start::Writes, "one start with the flag suffices");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outdated_disk_waits_for_the_late_ones() {
    let mut world = with_outdated_disk().await;
    (2..=3).for_each(|number| world.files.vanish(&path(number)));
    assert_eq!(start(&mut world, &config(3), "new").await, Start::Waits);
    (2..=3).for_each(|number| world.files.reattach(&path(number)));
    assert_eq!(start(&mut world, &config(3), "new").await, Start::Writes);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accepting_an_outdated_mirror_keeps_the_newer_ones_until_it_is_confirmed() {
    let mut world = with_outdated_disk().await;
    (2..=3).for_each(|number| world.files.vanish(&path(number)));
    let refusal = world.later().try_open(&config(3)).await.err().unwrap().to_string();
    assert!(refusal.contains("missing: /srv/d2, /srv/d3"), "{refusal}");
    world = world.later();
    let node = world.try_open(&accepting(&refusal, config(3))).await.unwrap();
    assert!(!has_bucket(&node, "new").await && doubts(&node).holds_collection());
    (2..=3).for_each(|number| world.files.reattach(&path(number)));
    world.wait_for(&node, |topology| topology.local_disks().count() == 3).await;
    let reasons: String = doubts(&node).open.into_values().map(|doubt| doubt.reason).collect();
    node.close().await.unwrap();

    world = world.later();
    let node = world.try_open(&accepting(&reasons, config(3))).await.unwrap();
    assert!(has_bucket(&node, "new").await);
    let asides = || contents(&world, Path::new("/srv")).iter().any(|(it, _)| it.to_str().unwrap().contains("aside"));
    assert!(asides());
    Doubts::confirm(&node, &doubts(&node).open.into_keys().collect::<BTreeSet<_>>()).await.unwrap();
    world.let_rounds_pass().await;
    node.close().await.unwrap();
    assert!(!asides());
    let node = world.later().try_open(&accepting(&refusal, config(3))).await.unwrap();
    assert!(has_bucket(&node, "new").await && doubts(&node).open.is_empty(), "a forgotten flag does nothing");
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn halves_that_ran_apart_are_refused_together() {
    let mut world = World::new(53);
    run(&mut world, &config(2), "shared").await;
    for (absent, bucket) in [(1, "second"), (2, "first")] {
        world.files.vanish(&path(absent));
        let node = world.later().open(2).await;
        let message = LocalMetadata::of(&node).disks().read_only.unwrap();
        node.close().await.unwrap();
        run(&mut world, &accepting(&message, config(2)), bucket).await;
        world.files.reattach(&path(absent));
    }
    assert_eq!(start(&mut world, &config(2), "shared").await, Start::Waits);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_without_epochs_starts_on_a_majority_and_keeps_the_mirror_of_the_rest() {
    let mut world = with_outdated_disk().await;
    forget_epochs(&world, 1..=3);
    assert_eq!(start(&mut world, &config_of(vec![1]), "new").await, Start::Waits);
    assert_eq!(start(&mut world, &config_of(vec![2, 3]), "new").await, Start::Writes);
    let node = world.later().open(3).await;
    assert!(has_bucket(&node, "new").await && doubts(&node).holds_collection());
    node.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn epochs_are_void_after_an_earlier_release_has_run() {
    let mut world = World::new(54);
    run(&mut world, &config(3), "old").await;
    let files = |number| ["witness-a", "witness-b"].map(|name| path(number).join(name));
    let ledgers: Vec<_> = (2..=3).flat_map(files).map(|file| (world.read(&file), file)).collect();
    // The earlier release runs without the first disk, and leaves the ledgers as they are.
    run(&mut world, &config_of(vec![2, 3]), "new").await;
    for (bytes, file) in ledgers {
        world.files.open(&file, OpenMode::ReadWrite).unwrap().write_all_at(&[&bytes], 0).unwrap();
    }
    assert_eq!(start(&mut world, &config_of(vec![1, 2]), "new").await, Start::Waits, "one of two working disks");
    assert_eq!(start(&mut world, &config(3), "new").await, Start::Writes);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_disk_that_an_earlier_release_has_used_alone_keeps_its_mirror() {
    let mut world = World::new(57);
    run(&mut world, &config(3), "old").await;
    let marker = world.files.open(&path(1).join("joined"), OpenMode::ReadWrite).unwrap();
    marker.write_all_at(&[&4_u64.to_le_bytes(), &(!4_u64).to_le_bytes()], 0).unwrap();
    run(&mut world, &config_of(vec![2, 3]), "new").await;
    let node = world.later().open(3).await;
    assert!(doubts(&node).holds_collection());
    node.close().await.unwrap();
}

/// Returns a store whose settings name only the first of its three disks.
async fn grown() -> World {
    let world = World::new(55);
    let node = world.open(1).await;
    for number in 2..=3 {
        node.add_disk(1, &path(number), None).await.unwrap();
    }
    assert!(writes(&node, "photos").await);
    world.let_rounds_pass().await;
    node.close().await.unwrap();
    world
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_never_uses_the_disks_of_the_original() {
    for (has_epochs, copied) in [(true, 3), (true, 2), (true, 1), (false, 3), (false, 2), (false, 1)] {
        let mut world = grown().await;
        forget_epochs(&world, (1..=3).filter(|_| !has_epochs));
        (1..=copied).for_each(|number| copy(&world, &path(number), Path::new(&format!("/copy/d{number}"))));
        let before = contents(&world, Path::new("/srv"));
        let settings = ClusterConfig { disks: vec!["/copy/d1".into()], ..config(1) };
        for _ in 0..2 {
            let expected = if copied == 1 { Start::Waits } else { Start::Writes };
            assert_eq!(start(&mut world, &settings, "photos").await, expected, "{has_epochs}, {copied}");
        }
        if has_epochs && copied == 1 {
            let refusal = world.later().try_open(&settings).await.err().unwrap().to_string();
            assert!(refusal.contains("the missing ones belong to the original"), "{refusal}");
        }
        assert!(before == contents(&world, Path::new("/srv")), "{has_epochs}, {copied}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_moved_store_finds_its_added_disks() {
    for moved in [1, 3] {
        let world = grown().await;
        for number in 1..=moved {
            copy(&world, &path(number), Path::new(&format!("/moved/d{number}")));
            world.files.vanish(&path(number));
        }
        let settings = ClusterConfig { disks: vec!["/moved/d1".into()], ..config(1) };
        let node = world.later().try_open(&settings).await.unwrap();
        assert_eq!(node.topology().local_disks().count(), 3, "{moved} moved");
        node.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn added_disks_can_exchange_their_paths_and_be_replaced() {
    let mut world = grown().await;
    for (from, to) in [(2, 9), (3, 2), (9, 3)] {
        world.files.rename(&path(from), &path(to)).unwrap();
    }
    assert_eq!(start(&mut world, &config(1), "photos").await, Start::Writes);
    for (lost, expected) in [(2, Start::Writes), (3, Start::Reads)] {
        world.files.vanish(&path(lost));
        assert_eq!(start(&mut world, &config(1), "photos").await, expected, "without disk {lost}");
    }
    world.make_directory(3);
    assert_eq!(start(&mut world, &config(1), "photos").await, Start::Writes);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_first_directory_makes_no_new_store() {
    let mut world = grown().await;
    world.files.vanish(&path(1));
    let error = world.later().try_open(&config(1)).await.err().unwrap();
    assert!(error.to_string().contains("stonecrop server /srv/d1 /srv/d2 /srv/d3"), "{error}");
    assert_eq!(start(&mut world, &config(3), "photos").await, Start::Writes);
    run(&mut world, &config_of(vec![9]), "unrelated").await;
    (2..=3).for_each(|number| world.files.rename(&path(number), &path(number + 10)).unwrap());
    run(&mut world, &config(3), "in-the-place-of-a-renamed-store").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_directory_below_a_mount_point_makes_no_new_store() {
    let world = World::new(58);
    let settings = ClusterConfig { disks: vec![path(1).join("data")], ..config(1) };
    (1..=2).for_each(|number| world.make_directory(number));
    let node = world.try_open(&settings).await.unwrap();
    node.add_disk(1, &path(2).join("data"), None).await.unwrap();
    world.let_rounds_pass().await;
    node.close().await.unwrap();
    world.files.vanish(&path(1));
    let error = world.later().try_open(&settings).await.err().unwrap();
    assert!(error.to_string().contains("stonecrop server /srv/d1/data /srv/d2/data"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hung_mirror_is_unlisted_and_no_longer_counts() {
    let world = World::new(56);
    let node = world.open(3).await;
    world.files.hang(&path(3).join("meta"));
    // The test clock has no short timers, so the keeper looks at the mirrors in each round of the monitor.
    let (is_written, ()) = tokio::join!(writes(&node, "photos"), async {
        while LocalMetadata::of(&node).disks().mirrors.len() == 3 {
            world.tick(Duration::from_secs(2));
            assert!(tokio::time::timeout(Duration::from_millis(50), std::future::pending::<()>()).await.is_err());
        }
    });
    assert!(is_written);
    world.files.release(&path(3).join("meta"));
    node.close().await.unwrap();
}
