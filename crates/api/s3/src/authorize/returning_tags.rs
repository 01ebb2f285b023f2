//! [`ReturningTags`]: finds the object tags that a restore must not bring back.
//!
//! A policy may give or deny access by a tag that has changed since the snapshot. A key-by-key restore skips such an
//! object, and replaces an atomic restore that would change one.

use std::collections::BTreeSet;

use iam::Action;
use iam::condition::ConditionKey;
use store::snapshot::NewObject;

use super::{Authorizer, BucketAccess};
use crate::error::Result;
use crate::request::Request;

/// The object tags on which access to a bucket can depend.
pub(crate) struct ReturningTags {
    access: BucketAccess,
    /// The tags in the conditions of the account's users, groups and roles, in lower case.
    of_identities: BTreeSet<String>,
}

impl ReturningTags {
    /// Reads the policies of the caller's account, which owns the bucket of a restore.
    pub(crate) async fn of(authorizer: &Authorizer, request: &mut Request) -> Result<Self> {
        let account = request.caller.account.account_id().to_owned();
        let access = request.access().clone();
        let buckets = access.settings.lineage.names.iter().chain([&access.bucket.name]).cloned().collect();
        let of_identities = authorizer.backend.directory.deciding_object_tags(account, buckets).await?;
        Ok(Self { access, of_identities })
    }

    /// Returns whether access depends on any tag.
    pub(crate) fn are_possible(&self) -> bool {
        self.decide(|_| true)
    }

    /// Returns whether restoring `object` would change a tag on which access depends.
    pub(crate) fn are_on(&self, object: &NewObject) -> bool {
        object.changed_tags.iter().map(|name| name.to_lowercase()).any(|name| self.decide(|it| it == name))
    }

    fn decide(&self, is_sought: impl Fn(&str) -> bool) -> bool {
        let is_tag = |key: &_| matches!(key, ConditionKey::ExistingObjectTag(name) if is_sought(&name.to_lowercase()));
        self.of_identities.iter().any(|name| is_sought(name))
            || [Action::GetObject, Action::GetObjectVersion].iter().any(|it| self.access.policies().needs(*it, is_tag))
    }
}
