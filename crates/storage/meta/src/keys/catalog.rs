//! Keys of the catalog: buckets and what belongs to them as a whole.

use super::{escape, escaped};
use crate::deleted;
use crate::record::ConfigurationKind;
use crate::view::BucketId;

/// Catalog: bucket by name.
const BUCKET_NAME: u8 = 0x01;
/// Catalog: what belongs to a bucket as a whole.
const BUCKET: u8 = 0x02;
/// Catalog: snapshot of a bucket by name.
const SNAPSHOT: u8 = 0x04;
/// Catalog: fork by its origin.
const FORK: u8 = 0x05;
/// Catalog: deleted bucket by name. Apart from the others, so that only those list it who ask for it.
const DELETED_NAME: u8 = 0x06;

/// Bucket by name.
pub(crate) fn bucket_name(name: &str) -> Vec<u8> {
    escaped(if name.starts_with(deleted::PREFIX) { DELETED_NAME } else { BUCKET_NAME }, name.as_bytes())
}

/// A bucket's record: document 0 of the bucket.
pub(crate) fn bucket(id: BucketId) -> Vec<u8> {
    let mut key = bucket_documents(id);
    key.push(0);
    key
}

/// A configuration of a bucket: the document of this kind.
pub(crate) fn configuration(id: BucketId, kind: ConfigurationKind) -> Vec<u8> {
    let mut key = bucket_documents(id);
    key.push(kind.0.get());
    key
}

/// What the keys of all documents of a bucket start with, its record included.
pub(crate) fn bucket_documents(id: BucketId) -> Vec<u8> {
    let mut key = vec![BUCKET];
    key.extend_from_slice(&id.0.to_be_bytes());
    key
}

/// What the keys of all documents of all buckets start with.
pub(crate) fn buckets() -> Vec<u8> {
    vec![BUCKET]
}

/// The bucket of a key that [`bucket`] made; `None` of any other document.
pub(crate) fn parse_bucket(key: &[u8]) -> Option<BucketId> {
    let (id, rest) = key.strip_prefix(&[BUCKET])?.split_first_chunk()?;
    (rest == [0]).then(|| BucketId(u64::from_be_bytes(*id)))
}

/// A snapshot of a bucket, by the name that it has among these.
pub(crate) fn snapshot(bucket: BucketId, name: &str) -> Vec<u8> {
    let mut key = snapshots_of(bucket);
    escape(name.as_bytes(), &mut key);
    key
}

/// What the keys of all snapshots of a bucket start with.
pub(crate) fn snapshots_of(bucket: BucketId) -> Vec<u8> {
    let mut key = vec![SNAPSHOT];
    key.extend_from_slice(&bucket.0.to_be_bytes());
    key
}

/// A fork among all that descend from `origin`.
pub(crate) fn fork(origin: BucketId, fork: BucketId) -> Vec<u8> {
    let mut key = forks_of(origin);
    key.extend_from_slice(&fork.0.to_be_bytes());
    key
}

/// What the keys of all forks start with that descend from `origin`.
pub(crate) fn forks_of(origin: BucketId) -> Vec<u8> {
    let mut key = vec![FORK];
    key.extend_from_slice(&origin.0.to_be_bytes());
    key
}
