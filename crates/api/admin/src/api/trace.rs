//! Live tracing of client requests.

use std::sync::Arc;

use admin_wire::trace::Trace;
use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use futures_util::future::BoxFuture;
use serde::Deserialize;
use utoipa::IntoParams;

use super::{AdminState, ApiResult};
use crate::refused::Refused;

/// The cursor and filters of a trace request.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct TraceQuery {
    /// The value of `next` in the previous response. If it is omitted, the response contains only the starting cursor.
    pub after: Option<u64>,
    /// Return only requests that were rejected or have failed.
    #[serde(default)]
    pub errors: bool,
    /// Return only requests for this bucket.
    pub bucket: Option<String>,
    /// Return only requests that took at least this many milliseconds.
    #[serde(default)]
    pub slower: u64,
}

/// A callback that returns the completed client requests that match a trace query.
pub type TraceReader = Arc<dyn Fn(TraceQuery) -> BoxFuture<'static, Trace> + Send + Sync>;

/// Returns the requests that this node has served since the previous call.
///
/// Waits up to five seconds for the first request.
#[utoipa::path(
    get,
    path = "/admin/v2/trace",
    tag = "cluster",
    params(TraceQuery),
    responses((status = 200, body = Trace))
)]
pub(crate) async fn trace(
    State(state): State<AdminState>,
    query: Result<Query<TraceQuery>, QueryRejection>,
) -> ApiResult<Trace> {
    let Query(query) = query.map_err(|error| Refused::invalid(error.body_text()))?;
    Ok(Json((state.trace)(query).await))
}
