//! Tiers: data moves to a remote bucket and back, is read through, and leaves nothing behind.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::{CopyCheck, Provenance};
use encryption::Protection;
use env::{Entropy, SeededEntropy, SimFiles};
use replication_wire::readability::{Cause, Depth, Readability};
use store::bucket::NewBucket;
use store::class::{ClassRequest, Consent, StorageClass};
use store::tier::{MemoryTier, SweepMode, SweepReport, TierFault, TierRequest};
use store::{ByteRange, Error, Freshness, GetRequest, PutRequest, Result, StoreConfig, VersionCursor};

use crate::layouts::{lost_versions, repair_first, unreadable_versions};
use crate::node::{Node, bytes};

pub const MIB: usize = 1 << 20;
pub const CLASS: StorageClass = StorageClass::GlacierIr;

/// A node with the class `CLASS` at a tier.
pub struct Tiered {
    pub node: Node,
    pub tier: MemoryTier,
}

pub fn request() -> TierRequest {
    let url = "https://tier.invalid/cold/prefix".to_owned();
    TierRequest { url, region: None, access_key: "access".to_owned(), secret_key: "secret".to_owned() }
}

impl Tiered {
    pub async fn start() -> Self {
        Self::define(crate::encryption::start().await).await
    }

    /// Starts a node with one disk and the given settings.
    pub async fn start_with(config: StoreConfig) -> Self {
        let node = Node::open_with(SimFiles::new(1), 1, "1+0", config).await;
        node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
        crate::encryption::unlock(&node);
        Self::define(node).await
    }

    async fn define(node: Node) -> Self {
        let tiered = Self { node, tier: MemoryTier::default() };
        tiered.node.store.tiers().set_connector(Arc::new(tiered.tier.clone()));
        tiered.set(CLASS, ClassRequest::Tier(request())).await.unwrap();
        assert!(tiered.tier.objects().is_empty(), "the test object is deleted");
        tiered
    }

    pub async fn set(&self, class: StorageClass, request: ClassRequest) -> Result<()> {
        self.node.store.classes().set(class, &request, Consent::LowerTolerance).await.map(drop)
    }

    pub async fn put(&self, key: &str, body: &[u8], protection: Option<Protection>) {
        let request = PutRequest { storage_class: Some(CLASS.name().to_owned()), protection, ..PutRequest::default() };
        let body = Box::new(Bytes::copy_from_slice(body));
        self.node.store.put_object(&self.node.bucket().await, key, request, body).await.unwrap();
    }

    /// Runs the rewriter and garbage collection often enough for all their steps.
    pub async fn settle(&self) {
        for _ in 0..5 {
            self.node.maintenance.rewriter().run_pass().await.unwrap();
            self.node.maintenance.garbage_collector().run().await.unwrap();
        }
    }

    /// Stores small objects at the tier.
    pub async fn fill(&self, keys: &[&str]) {
        for key in keys {
            self.put(key, &bytes(1, 20_000), None).await;
        }
        self.settle().await;
    }

    async fn get_range(&self, key: &str, start: usize, end: usize) -> Result<Vec<u8>> {
        let range = Some(ByteRange::Between(start as u64, end as u64 - 1));
        Ok(self.node.get_with(key, GetRequest { range, ..GetRequest::default() }).await?.1)
    }

    async fn sweep(&self, mode: SweepMode) -> SweepReport {
        self.node.store.tiers().sweep(&request(), mode).await.unwrap()
    }

    async fn is_readable(&self) -> bool {
        let readability = self.node.store.records().readability(&self.node.bucket().await).await.unwrap();
        matches!(readability, Readability::Readable)
    }

    async fn end_intent_epoch(&self) {
        for _ in 0..2 {
            self.node.maintenance.intent_epochs().advance().await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_range_is_read_through_and_all_bytes_come_back() {
    let (tiered, body) = (Tiered::start().await, bytes(1, 17 * MIB + 5));
    tiered.put("plain", &body, None).await;
    tiered.put("encrypted", &body, Some(Protection::S3)).await;
    tiered.settle().await;
    assert_eq!((tiered.node.shard_count(), tiered.tier.objects().len()), (0, 4));
    let entropy = SeededEntropy::new(2);
    let random = |limit: usize| {
        let mut value = [0; 8];
        entropy.fill(&mut value);
        usize::from_le_bytes(value) % limit
    };
    let edges =
        [(0, 1), (65_535, 65_537), (16 * MIB - 1, 16 * MIB), (15 * MIB, 17 * MIB), (17 * MIB + 4, 17 * MIB + 5)];
    let others = (0..30).map(|_| random(body.len())).map(|start| (start, body.len().min(start + 1 + random(MIB))));
    for (start, end) in edges.into_iter().chain(others) {
        for key in ["plain", "encrypted"] {
            assert!(tiered.get_range(key, start, end).await.unwrap() == body[start..end], "{key} {start}..{end}");
        }
    }
    let before = tiered.tier.read_count();
    tiered.get_range("plain", 100, 5 * MIB).await.unwrap();
    assert_eq!(tiered.tier.read_count(), before + 1, "a range is one request");

    tiered.set(CLASS, ClassRequest::Remove).await.unwrap();
    tiered.node.finish_rewriting().await;
    assert!(tiered.tier.objects().is_empty());
    assert!(tiered.node.get("plain").await.unwrap() == body && tiered.node.get("encrypted").await.unwrap() == body);
    assert!(tiered.node.maintenance.fsck().await.unwrap().is_clean());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tier_sees_no_plaintext_and_cannot_substitute_bytes() {
    let tiered = Tiered::start().await;
    tiered.put("one", &[b'x'; 100_000], None).await;
    tiered.put("other", &[b'x'; 100_000], None).await;
    tiered.settle().await;
    let objects: Vec<_> = tiered.tier.objects().into_iter().collect();
    let [(first_url, first), (second_url, second)] = &objects[..] else { panic!("each write has one object") };
    assert!(first.windows(16).all(|window| window != [b'x'; 16]));
    tiered.tier.insert(first_url, second.clone());
    tiered.tier.insert(second_url, second.slice(..70_000));
    for key in ["one", "other"] {
        assert!(matches!(tiered.node.get(key).await, Err(Error::LostAtTier { .. })), "{key}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tier_that_fails_affects_only_its_own_objects() {
    let (tiered, body) = (Tiered::start().await, bytes(1, 4 * MIB));
    tiered.put("cold", &body, None).await;
    tiered.node.put("warm", body.clone()).await.unwrap();
    tiered.settle().await;
    tiered.tier.set_fault(Some(TierFault::Hanging));
    // Together these downloads want twice the memory of the store.
    let hanging = futures_util::future::join_all((0..32).map(|_| tiered.node.get("cold")));
    let before = tiered.tier.read_count();
    let local = async {
        while tiered.tier.read_count() < before + 4 {
            tokio::task::yield_now().await;
        }
        tiered.node.put("warm", body.clone()).await.unwrap();
        tiered.node.get("warm").await.unwrap()
    };
    tokio::select! {
        _ = hanging => panic!("the local requests waited for the tier"),
        read = local => assert!(read == body),
    }
    tiered.tier.set_fault(Some(TierFault::Down));
    assert!(matches!(tiered.node.get("cold").await, Err(Error::TierUnavailable { .. })));
    tiered.tier.set_fault(None);
    assert!(tiered.node.get("cold").await.unwrap() == body);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upload_to_a_tier_that_hangs_does_not_delay_a_change_of_the_erasure_code() {
    let tiered = Tiered::start().await;
    // The upload of a write of this size times out only after several minutes.
    tiered.put("cold", &bytes(1, 16 * MIB), None).await;
    tiered.node.put("warm", bytes(2, 100_000)).await.unwrap();
    // The upload that the PUT has queued fails, so it is left to the passes.
    tiered.tier.set_fault(Some(TierFault::Down));
    tiered.node.maintenance.rewriter().run_pass().await.unwrap();
    tiered.tier.set_fault(Some(TierFault::Hanging));
    tiered.node.set_profile("2+2").await;
    let before = tiered.node.shard_count();
    let copied = async {
        while tiered.node.shard_count() < before + 4 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        _ = tiered.node.maintenance.rewriter().run_pass() => panic!("the pass ended although the tier hangs"),
        copied = tokio::time::timeout(Duration::from_secs(120), copied) => copied.expect("the copy waits for the tier"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sweep_deletes_only_unknown_objects_whose_intent_epoch_is_over() {
    let (tiered, body) = (Tiered::start().await, bytes(1, 100_000));
    for key in ["a", "b", "c", "d"] {
        tiered.put(key, &body, None).await;
    }
    tiered.settle().await;
    let live = tiered.tier.objects().into_keys().next().unwrap();
    tiered.tier.insert(&format!("{live}.copy"), Bytes::from_static(b"foreign"));
    let kept = tiered.tier.objects();
    tiered.tier.set_fault(Some(TierFault::ResponsesLost));
    let refused = tiered.set(StorageClass::Glacier, ClassRequest::Tier(request())).await;
    assert!(matches!(refused, Err(Error::ClassRefused { .. })));
    tiered.tier.set_fault(None);
    let (_, orphan) = tiered.tier.objects().into_iter().find(|(url, _)| !kept.contains_key(url)).unwrap();

    assert_eq!(tiered.sweep(SweepMode::Delete).await, SweepReport { objects: 0, bytes: 0, kept: 5, recent: 1 });
    tiered.end_intent_epoch().await;
    let expected = SweepReport { objects: 1, bytes: orphan.len() as u64, kept: 5, recent: 0 };
    assert_eq!(tiered.sweep(SweepMode::DryRun).await, expected);
    let (rewriter, before) = (tiered.node.maintenance.rewriter(), tiered.node.maintenance.health_status());
    rewriter.audit_tiers().await.unwrap();
    let status = rewriter.report(Freshness::LastPass).await.unwrap().add_to(before.clone());
    assert!(status.sentence().contains("has unused objects (1;"), "{status:?}");
    assert_eq!((status.state, status.warnings), (before.state, Vec::new()));
    assert_eq!(tiered.sweep(SweepMode::Delete).await, expected);
    assert_eq!(tiered.tier.objects(), kept);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_audit_names_the_objects_whose_data_is_missing_or_truncated() {
    let tiered = Tiered::start().await;
    for (key, size) in (0..8).zip(100_000..) {
        tiered.put(&format!("key-{key}"), &bytes(1, size), None).await;
    }
    tiered.settle().await;
    let rewriter = tiered.node.maintenance.rewriter();
    assert!(rewriter.audit_tiers().await.unwrap());
    for (url, body) in tiered.tier.objects() {
        // Each object has two authentication tags.
        match body.len() - 32 - 100_000 {
            2 => tiered.tier.remove(&url),
            7 => tiered.tier.insert(&url, body.slice(1..)),
            _ => {}
        }
    }
    assert!(!rewriter.audit_tiers().await.unwrap());
    let warnings = rewriter.report(Freshness::LastPass).await.unwrap().tier_warnings.join("; ");
    let named: Vec<_> = (0..8).filter(|key| warnings.contains(&format!("key-{key}"))).collect();
    assert_eq!(named, [2, 7], "{warnings}");
    assert_eq!(tiered.tier.read_count(), 1, "only the test of the tier has read an object");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retired_layout_is_deleted_once_the_tier_accepts_deletions() {
    let tiered = Tiered::start().await;
    tiered.put("key", &bytes(1, 100_000), None).await;
    tiered.settle().await;
    tiered.tier.set_fault(Some(TierFault::ReadOnly));
    tiered.node.put("key", Vec::new()).await.unwrap();
    tiered.settle().await;
    assert_eq!(tiered.tier.objects().len(), 1);
    tiered.tier.set_fault(None);
    tiered.settle().await;
    assert!(tiered.tier.objects().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_deleted_at_a_tier_while_the_metadata_is_in_doubt() {
    let tiered = Tiered::start().await;
    tiered.put("key", &bytes(1, 100_000), None).await;
    tiered.settle().await;
    crate::doubts::raise(&tiered.node, 1, true).await;
    tiered.node.put("key", Vec::new()).await.unwrap();
    tiered.settle().await;
    let refused = tiered.node.store.tiers().sweep(&request(), SweepMode::Delete).await.unwrap_err();
    assert!(refused.to_string().contains("metadata confirm"), "{refused}");
    assert_eq!(tiered.sweep(SweepMode::DryRun).await.kept, 1);
    crate::doubts::confirm_all(&tiered.node).await;
    tiered.settle().await;
    assert!(tiered.tier.objects().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_deletes_nothing_at_a_tier_until_it_claims_it() {
    let tiered = Tiered::start().await;
    tiered.put("key", &bytes(1, 100_000), None).await;
    tiered.settle().await;
    CopyCheck::new(tiered.node.cluster.clone(), Provenance::Copy).is_copy().await.unwrap();
    tiered.set(CLASS, ClassRequest::Remove).await.unwrap();
    assert!(tiered.node.maintenance.deletion_warnings().await.unwrap()[0].contains("is a copy"));
    tiered.node.finish_rewriting().await;
    tiered.end_intent_epoch().await;
    let refused = tiered.node.store.tiers().sweep(&request(), SweepMode::Delete).await.unwrap_err();
    assert!(refused.to_string().contains("metadata claim"), "{refused}");
    assert_eq!(tiered.tier.objects().len(), 1);

    tiered.node.store.tiers().claim().await.unwrap();
    assert_eq!(tiered.sweep(SweepMode::Delete).await.objects, 1);
    assert!(tiered.tier.objects().is_empty());
    assert_eq!(tiered.sweep(SweepMode::Delete).await.objects, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn key_usage_shows_that_a_tier_needs_the_master_key() {
    let tiered = Tiered::start().await;
    tiered.put("key", &bytes(1, 100_000), None).await;
    tiered.settle().await;
    let (mut rows, mut next) = (Vec::new(), Some(String::new()));
    while let Some(cursor) = next {
        let page;
        (page, next) = tiered.node.store.snapshots().key_usage(&cursor).await.unwrap();
        rows.extend(page.into_iter().map(|row| (row.key, row.bucket, row.versions, row.unreadable)));
    }
    assert_eq!(rows, [("(master)".to_owned(), request().url, 1, 0)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_object_is_named_and_gets_its_former_bytes_from_a_good_copy() {
    let body = bytes(1, 17 * MIB + 5);
    for (protection, number) in [(None, 0), (Some(Protection::S3), 0), (Some(Protection::S3), 1)] {
        let (tiered, lost) = (Tiered::start().await, [("key".to_owned(), Cause::ShardsLost)]);
        tiered.put("key", &body, protection).await;
        tiered.settle().await;
        assert!(tiered.is_readable().await);
        let objects = tiered.tier.objects();
        tiered.tier.remove(objects.keys().nth(number).unwrap());
        assert!(!tiered.is_readable().await);
        assert_eq!(unreadable_versions(&tiered.node, Depth::Index).await, lost);
        assert_eq!(lost_versions(&tiered.node).await, ["bucket/key"]);
        assert_eq!(tiered.tier.read_count(), 1, "only the test of the tier has read an object");
        assert_eq!(unreadable_versions(&tiered.node, Depth::Bytes).await, lost);

        repair_first(&tiered.node, &body).await.unwrap();
        assert!(tiered.tier.objects() == objects, "object {number}");
        assert!(tiered.is_readable().await && lost_versions(&tiered.node).await.is_empty());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_corrupt_object_is_lost_once_a_read_has_found_it_and_only_the_right_bytes_repair_it() {
    let (tiered, body) = (Tiered::start().await, bytes(1, 100_000));
    tiered.put("key", &body, None).await;
    tiered.settle().await;
    let (url, object) = tiered.tier.objects().pop_first().unwrap();
    tiered.tier.insert(&url, bytes(2, object.len()).into());
    assert_eq!(unreadable_versions(&tiered.node, Depth::Bytes).await, [("key".to_owned(), Cause::ShardsLost)]);
    let renewed = TierRequest { secret_key: "renewed".to_owned(), ..request() };
    tiered.set(CLASS, ClassRequest::Tier(renewed)).await.unwrap();
    let read_count = tiered.tier.read_count();
    assert!(!tiered.is_readable().await);
    assert_eq!(lost_versions(&tiered.node).await, ["bucket/key"]);
    assert_eq!(tiered.tier.read_count(), read_count);

    assert!(matches!(repair_first(&tiered.node, &bytes(3, body.len())).await, Err(Error::ChecksumMismatch { .. })));
    repair_first(&tiered.node, &body).await.unwrap();
    assert!(tiered.is_readable().await && tiered.node.get("key").await.unwrap() == body);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deep_inspection_trusts_its_reads_over_an_earlier_corruption() {
    let tiered = Tiered::start().await;
    tiered.put("key", &bytes(1, 9 * MIB), None).await;
    tiered.settle().await;
    let (url, object) = tiered.tier.objects().pop_first().unwrap();
    tiered.tier.insert(&url, bytes(2, object.len()).into());
    // No single read of an inspection covers this range.
    assert!(matches!(tiered.get_range("key", 8 * MIB - 10, 8 * MIB + 10).await, Err(Error::LostAtTier { .. })));
    tiered.tier.insert(&url, object);
    assert_eq!(unreadable_versions(&tiered.node, Depth::Bytes).await, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_object_that_is_too_long_is_found_at_each_depth_and_repaired() {
    let (tiered, body) = (Tiered::start().await, bytes(1, 100_000));
    tiered.put("key", &body, None).await;
    tiered.settle().await;
    let objects = tiered.tier.objects();
    let (url, object) = objects.first_key_value().unwrap();
    tiered.tier.insert(url, [&object[..], b"x"].concat().into());
    for depth in [Depth::Bytes, Depth::Index] {
        assert_eq!(unreadable_versions(&tiered.node, depth).await, [("key".to_owned(), Cause::ShardsLost)]);
    }
    repair_first(&tiered.node, &body).await.unwrap();
    assert!(tiered.tier.objects() == objects && tiered.is_readable().await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_data_at_a_tier_that_is_down_is_neither_readable_nor_lost() {
    let (tiered, body) = (Tiered::start().await, bytes(1, 100_000));
    tiered.put("cold", &body, None).await;
    tiered.node.put("warm", body.clone()).await.unwrap();
    tiered.settle().await;
    assert!(tiered.is_readable().await);
    tiered.tier.set_fault(Some(TierFault::Down));
    assert!(!tiered.is_readable().await);
    for depth in [Depth::Index, Depth::Bytes] {
        assert_eq!(unreadable_versions(&tiered.node, depth).await, [("cold".to_owned(), Cause::Unavailable)]);
    }
    let page = tiered.node.maintenance.lost_versions(VersionCursor::default()).await.unwrap();
    assert_eq!((page.versions, page.unavailable_tiers), (Vec::new(), [request().url].into()));
    assert!(matches!(repair_first(&tiered.node, &body).await, Err(Error::TierUnavailable { .. })));
    tiered.tier.set_fault(None);
    assert_eq!(unreadable_versions(&tiered.node, Depth::Bytes).await, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_inspection_lists_each_object_once_and_reads_none() {
    let tiered = Tiered::start().await;
    for key in 0..12 {
        tiered.put(&format!("key-{key}"), &bytes(1, 20_000), None).await;
    }
    tiered.settle().await;
    let (list_count, read_count) = (tiered.tier.list_count(), tiered.tier.read_count());
    assert!(tiered.is_readable().await);
    // A page of this tier has three objects.
    assert_eq!((tiered.tier.list_count(), tiered.tier.read_count()), (list_count + 4, read_count));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_inspection_finds_a_loss_that_is_newer_than_the_last_one() {
    let tiered = Tiered::start_with(StoreConfig { inline_size_max: 0, ..Node::config() }).await;
    tiered.fill(&["a"]).await;
    // One listing covers 900 entries of the write index, and an inspection always repeats its first one.
    let keys: Vec<String> = (0..900).map(|number| format!("local-{number}")).collect();
    for keys in keys.chunks(100) {
        futures_util::future::try_join_all(keys.iter().map(|key| tiered.node.put(key, vec![0]))).await.unwrap();
    }
    // The second probe covers only local writes.
    let read_count = tiered.tier.read_count();
    for _ in 0..2 {
        assert!(tiered.node.maintenance.rewriter().probe_tiers().await.unwrap());
    }
    assert_eq!(tiered.tier.read_count(), read_count + 2, "each probe reads a sample");
    tiered.fill(&["b"]).await;
    assert!(lost_versions(&tiered.node).await.is_empty());
    tiered.tier.remove(&tiered.tier.objects().pop_last().unwrap().0);
    assert_eq!(lost_versions(&tiered.node).await, ["bucket/b"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transition_of_locked_data_to_a_tier_weakens_it() {
    let Tiered { node, .. } = Tiered::start().await;
    let weakening = async || node.store.classes().weakening_transition(&node.bucket().await, [CLASS].into()).await;
    assert_eq!(weakening().await.unwrap(), None);
    let snapshot = meta::command::TakeSnapshot::manual(node.bucket().await.id, "locked".to_owned());
    node.store
        .snapshots()
        .take(meta::command::TakeSnapshot { lock_millis: Some(3_600_000), ..snapshot })
        .await
        .unwrap();
    assert_eq!(weakening().await.unwrap(), Some((StorageClass::Standard, CLASS)));
}
