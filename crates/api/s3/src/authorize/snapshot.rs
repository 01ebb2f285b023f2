//! Authorization for snapshots. Reading one requires permission to read versions under the bucket's current settings.
//!
//! An implicit snapshot, which nobody has requested or scheduled, has objects that the owner believes to be deleted.
//! Only a caller who may copy the bucket's past in another way can read or list it.

use std::collections::BTreeMap;

use iam::Action;
use iam::acl::{Acl, Grantee};
use meta::command::FORK_BASE;
use store::bucket::{Bucket, SNAPSHOT_SEPARATOR};
use store::{Object, VersionName};

use super::{BucketAccess, ObjectFacts, ResourceContext};
use crate::authorize::Authorizer;
use crate::error::{Error, ErrorCode, Result};
use crate::request::Request;

type Tags = BTreeMap<String, String>;

/// Pairs of an IAM action on current objects and the corresponding action on versions.
const OF_VERSIONS: [(Action, Action); 6] = [
    (Action::GetObject, Action::GetObjectVersion),
    (Action::GetObjectAcl, Action::GetObjectVersionAcl),
    (Action::GetObjectAnnotation, Action::GetObjectVersionAnnotation),
    (Action::GetObjectAttributes, Action::GetObjectVersionAttributes),
    (Action::GetObjectTagging, Action::GetObjectVersionTagging),
    (Action::ListObjectAnnotations, Action::ListObjectVersionAnnotations),
];

/// The actions that open an implicit snapshot. One of them must be allowed on its bucket or on an origin of that.
pub(super) const OPENING: [Action; 4] =
    [Action::RestoreBucket, Action::MergeBucket, Action::ForkBucket, Action::ExportBucket];

/// The reason why an implicit snapshot stays closed.
pub(super) const CLOSED: &str = "because the server took this snapshot for its own use, so reading it requires \
    stonecrop:RestoreBucket, stonecrop:MergeBucket, stonecrop:ForkBucket or stonecrop:ExportBucket";

/// The current state of a snapshot's version in the live bucket, or of a fork's version in an origin.
pub(super) enum Today {
    /// The version still exists there, but with different tags.
    Retagged(Box<ObjectFacts>),
    /// The snapshot's version was removed or overwritten in the live bucket, so its last tags are unknown.
    Gone,
}

/// Returns the action on the live bucket that is required for `action` on its snapshot. `s3:*` does not allow deleting
/// a snapshot, so that a key with write access cannot also destroy the means of recovery.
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

impl Authorizer {
    /// Requires `s3:ListBucketVersions` for an object in a snapshot. Such an object is addressed by its key alone, so
    /// `s3:Get*` would expose deleted objects. In the live bucket, those can be read only with a version ID.
    ///
    /// # Errors
    ///
    /// `AccessDenied`.
    pub(super) fn check_may_see_snapshot(&self, request: &Request, access: &BucketAccess, key: &str) -> Result<()> {
        if access.bucket.snapshot_of.is_none() {
            return Ok(());
        }
        self.check(request, ResourceContext::for_key(access, key), Action::ListBucket, &access.bucket.name).map(drop)
    }

    /// Rejects an `action` that reads an implicit snapshot, unless the caller has one of the [`OPENING`] actions.
    pub(super) fn decide_implicit(
        &self,
        request: &Request,
        resource_context: ResourceContext<'_>,
        action: Action,
    ) -> Result<(), String> {
        let Some(access) = resource_context.access.filter(|access| access.is_implicit && only_reads(action)) else {
            return Ok(());
        };
        let prefix = resource_context.prefix.or(request.target.key());
        let of_bucket = ResourceContext { prefix, ..ResourceContext::new(access, None) };
        let origins = &access.settings.lineage.local_names;
        let opens = |action| {
            self.decide(request, of_bucket, action, &access.bucket.name).is_ok()
                || origins.iter().any(|name| self.decide(request, ResourceContext::default(), action, name).is_ok())
        };
        if OPENING.into_iter().any(opens) { Ok(()) } else { Err(CLOSED.to_owned()) }
    }

    /// Returns the states of `object` that differ from it: in the live bucket if it is in a snapshot, and in the
    /// origins if a fork has inherited it. A tag that the fork has changed keeps its value there.
    pub(super) async fn today(&self, access: &BucketAccess, key: &str, object: &Object) -> Result<Vec<Today>> {
        let (bucket, buckets, mut in_origins) = (&access.bucket, self.backend.store.buckets(), Vec::new());
        let tags_in = async |other: &Bucket| {
            let version = Some(object.version.unwrap_or(VersionName::Null));
            let found = self.object_if_present(&other.without_shadow(), key, version).await?;
            Ok::<_, Error>(found.filter(|found| found.etag == object.etag).map(|found| found.tags))
        };
        let retagged = |tags| Today::Retagged(Box::new(ObjectFacts::new(None, tags)));
        for origin in &access.origins {
            in_origins.extend(tags_in(origin).await?.filter(|tags| *tags != object.tags));
        }
        if !in_origins.is_empty() {
            let of_snapshot = bucket.snapshot_of.and_then(|_| bucket.name.rsplit_once(SNAPSHOT_SEPARATOR));
            let fork = of_snapshot.map_or(bucket.name.as_str(), |(fork, _)| fork);
            match buckets.find_since(&format!("{fork}{SNAPSHOT_SEPARATOR}{FORK_BASE}"), bucket.found_at).await {
                Ok(first) => match tags_in(&first).await? {
                    Some(inherited) => in_origins.iter_mut().for_each(|it| apply_changes(it, &inherited, &object.tags)),
                    None => in_origins.clear(),
                },
                Err(store::Error::NoSuchBucket) => {}
                Err(error) => return Err(error.into()),
            }
        }
        let mut states = Vec::from_iter(in_origins.into_iter().map(retagged));
        if bucket.snapshot_of.is_some() && !bucket.is_deleted() {
            match tags_in(&buckets.source_of(bucket).await?).await? {
                Some(tags) if tags == object.tags => {}
                found => states.push(found.map_or(Today::Gone, retagged)),
            }
        }
        Ok(states)
    }

    /// Rejects `action` on an object in a snapshot or a fork unless the object's current tags permit it. A removed
    /// version has no current tags. Only a caller who may restore it can access it, because a restore also restores its
    /// old tags.
    pub(super) fn decide_by_today(
        &self,
        request: &Request,
        resource_context: ResourceContext<'_>,
        action: Action,
        resource: &str,
    ) -> Result<(), String> {
        let ResourceContext { access: Some(access), object: Some(object), .. } = resource_context else {
            return Ok(());
        };
        object.today.iter().try_for_each(|today| match (today, resource.split_once('/')) {
            (Today::Retagged(today), _) => {
                self.decide(request, ResourceContext::new(access, Some(today)), action, resource).map(drop)
            }
            (Today::Gone, Some((bucket, key))) => {
                let reason = "because a policy depends on tags and the bucket no longer has this version, so reading \
                              it requires stonecrop:RestoreBucket";
                let decided =
                    self.decide(request, ResourceContext::for_key(access, key), Action::RestoreBucket, bucket);
                decided.map(drop).map_err(|_| reason.to_owned())
            }
            (Today::Gone, None) => Ok(()),
        })
    }
}

/// Makes those changes in `tags` that lead from `before` to `after`.
fn apply_changes(tags: &mut Tags, before: &Tags, after: &Tags) {
    tags.retain(|name, _| after.contains_key(name) || !before.contains_key(name));
    let changed = after.iter().filter(|(name, value)| before.get(*name) != Some(*value));
    tags.extend(changed.map(|(name, value)| (name.clone(), value.clone())));
}

/// Maps a resource name in `snapshot` to the corresponding name in the live bucket, which policies use.
pub(super) fn resource(snapshot: &Bucket, resource: &str) -> String {
    let inside = resource.strip_prefix(&snapshot.name).unwrap_or_default();
    format!("{}{inside}", snapshot.plain_name())
}

/// Returns the ACL that counts for an object of a snapshot. It grants nothing to other accounts. If one of them owns
/// the object, the bucket's owner still has only the permissions that the ACL gives it.
pub(super) fn acl(mut acl: Acl, bucket_owner: &str) -> Option<Acl> {
    acl.grants.retain(|grant| matches!(&grant.grantee, Grantee::Account(id) if id == bucket_owner));
    (acl.owner != bucket_owner).then(|| Acl { owner: String::new(), ..acl })
}

/// Returns whether `action` changes nothing.
pub(super) fn only_reads(action: Action) -> bool {
    let (_, verb) = action.name().split_once(':').unwrap_or_default();
    verb.starts_with("Get") || verb.starts_with("List")
}

/// Rejects an action that would modify a snapshot, before the body is read.
///
/// # Errors
///
/// `MethodNotAllowed`.
pub(super) fn check_unchanged(action: Action) -> Result<()> {
    let reads = only_reads(action) || matches!(action, Action::DeleteBucket | Action::ForkBucket);
    let message = "Snapshots are read-only. Copy the objects that you need into a bucket.";
    if reads { Ok(()) } else { Err(Error::with_message(ErrorCode::MethodNotAllowed, message)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::Operation;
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
