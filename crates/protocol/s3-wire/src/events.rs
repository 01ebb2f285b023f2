//! The JSON answer of the change feed, and the names of notification targets (`docs/notifications.md`).

use serde::{Deserialize, Serialize};

/// Changes of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedPage {
    /// In the order in which they have happened.
    pub changes: Vec<FeedChange>,
    /// The `after` of the next request.
    pub cursor: String,
    /// Whether the page is full, so that more may be there already.
    pub truncated: bool,
    /// Whether this request has begun the feed.
    pub begun: bool,
}

/// One change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedChange {
    /// Its place in the feed, and its `sequencer` in notifications.
    pub cursor: String,
    /// ISO 8601.
    pub time: String,
    /// Such as `ObjectCreated:Put`.
    pub event: String,
    /// The key.
    pub key: String,
    /// The version, in buckets that have versions.
    pub version: Option<String>,
    /// The size, unless something was removed.
    pub size: Option<u64>,
    /// The entity tag, likewise.
    pub etag: Option<String>,
    /// The access key of the request; `None` if the store has acted on its own.
    pub requester: Option<String>,
}

/// Of the `targets`, each `NAME:kind`, the only one that `name` means with or without its kind.
pub fn find_target<'a>(targets: impl Iterator<Item = &'a str>, name: &str) -> Option<&'a str> {
    let mut found = targets.filter(|target| *target == name || target.split(':').next() == Some(name));
    found.next().filter(|_| found.next().is_none())
}
