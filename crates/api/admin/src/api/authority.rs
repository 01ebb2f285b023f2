//! Rotation of the certificate authority.

use admin_wire::authority::{CaRotation, NewCaRotation};
use admin_wire::request;
use axum::Json;
use axum::extract::State;
use cluster::SecretPolicy;

use super::{AdminState, ApiResult, Sent};

/// Returns the state of the rotation of the certificate authority.
#[utoipa::path(get, path = request::ca_rotation::PATH, tag = "cluster", responses((status = 200, body = CaRotation)))]
pub(crate) async fn ca_rotation(State(state): State<AdminState>) -> ApiResult<CaRotation> {
    state.cluster.consensus().read().await.map_err(cluster::Error::from)?;
    Ok(Json(encode(state.cluster.ca_rotation()?)))
}

/// Starts a rotation of the certificate authority.
///
/// The rotation continues in the background. If one is in progress and has created its key, another follows it. The
/// work has ended when `step` is null and `finished` exceeds the value in this response.
#[utoipa::path(
    post,
    path = request::rotate_ca::PATH,
    tag = "cluster",
    request_body = NewCaRotation,
    responses((status = 200, body = CaRotation))
)]
pub(crate) async fn rotate_ca(
    State(state): State<AdminState>,
    Sent(new): Sent<NewCaRotation>,
) -> ApiResult<CaRotation> {
    let policy = if new.keep_cluster_secret { SecretPolicy::Keep } else { SecretPolicy::Revoke };
    Ok(Json(encode(state.cluster.rotate_ca(policy).await?)))
}

/// Returns the warning about an unfinished rotation.
pub(super) fn warning(state: &AdminState) -> Option<String> {
    match state.cluster.ca_rotation() {
        Ok(rotation) => encode(rotation).warning(),
        Err(error) => Some(format!("the state of the certificate authority is unknown ({error})")),
    }
}

fn encode(rotation: cluster::CaRotation) -> CaRotation {
    CaRotation {
        finished: rotation.finished_count,
        step: rotation.step.map(str::to_owned),
        waiting_for: rotation.awaited,
        cluster_secret_revoked: rotation.is_secret_revoked,
    }
}
