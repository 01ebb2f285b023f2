//! Small objects in bundles: they stay readable through packing, rewriting, lost disks and full disks.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use env::{Env, SimFiles};
use futures_util::TryStreamExt;
use store::bucket::{Bucket, NewBucket};
use store::class::{ClassRequest, Consent, DiskRequest, StorageClass};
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
        let (append, more) =
            (Append { offset: body.len() as u64, names_encryption: false, expected: None }, Bytes::from("more"));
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
async fn the_rewriting_of_bundles_obeys_the_rate_limit_until_it_is_removed() {
    let node = with_packed(WIDTH).await;
    node.delete_numbered(0..4).await;
    node.maintenance.rewriter().set_rate(Some(1)).await.unwrap();
    let mut rewriting = Box::pin(node.rewrite_bundles(BundleSelection::Due));
    assert!(tokio::time::timeout(Duration::from_secs(1), &mut rewriting).await.is_err());
    node.maintenance.rewriter().set_rate(None).await.unwrap();
    assert_eq!(rewriting.await, 1);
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
    node.destroy_shards(&[1, 4, 5]).await;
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

impl Node {
    /// Deletes the shards with these indices of all stripes, and reports them as missing.
    async fn destroy_shards(&self, indices: &[u8]) {
        for disk in self.cluster.topology().local_disks() {
            let shards = crate::node::held_by(disk).into_iter().map(|shard| shard.identity);
            disk.delete(&disk::Permit::issue(), shards.filter(|shard| indices.contains(&shard.index)).collect())
                .await
                .unwrap();
        }
        self.maintenance.shard_auditor().run().await.unwrap();
    }

    /// Returns those of `numbers` that `bucket` delivers. No object may have wrong bytes.
    async fn readable_among(&self, bucket: &Bucket, numbers: &BTreeSet<u64>) -> BTreeSet<u64> {
        let mut readable = BTreeSet::new();
        for &number in numbers {
            let Ok(reader) = self.store.get_object(bucket, &number.to_string(), GetRequest::default()).await else {
                continue;
            };
            if let Ok(chunks) = reader.body.try_collect::<Vec<Bytes>>().await {
                assert!(chunks.concat() == bytes(number, SIZE), "object {number}");
                readable.insert(number);
            }
        }
        readable
    }
}

/// Plays a random history of deletions, salvages, rewrites and power cuts after a loss. A snapshot keeps all objects.
async fn check_survivors(seed: u64) {
    let (mut node, all) = (with_packed(2 * WIDTH).await, BTreeSet::from_iter(0..2 * WIDTH));
    let mut dice = bytes(seed, 64).into_iter();
    let mut roll = |sides: u8| dice.next().unwrap() % sides;
    node.store.snapshots().take(TakeSnapshot::manual(node.bucket().await.id, "kept".to_owned())).await.unwrap();
    let snapshot = node.store.snapshots().list(&node.bucket().await).await.unwrap().pop().unwrap().bucket;
    let first = roll(6);
    node.destroy_shards(&[first, (first + 1) % 6, (first + 2 + roll(3)) % 6]).await;
    let survivors = node.readable_among(&snapshot, &all).await;
    let (lost, mut deleted) = (&all - &survivors, BTreeSet::new());
    assert!(!survivors.is_empty() && !lost.is_empty(), "seed {seed}");
    for _ in 0..6 {
        match roll(4) {
            0 => {
                // A salvage that is cut short, and followed by a power cut.
                let (packer, limit) = (node.maintenance.packer().clone(), Duration::from_micros(200) * roll(20).into());
                drop(tokio::time::timeout(limit, async move { packer.salvage().await }).await);
                node = Node::open_with(node.cut_power(seed).await, 6, "4+2", config()).await;
            }
            1 => drop(node.maintenance.packer().rewrite(BundleSelection::All).await.unwrap()),
            _ => {
                let numbers = [roll(16), roll(16), roll(16)].map(u64::from);
                node.delete_numbered(numbers).await;
                deleted.extend(numbers);
            }
        }
        assert_eq!(node.readable_among(&snapshot, &all).await, survivors, "seed {seed}");
    }
    node.maintenance.packer().salvage().await.unwrap();
    node.maintenance.packer().pack_closed().await.unwrap();
    node.destroy_shards(&[0, 1, 2, 3, 4, 5]).await;
    assert_eq!(node.readable_among(&snapshot, &all).await, survivors, "seed {seed}: without the old shards");

    let listed = node.maintenance.lost_versions(VersionCursor::default()).await.unwrap().versions;
    let expected = |number: &u64| {
        let snapshot = deleted.contains(number).then(|| "kept".to_owned());
        (if snapshot.is_some() { "bucket--at-kept" } else { "bucket" }.to_owned(), snapshot, number.to_string())
    };
    assert_eq!(listed.len(), lost.len(), "seed {seed}: {listed:?}");
    let listed: BTreeSet<_> = listed.into_iter().map(|it| (it.bucket, it.snapshot, it.key)).collect();
    assert_eq!(listed, lost.iter().map(expected).collect(), "seed {seed}");
    let counted = node.maintenance.unreadable_objects().await.unwrap();
    assert_eq!((counted.count, counted.is_truncated, counted.is_overestimated), (lost.len(), false, false));

    node.store.buckets().delete(&snapshot).await.unwrap();
    node.delete_numbered(lost).await;
    let node = Node::open_with(node.stop().await, 6, "4+2", config()).await;
    node.maintenance.packer().pack_closed().await.unwrap();
    assert_eq!(node.totals().await, [0, (&survivors - &deleted).len() as u64, 0], "seed {seed}: packed again");
    node.assert_numbered(&survivors - &deleted).await;
    assert!(node.maintenance.fsck().await.unwrap().is_clean(), "seed {seed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survivors_outlive_their_damaged_bundle_while_a_snapshot_keeps_the_lost_members() {
    for seed in 0..2 {
        check_survivors(seed).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nightly_survivors_outlive_their_damaged_bundle_in_many_histories() {
    for seed in 2..30 {
        check_survivors(seed).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_background_tasks_protect_the_survivors_of_a_bundle() {
    let node = with_packed(WIDTH).await;
    node.destroy_shards(&[1, 4, 5]).await;
    let background = crate::background::start_background(&node.maintenance).await;
    let salvaged = async {
        while node.totals().await != [6, 2, 6] {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(120), salvaged).await.unwrap();
    background.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_of_a_deleted_bucket_is_searched_for_lost_versions() {
    let node = with_packed(WIDTH).await;
    let bucket = node.bucket().await;
    node.store.snapshots().take(TakeSnapshot::manual(bucket.id, "kept".to_owned())).await.unwrap();
    node.delete_numbered(0..WIDTH).await;
    node.store.buckets().delete(&bucket).await.unwrap();
    node.store.buckets().create(NewBucket::new("other", "owner")).await.unwrap();
    node.destroy_shards(&[1, 4, 5]).await;
    let page = node.maintenance.lost_versions(VersionCursor::default()).await.unwrap();
    let listed: Vec<_> = page.versions.iter().map(|it| (it.snapshot.as_deref(), it.key.as_str())).collect();
    assert_eq!((listed, &page.next), (vec![(Some("kept"), "2"), (Some("kept"), "3")], &None));
    node.store.buckets().find(&page.versions[0].bucket).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_count_of_lost_members_of_a_compressed_bundle_is_an_upper_bound() {
    let node = start_with(SimFiles::new(1), config()).await;
    let request = ClassRequest::Disks(DiskRequest { is_compressed: Some(true), ..DiskRequest::default() });
    node.store.classes().set(StorageClass::Standard, &request, Consent::LowerTolerance).await.unwrap();
    node.maintenance.packer().begin().await.unwrap();
    for number in 0..WIDTH {
        node.put(&number.to_string(), bytes(number, 500).repeat(20)).await.unwrap();
    }
    node.maintenance.packer().pack_closed().await.unwrap();
    node.destroy_shards(&[1, 4, 5]).await;
    let counted = node.maintenance.unreadable_objects().await.unwrap();
    let listed = node.maintenance.lost_versions(VersionCursor::default()).await.unwrap().versions;
    assert!(counted.is_overestimated && listed.len() <= counted.count, "{counted:?}");
    let sentence = node.store.health_status().with_unreadable(&counted).sentence();
    assert!(sentence.starts_with("LOST: at most 8 objects"), "{sentence}");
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
async fn nightly_bundles_with_few_dead_members_are_rewritten_on_disks_that_refuse_new_shards() {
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
    node.delete_numbered(0..WIDTH / 8).await;
    assert_eq!(node.rewrite_bundles(BundleSelection::Due).await, 1);
    node.assert_numbered(WIDTH / 8..WIDTH).await;
}
