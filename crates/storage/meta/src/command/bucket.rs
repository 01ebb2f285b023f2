//! Commands about buckets and their settings.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::lifecycle::{LifecycleRules, Subject};
use crate::record::{BucketLock, ConfigurationKind, Hlc, Quota, Versioning};
use crate::view::BucketId;

/// Creates a bucket.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CreateBucket {
    /// The name of the new bucket, which the S3 frontend has validated.
    pub name: String,
    /// The owner.
    pub owner: String,
    /// Location constraint; `None` is the default region.
    pub region: Option<String>,
    /// Whether to enable object lock, which also enables versioning.
    pub has_lock: bool,
    /// The initial configurations, set as by [`SetBucketConfiguration`].
    pub configurations: BTreeMap<ConfigurationKind, Vec<u8>>,
}

/// Deletes a bucket that holds no object. Unfinished uploads are dropped with it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DeleteBucket {
    /// The bucket.
    pub bucket: BucketId,
}

/// Maximum size of one bucket configuration, in bytes. The largest that S3 accepts, lifecycle and replication
/// configurations, have a thousand rules and 2 MB.
pub const CONFIGURATION_SIZE_MAX: usize = 2 << 20;

/// Sets or removes one configuration of a bucket.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SetBucketConfiguration {
    /// The bucket.
    pub bucket: BucketId,
    /// The kind of configuration.
    pub kind: ConfigurationKind,
    /// The content of the configuration, of at most [`CONFIGURATION_SIZE_MAX`] bytes and opaque to this crate. `None`
    /// removes it.
    pub value: Option<Vec<u8>>,
}

/// Changes one configuration of a bucket by compare-and-swap. Refused with
/// [`Refusal::VersionChanged`](crate::Refusal::VersionChanged) if any configuration of the bucket changed since it was
/// read.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ChangeBucketConfiguration {
    /// The change.
    pub change: SetBucketConfiguration,
    /// The bucket's `configured` timestamp when the proposer read the configurations.
    pub configured: Hlc,
}

/// Enables or suspends versioning.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SetBucketVersioning {
    /// The bucket.
    pub bucket: BucketId,
    /// The new versioning state.
    pub versioning: Versioning,
}

/// Enables object lock on a bucket and sets the default retention of new versions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SetBucketLock {
    /// The bucket that gets object lock. Its versioning must be enabled.
    pub bucket: BucketId,
    /// The object lock configuration.
    pub lock: BucketLock,
}

/// Sets or removes the quota of a bucket.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SetBucketQuota {
    /// The bucket.
    pub bucket: BucketId,
    /// The bucket's new quota; `None` means unlimited.
    pub quota: Option<Quota>,
}

/// Sets or removes the lifecycle rules of a bucket.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SetLifecycle {
    /// The bucket.
    pub bucket: BucketId,
    /// The bucket's new lifecycle rules; `None` removes them.
    pub lifecycle: Option<Lifecycle>,
}

/// A bucket's lifecycle rules, both as a document and compiled for evaluation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Lifecycle {
    /// The lifecycle configuration that a GET returns, in a format that the S3 frontend defines.
    pub document: Vec<u8>,
    /// The enabled lifecycle rules, compiled for evaluation.
    pub rules: LifecycleRules,
}

/// Performs one step of building a lifecycle index over existing records, or of removing an obsolete index. Repeated
/// until the work is finished.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StepLifecycle {
    /// The bucket of the lifecycle index. It may have been deleted.
    pub bucket: BucketId,
    /// The generation of the lifecycle index: the time at which the rules were set.
    pub generation: Hlc,
    /// Maximum number of records to process in this step; 0 is treated as 1.
    pub limit: u32,
}

/// Removes an entry from the lifecycle index, and expires its version or upload if that is still due.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Expire {
    /// The bucket.
    pub bucket: BucketId,
    /// The generation of the lifecycle index: the time at which the rules were set.
    pub generation: Hlc,
    /// When the lifecycle index entry is due, in milliseconds since 1970.
    pub due_millis: u64,
    /// The version or upload to expire.
    pub subject: Subject,
}
