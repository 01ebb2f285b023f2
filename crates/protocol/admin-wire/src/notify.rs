//! Event notification targets.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The targets configured on the responding node, and any other targets that have queued events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NotifyTargets {
    /// The targets, ordered by name.
    pub targets: Vec<NotifyTarget>,
}

/// The status of a notification target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NotifyTarget {
    /// The name of the target, as `NAME:kind`.
    pub name: String,
    /// The ARN by which notification configurations refer to the target.
    pub arn: String,
    /// The scheme, host and port. Null if the target is not configured on this node.
    pub server: Option<String>,
    /// The number of events that the target has not acknowledged.
    pub waiting: u64,
    /// The age of the oldest queued event.
    pub lag_seconds: u64,
    /// The error of the last delivery attempt, if that attempt failed.
    pub error: Option<String>,
}

/// The result of testing a notification target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NotifyTest {
    /// The reason why the test failed. Null if the target works.
    pub error: Option<String>,
}

/// A request to discard the oldest queued events of a target, or the result of that request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Discard {
    /// The number of events. One request discards at most 100,000.
    pub count: usize,
}

impl Discard {
    /// The maximum number of events that one request discards.
    pub const COUNT_MAX: usize = 100_000;
}
