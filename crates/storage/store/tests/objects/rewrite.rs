//! The rewriter moves existing data to a new profile, reports its progress, and loses nothing when it is interrupted.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use cluster::{FileSystemSpace, NodeCommand, Work};
use disk::{InventoryEntry, Shard};
use env::{Env, SimFiles};
use erasure::{BlockHash, FramedShard, ShardIdentity};
use store::bucket::NewBucket;
use store::class::{DiskRequest, StorageClass};
use store::write::append::Append;
use store::{Background, Deletion, Error, Freshness, Maintenance, PutRequest, RewriteReport, StoreConfig};

use crate::class_writes::set_class;
use crate::compression::text;
use crate::members::{Settings, World, get, put};
use crate::node::{Node, bytes, disk_path, finish_rewriting, held_by, set_profile};

const SIZES: [usize; 8] = [0, 900, (16 << 10) + 1, 64 << 10, 100_000, 256 << 10, (512 << 10) + 1, 1_300_000];

type Objects = BTreeMap<String, Vec<u8>>;

fn objects(count: usize) -> Objects {
    (0..count).map(|number| (format!("key-{number}"), bytes(number as u64, SIZES[number % SIZES.len()]))).collect()
}

/// Returns the total size of the objects that are not stored inline.
fn striped_bytes(objects: &Objects) -> u64 {
    objects.values().map(|body| body.len() as u64).filter(|size| 16 << 10 < *size).sum()
}

async fn node_with(objects: &Objects, disk_count: usize, profile: &str) -> Node {
    let node = Node::start(disk_count, profile).await;
    for (key, body) in objects {
        node.put(key, body.clone()).await.unwrap();
    }
    node
}

async fn assert_readable(node: &Node, objects: &Objects, when: &str) {
    for (key, body) in objects {
        assert!(node.get(key).await.unwrap() == *body, "{key} {when}");
    }
}

fn shard_bytes(node: &Node) -> u64 {
    let topology = node.cluster.topology();
    topology.local_disks().flat_map(|disk| held_by(disk)).map(|shard| u64::from(shard.entry.size)).sum()
}

fn identities(node: &Node) -> Vec<ShardIdentity> {
    node.cluster.topology().local_disks().flat_map(|disk| held_by(disk)).map(|shard| shard.identity).collect()
}

async fn report(maintenance: &Maintenance) -> RewriteReport {
    maintenance.rewriter().report(Freshness::LastPass).await.unwrap()
}

/// Returns the settings of a store whose rewriter pauses only briefly between passes.
fn eager() -> StoreConfig {
    StoreConfig { rewrite_pause_min: Duration::from_millis(20), ..Node::config() }
}

/// Waits for the background tasks to finish rewriting.
async fn wait_until_finished(maintenance: &Maintenance) {
    let finishing = async {
        while !report(maintenance).await.is_finished {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let finished = tokio::time::timeout(Duration::from_secs(120), finishing).await;
    assert!(finished.is_ok(), "the rewriter does not finish: {:?}", report(maintenance).await);
}

async fn run_passes(maintenance: &Maintenance) -> RewriteReport {
    for _ in 0..4 {
        maintenance.rewriter().run_pass().await.unwrap();
    }
    report(maintenance).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nightly_each_change_of_the_profile_leaves_the_shards_of_a_fresh_store() {
    let objects = objects(16);
    let node = node_with(&objects, 12, "1+0").await;
    let appended = || node.cluster.topology().local_disks().map(|disk| disk.stats().appended_bytes).sum::<u64>();
    for profile in ["1+1", "4+2", "8+4", "2+2"] {
        let appended_before = appended();
        node.set_profile(profile).await;
        node.maintenance.rewriter().run_pass().await.unwrap();
        let first = report(&node.maintenance).await;
        assert_eq!((first.bytes_left, first.obstacle), (0, None), "one pass rewrites everything to {profile}");
        node.finish_rewriting().await;
        let fresh = shard_bytes(&node_with(&objects, 12, profile).await);
        assert_eq!((shard_bytes(&node), appended() - appended_before), (fresh, fresh), "{profile}");
        assert_readable(&node, &objects, profile).await;
        let fsck = node.maintenance.fsck().await.unwrap();
        assert!(fsck.is_clean(), "{profile}: {fsck:?}");
    }
    node.lose(&[0, 5]).await;
    assert_readable(&node, &objects, "without two disks").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_report_follows_a_change_from_the_pause_to_the_end() {
    let objects = objects(8);
    let (node, total) = (node_with(&objects, 6, "1+0").await, striped_bytes(&objects));
    let idle = report(&node.maintenance).await;
    assert!(idle.is_finished && idle.counted_at.is_none(), "{idle:?}");
    let counted = node.maintenance.rewriter().report(Freshness::Now).await.unwrap();
    assert_eq!((counted.classes[0].bytes, counted.classes[0].writes), (total, 6));

    node.cluster.pause(Work::Rebalance).await.unwrap();
    node.cluster.subscribe_paused_work().wait_for(|paused| paused.rebalance).await.unwrap();
    node.set_profile("4+2").await;
    assert_eq!(report(&node.maintenance).await.bytes_left, total, "before the first pass");
    let paused = run_passes(&node.maintenance).await;
    assert_eq!((paused.bytes_left, paused.closed_pools[0].bytes, paused.is_finished), (total, total, false));
    let sentence = paused.add_to(node.store.health_status()).sentence();
    assert!(sentence.contains("is still stored as 1+0 (0% rewritten, but rebalancing is paused)"), "{sentence}");

    node.cluster.resume(Work::Rebalance).await.unwrap();
    node.finish_rewriting().await;
    let done = report(&node.maintenance).await;
    assert_eq!((done.bytes_left, done.classes[0].pool.bytes, done.obstacle), (0, total, None));
    assert_eq!((done.classes[0].pool.stored_bytes, done.closed_pools), (shard_bytes(&node), Vec::new()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_rate_limit_survives_a_restart_and_zero_is_refused() {
    let node = Node::start(1, "1+0").await;
    assert!(matches!(node.maintenance.rewriter().set_rate(Some(0)).await, Err(Error::InvalidRequest(_))));
    node.maintenance.rewriter().set_rate(Some(5 << 20)).await.unwrap();
    let node = Node::open(node.stop().await, 1, "1+0").await;
    assert_eq!(report(&node.maintenance).await.rate_max, Some(5 << 20));
    node.maintenance.rewriter().set_rate(None).await.unwrap();
    assert_eq!(report(&node.maintenance).await.rate_max, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unreadable_object_is_named_and_keeps_its_shards_and_its_pool() {
    let node = Node::start(6, "1+0").await;
    node.put("damaged", bytes(1, 300_000)).await.unwrap();
    let disk = node.cluster.topology().local_disks().find(|disk| !held_by(disk).is_empty()).unwrap().clone();
    disk.delete(&disk::Permit::issue(), vec![held_by(&disk)[0].identity]).await.unwrap();
    let (kept, objects) = (identities(&node), Objects::from([("intact".to_owned(), bytes(2, 100_000))]));
    node.put("intact", objects["intact"].clone()).await.unwrap();
    node.set_profile("4+2").await;

    let stuck = run_passes(&node.maintenance).await;
    assert!(stuck.is_stuck && !stuck.is_finished && stuck.closed_pools.len() == 1, "{stuck:?}");
    assert_eq!((stuck.unreadable_count, stuck.unreadable[0].name.as_str()), (1, "bucket/damaged"));
    assert!(stuck.add_to(node.store.health_status()).sentence().contains("bucket/damaged"));
    assert!(kept.iter().all(|shard| identities(&node).contains(shard)), "a shard of the damaged object was deleted");

    node.store.delete_object(&node.bucket().await, Deletion::of("damaged")).await.unwrap();
    let before_the_next_pass = report(&node.maintenance).await;
    assert!(!before_the_next_pass.is_stuck && before_the_next_pass.unreadable.is_empty(), "{before_the_next_pass:?}");
    node.finish_rewriting().await;
    assert_readable(&node, &objects, "at the end").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_object_that_cannot_be_decompressed_is_unreadable_although_its_shards_exist() {
    let node = Node::start(6, "1+0").await;
    set_class(&node, StorageClass::Standard, DiskRequest { is_compressed: Some(true), ..DiskRequest::default() }).await;
    node.put("damaged", text(60_000)).await.unwrap();
    let disk = node.cluster.topology().local_disks().find(|disk| !held_by(disk).is_empty()).unwrap().clone();
    let InventoryEntry { identity, entry } = held_by(&disk).remove(0);
    let framed = FramedShard::new(BlockHash::Xxh3, identity, vec![0xff; entry.size as usize].into());
    disk.append(Shard { framed, group: entry.group, epoch: 0, intent_epoch: entry.intent_epoch }).await.unwrap();
    assert!(node.get("damaged").await.is_err());
    let warnings = node.maintenance.undecodable_warnings().await.unwrap();
    assert_eq!(warnings, ["bucket/damaged cannot be decompressed (upload it again, or delete it)"]);
    node.set_profile("4+2").await;

    let stuck = run_passes(&node.maintenance).await;
    assert!(stuck.is_stuck && stuck.unreadable[0].name == "bucket/damaged", "{stuck:?}");
    node.put("damaged", text(60_000)).await.unwrap();
    assert!(node.maintenance.undecodable_warnings().await.unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_unreadable_object_is_named_once_whatever_the_number_of_its_parts() {
    let node = Node::start(2, "1+0").await;
    let bucket = node.bucket().await;
    node.put("log", bytes(0, 20_000)).await.unwrap();
    for number in 1..60 {
        let (append, body) =
            (Append { offset: number * 20_000, names_encryption: false, expected: None }, bytes(number, 20_000));
        let body = Box::new(Bytes::from(body));
        node.store.append_object(&bucket, "log", &append, PutRequest::default(), body).await.unwrap();
    }
    node.put("single", bytes(60, 20_000)).await.unwrap();
    for disk in node.cluster.topology().local_disks() {
        disk.delete(&disk::Permit::issue(), held_by(disk).iter().map(|shard| shard.identity).collect()).await.unwrap();
    }
    node.set_profile("1+1").await;
    let stuck = run_passes(&node.maintenance).await;
    let mut names: Vec<&str> = stuck.unreadable.iter().map(|write| write.name.as_str()).collect();
    names.sort_unstable();
    assert_eq!((stuck.unreadable_count, names), (61, vec!["bucket/log", "bucket/single"]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_stops_counting_as_unreadable_as_soon_as_its_disk_returns() {
    let node = node_with(&objects(4), 3, "1+0").await;
    let holder =
        node.cluster.topology().local_disks().find(|disk| !held_by(disk).is_empty()).unwrap().path().to_owned();
    node.lose(&[(0..3).find(|disk| disk_path(*disk) == holder).unwrap()]).await;
    node.set_profile("1+1").await;
    assert!(run_passes(&node.maintenance).await.is_stuck);
    node.lose(&[]).await;
    let before_the_next_pass = report(&node.maintenance).await;
    assert!(!before_the_next_pass.is_stuck && before_the_next_pass.unreadable_count == 0, "{before_the_next_pass:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_on_a_silent_node_is_waited_for() {
    let settings = Settings { absence_max: Duration::from_secs(3600), ..Settings::new("1+0", Node::config()) };
    let mut world = World::start(settings, 3, 1).await;
    for number in 0..64 {
        world.members[0].put(&format!("key-{number}"), bytes(number, 20_000)).await.unwrap();
    }
    let position = world.members.iter().rposition(|member| !member.cluster.is_leader()).unwrap();
    let silent = world.members.remove(position);
    let node = silent.cluster.node();
    silent.kill().await;
    let mut topologies = world.members[0].cluster.subscribe();
    drop(topologies.wait_for(|topology| topology.disks().values().any(|disk| !disk.is_responsive())).await.unwrap());
    set_profile(&world.members[0].store, "1+1").await;
    for member in &world.members {
        run_passes(&member.maintenance).await;
    }
    let waiting = run_passes(&world.members[0].maintenance).await;
    assert!(0 < waiting.bytes_left && !waiting.is_stuck && waiting.unreadable_count == 0, "{waiting:?}");
    assert!(waiting.obstacle.as_ref().unwrap().contains(&format!("node {} does not respond", node.0)), "{waiting:?}");
    world.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_moves_while_a_disk_of_every_group_is_absent() {
    let objects = objects(8);
    let node = node_with(&objects, 6, "2+2").await;
    node.set_profile("4+2").await;
    let before = node.shard_count();
    node.lose(&[3]).await;
    let waiting = run_passes(&node.maintenance).await;
    assert_eq!(waiting.obstacle.as_deref(), Some("4+2 needs disks that do not respond"));
    assert_eq!((waiting.bytes_left, waiting.is_stuck), (striped_bytes(&objects), false));
    node.lose(&[]).await;
    assert_eq!(node.shard_count(), before);
    node.finish_rewriting().await;
    assert_readable(&node, &objects, "after the disk has returned").await;
}

/// Fills `disk_count` disks of 120 MiB to `percent` under the profile `old`, or until a PUT fails. Then restarts with
/// six disks, and lets the background tasks change the profile to 4+2.
async fn rewrite_full_disks(disk_count: usize, old: &str, percent: u64) {
    let files = SimFiles::new(1);
    for path in (0..6).map(disk_path) {
        files.mount(&path);
        files.set_capacity(&path, 120 << 20);
    }
    let open = |files, disk_count| {
        // Each new mirror starts a log segment on all mirrors. The default size would fill these small disks.
        let mut config = Node::cluster_config(disk_count, old);
        config.meta.log_segment_bytes = 1 << 20;
        Node::open_configured(Env::real(), files, config, eager())
    };
    let node = open(files, disk_count).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    let mut count = 0;
    let has_room = |space: &FileSystemSpace| space.live * 100 <= (space.live + space.free) * percent;
    while node.cluster.file_system_space().await.iter().all(has_room)
        && node.put(&format!("key-{count}"), bytes(count, 1 << 20)).await.is_ok()
    {
        count += 1;
    }
    assert!(20 < count, "only {count} objects fit");
    let Node { store, maintenance, queues, cluster, .. } = open(node.stop().await, 6).await;
    set_profile(&store, "4+2").await;
    let background = Background::start(&maintenance, queues);
    wait_until_finished(&maintenance).await;
    for number in 0..count {
        assert!(get(&store, &format!("key-{number}")).await.unwrap() == bytes(number, 1 << 20), "key-{number}");
    }
    background.stop().await;
    cluster.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nightly_a_store_whose_first_disk_is_full_gets_parity_on_further_disks() {
    rewrite_full_disks(1, "1+0", 100).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nightly_a_profile_with_less_parity_frees_disks_that_are_above_the_limit() {
    rewrite_full_disks(6, "3+3", 92).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn power_failures_during_a_rewrite_lose_nothing_and_leave_nothing() {
    let objects = objects(32);
    let mut node = node_with(&objects, 6, "1+1").await;
    node.set_profile("4+2").await;
    for seed in 0..6 {
        // The power fails once the pass has written a number of shards that varies with the seed.
        let target = node.shard_count() + 7 + 11 * seed as usize;
        let progress = async {
            while node.shard_count() < target {
                tokio::task::yield_now().await;
            }
        };
        tokio::select! {
            passed = node.maintenance.rewriter().run_pass() => passed.unwrap(),
            () = progress => {}
        }
        node = Node::open(node.cut_power(seed).await, 6, "1+1").await;
        assert_readable(&node, &objects, &format!("after power failure {seed}")).await;
    }
    node.finish_rewriting().await;
    for _ in 0..3 {
        node.maintenance.intent_epochs().advance().await.unwrap();
        node.maintenance.garbage_collector().run().await.unwrap();
    }
    assert_eq!(shard_bytes(&node), shard_bytes(&node_with(&objects, 6, "4+2").await));
    assert_readable(&node, &objects, "at the end").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_background_tasks_finish_two_changes_while_objects_are_overwritten() {
    let Node { store, maintenance, queues, cluster, .. } = Node::open_with(SimFiles::new(1), 6, "1+0", eager()).await;
    store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    let (background, mut objects) = (Background::start(&maintenance, queues), Objects::new());
    for number in 0..200 {
        let (key, body) = (format!("key-{}", number % 40), bytes(number, SIZES[number as usize % 7]));
        put(&store, &key, body.clone()).await.unwrap();
        objects.insert(key, body);
        match number {
            40 => set_profile(&store, "2+1").await,
            50 => set_profile(&store, "4+2").await,
            _ => {}
        }
    }
    wait_until_finished(&maintenance).await;
    for (key, body) in &objects {
        assert!(get(&store, key).await.unwrap() == *body, "{key}");
    }
    background.stop().await;
    cluster.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nightly_old_shards_stay_while_a_node_is_silent_and_has_not_been_told_to_leave() {
    let settings = Settings { absence_max: Duration::from_secs(3600), ..Settings::new("1+1", Node::config()) };
    let (mut world, objects) = (World::start(settings, 4, 1).await, objects(32));
    for (key, body) in &objects {
        world.members[0].put(key, body.clone()).await.unwrap();
    }
    // A retried write leaves stray shards, which the rewriter does not delete. A stray stays until its slot has
    // a copy.
    world.repair().await;
    world.delete_orphans().await;
    set_profile(&world.members[0].store, "2+1").await;
    let position = world.members.iter().rposition(|member| !member.cluster.is_leader()).unwrap();
    let silent = world.members.remove(position);
    let (silent_node, old_shards) = (silent.cluster.node(), world.inventory());
    silent.kill().await;

    let nodes: Vec<&Maintenance> = world.members.iter().map(|member| &member.maintenance).collect();
    let rewriting = async {
        while 0 < run_passes(nodes[0]).await.bytes_left {
            for node in &nodes[1..] {
                run_passes(node).await;
            }
        }
    };
    let rewritten = tokio::time::timeout(Duration::from_secs(120), rewriting).await;
    for node in &nodes {
        run_passes(node).await;
    }
    let waiting = report(nodes[0]).await;
    assert!(rewritten.is_ok(), "the rewriter does not proceed: {waiting:?}");
    assert!(!waiting.is_finished && waiting.obstacle.is_some(), "{waiting:?}");
    let shards = world.inventory();
    assert!(old_shards.keys().all(|shard| shards.contains_key(shard)), "an old shard was deleted");

    world.members[0].cluster.command_node(silent_node.0, NodeCommand::Remove).await.unwrap();
    world.settle().await;
    finish_rewriting(&nodes).await;
    let left = || Vec::from_iter(world.inventory().into_keys().filter(|shard| old_shards.contains_key(shard)));
    // An append that its writer has given up can arrive at any time. A disk that the rewriter skips keeps far more.
    assert!(20 * left().len() < old_shards.len(), "old shards are left: {:?}", left());
    world.delete_orphans().await;
    assert_eq!(left(), []);
    for (key, body) in &objects {
        assert!(world.members[1].get(key).await.unwrap() == *body, "{key}");
    }
    world.close().await;
}
