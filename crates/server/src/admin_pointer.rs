//! Answers the probe with which the command line finds the admin address (`cli::discovery`). Also tells S3 clients
//! that they have reached the admin address.

use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn, map_response};
use axum::response::{IntoResponse, Response};
use cli::discovery::{ADMIN_PORT_HEADER, CLUSTER_HEADER};
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, StatusCode, Uri};
use s3_wire::health::{LISTENER, LIVE, PREFIX};

use crate::config::Config;

const WRONG_PORT: &str = "This is the address of the console and the admin API. Send S3 requests to the S3 address, \
                          which has port 9000 by default.";
const NO_CONSOLE: &str = " The console is turned off by MINIO_BROWSER.";

/// Makes the health routes of the S3 listener report the cluster and the admin port.
pub(crate) fn of_s3(routes: Router, cluster_id: u128, admin_port: Option<u16>) -> Router {
    let port = admin_port.map_or(HeaderValue::from_static("off"), HeaderValue::from);
    with_header(of_admin(routes, cluster_id), ADMIN_PORT_HEADER, port)
}

/// Makes the health routes of the admin listener report the cluster. Half of the id suffices to tell clusters apart.
pub(crate) fn of_admin(routes: Router, cluster_id: u128) -> Router {
    with_header(routes, CLUSTER_HEADER, HeaderValue::from((cluster_id >> 64) as u64))
}

/// Explains the empty 404 responses of the admin listener. A signed request gets an S3 error with the status 400,
/// because clients take 404 for a missing object. The command line relies on 404 for unknown routes of the admin API.
pub(crate) fn explain_wrong_port(routes: Router, config: &Config) -> Router {
    async fn explain(remark: &'static str, request: Request, next: Next) -> Response {
        let is_admin = request.uri().path().starts_with("/admin/v");
        let is_signed = request.headers().get(AUTHORIZATION).is_some_and(|value| value.as_bytes().starts_with(b"AWS"))
            || request.uri().query().is_some_and(|query| query.contains("Signature="));
        let response = next.run(request).await;
        if is_admin || response.status() != StatusCode::NOT_FOUND || response.headers().contains_key(CONTENT_TYPE) {
            return response;
        }
        let status = if is_signed { StatusCode::BAD_REQUEST } else { StatusCode::NOT_FOUND };
        let body = format!("<Error><Code>InvalidRequest</Code><Message>{WRONG_PORT}{remark}</Message></Error>\n");
        (status, [(CONTENT_TYPE, "application/xml")], body).into_response()
    }
    let remark = if config.minio.disable_console { NO_CONSOLE } else { "" };
    routes.layer(from_fn(move |request: Request, next: Next| explain(remark, request, next)))
}

fn with_header(routes: Router, name: &'static str, value: HeaderValue) -> Router {
    routes.route_layer(map_response(move |uri: Uri, mut response: Response| {
        if uri.query() == Some(LISTENER) && uri.path().strip_prefix(PREFIX) == Some(LIVE) {
            response.headers_mut().insert(name, value.clone());
        }
        std::future::ready(response)
    }))
}
