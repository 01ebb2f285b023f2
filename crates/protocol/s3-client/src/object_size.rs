//! Determines the size of an object or a range. Some proxies remove `Content-Length` from their responses.

use http::header::{CONTENT_LENGTH, CONTENT_RANGE, ETAG};
use http::{HeaderMap, HeaderName, Method, StatusCode};

use crate::pool::Pool;
use crate::sign::Call;
use crate::{Error, Result};

/// Returns the size of the content that `headers` describe, which are those of a response for the object at `path`.
///
/// # Errors
///
/// Fails if the size is unknown. A guess could yield a truncated copy.
pub(crate) async fn content_size(pool: &Pool, path: &str, headers: &HeaderMap) -> Result<u64> {
    match stated_size(headers) {
        Some(size) => Ok(size),
        None => Box::pin(request_size(pool, path, headers)).await,
    }
}

/// Returns the size of the content according to `Content-Length` or `Content-Range`.
pub(crate) fn stated_size(headers: &HeaderMap) -> Option<u64> {
    text(headers, CONTENT_LENGTH).parse().ok().or_else(|| {
        let (range, _) = text(headers, CONTENT_RANGE).strip_prefix("bytes ")?.split_once('/')?;
        let (first, last) = range.split_once('-')?;
        last.parse::<u64>().ok()?.checked_sub(first.parse().ok()?)?.checked_add(1)
    })
}

/// Requests the first byte of the object, because the response to a range request states the total size.
async fn request_size(pool: &Pool, path: &str, earlier: &HeaderMap) -> Result<u64> {
    let call = Call::new(Method::GET, path.to_owned()).with_header("range", "bytes=0-0")?;
    let response = match pool.download(&call).await {
        Err(Error::Refused { status: StatusCode::RANGE_NOT_SATISFIABLE, .. }) => return Ok(0),
        response => response?,
    };
    let size = if response.status == StatusCode::PARTIAL_CONTENT {
        text(&response.headers, CONTENT_RANGE).split_once('/').and_then(|(_, total)| total.parse().ok())
    } else {
        stated_size(&response.headers)
    };
    let [before, now] = [earlier, &response.headers].map(|headers| text(headers, ETAG).trim_start_matches("W/"));
    size.filter(|_| before == now).ok_or(Error::InvalidResponse { operation: "GetObject", what: "the object's size" })
}

fn text(headers: &HeaderMap, name: HeaderName) -> &str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
