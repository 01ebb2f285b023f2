//! [`IamApi`]: from a call to its answer.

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

/// Actions whose proof is no signature.
const UNSIGNED: [&str; 3] = ["AssumeRoleWithLDAPIdentity", "AssumeRoleWithWebIdentity", "AssumeRoleWithCertificate"];

/// IAM and STS over the identities of one directory.
pub struct IamApi {
    pub(crate) env: Env,
    pub(crate) directory: Arc<Directory>,
    pub(crate) issuers: Issuers,
    pub(crate) logins: Logins,
    /// The region that conditions are told.
    pub(crate) region: String,
}

/// A call whose signature has been checked.
pub struct Request {
    /// What it says.
    pub parameters: Parameters,
    /// Who has signed it; `None` when nobody has.
    pub signer: Option<Arc<Known>>,
    /// Its headers.
    pub headers: HeaderMap,
    /// The client's address, if it is known.
    pub address: Option<IpAddr>,
    /// Whether the client speaks TLS.
    pub is_secure: bool,
    /// What the client has proved by TLS.
    pub client_certificate: Option<ClientCertificate>,
    /// Its id.
    pub request_id: String,
}

impl IamApi {
    /// Serves the identities of `directory`, and asks `issuers` about tokens of others.
    pub fn new(env: Env, directory: Arc<Directory>, issuers: Issuers, region: String) -> Self {
        Self { env, directory, issuers, logins: Logins::default(), region }
    }

    /// The same, which gives sessions to the users of `logins`, too.
    #[must_use]
    pub fn with_logins(self, logins: Logins) -> Self {
        Self { logins, ..self }
    }

    /// Does what `request` asks for. Returns the document that answers it.
    ///
    /// # Errors
    ///
    /// What AWS answers for what is wrong with it.
    pub fn answer(&self, request: Request) -> BoxFuture<'_, Result<String>> {
        // The box makes this crate compile all actions, not its caller (decision 0034).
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
