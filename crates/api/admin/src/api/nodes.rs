//! Routes for nodes, which are identified by number.

use admin_wire::cluster::Safety;
use admin_wire::disks::ChangedNode;
use admin_wire::query::{DrainConsent, LossConsent};
use admin_wire::request;
use axum::Json;
use axum::extract::{Path, Query, State};
use cluster::{Discarded, Drain, NodeCommand};

use super::disks::{drain, refuse_loss};
use super::{AdminState, ApiResult};

/// Drains the disks of a node, then removes the node permanently.
#[utoipa::path(
    delete,
    path = request::remove_node::PATH,
    tag = "nodes",
    params(("node" = u64, Path, description = "The node number"), LossConsent, DrainConsent),
    responses((status = 200, body = ChangedNode))
)]
pub(crate) async fn remove_node(
    State(state): State<AdminState>,
    Path(node): Path<u64>,
    Query(consent): Query<LossConsent>,
    Query(narrowing): Query<DrainConsent>,
) -> ApiResult<ChangedNode> {
    refuse_loss(&state, Discarded::Node(node), consent).await?;
    let new_code = drain(&state, Drain::Removal(node), narrowing).await?;
    if consent.accept_loss == Some(true) {
        state.cluster.accept_loss_of_node(node).await?;
    }
    Ok(Json(ChangedNode { node, new_code }))
}

/// Moves the data of a node to other disks. The node continues to serve requests.
#[utoipa::path(
    post,
    path = request::drain_node::PATH,
    tag = "nodes",
    params(("node" = u64, Path, description = "The node number"), DrainConsent),
    responses((status = 200, body = ChangedNode))
)]
pub(crate) async fn drain_node(
    State(state): State<AdminState>,
    Path(node): Path<u64>,
    Query(consent): Query<DrainConsent>,
) -> ApiResult<ChangedNode> {
    Ok(Json(ChangedNode { node, new_code: drain(&state, Drain::Node(node), consent).await? }))
}

/// Returns the disks of a node to normal use, and cancels a pending removal of the node.
#[utoipa::path(
    post,
    path = request::undrain_node::PATH,
    tag = "nodes",
    params(("node" = u64, Path, description = "The node number")),
    responses((status = 200, body = ChangedNode))
)]
pub(crate) async fn undrain_node(State(state): State<AdminState>, Path(node): Path<u64>) -> ApiResult<ChangedNode> {
    state.cluster.command_node(node, NodeCommand::Undrain).await?;
    Ok(Json(ChangedNode { node, new_code: None }))
}

/// Checks whether a node can be stopped now without affecting clients.
#[utoipa::path(
    get,
    path = request::safe_to_stop::PATH,
    tag = "nodes",
    params(("node" = u64, Path, description = "The node number")),
    responses((status = 200, body = Safety))
)]
pub(crate) async fn safe_to_stop(State(state): State<AdminState>, Path(node): Path<u64>) -> ApiResult<Safety> {
    let cluster::Safety { node, safe, mut reasons, .. } = state.maintenance.judge_stop(node).await?;
    reasons.extend(state.store.classes().node_loss_advice().filter(|_| !safe));
    Ok(Json(Safety { node, safe, reasons }))
}
