//! The master key and its rotation.

use admin_wire::master_key::{MasterKeyStatus, NewMasterKey};
use admin_wire::refusal::Code;
use admin_wire::request;
use axum::Json;
use axum::extract::State;
use futures_util::future::BoxFuture;
use http::StatusCode;

use super::{AdminState, ApiResult, Sent};
use crate::refused::Refused;

/// The operations on the master key, which the server implements.
pub trait MasterKeyAdmin: Send + Sync {
    /// Returns the keys, and their use on each node.
    fn status(&self) -> BoxFuture<'_, Result<MasterKeyStatus, MasterKeyError>>;

    /// Begins or resumes the rotation to `new`. Cancel safe.
    fn rotate(&self, new: NewMasterKey) -> BoxFuture<'_, Result<MasterKeyStatus, MasterKeyError>>;
}

/// Why an operation on the master key has failed.
#[derive(Debug)]
pub enum MasterKeyError {
    /// The key is malformed.
    Malformed,
    /// The store has had this key before. Send another.
    FormerKey,
    /// A concurrent rotation has won.
    Overtaken,
    /// The cluster's feature level is too low.
    UpgradeUnfinished,
    /// A node, a disk or the metadata is unavailable. Repeat the request later.
    Unavailable {
        /// The description of the failure.
        reason: String,
    },
}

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
