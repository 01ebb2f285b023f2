//! What buckets hold, and may hold.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How much a bucket is to hold at most. Both limits are set together: one that is left out is removed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewQuota {
    /// Bytes of all versions of its objects.
    #[serde(default)]
    pub bytes: Option<u64>,
    /// Objects, each key once.
    #[serde(default)]
    pub objects: Option<u64>,
}

/// What a bucket may hold, and what it holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BucketQuota {
    /// Its name.
    pub bucket: String,
    /// How much it may hold.
    pub quota: Quota,
    /// How much it holds.
    pub usage: Usage,
}

/// All buckets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Buckets {
    /// These, in the order of their names.
    pub buckets: Vec<ListedBucket>,
}

/// One bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ListedBucket {
    /// Its name.
    pub bucket: String,
    /// When it was made, in milliseconds since 1970.
    pub created: u64,
    /// The canonical id of the account that owns it.
    pub owner: String,
    /// Whether its policy or ACL lets the public in. Told only where a `limit` was asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public: Option<bool>,
    /// How much it may hold.
    pub quota: Quota,
    /// How much it holds.
    pub usage: Usage,
}

/// How much a bucket may hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Quota {
    /// Bytes of all versions of its objects; nothing where they are not limited.
    pub bytes: Option<u64>,
    /// Objects, each key once; nothing where they are not limited.
    pub objects: Option<u64>,
}

/// How much a bucket holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Usage {
    /// Bytes of all versions of its objects.
    pub bytes: u64,
    /// Objects, each key once.
    pub objects: u64,
}
