//! What a node has seen since its start, and the certificates that it shows. Times are in milliseconds since 1970.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The requests of one node in the last hour, and how the cluster fills.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Activity {
    /// The node.
    pub node: u64,
    /// The whole hour.
    pub hour: Requests,
    /// Its minutes, at most 60. The last one is under way.
    pub minutes: Vec<Requests>,
    /// Nothing until the node has seen all disks for ten minutes.
    pub growth: Option<Growth>,
}

/// The requests that ended in some time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Requests {
    /// All of them.
    pub count: u64,
    /// Those answered with 4xx.
    pub refused: u64,
    /// Those answered with 5xx.
    pub failed: u64,
    /// The 99th percentile of the time from the end of a request to the first byte of its answer, from a histogram.
    pub p99_milliseconds: Option<f64>,
}

/// How what the cluster stores has grown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Growth {
    /// For how long it was measured: seven days at most.
    pub measured_seconds: u64,
    /// Zero if it has shrunk.
    pub bytes_per_day: u64,
    /// At that rate; nothing if it does not grow.
    pub days_until_full: Option<u64>,
}

/// The certificates that a node shows its clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Certificates {
    /// None without TLS.
    pub certificates: Vec<Certificate>,
}

/// One certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Certificate {
    /// The DNS names that it is for, or else its common name.
    pub names: Vec<String>,
    /// When a third of its time is left.
    pub renewal_due: u64,
    /// When it expires.
    pub expires: u64,
    /// Whether the node renews it by ACME. Others are read from files.
    pub acme: bool,
}
