//! Who sends a request, and how that was proven.

use std::sync::Arc;

use env::UnixMillis;
use iam::{AccessKey, Account, IdentityPolicies, Principal};
use identity::Known;

use crate::auth::Signature;
use crate::error::{Error, ErrorCode, Result};

/// The sender of a request.
pub(crate) struct Caller {
    /// Owner of what the request creates.
    pub(crate) account: Account,
    /// Whom policies see.
    pub(crate) principal: Principal,
    /// The key that has signed; `None` when nobody has.
    pub(crate) access_key: Option<AccessKey>,
    /// How it has signed.
    pub(crate) proof: Proof,
    /// What is known about who has signed.
    known: Option<Arc<Known>>,
}

/// How a request was signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Proof {
    /// Not at all.
    None,
    /// In the `Authorization` header.
    Header,
    /// In the query, at this time.
    Query(UnixMillis),
    /// In a POST form.
    Form,
    /// By Signature Version 2, which has no signing time. The value is that of `s3:authType`.
    Version2(&'static str),
}

impl Caller {
    /// The sender of a request with this signature.
    pub(crate) fn of(signature: Option<&Signature>) -> Self {
        let Some(Signature { known, proof, .. }) = signature else {
            let (account, principal) = (Account::anonymous(), Principal::anonymous());
            return Self { account, principal, access_key: None, proof: Proof::None, known: None };
        };
        Self {
            account: known.credential.account.clone(),
            principal: known.principal.clone(),
            access_key: Some(known.credential.access_key.clone()),
            proof: *proof,
            known: Some(known.clone()),
        }
    }

    /// Whether it is the root user of the cluster's own account, by a lasting key: a session must not get at the
    /// secrets that sites and backups carry.
    pub(crate) fn is_operator(&self) -> bool {
        let is_lasting = self.known.as_ref().is_some_and(|known| !known.is_temporary());
        is_lasting && self.principal.is_root() && self.account == Account::root()
    }

    /// Refuses everybody else.
    pub(crate) fn require_operator(&self) -> Result<()> {
        let message = "Only the root user of the cluster may do this, and not in a session.";
        if self.is_operator() { Ok(()) } else { Err(Error::with_message(ErrorCode::AccessDenied, message)) }
    }

    /// What its account says about what it may.
    pub(crate) fn policies(&self) -> IdentityPolicies<'_> {
        self.known.as_ref().map(|known| known.policies.as_identity()).unwrap_or_default()
    }
}
