//! Keys of the upload trees: unfinished uploads and their parts.

use super::{TERMINATOR, escaped, parse_upload_id, push_upload_id, unescape};
use crate::record::UploadId;

/// Uploads: unfinished upload.
pub(super) const UPLOAD: u8 = 0x20;
/// Uploads: part.
pub(super) const PART: u8 = 0x21;

/// Returns whether a tree key belongs to a part.
pub(crate) fn is_part(key: &[u8]) -> bool {
    key.first() == Some(&PART)
}

/// Returns the tree key of an unfinished upload.
pub(crate) fn upload(key: &str, id: UploadId) -> Vec<u8> {
    let mut tree_key = uploads_of(key);
    push_upload_id(id, &mut tree_key);
    tree_key
}

/// Returns the tree key prefix of all uploads of an object key.
pub(crate) fn uploads_of(key: &str) -> Vec<u8> {
    let mut tree_key = upload_prefix(key);
    tree_key.extend_from_slice(&TERMINATOR);
    tree_key
}

/// Returns the tree key prefix of all uploads whose object keys start with `prefix`.
pub(crate) fn upload_prefix(prefix: &str) -> Vec<u8> {
    escaped(UPLOAD, prefix.as_bytes())
}

/// Parses a tree key from [`upload`] into object key and upload id.
pub(crate) fn parse_upload(tree_key: &[u8]) -> Option<(String, UploadId)> {
    let (key, rest) = unescape(tree_key.strip_prefix(&[UPLOAD])?)?;
    Some((String::from_utf8(key).ok()?, parse_upload_id(rest?.try_into().ok()?)))
}

/// Returns the tree key of a part.
pub(crate) fn part(id: UploadId, number: u16) -> Vec<u8> {
    let mut key = parts_of(id);
    key.extend_from_slice(&number.to_be_bytes());
    key
}

/// Returns the tree key prefix of all parts of an upload.
pub(crate) fn parts_of(id: UploadId) -> Vec<u8> {
    let mut key = vec![PART];
    push_upload_id(id, &mut key);
    key
}

/// Parses a tree key from [`part`] into the part number.
pub(crate) fn parse_part(key: &[u8]) -> Option<u16> {
    let rest: &[u8; 12] = key.strip_prefix(&[PART])?.try_into().ok()?;
    Some(u16::from_be_bytes([rest[10], rest[11]]))
}

/// Returns a tree key that sorts before those of all uploads.
pub(crate) fn uploads_start() -> Vec<u8> {
    vec![UPLOAD]
}

/// Returns whether a tree key belongs to an upload, or is the start of their range.
pub(crate) fn is_upload(key: &[u8]) -> bool {
    key.first() == Some(&UPLOAD)
}
