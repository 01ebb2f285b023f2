//! The metrics endpoints.

use std::sync::Arc;

use admission::Gate;
use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use cluster::Cluster;
use env::{Env, ProcessUsage};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use iam::Guarded;
use store::Maintenance;

use super::observation::{DiskSpace, Observation, Observer};
use super::reader::Readers;
use super::recorder::text_of;
use super::{Metrics, catalogue, gauges, keys, minio};
use crate::api::{AdminState, open_routes};
use crate::health_routes;
use crate::local::{Local, local_routes};

/// The permitted readers of a metrics page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricsAccess {
    /// Clients need a token for bucket names, and for any page at the S3 address.
    Token,
    /// No client needs a token.
    Public,
}

/// The state of the metrics routers.
struct Endpoint {
    readers: Readers,
    pages: Guarded<Arc<Pages>>,
}

/// The sources of the metrics pages.
struct Pages {
    metrics: Metrics,
    gate: Arc<Gate>,
    observer: Observer,
}

impl Endpoint {
    fn new(env: Env, metrics: Metrics, state: AdminState) -> Arc<Self> {
        let readers = Readers::new(env.clone(), state.directory.clone());
        let pages = Pages { metrics, gate: state.gate.clone(), observer: Observer::new(env, state) };
        Arc::new(Self { readers, pages: Guarded::new(Arc::new(pages)) })
    }
}

/// Returns the routes of the admin address that need no signature: `/metrics`, health checks and the OpenAPI document.
/// Bucket names and access key IDs are served only to clients with a token.
pub fn admin_routes(env: Env, metrics: Metrics, state: AdminState, local: Local, access: MetricsAccess) -> Router {
    let health = health_routes(&state.cluster);
    let pages = minio_totals(MetricsAccess::Public)
        .merge(minio_buckets(access))
        .route("/metrics", guard(MetricsAccess::Public, node))
        .route("/metrics/buckets", guard(MetricsAccess::Token, buckets))
        .with_state(Endpoint::new(env, metrics, state));
    health.merge(pages).merge(open_routes::<()>()).merge(local_routes(local))
}

/// Returns MinIO's metrics routes for the S3 address. `access` applies to all of them, because that address is public.
pub fn minio_routes(env: Env, metrics: Metrics, state: AdminState, access: MetricsAccess) -> Router {
    minio_totals(access).merge(minio_buckets(access)).with_state(Endpoint::new(env, metrics, state))
}

/// Returns the metrics for the admin address of the storage node at `address`. They describe only that node.
pub fn storage_metrics(
    env: Env,
    metrics: Metrics,
    cluster: Arc<Cluster>,
    maintenance: Maintenance,
    address: String,
) -> Router {
    let minio_page = {
        let (env, metrics, cluster) = (env.clone(), metrics.clone(), cluster.clone());
        async move || {
            let (disks, process) = (DiskSpace::of_node(&cluster).await, env.blocking(ProcessUsage::read).await);
            let (node, counted) = ((cluster.node().0, address.as_str()), metrics.render());
            page(text_of(|| {}, || minio::set_machine(node, &cluster.health(), &disks, process.as_ref(), &counted)))
        }
    };
    let own_page = async move || {
        let (disks, process) = (DiskSpace::of_node(&cluster).await, env.blocking(ProcessUsage::read).await);
        node_page(&metrics, || {
            gauges::set_node(cluster.role(), cluster.health().can_commit, &maintenance.status());
            gauges::set_disks(&disks);
            gauges::set_process(process.as_ref());
            gauges::set_jobs(&cluster.jobs().statuses());
        })
    };
    Router::new().route("/metrics", get(own_page)).route("/minio/v2/metrics/node", get(minio_page))
}

fn minio_totals(access: MetricsAccess) -> Router<Arc<Endpoint>> {
    let routes = Router::new().route("/minio/v2/metrics/cluster", guard(access, minio_cluster));
    routes.route("/minio/v2/metrics/node", guard(access, minio_node))
}

fn minio_buckets(access: MetricsAccess) -> Router<Arc<Endpoint>> {
    Router::new().route("/minio/v2/metrics/bucket", guard(access, minio_bucket))
}

/// Returns a route that runs `render` only for the clients that `access` admits.
fn guard<F>(access: MetricsAccess, render: fn(Arc<Pages>) -> F) -> MethodRouter<Arc<Endpoint>>
where
    F: Future<Output = Response> + Send + 'static,
{
    get(move |State(endpoint): State<Arc<Endpoint>>, head: Parts| async move {
        let Some(permit) = endpoint.readers.permit(access, &head).await else { return refusal() };
        render(endpoint.pages.open(&permit).clone()).await
    })
}

fn refusal() -> Response {
    let reason = "these metrics require a token: create one with `stonecrop admin metrics-token`, and configure \
                  Prometheus with `authorization: {credentials: TOKEN}`. The access key of the token needs the \
                  permission admin:Prometheus\n";
    (StatusCode::FORBIDDEN, reason).into_response()
}

async fn node(pages: Arc<Pages>) -> Response {
    let seen = pages.observer.look().await;
    // The recorder of the process exports every counter, so these must not be set in the recorder of this page.
    metrics::counter!("stonecrop_metadata_slow_reads_total").absolute(seen.prefetch.slow_reads);
    metrics::counter!("stonecrop_metadata_prefetches_total").absolute(seen.prefetch.jobs);
    node_page(&pages.metrics, || {
        gauges::set_all(&seen);
        keys::set_totals(&pages.gate.usage());
    })
}

/// Returns the gauges that `set` sets, followed by the recorded `metrics`.
fn node_page(metrics: &Metrics, set: impl FnOnce()) -> Response {
    let now = text_of(catalogue::describe, set);
    // Counters in the recorder are integers, so this fractional counter is recorded as a gauge.
    let now = now.replace("# TYPE process_cpu_seconds_total gauge", "# TYPE process_cpu_seconds_total counter");
    page(now + &metrics.render())
}

async fn buckets(pages: Arc<Pages>) -> Response {
    let seen = pages.observer.look().await;
    let now = text_of(catalogue::describe, || {
        if let Some(holdings) = &seen.holdings {
            gauges::set_buckets(holdings);
        }
        keys::set_named(&pages.gate.usage());
    });
    page(now + &pages.metrics.render_buckets())
}

async fn minio_cluster(pages: Arc<Pages>) -> Response {
    minio_page(&pages, |seen, counted| {
        minio::set_cluster(seen);
        minio::set_node(seen, counted);
    })
    .await
}

async fn minio_node(pages: Arc<Pages>) -> Response {
    minio_page(&pages, minio::set_node).await
}

async fn minio_bucket(pages: Arc<Pages>) -> Response {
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
