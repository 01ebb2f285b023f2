//! Commands about what comes from other stores: replicas of versions, and buckets that shadow an old one.

use serde::{Deserialize, Serialize};

use super::{Command, CompleteUpload, DeleteObject, PutObject};
use crate::record::{Etag, HistoryPosition, Hlc};
use crate::view::BucketId;

/// Writes a version that was first written in another store. It keeps its date and entity tag, gets no default
/// retention, and replaces no version in a bucket that has versions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PutReplica {
    /// What is written.
    pub write: ReplicaWrite,
    /// What it was in the other store.
    pub replica: Replica,
}

/// The commands that make a version.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ReplicaWrite {
    /// An object that is put whole.
    Put(Box<PutObject>),
    /// An object of parts.
    Complete(Box<CompleteUpload>),
    /// A delete marker.
    Delete(DeleteObject),
}

/// What a version was in the store that it comes from.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Replica {
    /// When it was written, in milliseconds since 1970.
    pub modified_millis: u64,
    /// Its entity tag; `None` takes the one that is computed here.
    pub etag: Option<Etag>,
    /// Set if a shadow copies it, and no client writes it.
    pub fill: Option<Fill>,
}

/// The copy of one version from the old store of a shadow. Refused with
/// [`Refusal::Superseded`](crate::Refusal::Superseded) once the key was written here, or is copied as far.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Fill {
    /// When the shadow began.
    pub shadow: Hlc,
    /// Where the version is among those of its key.
    pub position: HistoryPosition,
    /// Whether it is the newest of them.
    pub is_last: bool,
}

impl ReplicaWrite {
    /// The command that writes it, as a replica or as a new version.
    pub fn command(self, replica: Option<Replica>) -> Command {
        match (self, replica) {
            (write, Some(replica)) => Command::PutReplica(Box::new(PutReplica { write, replica })),
            (Self::Put(put), None) => Command::PutObject(put),
            (Self::Complete(complete), None) => Command::CompleteUpload(complete),
            (Self::Delete(delete), None) => Command::DeleteObject(delete),
        }
    }

    /// Bucket and key that it writes.
    pub(crate) fn target(&self) -> (BucketId, &str) {
        match self {
            Self::Put(put) => (put.bucket, &put.key),
            Self::Complete(complete) => (complete.bucket, &complete.key),
            Self::Delete(delete) => (delete.bucket, &delete.key),
        }
    }
}

/// Begins, changes or ends the shadow of a bucket. The formats of its two documents are their owner's.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SetShadow {
    /// The bucket.
    pub bucket: BucketId,
    /// The shadow that it must have. `None` begins one, in an empty bucket.
    pub shadow: Option<Hlc>,
    /// Where the old store is; `None` leaves that as it is.
    pub source: Option<Vec<u8>>,
    /// How far the copy is; `None` leaves that as it is.
    pub progress: Option<Vec<u8>>,
    /// Whether the shadow ends. Its source is removed, its progress stays.
    pub ends: bool,
}

/// Removes some of the marks of a shadow that has ended; repeated until none is left.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DrainShadow {
    /// The bucket, which may be deleted.
    pub bucket: BucketId,
    /// When the shadow began.
    pub shadow: Hlc,
    /// Most records to remove in this step; at least 1.
    pub limit: u32,
}
