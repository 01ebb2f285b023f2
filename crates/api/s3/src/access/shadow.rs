//! Requests that the shadow of another bucket sends.

use s3_wire::replica::SHADOW;

use crate::error::{Error, ErrorCode, Result};
use crate::request::Request;

/// Refuses to be the old store of a shadow with a bucket that has one itself, or that is the one which asks. So no
/// request is passed on twice, whatever addresses lead where.
///
/// # Errors
///
/// `InvalidBucketState`.
pub(super) fn refuse_loop(request: &Request) -> Result<()> {
    let (Some(asking), bucket) = (request.headers.get(SHADOW), request.found()) else { return Ok(()) };
    if bucket.shadow.is_none() && *asking != bucket.fingerprint() {
        return Ok(());
    }
    let message = "A loop of shadows: this bucket has a shadow itself, or is the one that asks";
    Err(Error::with_message(ErrorCode::InvalidBucketState, message))
}
