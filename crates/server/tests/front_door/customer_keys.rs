//! Objects with customer-provided keys (SSE-C), and the checks of their copies.

use env::Env;
use http::StatusCode;

use crate::door::{Call, Door};
use crate::kms;

const MIB: usize = 1 << 20;
/// Two customer keys with their MD5 digests.
const KEYS: [[&str; 2]; 2] = [
    ["pO3upElrwuEXSoFwCfnZPdSsmt/xWeFa0N9KgDijwVs=", "DWygnHRtgiJ77HCm+1rvHw=="],
    ["AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=", "cLyPS3KoaSFGi/joRB3OUQ=="],
];
/// The objects of [`write_originals`] that are uploaded in one request. The ciphertext of `tail` ends in a range that
/// starts after the end of its plaintext.
const SINGLE: [(&str, usize); 4] = [("empty", 0), ("inline", 100), ("striped", 200_000), ("tail", 4 * MIB - 1)];
const PARTS: [(u16, usize); 2] = [(1, 5 * MIB + 1), (2, 2 * MIB + 7)];

fn with_key<'a>(call: Call<'a>, [key, md5]: [&str; 2]) -> Call<'a> {
    call.header("x-amz-server-side-encryption-customer-algorithm", "AES256")
        .header("x-amz-server-side-encryption-customer-key", key)
        .header("x-amz-server-side-encryption-customer-key-md5", md5)
}

fn content(size: usize) -> Vec<u8> {
    (0..251).cycle().take(size).collect()
}

/// Opens a node at this feature level that can read and write encrypted objects.
pub async fn open(level: u16) -> Door {
    let door = Box::pin(Door::open_with(Env::real(), |config| config.meta.highest_level = level)).await;
    kms::unlock(&door, &[]);
    door
}

pub async fn store(door: &Door, key: &str, body: impl Into<Vec<u8>>) {
    let stored = with_key(door.put(&format!("/bucket/{key}")), KEYS[0]).body(body.into()).send().await;
    assert_eq!(stored.status, StatusCode::OK, "{}", stored.text());
}

/// Returns `KEY=BODY` for each object of a bucket that has only SSE-C objects.
pub async fn texts(door: &Door) -> Vec<String> {
    let mut texts = Vec::new();
    for key in door.keys().await {
        texts.push(format!("{key}={}", with_key(door.get(&format!("/bucket/{key}")), KEYS[0]).send().await.text()));
    }
    texts
}

pub async fn store_parts(door: &Door) {
    let created = with_key(door.post("/bucket/parts?uploads"), KEYS[0]).header("x-amz-checksum-algorithm", "CRC32");
    let (created, mut parts) = (created.send().await, String::new());
    let id = created.element("UploadId").unwrap();
    for (number, size) in PARTS {
        let put = door.put(&format!("/bucket/parts?partNumber={number}&uploadId={id}"));
        let stored = with_key(put, KEYS[0]).body(content(size)).send().await;
        let [etag, checksum] = ["etag", "x-amz-checksum-crc32"].map(|name| stored.header(name).unwrap());
        parts += &format!(
            "<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag><ChecksumCRC32>{checksum}</ChecksumCRC32></Part>"
        );
    }
    let complete = with_key(door.post(&format!("/bucket/parts?uploadId={id}")), KEYS[0]);
    let completed = complete.body(format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>")).send().await;
    assert!(completed.element("ETag").is_some(), "{}", completed.text());
}

pub async fn write_originals(door: &Door) {
    for (key, size) in SINGLE {
        store(door, key, content(size)).await;
    }
    store_parts(door).await;
}

/// Checks that `bucket` of `copy` responds to reads of all objects as `original` does, and only with their key.
pub async fn check_copies(original: &Door, copy: &Door, bucket: &str) {
    for key in original.keys().await {
        let (own, other) = (format!("/bucket/{key}"), format!("/{bucket}/{key}"));
        let whole = ("x-amz-checksum-mode", "ENABLED");
        for (query, (name, value)) in [("", whole), ("?partNumber=2", whole), ("", ("range", "bytes=-2100000"))] {
            let wanted = with_key(original.get(&format!("{own}{query}")), KEYS[0]).header(name, value).send().await;
            let found = with_key(copy.get(&format!("{other}{query}")), KEYS[0]).header(name, value).send().await;
            assert!(wanted.status.is_success() || (query, name) != ("", whole.0), "{key}");
            assert_eq!(found.status, wanted.status, "{key}{query} {name}");
            assert!(!found.status.is_success() || found.body == wanted.body, "{key}{query} {name}");
            for header in ["etag", "x-amz-mp-parts-count", "x-amz-checksum-crc32", "x-amz-checksum-crc64nvme"] {
                assert_eq!(found.header(header), wanted.header(header), "{key}{query} {name}");
            }
        }
        assert_eq!(copy.get(&other).send().await.error(), (400, "InvalidRequest"));
        assert_eq!(with_key(copy.get(&other), KEYS[1]).send().await.error(), (400, "InvalidRequest"));
    }
}

/// Deletes all shards from the disks of a node.
pub async fn lose_shards(door: &Door) {
    for disk in door.cluster.topology().local_disks() {
        let shards = disk.inventory(None, usize::MAX).await.unwrap();
        disk.delete(&cluster::Permit::issue(), shards.into_iter().map(|shard| shard.identity).collect()).await.unwrap();
    }
}
