//! What this node has seen, and shows.

use admin_wire::activity::{Activity, Certificates};
use axum::Json;
use axum::extract::State;

use super::{AdminState, Answer};

/// Requests, errors and latency of this node in the last hour, and when the cluster will be full.
#[utoipa::path(get, path = "/admin/v2/activity", tag = "cluster", responses((status = 200, body = Activity)))]
pub(crate) async fn activity(State(state): State<AdminState>) -> Answer<Activity> {
    Ok(Json(state.history.activity(state.cluster.node().0)))
}

/// The certificates that this node shows its clients.
#[utoipa::path(get, path = "/admin/v2/certificates", tag = "cluster", responses((status = 200, body = Certificates)))]
pub(crate) async fn certificates(State(state): State<AdminState>) -> Answer<Certificates> {
    Ok(Json(Certificates { certificates: (state.certificates)() }))
}
