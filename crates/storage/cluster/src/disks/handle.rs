//! [`DiskHandle`]: shard operations on a local or remote disk.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use disk::{Allowance, Disk, Permit, Shard, ShardEntry};
use erasure::ShardIdentity;
use serde::{Deserialize, Serialize};

use crate::rpc::Method;
use crate::shards::RemoteDisk;

/// The error of a shard operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ShardError {
    /// The disk does not hold the shard. Read other shards instead.
    #[error("the disk does not hold the shard")]
    NotFound,
    /// The shard is corrupt. Read other shards instead, and repair this one.
    #[error("the shard is corrupt")]
    Corrupt,
    /// The disk is full. Write to another disk.
    #[error("the disk is full")]
    Full,
    /// The disk no longer holds the shard's slot. Write to the target in the newer placement table.
    #[error("the slot is no longer assigned to the disk as of epoch {}", epoch.0)]
    StaleEpoch {
        /// The epoch of the shard's placement group, as the disk's node knows it.
        epoch: placement::Epoch,
    },
    /// The disk or its node is unavailable. A write may or may not have been stored.
    #[error("the disk is unavailable: {reason}")]
    Unavailable {
        /// The cause.
        reason: String,
    },
}

impl From<disk::Error> for ShardError {
    fn from(error: disk::Error) -> Self {
        match error {
            disk::Error::NotFound { .. } => Self::NotFound,
            disk::Error::Corrupt { .. } | disk::Error::OutOfRange { .. } => Self::Corrupt,
            disk::Error::Full { .. } => Self::Full,
            error => Self::Unavailable { reason: error.to_string() },
        }
    }
}

/// Why a shard is sent to a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Destination {
    /// The disk is the write target of the shard's slot at the epoch that the shard carries.
    Slot,
    /// The disk is a handoff target for an unavailable disk. The manifest records the substitution.
    Substitute,
    /// Like `Slot`, but the shard may use half of the disk's reserve. It is sent from feature level 7 on.
    SlotInReserve,
    /// Like `Slot`, but the shard may use the space that the disk keeps for the garbage collection of metadata. It is
    /// sent from feature level 7 on.
    SlotInCollectionSpace,
}

/// A handle of a local or remote disk. Clones refer to the same disk.
#[derive(Clone)]
pub enum DiskHandle {
    /// A disk of this node, which is accessed without RPC.
    Local(Arc<Disk>),
    /// A disk of another node.
    Remote(RemoteDisk),
}

impl DiskHandle {
    /// Returns the underlying disk if it is local, for operations that only its owner performs.
    pub fn local(&self) -> Option<&Arc<Disk>> {
        match self {
            Self::Local(disk) => Some(disk),
            Self::Remote(_) => None,
        }
    }

    /// Stores `shard`, replacing any shard with the same identity. Durable on return.
    ///
    /// If the future is dropped, the shard may or may not be stored.
    ///
    /// # Errors
    ///
    /// `Full`, `StaleEpoch`, `Unavailable` (the shard may be stored nevertheless).
    pub async fn append(&self, shard: Shard, destination: Destination) -> Result<(), ShardError> {
        match self {
            Self::Local(disk) => append(disk, shard, destination).await,
            Self::Remote(disk) => disk.append(shard, destination).await,
        }
    }

    /// Reads bytes `range` of a shard. Every byte has been verified against the shard's identity.
    ///
    /// # Errors
    ///
    /// `NotFound`, `Corrupt`, `Unavailable`.
    pub async fn read(&self, shard: &ShardIdentity, range: Range<u64>) -> Result<Bytes, ShardError> {
        match self {
            Self::Local(disk) => Ok(disk.read(shard, range).await?),
            Self::Remote(disk) => disk.read(shard, range).await,
        }
    }

    /// Returns the index entry of each of `shards`, in the same order.
    ///
    /// # Errors
    ///
    /// `Unavailable`.
    pub async fn lookup(&self, shards: &[ShardIdentity]) -> Result<Vec<Option<ShardEntry>>, ShardError> {
        match self {
            Self::Local(disk) => Ok(disk.lookup_all(shards).await?),
            Self::Remote(disk) => disk.lookup(shards).await,
        }
    }

    /// Returns for each of `shards` a number that orders it on the disk. A remote disk needs feature level 8.
    ///
    /// # Errors
    ///
    /// `Unavailable`.
    pub async fn positions(&self, shards: &[ShardIdentity]) -> Result<Vec<Option<u64>>, ShardError> {
        match self {
            Self::Local(disk) => Ok(disk.positions(shards).await?),
            Self::Remote(disk) => disk.query_index(Method::ShardPositions, shards).await,
        }
    }

    /// Deletes all shards of `writes` from the disk, and returns their number. Durable on return.
    ///
    /// # Errors
    ///
    /// `Full` (when even the reserve is exhausted), `Unavailable`. Some shards may have been deleted.
    pub async fn delete_writes(&self, permit: &Permit, writes: &[u128]) -> Result<u64, ShardError> {
        match self {
            Self::Local(disk) => delete_writes(disk, permit, writes).await,
            Self::Remote(disk) => disk.delete_writes(writes).await,
        }
    }
}

/// See [`DiskHandle::append`].
pub(crate) async fn append(disk: &Disk, shard: Shard, destination: Destination) -> Result<(), ShardError> {
    match destination {
        Destination::Slot | Destination::Substitute => Ok(disk.append(shard).await?),
        Destination::SlotInReserve => Ok(disk.append_in_reserve(shard, Allowance::HalfReserve).await?),
        Destination::SlotInCollectionSpace => Ok(disk.append_in_reserve(shard, Allowance::CollectionSpace).await?),
    }
}

/// See [`DiskHandle::delete_writes`].
pub(crate) async fn delete_writes(disk: &Disk, permit: &Permit, writes: &[u128]) -> Result<u64, ShardError> {
    let shards: Vec<ShardIdentity> = disk.inventory_of(writes).await?.iter().map(|shard| shard.identity).collect();
    let count = shards.len() as u64;
    if 0 < count {
        disk.delete(permit, shards).await?;
    }
    Ok(count)
}
