//! Whom a request is from, with everything about them that decisions need.

use std::collections::BTreeMap;
use std::sync::Arc;

use env::UnixMillis;
use iam::{Credential, IdentityPolicies, Policy, Principal};

/// The holder of an access key.
#[derive(Clone, Debug)]
pub struct Known {
    /// The key, its secret, and the account it acts for.
    pub credential: Credential,
    /// Whom policies see.
    pub principal: Principal,
    /// What its account says about it.
    pub policies: EffectivePolicies,
    /// When the key ends, if it does.
    pub(crate) expires: Option<UnixMillis>,
    /// Whose session it is, when it is a temporary one.
    pub(crate) temporary: bool,
    /// Whether a provider or a directory has named its policies.
    pub(crate) external: bool,
    /// Tags that sessions begun by this one inherit.
    pub(crate) transitive_tags: BTreeMap<String, String>,
    /// For a session that the root secret has started: the binding to that secret.
    pub(crate) root_binding: Option<String>,
}

impl Known {
    /// The root user of an account, to which no policies apply.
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
            temporary: false,
            external: false,
            transitive_tags: BTreeMap::new(),
            root_binding: None,
        }
    }

    /// The tags that sessions begun by this one inherit.
    pub fn transitive_tags(&self) -> &BTreeMap<String, String> {
        &self.transitive_tags
    }

    /// Whether a provider or a directory has named its policies.
    pub fn is_external(&self) -> bool {
        self.external
    }

    /// Whether it has signed in for a while only.
    pub fn is_temporary(&self) -> bool {
        self.temporary
    }
}

/// The policies that apply to the holder of an access key.
#[derive(Clone, Debug, Default)]
pub struct EffectivePolicies {
    /// Those of the user and its groups, or of the role.
    pub(crate) granted: Vec<Arc<Policy>>,
    /// The permissions boundary.
    pub(crate) boundary: Option<Arc<Policy>>,
    /// Those that came with the session, if any did.
    pub(crate) session: Option<Vec<Arc<Policy>>>,
}

impl EffectivePolicies {
    /// As the evaluator takes them.
    pub fn as_identity(&self) -> IdentityPolicies<'_> {
        IdentityPolicies {
            granted: &self.granted,
            boundary: self.boundary.as_deref(),
            session: self.session.as_deref(),
        }
    }
}
