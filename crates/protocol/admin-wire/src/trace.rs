//! Live tracing of client requests.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::work::SilentNode;

/// The completed requests of all nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ClusterTrace {
    /// The value of `after` for the next trace request.
    pub next: String,
    /// The requests of each node that responded.
    pub nodes: Vec<Trace>,
    /// The nodes whose requests are missing.
    pub silent: Vec<SilentNode>,
}

/// Returns the requests of all `traces` with their nodes, in order of completion.
pub fn interleave(traces: &[Trace]) -> Vec<(u64, &TracedRequest)> {
    let mut all: Vec<_> =
        traces.iter().flat_map(|trace| trace.requests.iter().map(|request| (trace.node, request))).collect();
    all.sort_by_key(|(_, request)| request.ended);
    all
}

/// The completed requests of one node, in order of completion.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Trace {
    /// The node that served the traced requests.
    pub node: u64,
    /// The value of `after` for the next trace request.
    pub next: u64,
    /// The number of requests that were omitted from the trace because too many completed before they could be
    /// reported.
    pub missed: u64,
    /// The completed requests.
    pub requests: Vec<TracedRequest>,
}

/// A completed request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TracedRequest {
    /// The request id, as it appears in the log and in the response to the client.
    pub id: String,
    /// The completion time of the request, in milliseconds since the Unix epoch.
    pub ended: u64,
    /// The operation, such as `GetObject`.
    pub operation: String,
    /// The HTTP method.
    pub method: String,
    /// The bucket in the request.
    pub bucket: Option<String>,
    /// The object key in the request.
    pub key: Option<String>,
    /// The HTTP status. Null if the client disconnected before a status was available.
    pub status: Option<u16>,
    /// The error code.
    pub error_code: Option<String>,
    /// The size of the request body, in bytes.
    pub received: u64,
    /// The size of the response body, in bytes.
    pub sent: u64,
    /// The time from the first byte of the request to the last byte of the response.
    pub milliseconds: f64,
    /// The address of the client.
    pub remote: Option<String>,
    /// The access key that signed the request.
    pub access_key: Option<String>,
}
