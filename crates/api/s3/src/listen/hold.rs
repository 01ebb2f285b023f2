//! Makes requests that arrive while the node is starting wait until it can serve them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::response::IntoResponse;
use env::Env;
use http::Request;
use s3_wire::ErrorCode;
use tokio::sync::watch;
use tower::ServiceExt;

use crate::error::Error;
use crate::listen::{new_host_id, new_request_id};
use crate::protocol::response::{self, ErrorContext};

/// The time that a request waits for the node to start. After that, clients that retry can use another node.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Returns a router that serves the routes of `early` immediately. All other requests wait until `later` provides a
/// router. They fail at once while the node `is_waiting` for disks, which can take indefinitely. A failure names the
/// current `step` of the start, if there is one.
pub fn hold(
    env: &Env,
    early: Router,
    later: watch::Receiver<Option<Router>>,
    is_waiting: Arc<AtomicBool>,
    step: watch::Receiver<Option<String>>,
) -> Router {
    let env = env.clone();
    early.fallback(move |request: Request<Body>| {
        let (mut later, env, step) = (later.clone(), env.clone(), step.clone());
        let (timeout, reason) = match is_waiting.load(Ordering::Relaxed) {
            true => (Duration::ZERO, "the node is waiting for its disks. See its log"),
            false => (TIMEOUT, "the node is starting"),
        };
        async move {
            let come = async { later.wait_for(Option::is_some).await.ok()?.clone() };
            let router = env::timeout(&*env.clock, timeout, come).await.flatten();
            match router {
                Some(router) => router.oneshot(request).await.into_response(),
                None => {
                    let (method, path) = (request.method(), request.uri().path());
                    let (request_id, host_id) = (&new_request_id(&env), &new_host_id(&env));
                    let message = format!("Please try again later: {}.", step.borrow().as_deref().unwrap_or(reason));
                    let error = Error::with_message(ErrorCode::ServiceUnavailable, message);
                    response::error(&error, &ErrorContext { method, path, target: None, request_id, host_id })
                }
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use axum::body::to_bytes;
    use axum::routing::get;
    use http::StatusCode;
    use http::header::RETRY_AFTER;

    use super::*;

    #[tokio::test]
    async fn what_comes_too_early_is_answered_by_the_router_that_comes_later() {
        let (sender, later) = watch::channel(None);
        let held = hold(
            &Env::real(),
            Router::new().route("/live", get(|| async { "yes" })),
            later,
            Arc::default(),
            watch::channel(None).1,
        );
        let request = |path| held.clone().oneshot(Request::get(path).body(Body::empty()).unwrap());
        assert_eq!(request("/live").await.unwrap().status(), StatusCode::OK);
        let early = request("/object");
        sender.send_replace(Some(Router::new().route("/object", get(|| async { StatusCode::CREATED }))));
        assert_eq!(early.await.unwrap().status(), StatusCode::CREATED);
        drop(sender);
        assert_eq!(request("/other").await.unwrap().status(), StatusCode::NOT_FOUND);
    }

    #[tokio::test]
    async fn a_node_that_does_not_come_is_an_error_that_clients_understand() {
        let (sender, later) = watch::channel(None);
        drop(sender);
        let held = hold(&Env::real(), Router::new(), later, Arc::default(), watch::channel(None).1);
        let refused = held.oneshot(Request::get("/bucket").body(Body::empty()).unwrap()).await.unwrap();
        assert_eq!((refused.status().as_u16(), refused.headers()[RETRY_AFTER].as_bytes()), (503, &b"1"[..]));
        let body = to_bytes(refused.into_body(), 4096).await.unwrap();
        let text = std::str::from_utf8(&body).unwrap();
        assert!(text.contains("<Code>ServiceUnavailable</Code>") && text.contains("the node is starting"), "{text}");
    }
}
