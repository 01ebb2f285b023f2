//! [`ReturningAcls`]: finds the object ACLs that an atomic restore must not bring back.
//!
//! The owner may have withdrawn such an ACL since the snapshot. A key-by-key restore, which sets no ACL, then replaces
//! the atomic one.

use iam::acl::{Acl, Grantee};
use store::snapshot::{Attribute, Effect};

use super::{Authorizer, BucketAccess};
use crate::error::Result;

/// The kinds of ACL grants that can give access to the objects of a bucket.
pub(crate) struct ReturningAcls {
    owner: String,
    counts_public: bool,
    counts_accounts: bool,
}

impl ReturningAcls {
    pub(crate) async fn of(authorizer: &Authorizer, access: &BucketAccess) -> Result<Self> {
        let (settings, accounts) = (&access.settings, authorizer.backend.directory.accounts());
        let counts_accounts = settings.ownership().has_acls() && 1 < accounts.list().await?.len();
        Ok(Self { owner: access.bucket.owner.clone(), counts_public: settings.honours_public_acls(), counts_accounts })
    }

    /// Returns whether any ACL can give access.
    pub(crate) fn are_possible(&self) -> bool {
        self.counts_public || self.counts_accounts
    }

    /// Returns whether one of `effects` sets an ACL that gives access.
    pub(crate) fn are_among(&self, effects: &[Effect]) -> bool {
        effects.iter().filter_map(Effect::new_object).flat_map(|object| &object.sets).any(|attribute| {
            let Attribute::Acl(text) = attribute else { return false };
            bucket_config::acl::of_object(text).ok().is_none_or(|acl| self.gives_access(&acl))
        })
    }

    fn gives_access(&self, acl: &Acl) -> bool {
        let is_other =
            |grantee: &Grantee| matches!(grantee, Grantee::Account(id) if *id != acl.owner && *id != self.owner);
        self.counts_public && acl.is_public()
            || self.counts_accounts && acl.grants.iter().any(|grant| is_other(&grant.grantee))
    }
}
