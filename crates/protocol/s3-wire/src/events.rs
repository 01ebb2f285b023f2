//! The JSON response of the change feed, and the names of notification targets (`docs/use/notifications.md`).

use serde::{Deserialize, Serialize};

/// One page of a bucket's change feed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedPage {
    /// The changes, in the order in which they happened.
    pub changes: Vec<FeedChange>,
    /// The cursor to send as `after` in the next request for the change feed.
    pub cursor: String,
    /// Whether the page is full, so that more changes may already be available.
    pub truncated: bool,
    /// Whether this request has started the bucket's change feed.
    pub begun: bool,
}

/// One change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedChange {
    /// The position of the change in the change feed. Notifications report it as `sequencer`.
    pub cursor: String,
    /// The time of the change, in ISO 8601 format.
    pub time: String,
    /// The event name, such as `ObjectCreated:Put`.
    pub event: String,
    /// The object key.
    pub key: String,
    /// The version id, in versioned buckets.
    pub version: Option<String>,
    /// The object size; `None` for a removal.
    pub size: Option<u64>,
    /// The ETag; `None` for a removal.
    pub etag: Option<String>,
    /// The access key of the request that made the change; `None` if the server made the change itself.
    pub requester: Option<String>,
}

/// Returns the notification target that `name` refers to, with or without its kind, if exactly one matches. Each target
/// has the form `NAME:kind`.
pub fn find_target<'a>(targets: impl Iterator<Item = &'a str>, name: &str) -> Option<&'a str> {
    let mut found = targets.filter(|target| *target == name || target.split(':').next() == Some(name));
    found.next().filter(|_| found.next().is_none())
}
