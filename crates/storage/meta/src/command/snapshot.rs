//! Commands for snapshots, restores and forks of buckets, and for the garbage collection that they make necessary.

use serde::{Deserialize, Serialize};

use super::{CreateBucket, Lifecycle};
use crate::record::{Hlc, SnapshotKind, WriteId};
use crate::view::BucketId;

/// Maximum number of snapshots of one bucket.
pub const SNAPSHOT_COUNT_MAX: u64 = 2000;
/// Maximum number of snapshots of one owner. Below [`OWNER_INDEX`](crate::level::OWNER_INDEX), all owners share it.
pub const SNAPSHOT_TOTAL_MAX: u64 = 10_000;
/// Maximum number of ordinary snapshots of all owners. Each flush hashes their roots, and a node that catches up
/// receives them.
pub const SNAPSHOT_CLUSTER_MAX: u64 = 12_000;
/// The name of a fork's base snapshot, which is taken when the fork is created.
pub const FORK_BASE: &str = "forked";
/// The lifetime of the undo snapshot that is taken before a restore or a merge: one week.
const UNDO_MILLIS: u64 = 7 * 24 * 3_600_000;

/// Separates the bucket name from the snapshot name in the name by which clients address a snapshot.
pub const SNAPSHOT_SEPARATOR: &str = "--at-";

/// Captures the present objects of a bucket in a new read-only bucket.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TakeSnapshot {
    /// The bucket.
    pub bucket: BucketId,
    /// The snapshot's name, unique within the bucket. The proposer has validated it.
    pub name: String,
    /// Why the snapshot is taken.
    pub kind: SnapshotKind,
    /// The time until the snapshot expires, in milliseconds; `None` means never.
    pub expiry_millis: Option<u64>,
    /// The time for which the snapshot cannot be deleted, in milliseconds.
    pub lock_millis: Option<u64>,
}

impl TakeSnapshot {
    /// Returns the command for a snapshot that stays until a user deletes it.
    pub fn manual(bucket: BucketId, name: String) -> Self {
        Self { bucket, name, kind: SnapshotKind::Manual, expiry_millis: None, lock_millis: None }
    }

    /// Returns the command for a snapshot with which a restore or a merge can be undone for a week.
    pub fn undo(bucket: BucketId, name: String) -> Self {
        Self { bucket, name, kind: SnapshotKind::Undo, expiry_millis: Some(UNDO_MILLIS), lock_millis: None }
    }

    /// Returns the command for an undo snapshot that stays until a user deletes it.
    pub fn lasting_undo(bucket: BucketId, name: String) -> Self {
        Self { expiry_millis: None, ..Self::undo(bucket, name) }
    }
}

/// Takes a snapshot that has the objects of an earlier snapshot of the same bucket.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CopySnapshot {
    /// The earlier snapshot.
    pub from: BucketId,
    /// The new snapshot.
    pub snapshot: TakeSnapshot,
}

/// Deletes a snapshot. Writes that become unreferenced are deleted after a garbage collection scan finds them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DropSnapshot {
    /// The bucket id of the snapshot.
    pub snapshot: BucketId,
    /// Why the snapshot is deleted. A locked snapshot is not deleted for any reason.
    pub reason: DropReason,
}

/// Why a snapshot is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DropReason {
    /// A user requested the deletion of the snapshot.
    Requested,
    /// The snapshot has expired.
    Expired,
    /// The schedule that took the snapshot no longer retains it.
    Unscheduled {
        /// The bucket's `configured` timestamp when the schedule was read.
        configured: Hlc,
    },
}

/// Changes the lock or the expiry of a snapshot.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SetSnapshot {
    /// The bucket id of the snapshot.
    pub snapshot: BucketId,
    /// The snapshot's new lock or expiry.
    pub term: SnapshotTerm,
}

/// A lock or expiry period of a snapshot, in milliseconds from now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotTerm {
    /// Locks the snapshot for this period. A lock cannot be shortened.
    Lock(u64),
    /// Expires the snapshot after this period, or never. A scheduled snapshot becomes a manual one.
    Expiry(Option<u64>),
}

/// Replaces the objects of a bucket with those of one of its snapshots, and keeps the old ones in an undo snapshot.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RestoreBucket {
    /// The bucket.
    pub bucket: BucketId,
    /// The snapshot.
    pub from: BucketId,
    /// The name of the undo snapshot. A repeated request finds the name in use, so the restore happens only once.
    pub undo: String,
    /// Lifecycle rules that replace the bucket's, and the `configured` timestamp on which they are based.
    pub lifecycle: Option<(Lifecycle, Hlc)>,
}

/// Creates a bucket with the objects and the versioning of a bucket or a snapshot.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ForkBucket {
    /// The bucket or snapshot to fork.
    pub from: BucketId,
    /// The new bucket.
    pub fork: CreateBucket,
}

/// Copies the next batch of manifests from their records into the write index.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GatherManifests {
    /// Maximum number of write index entries to examine.
    pub limit: u32,
}

/// Retires writes that a garbage collection scan found unreferenced.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RetireUnnamed {
    /// The log clock of the state that the garbage collection scan read.
    pub seen: Hlc,
    /// The writes.
    pub writes: Vec<WriteId>,
}

/// Ends a garbage collection scan: all writes that were unreferenced in the scanned state have been retired.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EndWalk {
    /// The log clock of the state that the garbage collection scan read.
    pub seen: Hlc,
}
