//! Compressed pools: objects take less space, and every range, repair and rewrite gives their plain bytes.

use bytes::Bytes;
use encryption::Protection;
use md5::{Digest, Md5};
use store::class::{DiskRequest, StorageClass};
use store::{ByteRange, ChecksumAlgorithm, Error, Etag, GetRequest, PutRequest, Result, checksum_of};

use crate::class_writes::{all_shards, set_class};
use crate::node::{Node, bytes, held_by};

const FRAME: usize = 64 << 10;
const STRIPE: usize = 4 * FRAME;

/// Returns lines of a log, which shrink to less than half.
pub fn text(size: usize) -> Vec<u8> {
    let lines = (0_u64..).map(|line| format!("GET /photos/album/{} HTTP/1.1 200\n", line * line % 9973));
    lines.flat_map(String::into_bytes).take(size).collect()
}

/// Returns a body with a compressed stripe, a raw one, one with both kinds of frames, and a short compressed one.
fn mixed() -> Vec<u8> {
    [text(STRIPE), bytes(1, STRIPE + FRAME + 100), text(3 * FRAME + 30_000)].concat()
}

async fn start_compressed() -> Node {
    let node = crate::encryption::start().await;
    set_class(&node, StorageClass::Standard, DiskRequest { is_compressed: Some(true), ..DiskRequest::default() }).await;
    node
}

fn stored_bytes(node: &Node) -> usize {
    all_shards(node).iter().map(|shard| shard.entry.size as usize).sum()
}

async fn get_range(node: &Node, first: usize, last: usize) -> Result<Vec<u8>> {
    let range = Some(ByteRange::Between(first as u64, last as u64));
    Ok(node.get_with("key", GetRequest { range, ..GetRequest::default() }).await?.1)
}

async fn assert_ranges(node: &Node, body: &[u8]) {
    let borders = [1, 2, 4, 5, 8, 9, 10, 12].into_iter().flat_map(|frame| [frame * FRAME - 1, frame * FRAME]);
    let borders: Vec<usize> = [0, 5000].into_iter().chain(borders).chain([body.len() - 1]).collect();
    for (position, &first) in borders.iter().enumerate() {
        for &last in borders[position..].iter().take(5).chain(borders.last()) {
            assert!(get_range(node, first, last).await.unwrap() == body[first..=last], "bytes {first} to {last}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn text_of_every_border_size_shrinks_and_keeps_its_size_and_checksums() {
    let node = start_compressed().await;
    for size in [20_000, FRAME, FRAME + 1, STRIPE - 1, STRIPE, STRIPE + 1, STRIPE + 100, 3 * STRIPE + FRAME / 2] {
        let (body, key, before) = (text(size), size.to_string(), stored_bytes(&node));
        let put = node.put(&key, body.clone()).await.unwrap();
        assert!(stored_bytes(&node) - before < size * 6 / 4 / 2, "{size} bytes");
        assert_eq!((put.size, put.etag), (size as u64, Etag::Md5(Md5::digest(&body).into())));
        assert_eq!(put.checksum, Some(checksum_of(ChecksumAlgorithm::Crc64Nvme, &body)));
        assert!(node.get(&key).await.unwrap() == body, "{size} bytes");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_bytes_and_encrypted_text_are_stored_uncompressed() {
    let node = start_compressed().await;
    node.put("random", bytes(1, 2 * STRIPE)).await.unwrap();
    assert_eq!(stored_bytes(&node), 3 * STRIPE);
    let request = PutRequest { protection: Some(Protection::S3), ..PutRequest::default() };
    node.store.put_object(&node.bucket().await, "key", request, Box::new(Bytes::from(text(2 * STRIPE)))).await.unwrap();
    assert!(6 * STRIPE < stored_bytes(&node));
    assert!(node.get("random").await.unwrap() == bytes(1, 2 * STRIPE));
    assert!(node.get("key").await.unwrap() == text(2 * STRIPE));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ranges_are_slices_of_the_plain_bytes_also_without_two_disks_and_after_a_rebuild() {
    let (node, body) = (start_compressed().await, mixed());
    node.put("key", body.clone()).await.unwrap();
    let stored = stored_bytes(&node);
    assert_ranges(&node, &body).await;
    node.replace(&[1, 4]).await;
    assert_ranges(&node, &body).await;

    node.maintenance.rebuilder().run().await.unwrap();
    assert_eq!(stored_bytes(&node), stored);
    let report = node.maintenance.fsck().await.unwrap();
    assert!(report.is_clean() && report.degraded_stripes == 0, "{report:?}");
    node.lose(&[0, 2]).await;
    assert!(node.get("key").await.unwrap() == body);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_range_needs_only_the_shards_of_the_table_and_of_its_frames() {
    let (node, body) = (start_compressed().await, text(STRIPE));
    node.put("key", body.clone()).await.unwrap();
    for disk in node.cluster.topology().local_disks() {
        let identities = held_by(disk).into_iter().map(|shard| shard.identity);
        disk.delete(
            &disk::Permit::issue(),
            identities.filter(|identity| [1, 4, 5].contains(&identity.index)).collect(),
        )
        .await
        .unwrap();
    }
    assert!(get_range(&node, STRIPE - 4096, STRIPE - 1).await.unwrap() == body[STRIPE - 4096..]);
    assert!(matches!(node.get("key").await, Err(Error::Unavailable { .. })));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_rewriter_compresses_as_a_put_does_and_decompresses_again() {
    let (node, fresh, body) = (Node::start(6, "4+2").await, start_compressed().await, mixed());
    node.put("key", body.clone()).await.unwrap();
    fresh.put("key", body.clone()).await.unwrap();
    for (is_compressed, expected) in [(true, stored_bytes(&fresh)), (false, stored_bytes(&node))] {
        let request = DiskRequest { is_compressed: Some(is_compressed), ..DiskRequest::default() };
        set_class(&node, StorageClass::Standard, request).await;
        node.finish_rewriting().await;
        assert_eq!(stored_bytes(&node), expected);
        assert_ranges(&node, &body).await;
    }
}
