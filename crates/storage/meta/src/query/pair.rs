//! Queries for paired buckets: the version fingerprints that a compare-and-swap checks, and the receipts that record
//! the versions it wrote.

use std::ops::Bound;

use env::Bug;

use super::{PlacedVersion, annotations, placed_version};
use crate::error::Result;
use crate::keys;
use crate::record::{Body, MarkerRecord, ObjectRecord, Record, VersionName, VersionRecord};
use crate::view::{BucketId, TreeId, View};

/// Returns a hash of a version's position, record and annotations, excluding its data, `noncurrent_since` and
/// `transitioned_to`. Returns `None` if the version does not exist.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn version_fingerprint(view: &dyn View, bucket: BucketId, key: &str, name: VersionName) -> Result<Option<u128>> {
    let Some(PlacedVersion { record, place }) = placed_version(view, bucket, key, name)? else { return Ok(None) };
    let mut hasher = blake3::Hasher::new();
    let mut add = |bytes: &[u8]| {
        hasher.update(&(bytes.len() as u64).to_be_bytes()).update(bytes);
    };
    add(&place.map_or(u64::MAX, |place| place.committed.bits()).to_be_bytes());
    match record {
        VersionRecord::Marker(marker) => add(&MarkerRecord { noncurrent_since: None, ..marker }.encode()),
        VersionRecord::Object(object) => {
            let all = if 0 < object.annotations { annotations(view, bucket, (key, name))? } else { Vec::new() };
            // The conversion of a body into a member does not change the version.
            let body = if object.member().is_some() { Body::Apart } else { object.body };
            add(&ObjectRecord { body, noncurrent_since: None, transitioned_to: None, ..object }.encode());
            for (name, annotation) in all {
                add(name.as_bytes());
                add(&annotation.encode());
            }
        }
    }
    Ok(hasher.finalize().as_bytes().first_chunk().copied().map(u128::from_be_bytes))
}

/// Returns whether the current replication pass has written this version.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn has_receipt(view: &dyn View, bucket: BucketId, key: &str, name: VersionName) -> Result<bool> {
    Ok(view.get(TreeId::Receipts(bucket), &keys::receipt(key, name))?.is_some() && !Bug::ReceiptsIgnored.is_injected())
}

/// Counts the versions that the current replication pass has written.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn receipt_count(view: &dyn View, bucket: BucketId) -> Result<u64> {
    Ok(view.summary(TreeId::Receipts(bucket), (Bound::Unbounded, Bound::Unbounded))?.records)
}
