//! The route that converts small objects into bundles, and the report about small objects.

use admin_wire::bundles::{Bodies, Conversion, SmallObjects};
use axum::Json;
use axum::extract::{Query, State};
use store::{BundleReport, ConversionCursor, Packer, Unbundled};

use super::work::Continuation;
use super::{AdminState, ApiResult};

/// Begins bundling, and moves small objects that are stored in the metadata into bundles.
///
/// The response is sent after a few seconds. Repeat the request with its `next` until that is null. Bundling cannot be
/// turned off again. Snapshots are not converted.
#[utoipa::path(
    post,
    path = "/admin/v2/bundle",
    tag = "work",
    params(Continuation),
    responses((status = 200, body = Conversion))
)]
pub(crate) async fn convert(
    State(state): State<AdminState>,
    Query(query): Query<Continuation>,
) -> ApiResult<Conversion> {
    let done = state.maintenance.packer().convert(query.cursor(ConversionCursor::decode)?).await?;
    Ok(Json(Conversion { converted: bodies(done.converted), next: done.next.map(|next| hex::encode(next.encode())) }))
}

/// Returns the state of small objects, or `None` until bundling begins. `can_count` is false without a quorum.
pub(super) async fn small_objects(packer: &Packer, can_count: bool) -> Option<SmallObjects> {
    let BundleReport { is_bundling: true, waiting_bytes, packed_bytes, dead_bytes } = packer.report().await.ok()?
    else {
        return None;
    };
    let unbundled = if can_count { packer.unbundled().await.map(bodies) } else { None };
    Some(SmallObjects { packed_bytes, waiting_bytes, dead_bytes, unbundled })
}

fn bodies(Unbundled { objects, bytes }: Unbundled) -> Bodies {
    Bodies { objects, bytes }
}
