//! Queries for bundles and their members.

use std::ops::{Bound, Range};

use bytes::Bytes;

use super::{decode_version, live_write, scan};
use crate::error::{Error, Result};
use crate::keys;
use crate::record::{
    Body, BodyRecord, BundleId, BundleRecord, Bundling, MemberId, ObjectRecord, Segment, StateRecord,
    UNBUNDLED_SIZE_MAX, VersionName, WriteId,
};
use crate::view::{BucketId, TreeId, View, decode, read};

const MALFORMED_KEY: Error = Error::Inconsistent("malformed key of a bundle or a member");

/// The location of a live member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberPlace {
    /// The member waits in the metadata, and has these bytes.
    Waiting(Bytes),
    /// The member is in the write of its bundle.
    Packed(PackedPlace),
}

/// The location of a packed member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackedPlace {
    /// The write of the bundle.
    pub write_id: WriteId,
    /// The present layout of that write.
    pub layout: Segment,
    /// The range of the member's checksum and bytes in the write.
    pub range: Range<u64>,
}

/// A version whose small body is in the tree of its bucket, although it is large enough to be a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnbundledBody {
    /// The key.
    pub key: String,
    /// The version.
    pub version: VersionName,
    /// The stored size of the body, in bytes.
    pub size: u64,
}

/// Returns the counter and the totals of members; `None` until bundling begins.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn bundling(view: &dyn View) -> Result<Option<Bundling>> {
    let state: Option<StateRecord> = read(view, TreeId::Internal, &keys::state())?;
    Ok(state.and_then(|state| state.bundling))
}

/// Returns a bundle; `None` unless it has a packed live member.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn bundle(view: &dyn View, bundle: BundleId) -> Result<Option<BundleRecord>> {
    read(view, TreeId::Internal, &keys::bundle(bundle))
}

/// Returns up to `limit` packed bundles, starting at `first`.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn bundles(view: &dyn View, first: BundleId, limit: usize) -> Result<Vec<(BundleId, BundleRecord)>> {
    scan(view, TreeId::Internal, &keys::BUNDLES, Some(keys::bundle(first)), limit, |key, value| {
        Ok((keys::parse_bundle(key).ok_or(MALFORMED_KEY)?, decode(TreeId::Internal, key, value)?))
    })
}

/// Returns the present layout of the write of a bundle.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn bundle_layout(view: &dyn View, record: &BundleRecord) -> Result<Segment> {
    let write = live_write(view, record.write_id)?;
    Ok(write.ok_or(Error::Inconsistent("the write of a bundle is retired"))?.layout)
}

/// Returns the location of a member; `None` if it is retired. The query consists of single lookups.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn member_place(view: &dyn View, member: MemberId) -> Result<Option<MemberPlace>> {
    if let Some(record) = bundle(view, member.bundle())?
        && let Some((_, range)) = record.live_ranges().find(|(position, _)| *position == member.position())
    {
        let layout = bundle_layout(view, &record)?;
        return Ok(Some(MemberPlace::Packed(PackedPlace { write_id: record.write_id, layout, range })));
    }
    Ok(waiting_member(view, member)?.map(MemberPlace::Waiting))
}

/// Returns the member that holds the body of `object` with its location, if that member is packed.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn packed_body(view: &dyn View, object: &ObjectRecord) -> Result<Option<(MemberId, PackedPlace)>> {
    let Some(member) = object.member() else { return Ok(None) };
    Ok(match member_place(view, member)? {
        Some(MemberPlace::Packed(place)) => Some((member, place)),
        Some(MemberPlace::Waiting(_)) | None => None,
    })
}

/// Returns the bytes of a member, if it waits.
pub(crate) fn waiting_member(view: &dyn View, member: MemberId) -> Result<Option<Bytes>> {
    let body: Option<BodyRecord> = read(view, TreeId::Internal, &keys::waiting(member))?;
    Ok(body.map(|body| body.bytes))
}

/// Returns the waiting members of a bundle with their bytes.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn waiting_members(view: &dyn View, bundle: BundleId) -> Result<Vec<(MemberId, Bytes)>> {
    scan(view, TreeId::Internal, &keys::waiting_in(bundle), None, usize::MAX, |key, value| {
        let body: BodyRecord = decode(TreeId::Internal, key, value)?;
        Ok((keys::parse_waiting(key).ok_or(MALFORMED_KEY)?, body.bytes))
    })
}

/// Returns up to `limit` of the `bundles` that have a waiting member.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn waiting_bundles(view: &dyn View, mut bundles: Range<BundleId>, limit: usize) -> Result<Vec<BundleId>> {
    let (mut cursor, mut found) = (view.cursor(TreeId::Internal)?, Vec::new());
    while found.len() < limit && !bundles.is_empty() {
        cursor.seek(&keys::waiting_in(bundles.start))?;
        let Some((key, _)) = cursor.next()?.filter(|(key, _)| key.starts_with(&keys::WAITING)) else { break };
        let bundle = keys::parse_waiting(&key).ok_or(MALFORMED_KEY)?.bundle();
        found.extend(bundles.contains(&bundle).then_some(bundle));
        bundles.start = bundle.next();
    }
    Ok(found)
}

/// Returns whether the body of `object` is in the tree of its bucket, although it is large enough to be a member.
pub(crate) fn is_unbundled(object: &ObjectRecord) -> bool {
    object.body == Body::Apart && UNBUNDLED_SIZE_MAX < object.stored_size()
}

/// Reads up to `limit` versions of a bucket from `position` on, and returns those with an unbundled body. Also returns
/// the position at which to continue, or `None` at the end. The first position is empty. No body is read.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn unbundled_bodies(
    view: &dyn View,
    bucket: BucketId,
    position: &[u8],
    limit: usize,
) -> Result<(Vec<UnbundledBody>, Option<Vec<u8>>)> {
    let (tree, bodies, mut found) = (TreeId::Objects(bucket), keys::bodies(), Vec::new());
    if view.summary(tree, (Bound::Included(&bodies.start), Bound::Excluded(&bodies.end)))?.records == 0 {
        return Ok((found, None));
    }
    let mut cursor = view.cursor(tree)?;
    cursor.seek(position)?;
    let mut left = limit;
    while let Some((tree_key, value)) = cursor.next()?.filter(|(key, _)| keys::is_object(key) || keys::is_version(key))
    {
        if left == 0 {
            return Ok((found, Some(tree_key.to_vec())));
        }
        left -= 1;
        let Some(object) = decode_version(tree, &tree_key, &value)?.object().filter(is_unbundled) else { continue };
        let key = keys::parse_object(&tree_key).or_else(|| Some(keys::parse_version(&tree_key)?.0));
        let key = key.ok_or(Error::Inconsistent("malformed key of a version"))?;
        found.push(UnbundledBody { key, version: object.version.into(), size: object.stored_size() });
    }
    Ok((found, None))
}
