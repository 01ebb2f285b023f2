//! Looks up the access key of a request, and verifies the request's signature with it.

use http::request::Parts;
use identity::delegation::TABLE_KEY_PREFIX;
use identity::{Found, LookUpError};
use s3_wire::uri::Query;
use store::speculation::Speculation;

use crate::attempt::Attempt;
use crate::auth::{self, Authenticated, Service};
use crate::error::{Error, ErrorCode, Result};
use crate::frontend::Frontend;
use crate::target::Target;

impl Frontend {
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

    /// Like [`Frontend::authenticate`]. An `attempt` reads this node's state, and accepts any log index.
    pub(crate) async fn authenticate_in(
        &self,
        attempt: Option<&Attempt<'_>>,
        head: &Parts,
        query: &Query,
        target: Option<&Target>,
    ) -> Result<(Authenticated, Option<u64>)> {
        let any_index = attempt.map(|_| Speculation::ANY_INDEX);
        let Some(claim) = self.authenticator.claim(head, query, &[Service::S3], target)? else {
            return Ok((auth::unsigned(head, query)?, any_index));
        };
        let Found { known, found_at } = match (claim.access_key(), claim.token()) {
            (key, Some(token)) if cfg!(feature = "tables") && target.is_some() && key.starts_with(TABLE_KEY_PREFIX) => {
                if let Some(attempt) = attempt {
                    attempt.speculation.end_if_unused();
                }
                Box::pin(async { self.backend.open_tokens().await?.find_table_credential(key, token).await }).await?
            }
            (key, token) => match attempt {
                Some(attempt) => {
                    let found = self.backend.find_in(&attempt.speculation, key, token).await;
                    Found { found_at: any_index, ..found.map_err(|error| lookup_error(error, key))? }
                }
                None => self.find(key, token).await?,
            },
        };
        let region = claim.region().to_owned();
        let authenticated = self.authenticator.verify(claim, head, query, known.clone())?;
        match attempt {
            Some(attempt) => attempt.note_use(known, region),
            None => self.backend.note_use(&known, Service::S3, &region),
        }
        Ok((authenticated, found_at))
    }

    /// Looks up the identity that owns an access key.
    ///
    /// # Errors
    ///
    /// `InvalidAccessKeyId`, `InvalidToken`, `ExpiredToken`.
    pub(crate) async fn find(&self, access_key: &str, token: Option<&str>) -> Result<Found> {
        self.backend.find(access_key, token).await.map_err(|error| lookup_error(error, access_key))
    }
}

fn lookup_error(error: LookUpError, access_key: &str) -> Error {
    match error {
        LookUpError::UnknownKey => Error::new(ErrorCode::InvalidAccessKeyId).detail("AWSAccessKeyId", access_key),
        error => error.into(),
    }
}
