//! Commands about buckets that receive their versions from a site or a backup.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::NewAnnotation;
use crate::record::{FencingToken, Hlc, IntentEpoch, ObjectRecord, VersionName, WriteId};
use crate::view::BucketId;

/// Binds a bucket to a replication source, or unbinds it. Only [`ReceiveVersion`] changes the versions of a bound
/// bucket.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BindBucket {
    /// The bucket to bind or unbind. It must have no shadow and, to be bound, no lifecycle rules.
    pub bucket: BucketId,
    /// The binding (fencing token) that the bucket must have now.
    pub expected: Option<FencingToken>,
    /// The bucket's new binding (fencing token); `None` makes it an ordinary bucket.
    pub binding: Option<FencingToken>,
    /// The name of an undo snapshot to take of the bucket's present contents. Without one, only an empty bucket can get
    /// a new source.
    pub undo: Option<String>,
}

/// Unbinds a replica, and returns it to the state of one of its snapshots if it has changed since.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PromoteBucket {
    /// The replica. With object lock, it must not have changed since the snapshot.
    pub bucket: BucketId,
    /// The binding (fencing token) that the bucket must have now.
    pub expected: FencingToken,
    /// The snapshot.
    pub from: BucketId,
    /// The name of the undo snapshot, which is taken only if the bucket has changed.
    pub undo: String,
}

/// Makes one version of a bound bucket match the source. Versions may arrive in any order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReceiveVersion {
    /// The bucket.
    pub bucket: BucketId,
    /// The fencing token, which must equal the bucket's binding.
    pub binding: FencingToken,
    /// The key.
    pub key: String,
    /// The version.
    pub name: VersionName,
    /// The position of a null version among the version ids. `None` means newest, and is not valid for a delete marker.
    pub place: Option<Hlc>,
    /// The state of the version at the replication source.
    pub received: Received,
    /// The idempotency key, which deduplicates replays of this command.
    pub write_id: WriteId,
}

/// Pairs a bucket with a bucket of another site, or starts its next round. Clients can still write to it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PairBucket {
    /// The bucket to pair, which must not have a shadow.
    pub bucket: BucketId,
    /// The binding (fencing token) that the bucket must have now.
    pub expected: Option<FencingToken>,
    /// The bucket's new binding (fencing token). Its receipts are dropped unless only the lowest 16 bits of the round
    /// change.
    pub binding: FencingToken,
    /// The site number for the version ids that the bucket issues: neither 0 nor 65535.
    pub site: u16,
    /// The minimum versioning and object lock state that the bucket has from now on.
    pub versioning: PairVersioning,
}

/// The versioning state of both buckets of a pair.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PairVersioning {
    /// The paired buckets have only null versions. A bucket that has had versioning is refused.
    Never,
    /// Versioning is enabled.
    Enabled,
    /// Both paired buckets have versioning and object lock enabled.
    Locked,
}

/// A compare-and-swap of one version of a paired bucket. It stores a receipt that the current pass has written the
/// version, and is refused if the version has one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SwapVersion {
    /// The expected [fingerprint](crate::query::version_fingerprint) of the version; `None` if it must not exist.
    pub expected: Option<u128>,
    /// The new state of the version.
    pub version: ReceiveVersion,
}

/// The state of a version at the replication source.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Received {
    /// The version does not exist at the replication source.
    Nothing,
    /// The replicated version is a delete marker with this timestamp.
    Marker(Hlc),
    /// An object.
    Object(Box<ReceivedObject>),
}

/// A replicated object, with its original timestamp and ETag.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReceivedObject {
    /// The replicated object's record. A body of [`Body::Apart`](crate::record::Body::Apart) means that the version
    /// already exists here, and only its tags, lock and ACL are taken from this record.
    pub record: ObjectRecord,
    /// For each segment, the intent epoch in which its write started.
    pub intent_epochs: Vec<IntentEpoch>,
    /// All annotations of the version; `None` for those that already exist here.
    pub annotations: BTreeMap<String, Option<NewAnnotation>>,
}
