//! Health checks for load balancers and orchestrators.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use admin_wire::refusal::Code;
use axum::Router;
use axum::extract::{RawQuery, Request};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use cluster::{Cluster, HealthStatus};
use http::StatusCode;
use s3_wire::health::{LIVE, MAINTENANCE, MINIO_PREFIX, PREFIX, READ, READY, WRITE};
use tokio::sync::Semaphore;

use crate::refused::Refused;

const WAITING: &str = "the node is waiting for its disks: see its log";

pub(crate) const PREFIXES: [&str; 2] = [PREFIX, MINIO_PREFIX];

/// Returns the routes that report whether the process is alive and which requests it can serve. They need no signature,
/// because they reveal no names.
pub fn health_routes(cluster: &Arc<Cluster>) -> Router {
    let (mut routes, checks) = (Router::new(), Checks { cluster: cluster.clone(), turn: Arc::new(Semaphore::new(1)) });
    for prefix in PREFIXES {
        let ready = checks.ready_route();
        let read = checks.cluster_route(|status| status.tolerance.reads.is_some() && !status.has_unreadable);
        let write = checks.cluster_route(|status| status.tolerance.reads.and(status.tolerance.writes).is_some());
        routes = routes
            .route(&format!("{prefix}{LIVE}"), get(async || StatusCode::OK))
            .route(&format!("{prefix}{READY}"), ready)
            .route(&format!("{prefix}{WRITE}"), write)
            .route(&format!("{prefix}{READ}"), read);
    }
    routes
}

/// Returns the health routes of a process that cannot serve requests yet. Only `live` succeeds. The others tell
/// whether the node `is_waiting` for disks.
pub fn starting_routes(is_waiting: Arc<AtomicBool>) -> Router {
    let starting = get(async move || match is_waiting.load(Ordering::Relaxed) {
        true => (StatusCode::SERVICE_UNAVAILABLE, format!("{WAITING}\n")),
        false => (StatusCode::SERVICE_UNAVAILABLE, "the node is starting\n".to_owned()),
    });
    PREFIXES.into_iter().fold(Router::new(), |routes, prefix| {
        let routes = routes.route(&format!("{prefix}{LIVE}"), get(async || StatusCode::OK));
        let others = [READY, WRITE, READ];
        others.into_iter().fold(routes, |routes, path| routes.route(&format!("{prefix}{path}"), starting.clone()))
    })
}

/// Makes the `router` of a starting process refuse admin requests in their own format while it `is_waiting` for disks.
pub fn refuse_while_waiting(router: Router, is_waiting: Arc<AtomicBool>) -> Router {
    router.layer(from_fn(move |request: Request, next: Next| {
        let is_refused = is_waiting.load(Ordering::Relaxed) && request.uri().path().starts_with("/admin/v2/");
        async move {
            match is_refused {
                true => Refused::new(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable, WAITING).into_response(),
                false => next.run(request).await,
            }
        }
    }))
}

/// The state of the health routes.
#[derive(Clone)]
struct Checks {
    cluster: Arc<Cluster>,
    /// Anyone may request a maintenance check, which polls all nodes and can read all manifests. One runs at a time.
    turn: Arc<Semaphore>,
}

impl Checks {
    fn ready_route(&self) -> MethodRouter {
        let cluster = self.cluster.clone();
        get(async move || {
            let status = cluster.health_status();
            health_response(if status.is_ready() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }, status)
        })
    }

    fn cluster_route(&self, is_served: fn(&HealthStatus) -> bool) -> MethodRouter {
        let checks = self.clone();
        get(async move |RawQuery(query): RawQuery| checks.cluster(&query.unwrap_or_default(), is_served).await)
    }

    /// Reports whether `is_served` holds. With `maintenance=true`, it must also hold without this node.
    async fn cluster(&self, query: &str, is_served: fn(&HealthStatus) -> bool) -> Response {
        let now = self.cluster.health_status();
        if !is_served(&now) {
            return health_response(StatusCode::SERVICE_UNAVAILABLE, now);
        }
        if !query.split('&').any(|parameter| parameter == MAINTENANCE) {
            return health_response(StatusCode::OK, now);
        }
        let _turn = self.turn.acquire().await;
        match self.cluster.health_status_without(self.cluster.node()).await {
            Ok(without) if is_served(&without) => health_response(StatusCode::OK, without),
            Ok(without) => health_response(StatusCode::PRECONDITION_FAILED, without),
            Err(_) => (StatusCode::PRECONDITION_FAILED, "this node cannot read its metadata\n").into_response(),
        }
    }
}

/// Builds a health check response whose body describes the requests that cannot be served, if any.
fn health_response(status: StatusCode, health_status: HealthStatus) -> Response {
    let stall =
        health_status.is_stalled.then(|| "this node is stalled: it cannot read the current metadata".to_owned());
    let has_loss = health_status.has_unreadable && status != StatusCode::OK;
    let loss = has_loss.then(|| "some objects lack more shards than their parity".to_owned());
    let lines = health_status.shortfall.into_iter().chain(stall).chain(loss).map(|line| line + "\n");
    (status, lines.collect::<String>()).into_response()
}
