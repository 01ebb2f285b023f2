//! Recognizes and authenticates the requests of MinIO's admin protocol. `minio-admin` handles them.

use axum::body::Body;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST, USER_AGENT};
use http::request::Parts;
use http::{HeaderName, StatusCode};
use minio_admin::{Reply, Request, Result, Route};
use s3_wire::uri::Query;
use serde_json::json;

use crate::authenticate::{Authenticated, Caller, Proof};
use crate::authorize::{AdminContext, admit};
use crate::dispatch::Frontend;
use crate::error::{Error, ErrorCode};
use crate::listen::Remote;
use crate::protocol::{Response, Target, response};
use crate::respond::AccessLog;

/// The bucket whose objects have the same paths as the routes.
const BUCKET: &str = "minio";

/// The maximum size of a request body, in bytes, as in MinIO.
const BODY_SIZE_MAX: usize = 256 * 1024;

/// Query parameters of admin routes that no S3 operation has.
const PARAMETERS: [&str; 7] = ["accessKey", "bucket", "group", "listType", "name", "user", "userOrGroup"];

impl From<Error> for minio_admin::Error {
    fn from(error: Error) -> Self {
        error.into_document().into()
    }
}

/// Returns the path of an admin request below the protocol version, or `None` for an S3 request.
///
/// If the bucket `minio` exists, a request addresses its objects unless it has a trait of an admin client.
pub(crate) async fn path<'a>(frontend: &Frontend, head: &'a Parts, target: Option<&Target>) -> Option<&'a str> {
    let (version, path) = head.uri.path().strip_prefix("/minio/admin/")?.split_once('/')?;
    let is_path_style =
        matches!(target?, Target::Object { bucket, key } if bucket == BUCKET && key.starts_with("admin/"));
    if !is_path_style || !matches!(version, "v3" | "v4") {
        return None;
    }
    let is_admin = is_from_admin_client(head, path)
        || matches!(frontend.context.find_bucket(BUCKET, None).await, Err(store::Error::NoSuchBucket));
    is_admin.then_some(path)
}

/// Handles an admin request. Every failure is converted into an error response of that protocol.
pub(crate) async fn handle(
    frontend: &Frontend,
    (head, path): (&Parts, &str),
    body: Body,
    remote: Remote,
    log: &mut AccessLog,
) -> Response {
    log.set_target(Some(&Target::Service));
    let (status, body) = match perform(frontend, (head, path), body, remote, log).await {
        Ok(Reply::Empty) => (StatusCode::OK, Vec::new()),
        Ok(Reply::NoContent) => (StatusCode::NO_CONTENT, Vec::new()),
        Ok(Reply::Document(document)) => (StatusCode::OK, document),
        Err(minio_admin::Error { status, code, message }) => {
            log.set_error_code(code);
            let document = json!({
                "Code": code,
                "Message": message,
                "Resource": head.uri.path(),
                "RequestId": log.request_id(),
                "HostId": frontend.host_id,
            });
            (status, document.to_string().into_bytes())
        }
    };
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response::set(response.headers_mut(), CONTENT_TYPE, "application/json");
    response
}

async fn perform(
    frontend: &Frontend,
    (head, path): (&Parts, &str),
    body: Body,
    remote: Remote,
    log: &mut AccessLog,
) -> Result<Reply> {
    let api = frontend.minio_admin.as_ref().ok_or(ErrorCode::NotImplemented)?;
    let route = Route::find(&head.method, path);
    let query = Query::parse(head.uri.query().unwrap_or_default())?;
    let Authenticated { signature, payload } = frontend.context.keys.authenticate(head, &query, None).await?.0;
    log.set_operation(route.as_ref().map_or("UnknownAction", |route| route.name), &Caller::of(signature.as_ref()));
    // A presigned URL for an object of the bucket `minio` must not reach a route with the same path.
    let signature = signature.filter(|signature| signature.proof == Proof::Header).ok_or(ErrorCode::AccessDenied)?;
    let direction = admit::direction_of_method(&head.method);
    admit::call(&frontend.context, &log.context(), &Caller::of(Some(&signature)), direction, remote).await?;
    let mut body = frontend.context.body(body, payload, &head.headers, log.received())?;
    body.charge_to(&signature.known.principal);
    let body = body.read_whole(&frontend.context.buffered_bodies, BODY_SIZE_MAX).await?;
    let (caller, context) = (&signature.known, AdminContext::new(&frontend.context, head, remote));
    let (host, trail) = (header(head, HOST), log.context().trail());
    api.respond(route?, Request { caller, query: &query, body: &body, host, context: &context, trail }).await
}

fn is_from_admin_client(head: &Parts, path: &str) -> bool {
    let agent = header(head, USER_AGENT);
    let has_empty_region = header(head, AUTHORIZATION).contains("//s3/aws4_request");
    let query = Query::parse(head.uri.query().unwrap_or_default());
    let has_parameter = query.is_ok_and(|query| PARAMETERS.iter().any(|name| query.has(name)));
    // These SDKs have one user agent for both protocols.
    let is_sdk = ["minio-py", "minio-java"].iter().any(|sdk| agent.contains(sdk));
    has_empty_region
        || header(head, HeaderName::from_static("x-stonecrop-protocol")) == "minio-admin"
        || agent.contains("madmin-go")
        || (has_parameter || is_sdk) && Route::find(&head.method, path).is_ok()
}

fn header(head: &Parts, name: HeaderName) -> &str {
    head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
