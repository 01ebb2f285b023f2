//! Buckets that answer for one in an old store while they take its objects over.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::words::words;

/// The old bucket of a shadow.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewShadow {
    /// Its address, such as `http://old:9000/photos`.
    pub from: String,
    /// The region to sign for; `us-east-1` if none is given.
    #[serde(default)]
    pub region: Option<String>,
    /// The access key to sign with; without one, requests are not signed.
    #[serde(default)]
    pub access_key: Option<String>,
    /// Its secret, which is sealed and never told.
    #[serde(default)]
    pub secret_key: Option<String>,
    /// How the background copy begins.
    #[serde(default)]
    pub pace: ShadowPace,
}

/// How the background copy is to go. What is left out stays as it is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ShadowPace {
    /// Whether it waits.
    #[serde(default)]
    pub paused: Option<bool>,
    /// Most bytes a second; 0 is without limit.
    #[serde(default)]
    pub rate: Option<u64>,
}

/// How the shadow of a bucket stands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Shadow {
    /// The bucket.
    pub bucket: String,
    /// The address of the old bucket.
    pub from: String,
    /// Whether it goes on, or how it has ended.
    pub state: ShadowState,
    /// Most bytes a second that the background copy reads; nothing if it is not limited.
    pub rate: Option<u64>,
    /// The pass over the old bucket that is under way.
    pub current: ShadowPass,
    /// The last one that came to its end.
    pub previous: Option<ShadowPass>,
    /// Why the old bucket could not be listed at the last attempt.
    pub error: Option<String>,
}

/// What one pass over the keys of the old bucket has found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShadowPass {
    /// Keys there.
    pub keys: u64,
    /// Their versions and delete markers.
    pub versions: u64,
    /// Their bytes.
    pub bytes: u64,
    /// Keys that were missing here, and are copied now.
    pub copied: u64,
    /// Keys that are missing, and could not be copied.
    pub failed: u64,
    /// Keys that were written in both stores. They stay as they are here.
    pub conflicts: u64,
    /// The first keys that failed or conflict.
    pub problems: Vec<ShadowProblem>,
}

/// A key that failed or conflicts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShadowProblem {
    /// The key.
    pub key: String,
    /// What is wrong.
    pub reason: String,
}

words! {
    /// Whether a shadow goes on, or how it has ended.
    ShadowState {
        /// The background copy is under way.
        Copying = "copying",
        /// Only what clients ask for is copied.
        Paused = "paused",
        /// A whole pass found nothing missing. The old store is asked no more.
        Complete = "complete",
        /// The operator has ended it before that.
        Abandoned = "abandoned",
    }
}
