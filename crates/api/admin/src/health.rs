//! Health checks for load balancers and orchestrators.

use axum::Router;
use axum::extract::RawQuery;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use cluster::HealthStatus;
use http::StatusCode;
use store::Store;

/// The path prefixes of the health checks. `/-/health/…` cannot collide with a bucket, whose name is at least three
/// characters long. `/minio/health/…` serves load balancers that were configured for MinIO. It hides the keys below
/// `health/` in a bucket named `minio`.
const PREFIXES: [&str; 2] = ["/-/health", "/minio/health"];

/// Returns the routes that report whether the process is alive and which requests it can serve. They need no signature,
/// because they reveal no names.
///
/// | path | returns 200 if |
/// |---|---|
/// | `live` | the process is running |
/// | `ready` | the node is ready for clients |
/// | `cluster` | objects can be written |
/// | `cluster/read` | all objects can be read |
///
/// With `?maintenance=true`, the last two return 412 unless their condition also holds without this node.
pub fn health_routes(store: &Store) -> Router {
    let mut routes = Router::new();
    for prefix in PREFIXES {
        let ready = health_route(store, |health_status| health_status.is_ready());
        let read = cluster_route(store, |health_status| health_status.tolerance.reads.is_some());
        let write = cluster_route(store, |status| status.tolerance.reads.and(status.tolerance.writes).is_some());
        routes = routes
            .route(&format!("{prefix}/live"), get(async || StatusCode::OK))
            .route(&format!("{prefix}/ready"), ready)
            .route(&format!("{prefix}/cluster"), write)
            .route(&format!("{prefix}/cluster/read"), read);
    }
    routes
}

/// Returns the health routes of a process that cannot serve requests yet. Only `live` succeeds.
pub fn starting_routes() -> Router {
    let starting = async || (StatusCode::SERVICE_UNAVAILABLE, "the node is starting\n");
    PREFIXES.into_iter().fold(Router::new(), |routes, prefix| {
        let routes = routes.route(&format!("{prefix}/live"), get(async || StatusCode::OK));
        let others = ["ready", "cluster", "cluster/read"];
        others.into_iter().fold(routes, |routes, path| routes.route(&format!("{prefix}/{path}"), get(starting)))
    })
}

fn health_route(store: &Store, is_served: fn(&HealthStatus) -> bool) -> MethodRouter {
    let store = store.clone();
    get(async move || {
        let health_status = store.health_status();
        health_response(
            if is_served(&health_status) { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE },
            health_status,
        )
    })
}

fn cluster_route(store: &Store, is_served: fn(&HealthStatus) -> bool) -> MethodRouter {
    let store = store.clone();
    get(async move |RawQuery(query): RawQuery| cluster(&store, query.as_deref().unwrap_or_default(), is_served))
}

/// Reports whether `is_served` holds. With `maintenance=true`, it must also hold without this node.
fn cluster(store: &Store, query: &str, is_served: fn(&HealthStatus) -> bool) -> Response {
    let now = store.health_status();
    if !is_served(&now) {
        return health_response(StatusCode::SERVICE_UNAVAILABLE, now);
    }
    if !query.split('&').any(|parameter| parameter == "maintenance=true") {
        return health_response(StatusCode::OK, now);
    }
    let without = store.health_status_without_this_node();
    health_response(if is_served(&without) { StatusCode::OK } else { StatusCode::PRECONDITION_FAILED }, without)
}

/// Builds a health check response whose body describes the requests that cannot be served, if any.
fn health_response(status: StatusCode, health_status: HealthStatus) -> Response {
    let stall =
        health_status.is_stalled.then(|| "this node is stalled: it cannot read the current metadata".to_owned());
    let lines = health_status.shortfall.into_iter().chain(stall).map(|line| line + "\n");
    (status, lines.collect::<String>()).into_response()
}
