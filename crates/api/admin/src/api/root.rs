//! Root secret rotation.

use admin_wire::refusal::Code;
use admin_wire::request;
use admin_wire::root::{NewRootSecret, Rotation};
use axum::Json;
use axum::extract::State;
use http::StatusCode;
use iam::SecretKey;

use super::{AdminState, ApiResult, Sent};
use crate::refused::Refused;

/// Replaces the root secret on all nodes, without a restart, and ends all sessions.
///
/// All nodes must be running. The request can be repeated. Check `error` of each node in the response.
#[utoipa::path(
    put,
    path = request::rotate_root_secret::PATH,
    tag = "accounts",
    request_body = NewRootSecret,
    responses((status = 200, body = Rotation))
)]
pub(crate) async fn rotate_root_secret(
    State(state): State<AdminState>,
    Sent(new): Sent<NewRootSecret>,
) -> ApiResult<Rotation> {
    let secret = SecretKey::parse(&new.secret_key).map_err(|error| Refused::invalid(format!("the {error}")))?;
    let Some(verified) = state.directory.verified_root_secret(&new.proof, &secret) else {
        let message = "the request has no valid proof of the current root secret: sign it with that secret, because \
                       a session or another key of the root user cannot rotate it";
        return Err(Refused::denied(message));
    };
    if state.directory.is_former_root_secret(&secret).await? {
        return Err(Refused::invalid("an earlier rotation has replaced this root secret: use a new one".to_owned()));
    }
    // The sessions end first, so that none of them can obtain a token of the new secret.
    if new.end_sessions {
        state.directory.end_sessions().await?;
    }
    let unavailable = |message: String| {
        let message = if new.end_sessions { format!("all sessions have ended, but {message}") } else { message };
        Refused::new(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable, message)
    };
    let rotation = (state.rotate_root)(verified, secret).await.map_err(unavailable)?;
    Ok(Json(Rotation { sessions_ended: rotation.sessions_ended || new.end_sessions, ..rotation }))
}
