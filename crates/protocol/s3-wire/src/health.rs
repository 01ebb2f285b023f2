//! The paths of the health checks, which every listener serves without a signature.

/// The prefix of the health checks. It cannot collide with a bucket, whose name is at least three characters long.
pub const PREFIX: &str = "/-/health";
/// The prefix that MinIO's clients and load balancers use. It hides the keys below `health/` in a bucket named `minio`.
pub const MINIO_PREFIX: &str = "/minio/health";

/// Succeeds if the process is running.
pub const LIVE: &str = "/live";
/// Succeeds if the node is ready for clients.
pub const READY: &str = "/ready";
/// Succeeds if objects can be written.
pub const WRITE: &str = "/cluster";
/// Succeeds if all objects can be read.
pub const READ: &str = "/cluster/read";

/// The query with which [`WRITE`] and [`READ`] return 412 unless their condition also holds without the node.
pub const MAINTENANCE: &str = "maintenance=true";
/// The query with which [`LIVE`] asks a listener to identify itself.
pub const LISTENER: &str = "listener";

/// Returns the request target that asks a listener to identify itself.
pub fn listener_probe() -> String {
    format!("{PREFIX}{LIVE}?{LISTENER}")
}
