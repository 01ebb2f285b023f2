//! [`ObjectFacts`]: the ACL and the tags of an object, which are read only if authorization can depend on them.

use std::collections::BTreeMap;

use iam::Action;
use iam::acl::Acl;
use iam::condition::ConditionKey;
use store::bucket::Bucket;
use store::{Object, VersionName};

use super::snapshot::{self, Today};
use super::{BucketAccess, more_actions};
use crate::authorize::Authorizer;
use crate::error::Result;
use crate::request::{Request, upload_id};

/// The attributes of an object that authorization depends on.
pub(super) struct ObjectFacts {
    /// The object's ACL, or `None` if it is private to the bucket owner.
    pub(super) acl: Option<Acl>,
    pub(super) tags: BTreeMap<String, String>,
    /// For an object in a snapshot or a fork: its states in the live bucket and in the origins, if they can change the
    /// authorization decision.
    pub(super) today: Vec<Today>,
}

impl ObjectFacts {
    pub(super) fn new(acl: Option<Acl>, tags: BTreeMap<String, String>) -> Self {
        Self { acl, tags, today: Vec::new() }
    }
}

impl Authorizer {
    /// Returns the ACL and tags of the requested object, if authorization can depend on them.
    pub(super) async fn object_facts(&self, request: &mut Request, action: Action) -> Result<Option<ObjectFacts>> {
        if request.operation.needs_upload() {
            return self.upload_facts(request).await;
        }
        if !request.operation.needs_object() {
            return Ok(None);
        }
        let access = request.access().clone();
        let (key, version) = (request.key().to_owned(), request.version()?);
        let actions: Vec<Action> = std::iter::once(action).chain(more_actions(request)).collect();
        self.facts_if_needed(request, &access, &actions, &key, version).await
    }

    /// Returns the ACL of an upload, which names its owner. Only a caller from another account needs it.
    async fn upload_facts(&self, request: &mut Request) -> Result<Option<ObjectFacts>> {
        let bucket = request.access().bucket.clone();
        if request.caller.account.canonical_id() == bucket.owner {
            return Ok(None);
        }
        let acl = match self.backend.store.uploads().list_parts(&bucket, &upload_id(request), 0, 1).await {
            Ok(page) => page.upload.acl.as_deref().map(bucket_config::acl::of_object).transpose()?,
            // Ignore a missing upload during authorization. The operation itself reports it to authorized callers.
            Err(store::Error::NoSuchUpload) => None,
            Err(error) => return Err(error.into()),
        };
        Ok(acl.map(|acl| ObjectFacts::new(Some(acl), BTreeMap::new())))
    }

    /// Returns the ACL and tags of the object `key`, if it exists and `actions` can depend on them.
    pub(super) async fn facts_if_needed(
        &self,
        request: &mut Request,
        access: &BucketAccess,
        actions: &[Action],
        key: &str,
        version: Option<VersionName>,
    ) -> Result<Option<ObjectFacts>> {
        let BucketAccess { bucket, settings, .. } = access;
        let is_guest = request.caller.account.canonical_id() != bucket.owner;
        let acl_counts = access.has_other_owners() || is_guest && settings.ownership().has_acls();
        let by_tags = |key: &ConditionKey| matches!(key, ConditionKey::ExistingObjectTag(_));
        let own = request.caller.policies();
        // In a snapshot, policies are evaluated for both the action on current objects and the action on versions.
        let of_versions = actions.iter().filter(|_| bucket.snapshot_of.is_some()).map(|it| snapshot::action(*it));
        let in_snapshot = of_versions.flat_map(|action| snapshot::also_deniable(action).into_iter().chain([action]));
        let tags_count = actions
            .iter()
            .copied()
            .chain(in_snapshot)
            .any(|action| access.policies().needs(action, by_tags) || own.needs(action, by_tags));
        if !tags_count && !acl_counts {
            return Ok(None);
        }
        // Objects copied from a migration source have no ACL, so the source is queried only if tags are needed.
        let bucket = if tags_count { bucket } else { &bucket.without_shadow() };
        // Ignore a missing object during authorization. The operation itself reports it.
        let Some(object) = self.object_if_present(bucket, key, version).await? else { return Ok(None) };
        let today = if tags_count { Box::pin(self.today(access, key, &object)).await? } else { Vec::new() };
        let acl = object.acl.as_deref().map(bucket_config::acl::of_object).transpose()?;
        let acl =
            if bucket.snapshot_of.is_some() { acl.and_then(|acl| snapshot::acl(acl, &bucket.owner)) } else { acl };
        Ok(Some(ObjectFacts { acl, tags: object.tags, today }))
    }

    /// Returns a version of `key`, unless it does not exist or is a delete marker.
    pub(crate) async fn object_if_present(
        &self,
        bucket: &Bucket,
        key: &str,
        version: Option<VersionName>,
    ) -> Result<Option<Object>> {
        match self.backend.store.head_object(bucket, key, version).await {
            Ok(object) => Ok(Some(object)),
            Err(
                store::Error::NoSuchKey
                | store::Error::KeyDeleted(_)
                | store::Error::NoSuchVersion(_)
                | store::Error::IsDeleteMarker(_),
            ) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}
