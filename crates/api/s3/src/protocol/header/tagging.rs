//! Object tags in the `x-amz-tagging` header.

use std::collections::BTreeMap;

use bucket_config::tags::{TAGGING, of_header, to_header};
use http::{HeaderMap, HeaderValue};

use super::single;
use crate::error::Result;

/// Parses the object tags in `x-amz-tagging`.
///
/// # Errors
///
/// The errors of [`of_header`].
pub(crate) fn requested(headers: &HeaderMap) -> Result<BTreeMap<String, String>> {
    Ok(single(headers, TAGGING)?.map_or(Ok(BTreeMap::new()), of_header)?)
}

/// Writes `tags` into the request headers, so that policy conditions see them as they would in a PutObject.
pub(crate) fn show(headers: &mut HeaderMap, tags: &BTreeMap<String, String>) {
    let tags = HeaderValue::try_from(to_header(tags)).expect("percent-encoded text is visible ASCII");
    headers.insert(TAGGING, tags);
}
