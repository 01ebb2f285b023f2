//! Decoding of S3 request headers into the store's types, and encoding of response headers.

pub(crate) mod acl;
pub(crate) mod checksum;
pub(crate) mod condition;
pub(crate) mod encryption;
pub(crate) mod lock;
pub(crate) mod metadata;
pub(crate) mod range;
pub(crate) mod refusal;
pub(crate) mod tagging;

use http::header::CONTENT_LENGTH;
use http::{HeaderMap, HeaderValue};

use crate::error::{Error, Result};

/// Returns the value of a header that may occur at most once.
///
/// # Errors
///
/// `InvalidArgument` if it is repeated or contains non-ASCII characters.
pub fn single<'a>(headers: &'a HeaderMap, name: &'static str) -> Result<Option<&'a str>> {
    let refused = |_| Error::invalid_argument("The header must contain only visible ASCII characters", name, "");
    only(headers, name)?.map(|value| value.to_str().map(str::trim).map_err(refused)).transpose()
}

/// Like [`single`], but allows UTF-8. Used for headers that are stored with an object, which often contain file names.
///
/// # Errors
///
/// `InvalidArgument` if it is repeated or not UTF-8.
pub(crate) fn single_utf8<'a>(headers: &'a HeaderMap, name: &'static str) -> Result<Option<&'a str>> {
    let refused = |_| Error::invalid_argument("The header must be valid UTF-8", name, "");
    only(headers, name)?.map(|value| str::from_utf8(value.as_bytes().trim_ascii()).map_err(refused)).transpose()
}

/// Parses `Content-Length`.
pub(crate) fn content_length(headers: &HeaderMap) -> Result<Option<u64>> {
    let Some(value) = headers.get(CONTENT_LENGTH) else { return Ok(None) };
    let size = value.to_str().ok().and_then(|text| text.parse().ok());
    size.map(Some).ok_or_else(|| Error::invalid_argument("Content-Length is not a number", "Content-Length", ""))
}

/// Returns whether a request has the header `name`.
pub(crate) fn has(headers: &HeaderMap, name: &'static str) -> bool {
    all(headers, name).next().is_some()
}

/// A request has few headers, and a PUT asks for dozens. A scan is faster than parsing and hashing each `name`.
fn all<'a>(headers: &'a HeaderMap, name: &'static str) -> impl Iterator<Item = &'a HeaderValue> {
    headers.iter().filter(move |(own, _)| own.as_str().eq_ignore_ascii_case(name)).map(|(_, value)| value)
}

fn only<'a>(headers: &'a HeaderMap, name: &'static str) -> Result<Option<&'a HeaderValue>> {
    let mut values = all(headers, name);
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(Error::invalid_argument("The header must not be repeated", name, ""));
    }
    Ok(Some(value))
}
