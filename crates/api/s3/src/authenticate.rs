//! Looks up the access key of a request, and verifies the request's signature with it.

use http::request::Parts;
use identity::delegation::TABLE_KEY_PREFIX;
use identity::{Found, LookUpError};
use s3_wire::uri::Query;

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
        let Some(claim) = self.authenticator.claim(head, query, &[Service::S3], target)? else {
            return Ok((auth::unsigned(head, query)?, None));
        };
        let Found { known, found_at } = match (claim.access_key(), claim.token()) {
            (key, Some(token)) if cfg!(feature = "tables") && target.is_some() && key.starts_with(TABLE_KEY_PREFIX) => {
                Box::pin(async { self.backend.open_tokens().await?.find_table_credential(key, token).await }).await?
            }
            (key, token) => self.find(key, token).await?,
        };
        let region = claim.region().to_owned();
        let authenticated = self.authenticator.verify(claim, head, query, known.clone())?;
        self.backend.note_use(&known, Service::S3, &region);
        Ok((authenticated, found_at))
    }

    /// Looks up the identity that owns an access key.
    ///
    /// # Errors
    ///
    /// `InvalidAccessKeyId`, `InvalidToken`, `ExpiredToken`.
    pub(crate) async fn find(&self, access_key: &str, token: Option<&str>) -> Result<Found> {
        self.backend.find(access_key, token).await.map_err(|error| match error {
            LookUpError::UnknownKey => Error::new(ErrorCode::InvalidAccessKeyId).detail("AWSAccessKeyId", access_key),
            error => error.into(),
        })
    }
}
