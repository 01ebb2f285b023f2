//! Loop detection for requests that a shadow bucket sends to its migration source.

use s3_wire::replica::SHADOW;

use crate::error::{Error, ErrorCode, Result};
use crate::request::Request;

/// Rejects a request from a shadow bucket if the addressed bucket has a shadow itself or is the sender. A request is
/// therefore never forwarded twice, regardless of how addresses resolve.
///
/// # Errors
///
/// `InvalidBucketState`.
pub(super) fn refuse_loop(request: &Request) -> Result<()> {
    let (Some(asking), bucket) = (request.headers.get(SHADOW), request.found()) else { return Ok(()) };
    if bucket.shadow.is_none() && *asking != bucket.fingerprint() {
        return Ok(());
    }
    let message =
        "Migration loop: this bucket has a migration source of its own, or is the shadow bucket that sent the request";
    Err(Error::with_message(ErrorCode::InvalidBucketState, message))
}
