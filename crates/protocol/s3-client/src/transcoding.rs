//! Reads the stored bytes from services that decompress objects with `Content-Encoding: gzip`.
//!
//! Such a service sends the stored bytes only if the request accepts gzip. Requests do not accept it by default,
//! because reverse proxies would then compress other objects, which would look like stored gzip data.

use http::HeaderMap;
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH, ETAG, WARNING};

use crate::pool::Pool;
use crate::route::Route;
use crate::sign::Call;
use crate::{Download, Error, Result};

impl Pool {
    /// Sends `call` once. Repeats it with `Accept-Encoding: gzip` if the response may be a decompressed object.
    pub(crate) async fn exchange_stored(&self, call: &Call, route: &Route) -> Result<Download> {
        let first = self.exchange(call, route).await?;
        let is_plain_object = first.status.is_success() && call.reads_object() && !is_gzip(&first.headers);
        if !is_plain_object || !is_decompressed(&first.headers) && !may_be_transformed(&first.headers) {
            return Ok(first);
        }
        let second = self.exchange(&Call { accepts_gzip: true, ..call.clone() }, route).await?;
        let is_stored = is_decompressed(&first.headers) || !may_be_transformed(&second.headers);
        if !second.status.is_success() || is_gzip(&second.headers) && is_stored {
            Ok(second)
        } else if is_decompressed(&first.headers) {
            Err(Error::InvalidResponse { operation: "GetObject", what: "the stored bytes, not decompressed data" })
        } else {
            Ok(first)
        }
    }
}

fn is_gzip(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_ENCODING).is_some_and(|encoding| encoding.as_bytes().eq_ignore_ascii_case(b"gzip"))
}

/// Returns whether Google Cloud Storage states that the object of an unencoded response is stored as gzip.
fn is_decompressed(headers: &HeaderMap) -> bool {
    headers.get("x-goog-stored-content-encoding").is_some_and(|encoding| encoding == "gzip")
}

/// Returns whether the body may have been recoded in transit. A stored object has a length and a strong ETag.
fn may_be_transformed(headers: &HeaderMap) -> bool {
    let starts_with = |name, start: &[u8]| headers.get(name).is_some_and(|value| value.as_bytes().starts_with(start));
    !headers.contains_key(CONTENT_LENGTH) || starts_with(ETAG, b"W/") || starts_with(WARNING, b"214")
}
