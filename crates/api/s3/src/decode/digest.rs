//! Verification of a buffered body against the digests in its headers or trailers.

use http::HeaderMap;
use md5::{Digest, Md5};
use store::{Body, Checksum, checksum_of};
use subtle::ConstantTimeEq;

use crate::error::{Error, ErrorCode, Result};
use crate::protocol::header::checksum;
use crate::request::body::RequestBody;

/// Checks `content`, which was read from `body`, against all declared digests. At least one is required.
///
/// # Errors
///
/// `InvalidRequest` if there is none; `InvalidDigest` or `BadDigest` if one is wrong.
pub(crate) fn check_required(headers: &HeaderMap, body: &mut RequestBody, content: &[u8]) -> Result<()> {
    let md5 = checksum::content_md5(headers)?;
    let declared = checksum::header_value(headers)?.or_else(|| body.trailer());
    if md5.is_none() && declared.is_none() {
        let message = "Missing required header for this request: Content-MD5 OR x-amz-checksum-*";
        return Err(Error::with_message(ErrorCode::InvalidRequest, message));
    }
    check_declared(headers, body, content)
}

/// Checks `content`, which was read from `body`, against all declared digests, if there are any.
///
/// # Errors
///
/// `InvalidDigest` or `BadDigest` if one is wrong.
pub(super) fn check_declared(headers: &HeaderMap, body: &mut RequestBody, content: &[u8]) -> Result<()> {
    check_with_trailer(headers, body.trailer(), content)
}

/// Like [`check_declared`], with the checksum in the `trailer` of the body.
///
/// # Errors
///
/// As [`check_declared`].
pub(crate) fn check_with_trailer(headers: &HeaderMap, trailer: Option<Checksum>, content: &[u8]) -> Result<()> {
    check_md5(headers, content)?;
    match checksum::header_value(headers)?.or(trailer) {
        Some(declared) if checksum_of(declared.algorithm(), content).value() != declared.value() => {
            Err(checksum::unmatchable(declared.algorithm()))
        }
        _ => Ok(()),
    }
}

/// Checks `content` against `Content-MD5`, if present.
///
/// # Errors
///
/// `InvalidDigest` or `BadDigest`.
pub(crate) fn check_md5(headers: &HeaderMap, content: &[u8]) -> Result<()> {
    let md5 = checksum::content_md5(headers)?;
    let differs = md5.is_some_and(|md5| !bool::from(Md5::digest(content).as_slice().ct_eq(&md5)));
    if differs { Err(ErrorCode::BadDigest.into()) } else { Ok(()) }
}
