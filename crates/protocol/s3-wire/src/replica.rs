//! Headers of requests between stores.

/// When the version that is written was written first, in RFC 3339 format.
pub const SOURCE_MTIME: &str = "x-minio-source-mtime";
/// The entity tag that it had then.
pub const SOURCE_ETAG: &str = "x-minio-source-etag";
/// Says that it is to be refused rather than written as a new version.
pub const REPLICATION_REQUEST: &str = "x-minio-source-replication-request";
/// Says that a shadow asks, and of which bucket.
pub const SHADOW: &str = "x-stonecrop-shadow";
