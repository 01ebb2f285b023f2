//! [`RelyingParty`]: this server as a client of the configured identity provider. It uses the authorization code flow
//! (OpenID Connect Core 1.0 §3.1) with PKCE (RFC 7636).

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use env::Env;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Request, StatusCode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use ring::digest::{SHA256, digest};
use serde_json::{Map, Value};
use tokio::sync::OnceCell;

use crate::error::Error;
use crate::issuers::Issuers;
use crate::token::{Claims, Token};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// This server's client registration with an OIDC provider.
#[derive(Clone)]
pub struct Registration {
    /// The provider's issuer URL, as in the `iss` claim.
    pub issuer: String,
    /// This server's client ID, as in the `aud` claim.
    pub client_id: String,
    /// This server's client secret at the OIDC provider, or `None` for a public client.
    pub client_secret: Option<String>,
    /// The OAuth scopes that a login requests, separated by spaces.
    pub scopes: String,
    /// The source of a user's policies.
    pub policies: Policies,
    /// Whether the provider's UserInfo endpoint supplies the claims that a token lacks.
    pub reads_userinfo: bool,
}

/// The source of the policies of an OIDC user.
#[derive(Clone)]
pub enum Policies {
    /// The claim with this name or path lists them.
    Claim(String),
    /// All users have the policies with these names.
    Fixed(Vec<String>),
}

/// The tokens of a completed login.
pub struct Tokens {
    /// The ID token. Its signature is not verified yet.
    pub id: String,
    /// The access token, if the registration reads the UserInfo endpoint.
    pub access: Option<String>,
}

impl fmt::Debug for Registration {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Registration").field("issuer", &self.issuer).finish_non_exhaustive()
    }
}

/// One OIDC login attempt of one browser.
pub struct Attempt<'a> {
    /// The PKCE code verifier: at least 43 random characters that only this browser stores. The `state` and `nonce`
    /// parameters are derived from it.
    pub verifier: &'a str,
    /// The URL to which the provider redirects the browser after the login.
    pub redirect_uri: &'a str,
}

impl Attempt<'_> {
    fn hash(&self, purpose: &str) -> String {
        URL_SAFE_NO_PAD.encode(digest(&SHA256, format!("{purpose}{}", self.verifier).as_bytes()))
    }
}

/// This server as the client (relying party) of one OIDC provider.
pub struct RelyingParty {
    registration: Registration,
    issuers: Issuers,
    endpoints: OnceCell<Endpoints>,
}

struct Endpoints {
    authorization: String,
    token: String,
    userinfo: Option<String>,
}

impl RelyingParty {
    /// Creates the OIDC client. The provider may be in a private network, because the operator has configured it.
    /// `authorities` holds additional trusted CA certificates (PEM).
    pub fn new(env: Env, registration: Registration, authorities: Vec<u8>) -> Self {
        Self { registration, issuers: Issuers::new(env, true, authorities), endpoints: OnceCell::new() }
    }

    /// Returns this server's client registration with the OIDC provider.
    pub fn registration(&self) -> &Registration {
        &self.registration
    }

    /// Returns the provider's URL at which the browser logs in.
    ///
    /// # Errors
    ///
    /// [`Error::Unreachable`].
    pub async fn authorization_url(&self, attempt: &Attempt<'_>) -> Result<String, Error> {
        let endpoint = &self.endpoints().await?.authorization;
        let query = form(&[
            ("response_type", "code"),
            ("client_id", &self.registration.client_id),
            ("scope", &self.registration.scopes),
            ("redirect_uri", attempt.redirect_uri),
            ("state", &attempt.hash("state")),
            ("nonce", &attempt.hash("nonce")),
            ("code_challenge", &attempt.hash("")),
            ("code_challenge_method", "S256"),
        ]);
        Ok(format!("{endpoint}{}{query}", if endpoint.contains('?') { '&' } else { '?' }))
    }

    /// Exchanges an authorization code for tokens.
    ///
    /// # Errors
    ///
    /// [`Error::BadToken`] if the state or nonce belongs to another attempt; [`Error::Unreachable`] if the provider
    /// returns no token.
    pub async fn redeem(&self, attempt: &Attempt<'_>, state: &str, code: &str) -> Result<Tokens, Error> {
        let foreign = || Error::BadToken("This login was not started in this browser.");
        if state != attempt.hash("state") {
            return Err(foreign());
        }
        let Registration { client_id, client_secret, .. } = &self.registration;
        let mut fields = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", attempt.redirect_uri),
            ("code_verifier", attempt.verifier),
        ];
        let address = &self.endpoints().await?.token;
        let mut request = Request::post(address).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        match client_secret {
            Some(secret) => {
                let pair = STANDARD.encode(format!("{}:{}", encode(client_id), encode(secret)));
                request = request.header(AUTHORIZATION, format!("Basic {pair}"));
            }
            None => fields.push(("client_id", client_id)),
        }
        let response = self.issuers.send(address, request.body(Bytes::from(form(&fields)))).await?;
        let said: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        let Some(token) = said["id_token"].as_str() else {
            let reason = said["error"].as_str().map_or_else(|| response.status().to_string(), str::to_owned);
            return Err(Error::Unreachable(format!("{address} returned no ID token: {reason}")));
        };
        let is_own = Token::parse(token)?.claims.text("nonce") == Some(&attempt.hash("nonce"));
        let access = said["access_token"].as_str().filter(|_| self.registration.reads_userinfo).map(str::to_owned);
        if is_own { Ok(Tokens { id: token.to_owned(), access }) } else { Err(foreign()) }
    }

    /// Completes the verified `claims` with those of the UserInfo endpoint (OpenID Connect Core 1.0 §5.3).
    ///
    /// # Errors
    ///
    /// [`Error::BadToken`] if the provider rejects `access_token`, or if it belongs to another user;
    /// [`Error::Unreachable`].
    pub async fn add_userinfo(&self, claims: &mut Claims, access_token: &str) -> Result<(), Error> {
        let unpublished = || Error::Unreachable("the provider publishes no UserInfo endpoint".to_owned());
        let address = self.endpoints().await?.userinfo.as_ref().ok_or_else(unpublished)?;
        let rejected = || Error::BadToken("The provider has rejected the access token.");
        let bearer = HeaderValue::try_from(format!("Bearer {access_token}")).map_err(|_| rejected())?;
        let request = Request::get(address).header(AUTHORIZATION, bearer).body(Bytes::new());
        let response = self.issuers.send(address, request).await?;
        if matches!(response.status(), StatusCode::BAD_REQUEST | StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
            return Err(rejected());
        }
        let others =
            serde_json::from_slice::<Map<_, _>>(response.body()).ok().filter(|_| response.status().is_success());
        let others = others.ok_or_else(|| Error::Unreachable(format!("{address} returned no JSON claims")))?;
        if others.get("sub") != claims.value("sub") {
            return Err(Error::BadToken("The access token belongs to a different user."));
        }
        claims.complete(others);
        Ok(())
    }

    /// Checks that the provider has issued and signed `token`.
    ///
    /// # Errors
    ///
    /// As [`Issuers::verify`].
    pub async fn verify(&self, token: &Token) -> Result<(), Error> {
        let own = self.registration.issuer.trim_end_matches('/');
        if token.claims.text("iss").map(|issuer| issuer.trim_end_matches('/')) != Some(own) {
            return Err(Error::BadToken("The token is from a different issuer and requires a RoleArn."));
        }
        self.issuers.verify(own, token).await
    }

    async fn endpoints(&self) -> Result<&Endpoints, Error> {
        let issuer = &self.registration.issuer;
        let discover = async || {
            let found = self.issuers.discover(issuer).await?;
            let userinfo = found.userinfo_endpoint;
            let both = found.authorization_endpoint.zip(found.token_endpoint);
            both.map(|(authorization, token)| Endpoints { authorization, token, userinfo }).ok_or_else(|| {
                Error::Unreachable(format!("{issuer} publishes no authorization endpoint or no token endpoint"))
            })
        };
        self.endpoints.get_or_try_init(discover).await
    }
}

fn encode(text: &str) -> impl fmt::Display {
    utf8_percent_encode(text, RESERVED)
}

fn form(fields: &[(&str, &str)]) -> String {
    fields.iter().map(|(name, value)| format!("{name}={}", encode(value))).collect::<Vec<_>>().join("&")
}
