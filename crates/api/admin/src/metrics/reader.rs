//! [`Readers`]: access control for metrics that contain bucket names.
//!
//! Scrapers cannot sign requests, so they present a bearer token in the format that MinIO uses. It is a JSON Web Token
//! (RFC 7519), signed with HMAC-SHA-512 under a secret key. Its subject is the access key, whose permission
//! `admin:Prometheus` is checked on each request.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use env::Env;
use http::Extensions;
use http::header::AUTHORIZATION;
use http::request::Parts;
use iam::{Action, Credential, Permit, Principal, authorize_exempt};
use identity::Directory;
use ring::hmac;
use serde::{Deserialize, Serialize};

use super::routes::MetricsAccess;
use crate::permission::Caller;

/// The issuer claim of metrics tokens, as in MinIO's tokens.
const ISSUER: &str = "prometheus";

/// The maximum accepted size of a metrics token, in bytes.
const TOKEN_SIZE_MAX: usize = 4096;

#[derive(Serialize, Deserialize)]
struct Header {
    alg: String,
    typ: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Claims {
    sub: String,
    iss: String,
    /// The expiry time of the metrics token, in seconds since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    exp: Option<f64>,
}

/// Creates a bearer token for scraping metrics. It is valid until the secret of `signer` is changed.
pub(crate) fn metrics_token(signer: &Credential) -> String {
    let encode = |part: Vec<u8>| URL_SAFE_NO_PAD.encode(part);
    let json = "headers and claims are plain values, which always encode";
    let header = Header { alg: "HS512".to_owned(), typ: Some("JWT".to_owned()) };
    let claims = Claims { sub: signer.access_key.as_str().to_owned(), iss: ISSUER.to_owned(), exp: None };
    let signed = [serde_json::to_vec(&header).expect(json), serde_json::to_vec(&claims).expect(json)].map(encode);
    let signed = signed.join(".");
    let signature = hmac::sign(&key(signer), signed.as_bytes());
    format!("{signed}.{}", encode(signature.as_ref().to_vec()))
}

fn key(signer: &Credential) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA512, signer.secret_key.expose().as_bytes())
}

/// Returns whether `token` is a valid metrics token of `signer` at `now`, in seconds since the Unix epoch.
fn is_valid(token: &str, signer: &Credential, now: f64) -> bool {
    let parts = || {
        let (signed, signature) = token.rsplit_once('.').filter(|_| token.len() <= TOKEN_SIZE_MAX)?;
        let (header, claims) = signed.split_once('.')?;
        let decode = |part: &str| URL_SAFE_NO_PAD.decode(part).ok();
        hmac::verify(&key(signer), signed.as_bytes(), &decode(signature)?).ok()?;
        let header: Header = serde_json::from_slice(&decode(header)?).ok()?;
        let claims: Claims = serde_json::from_slice(&decode(claims)?).ok()?;
        Some((header, claims))
    };
    parts().is_some_and(|(header, claims)| {
        let is_current = claims.exp.is_none_or(|end| now < end);
        header.alg == "HS512" && claims.iss == ISSUER && claims.sub == signer.access_key.as_str() && is_current
    })
}

/// Returns the access key that `token` claims to be signed with.
fn subject(token: &str) -> Option<String> {
    let claims = token.split('.').nth(1).filter(|_| token.len() <= TOKEN_SIZE_MAX)?;
    Some(serde_json::from_slice::<Claims>(&URL_SAFE_NO_PAD.decode(claims).ok()?).ok()?.sub)
}

/// Authorizes access to the metrics pages.
pub(super) struct Readers {
    env: Env,
    directory: Arc<Directory>,
}

impl Readers {
    pub(super) fn new(env: Env, directory: Arc<Directory>) -> Self {
        Self { env, directory }
    }

    /// Authorizes a request for a page. No policy applies to a public page. A loopback peer needs a token too,
    /// because it may be a proxy.
    pub(super) async fn permit(&self, access: MetricsAccess, head: &Parts) -> Option<Permit> {
        if access == MetricsAccess::Public {
            return Some(authorize_exempt(&Principal::anonymous(), Action::AdminPrometheus));
        }
        let token = head.headers.get(AUTHORIZATION)?.to_str().ok()?.strip_prefix("Bearer ")?;
        self.bearer(token.trim(), &head.extensions).await?.permit(Action::AdminPrometheus)
    }

    /// Returns the owner of the access key that has signed `token`, if the token is valid.
    async fn bearer(&self, token: &str, extensions: &Extensions) -> Option<Caller> {
        #[expect(clippy::cast_precision_loss, reason = "exact up to 2^53")]
        let now = self.env.clock.now().0 as f64 / 1000.0;
        let known = self.directory.find(&subject(token)?, None).await.ok()?.known;
        Caller::new(known, extensions).filter(|caller| is_valid(token, &caller.known.credential, now))
    }
}

#[cfg(test)]
mod tests {
    use iam::{AccessKey, Account, SecretKey};

    use super::*;

    fn root(secret: &str) -> Credential {
        let (access_key, secret_key) = (AccessKey::parse("minioadmin").unwrap(), SecretKey::parse(secret).unwrap());
        Credential { access_key, secret_key, account: Account::root() }
    }

    #[test]
    fn tokens_hold_for_one_secret_and_until_their_end() {
        let (own, other) = (root("minioadmin"), root("another-secret"));
        let token = metrics_token(&own);
        assert!(is_valid(&token, &own, 1e10));
        assert!(!is_valid(&token, &other, 1.0));
        let signed = |header: &str, claims: &str| {
            let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
            let signature = hmac::sign(&key(&own), signed.as_bytes());
            format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature.as_ref()))
        };
        // These token claims have the format that `mc admin prometheus generate` produces.
        let claims = r#"{"exp":4849000000,"sub":"minioadmin","iss":"prometheus"}"#;
        let header = r#"{"alg":"HS512","typ":"JWT"}"#;
        assert!(is_valid(&signed(header, claims), &own, 1.7e9));
        assert!(!is_valid(&signed(header, claims), &own, 4.85e9), "the token has expired");
        assert!(!is_valid(&signed(r#"{"alg":"none"}"#, claims), &own, 1.0));
        assert!(!is_valid(&signed(header, r#"{"sub":"minioadmin","iss":"web"}"#), &own, 1.0));
        assert!(!is_valid(&signed(header, r#"{"sub":"ann","iss":"prometheus"}"#), &own, 1.0));
        for wrong in ["", ".", "..", "a.b.c", &token[1..], token.trim_end_matches(|_| true)] {
            assert!(!is_valid(wrong, &own, 1.0), "{wrong}");
        }
    }
}
