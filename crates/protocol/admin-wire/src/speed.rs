//! How fast disks and links are, and where to put a load.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The node that answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OwnNode {
    /// Its number.
    pub node: u64,
    /// Where it listens for S3, IAM and STS, as `IP:PORT`.
    pub s3_address: String,
}

/// How fast a disk is with pieces of 4 MiB, past the page cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DiskSpeed {
    /// With a sync after each piece.
    pub write_bytes_per_second: u64,
    /// Of what was written.
    pub read_bytes_per_second: u64,
}

/// How fast one node sends to another.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LinkSpeed {
    /// On four connections, TLS included.
    pub bytes_per_second: u64,
    /// Of an empty call.
    pub round_trip_milliseconds: f64,
}
