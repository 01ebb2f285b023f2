//! Shadows. A bucket with a shadow serves the objects of a migration source while it copies them.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::words::words;

/// A request to start a shadow of a bucket in a migration source.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewShadow {
    /// The URL of the source bucket, such as `http://old:9000/photos`.
    pub from: String,
    /// The signing region. The default is `us-east-1`.
    #[serde(default)]
    pub region: Option<String>,
    /// The access key for the migration source. If it is omitted, requests are not signed.
    #[serde(default)]
    pub access_key: Option<String>,
    /// The secret key. It is stored encrypted and never returned.
    #[serde(default)]
    pub secret_key: Option<String>,
    /// The initial settings of the background copy.
    #[serde(default)]
    pub pace: ShadowPace,
}

/// The settings of the background copy. Omitted fields are unchanged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ShadowPace {
    /// Whether the background copy is paused.
    #[serde(default)]
    pub paused: Option<bool>,
    /// The rate limit, in bytes per second. 0 means unlimited.
    #[serde(default)]
    pub rate: Option<u64>,
}

/// The status of a bucket's shadow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Shadow {
    /// The bucket name.
    pub bucket: String,
    /// The URL of the source bucket.
    pub from: String,
    /// The state of the shadow.
    pub state: ShadowState,
    /// The read rate limit of the background copy, in bytes per second. Null if unlimited.
    pub rate: Option<u64>,
    /// The running pass over the source bucket.
    pub current: ShadowPass,
    /// The last complete pass.
    pub previous: Option<ShadowPass>,
    /// The error of the last attempt to list the source bucket, if that attempt failed.
    pub error: Option<String>,
}

/// The results of one pass over the keys of the source bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShadowPass {
    /// The number of keys found in the source bucket.
    pub keys: u64,
    /// The number of versions and delete markers of those keys.
    pub versions: u64,
    /// The total size of those versions, in bytes.
    pub bytes: u64,
    /// The number of keys that were missing from this bucket and have been copied.
    pub copied: u64,
    /// The number of keys that are missing and could not be copied.
    pub failed: u64,
    /// The number of keys that were written both here and in the migration source. They remain unchanged here.
    pub conflicts: u64,
    /// The first keys that could not be copied or have a conflict.
    pub problems: Vec<ShadowProblem>,
}

/// A key that could not be copied or has a conflict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShadowProblem {
    /// The object key.
    pub key: String,
    /// A description of the problem.
    pub reason: String,
}

words! {
    /// The state of a shadow.
    ShadowState {
        /// The background copy is running.
        Copying = "copying",
        /// The background copy is paused. Only objects that clients request are copied.
        Paused = "paused",
        /// A complete pass found nothing missing. The migration source is no longer accessed.
        Complete = "complete",
        /// An operator ended the shadow before it was complete.
        Abandoned = "abandoned",
    }
}
