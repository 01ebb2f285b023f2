//! Routes for the recent activity of the cluster and the certificates of this node.

use admin_wire::activity::{Activity, Certificates};
use admin_wire::request;
use axum::Json;
use axum::extract::State;

use super::{AdminState, ApiResult};
use crate::disk_report::heal_obstacle;
use crate::peers::PeerQuery;

/// Returns the requests, errors and latency of the last hour, and the estimated time until the cluster is full.
#[utoipa::path(get, path = request::activity::PATH, tag = "cluster", responses((status = 200, body = Activity)))]
pub(crate) async fn activity(State(state): State<AdminState>) -> ApiResult<Activity> {
    let (others, silent) = PeerQuery::Statistics.send(&state).await;
    let mut activity = state.history.activity(state.cluster.node().0, others, silent);
    // The forecast uses the present free space, which is unknown while a disk is missing.
    if let Some(growth) = activity.growth.as_mut().filter(|_| heal_obstacle(&state.cluster).is_none()) {
        growth.days_until_full = state.cluster.shard_capacity().await.available.checked_div(growth.bytes_per_day);
    }
    Ok(Json(activity))
}

/// Returns the TLS certificates that this node presents to clients.
#[utoipa::path(get, path = request::certificates::PATH, tag = "cluster", responses((status = 200, body = Certificates)))]
pub(crate) async fn certificates(State(state): State<AdminState>) -> ApiResult<Certificates> {
    Ok(Json(Certificates { certificates: (state.certificates)() }))
}
