//! Who may look into a snapshot: who may read the versions of its bucket, by what is configured there today.

use std::collections::BTreeMap;

use iam::Action;
use store::VersionName;
use store::bucket::Bucket;

use super::BucketAccess;
use crate::error::{Error, ErrorCode, Result};
use crate::frontend::Frontend;
use crate::request::Request;

/// Actions on current objects, and the same actions on versions.
const OF_VERSIONS: [(Action, Action); 6] = [
    (Action::GetObject, Action::GetObjectVersion),
    (Action::GetObjectAcl, Action::GetObjectVersionAcl),
    (Action::GetObjectAnnotation, Action::GetObjectVersionAnnotation),
    (Action::GetObjectAttributes, Action::GetObjectVersionAttributes),
    (Action::GetObjectTagging, Action::GetObjectVersionTagging),
    (Action::ListObjectAnnotations, Action::ListObjectVersionAnnotations),
];

/// What has to be permitted on the bucket itself for `action` on a snapshot of it. `s3:*` has no right to delete one: a
/// key that may write objects must not thereby take the way back.
pub(super) fn action(action: Action) -> Action {
    match action {
        Action::ListBucket => Action::ListBucketVersions,
        Action::DeleteBucket => Action::DeleteSnapshot,
        other => OF_VERSIONS.iter().find(|(current, _)| *current == other).map_or(other, |(_, version)| *version),
    }
}

/// Returns the action on current objects whose explicit denial also denies `action` in a snapshot. The policy of a
/// bucket without versioning has no reason to deny actions on versions.
pub(super) fn also_deniable(action: Action) -> Option<Action> {
    OF_VERSIONS.iter().find(|(_, version)| *version == action).map(|(current, _)| *current)
}

impl Frontend {
    /// Requires `s3:ListBucketVersions` for an object in a snapshot. Its key alone names it, so `s3:Get*` would expose
    /// deleted objects. In the bucket itself, those can be read only by a version id.
    ///
    /// # Errors
    ///
    /// `AccessDenied`.
    pub(super) fn check_may_see_past(&self, request: &Request, access: &BucketAccess) -> Result<()> {
        access.bucket.snapshot_of.map_or(Ok(()), |_| self.check_bucket(request, access, Action::ListBucket))
    }

    /// Returns the tags that a version in `snapshot` has in the bucket itself, if it is still there.
    pub(super) async fn tags_today(
        &self,
        snapshot: &Bucket,
        key: &str,
        version: Option<VersionName>,
    ) -> Result<Option<BTreeMap<String, String>>> {
        if snapshot.snapshot_of.is_none() || snapshot.is_deleted() {
            return Ok(None);
        }
        let bucket = self.store.buckets().source_of(snapshot).await?.without_shadow();
        let object = self.object_if_present(&bucket, key, Some(version.unwrap_or(VersionName::Null))).await?;
        Ok(object.map(|object| object.tags))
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
