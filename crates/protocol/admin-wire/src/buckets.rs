//! Bucket usage and quotas.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The quota to set on a bucket. Both limits are set together, so an omitted limit is removed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewQuota {
    /// The maximum size of all object versions, in bytes.
    #[serde(default)]
    pub bytes: Option<u64>,
    /// The maximum number of objects, counting each key once.
    #[serde(default)]
    pub objects: Option<u64>,
}

/// The quota and usage of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BucketQuota {
    /// The bucket name.
    pub bucket: String,
    /// The quota of the bucket.
    pub quota: Quota,
    /// The usage of the bucket.
    pub usage: Usage,
    /// The bucket's incomplete multipart uploads. Older servers do not report them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete_uploads: Option<IncompleteUploads>,
}

/// A list of buckets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Buckets {
    /// The buckets, ordered by name.
    pub buckets: Vec<ListedBucket>,
}

/// A bucket in a listing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ListedBucket {
    /// The bucket name.
    pub bucket: String,
    /// The creation time of the bucket, in milliseconds since the Unix epoch.
    pub created: u64,
    /// The canonical id of the account that owns the bucket.
    pub owner: String,
    /// Whether the bucket's policy or ACL allows public access. Present only if the request has a `limit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public: Option<bool>,
    /// Whether public ACLs of objects take effect. Present only if the request has a `limit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_acls: Option<bool>,
    /// Whether the bucket is a fork. Present only if it is.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fork: bool,
    /// The quota of the bucket.
    pub quota: Quota,
    /// The usage of the bucket.
    pub usage: Usage,
    /// The bucket's incomplete multipart uploads. Older servers do not report them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete_uploads: Option<IncompleteUploads>,
}

/// The quota of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Quota {
    /// The maximum size of all object versions, in bytes. Null if unlimited.
    pub bytes: Option<u64>,
    /// The maximum number of objects, counting each key once. Null if unlimited.
    pub objects: Option<u64>,
}

/// The usage of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Usage {
    /// The size of all object versions in the bucket, in bytes.
    pub bytes: u64,
    /// The number of objects in the bucket, counting each key once.
    pub objects: u64,
}

/// The multipart uploads that were neither completed nor aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IncompleteUploads {
    /// The number of uploads.
    pub count: u64,
    /// The size of their parts, in bytes.
    pub bytes: u64,
}
