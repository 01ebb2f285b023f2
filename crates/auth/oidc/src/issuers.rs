//! [`Issuers`]: fetches the signing keys of identity providers on demand and caches them.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::Env;
use http::header::ACCEPT;
use http::{Request, Response, StatusCode};
use https::{Client, Limits, Reach, Roots};
use parking_lot::Mutex;
use serde::Deserialize;
use tokio::sync::{OnceCell, Semaphore};

use crate::Error;
use crate::key_set::KeySet;
use crate::token::Token;

/// The time for which an identity provider's signing keys are cached.
const FRESH: Duration = Duration::from_secs(15 * 60);

/// Minimum interval after a successful fetch of an issuer's keys before a token with an unknown key ID causes another
/// fetch.
const FETCH_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// Maximum number of token issuers whose keys are cached. `FETCHES_MAX` limits the number of concurrent fetches.
const ISSUERS_MAX: usize = 256;
const FETCHES_MAX: usize = 8;

/// The timeout and the size limit for fetching one document from an identity provider.
const LIMITS: Limits = Limits { time: Duration::from_secs(10), size: 256 * 1024 };

/// A cache of the signing keys of identity providers.
pub struct Issuers {
    env: Env,
    reach: Reach,
    /// CA certificates (PEM) that are trusted in addition to those of the system.
    authorities: Vec<u8>,
    /// The HTTPS client. It is created on first use, so that the system's CA certificates are loaded only when needed.
    client: OnceCell<Client>,
    /// The key sets by issuer, each with the monotonic time at which it was fetched.
    known: Mutex<BTreeMap<String, (Duration, Arc<KeySet>)>>,
    asked: Semaphore,
}

/// The provider metadata (OpenID Connect Discovery 1.0 §3).
#[derive(Deserialize)]
pub(crate) struct Discovery {
    issuer: String,
    jwks_uri: String,
    pub(crate) authorization_endpoint: Option<String>,
    pub(crate) token_endpoint: Option<String>,
    pub(crate) userinfo_endpoint: Option<String>,
}

impl Issuers {
    /// Creates an empty cache of signing keys. Issuers must have public addresses unless `private` is set.
    /// `authorities` holds CA certificates (PEM) that are trusted in addition to those of the system.
    pub fn new(env: Env, private: bool, authorities: Vec<u8>) -> Self {
        let reach = if private { Reach::Everywhere } else { Reach::Public };
        let (known, asked) = (Mutex::default(), Semaphore::new(FETCHES_MAX));
        Self { env, reach, authorities, client: OnceCell::new(), known, asked }
    }

    /// Checks that `issuer` has signed `token`.
    ///
    /// # Errors
    ///
    /// [`Error::BadToken`] if the signature is invalid; [`Error::Unreachable`] if the keys cannot be fetched.
    pub async fn verify(&self, issuer: &str, token: &Token) -> Result<(), Error> {
        let keys = self.keys(issuer, token).await?;
        if keys.verifies(token) {
            Ok(())
        } else {
            Err(Error::BadToken("The token's signature does not match any key of its issuer."))
        }
    }

    /// Returns the key set of an issuer. Fetches it if the cached set has expired or lacks the key of `token`.
    async fn keys(&self, issuer: &str, token: &Token) -> Result<Arc<KeySet>, Error> {
        let _permit = match self.remembered(issuer, token) {
            Some(keys) => return Ok(keys),
            None => self.asked.acquire().await,
        };
        // The cache is checked again, because another task may have fetched the keys while this one waited.
        if let Some(keys) = self.remembered(issuer, token) {
            return Ok(keys);
        }
        let keys = Arc::new(self.request_keys(issuer).await?);
        let mut known = self.known.lock();
        if ISSUERS_MAX <= known.len() && !known.contains_key(issuer) {
            known.clear();
        }
        known.insert(issuer.to_owned(), (self.env.clock.monotonic(), keys.clone()));
        Ok(keys)
    }

    fn remembered(&self, issuer: &str, token: &Token) -> Option<Arc<KeySet>> {
        let known = self.known.lock();
        let (asked, keys) = known.get(issuer)?;
        let age = self.env.clock.monotonic().saturating_sub(*asked);
        let counts = age < FETCH_INTERVAL_MIN || age < FRESH && keys.knows_key_of(token);
        counts.then(|| keys.clone())
    }

    async fn request_keys(&self, issuer: &str) -> Result<KeySet, Error> {
        let keys = self.document(&self.discover(issuer).await?.jwks_uri).await?;
        KeySet::parse(&keys).ok_or_else(|| Error::Unreachable(format!("cannot parse the key set of {issuer}")))
    }

    pub(crate) async fn discover(&self, issuer: &str) -> Result<Discovery, Error> {
        let broken = |_| Error::Unreachable(format!("cannot parse the discovery document of {issuer}"));
        let address = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let document = self.document(&address).await?;
        let discovery: Discovery = serde_json::from_slice(&document).map_err(broken)?;
        if discovery.issuer.trim_end_matches('/') != issuer.trim_end_matches('/') {
            return Err(Error::Unreachable(format!(
                "the discovery document of {issuer} has a different issuer: {}",
                discovery.issuer
            )));
        }
        Ok(discovery)
    }

    /// Fetches an identity provider's document from `address`. A redirect is an error.
    async fn document(&self, address: &str) -> Result<Bytes, Error> {
        let request = Request::get(address).header(ACCEPT, "application/json").body(Bytes::new());
        let response = self.send(address, request).await?;
        match response.status() {
            StatusCode::OK => Ok(response.into_body()),
            status => Err(Error::Unreachable(format!("{address} cannot be read: the server returned {status}"))),
        }
    }

    /// Sends a request to `address` and returns the response, regardless of its status.
    pub(crate) async fn send(
        &self,
        address: &str,
        request: http::Result<Request<Bytes>>,
    ) -> Result<Response<Bytes>, Error> {
        let unreachable = |reason: &dyn Display| Error::Unreachable(format!("{address} cannot be read: {reason}"));
        let request = request.map_err(|_| unreachable(&"the URL is not valid"))?;
        let client = self.client.get_or_try_init(async || {
            let roots = self.env.blocking(Roots::of_system).await;
            let roots = if self.authorities.is_empty() { roots } else { roots.with(&self.authorities)? };
            std::io::Result::Ok(Client::new(&self.env, self.reach, &roots))
        });
        let client = client.await.map_err(|error| unreachable(&error))?;
        client.fetch(request, LIMITS).await.map_err(|error| unreachable(&error))
    }
}
