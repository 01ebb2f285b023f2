//! The metrics endpoints.

use std::sync::Arc;

use admission::Gate;
use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use env::Env;
use http::StatusCode;
use http::header::CONTENT_TYPE;

use super::observation::{Observation, Observer};
use super::reader::Readers;
use super::recorder::text_of;
use super::{Metrics, catalogue, gauges, keys, minio};
use crate::api::{AdminState, open_routes};
use crate::health_routes;
use crate::local::{Local, local_routes};

/// Who may read MinIO's metrics pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricsAccess {
    /// Remote clients need a token for bucket names, and for any page at the S3 address.
    Token,
    /// No client needs a token.
    Public,
}

impl MetricsAccess {
    fn protect(self, routes: Router<Arc<Pages>>, pages: &Arc<Pages>) -> Router<Arc<Pages>> {
        match self {
            Self::Token => routes.layer(from_fn_with_state(pages.clone(), guard)),
            Self::Public => routes,
        }
    }
}

/// The shared state of the metrics endpoints.
#[derive(Clone)]
struct Pages {
    metrics: Metrics,
    gate: Arc<Gate>,
    observer: Observer,
    readers: Readers,
}

impl Pages {
    fn new(env: Env, metrics: Metrics, state: AdminState, local: Option<Local>) -> Arc<Self> {
        let readers = Readers { directory: state.directory.clone(), local };
        Arc::new(Self { metrics, gate: state.gate.clone(), observer: Observer::new(env, state), readers })
    }
}

/// Returns the routes of the admin address that need no signature: `/metrics`, health checks and the OpenAPI document.
/// Bucket names and access key IDs are served only to local clients and to clients with a token.
pub fn admin_routes(env: Env, metrics: Metrics, state: AdminState, local: Local, access: MetricsAccess) -> Router {
    let health = health_routes(&state.cluster);
    let pages = Pages::new(env, metrics, state, Some(local.clone()));
    let names = Router::new().route("/metrics/buckets", get(buckets)).layer(from_fn_with_state(pages.clone(), guard));
    let names = names.merge(access.protect(minio_buckets(), &pages));
    let open = Router::new().route("/metrics", get(node)).merge(minio_open());
    health.merge(open.merge(names).with_state(pages)).merge(open_routes::<()>()).merge(local_routes(local))
}

/// Returns MinIO's metrics routes for the S3 address. `access` applies to all of them, because that address is public.
pub fn minio_routes(env: Env, metrics: Metrics, state: AdminState, access: MetricsAccess) -> Router {
    let pages = Pages::new(env, metrics, state, None);
    access.protect(minio_open().merge(minio_buckets()), &pages).with_state(pages)
}

fn minio_open() -> Router<Arc<Pages>> {
    let routes = Router::new().route("/minio/v2/metrics/cluster", get(minio_cluster));
    routes.route("/minio/v2/metrics/node", get(minio_node))
}

fn minio_buckets() -> Router<Arc<Pages>> {
    Router::new().route("/minio/v2/metrics/bucket", get(minio_bucket))
}

/// Rejects metrics requests that are not authorized to see bucket names.
async fn guard(State(pages): State<Arc<Pages>>, request: Request, next: Next) -> Response {
    #[expect(clippy::cast_precision_loss, reason = "exact up to 2^53")]
    let now = pages.observer.clock().now().0 as f64 / 1000.0;
    let (head, body) = request.into_parts();
    if pages.readers.may_see_names(&head.headers, &head.extensions, now).await {
        return next.run(Request::from_parts(head, body)).await;
    }
    let reason = "these metrics require a token: create one with `stonecrop admin metrics-token`, and configure \
                  Prometheus with `authorization: {credentials: TOKEN}`. The access key of the token needs the \
                  permission admin:Prometheus\n";
    (StatusCode::FORBIDDEN, reason).into_response()
}

async fn node(State(pages): State<Arc<Pages>>) -> Response {
    let seen = pages.observer.look().await;
    // The recorder of the process exports every counter, so these must not be set in the recorder of this page.
    metrics::counter!("stonecrop_metadata_slow_reads_total").absolute(seen.prefetch.slow_reads);
    metrics::counter!("stonecrop_metadata_prefetches_total").absolute(seen.prefetch.jobs);
    let now = text_of(catalogue::describe, || {
        gauges::set_all(&seen);
        keys::set_totals(&pages.gate.usage());
    });
    // Counters in the recorder are integers, so this fractional counter is recorded as a gauge.
    let now = now.replace("# TYPE process_cpu_seconds_total gauge", "# TYPE process_cpu_seconds_total counter");
    page(now + &pages.metrics.render())
}

async fn buckets(State(pages): State<Arc<Pages>>) -> Response {
    let seen = pages.observer.look().await;
    let now = text_of(catalogue::describe, || {
        if let Some(holdings) = &seen.holdings {
            gauges::set_buckets(holdings);
        }
        keys::set_named(&pages.gate.usage());
    });
    page(now + &pages.metrics.render_buckets())
}

async fn minio_cluster(State(pages): State<Arc<Pages>>) -> Response {
    minio_page(&pages, |seen, counted| {
        minio::set_cluster(seen);
        minio::set_node(seen, counted);
    })
    .await
}

async fn minio_node(State(pages): State<Arc<Pages>>) -> Response {
    minio_page(&pages, minio::set_node).await
}

async fn minio_bucket(State(pages): State<Arc<Pages>>) -> Response {
    let (seen, counted) = (pages.observer.look().await, pages.metrics.render_buckets());
    page(text_of(|| {}, || minio::set_buckets(&seen, &counted)))
}

async fn minio_page(pages: &Pages, set: impl FnOnce(&Observation, &str)) -> Response {
    let (seen, counted) = (pages.observer.look().await, pages.metrics.render());
    page(text_of(|| {}, || set(&seen, &counted)))
}

fn page(text: String) -> Response {
    ([(CONTENT_TYPE, "text/plain; version=0.0.4")], text).into_response()
}
