//! The master key and its rotation.

use admin_wire::master_key::{MasterKeyStatus, NewMasterKey};
use admin_wire::refusal::Code;
use admin_wire::request;
use axum::Json;
use axum::extract::State;
use http::StatusCode;
use keyring::MasterKeyError;

use super::{AdminState, ApiResult, Sent};
use crate::refused::Refused;

impl From<MasterKeyError> for Refused {
    fn from(error: MasterKeyError) -> Self {
        let conflict = |message| Self::new(StatusCode::CONFLICT, Code::Conflict, message);
        match error {
            MasterKeyError::Malformed => Self::invalid("the master key must be 32 bytes in Base64"),
            MasterKeyError::FormerKey => conflict("the store has already used this key: a rotation needs a new one"),
            MasterKeyError::Overtaken => conflict("this key was not added, because another rotation has added its key"),
            MasterKeyError::UpgradeUnfinished => Self::new(
                StatusCode::NOT_IMPLEMENTED,
                Code::UpgradeUnfinished,
                "the rotation needs feature level 8: upgrade all nodes, and run `stonecrop admin upgrade finish`",
            ),
            MasterKeyError::Unavailable { reason } => {
                Self::new(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable, reason)
            }
        }
    }
}

/// Lists the fingerprints of the master keys, and the key that each node uses.
#[utoipa::path(get, path = request::master_key_status::PATH, tag = "cluster", responses((status = 200, body = MasterKeyStatus)))]
pub(crate) async fn master_key_status(State(state): State<AdminState>) -> ApiResult<MasterKeyStatus> {
    Ok(Json(state.master_keys.status().await?))
}

/// Rotates the master key on all nodes, without a restart.
///
/// Save the key first. All nodes must be running. The request can be repeated. The rotation is finished when `active`
/// of each node in the response is the fingerprint of this key.
#[utoipa::path(
    put,
    path = request::rotate_master_key::PATH,
    tag = "cluster",
    request_body = NewMasterKey,
    responses((status = 200, body = MasterKeyStatus))
)]
pub(crate) async fn rotate_master_key(
    State(state): State<AdminState>,
    Sent(new): Sent<NewMasterKey>,
) -> ApiResult<MasterKeyStatus> {
    Ok(Json(state.master_keys.rotate(new).await?))
}
