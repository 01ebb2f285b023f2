//! Commands for data from other stores: replicas of versions, and buckets that shadow a migration source.

use serde::{Deserialize, Serialize};

use super::{Command, CompleteUpload, DeleteObject, PutObject};
use crate::record::{Etag, HistoryPosition, Hlc, ImportedId};
use crate::view::BucketId;

/// Writes a version that was first written in another store. It keeps its timestamp and ETag and gets no default
/// retention. In a versioned bucket it never replaces a version.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PutReplica {
    /// The write.
    pub write: ReplicaWrite,
    /// The attributes that the version had in the other store.
    pub replica: Replica,
}

/// The commands that create a version.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ReplicaWrite {
    /// A single-part object.
    Put(Box<PutObject>),
    /// A multipart object.
    Complete(Box<CompleteUpload>),
    /// A delete marker.
    Delete(DeleteObject),
}

/// The attributes that a version had in the store that it comes from.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Replica {
    /// When the version was written in the other store, in milliseconds since 1970.
    pub modified_millis: u64,
    /// The version's ETag in the other store; `None` uses the one that is computed here.
    pub etag: Option<Etag>,
    /// Set if a shadow copies the version from its migration source; `None` if a client writes it.
    pub fill: Option<Fill>,
    /// The version's id in the other store, if it is kept. [`Command::Imported`] carries it in the log.
    #[serde(skip)]
    pub id: Option<ImportedId>,
}

/// The copy of one version from a shadow's migration source. Refused with
/// [`Refusal::Superseded`](crate::Refusal::Superseded) if a client has written the key here, or if this version or a
/// later one is already copied.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Fill {
    /// The start time of the shadow, which identifies it.
    pub shadow: Hlc,
    /// The position of the version in its key's history.
    pub position: HistoryPosition,
    /// Whether the copied version is the newest of its key at the migration source.
    pub is_last: bool,
}

impl ReplicaWrite {
    /// Returns the command for this write: a replica if `replica` is given, and otherwise a new version.
    pub fn command(self, replica: Option<Replica>) -> Command {
        match (self, replica) {
            (write, Some(mut replica)) => {
                let id = replica.id.take();
                Command::PutReplica(Box::new(PutReplica { write, replica })).imported_as(id)
            }
            (Self::Put(put), None) => Command::PutObject(put),
            (Self::Complete(complete), None) => Command::CompleteUpload(complete),
            (Self::Delete(delete), None) => Command::DeleteObject(delete),
        }
    }

    /// Returns the bucket and key that the command writes.
    pub(crate) fn target(&self) -> (BucketId, &str) {
        match self {
            Self::Put(put) => (put.bucket, &put.key),
            Self::Complete(complete) => (complete.bucket, &complete.key),
            Self::Delete(delete) => (delete.bucket, &delete.key),
        }
    }
}

/// Starts, changes or ends the shadow of a bucket. The documents with its source and progress are opaque to this crate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SetShadow {
    /// The bucket.
    pub bucket: BucketId,
    /// The start time of the shadow that the bucket must have. `None` starts a shadow, which requires an empty bucket.
    pub shadow: Option<Hlc>,
    /// The location of the migration source; `None` leaves it unchanged.
    pub source: Option<Vec<u8>>,
    /// The progress of the migration; `None` leaves it unchanged.
    pub progress: Option<Vec<u8>>,
    /// Whether to end the shadow. The source document is then removed, and the progress document is kept.
    pub ends: bool,
}

/// Removes some of the per-key marks of a shadow that has ended; repeated until none is left.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DrainShadow {
    /// The bucket whose shadow has ended. It may have been deleted.
    pub bucket: BucketId,
    /// The start time of the shadow, which identifies it.
    pub shadow: Hlc,
    /// Maximum number of records to remove in this step; 0 is treated as 1.
    pub limit: u32,
}
