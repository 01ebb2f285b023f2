//! Snapshots: how long they stay, and what only they hold.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::bucket::{Bucket, require};
use super::{decode_version, scan};
use crate::error::Result;
use crate::keys;
use crate::record::{Body, Hlc, SnapshotRecord, StateRecord, WriteId};
use crate::view::{BucketId, TreeId, View, decode, read};

/// A snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// The bucket that it is.
    pub bucket: Bucket,
    /// Why it was taken, and how long it stays.
    pub record: SnapshotRecord,
}

/// The snapshot that has this name among those of a bucket.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn snapshot_by_name(view: &dyn View, bucket: BucketId, name: &str) -> Result<Option<Snapshot>> {
    let record: Option<SnapshotRecord> = read(view, TreeId::Catalog, &keys::snapshot(bucket, name))?;
    record.map(|record| Ok(Snapshot { bucket: require(view, record.id)?, record })).transpose()
}

/// How many snapshots all buckets have together.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn snapshot_count(view: &dyn View) -> Result<u64> {
    let state: Option<StateRecord> = read(view, TreeId::Internal, &keys::state())?;
    Ok(state.map_or(0, |state| state.snapshots))
}

/// The snapshots of a bucket in the order in which they were taken.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn snapshots_by_age(view: &dyn View, bucket: BucketId) -> Result<Vec<Snapshot>> {
    let mut found = scan(view, TreeId::Catalog, &keys::snapshots_of(bucket), None, usize::MAX, |key, value| {
        let record: SnapshotRecord = decode(TreeId::Catalog, key, value)?;
        Ok(Snapshot { bucket: require(view, record.id)?, record })
    })?;
    found.sort_by_key(|snapshot| snapshot.record.id);
    Ok(found)
}

/// Bytes of the bodies that `snapshot` has and none of `neighbours`: deleting it frees no more than these. Each body
/// that differs takes one of `budget`, which bounds time and memory; `None` when that is used up.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn exclusive_bytes(
    view: &dyn View,
    snapshot: BucketId,
    neighbours: &[BucketId],
    budget: &mut usize,
) -> Result<Option<u64>> {
    let tree = TreeId::Objects(snapshot);
    let mut exclusive: Option<BTreeMap<BodyId, u64>> = None;
    for neighbour in neighbours.iter().copied().map(TreeId::Objects) {
        let (mut own, mut theirs) = (BTreeMap::new(), BTreeSet::new());
        for range in keys::naming_ranges() {
            for found in view.diff(tree, neighbour, range)? {
                let found = found?;
                let (before, after) =
                    (bodies(tree, &found.key, found.before)?, bodies(neighbour, &found.key, found.after)?);
                *budget = budget.saturating_sub((before.len() + after.len()).max(1));
                if *budget == 0 {
                    return Ok(None);
                }
                own.extend(before);
                theirs.extend(after.into_iter().map(|(id, _)| id));
            }
        }
        own.retain(|id, _| !theirs.contains(id) && exclusive.as_ref().is_none_or(|so_far| so_far.contains_key(id)));
        exclusive = Some(own);
    }
    Ok(exclusive.map(|exclusive| exclusive.values().sum()))
}

/// Tells a body from others, under whichever key it is.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum BodyId {
    Write(WriteId),
    /// One in the metadata, by its time and size.
    Small(Hlc, u64),
}

/// The bodies of a record, and their sizes.
fn bodies(tree: TreeId, key: &[u8], value: Option<Bytes>) -> Result<Vec<(BodyId, u64)>> {
    let version = value.map(|value| decode_version(tree, key, &value)).transpose()?;
    let Some(object) = version.and_then(|version| version.object()) else { return Ok(Vec::new()) };
    Ok(match &object.body {
        Body::Striped(segments) => {
            segments.iter().map(|segment| (BodyId::Write(segment.write_id), segment.size)).collect()
        }
        Body::Inline(_) | Body::Apart => vec![(BodyId::Small(object.modified, object.size), object.size)],
    })
}
