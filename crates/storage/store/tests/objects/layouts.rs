//! Readers and maintenance find the present layout of a rewritten write, and cover all pools.

use std::sync::Arc;

use bytes::Bytes;
use encryption::Protection;
use futures_util::TryStreamExt;
use replication_wire::Span;
use replication_wire::protocol::{FencingToken, Write};
use replication_wire::readability::{Cause, Depth, Position};
use store::class::{ClassRequest, Consent, DiskRequest, StorageClass, TierRequest};
use store::multipart::complete_upload::CompleteRequest;
use store::multipart::upload::PartTarget;
use store::replication::Payload;
use store::tier::{MemoryTier, TierFault};
use store::write::put::ExpectedBody;
use store::{Error, GetRequest, PutRequest, VersionCursor};

use crate::annotations::{assert_annotated, put_annotated};
use crate::class_writes::set_class;
use crate::compression::text;
use crate::encryption::{completed, create, start};
use crate::node::{Node, bytes, held_by};

const MIB: usize = 1 << 20;

fn plain(profile: &str) -> DiskRequest {
    DiskRequest { profile: Some(profile.parse().unwrap()), is_compressed: Some(false), ..DiskRequest::default() }
}

fn compressed(profile: &str) -> DiskRequest {
    DiskRequest { is_compressed: Some(true), ..plain(profile) }
}

async fn rewrite(node: &Node, request: DiskRequest) {
    set_class(node, StorageClass::Standard, request).await;
    node.finish_rewriting().await;
}

/// Returns bytes whose first half is compressible and whose second half is not.
fn mixed(size: usize) -> Vec<u8> {
    [text(size / 2), bytes(1, size - size / 2)].concat()
}

/// Stores `body` under the key `parts`, in two parts. The key of an encrypted part depends on the id of its write.
async fn put_parts(node: &Node, body: &[u8], protection: Option<&Protection>) {
    let (bucket, upload, mut parts) = (node.bucket().await, create(node, protection).await, Vec::new());
    for (part, number) in body.chunks(5 * MIB).zip(1..) {
        let (target, part) = (PartTarget { number, customer_key: None }, Box::new(Bytes::copy_from_slice(part)));
        let put = node.store.uploads().put_part(&bucket, &upload.id, target, ExpectedBody::default(), part).await;
        parts.push(completed(number, &put.unwrap()));
    }
    let request = CompleteRequest { parts, ..CompleteRequest::default() };
    node.store.uploads().complete(&bucket, &upload.id, request).await.unwrap();
}

pub async fn unreadable_versions(node: &Node, depth: Depth) -> Vec<(String, Cause)> {
    let inspection = node.store.records().inspect(&node.bucket().await, &Position::default(), depth).await.unwrap();
    assert_eq!(inspection.next, None);
    inspection.unreadable.into_iter().map(|(name, cause)| (name.key, cause)).collect()
}

pub async fn lost_versions(node: &Node) -> Vec<String> {
    let page = node.maintenance.lost_versions(VersionCursor::default()).await.unwrap();
    page.versions.iter().map(ToString::to_string).collect()
}

/// Repairs the first version of the bucket with the bytes `body`.
pub async fn repair_first(node: &Node, body: &[u8]) -> store::Result<()> {
    let (bucket, records) = (node.bucket().await, node.store.records());
    let record = records.changes(&bucket, Span::default()).await.unwrap().changes.remove(0).after.unwrap();
    let repair = Write::Repair(Box::new(record.clone()), record.pieces_beyond(None));
    let payload = Payload::new(Box::new(Bytes::copy_from_slice(body)));
    records.receive((&bucket, FencingToken { source: 1, round: 1 }), &repair, None, payload).await
}

/// Deletes the shards with an index below `count` of every stripe.
async fn destroy_shards(node: &Node, count: u8) {
    for disk in node.cluster.topology().local_disks() {
        let shards = held_by(disk).into_iter().map(|shard| shard.identity).filter(|shard| shard.index < count);
        disk.delete(&disk::Permit::issue(), shards.collect()).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nightly_a_paused_download_continues_in_each_new_layout() {
    let body = mixed(9 * MIB + 17);
    for protection in [None, Some(Protection::S3)] {
        let mut node = start().await;
        put_parts(&node, &body, protection.as_ref()).await;
        let reader = node.store.get_object(&node.bucket().await, "parts", GetRequest::default()).await.unwrap();
        let (mut download, mut received) = (reader.body, Vec::new());
        // Each step reads more than the download can have read ahead.
        for (request, position) in [(plain("1+1"), 1), (compressed("3+2"), 3 * MIB), (plain("2+2"), 6 * MIB)] {
            while received.len() < position {
                received.extend_from_slice(&download.try_next().await.unwrap().unwrap());
            }
            rewrite(&node, request).await;
        }
        received.extend(download.try_collect::<Vec<Bytes>>().await.unwrap().concat());
        assert!(received == body, "{protection:?}");
        assert!(node.get("parts").await.unwrap() == body, "{protection:?}");

        let shard_count = node.shard_count();
        node.drain_queues().await;
        assert_eq!(node.shard_count(), shard_count, "the deleted shards of replaced layouts are not repaired");
        let report = node.maintenance.fsck().await.unwrap();
        assert!(report.is_clean() && report.shards == shard_count as u64, "{report:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_paused_download_follows_its_object_to_a_tier_and_back() {
    let (node, tier, body) = (start().await, MemoryTier::default(), bytes(2, 14 * MIB));
    node.store.tiers().set_connector(Arc::new(tier.clone()));
    let (class, bucket) = (StorageClass::GlacierIr, node.bucket().await);
    let request = PutRequest { storage_class: Some(class.name().to_owned()), ..PutRequest::default() };
    node.store.put_object(&bucket, "key", request, Box::new(Bytes::from(body.clone()))).await.unwrap();
    let mut download = node.store.get_object(&bucket, "key", GetRequest::default()).await.unwrap().body;

    let (url, key) = ("https://tier.invalid/cold".to_owned(), "key".to_owned());
    let remote = ClassRequest::Tier(TierRequest { url, region: None, access_key: key.clone(), secret_key: key });
    node.store.classes().set(class, &remote, Consent::LowerTolerance).await.unwrap();
    node.finish_rewriting().await;
    let report = node.maintenance.fsck().await.unwrap();
    assert!(report.is_clean() && (report.tier_writes, report.shards, node.shard_count()) == (1, 0, 0), "{report:?}");
    assert_eq!(unreadable_versions(&node, Depth::Bytes).await, []);
    let mut received = Vec::new();
    while received.len() < 3 * MIB {
        received.extend_from_slice(&download.try_next().await.unwrap().unwrap());
    }

    node.store.classes().set(class, &ClassRequest::Remove, Consent::LowerTolerance).await.unwrap();
    // The objects at a tier are deleted only after the download has ended, so the tier fails instead.
    node.maintenance.rewriter().run_pass().await.unwrap();
    tier.set_fault(Some(TierFault::Down));
    received.extend(download.try_collect::<Vec<Bytes>>().await.unwrap().concat());
    assert!(received == body);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rewritten_annotations_are_read_and_inspected_in_their_new_layouts() {
    let node = Node::start(6, "4+2").await;
    put_annotated(&node, "key").await;
    rewrite(&node, compressed("2+1")).await;
    assert_annotated(&node, "key").await;
    assert_eq!(unreadable_versions(&node, Depth::Index).await, []);
    assert_eq!(unreadable_versions(&node, Depth::Bytes).await, []);
    assert!(node.maintenance.fsck().await.unwrap().is_clean());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replaced_disk_is_rebuilt_in_closed_and_open_pools() {
    let (node, body) = (Node::start(6, "4+2").await, mixed(MIB));
    node.put("rewritten", body.clone()).await.unwrap();
    rewrite(&node, compressed("3+3")).await;
    set_class(&node, StorageClass::Standard, plain("4+2")).await;
    node.put("new", body.clone()).await.unwrap();
    let stripes = node.maintenance.shard_auditor().run().await.unwrap().stripes;

    node.replace(&[1]).await;
    let mut topologies = node.cluster.subscribe();
    let is_present = |topology: &cluster::Topology, disk| topology.disk(disk).is_some();
    let planned = topologies.wait_for(|topology| {
        topology.slots().all(|slot| slot.write_target().is_some_and(|disk| is_present(topology, disk)))
    });
    planned.await.unwrap();
    assert_eq!(node.maintenance.shard_auditor().run().await.unwrap().lost, stripes);
    let rebuilt = node.maintenance.rebuilder().run().await.unwrap();
    assert_eq!((rebuilt.repaired_shards, rebuilt.waiting_stripes), (stripes, 0));
    assert_eq!(node.maintenance.status().open_slots, 0);
    assert_eq!(node.maintenance.garbage_collector().run().await.unwrap().orphaned_shards, 0);
    assert!(node.maintenance.fsck().await.unwrap().is_clean());
    node.lose(&[0, 2]).await;
    assert!(node.get("rewritten").await.unwrap() == body && node.get("new").await.unwrap() == body);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rewritten_object_that_is_lost_is_named_and_repaired_from_a_good_copy() {
    let body = mixed(5 * MIB + 300_000);
    for protection in [None, Some(Protection::S3)] {
        let node = start().await;
        put_parts(&node, &body, protection.as_ref()).await;
        rewrite(&node, compressed("3+1")).await;
        destroy_shards(&node, 2).await;
        assert!(matches!(node.get("parts").await, Err(Error::Unavailable { .. })));

        node.maintenance.shard_auditor().run().await.unwrap();
        assert_eq!(node.maintenance.unreadable_objects().await.unwrap().names, ["bucket/parts"]);
        assert_eq!(lost_versions(&node).await, ["bucket/parts"]);
        assert_eq!(node.maintenance.fsck().await.unwrap().lost_objects, ["bucket/parts"]);
        assert_eq!(unreadable_versions(&node, Depth::Index).await, [("parts".to_owned(), Cause::ShardsLost)]);

        repair_first(&node, &body).await.unwrap();
        assert!(node.get("parts").await.unwrap() == body, "{protection:?}");
        assert!(node.maintenance.fsck().await.unwrap().is_clean());
    }
}
