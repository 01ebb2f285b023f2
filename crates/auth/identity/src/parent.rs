//! [`Parent`]: the link from a session to the credentials that have started it (decision 0025).

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::root_secret::session_binding;
use crate::token_salt::TokenSalt;
use crate::transaction::check_limit;

/// Maximum number of different roles in a role chain. A token must fit into an HTTP header.
const ROLES_MAX: usize = 16;

/// The origin of a session. Each lookup follows this link, so the session ends when the origin is revoked.
///
/// The default links to nothing, as for the users of certificates and of single sign-on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Parent {
    /// The long-term access key that has started the session or its role chain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) key: Option<String>,
    /// The [`session_binding`] of that key's secret. Before feature level 8, only the root secret was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) binding: Option<String>,
    /// The ARN of the identity provider whose token has started the session or its role chain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) provider: Option<String>,
    /// The earlier sessions of the role chain, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) roles: Vec<RoleSession>,
    /// The salt of the calling session's token. The new token uses it too, so that no renewal outlives that salt.
    #[serde(skip)]
    pub(crate) salt: Option<TokenSalt>,
}

/// One session of a role chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RoleSession {
    pub(crate) account: String,
    /// The case-folded name of the role.
    pub(crate) name: String,
    pub(crate) id: String,
    pub(crate) session_name: String,
}

impl Parent {
    /// Links to a long-term key, with the secret that has signed the request. The key may have a newer secret already.
    pub(crate) fn of_key(credential: &iam::Credential) -> Self {
        let binding = Some(session_binding(&credential.secret_key));
        Self { key: Some(credential.access_key.to_string()), binding, ..Self::default() }
    }

    /// Returns whether `secret` is still the one that has started the session.
    pub(crate) fn accepts(&self, secret: &iam::SecretKey) -> bool {
        self.binding.as_ref().is_none_or(|binding| *binding == session_binding(secret))
    }

    /// Appends a session to the role chain. A cycle is removed, so that renewals do not enlarge the token.
    pub(crate) fn push(&mut self, session: RoleSession) {
        if let Some(index) = self.roles.iter().position(|earlier| earlier.id == session.id) {
            self.roles.truncate(index);
        }
        self.roles.push(session);
    }

    /// Checks that the role chain has room for another session.
    pub(crate) fn check_length(&self) -> Result<()> {
        check_limit(self.roles.len(), ROLES_MAX, "RolesPerChain")
    }
}
