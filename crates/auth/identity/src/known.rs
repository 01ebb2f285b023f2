//! The authenticated caller of a request, with all the data that authorization needs.

use std::collections::BTreeMap;
use std::sync::Arc;

use env::UnixMillis;
use iam::{Account, Credential, IdentityPolicies, Policy, Principal};

use crate::access_key::AccessKeyEntry;
use crate::delegation::TableScope;
use crate::error::{Error, Result};
use crate::key_change::KeyChange;
use crate::parent::Parent;

/// The owner of an access key, as resolved by a lookup.
#[derive(Clone, Debug)]
pub struct Known {
    /// The access key ID, its secret and its account.
    pub credential: Credential,
    /// The principal that policies are evaluated for.
    pub principal: Principal,
    /// The identity-based policies that apply.
    pub policies: EffectivePolicies,
    /// The expiry time of the access key, if any.
    pub(crate) expires: Option<UnixMillis>,
    /// The expiry time of the long-term access key behind the credentials, if any.
    pub(crate) key_expires: Option<UnixMillis>,
    /// For temporary credentials: their parent. The role chain of a role session ends with that session.
    pub(crate) link: Option<Parent>,
    /// Whether the caller's policies were selected by an OIDC provider or an LDAP directory.
    pub(crate) external: bool,
    /// The transitive tags, which sessions started by this session inherit.
    pub(crate) transitive_tags: BTreeMap<String, String>,
    /// For table credentials: the files to which they are limited.
    pub(crate) table_scope: Option<Box<TableScope>>,
}

impl Known {
    /// Returns the root user of the credential's account, which has no identity-based policies.
    pub fn root(credential: Credential) -> Self {
        let principal = Principal::root(&credential.account);
        Self::lasting(credential, principal, EffectivePolicies::default(), None)
    }

    pub(crate) fn lasting(
        credential: Credential,
        principal: Principal,
        policies: EffectivePolicies,
        expires: Option<UnixMillis>,
    ) -> Self {
        Self {
            credential,
            principal,
            policies,
            expires,
            key_expires: expires,
            link: None,
            external: false,
            transitive_tags: BTreeMap::new(),
            table_scope: None,
        }
    }

    /// Returns the transitive tags, which sessions started by this session inherit.
    pub fn transitive_tags(&self) -> &BTreeMap<String, String> {
        &self.transitive_tags
    }

    /// Returns whether the caller's policies were selected by an OIDC provider or an LDAP directory.
    pub fn is_external(&self) -> bool {
        self.external
    }

    /// Returns the long-term access key behind the credentials. The session of a federated user has none.
    pub fn origin_key(&self) -> Option<&str> {
        self.link.as_ref().map_or(Some(self.credential.access_key.as_str()), |link| link.key.as_deref())
    }

    /// Returns the parent of the credentials that this caller obtains.
    pub(crate) fn to_parent(&self) -> Parent {
        self.link.clone().unwrap_or_else(|| Parent::of_key(&self.credential))
    }

    /// Checks that the caller may create a key with the expiry time `expires`.
    ///
    /// # Errors
    ///
    /// [`Error::Validation`] if that key would outlive the long-term key behind the caller's credentials.
    pub fn check_new_key(&self, expires: Option<UnixMillis>) -> Result<()> {
        if self.key_expires.is_some_and(|latest| expires.is_none_or(|expires| latest < expires)) {
            let message = "An access key that expires cannot create or renew a key that outlives it. Specify an \
                           earlier expiry, or sign with a permanent key.";
            return Err(Error::Validation(message.to_owned()));
        }
        Ok(())
    }

    /// Checks that the caller may apply `change` to `key`. A new secret or expiry is equivalent to a new key.
    ///
    /// # Errors
    ///
    /// As [`Known::check_new_key`].
    pub fn check_key_change(&self, key: &AccessKeyEntry, change: &KeyChange) -> Result<()> {
        let renews = change.secret_key.is_some() || change.expires.is_some();
        if renews { self.check_new_key(change.expires.unwrap_or(key.expires)) } else { Ok(()) }
    }

    /// Returns the files to which table credentials are limited. It is `None` for all other credentials.
    pub fn table_scope(&self) -> Option<&TableScope> {
        self.table_scope.as_deref()
    }

    /// Returns the expiry time of the access key, if any.
    pub fn expires(&self) -> Option<UnixMillis> {
        self.expires
    }

    /// Returns whether session policies or the access key's own policy restrict the credentials.
    pub fn is_restricted(&self) -> bool {
        self.policies.session.is_some()
    }

    /// Returns whether the caller belongs to the cluster's own account.
    pub fn is_of_cluster_account(&self) -> bool {
        self.credential.account == Account::root()
    }

    /// Returns whether the caller is the root user of the cluster's own account, with a permanent key that has no
    /// policy. Only this caller may obtain the cluster's secrets, which outlast every expiry and restriction.
    pub fn is_cluster_root(&self) -> bool {
        self.principal.is_root() && self.is_of_cluster_account() && !self.is_restricted() && self.is_permanent()
    }

    /// Returns whether the credentials are a long-term access key without an expiry time.
    pub fn is_permanent(&self) -> bool {
        !self.is_temporary() && self.expires.is_none()
    }

    /// Returns whether a policy of the user, its groups or the role is in MinIO's dialect.
    pub fn has_minio_policy(&self) -> bool {
        self.policies.granted.iter().any(|policy| policy.is_minio())
    }

    /// Returns whether the credentials are temporary.
    pub fn is_temporary(&self) -> bool {
        self.link.is_some()
    }
}

/// The policies that apply to the holder of an access key.
#[derive(Clone, Debug, Default)]
pub struct EffectivePolicies {
    /// The policies of the user and its groups, or of the role.
    pub(crate) granted: Vec<Arc<Policy>>,
    /// The permissions boundary.
    pub(crate) boundary: Option<Arc<Policy>>,
    /// The session policies, or the access key's own policy.
    pub(crate) session: Option<Vec<Arc<Policy>>>,
}

impl EffectivePolicies {
    /// Borrows the policies in the form that the policy evaluator takes.
    pub fn as_identity(&self) -> IdentityPolicies<'_> {
        IdentityPolicies {
            granted: &self.granted,
            boundary: self.boundary.as_deref(),
            session: self.session.as_deref(),
        }
    }
}
