//! Keys of shadow marks, which hold the migration state of each object key, in the internal tree.

use super::escape;
use crate::record::Hlc;
use crate::view::BucketId;

/// The key prefix of all shadow marks.
pub(crate) const SHADOW_MARKS: [u8; 1] = [0x60];

/// Returns the tree key of an object key's shadow mark. The mark of the empty key exists from the start of the shadow,
/// and its tree key is a prefix of all others.
pub(crate) fn shadow_mark(bucket: BucketId, shadow: Hlc, key: &str) -> Vec<u8> {
    let mut tree_key = SHADOW_MARKS.to_vec();
    tree_key.extend_from_slice(&bucket.0.to_be_bytes());
    tree_key.extend_from_slice(&shadow.bits().to_be_bytes());
    escape(key.as_bytes(), &mut tree_key);
    tree_key
}

/// Parses a key from [`shadow_mark`] into the bucket and the shadow's start time.
pub(crate) fn parse_shadow_mark(tree_key: &[u8]) -> Option<(BucketId, Hlc)> {
    let (bucket, rest) = tree_key.strip_prefix(&SHADOW_MARKS)?.split_first_chunk()?;
    Some((BucketId(u64::from_be_bytes(*bucket)), Hlc::from_bits(u64::from_be_bytes(*rest.first_chunk()?))))
}
