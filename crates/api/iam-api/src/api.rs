//! [`IamApi`]: the entry point that turns an IAM or STS request into a response.

use std::net::IpAddr;
use std::sync::Arc;

use env::Env;
use futures_util::future::BoxFuture;
use http::HeaderMap;
use https::ClientCertificate;
use identity::{Directory, Known};
use oidc::Issuers;

use crate::Parameters;
use crate::actions;
use crate::call::{Call, Caller};
use crate::error::{CallError, Result};
use crate::external::Logins;

/// The actions that authenticate the caller without a request signature.
const UNSIGNED: [&str; 3] = ["AssumeRoleWithLDAPIdentity", "AssumeRoleWithWebIdentity", "AssumeRoleWithCertificate"];

/// The IAM and STS service for one identity directory.
pub struct IamApi {
    pub(crate) env: Env,
    pub(crate) directory: Arc<Directory>,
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
        Self { env, directory, issuers, logins: Logins::default(), region }
    }

    /// Enables sessions for the OIDC and LDAP users of `logins`.
    #[must_use]
    pub fn with_logins(self, logins: Logins) -> Self {
        Self { logins, ..self }
    }

    /// Executes an IAM or STS request and returns the XML response.
    ///
    /// # Errors
    ///
    /// The error that AWS returns for the same failure.
    pub fn respond(&self, request: Request) -> BoxFuture<'_, Result<String>> {
        // Boxing the future makes the actions compile in this crate instead of in the caller's (decision 0034).
        Box::pin(self.run(request))
    }

    async fn run(&self, request: Request) -> Result<String> {
        let Request { parameters, signer, headers, address, is_secure, client_certificate, request_id } = request;
        let name = parameters.action()?.to_owned();
        if signer.is_none() && !UNSIGNED.contains(&name.as_str()) {
            return Err(CallError::unsigned());
        }
        let caller = Caller::of(signer.as_deref());
        let call = Call {
            api: self,
            parameters,
            caller,
            known: signer,
            headers,
            address,
            is_secure,
            client_certificate,
            request_id,
        };
        actions::run(&call, &name).await
    }
}
