//! Commands about uploads.

use serde::{Deserialize, Serialize};

use super::Precondition;
use crate::record::{Checksum, Etag, IntentEpoch, PartRecord, UploadId, UploadRecord};
use crate::view::BucketId;

/// Creates a multipart upload.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CreateUpload {
    /// The bucket.
    pub bucket: BucketId,
    /// Key of the object that the upload will create.
    pub key: String,
    /// The attributes of the object that the upload will create.
    pub upload: UploadRecord,
}

/// Adds a part to an upload, replacing any with the same number.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PutPart {
    /// The bucket.
    pub bucket: BucketId,
    /// Key of the object that the upload will create.
    pub key: String,
    /// The upload.
    pub upload: UploadId,
    /// Part number, 1 to 10,000.
    pub number: u16,
    /// The part to store. Apply assigns its `modified` time, and the `since` time of its missing shards.
    pub part: PartRecord,
    /// The intent epoch in which the write started. Its shards carry this epoch.
    pub intent_epoch: IntentEpoch,
}

/// Creates an object from the listed parts of an upload. Unlisted parts are dropped.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CompleteUpload {
    /// The bucket.
    pub bucket: BucketId,
    /// Key of the object that the upload creates.
    pub key: String,
    /// The upload.
    pub upload: UploadId,
    /// The parts of the object in ascending order of number. Each must match the stored part.
    pub parts: Vec<CompletedPart>,
    /// The ETag of the object, computed from the ETags of the parts.
    pub etag: Etag,
    /// Checksum of the object, computed from the parts' checksums.
    pub checksum: Option<Checksum>,
    /// The precondition on the current version.
    pub precondition: Precondition,
}

/// One part that a request to complete a multipart upload lists.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CompletedPart {
    /// Part number.
    pub number: u16,
    /// The ETag.
    pub etag: Etag,
    /// The part's checksum; compared only when given. Give it when `CompleteUpload::checksum` was computed from it.
    pub checksum: Option<Checksum>,
}

/// Drops an upload with all its parts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AbortUpload {
    /// The bucket.
    pub bucket: BucketId,
    /// The key of the upload.
    pub key: String,
    /// The upload.
    pub upload: UploadId,
}

/// Retires some parts of the uploads of a deleted bucket; repeated until none is left.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DrainUploads {
    /// The deleted bucket, from [`crate::query::draining_buckets`].
    pub bucket: BucketId,
    /// Maximum number of records to remove in this step; 0 is treated as 1.
    pub limit: u32,
}
