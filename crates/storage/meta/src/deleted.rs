//! The names of buckets that were deleted while they had snapshots (decision 0021).
//!
//! Such a bucket stays, empty and closed, until its last snapshot is gone. It is then called `deleted_NAME_ID`, which
//! no bucket can be created as: S3 allows no underscore. Its own name is free at once.

use crate::view::BucketId;

/// What these names, and those of their snapshots, start with.
pub const PREFIX: &str = "deleted_";

/// What a bucket is called once it is deleted.
pub fn name(former: &str, id: BucketId) -> String {
    format!("{PREFIX}{former}_{}", id.0)
}

/// What the deleted bucket `name` was called; `None` for any other name, that of its snapshots too.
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
