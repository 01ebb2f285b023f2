//! Tests the planning of changes to storage classes: their effects, refusals and need for consent.

use std::time::Duration;

use bytes::Bytes;
use cluster::{DiskCommand, NodeCommand};
use env::SimFiles;
use meta::command::{DropPool, SealPool};
use meta::{Command, query};
use placement::PoolId;
use store::bucket::NewBucket;
use store::class::{ClassPlan, ClassRequest, Consent, DiskRequest, StorageClass};
use store::{Background, Deletion, Error, PutRequest};

use crate::members::{Member, Settings, World};
use crate::node::{Node, bytes, disk_path};

const STANDARD: StorageClass = StorageClass::Standard;
const INFREQUENT: StorageClass = StorageClass::StandardIa;

fn erasure(profile: &str) -> DiskRequest {
    DiskRequest { profile: Some(profile.parse().unwrap()), ..DiskRequest::default() }
}

/// Starts a node whose disks are separate file systems of `capacity` bytes.
async fn start(disk_count: usize, profile: &str, capacity: u64) -> Node {
    let files = SimFiles::new(1);
    for disk in (0..disk_count).map(disk_path) {
        files.mount(&disk);
        files.set_capacity(&disk, capacity);
    }
    let node = Node::open(files, disk_count, profile).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    node
}

async fn set(node: &Node, class: StorageClass, request: DiskRequest) -> store::Result<ClassPlan> {
    node.store.classes().set(class, &ClassRequest::Disks(request), Consent::Absent).await
}

async fn refusal(node: &Node, class: StorageClass, request: ClassRequest) -> String {
    let before = node.cluster.topology().classes().clone();
    let refused = node.store.classes().set(class, &request, Consent::LowerTolerance).await;
    assert_eq!(*node.cluster.topology().classes(), before, "a refusal changes nothing");
    let Err(Error::ClassRefused { reason }) = refused else { panic!("not refused: {refused:?}") };
    reason
}

async fn wait_for_node_tolerance(world: &World) {
    let cluster = &world.members[0].cluster;
    while cluster.pool_tolerance(PoolId::FIRST).unwrap().reads.is_none_or(|losses| losses.nodes == 0) {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

fn disks_that_may_fail(plan: &ClassPlan) -> [usize; 2] {
    [plan.tolerance_before, plan.tolerance_after].map(|tolerance| tolerance.unwrap().reads.unwrap().disks)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plan_has_the_figures_of_the_change_and_changes_nothing() {
    let node = start(6, "1+0", 1 << 30).await;
    node.put("key", bytes(1, 4 << 20)).await.unwrap();
    let classes = node.store.classes();
    assert_eq!(classes.suggested_command().unwrap(), "stonecrop admin class set STANDARD --erasure 4+2");
    let plan = classes.plan(STANDARD, &ClassRequest::Disks(erasure("4+2"))).await.unwrap();
    assert_eq!((plan.disks, plan.rewrite_bytes, plan.needed_bytes), (6, 4 << 20, 6 << 20));
    assert!((4 << 30..6 << 30).contains(&plan.capacity_bytes), "{plan:?}");
    assert!(disks_that_may_fail(&plan) == [0, 2] && !plan.lowers_tolerance && !plan.is_unchanged, "{plan:?}");
    assert!(node.cluster.topology().classes().is_initial());

    assert_eq!(set(&node, STANDARD, erasure("4+2")).await.unwrap().rewrite_bytes, 4 << 20);
    assert_eq!(node.cluster.topology().standard_table().profile().to_string(), "4+2");
    assert_eq!(classes.suggestion(), None);
    assert!(set(&node, STANDARD, erasure("4+2")).await.unwrap().is_unchanged);
    assert_eq!(node.cluster.topology().classes().pools.len(), 2);
    // The node restarts with the profile of its first start.
    let node = Node::open(node.stop().await, 6, "1+0").await;
    assert!(node.get("key").await.unwrap() == bytes(1, 4 << 20));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn omitted_settings_keep_their_values() {
    let node = start(6, "4+2", 1 << 30).await;
    let compressed = DiskRequest { is_compressed: Some(true), ..DiskRequest::default() };
    let plan = set(&node, INFREQUENT, compressed).await.unwrap();
    assert_eq!((plan.profile, plan.is_compressed), (erasure("4+2").profile, true));
    let plan = set(&node, INFREQUENT, erasure("2+2")).await.unwrap();
    assert_eq!((plan.profile, plan.is_compressed), (erasure("2+2").profile, true));
    assert!(set(&node, INFREQUENT, DiskRequest::default()).await.unwrap().is_unchanged);
    let classes = node.store.classes();
    assert!(classes.is_defined(INFREQUENT) && !classes.is_tier(INFREQUENT));
    for is_unchanged in [false, true] {
        let plan = classes.set(INFREQUENT, &ClassRequest::Remove, Consent::Absent).await.unwrap();
        assert_eq!((plan.is_unchanged, plan.is_compressed), (is_unchanged, false));
        assert!(!classes.is_defined(INFREQUENT));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lower_tolerance_needs_consent_while_any_data_has_the_higher_one() {
    let node = start(6, "4+2", 1 << 30).await;
    node.put("key", bytes(1, 1 << 20)).await.unwrap();
    let Err(Error::ConsentNeeded { reason }) = set(&node, STANDARD, erasure("1+0")).await else { panic!("accepted") };
    assert!(reason.contains("from (disks: 2, nodes: 0, racks: 0) to (disks: 0,"), "{reason}");
    let classes = node.store.classes();
    classes.set(STANDARD, &ClassRequest::Disks(erasure("1+0")), Consent::LowerTolerance).await.unwrap();
    // The object is still stored as 4+2, so 5+1 is weaker although it is stronger than the open pool.
    let plan = classes.plan(STANDARD, &ClassRequest::Disks(erasure("5+1"))).await.unwrap();
    assert!(plan.lowers_tolerance && disks_that_may_fail(&plan) == [2, 1], "{plan:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_disk_does_not_hide_a_lower_parity() {
    let node = start(6, "4+2", 1 << 30).await;
    node.lose(&[5]).await;
    let refused = set(&node, STANDARD, erasure("2+1")).await;
    assert!(matches!(refused, Err(Error::ConsentNeeded { .. })), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_disk_does_not_hide_that_a_wider_profile_tolerates_no_lost_node() {
    let settings = Settings { absence_max: Duration::from_secs(3600), ..Settings::new("2+1", Node::config()) };
    let world = World::start(settings, 3, 2).await;
    wait_for_node_tolerance(&world).await;
    world.lose(&[(2, 0)].into(), 2).await;
    let classes = world.members[0].store.classes();
    assert!(!classes.plan(INFREQUENT, &ClassRequest::Disks(erasure("1+1"))).await.unwrap().lowers_tolerance);
    let refused = classes.set(STANDARD, &ClassRequest::Disks(erasure("4+1")), Consent::Absent).await;
    let Err(Error::ConsentNeeded { reason }) = refused else { panic!("{refused:?}") };
    assert!(reason.contains("from (disks: 1, nodes: 1, racks: 0) to (disks: 1, nodes: 0,"), "{reason}");
    world.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plan_warns_if_writes_stop_after_a_loss_that_the_data_tolerates() {
    let world = World::start(Settings::new("2+1", Node::config()), 3, 2).await;
    wait_for_node_tolerance(&world).await;
    let cases = [("2+2", None), ("4+2", Some("node")), ("5+1", Some("disk")), ("1+0", None)];
    for (profile, domain) in cases {
        let plan = world.members[0].store.classes().plan(STANDARD, &ClassRequest::Disks(erasure(profile))).await;
        let warning = domain.map(|domain| format!("Writes to STANDARD can stop after the loss of 1 {domain}."));
        assert_eq!(plan.unwrap().notes, Vec::from_iter(warning), "{profile}");
    }
    world.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_command_takes_the_disks_that_a_class_needs_to_survive_a_rack() {
    let settings = Settings { nodes_per_rack: Some(1), ..Settings::new("2+1", Node::config()) };
    let mut world = World::start(settings, 2, 2).await;
    world.join(1).await;
    world.settle().await;
    let (Member { cluster, store, .. }, topology) = (&world.members[0], world.members[0].cluster.topology());
    for disk in topology.disks().keys() {
        cluster.label_disk(&disk.to_string(), "hdd").await.unwrap();
    }
    let disk_of = |node| topology.disks().iter().find(|(_, disk)| disk.node.0 == node).unwrap().0.to_string();
    let require = async |survives_rack| {
        let request = DiskRequest { disk_kind: Some(Some("hdd".to_owned())), survives_rack, ..erasure("2+1") };
        store.classes().set(INFREQUENT, &ClassRequest::Disks(request), Consent::LowerTolerance).await.unwrap();
    };
    require(Some(true)).await;
    for refused in [
        cluster.command_disk(&disk_of(3), DiskCommand::Drain).await.map(drop),
        cluster.label_disk(&disk_of(3), "ssd").await.map(drop),
        cluster.command_node(3, NodeCommand::Drain).await,
        cluster.command_node(3, NodeCommand::Remove).await,
    ] {
        assert!(matches!(refused, Err(cluster::Error::RackNeeded { class: INFREQUENT, safe: 2, .. })), "{refused:?}");
    }
    // The first rack keeps another disk.
    cluster.command_disk(&disk_of(1), DiskCommand::Drain).await.unwrap();
    require(Some(false)).await;
    cluster.command_node(3, NodeCommand::Drain).await.unwrap();
    world.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_space_check_counts_the_log_segments_of_further_metadata_mirrors() {
    let node = start(6, "4+2", 120 << 20).await;
    for number in 0..14 {
        node.put(&format!("key-{number}"), bytes(number, 8 << 20)).await.unwrap();
    }
    // Both profiles take 56 MiB of each disk, but only the first needs two further mirrors.
    let reason = refusal(&node, STANDARD, ClassRequest::Disks(erasure("2+4"))).await;
    assert!(reason.contains("would hold 56.0 MiB"), "{reason}");
    node.store.classes().plan(STANDARD, &ClassRequest::Disks(erasure("1+2"))).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_that_does_not_fit_the_disks_is_refused_with_the_numbers() {
    let node = start(6, "4+2", 1 << 30).await;
    let disks: Vec<String> = node.cluster.topology().disks().keys().map(ToString::to_string).collect();
    for disk in &disks[..4] {
        node.cluster.label_disk(disk, "hdd").await.unwrap();
    }
    let of_kind = |kind: &str, profile| DiskRequest { disk_kind: Some(Some(kind.to_owned())), ..erasure(profile) };
    for (request, expected) in [
        (ClassRequest::Disks(erasure("8+4")), "disks in service is 6, but must be at least 12"),
        (ClassRequest::Disks(of_kind("hdd", "4+2")), "of kind hdd in service is 4, but must be at least 6"),
        (ClassRequest::Disks(of_kind("Hard disk", "2+2")), "not a valid disk kind"),
        (ClassRequest::Disks(DiskRequest { survives_rack: Some(true), ..erasure("4+2") }), "only 2 can be placed"),
        (ClassRequest::Remove, "STANDARD cannot be removed"),
    ] {
        let reason = refusal(&node, STANDARD, request).await;
        assert!(reason.contains(expected), "{reason}");
    }
    assert_eq!(set(&node, INFREQUENT, of_kind("hdd", "2+2")).await.unwrap().disks, 4);
    let relabelled = node.cluster.label_disk(&disks[0], "ssd").await;
    assert!(matches!(relabelled, Err(cluster::Error::TooFewLeft { left: 3, .. })), "{relabelled:?}");
    node.cluster.label_disk(&disks[5], "ssd").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_profile_that_would_overfill_a_disk_is_refused() {
    let node = start(4, "3+1", 120 << 20).await;
    for number in 0..14 {
        node.put(&format!("key-{number}"), bytes(number, 8 << 20)).await.unwrap();
    }
    let reason = refusal(&node, STANDARD, ClassRequest::Disks(erasure("1+3"))).await;
    assert!(reason.contains("would take 448.0 MiB") && reason.contains("would hold 112.0 MiB"), "{reason}");
    // A new class has no data, so the same profile fits.
    assert_eq!(set(&node, INFREQUENT, erasure("1+3")).await.unwrap().rewrite_bytes, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_changes_of_different_classes_both_succeed() {
    let node = start(6, "4+2", 1 << 30).await;
    let (one, other) = tokio::join!(set(&node, STANDARD, erasure("2+2")), set(&node, INFREQUENT, erasure("1+2")));
    assert_eq!([one.unwrap().profile, other.unwrap().profile], [erasure("2+2").profile, erasure("1+2").profile]);
    assert_eq!(node.cluster.topology().classes().pools.len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_metadata_survives_as_many_lost_disks_as_the_plan_promises() {
    let node = start(6, "4+2", 1 << 30).await;
    // Reads need three of the six witnesses.
    assert_eq!(disks_that_may_fail(&set(&node, STANDARD, erasure("2+4")).await.unwrap()), [2, 3]);
    node.put("key", bytes(1, 1 << 20)).await.unwrap();
    while !node.cluster.mirrors().is_complete() {
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    let node = Node::open(node.stop().await, 6, "4+2").await;
    let mirrors = node.cluster.engine().mirrors();
    assert_eq!(mirrors.len(), 5, "a restart keeps the mirrors");
    let files = node.stop().await;
    mirrors[..3].iter().for_each(|mirror| files.vanish(mirror.directory.parent().unwrap()));
    let node = Node::open(files, 6, "4+2").await;
    assert!(node.get("key").await.unwrap() == bytes(1, 1 << 20));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_node_promises_more_lost_disks_than_the_metadata_survives() {
    // The sole voter keeps a majority of its nine witnesses after the loss of four.
    let world = World::start(Settings::new("2+2", Node::config()), 2, 9).await;
    let (voter, request) = (&world.members[0], ClassRequest::Disks(erasure("2+4")));
    voter.store.classes().set(INFREQUENT, &request, Consent::LowerTolerance).await.unwrap();
    let checking = async {
        for member in &world.members {
            member.cluster.publish_changes().await.unwrap();
            loop {
                let promised = member.cluster.pool_tolerance(PoolId(1)).unwrap().reads.unwrap().disks;
                let mirrors = voter.cluster.engine().mirrors().iter().filter(|mirror| mirror.complete).count();
                assert!(promised < mirrors, "{promised} disks may fail, with {mirrors} mirrors");
                if promised == 4 {
                    break;
                }
                member.cluster.overview().await.unwrap();
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(120), checking).await.expect("the further mirrors never count");
    world.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replaced_layouts_are_deleted_after_all_other_pools_are_gone() {
    let mut world = World::start(Settings::new("1+1", Node::config()), 2, 1).await;
    let Member { cluster, store, maintenance, queues, .. } = world.members.remove(0);
    let (bucket, keys) = (store.buckets().find("bucket").await.unwrap(), || (0..32).map(|key| key.to_string()));
    for key in keys() {
        let request = PutRequest { storage_class: Some(INFREQUENT.name().to_owned()), ..PutRequest::default() };
        store.put_object(&bucket, &key, request, Box::new(Bytes::from(bytes(1, 20_000)))).await.unwrap();
    }
    store.classes().set(INFREQUENT, &ClassRequest::Disks(erasure("1+0")), Consent::LowerTolerance).await.unwrap();
    // The follower rewrites its share. Only the leader deletes the replaced layouts.
    world.members[0].maintenance.rewriter().run_pass().await.unwrap();
    for key in keys() {
        store.delete_object(&bucket, Deletion::of(&key)).await.unwrap();
    }
    store.classes().set(INFREQUENT, &ClassRequest::Remove, Consent::LowerTolerance).await.unwrap();
    for command in [Command::SealPool(SealPool { pool: PoolId(1) }), Command::DropPool(DropPool { pool: PoolId(1) })] {
        cluster.consensus().propose(command).await.unwrap().unwrap();
    }
    cluster.publish_changes().await.unwrap();
    let listed = || query::deletions(cluster.consensus().newest().view.as_ref(), PoolId::FIRST, u64::MAX, None, 1);
    assert_eq!((listed().unwrap().len(), cluster.topology().classes().pools.len()), (1, 1));

    let background = Background::start(&maintenance, queues);
    let deleting = async {
        while !listed().unwrap().is_empty() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(120), deleting).await.expect("the replaced layouts are never deleted");
    background.stop().await;
    world.close().await;
    cluster.close().await.unwrap();
}
