//! What a probe reports while it runs and when it ends.

use std::net::SocketAddr;
use std::time::Duration;

/// A kind of response that a linearizable store cannot send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Anomaly {
    /// The value was overwritten or deleted before the request began.
    Stale,
    /// An object or the bucket is absent, and no deletion explains it.
    Missing,
    /// The content, size or ETag belongs to no write.
    Corrupt,
    /// A write took effect although its condition was false, or although it was rejected.
    ConditionIgnored,
    /// A write was rejected although its condition was true.
    FalseConflict,
}

impl Anomaly {
    pub(crate) const ALL: [Self; 5] =
        [Self::Stale, Self::Missing, Self::Corrupt, Self::ConditionIgnored, Self::FalseConflict];

    /// Returns the name that the output and the metrics use.
    pub fn name(self) -> &'static str {
        match self {
            Self::Stale => "stale",
            Self::Missing => "missing",
            Self::Corrupt => "corrupt",
            Self::ConditionIgnored => "condition_ignored",
            Self::FalseConflict => "false_conflict",
        }
    }
}

/// A response that contradicts earlier responses.
pub struct Violation {
    /// The kind of contradiction.
    pub anomaly: Anomaly,
    /// The S3 URL of the node that responded.
    pub node: String,
    /// The S3 operation.
    pub operation: &'static str,
    /// The object key, which is empty for a request about the bucket.
    pub key: String,
    /// The latest requests for the key, in the order of their responses. The last one revealed the violation.
    pub history: Vec<String>,
}

/// Something that the operator should see immediately.
pub enum Event<'a> {
    /// The bucket is ready. Metrics are served at this address, if any.
    Started(Option<SocketAddr>),
    /// An operation failed, and had not failed the previous time on this node.
    Failing {
        /// The S3 URL of the node.
        node: &'a str,
        /// The S3 operation.
        operation: &'static str,
        /// The summary of the error.
        reason: &'a str,
    },
    /// Every operation that failed on the node with this URL has succeeded again.
    Recovered(&'a str),
    /// A check failed.
    Violation(&'a Violation),
}

/// The result of a run.
pub struct Summary {
    /// The number of rounds in which a write was acknowledged and then read.
    pub rounds: u64,
    /// The number of violations.
    pub violations: u64,
    /// Descriptions of what the run could not check. A run passes only if there are none.
    pub unchecked: Vec<String>,
    /// The counts of each node.
    pub nodes: Vec<NodeSummary>,
}

/// The counts of one node.
pub struct NodeSummary {
    /// The S3 URL.
    pub url: String,
    /// The number of requests, including failed ones.
    pub requests: u64,
    /// The number of requests that failed or timed out.
    pub failures: u64,
    /// The number of violations that the node's responses revealed.
    pub violations: u64,
    /// The mean duration of the successful requests, if there were any.
    pub latency_mean: Option<Duration>,
}
