//! Queries for shadow buckets and their per-key migration marks.

use super::{bucket_by_id, scan};
use crate::error::Result;
use crate::keys;
use crate::record::{Hlc, ShadowMark};
use crate::view::{BucketId, TreeId, View, read};

/// Returns the migration state (mark) of a key; `None` if the bucket has no shadow.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn shadow_mark(view: &dyn View, bucket: BucketId, key: &str) -> Result<Option<ShadowMark>> {
    let Some(shadow) = bucket_by_id(view, bucket)?.and_then(|record| record.shadow) else { return Ok(None) };
    Ok(Some(read(view, TreeId::Internal, &keys::shadow_mark(bucket, shadow, key))?.unwrap_or_default()))
}

/// Returns whether the bucket has a shadow in which no key that starts with `prefix` has been copied or written.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn is_unmarked(view: &dyn View, bucket: BucketId, prefix: &str) -> Result<bool> {
    let Some(shadow) = bucket_by_id(view, bucket)?.and_then(|record| record.shadow) else { return Ok(false) };
    Ok(scan(view, TreeId::Internal, &keys::shadow_mark(bucket, shadow, prefix), None, 1, |_, _| Ok(()))?.is_empty())
}

/// Returns all shadows of buckets that are active or still have per-key marks.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn shadows(view: &dyn View) -> Result<Vec<(BucketId, Hlc)>> {
    let (mut cursor, mut found) = (view.cursor(TreeId::Internal)?, Vec::new());
    cursor.seek(&keys::SHADOW_MARKS)?;
    while let Some((bucket, shadow)) = cursor.next()?.and_then(|(key, _)| keys::parse_shadow_mark(&key)) {
        found.push((bucket, shadow));
        cursor.seek(&keys::shadow_mark(bucket, shadow.next(), ""))?;
    }
    Ok(found)
}
