//! Shadows. A bucket with a shadow serves the objects of a migration source while it copies them.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::words::words;

/// A request to start a shadow, which makes a bucket serve and copy the objects of a migration source.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewShadow {
    /// The URL of the bucket at the migration source, such as `http://old:9000/photos`.
    pub from: String,
    /// The region for signing requests to the migration source. The default is `us-east-1`.
    #[serde(default)]
    pub region: Option<String>,
    /// The access key for the migration source. If it is omitted, requests are not signed.
    #[serde(default)]
    pub access_key: Option<String>,
    /// The secret key for the migration source. It is stored encrypted and never returned.
    #[serde(default)]
    pub secret_key: Option<String>,
    /// The initial settings of the background copy from the migration source.
    #[serde(default)]
    pub pace: ShadowPace,
}

/// The settings of a shadow's background copy from the migration source. Omitted fields are unchanged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ShadowPace {
    /// Whether the background copy from the migration source is paused.
    #[serde(default)]
    pub paused: Option<bool>,
    /// The rate limit of the background copy, in bytes per second. 0 means unlimited.
    #[serde(default)]
    pub rate: Option<u64>,
}

/// The status of a bucket's shadow, which serves and copies the objects of a migration source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Shadow {
    /// The bucket name.
    pub bucket: String,
    /// The URL of the bucket at the migration source.
    pub from: String,
    /// The state of the shadow's copy from the migration source.
    pub state: ShadowState,
    /// The read rate limit of the background copy, in bytes per second. Null if unlimited.
    pub rate: Option<u64>,
    /// The progress of the running pass over the keys of the migration source.
    pub current: ShadowPass,
    /// The results of the last complete pass over the keys of the migration source.
    pub previous: Option<ShadowPass>,
    /// The error of the last attempt to list the source bucket, if that attempt failed.
    pub error: Option<String>,
}

/// The results of one pass of the background copy over the keys of the migration source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShadowPass {
    /// The number of keys found in the migration source.
    pub keys: u64,
    /// The number of versions and delete markers of the keys found in the migration source.
    pub versions: u64,
    /// The total size of the versions found in the migration source, in bytes.
    pub bytes: u64,
    /// The number of keys that were missing from the shadow bucket and have been copied from the migration source.
    pub copied: u64,
    /// The number of keys that are missing from the shadow bucket and could not be copied from the migration source.
    pub failed: u64,
    /// The number of keys that were written both in the shadow bucket and in the migration source. They remain
    /// unchanged in the shadow bucket.
    pub conflicts: u64,
    /// The first keys that could not be copied from the migration source, or that were written on both sides.
    pub problems: Vec<ShadowProblem>,
}

/// A key that could not be copied from the migration source, or that was written on both sides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShadowProblem {
    /// The object key.
    pub key: String,
    /// The reason why the key was not copied from the migration source.
    pub reason: String,
}

words! {
    /// The state of a shadow's copy from the migration source.
    ShadowState {
        /// The background copy from the migration source is running.
        Copying = "copying",
        /// The background copy is paused. Only objects that clients request are copied.
        Paused = "paused",
        /// A complete pass over the migration source found no key left to copy. The migration source is no longer
        /// accessed.
        Complete = "complete",
        /// An operator ended the shadow before a pass had confirmed that no key was left to copy.
        Abandoned = "abandoned",
    }
}
