//! Small objects in bundles: they stay readable through packing, rewriting, lost disks and full disks.

use std::time::Duration;

use bytes::Bytes;
use env::{Env, SimFiles};
use store::bucket::NewBucket;
use store::snapshot::TakeSnapshot;
use store::write::append::Append;
use store::write::copy::{CopyRequest, CopySource};
use store::{
    BundleConfig, BundleSelection, ByteRange, ConversionCursor, Deletion, Error, GetRequest, PutRequest,
    ReadConditions, Rewritten, StoreConfig, Unbundled, VersionCursor,
};

use crate::annotations::annotate;
use crate::encryption::{self, protections, unlock};
use crate::node::{Node, bytes, disk_path};

/// Members of a bundle in these tests.
const WIDTH: u64 = 8;
const SIZE: usize = 10_000;

fn config() -> StoreConfig {
    StoreConfig { bundles: BundleConfig { last_position: 7, ..BundleConfig::default() }, ..Node::config() }
}

async fn start_with(files: SimFiles, config: StoreConfig) -> Node {
    let node = Node::open_with(files, 6, "4+2", config).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    node
}

/// Returns a node with `count` objects in bundles. The key of each is its seed.
async fn with_packed(count: u64) -> Node {
    let node = start_with(SimFiles::new(1), config()).await;
    node.maintenance.packer().begin().await.unwrap();
    node.put_numbered(0..count).await;
    assert_eq!(node.maintenance.packer().pack_closed().await.unwrap(), count / WIDTH);
    node
}

impl Node {
    async fn put_numbered(&self, numbers: impl IntoIterator<Item = u64>) {
        for number in numbers {
            self.put(&number.to_string(), bytes(number, SIZE)).await.unwrap();
        }
    }

    async fn assert_numbered(&self, numbers: impl IntoIterator<Item = u64>) {
        for number in numbers {
            assert!(self.get(&number.to_string()).await.unwrap() == bytes(number, SIZE), "object {number}");
        }
    }

    /// Deletes objects, and retires their members.
    async fn delete_numbered(&self, numbers: impl IntoIterator<Item = u64>) {
        for number in numbers {
            self.store.delete_object(&self.bucket().await, Deletion::of(&number.to_string())).await.unwrap();
        }
        self.maintenance.reclaimer().run().await.unwrap();
    }

    /// Returns the waiting, the packed and the dead bytes, in objects of `SIZE` bytes.
    async fn totals(&self) -> [u64; 3] {
        let report = self.maintenance.packer().report().await.unwrap();
        [report.waiting_bytes, report.packed_bytes, report.dead_bytes].map(|bytes| bytes / SIZE as u64)
    }

    async fn rewrite_bundles(&self, selection: BundleSelection) -> u64 {
        let Rewritten { bundles, unreadable: 0 } = self.maintenance.packer().rewrite(selection).await.unwrap() else {
            panic!("a bundle is unreadable");
        };
        self.maintenance.rewriter().run_pass().await.unwrap();
        bundles
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_are_readable_while_they_wait_once_packed_and_without_two_disks() {
    let node = with_packed(2 * WIDTH + 3).await;
    assert_eq!((node.totals().await, node.shard_count()), ([3, 2 * WIDTH, 0], 12));
    let report = node.maintenance.fsck().await.unwrap();
    assert!(report.is_clean() && report.bundles == 2 && report.unnamed_writes == 0, "{report:?}");
    let node = Node::open_with(node.cut_power(1).await, 6, "4+2", config()).await;
    for lost in [&[][..], &[4, 5], &[0, 3]] {
        node.lose(lost).await;
        node.assert_numbered(0..2 * WIDTH + 3).await;
    }
    let request = GetRequest { range: Some(ByteRange::Between(5, 700)), ..GetRequest::default() };
    assert!(node.get_with("3", request).await.unwrap().1 == bytes(3, SIZE)[5..=700]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn encrypted_members_can_be_read_copied_and_appended_to() {
    let node = start_with(SimFiles::new(1), config()).await;
    unlock(&node);
    node.maintenance.packer().begin().await.unwrap();
    let (protections, bucket, body) = (protections(), node.bucket().await, bytes(1, 16 << 10));
    let all = || protections.iter().map(Some).chain([None]).zip(["a", "b", "c", "d", "e"]);
    for (protection, key) in all() {
        encryption::put(&node, key, &body, protection).await;
    }
    node.put_numbered(0..3).await;
    assert_eq!(node.maintenance.packer().pack_closed().await.unwrap(), 1);
    for (protection, key) in all() {
        assert!(encryption::get(&node, key, protection).await.unwrap().1 == body, "{key}");
    }
    for key in ["a", "e"] {
        let conditions = ReadConditions::default();
        let source =
            CopySource { bucket: bucket.clone(), key: key.to_owned(), version: None, conditions, customer_key: None };
        node.store.copy_object(&source, &bucket, "copy", CopyRequest::default()).await.unwrap();
        assert!(node.get("copy").await.unwrap() == body, "{key}");
        let (append, more) = (Append { offset: body.len() as u64, names_encryption: false }, Bytes::from("more"));
        node.store.append_object(&bucket, key, &append, PutRequest::default(), Box::new(more)).await.unwrap();
        assert!(node.get(key).await.unwrap() == [&body[..], b"more"].concat(), "{key}");
    }
    assert_eq!(node.maintenance.reclaimer().run().await.unwrap().members, 3, "two appended objects and one copy");
    assert!(node.maintenance.fsck().await.unwrap().is_clean());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bundle_is_rewritten_when_a_third_is_dead_or_on_request_and_goes_with_its_last_member() {
    let node = with_packed(3 * WIDTH).await;
    node.delete_numbered([0, 1, 8, 9, 10].into_iter().chain(16..24)).await;
    assert_eq!(node.totals().await, [0, 11, 5]);
    assert_eq!((node.rewrite_bundles(BundleSelection::Due).await, node.totals().await), (1, [0, 11, 2]));
    assert_eq!((node.rewrite_bundles(BundleSelection::All).await, node.totals().await), (1, [0, 11, 0]));
    node.assert_numbered((2..8).chain(11..16)).await;
    node.maintenance.garbage_collector().run().await.unwrap();
    assert_eq!(node.shard_count(), 12);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_dead_member_makes_its_bundle_due_at_the_maximum_age() {
    let node = with_packed(WIDTH).await;
    node.delete_numbered([0]).await;
    assert_eq!(node.rewrite_bundles(BundleSelection::Due).await, 0);
    let bundles = BundleConfig { dead_age_max: Duration::ZERO, ..config().bundles };
    let node = Node::open_with(node.stop().await, 6, "4+2", StoreConfig { bundles, ..config() }).await;
    assert_eq!(node.rewrite_bundles(BundleSelection::Due).await, 1);
    node.assert_numbered(1..WIDTH).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_keeps_its_members_until_it_is_deleted() {
    let node = with_packed(WIDTH).await;
    let bucket = node.bucket().await;
    node.store.snapshots().take(TakeSnapshot::manual(bucket.id, "kept".to_owned())).await.unwrap();
    node.delete_numbered(0..WIDTH).await;
    assert_eq!(node.totals().await, [0, WIDTH, 0]);
    let snapshot = node.store.snapshots().list(&bucket).await.unwrap().pop().unwrap().bucket;
    node.store.get_object(&snapshot, "5", GetRequest::default()).await.unwrap();
    node.store.buckets().delete(&snapshot).await.unwrap();
    assert_eq!(node.maintenance.reclaimer().run().await.unwrap().members, WIDTH);
    assert_eq!(node.totals().await, [0, 0, 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_wait_while_a_disk_is_absent_and_bundles_are_rebuilt_and_encoded_again() {
    let node = with_packed(WIDTH).await;
    node.lose(&[5]).await;
    node.put_numbered(WIDTH..2 * WIDTH).await;
    assert!(matches!(node.maintenance.packer().pack_closed().await, Err(Error::TooFewDisks { .. })));
    node.replace(&[5]).await;
    node.maintenance.rebuilder().run().await.unwrap();
    assert_eq!((node.maintenance.packer().pack_closed().await.unwrap(), node.shard_count()), (1, 12));
    node.set_profile("2+1").await;
    node.finish_rewriting().await;
    assert_eq!(node.shard_count(), 6);
    node.delete_numbered(0..4).await;
    assert_eq!((node.rewrite_bundles(BundleSelection::Due).await, node.shard_count()), (1, 6));
    node.assert_numbered(4..2 * WIDTH).await;
    assert!(node.maintenance.fsck().await.unwrap().is_clean());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exactly_the_unreadable_members_of_a_lost_bundle_are_reported_and_deleting_them_saves_the_rest() {
    let node = with_packed(WIDTH).await;
    for disk in node.cluster.topology().local_disks() {
        let shards = crate::node::held_by(disk).into_iter().map(|shard| shard.identity);
        disk.delete(shards.filter(|shard| [1, 4, 5].contains(&shard.index)).collect()).await.unwrap();
    }
    node.maintenance.shard_auditor().run().await.unwrap();
    node.assert_numbered([0, 1, 4, 5, 6, 7]).await;
    assert!(matches!(node.get("2").await, Err(Error::Unavailable { .. })));
    let lost = node.maintenance.lost_versions(VersionCursor::default()).await.unwrap().versions;
    assert_eq!(lost.iter().map(|version| version.key.as_str()).collect::<Vec<_>>(), ["2", "3"]);
    assert_eq!(node.maintenance.unreadable_objects().await.unwrap().count, 2);
    let named = node.maintenance.fsck().await.unwrap().lost_objects;
    assert_eq!(named, ["(small objects in bundle 0, of buckets or their snapshots)", "bucket/2", "bucket/3"]);

    node.delete_numbered([2]).await;
    assert_eq!(node.maintenance.packer().rewrite(BundleSelection::All).await.unwrap().unreadable, 1);
    node.delete_numbered([3]).await;
    assert_eq!(node.rewrite_bundles(BundleSelection::Due).await, 1);
    assert!(node.maintenance.fsck().await.unwrap().is_clean());
    node.assert_numbered([0, 1, 4, 5, 6, 7]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_conversion_moves_older_bodies_into_bundles_and_needs_a_suitable_class() {
    let unsuitable = Node::start(2, "1+1").await;
    let refused = unsuitable.maintenance.packer().convert(ConversionCursor::default()).await;
    assert!(matches!(refused, Err(Error::ClassRefused { .. })), "{refused:?}");

    let node = start_with(SimFiles::new(1), config()).await;
    node.put_numbered(0..WIDTH + 1).await;
    node.put("tiny", bytes(0, 256)).await.unwrap();
    annotate(&node, "0", "note", "first").await.unwrap();
    let bucket = node.bucket().await;
    node.store.snapshots().take(TakeSnapshot::manual(bucket.id, "before".to_owned())).await.unwrap();
    let (mut cursor, mut objects) = (Some(ConversionCursor::default()), 0);
    while let Some(from) = cursor {
        let done = node.maintenance.packer().convert(from).await.unwrap();
        (cursor, objects) = (done.next, objects + done.converted.objects);
    }
    assert_eq!((objects, node.totals().await), (WIDTH + 1, [1, WIDTH, 0]));
    let again = node.maintenance.packer().convert(ConversionCursor::default()).await.unwrap();
    assert_eq!(again.converted, Unbundled::default());
    let snapshot = node.store.snapshots().list(&bucket).await.unwrap().pop().unwrap().bucket;
    let effects = node.store.snapshots().whole_effects(&bucket, &snapshot, None).await.unwrap().effects;
    assert_eq!(effects.len(), 0, "a restore would change no object");
    annotate(&node, "0", "note", "second").await.unwrap();
    let effects = node.store.snapshots().whole_effects(&bucket, &snapshot, None).await.unwrap().effects;
    assert_eq!(effects.len(), 1, "a restore would change the annotation");
    node.assert_numbered(0..WIDTH + 1).await;
    assert!(node.get("tiny").await.unwrap() == bytes(0, 256));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backlog_is_packed_on_disks_that_refuse_new_shards_for_the_sake_of_the_metadata() {
    let node = start_with(SimFiles::new(1), config()).await;
    node.maintenance.packer().begin().await.unwrap();
    node.put_numbered(0..WIDTH).await;
    node.cluster.topology().local_disks().for_each(|disk| disk.keep_free(0, u64::MAX / 2));
    assert_eq!(node.maintenance.packer().pack_closed().await.unwrap(), 1);
    node.assert_numbered(0..WIDTH).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sparse_bundles_are_rewritten_on_disks_that_refuse_new_shards() {
    let files = SimFiles::new(1);
    for path in (0..6).map(disk_path) {
        files.mount(&path);
        files.set_capacity(&path, 120 << 20);
    }
    let mut cluster = Node::cluster_config(6, "4+2");
    cluster.meta.log_segment_bytes = 1 << 20;
    let node = Node::open_configured(Env::real(), files, cluster, config()).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    node.maintenance.packer().begin().await.unwrap();
    node.put_numbered(0..WIDTH).await;
    node.maintenance.packer().pack_closed().await.unwrap();
    for number in 0.. {
        match node.put(&format!("large-{number}"), bytes(number, 8 << 20)).await {
            Err(Error::DiskFull) => break,
            stored => drop(stored.unwrap()),
        }
    }
    let mut topologies = node.cluster.subscribe();
    topologies.wait_for(|topology| topology.disks().values().any(|disk| disk.state().is_full())).await.unwrap();
    node.delete_numbered(0..WIDTH / 2).await;
    assert_eq!(node.rewrite_bundles(BundleSelection::Due).await, 1);
    node.assert_numbered(WIDTH / 2..WIDTH).await;
}
