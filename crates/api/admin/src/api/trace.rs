//! Live tracing of client requests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use admin_wire::query::ClusterTraceQuery;
use admin_wire::query::TraceQuery;
use admin_wire::request;
use admin_wire::trace::{ClusterTrace, Trace};
use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use futures_util::future::BoxFuture;

use super::{AdminState, ApiResult};
use crate::peers::PeerQuery;
use crate::refused::Refused;

/// The time for which a trace of the cluster waits for the first request, and its polling interval.
const TIMEOUT: Duration = Duration::from_secs(5);
const PERIOD: Duration = Duration::from_millis(250);

/// Whether a read of the trace waits if no request matches.
#[derive(Clone, Copy, Debug)]
pub enum TraceWait {
    /// The read waits a few seconds for the first request.
    FirstRequest,
    /// The read returns at once.
    Never,
}

/// A callback that returns the completed client requests that match a trace query.
pub type TraceReader = Arc<dyn Fn(TraceQuery, TraceWait) -> BoxFuture<'static, Trace> + Send + Sync>;

/// Returns the requests that this node has served since the previous call.
///
/// Waits up to five seconds for the first request.
#[utoipa::path(
    get,
    path = request::trace::PATH,
    tag = "cluster",
    params(TraceQuery),
    responses((status = 200, body = Trace))
)]
pub(crate) async fn trace(
    State(state): State<AdminState>,
    query: Result<Query<TraceQuery>, QueryRejection>,
) -> ApiResult<Trace> {
    let Query(query) = query.map_err(|error| Refused::invalid(error.body_text()))?;
    Ok(Json((state.trace)(query, TraceWait::FirstRequest).await))
}

/// Returns the requests that all nodes have served since the previous call.
///
/// Waits up to five seconds for the first request.
#[utoipa::path(
    get,
    path = request::cluster_trace::PATH,
    tag = "cluster",
    params(ClusterTraceQuery),
    responses((status = 200, body = ClusterTrace))
)]
pub(crate) async fn cluster_trace(
    State(state): State<AdminState>,
    query: Result<Query<ClusterTraceQuery>, QueryRejection>,
) -> ApiResult<ClusterTrace> {
    let Query(ClusterTraceQuery { after, errors, bucket, slower }) =
        query.map_err(|error| Refused::invalid(error.body_text()))?;
    let mut positions = after.as_deref().map(decode_cursor).transpose()?.unwrap_or_default();
    let (node, clock) = (state.cluster.node().0, state.cluster.clock());
    let (filter, deadline) = (TraceQuery { after: None, errors, bucket, slower }, clock.monotonic() + TIMEOUT);
    loop {
        let query = PeerQuery::Trace { positions: positions.clone(), filter: filter.clone() };
        let (mut traces, silent) = query.send::<Trace>(&state).await;
        let own = TraceQuery { after: positions.get(&node).copied(), ..filter.clone() };
        traces.insert(node, (state.trace)(own, TraceWait::Never).await);
        // A node that did not respond keeps its position, so that its requests are reported when it returns.
        positions.extend(traces.values().map(|trace| (trace.node, trace.next)));
        let has_news = traces.values().any(|trace| !trace.requests.is_empty() || 0 < trace.missed);
        if has_news || after.is_none() || deadline <= clock.monotonic() {
            let nodes = traces.into_values().collect();
            return Ok(Json(ClusterTrace { next: encode_cursor(&positions), nodes, silent }));
        }
        clock.sleep(PERIOD).await;
    }
}

/// Encodes the trace position of each node, as in `1-40.2-7`.
fn encode_cursor(positions: &BTreeMap<u64, u64>) -> String {
    positions.iter().map(|(node, position)| format!("{node}-{position}")).collect::<Vec<_>>().join(".")
}

fn decode_cursor(cursor: &str) -> Result<BTreeMap<u64, u64>, Refused> {
    let entry = |entry: &str| {
        let (node, position) = entry.split_once('-')?;
        Some((node.parse().ok()?, position.parse().ok()?))
    };
    let positions: Option<_> = cursor.split('.').map(entry).collect();
    positions.ok_or_else(|| Refused::invalid("`after` must be the value of `next` from a previous response"))
}
