//! Rejects the headers and query parameters of MinIO's extensions that this server does not implement. Otherwise such a
//! request would succeed as a different operation.

use http::HeaderMap;
use s3_wire::replica::{REPLICATION_REQUEST, SOURCE_ETAG, SOURCE_MTIME};
use s3_wire::uri::Query;

use crate::error::{Error, ErrorCode, Result};
use crate::protocol::{Operation, Target};

const PREFIX: &str = "x-minio-";

/// The headers that are implemented, or that request the present behaviour. A read is never proxied to a replica.
const SUPPORTED: [&str; 4] = [SOURCE_MTIME, SOURCE_ETAG, REPLICATION_REQUEST, "x-minio-source-proxy-request"];

const FORCE_DELETE: &str = "x-minio-force-delete";
const REPLICATION: &str =
    "MinIO's bucket replication is not supported: use `stonecrop import` or `stonecrop replicate`";

/// The starts of header names, each with the explanation of its refusal. The first match applies.
const HEADERS: [(&str, &str); 8] = [
    ("x-minio-extract", "Files inside a ZIP archive cannot be read: download the archive"),
    (FORCE_DELETE, "One request cannot purge all versions of a key or a prefix: use `stonecrop rm --versions`"),
    ("x-minio-force-create", "An existing bucket cannot be created again"),
    ("x-minio-fanout-list", "A fan-out upload is not supported: upload the object once, and copy it"),
    ("x-minio-meta-", "User metadata needs the prefix x-amz-meta-"),
    ("x-minio-source-", REPLICATION),
    ("x-minio-replication-", REPLICATION),
    ("x-minio-check-replication-", REPLICATION),
];

const BUCKET_PARAMETERS: [&str; 4] =
    ["replication-check", "replication-metrics", "replication-reset", "replication-reset-status"];

/// Checks the request for `operation` on `target`.
///
/// # Errors
///
/// `NotImplemented`, with the alternative if there is one.
pub(crate) fn check(operation: Operation, target: &Target, query: &Query, headers: &HeaderMap) -> Result<()> {
    let refusal = match target {
        Target::Service if query.has("events") => Some("Only a single bucket can be listened to"),
        Target::Bucket(_) if BUCKET_PARAMETERS.iter().any(|name| query.has(name)) => Some(REPLICATION),
        Target::Object { .. } if query.has("lambdaArn") => Some("Object Lambda is not supported"),
        _ => None,
    };
    if let Some(message) = refusal {
        return Err(Error::with_message(ErrorCode::NotImplemented, message));
    }
    headers.iter().try_for_each(|(name, value)| {
        let name = name.as_str();
        // The forced deletion of a bucket succeeds if the bucket is empty, and otherwise fails with `BucketNotEmpty`.
        let is_harmless = SUPPORTED.contains(&name) || (name, operation) == (FORCE_DELETE, Operation::DeleteBucket);
        if is_harmless || value == "false" { Ok(()) } else { check_name(name) }
    })
}

/// Checks the lower-case name of a header or a form field, none of whose MinIO extensions is implemented.
///
/// # Errors
///
/// `NotImplemented` for a name that starts with `x-minio-`.
pub(crate) fn check_name(name: &str) -> Result<()> {
    if !name.starts_with(PREFIX) {
        return Ok(());
    }
    Err(match HEADERS.iter().find(|(start, _)| name.starts_with(start)) {
        Some((_, message)) => Error::with_message(ErrorCode::NotImplemented, *message).detail("Header", name),
        None => Error::header_not_implemented(name),
    })
}
