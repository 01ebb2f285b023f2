//! Requests of clients, while they come.

use std::sync::Arc;

use admin_wire::trace::Trace;
use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use futures_util::future::BoxFuture;
use serde::Deserialize;
use utoipa::IntoParams;

use super::{AdminState, Answer};
use crate::refused::Refused;

/// Which requests are wanted.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct TraceQuestion {
    /// `next` of the answer before. Without it nothing is told but where to begin.
    pub after: Option<u64>,
    /// Only those that were refused or have failed.
    #[serde(default)]
    pub errors: bool,
    /// Only those for this bucket.
    pub bucket: Option<String>,
    /// Only those that took at least so many milliseconds.
    #[serde(default)]
    pub slower: u64,
}

/// Tells which requests there were.
pub type TraceReader = Arc<dyn Fn(TraceQuestion) -> BoxFuture<'static, Trace> + Send + Sync>;

/// The requests that this node has answered since the question before. Waits up to five seconds for the first one.
#[utoipa::path(
    get,
    path = "/admin/v2/trace",
    tag = "cluster",
    params(TraceQuestion),
    responses((status = 200, body = Trace))
)]
pub(crate) async fn trace(
    State(state): State<AdminState>,
    question: Result<Query<TraceQuestion>, QueryRejection>,
) -> Answer<Trace> {
    let Query(question) = question.map_err(|error| Refused::invalid(error.body_text()))?;
    Ok(Json((state.trace)(question).await))
}
