//! Commands that copy the record of an object without copying its shards.
//!
//! They carry no manifest. Apply reads the source itself, so a reference is only ever created from an existing
//! reference.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{ObjectBase, Precondition};
use crate::record::{LegalHold, Retention, UploadId, VersionName, WriteId};
use crate::view::BucketId;

/// Writes an object that shares the data of another. Annotations are not copied.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CopyObject {
    /// The bucket or snapshot that holds the source object.
    pub from: BucketId,
    /// The key of the source object.
    pub source_key: String,
    /// The version of the source object; `None` is the current one.
    pub source_version: Option<VersionName>,
    /// The expected source version. The command is refused if it has changed.
    pub source: ObjectBase,
    /// The bucket of the copy.
    pub bucket: BucketId,
    /// The key of the copy.
    pub key: String,
    /// The attributes that the copy does not take from the source.
    pub details: CopyDetails,
    /// The precondition on the version that the copy replaces.
    pub precondition: Precondition,
    /// The idempotency key, which deduplicates replays of this command.
    pub write_id: WriteId,
}

/// The fields of an [`ObjectRecord`](crate::record::ObjectRecord) that do not depend on its data.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CopyDetails {
    /// System headers.
    pub headers: BTreeMap<String, String>,
    /// User metadata.
    pub user_metadata: BTreeMap<String, String>,
    /// Tags.
    pub tags: BTreeMap<String, String>,
    /// Storage class.
    pub storage_class: Option<String>,
    /// Access control list.
    pub acl: Option<String>,
    /// The retention of the copy; `None` is the bucket's default.
    pub retention: Option<Retention>,
    /// Legal hold.
    pub hold: Option<LegalHold>,
}

/// Makes a key match its state in a related bucket, as a PUT or a DELETE would. Metadata, tags and annotations are
/// copied. The ACL and the lock are not.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CopyKey {
    /// The related bucket or snapshot to copy from.
    pub from: BucketId,
    /// The bucket to copy the key into.
    pub bucket: BucketId,
    /// The key to copy, which is the same in both buckets.
    pub key: String,
    /// The expected current object in `from`; `None` if it must have none.
    pub source: Option<ObjectBase>,
    /// The expected current object in `bucket`; `None` if it must have none.
    pub target: Option<ObjectBase>,
    /// The idempotency key, which deduplicates replays of this command.
    pub write_id: WriteId,
}

/// Adds a part that shares the data, ETag and checksum of a single-segment object. Neither the object nor the upload
/// may be encrypted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CopyPart {
    /// The bucket or snapshot that holds the source object.
    pub from: BucketId,
    /// The key of the source object.
    pub source_key: String,
    /// The version of the source object; `None` is the current one.
    pub source_version: Option<VersionName>,
    /// The expected source version. The command is refused if it has changed.
    pub source: ObjectBase,
    /// The bucket of the upload.
    pub bucket: BucketId,
    /// The key of the upload.
    pub key: String,
    /// The upload.
    pub upload: UploadId,
    /// The number of the part.
    pub number: u16,
}
