//! Commands about snapshots, restores and forks of buckets, and about what nothing names any more because of them.

use serde::{Deserialize, Serialize};

use super::{CreateBucket, Lifecycle};
use crate::record::{Hlc, SnapshotKind, WriteId};
use crate::view::BucketId;

/// Most snapshots of a bucket.
pub const SNAPSHOT_COUNT_MAX: u64 = 2000;
/// Most snapshots of all buckets together: each flush hashes their roots, and a node that catches up is sent them.
pub const SNAPSHOT_TOTAL_MAX: u64 = 10_000;
/// The name of the snapshot that a fork begins with.
pub const FORK_BASE: &str = "forked";
/// How long the snapshot stays that is taken before a restore or a merge: a week.
const UNDO_MILLIS: u64 = 7 * 24 * 3_600_000;

/// Between the name of a bucket and that of its snapshot in the name by which clients know this.
pub const SNAPSHOT_SEPARATOR: &str = "--at-";

/// Keeps the objects of a bucket as they are, in a bucket of their own that never changes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TakeSnapshot {
    /// The bucket.
    pub bucket: BucketId,
    /// What the snapshot is called among those of the bucket. The proposer has checked it.
    pub name: String,
    /// Why it is taken.
    pub kind: SnapshotKind,
    /// In how many milliseconds it expires; `None` is never.
    pub expiry_millis: Option<u64>,
    /// For how many milliseconds nobody can delete it.
    pub lock_millis: Option<u64>,
}

impl TakeSnapshot {
    /// One that stays until somebody deletes it.
    pub fn manual(bucket: BucketId, name: String) -> Self {
        Self { bucket, name, kind: SnapshotKind::Manual, expiry_millis: None, lock_millis: None }
    }

    /// One with which a restore or a merge can be undone for a week.
    pub fn undo(bucket: BucketId, name: String) -> Self {
        Self { bucket, name, kind: SnapshotKind::Undo, expiry_millis: Some(UNDO_MILLIS), lock_millis: None }
    }
}

/// Removes a snapshot. What nothing names then is deleted once a walk over all names has found it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DropSnapshot {
    /// The snapshot, as the bucket that it is.
    pub snapshot: BucketId,
    /// Why. No reason overrides a lock.
    pub reason: DropReason,
}

/// Why a snapshot is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DropReason {
    /// Somebody asks for it.
    Requested,
    /// Its time is over.
    Expired,
    /// The schedule that took it keeps it no longer.
    Unscheduled {
        /// The stamp of the bucket's configurations when the schedule was read.
        configured: Hlc,
    },
}

/// Changes how long a snapshot stays.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SetSnapshot {
    /// The snapshot, as the bucket that it is.
    pub snapshot: BucketId,
    /// What changes.
    pub term: SnapshotTerm,
}

/// How long a snapshot stays, in milliseconds from now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotTerm {
    /// At least so long. A lock is never shortened.
    Lock(u64),
    /// So long, or for ever. A schedule that took it no longer deletes it.
    Expiry(Option<u64>),
}

/// Gives a bucket the objects of one of its snapshots, and keeps those that it has as another.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RestoreBucket {
    /// The bucket.
    pub bucket: BucketId,
    /// The snapshot.
    pub from: BucketId,
    /// The name of the new snapshot. As it is taken afterwards, a restore that is asked for twice happens once.
    pub undo: String,
    /// Lifecycle rules in place of the bucket's, and the stamp of the configurations that they were made from.
    pub lifecycle: Option<(Lifecycle, Hlc)>,
}

/// Creates a bucket with the objects and the versioning of a bucket or a snapshot.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ForkBucket {
    /// The bucket or snapshot.
    pub from: BucketId,
    /// The new bucket.
    pub fork: CreateBucket,
}

/// Takes the manifests of some more writes into the index by write.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GatherManifests {
    /// How many entries of the index are looked at.
    pub limit: u32,
}

/// Retires writes that a walk over all names has found without one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RetireUnnamed {
    /// The log's clock in the state that was walked over.
    pub seen: Hlc,
    /// The writes.
    pub writes: Vec<WriteId>,
}

/// Says that all writes without a name in a state have been retired.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EndWalk {
    /// The log's clock in that state.
    pub seen: Hlc,
}
