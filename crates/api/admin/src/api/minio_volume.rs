//! The deletion of MinIO's files from a converted volume.

use admin_wire::minio_volume::{FreeStatus, FreeVolume};
use admin_wire::refusal::Code;
use admin_wire::request;
use axum::Json;
use axum::extract::State;
use http::StatusCode;

use super::{AdminState, ApiResult, Sent};
use crate::refused::Refused;

/// The operations on a converted MinIO volume, which the server implements.
pub trait MinioVolumeAdmin: Send + Sync {
    /// Returns the state of MinIO's files.
    fn status(&self) -> FreeStatus;

    /// Starts an attempt to delete them, unless one is running.
    fn free(&self, request: FreeVolume);
}

fn volume(state: &AdminState) -> Result<&dyn MinioVolumeAdmin, Refused> {
    let refusal = || Refused::new(StatusCode::CONFLICT, Code::Conflict, "this node was not started on a MinIO volume");
    state.minio_volume.as_deref().ok_or_else(refusal)
}

/// Reports the progress of the deletion of MinIO's files on this node.
#[utoipa::path(get, path = request::minio_volume_status::PATH, tag = "cluster", responses((status = 200, body = FreeStatus)))]
pub(crate) async fn minio_volume_status(State(state): State<AdminState>) -> ApiResult<FreeStatus> {
    Ok(Json(volume(&state)?.status()))
}

/// Verifies the store, and then permanently deletes MinIO's files from this node's drives.
///
/// The work continues in the background. Poll `GET /admin/v2/minio-volume` until `step` is `null`. Then `is_freed` is
/// true, or the request must be repeated.
#[utoipa::path(
    post,
    path = request::free_minio_volume::PATH,
    tag = "cluster",
    request_body = FreeVolume,
    responses((status = 200, body = FreeStatus))
)]
pub(crate) async fn free_minio_volume(
    State(state): State<AdminState>,
    Sent(request): Sent<FreeVolume>,
) -> ApiResult<FreeStatus> {
    let volume = volume(&state)?;
    volume.free(request);
    Ok(Json(volume.status()))
}
