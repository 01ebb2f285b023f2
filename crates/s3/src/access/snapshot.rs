//! Who may look into a snapshot: who may read the versions of its bucket, by what is configured there today.

use iam::Action;
use store::bucket::Bucket;

use crate::error::{Error, ErrorCode, Result};

/// What has to be permitted on the bucket itself for `action` on a snapshot of it. `s3:*` has no right to delete one: a
/// key that may write objects must not thereby take the way back.
pub(super) fn action(action: Action) -> Action {
    match action {
        Action::ListBucket => Action::ListBucketVersions,
        Action::GetObject => Action::GetObjectVersion,
        Action::GetObjectAcl => Action::GetObjectVersionAcl,
        Action::GetObjectAnnotation => Action::GetObjectVersionAnnotation,
        Action::GetObjectAttributes => Action::GetObjectVersionAttributes,
        Action::GetObjectTagging => Action::GetObjectVersionTagging,
        Action::ListObjectAnnotations => Action::ListObjectVersionAnnotations,
        Action::DeleteBucket => Action::DeleteSnapshot,
        other => other,
    }
}

/// What policies call something in `snapshot`: as they call it in its bucket.
pub(super) fn resource(snapshot: &Bucket, resource: &str) -> String {
    let inside = resource.strip_prefix(&snapshot.name).unwrap_or_default();
    format!("{}{inside}", snapshot.plain_name())
}

/// Refuses what would change a snapshot, before its body is read.
///
/// # Errors
///
/// `MethodNotAllowed`.
pub(super) fn check_unchanged(action: Action) -> Result<()> {
    let (_, verb) = action.name().split_once(':').unwrap_or_default();
    let reads = verb.starts_with("Get")
        || verb.starts_with("List")
        || matches!(action, Action::DeleteBucket | Action::ForkBucket);
    let message = "A snapshot does not change. Copy what you need into a bucket.";
    if reads { Ok(()) } else { Err(Error::with_message(ErrorCode::MethodNotAllowed, message)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operation::Operation;
    use s3_wire::uri::Query;

    #[test]
    fn what_reads_passes_and_what_writes_does_not() {
        for (operation, passes) in [
            (Operation::GetObject, true),
            (Operation::HeadObject, true),
            (Operation::HeadBucket, true),
            (Operation::ListObjectsV2, true),
            (Operation::GetBucketVersioning, true),
            (Operation::DeleteBucket, true),
            (Operation::PutObject, false),
            (Operation::DeleteObject, false),
            (Operation::DeleteObjects, false),
            (Operation::CreateMultipartUpload, false),
            (Operation::PutBucketPolicy, false),
            (Operation::PutObjectTagging, false),
        ] {
            let action = operation.action(&Query::default());
            assert_eq!(check_unchanged(action).is_ok(), passes, "{operation:?}");
        }
    }

    #[test]
    fn policies_of_the_bucket_decide_by_its_own_names() {
        assert_eq!(action(Action::GetObject), Action::GetObjectVersion);
        assert_eq!(action(Action::DeleteBucket).name(), "stonecrop:DeleteSnapshot");
    }
}
