//! The frontend's routers, and middleware that gives the routes of other services its signatures, conditions and CORS.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use bucket_config::CorsRequest;
use bytes::Bytes;
use http::request::Parts;
use http::{Method, Request};
use iam::Trail;
use iam::condition::Context;
use identity::Known;
use s3_wire::uri::Query;
use serde_json::{Value, json};

use crate::authenticate::{Authenticated, Payload};
use crate::authorize::{AdminContext, possible};
use crate::dispatch::Frontend;
use crate::error::{Error, ErrorCode, Result};
use crate::listen::{Remote, check_head, new_request_id};
use crate::respond::cors::{allow_cors, permission};
use crate::respond::observer::{ObservedRequest, RedactedHead, requester};
use crate::respond::trace::TracedRequest;

/// The maximum size of a signed request body on the routes of other services, such as the admin API, in bytes.
/// An imported MinIO policy of 32 KiB must fit as a JSON string.
const BODY_SIZE_MAX: usize = 64 * 1024;

/// The same limit for the cluster's root user, who can send provisioning files.
const ROOT_BODY_SIZE_MAX: usize = 2 << 20;

/// Returns a router that serves the S3 API on every path. Routes of other services may be merged into it, and take
/// precedence.
pub fn router(frontend: Arc<Frontend>) -> Router {
    async fn handle(State(frontend): State<Arc<Frontend>>, request: Request<Body>) -> Response {
        frontend.handle(request.extensions().get().copied(), request).await
    }
    Router::new().fallback(handle).with_state(frontend)
}

/// Returns the signed routes that the console calls in process. They must not be served on a listener.
///
/// * `possible-actions` returns the names of actions. The parameters `bucket`, and `key` or `prefix`, select the S3
///   resources. Without parameters, it reads no metadata for the root key, and so needs no quorum. The extra name
///   `ListSnapshots` stands for `s3:ListBucketVersions` on the whole bucket.
/// * `granted-folders` returns the folders that the signer's policies name, in all buckets or in `bucket`.
pub fn console_routes(frontend: Arc<Frontend>) -> Router {
    async fn of_actions(State(frontend): State<Arc<Frontend>>, head: Parts) -> Response {
        respond(possible::actions(&frontend.context, &frontend.iam_api, head).await)
    }
    async fn of_folders(State(frontend): State<Arc<Frontend>>, head: Parts) -> Response {
        respond(possible::folders::list(&frontend.context, head).await)
    }
    Router::new()
        .route(admin_wire::console::POSSIBLE_ACTIONS, get(of_actions))
        .route(admin_wire::console::GRANTED_FOLDERS, get(of_folders))
        .with_state(frontend)
}

fn respond(result: Result<Value>) -> Response {
    match result {
        Ok(value) => Json(value).into_response(),
        Err(error) => {
            let refusal = json!({ "code": error.code().as_str(), "message": error.message() });
            (error.code().status(), Json(refusal)).into_response()
        }
    }
}

/// Lets web pages of the server's origins use `routes`, which belong to no bucket.
pub fn with_cors(frontend: Arc<Frontend>, routes: Router) -> Router {
    routes.route_layer(from_fn(move |request: Request<Body>, next: Next| {
        let (frontend, (head, body)) = (frontend.clone(), request.into_parts());
        async move {
            if head.method == Method::OPTIONS
                && let Some(request) = CorsRequest::of(&head.headers, &head.method)
                && let Some(allowed) = request.allowed_from(&frontend.context.config.cors_origins)
            {
                return permission(&request, &allowed);
            }
            let (method, sent) = (head.method.clone(), head.headers.clone());
            let mut response = next.run(Request::from_parts(head, body)).await;
            allow_cors(&frontend.context, (&method, &sent), None, response.headers_mut());
            response
        }
    }))
}

/// Requires requests to `routes` to be signed like S3 requests (SigV4, service `s3`). Only the request head is
/// verified, not the body. The routes must authorize the signer, which is the request extension `Arc<Known>`.
pub fn signed(frontend: Arc<Frontend>, routes: Router) -> Router {
    async fn check(State(frontend): State<Arc<Frontend>>, request: Request<Body>, next: Next) -> Response {
        let (mut head, body) = request.into_parts();
        match check_signature(&frontend, &head).await {
            Ok((known, _)) => {
                head.extensions.insert(known);
                next.run(Request::from_parts(head, body)).await
            }
            Err(error) => (error.code().status(), format!("{:?}\n", error.code())).into_response(),
        }
    }
    routes.route_layer(from_fn_with_state(frontend, check))
}

/// Like [`signed`], but the signature must also cover the body, which is read before the route runs. `refuse` builds
/// the response to a rejected request.
pub fn signed_whole(frontend: Arc<Frontend>, routes: Router, refuse: fn(&Error) -> Response) -> Router {
    let check = move |request: Request<Body>, next: Next| {
        let frontend = frontend.clone();
        async move {
            let (mut head, body) = request.into_parts();
            match read_signed(&frontend, &mut head, body).await {
                Ok(body) => next.run(Request::from_parts(head, body.into())).await,
                Err(error) => refuse(&error),
            }
        }
    };
    routes.route_layer(from_fn(check))
}

/// Reads the body of a request and verifies that the signature covers both head and body.
async fn read_signed(frontend: &Frontend, head: &mut Parts, body: Body) -> Result<Bytes> {
    let (known, payload) = check_signature(frontend, head).await?;
    head.extensions.insert(known.clone());
    if !matches!(payload, Payload::Sha256(_)) {
        let message = "x-amz-content-sha256 must be the SHA-256 of the body";
        return Err(Error::with_message(ErrorCode::InvalidRequest, message));
    }
    let mut body = frontend.context.body(body, payload, &head.headers, Arc::default())?;
    body.charge_to(&known.principal);
    let size_max = if known.is_cluster_root() { ROOT_BODY_SIZE_MAX } else { BODY_SIZE_MAX };
    let whole = body.read_whole(&frontend.context.buffered_bodies, size_max).await?;
    Ok(Bytes::copy_from_slice(&whole))
}

/// Gives requests to `routes` their policy condition context, as the extension `Arc<dyn Context + Send + Sync>`. A
/// request with invalid proxy headers gets none.
pub fn with_conditions(frontend: Arc<Frontend>, routes: Router) -> Router {
    async fn describe(State(frontend): State<Arc<Frontend>>, request: Request<Body>, next: Next) -> Response {
        let (mut head, body) = request.into_parts();
        if let Ok(remote) = frontend.remote(&mut head.clone()) {
            let context: Arc<dyn Context + Send + Sync> = Arc::new(AdminContext::new(&frontend.context, &head, remote));
            head.extensions.insert(context);
        }
        next.run(Request::from_parts(head, body)).await
    }
    routes.route_layer(from_fn_with_state(frontend, describe))
}

/// Verifies the signature of a request. Returns the signer and the protection of the body.
///
/// # Errors
///
/// The errors of signature verification; `AccessDenied` for an unsigned request.
async fn check_signature(frontend: &Frontend, head: &Parts) -> Result<(Arc<Known>, Payload)> {
    check_head(head)?;
    let mut head = head.clone();
    frontend.remote(&mut head)?;
    let query = Query::parse(head.uri.query().unwrap_or_default())?;
    let Authenticated { signature, payload } = frontend.context.keys.authenticate(&head, &query, None).await?.0;
    if let Some((signer, signature)) = head.extensions.get::<Signer>().zip(signature.as_ref()) {
        signer.set(&signature.known);
    }
    Ok((signature.ok_or(ErrorCode::AccessDenied)?.known, payload))
}

/// Reports the requests to the signed `routes` to the observers of `frontend`, as the operation `Admin`.
pub fn observed(frontend: Arc<Frontend>, routes: Router) -> Router {
    async fn observe(State(frontend): State<Arc<Frontend>>, request: Request<Body>, next: Next) -> Response {
        let (mut head, body) = request.into_parts();
        let signer = Signer::default();
        head.extensions.insert(signer.clone());
        head.extensions.insert(Trail::recording());
        let started = frontend.context.env.clock.monotonic();
        let mut record = AdminRecord { frontend, head: head.clone(), signer, started, status: None };
        let response = next.run(Request::from_parts(head, body)).await;
        record.status.replace(response.status().as_u16());
        response
    }
    if frontend.recorders.observers.is_empty() {
        routes
    } else {
        routes.route_layer(from_fn_with_state(frontend, observe))
    }
}

/// A request extension in which signature verification records the signer.
#[derive(Clone, Default)]
struct Signer(Arc<OnceLock<Arc<Known>>>);

impl Signer {
    fn set(&self, known: &Arc<Known>) {
        self.0.get_or_init(|| known.clone());
    }
}

/// A guard that reports an admin request to the observers on drop, so that it is also reported if its client
/// disconnects.
struct AdminRecord {
    frontend: Arc<Frontend>,
    head: Parts,
    signer: Signer,
    started: Duration,
    status: Option<u16>,
}

impl Drop for AdminRecord {
    fn drop(&mut self) {
        let env = &self.frontend.context.env;
        let peer = self.head.extensions.get().copied();
        let remote = self.frontend.remote(&mut self.head).unwrap_or(Remote::direct(peer));
        let (ended, elapsed) = (env.clock.now(), env.clock.monotonic().saturating_sub(self.started));
        let summary = TracedRequest {
            id: new_request_id(env),
            ended,
            operation: "Admin",
            method: self.head.method.to_string(),
            bucket: None,
            key: None,
            status: self.status,
            error_code: None,
            received: 0,
            sent: 0,
            elapsed,
            remote: remote.address.map(|_| remote.to_string()),
            access_key: self.signer.0.get().map(|known| known.credential.access_key.to_string()),
        };
        let request = ObservedRequest {
            summary,
            head: RedactedHead::of(&self.head),
            began: env::UnixMillis(ended.0.saturating_sub(elapsed.as_millis().try_into().unwrap_or(u64::MAX))),
            received_after: None,
            responded_after: self.status.map(|_| elapsed),
            address: remote.address,
            scheme: remote.scheme(),
            requester: self.signer.0.get().and_then(|known| requester(&known.principal)),
            version: None,
            deletions: Vec::new(),
            audit: self.head.extensions.get().map(Trail::take).unwrap_or_default(),
        };
        self.frontend.recorders.observers.iter().for_each(|observer| observer.observe(&request));
    }
}
