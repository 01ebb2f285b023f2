//! Authenticates catalog requests by their signature or their bearer token.

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use http::StatusCode;
use http::request::Parts;
use identity::LookUpError;
use identity::delegation::Delegator;
use s3_wire::uri::Query;
use sha2::{Digest, Sha256};
use tables::{Error, Result};

use super::BODY_SIZE_MAX;
use crate::auth::catalog::declared_payload;
use crate::auth::{Payload, Service, Signature};
use crate::body::{BufferedBodies, Received, RequestBody};
use crate::caller::{Caller, Proof};
use crate::error as s3;
use crate::frontend::Frontend;
use crate::header::single;

const SERVICES: [Service; 3] = [Service::S3Tables, Service::S3, Service::ExecuteApi];

/// The body of an authenticated request.
pub(super) enum Content {
    Pending(Box<RequestBody>),
    Read(Bytes),
}

impl Content {
    /// Returns the verified body. It occupies the share that `sender` has of `memory` until it is dropped.
    pub(super) async fn read(self, memory: &BufferedBodies, sender: &iam::Principal) -> Result<Bytes> {
        match self {
            Self::Pending(mut body) => {
                body.charge_to(sender);
                Ok(body.read_whole(memory, BODY_SIZE_MAX).await?.into_bytes())
            }
            Self::Read(bytes) => Ok(bytes),
        }
    }
}

/// Authenticates a request. Its body is read only if its access key exists and its signature declares no hash.
pub(super) async fn authenticate(
    frontend: &Frontend,
    (head, query): (&Parts, &Query),
    body: Body,
    received: Arc<Received>,
) -> Result<(Delegator, Content)> {
    let pending = |payload| frontend.body(body, payload, &head.headers, received).map(Box::new).map(Content::Pending);
    if let Some(token) = authorization(head, "Bearer")? {
        return Ok((find_bearer(frontend, token).await?, pending(Payload::Unsigned)?));
    }
    let anonymous = || Error::Unauthenticated("the request has neither a bearer token nor a signature".to_owned());
    let claim = frontend.authenticator.claim(head, query, &SERVICES, None).map_err(refused)?.ok_or_else(anonymous)?;
    let found = frontend.find(claim.access_key(), claim.token()).await.map_err(refused)?;
    let (hash, content) = match declared_payload(head)? {
        Some((hash, payload)) => (hash, pending(payload)?),
        None => {
            let bytes =
                pending(Payload::Unsigned)?.read(&frontend.iceberg.unverified_bodies, &found.known.principal).await?;
            let is_small = bytes.len() <= 64 * 1024;
            let hashed = move || (hex::encode(Sha256::digest(&bytes)), Content::Read(bytes));
            if is_small { hashed() } else { frontend.env.blocking(hashed).await }
        }
    };
    frontend.authenticator.verify_catalog(&claim, (head, query), &hash, &found.known.credential).map_err(refused)?;
    frontend.backend.note_use(&found.known, Service::S3Tables, claim.region());
    Ok((Delegator { found, session_token: claim.token().map(str::to_owned) }, content))
}

/// Returns the credentials in the `Authorization` header, if it has the given scheme.
pub(super) fn authorization<'a>(head: &'a Parts, scheme: &str) -> Result<Option<&'a str>> {
    let parts = single(&head.headers, "authorization")?.and_then(|value| value.split_once(' '));
    Ok(parts.filter(|(own, _)| own.eq_ignore_ascii_case(scheme)).map(|(_, credentials)| credentials.trim()))
}

/// Returns the caller for policies, limits and logs.
pub(super) fn caller(delegator: &Delegator) -> Caller {
    Caller::of(Some(&Signature { known: delegator.found.known.clone(), presigned: false, proof: Proof::Header }))
}

/// Looks up the caller of a bearer token of this cluster or of the OpenID Connect provider.
pub(super) async fn find_bearer(frontend: &Frontend, token: &str) -> Result<Delegator> {
    // Only a JSON Web Token has dots.
    if token.contains('.') {
        return find_web_user(frontend, token).await;
    }
    let tokens = frontend.backend.open_tokens().await.map_err(bad_bearer)?;
    let delegator = tokens.find_bearer(token).await.map_err(bad_bearer)?;
    frontend.backend.note_use(&delegator.found.known, Service::S3Tables, &frontend.config.region);
    Ok(delegator)
}

async fn find_web_user(frontend: &Frontend, token: &str) -> Result<Delegator> {
    let (sessions, now) = (&frontend.iceberg.web_sessions, frontend.env.clock.monotonic());
    let hash: [u8; 32] = Sha256::digest(token).into();
    let cached = sessions.lock().find(&hash, now);
    let session = match cached {
        Some(session) => session,
        None => {
            let session = frontend.iam_api.session_of_bearer(token).await.map_err(bad_web_token)?;
            sessions.lock().insert(hash, now, session.clone());
            session
        }
    };
    let found = frontend.backend.find(&session.access_key, Some(&session.token)).await;
    let found = found.inspect_err(|_| sessions.lock().remove(&hash)).map_err(bad_bearer)?;
    Ok(Delegator { found, session_token: Some(session.token) })
}

/// Converts a failed authentication.
pub(super) fn refused(error: s3::Error) -> Error {
    if error.code().status().is_server_error() {
        error.into()
    } else {
        Error::Unauthenticated(error.message().to_owned())
    }
}

fn bad_bearer(error: LookUpError) -> Error {
    match error {
        LookUpError::Failed(error) => s3::Error::from(error).into(),
        LookUpError::Expired => Error::Unauthenticated("the bearer token has expired".to_owned()),
        LookUpError::BadToken | LookUpError::UnknownKey => {
            Error::Unauthenticated("the bearer token is not valid".to_owned())
        }
    }
}

fn bad_web_token(error: iam_api::CallError) -> Error {
    let message = error.message().to_owned();
    match error.status() {
        status if status.is_server_error() || error.code() == "IDPCommunicationError" => Error::Unavailable(message),
        StatusCode::FORBIDDEN => Error::Forbidden(message),
        _ => Error::Unauthenticated(message),
    }
}
