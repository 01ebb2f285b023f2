//! The headers of replication and migration requests from one object store to another.

/// The header of an import's requests. With the value `checked`, a change fails once a client has changed the bucket.
pub const IMPORTING: &str = "x-stonecrop-importing";

/// The header with the original last-modified time of a replicated version, in RFC 3339 format.
pub const SOURCE_MTIME: &str = "x-minio-source-mtime";
/// The header with the original ETag of a replicated version.
pub const SOURCE_ETAG: &str = "x-minio-source-etag";
/// The header with the original version ID of a replicated version.
pub const SOURCE_VERSION_ID: &str = "x-stonecrop-source-version-id";
/// The header that marks a write as a replica, which must be rejected rather than stored as an ordinary new version.
pub const REPLICATION_REQUEST: &str = "x-minio-source-replication-request";
/// The metadata that makes a PutObject extract its body as an archive. A copy of an object must not send it.
pub const SNOWBALL_EXTRACT: &str = "x-amz-meta-snowball-auto-extract";
/// The header that marks a request from a shadow bucket to its migration source. The value identifies the bucket.
pub const SHADOW: &str = "x-stonecrop-shadow";
