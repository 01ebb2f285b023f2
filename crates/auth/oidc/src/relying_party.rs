//! [`RelyingParty`]: this server as a client of the provider that the operator has named, by the authorization code
//! flow (OpenID Connect Core 1.0 §3.1) with PKCE (RFC 7636).

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use env::Env;
use http::Request;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use ring::digest::{SHA256, digest};
use serde_json::Value;
use tokio::sync::OnceCell;

use crate::error::Error;
use crate::issuers::Issuers;
use crate::token::Token;

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// How this server is registered with a provider.
#[derive(Clone)]
pub struct Registration {
    /// The provider, as its tokens name it.
    pub issuer: String,
    /// This server, as its tokens name it.
    pub client_id: String,
    /// `None` for a public client.
    pub client_secret: Option<String>,
    /// What is asked for, separated by spaces.
    pub scopes: String,
    /// The claim that names policies.
    pub policy_claim: String,
}

impl fmt::Debug for Registration {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Registration").field("issuer", &self.issuer).finish_non_exhaustive()
    }
}

/// One login of one browser.
pub struct Attempt<'a> {
    /// At least 43 random characters that only this browser keeps. State and nonce are derived from them.
    pub verifier: &'a str,
    /// Where the provider sends the browser back to.
    pub redirect_uri: &'a str,
}

impl Attempt<'_> {
    fn hash(&self, purpose: &str) -> String {
        URL_SAFE_NO_PAD.encode(digest(&SHA256, format!("{purpose}{}", self.verifier).as_bytes()))
    }
}

/// A client of one provider.
pub struct RelyingParty {
    registration: Registration,
    issuers: Issuers,
    endpoints: OnceCell<Endpoints>,
}

struct Endpoints {
    authorization: String,
    token: String,
}

impl RelyingParty {
    /// The provider may be in a private network: the operator has named it. `authorities` (PEM) vouch for it, too.
    pub fn new(env: Env, registration: Registration, authorities: Vec<u8>) -> Self {
        Self { registration, issuers: Issuers::new(env, true, authorities), endpoints: OnceCell::new() }
    }

    /// What it was made with.
    pub fn registration(&self) -> &Registration {
        &self.registration
    }

    /// Where the browser logs in.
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

    /// Exchanges what the browser has brought back for an ID token, which is not verified yet.
    ///
    /// # Errors
    ///
    /// [`Error::BadToken`] if it belongs to another attempt, [`Error::Unreachable`] if the provider gives none.
    pub async fn redeem(&self, attempt: &Attempt<'_>, state: &str, code: &str) -> Result<String, Error> {
        let foreign = || Error::BadToken("This login was not begun in this browser.");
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
        let answer = self.issuers.send(address, request.body(Bytes::from(form(&fields)))).await?;
        let said: Value = serde_json::from_slice(answer.body()).unwrap_or_default();
        let Some(token) = said["id_token"].as_str() else {
            let reason = said["error"].as_str().map_or_else(|| answer.status().to_string(), str::to_owned);
            return Err(Error::Unreachable(format!("{address} gives no ID token: {reason}")));
        };
        let is_own = Token::parse(token)?.claims.text("nonce") == Some(&attempt.hash("nonce"));
        if is_own { Ok(token.to_owned()) } else { Err(foreign()) }
    }

    /// Checks that the provider has issued and signed `token`.
    ///
    /// # Errors
    ///
    /// As [`Issuers::verify`].
    pub async fn verify(&self, token: &Token) -> Result<(), Error> {
        let own = self.registration.issuer.trim_end_matches('/');
        if token.claims.text("iss").map(|issuer| issuer.trim_end_matches('/')) != Some(own) {
            return Err(Error::BadToken("The token is of another issuer, and needs a RoleArn."));
        }
        self.issuers.verify(own, token).await
    }

    async fn endpoints(&self) -> Result<&Endpoints, Error> {
        let issuer = &self.registration.issuer;
        let discover = async || {
            let found = self.issuers.discover(issuer).await?;
            let both = found.authorization_endpoint.zip(found.token_endpoint);
            both.map(|(authorization, token)| Endpoints { authorization, token })
                .ok_or_else(|| Error::Unreachable(format!("{issuer} names no endpoints for logins")))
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
