//! The routes of a storage node, which has only health checks and metrics.

use std::sync::Arc;

use admin_wire::refusal::Code;
use axum::Router;
use axum::extract::RawQuery;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use axum::routing::get;
use cluster::Cluster;
use http::{StatusCode, Uri};
use s3_wire::health::{LIVE, MAINTENANCE, READ, READY, WRITE};

use crate::health::PREFIXES;
use crate::refused::Refused;

const NO_METADATA: &str = "this storage node cannot reach the metadata nodes\n";
const NO_CLIENTS: &str = "This is a storage node, which serves no clients. Send requests to a node with the role all or \
                          metadata.";

/// Returns the routes of both listeners of a storage node. It is ready while it reaches the metadata nodes. The checks
/// of the cluster fail, so that no load balancer selects it.
pub fn storage_routes(cluster: &Arc<Cluster>) -> Router {
    let cluster = cluster.clone();
    let ready = get(async move || match cluster.health().can_commit {
        true => (StatusCode::OK, ""),
        false => (StatusCode::SERVICE_UNAVAILABLE, NO_METADATA),
    });
    let of_cluster = get(async |RawQuery(query): RawQuery| {
        let is_maintenance = query.is_some_and(|query| query.split('&').any(|parameter| parameter == MAINTENANCE));
        let advice = if is_maintenance { " Run `stonecrop admin safe-to-stop` there." } else { "" };
        (StatusCode::SERVICE_UNAVAILABLE, format!("{NO_CLIENTS}{advice}\n"))
    });
    let routes = PREFIXES.into_iter().fold(Router::new(), |routes, prefix| {
        routes
            .route(&format!("{prefix}{LIVE}"), get(async || StatusCode::OK))
            .route(&format!("{prefix}{READY}"), ready.clone())
            .route(&format!("{prefix}{WRITE}"), of_cluster.clone())
            .route(&format!("{prefix}{READ}"), of_cluster.clone())
    });
    routes.fallback(async |uri: Uri| {
        if uri.path().starts_with("/admin/v") {
            return Refused::new(StatusCode::BAD_REQUEST, Code::InvalidRequest, NO_CLIENTS).into_response();
        }
        let body = format!("<Error><Code>InvalidRequest</Code><Message>{NO_CLIENTS}</Message></Error>\n");
        (StatusCode::BAD_REQUEST, [(CONTENT_TYPE, "application/xml")], body).into_response()
    })
}
