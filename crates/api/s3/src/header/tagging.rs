//! The tags that a request gives to an object.

use std::collections::BTreeMap;

use bucket_config::tags::{TAGGING, of_header, to_header};
use http::{HeaderMap, HeaderValue};

use super::single;
use crate::error::Result;

/// The tags that a request gives to an object in `x-amz-tagging`.
///
/// # Errors
///
/// As [`of_header`].
pub(crate) fn requested(headers: &HeaderMap) -> Result<BTreeMap<String, String>> {
    Ok(single(headers, TAGGING)?.map_or(Ok(BTreeMap::new()), of_header)?)
}

/// Has policies see `tags` as they see those that a PutObject gives to an object.
pub(crate) fn show(headers: &mut HeaderMap, tags: &BTreeMap<String, String>) {
    let tags = HeaderValue::try_from(to_header(tags)).expect("what is percent-encoded is visible ASCII");
    headers.insert(TAGGING, tags);
}
