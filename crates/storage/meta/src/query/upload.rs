//! Queries for one multipart upload and its parts.

use super::scan;
use crate::error::{Error, Result};
use crate::keys;
use crate::outcome::ObjectPut;
use crate::record::{PART_NUMBER_MAX, PartRecord, RememberedReply, ResultRecord, UploadId, UploadRecord};
use crate::view::{BucketId, TreeId, View, decode, read};

/// One page of an upload's parts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartPage {
    /// The part numbers and records, in ascending order.
    pub parts: Vec<(u16, PartRecord)>,
    /// Whether more parts follow.
    pub truncated: bool,
}

/// Returns an unfinished upload.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn upload(view: &dyn View, bucket: BucketId, key: &str, id: UploadId) -> Result<Option<UploadRecord>> {
    read(view, TreeId::Uploads(bucket), &keys::upload(key, id))
}

/// Returns the result of completing an upload, for as long as it is remembered for replays.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn completed_upload(view: &dyn View, bucket: BucketId, id: UploadId) -> Result<Option<ObjectPut>> {
    let result: Option<ResultRecord> = read(view, TreeId::Internal, &keys::upload_result(bucket, id))?;
    Ok(result.and_then(|result| match result.reply {
        RememberedReply::Put(put) => Some(put),
        RememberedReply::Deleted(_) => None,
    }))
}

/// Returns one part of an upload.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn part(view: &dyn View, bucket: BucketId, id: UploadId, number: u16) -> Result<Option<PartRecord>> {
    read(view, TreeId::Uploads(bucket), &keys::part(id, number))
}

/// Returns all parts of an upload in order: at most 10,000.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn parts(view: &dyn View, bucket: BucketId, id: UploadId) -> Result<Vec<(u16, PartRecord)>> {
    let page = list_parts(view, bucket, id, 0, usize::from(PART_NUMBER_MAX))?;
    Ok(page.parts)
}

/// Lists up to `limit` parts with numbers above `after`.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn list_parts(view: &dyn View, bucket: BucketId, id: UploadId, after: u16, limit: usize) -> Result<PartPage> {
    let tree = TreeId::Uploads(bucket);
    let tree_prefix = keys::parts_of(id);
    let start = keys::just_above(keys::part(id, after));
    let found = scan(view, tree, &tree_prefix, Some(start), limit.saturating_add(1), |key, value| {
        let number = keys::parse_part(key).ok_or(Error::Inconsistent("malformed key of a part"))?;
        Ok((number, decode::<PartRecord>(tree, key, value)?))
    });
    let mut parts = found?;
    let truncated = 0 < limit && limit < parts.len();
    parts.truncate(limit);
    Ok(PartPage { parts, truncated })
}
