//! Checks for requests to S3 Transfer Acceleration endpoints.

use bucket_config::Acceleration;

use crate::error::{Error, ErrorCode, Result};
use crate::protocol::Operation;

/// Checks that `operation` is allowed on the accelerated endpoint of a bucket with the setting `configured`.
///
/// # Errors
///
/// `InvalidRequest`.
pub(super) fn check(operation: Operation, configured: Option<Acceleration>) -> Result<()> {
    let message = match configured {
        _ if !operation.supports_acceleration() => "S3 Transfer Acceleration does not support this operation",
        Some(Acceleration::Enabled) => return Ok(()),
        Some(Acceleration::Suspended) => "S3 Transfer Acceleration is disabled on this bucket",
        None => "S3 Transfer Acceleration is not configured on this bucket",
    };
    Err(Error::with_message(ErrorCode::InvalidRequest, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accelerated_hosts_serve_what_is_in_buckets_where_it_is_enabled() {
        for (operation, configured, serves) in [
            (Operation::GetObject, Some(Acceleration::Enabled), true),
            (Operation::ListObjectsV2, Some(Acceleration::Enabled), true),
            (Operation::GetObject, Some(Acceleration::Suspended), false),
            (Operation::GetObject, None, false),
            (Operation::DeleteBucket, Some(Acceleration::Enabled), false),
            (Operation::CreateBucket, None, false),
            (Operation::ListBuckets, None, false),
        ] {
            assert_eq!(check(operation, configured).is_ok(), serves, "{operation:?} {configured:?}");
        }
    }
}
