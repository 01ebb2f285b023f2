//! Targets of event notifications.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The targets of the node that is asked, and others for which events wait.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NotifyTargets {
    /// By name.
    pub targets: Vec<NotifyTarget>,
}

/// How a target stands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NotifyTarget {
    /// `NAME:kind`.
    pub name: String,
    /// What notification configurations call it.
    pub arn: String,
    /// Scheme, host and port; nothing if this node was not started with it.
    pub server: Option<String>,
    /// Events that it has not confirmed.
    pub waiting: u64,
    /// The age of the oldest of them.
    pub lag_seconds: u64,
    /// Why the last attempt to deliver them has failed.
    pub error: Option<String>,
}

/// What came of a test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NotifyTest {
    /// Why it has failed; nothing if the target works.
    pub error: Option<String>,
}

/// The oldest events of a target that are to be dropped, or were.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Discard {
    /// How many. One request drops 100,000 at most.
    pub count: usize,
}

impl Discard {
    /// Most events that one request drops.
    pub const COUNT_MAX: usize = 100_000;
}
