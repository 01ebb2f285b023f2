//! Routes for the recent activity of the cluster and the certificates of this node.

use admin_wire::activity::{Activity, Certificates};
use axum::Json;
use axum::extract::State;

use super::{AdminState, ApiResult};
use crate::peers::PeerQuery;

/// Returns the requests, errors and latency of the last hour, and the estimated time until the cluster is full.
#[utoipa::path(get, path = "/admin/v2/activity", tag = "cluster", responses((status = 200, body = Activity)))]
pub(crate) async fn activity(State(state): State<AdminState>) -> ApiResult<Activity> {
    let (others, silent) = PeerQuery::Statistics.send(&state).await;
    Ok(Json(state.history.activity(state.cluster.node().0, others, silent)))
}

/// Returns the TLS certificates that this node presents to clients.
#[utoipa::path(get, path = "/admin/v2/certificates", tag = "cluster", responses((status = 200, body = Certificates)))]
pub(crate) async fn certificates(State(state): State<AdminState>) -> ApiResult<Certificates> {
    Ok(Json(Certificates { certificates: (state.certificates)() }))
}
