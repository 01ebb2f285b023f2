//! Authenticates catalog requests by their bearer token.

use http::StatusCode;
use http::request::Parts;
use identity::LookUpError;
use identity::delegation::Delegator;
use s3::entrance::{Exchange, single};
use sha2::{Digest, Sha256};
use tables::{Error, Result};

use crate::IcebergApi;

/// Returns the credentials in the `Authorization` header, if it has the given scheme.
pub(super) fn authorization<'a>(head: &'a Parts, scheme: &str) -> Result<Option<&'a str>> {
    let parts = single(&head.headers, "authorization")?.and_then(|value| value.split_once(' '));
    Ok(parts.filter(|(own, _)| own.eq_ignore_ascii_case(scheme)).map(|(_, credentials)| credentials.trim()))
}

/// Looks up the caller of a bearer token of this cluster or of the OpenID Connect provider.
pub(super) async fn find_bearer(api: &IcebergApi, exchange: &Exchange<'_>, token: &str) -> Result<Delegator> {
    // Only a JSON Web Token has dots.
    if token.contains('.') {
        return find_web_user(api, exchange, token).await;
    }
    let tokens = exchange.keys.open_tokens().await.map_err(bad_bearer)?;
    let delegator = tokens.find_bearer(token).await.map_err(bad_bearer)?;
    exchange.note_use(&delegator.found.known);
    Ok(delegator)
}

async fn find_web_user(api: &IcebergApi, exchange: &Exchange<'_>, token: &str) -> Result<Delegator> {
    let (sessions, now) = (&api.web_sessions, api.env.clock.monotonic());
    let hash: [u8; 32] = Sha256::digest(token).into();
    let cached = sessions.lock().find(&hash, now);
    let session = match cached {
        Some(session) => session,
        None => {
            let session = exchange.session_of_bearer(token).await.map_err(bad_web_token)?;
            sessions.lock().insert(hash, now, session.clone());
            session
        }
    };
    let found = exchange.keys.look_up(&session.access_key, Some(&session.token)).await;
    let found = found.inspect_err(|_| sessions.lock().remove(&hash)).map_err(bad_bearer)?;
    Ok(Delegator { found, session_token: Some(session.token) })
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
