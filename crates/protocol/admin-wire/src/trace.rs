//! Requests of clients, while they come.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Requests of one node that are over, in the order in which they ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Trace {
    /// The node that has answered them.
    pub node: u64,
    /// What `after` must be to go on.
    pub next: u64,
    /// Requests that were over before they could be told: there were too many.
    pub missed: u64,
    /// The requests.
    pub requests: Vec<TracedRequest>,
}

/// A request that is over.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TracedRequest {
    /// Its id, as the log and the client have it.
    pub id: String,
    /// When it ended, in milliseconds since 1970.
    pub ended: u64,
    /// What it did, such as `GetObject`.
    pub operation: String,
    /// Its HTTP method.
    pub method: String,
    /// The bucket that it named.
    pub bucket: Option<String>,
    /// The key that it named.
    pub key: Option<String>,
    /// The HTTP status; nothing if the client went away before there was one.
    pub status: Option<u16>,
    /// The code of the error.
    pub error_code: Option<String>,
    /// Bytes of its body.
    pub received: u64,
    /// Bytes of the body of its answer.
    pub sent: u64,
    /// From its first byte to the last one of its answer.
    pub milliseconds: f64,
    /// Where it came from.
    pub remote: Option<String>,
    /// The access key that it was signed with.
    pub access_key: Option<String>,
}
