//! Queries for a single object, and for usage totals.

use std::ops::Bound;

use crate::error::{Error, Result};
use crate::keys;
use crate::record::{Body, BodyRecord, ObjectRecord};
use crate::summary::Summary;
use crate::view::{BucketId, TreeId, View, read};

/// Returns the current version of `key`, with the body loaded if it is in the bucket's tree. The body is never
/// [`Body::Apart`].
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn object(view: &dyn View, bucket: BucketId, key: &str) -> Result<Option<ObjectRecord>> {
    let object = object_without_body(view, bucket, key)?;
    object.map(|object| with_body(view, bucket, key, object)).transpose()
}

/// Loads the body of a version of `key`, if it is stored in the metadata.
pub(super) fn with_body(view: &dyn View, bucket: BucketId, key: &str, object: ObjectRecord) -> Result<ObjectRecord> {
    let tree_key = keys::body(key, object.version);
    with_body_at(view, TreeId::Objects(bucket), &tree_key, object)
}

/// Loads the body of an object or annotation from `tree_key`, if it is stored in a separate record.
pub(crate) fn with_body_at(
    view: &dyn View,
    tree: TreeId,
    tree_key: &[u8],
    mut object: ObjectRecord,
) -> Result<ObjectRecord> {
    if object.body == Body::Apart {
        let body: Option<BodyRecord> = read(view, tree, tree_key)?;
        let body = body.filter(|body| body.bytes.len() as u64 == object.stored_size());
        object.body = Body::Inline(body.ok_or(Error::Inconsistent("an object has no body"))?.bytes);
    }
    Ok(object)
}

/// Returns the current version of `key` as stored: the body of a small object is [`Body::Apart`]. Intended for callers
/// that do not need the data.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn object_without_body(view: &dyn View, bucket: BucketId, key: &str) -> Result<Option<ObjectRecord>> {
    read(view, TreeId::Objects(bucket), &keys::object(key))
}

/// Returns the exact totals of a bucket: its current objects, the bytes of all versions and annotations, and in
/// `other_bytes` the parts of its unfinished uploads.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn bucket_usage(view: &dyn View, bucket: BucketId) -> Result<Summary> {
    let everything = (Bound::Unbounded, Bound::Unbounded);
    let objects = view.summary(TreeId::Objects(bucket), everything)?;
    let uploads = view.summary(TreeId::Uploads(bucket), everything)?;
    Ok(objects.plus(&uploads))
}

/// Returns the exact totals for the keys that start with `prefix`: their current objects, and the bytes of all their
/// versions and annotations.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn prefix_usage(view: &dyn View, bucket: BucketId, prefix: &str) -> Result<Summary> {
    let tree = TreeId::Objects(bucket);
    let mut usage = Summary::EMPTY;
    for start in [keys::object(prefix), keys::version_prefix(prefix), keys::annotation_prefix(prefix)] {
        let end = keys::prefix_end(start.clone()).expect("the kind bytes of objects are below 0xff");
        usage = usage.plus(&view.summary(tree, (Bound::Included(&start), Bound::Excluded(&end)))?);
    }
    Ok(usage)
}
