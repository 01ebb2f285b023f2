//! Speed tests of disks and network links, and the address for an S3 load test.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The responding node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OwnNode {
    /// The node number.
    pub node: u64,
    /// The listen address for S3, IAM and STS, as `IP:PORT`.
    pub s3_address: String,
}

/// The throughput of a disk with blocks of 4 MiB, bypassing the page cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DiskSpeed {
    /// The disk's write throughput, with a sync after each block.
    pub write_bytes_per_second: u64,
    /// The throughput of reading the test data back from the disk.
    pub read_bytes_per_second: u64,
}

/// The speed of the network link from one node to another.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LinkSpeed {
    /// The throughput between the two nodes over four connections, including the cost of TLS.
    pub bytes_per_second: u64,
    /// The round-trip time of an empty call between the two nodes.
    pub round_trip_milliseconds: f64,
}
