//! What a speed test is made of.

use admin_wire::speed::{DiskSpeed, LinkSpeed, OwnNode};
use axum::Json;
use axum::extract::{Path, State};

use super::{AdminState, Answer};
use crate::refused::Refused;

/// Which node this is, and where it serves S3.
#[utoipa::path(get, path = "/admin/v2/node", tag = "nodes", responses((status = 200, body = OwnNode)))]
pub(crate) async fn own_node(State(state): State<AdminState>) -> Json<OwnNode> {
    Json(OwnNode { node: state.cluster.node().0, s3_address: state.s3_address.to_string() })
}

/// Writes up to 128 MiB to a disk and reads them, for up to a second each. Nothing stays on it.
#[utoipa::path(
    post,
    path = "/admin/v2/disks/{disk}/speedtest",
    tag = "disks",
    params(("disk" = String, Path, description = "First digits of its identity")),
    responses((status = 200, body = DiskSpeed))
)]
pub(crate) async fn measure_disk(State(state): State<AdminState>, Path(disk): Path<String>) -> Answer<DiskSpeed> {
    let cluster::DiskSpeed { write, read } = state.cluster.measure_disk(&disk).await?;
    Ok(Json(DiskSpeed { write_bytes_per_second: write, read_bytes_per_second: read }))
}

/// Has a node send to another for a second, as fast as it can.
#[utoipa::path(
    post,
    path = "/admin/v2/nodes/{node}/links/{target}/speedtest",
    tag = "nodes",
    params(
        ("node" = u64, Path, description = "Number of the node that sends"),
        ("target" = u64, Path, description = "Number of the node that receives")
    ),
    responses((status = 200, body = LinkSpeed))
)]
pub(crate) async fn measure_link(
    State(state): State<AdminState>,
    Path((node, target)): Path<(u64, u64)>,
) -> Answer<LinkSpeed> {
    if node == target {
        return Err(Refused::invalid("a link is between two different nodes"));
    }
    let cluster::LinkSpeed { rate, round_trip } = state.cluster.measure_link(node, target).await?;
    Ok(Json(LinkSpeed { bytes_per_second: rate, round_trip_milliseconds: round_trip.as_secs_f64() * 1e3 }))
}
