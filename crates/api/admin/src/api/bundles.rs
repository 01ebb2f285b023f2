//! The route that converts small objects into bundles, and the report about small objects.

use admin_wire::bundles::{Bodies, Conversion, SmallObjects};
use admin_wire::query::Continuation;
use admin_wire::refusal::Code;
use admin_wire::request;
use axum::Json;
use axum::extract::{Query, State};
use http::StatusCode;
use store::{BundleReport, ConversionCursor, Packer, Unbundled};

use super::work::cursor;
use super::{AdminState, ApiResult};
use crate::refused::Refused;

/// Begins bundling, and moves small objects that are stored in the metadata into bundles.
///
/// The response is sent after a few seconds. Repeat the request with its `next` until that is null. Bundling cannot be
/// turned off again. Snapshots are not converted.
#[utoipa::path(
    post,
    path = request::convert::PATH,
    tag = "work",
    params(Continuation),
    responses((status = 200, body = Conversion))
)]
pub(crate) async fn convert(
    State(state): State<AdminState>,
    Query(query): Query<Continuation>,
) -> ApiResult<Conversion> {
    let done = state.maintenance.packer().convert(cursor(query, ConversionCursor::decode)?).await.map_err(explain)?;
    Ok(Json(Conversion { converted: bodies(done.converted), next: done.next.map(|next| hex::encode(next.encode())) }))
}

/// Describes why a conversion has stopped. The store's own messages are about the objects of clients.
fn explain(error: store::Error) -> Refused {
    let (cause, remedy) = match error {
        store::Error::DiskFull => ("no space is left for bundles", "Add disks or delete objects"),
        store::Error::TooFewDisks { .. } => ("a bundle needs all disks of its stripe", "Wait until they are available"),
        error => return error.into(),
    };
    let message = format!("the conversion has stopped, and has lost nothing. {remedy}, and repeat it: {cause}");
    Refused::new(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable, message)
}

/// Returns the state of small objects, or `None` if there is nothing to report. `can_count` is false without a quorum.
pub(super) async fn small_objects(packer: &Packer, can_count: bool) -> Option<SmallObjects> {
    let BundleReport { is_bundling, waiting_bytes, packed_bytes, dead_bytes } = packer.report().await.ok()?;
    let is_counted = can_count && (is_bundling || packer.can_bundle());
    let unbundled = if is_counted { packer.unbundled().await.map(bodies) } else { None };
    let report = SmallObjects { bundling: is_bundling, packed_bytes, waiting_bytes, dead_bytes, unbundled };
    (is_bundling || unbundled.is_some_and(|unbundled| 0 < unbundled.objects)).then_some(report)
}

fn bodies(Unbundled { objects, bytes }: Unbundled) -> Bodies {
    Bodies { objects, bytes }
}
