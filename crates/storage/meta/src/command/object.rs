//! Commands about objects and their versions.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::record::{
    Checksum, Etag, Governance, Hlc, IntentEpoch, LegalHold, ObjectRecord, PartRecord, Retention, VersionName, WriteId,
};
use crate::view::BucketId;

/// Makes `object` the current version of `key`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PutObject {
    /// The bucket.
    pub bucket: BucketId,
    /// The object key, 1 to 1024 bytes.
    pub key: String,
    /// The object to store. Apply assigns its `modified` time, and the `since` time of its missing shards.
    pub object: ObjectRecord,
    /// The precondition on the current version.
    pub precondition: Precondition,
    /// The write id, which a striped body also has in its segment. A replay with the same id returns the first result.
    pub write_id: WriteId,
    /// The intent epoch in which the write started. Its shards carry this epoch.
    pub intent_epoch: IntentEpoch,
}

/// Deletes `key`: adds a delete marker in a versioned bucket, and otherwise removes the only version.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DeleteObject {
    /// The bucket.
    pub bucket: BucketId,
    /// The key.
    pub key: String,
    /// The precondition on the newest version. That may be a delete marker, which has no ETag and size 0. Deleting a
    /// key without any version always succeeds, but creates no delete marker if a precondition is given.
    pub precondition: Precondition,
    /// The idempotency key, which deduplicates replays of this command.
    pub write_id: WriteId,
}

/// Conditions on the current version, all of which must hold. Empty by default.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Precondition {
    /// `If-Match`.
    pub if_match: Option<EtagCondition>,
    /// `If-None-Match`.
    pub if_none_match: Option<EtagCondition>,
    /// `x-amz-if-match-last-modified-time`, compared in whole seconds since 1970.
    pub if_modified_at_seconds: Option<u64>,
    /// `x-amz-if-match-size`.
    pub if_size: Option<u64>,
}

impl Precondition {
    /// Returns `If-None-Match: *`: the key must not exist.
    pub fn absent() -> Self {
        Self { if_none_match: Some(EtagCondition::Any), ..Self::default() }
    }

    /// Returns `If-Match` with one ETag: the key must exist with this ETag.
    pub fn matches(etag: Etag) -> Self {
        Self { if_match: Some(EtagCondition::OneOf(vec![etag])), ..Self::default() }
    }
}

/// The value of `If-Match` or `If-None-Match`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum EtagCondition {
    /// `*`: any current version.
    Any,
    /// Matches a current version that has one of these ETags.
    OneOf(Vec<Etag>),
}

/// Permanently removes one version or delete marker of `key`. If it was the newest, its predecessor becomes the newest.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DeleteVersion {
    /// The bucket.
    pub bucket: BucketId,
    /// The key.
    pub key: String,
    /// The version.
    pub version: VersionName,
    /// The precondition on the version to delete. Deleting a version that does not exist always succeeds.
    pub precondition: Precondition,
    /// Whether to bypass governance-mode retention. The S3 frontend has checked the permission.
    pub governance: Governance,
    /// The idempotency key, which deduplicates replays of this command.
    pub write_id: WriteId,
}

/// Changes a mutable attribute of an object without creating a new version.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SetObjectDetail {
    /// The bucket.
    pub bucket: BucketId,
    /// The key.
    pub key: String,
    /// The version that is changed; `None` is the current one.
    pub version: Option<VersionName>,
    /// The attribute and its new value.
    pub detail: ObjectDetail,
}

/// A mutable attribute of an object, with its new value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ObjectDetail {
    /// The object's new tags; empty removes them.
    Tags(BTreeMap<String, String>),
    /// The ACL; `None` means that the object belongs to the bucket owner alone.
    Acl(Option<String>),
    /// The retention.
    Retention {
        /// The new retention; `None` removes it.
        retention: Option<Retention>,
        /// Whether to bypass an existing governance-mode retention. The S3 frontend has checked the permission.
        governance: Governance,
    },
    /// Its legal hold.
    LegalHold(LegalHold),
    /// The object's data keys, rewrapped.
    Envelope {
        /// The envelope of wrapped data keys that the object must have now.
        from: Vec<u8>,
        /// The new envelope.
        to: Vec<u8>,
    },
}

/// Identifies the version on which a change is based, for a compare-and-swap. That version must still be current.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ObjectBase {
    /// The commit timestamp.
    pub modified: Hlc,
    /// The ETag.
    pub etag: Etag,
    /// Its size.
    pub size: u64,
}

impl ObjectBase {
    /// Describes an object.
    pub fn of(object: &ObjectRecord) -> Self {
        Self { modified: object.modified, etag: object.etag.clone(), size: object.size }
    }
}

/// Replaces the small body of `key`, which is stored in the metadata, with a segment of the same bytes, so that the
/// object can be appended to. The change is invisible to clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StripeBody {
    /// The object's bucket, which must never have had versioning.
    pub bucket: BucketId,
    /// The key.
    pub key: String,
    /// The expected current version.
    pub base: ObjectBase,
    /// The object's body, as a part. Its `modified` is ignored, and apply assigns the `since` time of its missing
    /// shards.
    pub body: PartRecord,
    /// The intent epoch in which the write started. Its shards carry this epoch.
    pub intent_epoch: IntentEpoch,
}

/// Appends a part to the current version of `key`, whose body must be striped or empty.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AppendObject {
    /// The object's bucket, which must never have had versioning.
    pub bucket: BucketId,
    /// The key.
    pub key: String,
    /// The expected current version.
    pub base: ObjectBase,
    /// The new part. It becomes part 2 of a single-part object, or part 1 of an empty one. Its write id deduplicates
    /// replays of this command.
    pub part: PartRecord,
    /// The number of the appended part: one above that of the last part.
    pub number: u16,
    /// The ETag of the whole object after the append.
    pub etag: Etag,
    /// Checksum of the whole object after the append.
    pub checksum: Option<Checksum>,
    /// The precondition on the current version.
    pub precondition: Precondition,
    /// The intent epoch in which the write started. Its shards carry this epoch.
    pub intent_epoch: IntentEpoch,
}

/// Moves the current version of a key to another key of the bucket, where it replaces the current version as a PUT
/// would.
///
/// A version cannot belong to two keys. In a versioned bucket it is therefore removed from the source key, which gets a
/// delete marker, and becomes a new version of the target key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RenameObject {
    /// The bucket.
    pub bucket: BucketId,
    /// The source key.
    pub source: String,
    /// The condition on the source object.
    pub source_condition: RenameCondition,
    /// The target key.
    pub target: String,
    /// The condition on the current version of the target key.
    pub target_condition: RenameCondition,
    /// The idempotency key, which deduplicates replays of this command. Clients can choose it.
    pub write_id: WriteId,
    /// A digest of the rename's parameters. A different rename with the same idempotency key is refused.
    pub fingerprint: u128,
}

/// Conditions on an object that is renamed, or on what it replaces. Empty by default.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RenameCondition {
    /// The conditions on the object's ETag.
    pub tags: Precondition,
    /// `If-Modified-Since`, in seconds since 1970. Ignored if `If-None-Match` is given.
    pub modified_since_seconds: Option<u64>,
    /// `If-Unmodified-Since`, in seconds since 1970. Ignored if `If-Match` is given.
    pub unmodified_since_seconds: Option<u64>,
}
