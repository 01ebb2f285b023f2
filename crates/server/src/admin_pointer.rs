//! Answers the probe with which the command line finds the admin address (`cli::discovery`).

use axum::Router;
use axum::middleware::map_response;
use axum::response::Response;
use cli::discovery::{ADMIN_PORT_HEADER, CLUSTER_HEADER, PROBE};
use http::{HeaderValue, Uri};

/// Makes the health routes of the S3 listener report the cluster and the admin port.
pub(crate) fn of_s3(routes: Router, cluster_id: u128, admin_port: Option<u16>) -> Router {
    let port = admin_port.map_or(HeaderValue::from_static("off"), HeaderValue::from);
    with_header(of_admin(routes, cluster_id), ADMIN_PORT_HEADER, port)
}

/// Makes the health routes of the admin listener report the cluster. Half of the id suffices to tell clusters apart.
pub(crate) fn of_admin(routes: Router, cluster_id: u128) -> Router {
    with_header(routes, CLUSTER_HEADER, HeaderValue::from((cluster_id >> 64) as u64))
}

fn with_header(routes: Router, name: &'static str, value: HeaderValue) -> Router {
    routes.route_layer(map_response(move |uri: Uri, mut response: Response| {
        if uri.path_and_query().is_some_and(|target| target == PROBE) {
            response.headers_mut().insert(name, value.clone());
        }
        std::future::ready(response)
    }))
}
