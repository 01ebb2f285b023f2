//! Commands about buckets that receive their versions from a site or a backup.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::NewAnnotation;
use crate::record::{Binding, Hlc, IntentEpoch, ObjectRecord, VersionName, WriteId};
use crate::view::BucketId;

/// Binds a bucket to a source, or makes it an ordinary one. Only [`ReceiveVersion`] changes the versions of a bound
/// bucket.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BindBucket {
    /// The bucket, which has neither lifecycle rules nor a shadow.
    pub bucket: BucketId,
    /// The binding that it must have.
    pub expected: Option<Binding>,
    /// The one that it gets.
    pub binding: Option<Binding>,
    /// The name of a snapshot that keeps what it holds. Without one, only an empty bucket gets a new source.
    pub undo: Option<String>,
}

/// Makes one version of a bound bucket what it is at the source. Versions may arrive in any order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReceiveVersion {
    /// The bucket.
    pub bucket: BucketId,
    /// The binding that it must have.
    pub binding: Binding,
    /// The key.
    pub key: String,
    /// The version.
    pub name: VersionName,
    /// Where a null version lies among the ids; `None` is above all, where only an object can be.
    pub place: Option<Hlc>,
    /// What it becomes.
    pub received: Received,
    /// Identity of the command, for replays.
    pub write_id: WriteId,
}

/// Pairs a bucket with one of another site, or begins its next round. Clients go on writing to it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PairBucket {
    /// The bucket, which has no shadow.
    pub bucket: BucketId,
    /// The binding that it must have.
    pub expected: Option<Binding>,
    /// The one that it gets. Its receipts are dropped unless the round differs in its lowest 16 bits only.
    pub binding: Binding,
    /// The number in the version ids that it issues: neither 0 nor 65535.
    pub site: u16,
    /// What it has from now on, at least.
    pub versioning: PairVersioning,
}

/// What kind of versions both buckets of a pair have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PairVersioning {
    /// Only null versions. A bucket that has had versioning is refused.
    Never,
    /// Versioning is enabled.
    Enabled,
    /// With object lock.
    Locked,
}

/// A compare-and-swap of one version of a paired bucket. It leaves a receipt, and is refused if there is one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SwapVersion {
    /// Its [fingerprint](crate::query::version_fingerprint); `None` if it must not be there.
    pub expected: Option<u128>,
    /// What it becomes.
    pub version: ReceiveVersion,
}

/// What a version is at the source.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Received {
    /// It is not there.
    Nothing,
    /// A delete marker of this date.
    Marker(Hlc),
    /// An object.
    Object(Box<ReceivedObject>),
}

/// An object with its date and entity tag.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReceivedObject {
    /// With [`Body::Apart`](crate::record::Body::Apart) the version is here already, and only takes tags, lock and
    /// access control list.
    pub record: ObjectRecord,
    /// For each segment, the epoch that its write began in.
    pub intent_epochs: Vec<IntentEpoch>,
    /// All its annotations; `None` for those that it has here already.
    pub annotations: BTreeMap<String, Option<NewAnnotation>>,
}
