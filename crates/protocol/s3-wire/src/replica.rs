//! Headers of requests between stores.

/// The original last-modified time of the replicated version, in RFC 3339 format.
pub const SOURCE_MTIME: &str = "x-minio-source-mtime";
/// The original ETag of the replicated version.
pub const SOURCE_ETAG: &str = "x-minio-source-etag";
/// Marks a write as a replica, which must be rejected rather than stored as an ordinary new version.
pub const REPLICATION_REQUEST: &str = "x-minio-source-replication-request";
/// Marks a request that a shadow bucket sends to its migration source. The value identifies the bucket.
pub const SHADOW: &str = "x-stonecrop-shadow";
