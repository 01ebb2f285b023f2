//! Routes for nodes, which are identified by number.

use admin_wire::cluster::Safety;
use admin_wire::disks::ChangedNode;
use admin_wire::query::LossConsent;
use admin_wire::request;
use axum::Json;
use axum::extract::{Path, Query, State};
use cluster::{Discarded, NodeCommand};

use super::disks::refuse_loss;
use super::{AdminState, ApiResult};

/// Drains the disks of a node, then removes the node permanently.
#[utoipa::path(
    delete,
    path = request::remove_node::PATH,
    tag = "nodes",
    params(("node" = u64, Path, description = "The node number"), LossConsent),
    responses((status = 200, body = ChangedNode))
)]
pub(crate) async fn remove_node(
    State(state): State<AdminState>,
    Path(node): Path<u64>,
    Query(consent): Query<LossConsent>,
) -> ApiResult<ChangedNode> {
    refuse_loss(&state, Discarded::Node(node), consent).await?;
    let changed = command(&state, node, NodeCommand::Remove).await?;
    if consent.accept_loss == Some(true) {
        state.cluster.accept_loss_of_node(node).await?;
    }
    Ok(changed)
}

/// Moves the data of a node to other disks. The node continues to serve requests.
#[utoipa::path(
    post,
    path = request::drain_node::PATH,
    tag = "nodes",
    params(("node" = u64, Path, description = "The node number")),
    responses((status = 200, body = ChangedNode))
)]
pub(crate) async fn drain_node(State(state): State<AdminState>, Path(node): Path<u64>) -> ApiResult<ChangedNode> {
    command(&state, node, NodeCommand::Drain).await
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
    command(&state, node, NodeCommand::Undrain).await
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

async fn command(state: &AdminState, node: u64, command: NodeCommand) -> ApiResult<ChangedNode> {
    state.cluster.command_node(node, command).await?;
    Ok(Json(ChangedNode { node }))
}
