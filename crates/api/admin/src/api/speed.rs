//! Routes for speed tests.

use admin_wire::request;
use admin_wire::speed::{DiskSpeed, LinkSpeed, OwnNode};
use axum::Json;
use axum::extract::{Path, State};

use super::{AdminState, ApiResult};
use crate::refused::Refused;

/// Returns the number and the S3 address of this node.
#[utoipa::path(get, path = request::own_node::PATH, tag = "nodes", responses((status = 200, body = OwnNode)))]
pub(crate) async fn own_node(State(state): State<AdminState>) -> Json<OwnNode> {
    Json(OwnNode { node: state.cluster.node().0, s3_address: state.s3_address.to_string() })
}

/// Measures the throughput of a disk.
///
/// Writes up to 128 MiB and reads the data back, for up to one second each. No data remains on the disk.
#[utoipa::path(
    post,
    path = request::measure_disk::PATH,
    tag = "disks",
    params(("disk" = String, Path, description = "A unique prefix of the disk id")),
    responses((status = 200, body = DiskSpeed))
)]
pub(crate) async fn measure_disk(State(state): State<AdminState>, Path(disk): Path<String>) -> ApiResult<DiskSpeed> {
    let cluster::DiskSpeed { write, read } = state.cluster.measure_disk(&disk).await?;
    Ok(Json(DiskSpeed { write_bytes_per_second: write, read_bytes_per_second: read }))
}

/// Measures the link between two nodes by sending at full speed for one second.
#[utoipa::path(
    post,
    path = request::measure_link::PATH,
    tag = "nodes",
    params(
        ("node" = u64, Path, description = "The number of the sending node"),
        ("target" = u64, Path, description = "The number of the receiving node")
    ),
    responses((status = 200, body = LinkSpeed))
)]
pub(crate) async fn measure_link(
    State(state): State<AdminState>,
    Path((node, target)): Path<(u64, u64)>,
) -> ApiResult<LinkSpeed> {
    if node == target {
        return Err(Refused::invalid("a link test requires two different nodes"));
    }
    let cluster::LinkSpeed { rate, round_trip } = state.cluster.measure_link(node, target).await?;
    Ok(Json(LinkSpeed { bytes_per_second: rate, round_trip_milliseconds: round_trip.as_secs_f64() * 1e3 }))
}
