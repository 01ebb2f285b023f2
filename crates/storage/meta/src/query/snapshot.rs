//! Queries for snapshots: their lifetimes, and the data that only they hold.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::bucket::{Bucket, listed_bucket};
use super::{decode_version, scan};
use crate::command::SNAPSHOT_CLUSTER_MAX;
use crate::error::Result;
use crate::keys;
use crate::level;
use crate::record::{Body, Hlc, MemberId, SnapshotCounts, SnapshotRecord, StateRecord, WriteId};
use crate::view::{BucketId, TreeId, View, decode, read};

/// A snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// The read-only bucket that holds the snapshot's objects.
    pub bucket: Bucket,
    /// The snapshot's kind, expiry and lock.
    pub record: SnapshotRecord,
}

/// Returns the snapshot of a bucket that has this name.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn snapshot_by_name(view: &dyn View, bucket: BucketId, name: &str) -> Result<Option<Snapshot>> {
    let record: Option<SnapshotRecord> = read(view, TreeId::Catalog, &keys::snapshot(bucket, name))?;
    record.map(|record| Ok(Snapshot { bucket: listed_bucket(view, record.id)?, record })).transpose()
}

/// Returns the number of snapshots of all buckets.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn snapshot_count(view: &dyn View) -> Result<u64> {
    let state: Option<StateRecord> = read(view, TreeId::Internal, &keys::state())?;
    Ok(state.map_or(0, |state| state.snapshots))
}

/// Returns the number of ordinary snapshots that count against `owner`, and the number that the cluster has left.
/// Without the owner index, all snapshots count against every owner.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn snapshot_share(view: &dyn View, owner: &str) -> Result<(u64, u64)> {
    let count = |key: &[u8]| {
        if view.level() < level::OWNER_INDEX {
            return snapshot_count(view);
        }
        let counts: Option<SnapshotCounts> = read(view, TreeId::Catalog, key)?;
        Ok(counts.map_or(0, |counts| counts.ordinary))
    };
    let free = SNAPSHOT_CLUSTER_MAX.saturating_sub(count(&keys::snapshot_counts())?);
    Ok((count(&keys::snapshot_counts_of(owner))?, free))
}

/// Returns the snapshots of a bucket, oldest first.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn snapshots_by_age(view: &dyn View, bucket: BucketId) -> Result<Vec<Snapshot>> {
    let mut found = scan(view, TreeId::Catalog, &keys::snapshots_of(bucket), None, usize::MAX, |key, value| {
        let record: SnapshotRecord = decode(TreeId::Catalog, key, value)?;
        Ok(Snapshot { bucket: listed_bucket(view, record.id)?, record })
    })?;
    found.sort_by_key(|snapshot| snapshot.record.id);
    Ok(found)
}

/// Returns the total size of the bodies that `snapshot` has and none of `neighbours` has. This is an upper bound on the
/// space that deleting it frees. Each differing body consumes one unit of `budget`, which bounds time and memory.
/// Returns `None` if the budget runs out or `neighbours` is empty.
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

/// Identifies an object's body independently of its key, to find the bodies that snapshots share.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum BodyId {
    Write(WriteId),
    Member(MemberId),
    /// A body stored in the metadata, identified by its timestamp and size.
    Small(Hlc, u64),
}

/// Returns the ids and sizes of the object bodies that a record holds or references.
fn bodies(tree: TreeId, key: &[u8], value: Option<Bytes>) -> Result<Vec<(BodyId, u64)>> {
    let version = value.map(|value| decode_version(tree, key, &value)).transpose()?;
    let Some(object) = version.and_then(|version| version.object()) else { return Ok(Vec::new()) };
    Ok(match &object.body {
        Body::Striped(segments) => {
            segments.iter().map(|segment| (BodyId::Write(segment.write_id), segment.size)).collect()
        }
        Body::Member(member) => vec![(BodyId::Member(*member), object.size)],
        Body::Inline(_) | Body::Apart => vec![(BodyId::Small(object.modified, object.size), object.size)],
    })
}
