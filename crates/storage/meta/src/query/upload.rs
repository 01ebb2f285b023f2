//! Queries for multipart uploads and their parts.

use std::ops::Bound;

use super::{object_without_body, scan, version_without_body};
use crate::error::{Error, Result};
use crate::keys;
use crate::outcome::ObjectPut;
use crate::record::{
    BucketRecord, PART_NUMBER_MAX, PartRecord, RememberedReply, ResultRecord, UploadId, UploadRecord, UsageRecord,
    VersionName, VersionRecord, Versioning,
};
use crate::view::{BucketId, TreeId, View, decode, read};

/// One page of an upload's parts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartPage {
    /// The part numbers and records, in ascending order.
    pub parts: Vec<(u16, PartRecord)>,
    /// Whether more parts follow.
    pub truncated: bool,
}

/// The multipart uploads that were neither completed nor aborted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IncompleteUploads {
    /// The number of uploads.
    pub count: u64,
    /// The size of their parts, in bytes.
    pub bytes: u64,
}

impl IncompleteUploads {
    /// Returns the sum of both.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self { count: self.count + other.count, bytes: self.bytes + other.bytes }
    }
}

/// Returns the incomplete uploads of a bucket. The totals come from the summaries of the tree, without a scan.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn incomplete_uploads(view: &dyn View, bucket: BucketId) -> Result<IncompleteUploads> {
    let tree = TreeId::Uploads(bucket);
    let parts_start = keys::prefix_end(keys::uploads_start()).expect("the kind byte of uploads is below 0xff");
    Ok(IncompleteUploads {
        count: view.summary(tree, (Bound::Unbounded, Bound::Excluded(&parts_start)))?.records,
        bytes: view.summary(tree, (Bound::Included(&parts_start), Bound::Unbounded))?.other_bytes,
    })
}

/// Returns the largest size that the bucket's quota allows for the part `number` of an upload to `key`, in bytes.
///
/// The parts of all incomplete uploads count. The part that is replaced does not, and neither does the version that the
/// completed upload would replace. A part that adds no bytes always fits.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn part_size_max(view: &dyn View, bucket: BucketId, key: &str, id: UploadId, number: u16) -> Result<u64> {
    let record: Option<BucketRecord> = read(view, TreeId::Catalog, &keys::bucket(bucket))?;
    let Some(BucketRecord { quota: Some(quota), versioning, .. }) = record else { return Ok(u64::MAX) };
    let usage: Option<UsageRecord> = read(view, TreeId::Internal, &keys::usage(bucket))?;
    let usage = usage.ok_or(Error::Inconsistent("a bucket with a quota has no usage record"))?;
    let previous = part(view, bucket, id, number)?.map_or(0, |part| part.size());
    let current = object_without_body(view, bucket, key)?;
    if current.is_none() && quota.objects.is_some_and(|limit| limit <= usage.objects) {
        return Ok(previous);
    }
    let Some(limit) = quota.bytes else { return Ok(u64::MAX) };
    let replaced = match versioning {
        None => current.map_or(0, |object| object.size),
        Some(Versioning::Enabled) => 0,
        Some(Versioning::Suspended) => match version_without_body(view, bucket, key, VersionName::Null)? {
            Some(VersionRecord::Object(object)) => object.size,
            _ => 0,
        },
    };
    // A bucket above its quota accepts a version that is no larger than the replaced one.
    let room = limit.saturating_sub(usage.bytes).saturating_add(replaced);
    Ok(room.saturating_sub(usage.part_bytes_in(view, bucket)?.saturating_sub(previous)).max(previous))
}

impl UsageRecord {
    /// Returns the size of the parts of all incomplete uploads in `bucket`, to which this record belongs.
    pub(crate) fn part_bytes_in(&self, view: &dyn View, bucket: BucketId) -> Result<u64> {
        self.part_bytes.map_or_else(|| Ok(incomplete_uploads(view, bucket)?.bytes), Ok)
    }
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
