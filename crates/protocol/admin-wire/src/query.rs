//! The query parameters of the routes.

use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

/// The filters of a bucket listing.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct BucketSelection {
    /// Return only buckets whose names start with this prefix.
    #[serde(default)]
    pub prefix: String,
    /// Return only buckets whose names sort after this name.
    pub after: Option<String>,
    /// The maximum number of buckets to return, from 1 to 1000.
    pub limit: Option<usize>,
}

/// The query of a request that changes a storage class. Unknown parameters are rejected, because a misspelled `dry_run`
/// would make the change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ChangeOptions {
    /// Whether to report the effects of the change without making it.
    #[serde(default)]
    pub dry_run: bool,
    /// Whether to proceed if some data will tolerate the loss of fewer disks, nodes or racks, or if a tier gets
    /// a new address while its former one fails.
    #[serde(default)]
    pub lower_tolerance: bool,
}

/// The query of a request that removes or replaces a disk or a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct LossConsent {
    /// Whether to give up absent disks although unreadable objects may need them. The default is false.
    pub accept_loss: Option<bool>,
}

/// The query of a request that drains a disk or a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct DrainConsent {
    /// Whether to narrow an erasure code that follows the hardware, if too few disks remain. By default, it only
    /// returns to a code of the last week.
    pub narrow_code: Option<bool>,
}

/// The parts of the replication report to compute.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ReplicationScope {
    /// Whether to list the replicas, which reads the record of every bucket. The default is true.
    pub replicas: Option<bool>,
}

/// The cursor and filters of a trace request.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct TraceQuery {
    /// The value of `next` in the previous response. If it is omitted, the response contains only the starting cursor.
    pub after: Option<u64>,
    /// Return only requests that were rejected or have failed.
    #[serde(default)]
    pub errors: bool,
    /// Return only requests for this bucket.
    pub bucket: Option<String>,
    /// Return only requests that took at least this many milliseconds.
    #[serde(default)]
    pub slower: u64,
}

/// The cursor and filters of a request for the trace of all nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ClusterTraceQuery {
    /// The value of `next` in the previous response. If it is omitted, the response contains only the starting cursor.
    pub after: Option<String>,
    /// Return only requests that were rejected or have failed.
    #[serde(default)]
    pub errors: bool,
    /// Return only requests for this bucket.
    pub bucket: Option<String>,
    /// Return only requests that took at least this many milliseconds.
    #[serde(default)]
    pub slower: u64,
}

/// The pagination cursor in the query of a listing request.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct Continuation {
    /// The value of `next` in the previous page.
    pub after: Option<String>,
}

/// The query of a request for garbage collection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ReclaimScope {
    /// Whether to rewrite every bundle that holds a deleted object, and then to compact the disks of all nodes. By
    /// default, a third of a bundle must be deleted.
    #[serde(default)]
    pub all: bool,
    /// Whether to respond without waiting for the work.
    #[serde(default)]
    pub detach: bool,
}
