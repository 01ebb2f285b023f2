//! Looks up the access key of a request, and verifies the request's signature with it.

use std::sync::{Arc, OnceLock};

use http::request::Parts;
use identity::delegation::{TABLE_KEY_PREFIX, Tokens};
use identity::{Directory, Found, Known, LookUpError};
use s3_wire::uri::Query;
use store::speculation::Speculation;

use super::{Authenticated, Authenticator, Service, unsigned};
use crate::error::{Error, ErrorCode, Result};
use crate::protocol::Target;

/// The access keys and tokens of all identities. It offers only the lookups that precede authorization.
pub struct Keys {
    pub(crate) authenticator: Authenticator,
    directory: Arc<Directory>,
}

/// The first, speculative run of a request.
pub(crate) struct Attempt<'a> {
    keys: &'a Keys,
    pub(crate) speculation: Arc<Speculation>,
    /// The owner and the region of a verified signature. The use of the key is recorded unless the attempt is stale.
    pub(crate) signer: OnceLock<(Arc<Known>, String)>,
}

impl Keys {
    pub(crate) fn new(authenticator: Authenticator, directory: Arc<Directory>) -> Self {
        Self { authenticator, directory }
    }

    /// Starts an attempt that reads the state of `speculation`.
    pub(crate) fn attempt(&self, speculation: Arc<Speculation>) -> Attempt<'_> {
        Attempt { keys: self, speculation, signer: OnceLock::new() }
    }

    /// Authenticates a request. Also returns the log index of the metadata state that was read for this, if any.
    /// `target` is the addressed S3 resource, if any. Only requests that have one accept table credentials.
    pub(crate) async fn authenticate(
        &self,
        head: &Parts,
        query: &Query,
        target: Option<&Target>,
    ) -> Result<(Authenticated, Option<u64>)> {
        self.authenticate_in(None, head, query, target).await
    }

    /// Like [`Keys::authenticate`]. An `attempt` reads this node's state, and accepts any log index.
    pub(crate) async fn authenticate_in(
        &self,
        attempt: Option<&Attempt<'_>>,
        head: &Parts,
        query: &Query,
        target: Option<&Target>,
    ) -> Result<(Authenticated, Option<u64>)> {
        let any_index = attempt.map(|_| Speculation::ANY_INDEX);
        let Some(claim) = self.authenticator.claim(head, query, &[Service::S3], target)? else {
            return Ok((unsigned(head, query)?, any_index));
        };
        let Found { known, found_at } = match (claim.access_key(), claim.token()) {
            (key, Some(token)) if cfg!(feature = "tables") && target.is_some() && key.starts_with(TABLE_KEY_PREFIX) => {
                if let Some(attempt) = attempt {
                    attempt.speculation.end_if_unused();
                }
                Box::pin(async { self.open_tokens().await?.find_table_credential(key, token).await }).await?
            }
            (key, token) => match attempt {
                Some(attempt) => {
                    let found = self.directory.find_in(attempt.speculation.reading(), key, token).await;
                    Found { found_at: any_index, ..found.map_err(|error| lookup_error(error, key))? }
                }
                None => self.find(key, token).await?,
            },
        };
        let region = claim.region().to_owned();
        let authenticated = self.authenticator.verify(claim, head, query, known.clone())?;
        match attempt {
            Some(attempt) => drop(attempt.signer.set((known, region))),
            None => self.note_use(&known, Service::S3, &region),
        }
        Ok((authenticated, found_at))
    }

    /// Looks up the identity that owns an access key.
    ///
    /// # Errors
    ///
    /// `InvalidAccessKeyId`, `InvalidToken`, `ExpiredToken`.
    pub async fn find(&self, access_key: &str, token: Option<&str>) -> Result<Found> {
        self.look_up(access_key, token).await.map_err(|error| lookup_error(error, access_key))
    }

    /// Like [`Keys::find`], with the errors of the directory.
    pub async fn look_up(&self, access_key: &str, token: Option<&str>) -> Result<Found, LookUpError> {
        self.directory.find(access_key, token).await
    }

    /// Returns whether the server was started with `access_key`.
    pub(crate) fn is_root_key(&self, access_key: &str) -> bool {
        access_key == self.directory.root_key().as_str()
    }

    /// Records the use of a long-term access key. The root key that the server was started with is not tracked.
    pub(crate) fn note_use(&self, known: &Known, service: Service, region: &str) {
        let access_key = known.credential.access_key.as_str();
        if !known.is_temporary() && !self.is_root_key(access_key) {
            self.directory.note_use(access_key, service.name(), region);
        }
    }

    /// Returns the verifier of catalog tokens.
    pub async fn open_tokens(&self) -> Result<Tokens<'_>, LookUpError> {
        Tokens::open(&self.directory).await
    }

    /// Returns the issuer of catalog tokens, which have no more permissions than their parent.
    pub async fn create_tokens(&self) -> Result<Tokens<'_>> {
        Ok(Tokens::create(&self.directory).await?)
    }
}

impl Drop for Attempt<'_> {
    /// Records the use of the key also for a cancelled request, because its command may take effect.
    fn drop(&mut self) {
        if let Some((known, region)) = self.signer.get() {
            self.keys.note_use(known, Service::S3, region);
        }
    }
}

fn lookup_error(error: LookUpError, access_key: &str) -> Error {
    match error {
        LookUpError::UnknownKey => Error::new(ErrorCode::InvalidAccessKeyId).detail("AWSAccessKeyId", access_key),
        error => error.into(),
    }
}
