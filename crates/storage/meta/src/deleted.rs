//! The names of buckets that were deleted while they had snapshots (decision 0019).
//!
//! Such a bucket remains, empty and inaccessible, until its last snapshot is deleted. It is renamed to
//! `deleted_NAME_ID`. No bucket can be created with such a name, because S3 allows no underscore. The original name is
//! free immediately.

use crate::view::BucketId;

/// The prefix of the names of deleted buckets and their snapshots.
pub const PREFIX: &str = "deleted_";

/// Returns the name of a bucket after its deletion.
pub fn name(former: &str, id: BucketId) -> String {
    format!("{PREFIX}{former}_{}", id.0)
}

/// Returns the original name of the deleted bucket `name`; `None` for any other name, including those of its snapshots.
pub fn former_name(name: &str) -> Option<&str> {
    let (former, id) = name.strip_prefix(PREFIX)?.rsplit_once('_')?;
    (!id.is_empty() && id.bytes().all(|byte| byte.is_ascii_digit())).then_some(former)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_deleted_buckets_have_a_former_name() {
        assert_eq!(former_name(&name("a--at-1", BucketId(17))), Some("a--at-1"));
        for other in ["photos", "deleted-photos-1", "deleted_photos", "deleted_photos_", "deleted_photos_1--at-2"] {
            assert_eq!(former_name(other), None, "{other}");
        }
    }
}
