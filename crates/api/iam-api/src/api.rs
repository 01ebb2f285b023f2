//! [`IamApi`]: the entry point that turns an IAM or STS request into a response.

use std::net::IpAddr;
use std::sync::Arc;

use env::Env;
use futures_util::future::BoxFuture;
use http::HeaderMap;
use https::ClientCertificate;
use iam::{Guarded, Trail};
use identity::{Directory, Known, TemporaryCredential};
use oidc::Issuers;

use crate::Parameters;
use crate::call::{Attempt, Caller, Lookup};
use crate::error::{CallError, Result};
use crate::external::Logins;
use crate::{actions, external, possible};

/// The actions that authenticate the caller without a request signature.
const UNSIGNED: [&str; 3] = ["AssumeRoleWithLDAPIdentity", "AssumeRoleWithWebIdentity", "AssumeRoleWithCertificate"];

/// The IAM and STS service for one identity directory.
pub struct IamApi {
    pub(crate) env: Env,
    pub(crate) directory: Guarded<Arc<Directory>>,
    pub(crate) lookup: Lookup,
    pub(crate) issuers: Issuers,
    pub(crate) logins: Logins,
    /// The value of the condition key `aws:RequestedRegion`.
    pub(crate) region: String,
}

/// An IAM or STS request whose signature, if it has one, has been verified.
pub struct Request {
    /// The request parameters.
    pub parameters: Parameters,
    /// The owner of the signing key, or `None` for an unsigned request.
    pub signer: Option<Arc<Known>>,
    /// The HTTP headers.
    pub headers: HeaderMap,
    /// The client's address, if it is known.
    pub address: Option<IpAddr>,
    /// Whether the client uses TLS.
    pub is_secure: bool,
    /// The client's verified TLS certificate, if any.
    pub client_certificate: Option<ClientCertificate>,
    /// The request ID.
    pub request_id: String,
}

impl IamApi {
    /// Creates the service for `directory`. `issuers` verifies the tokens of identity providers.
    pub fn new(env: Env, directory: Arc<Directory>, issuers: Issuers, region: String) -> Self {
        let lookup = Lookup::new(directory.clone());
        Self { env, directory: Guarded::new(directory), lookup, issuers, logins: Logins::default(), region }
    }

    /// Enables sessions for the OIDC and LDAP users of `logins`.
    #[must_use]
    pub fn with_logins(self, logins: Logins) -> Self {
        Self { logins, ..self }
    }

    /// Executes an IAM or STS request and returns the XML response. `trail` receives the authorized effects.
    ///
    /// # Errors
    ///
    /// The error that AWS returns for the same failure.
    pub fn respond(&self, request: Request, trail: Trail) -> BoxFuture<'_, Result<String>> {
        // Boxing the future makes the actions compile in this crate instead of in the caller's (decision 0001).
        Box::pin(self.run(request, trail))
    }

    /// Returns the IAM actions that the signer may be allowed. The parameters `UserName`, `GroupName`, `RoleName` and
    /// `PolicyArn` select the target of the actions on such an entity. An empty `UserName` selects the signer.
    pub fn possible_actions(&self, request: Request) -> BoxFuture<'_, Vec<iam::Action>> {
        Box::pin(async move { possible::actions(&self.attempt(request, Trail::default())).await })
    }

    /// Starts a session for a token of the configured OpenID Connect provider. It ends when the token expires.
    ///
    /// # Errors
    ///
    /// The errors of AssumeRoleWithWebIdentity.
    pub fn session_of_bearer<'a>(&'a self, token: &'a str) -> BoxFuture<'a, Result<TemporaryCredential>> {
        Box::pin(external::by_bearer(self, token))
    }

    async fn run(&self, request: Request, trail: Trail) -> Result<String> {
        let name = request.parameters.action()?.to_owned();
        if request.signer.is_none() && !UNSIGNED.contains(&name.as_str()) {
            return Err(CallError::unsigned());
        }
        actions::run(&self.attempt(request, trail), &name).await
    }

    fn attempt(&self, request: Request, trail: Trail) -> Attempt<'_> {
        let Request { parameters, signer: known, headers, address, is_secure, client_certificate, request_id } =
            request;
        let caller = Caller::of(known.as_deref());
        Attempt {
            api: self,
            trail,
            parameters,
            caller,
            known,
            headers,
            address,
            is_secure,
            client_certificate,
            request_id,
        }
    }
}
