//! Commands that copy the record of an object, and none of its shards.
//!
//! They carry no manifest: apply reads the source itself, so that a name is only ever made from a name.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{ObjectBase, Precondition};
use crate::record::{LegalHold, Retention, UploadId, VersionName, WriteId};
use crate::view::BucketId;

/// Puts an object with the bytes of another, without its annotations.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CopyObject {
    /// The bucket or snapshot of the source.
    pub from: BucketId,
    /// The key of the source.
    pub source_key: String,
    /// The version of the source; `None` is the current one.
    pub source_version: Option<VersionName>,
    /// What the source must still be.
    pub source: ObjectBase,
    /// The bucket of the copy.
    pub bucket: BucketId,
    /// The key of the copy.
    pub key: String,
    /// What the copy has of its own.
    pub details: CopyDetails,
    /// What must hold of the version that it replaces.
    pub precondition: Precondition,
    /// Identity of the copying, for replays.
    pub write_id: WriteId,
}

/// The fields of an [`ObjectRecord`](crate::record::ObjectRecord) that do not follow from its bytes.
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
    /// Retention; `None` is the bucket's default.
    pub retention: Option<Retention>,
    /// Legal hold.
    pub hold: Option<LegalHold>,
}

/// Makes a key what it is in a relative, as a PUT or a DELETE would: with metadata, tags and annotations, but without
/// access control list and lock.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CopyKey {
    /// The relative.
    pub from: BucketId,
    /// The bucket that changes.
    pub bucket: BucketId,
    /// The key, in both.
    pub key: String,
    /// The current object that it must still have in the relative.
    pub source: Option<ObjectBase>,
    /// The current object that it must still have in the bucket.
    pub target: Option<ObjectBase>,
    /// Identity of the copying, for replays.
    pub write_id: WriteId,
}

/// Puts a part with the bytes, entity tag and checksum of an object of one segment. Neither side is encrypted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CopyPart {
    /// The bucket or snapshot of the source.
    pub from: BucketId,
    /// The key of the source.
    pub source_key: String,
    /// The version of the source; `None` is the current one.
    pub source_version: Option<VersionName>,
    /// What the source must still be.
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
