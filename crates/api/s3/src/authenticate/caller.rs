//! The caller of a request, and the method by which it was authenticated.

use std::sync::Arc;

use env::UnixMillis;
use iam::{AccessKey, Account, IdentityPolicies, Principal};
use identity::Known;
use identity::delegation::TableScope;

use crate::authenticate::Signature;
use crate::error::{Error, ErrorCode, Result};

/// The authenticated or anonymous sender of a request.
#[derive(Clone)]
pub struct Caller {
    /// The account that owns the resources that the request creates.
    pub(crate) account: Account,
    /// The principal for policy evaluation.
    pub(crate) principal: Principal,
    /// The access key that signed the request. `None` for an anonymous request.
    pub(crate) access_key: Option<AccessKey>,
    /// How the request was signed: the location of its signature.
    pub(crate) proof: Proof,
    /// The signer's credential and policies.
    known: Option<Arc<Known>>,
}

/// How a request was signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Proof {
    /// The request is anonymous.
    None,
    /// The signature is in the `Authorization` header.
    Header,
    /// The signature is in the query (a presigned URL). The value is the signing time.
    Query(UnixMillis),
    /// The signature is in a POST form.
    Form,
    /// The request has a Version 2 signature, which has no signing time. The value is that of `s3:authType`.
    Version2(&'static str),
}

impl Caller {
    /// Returns the caller of a request with this signature.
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

    /// Replaces the caller's identity and policies by the present ones of its access key.
    ///
    /// # Errors
    ///
    /// `SignatureDoesNotMatch` if the key no longer has the secret that has signed the request.
    pub(crate) fn refresh(&mut self, known: Arc<Known>) -> Result<()> {
        if self.known.as_ref().is_none_or(|own| own.credential.secret_key != known.credential.secret_key) {
            return Err(ErrorCode::SignatureDoesNotMatch.into());
        }
        (self.account, self.principal) = (known.credential.account.clone(), known.principal.clone());
        self.known = Some(known);
        Ok(())
    }

    /// Returns whether the caller is the operator: the root user of the root account, with a permanent key. Sessions
    /// and keys with their own policy are excluded, because they must not obtain the secrets in sites and backups.
    pub(crate) fn is_operator(&self) -> bool {
        self.known.as_deref().is_some_and(Known::is_cluster_root)
    }

    /// Returns `AccessDenied` if the request is a presigned URL.
    pub(crate) fn refuse_presigned(&self, message: &'static str) -> Result<()> {
        let is_presigned = matches!(self.proof, Proof::Query(_) | Proof::Version2("REST-QUERY-STRING"));
        if is_presigned { Err(Error::with_message(ErrorCode::AccessDenied, message)) } else { Ok(()) }
    }

    /// Returns `AccessDenied` unless the caller is the operator.
    pub(crate) fn require_operator(&self) -> Result<()> {
        let message = "This operation requires the root user of the cluster. Credentials that expire are not accepted.";
        if self.is_operator() { Ok(()) } else { Err(Error::with_message(ErrorCode::AccessDenied, message)) }
    }

    /// Returns the name under which the caller is limited and queued: its long-term access key, or else its ARN.
    pub(crate) fn tenant(&self) -> &str {
        let key = self.known.as_ref().and_then(|known| known.origin_key());
        key.or_else(|| self.principal.caller_arn()).unwrap_or("(anonymous)")
    }

    /// Returns the files to which the request is limited, if it has table credentials.
    pub(crate) fn table_scope(&self) -> Option<&TableScope> {
        self.known.as_ref()?.table_scope()
    }

    /// Returns the caller's identity-based policies.
    pub(crate) fn policies(&self) -> IdentityPolicies<'_> {
        self.known.as_ref().map(|known| known.policies.as_identity()).unwrap_or_default()
    }
}
