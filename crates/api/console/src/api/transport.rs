//! [`Transport`]: passes the requests of `s3-client` to a router of this node.
//!
//! It repeats a request that a rate limit rejects, so that an action of many requests slows down and finishes.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use env::{Backoff, Env, Jitter};
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, TryStreamExt, stream};
use http::header::{CONTENT_LENGTH, USER_AGENT};
use http::{Extensions, HeaderValue, Request};
use parking_lot::Mutex;
use s3_client::{Cover, InProcess, Pieces};
use tower::ServiceExt;

/// The header of a rejection by a rate limit. Other 503 responses are shown at once.
const THROTTLED: &str = "x-stonecrop-throttled";

/// A limit saves up the allowance of one second, so longer pauses would leave some of it unused.
const BACKOFF: Backoff = Backoff { first: Duration::from_millis(100), max: Duration::from_secs(1) };

/// How long one request is repeated. Its signature is valid for 15 minutes.
const WAIT_MAX: Duration = Duration::from_secs(300);

/// A router, and the browser in whose name it is called.
pub(super) struct Transport {
    pub(super) env: Env,
    pub(super) router: Router,
    pub(super) browser: Extensions,
    /// A body from the browser, with its size. It replaces that of the request.
    pub(super) upload: Option<(Content, u64)>,
}

impl InProcess for Transport {
    fn cover(&self) -> Cover {
        if self.upload.is_some() { Cover::Head } else { Cover::Body }
    }

    fn handle(&self, request: Request<Bytes>) -> BoxFuture<'static, http::Response<Pieces>> {
        let (mut head, body) = request.into_parts();
        let (body, size) = self.upload.clone().unwrap_or_else(|| (Content::Whole(body.clone()), body.len() as u64));
        head.headers.insert(CONTENT_LENGTH, size.into());
        head.headers.insert(USER_AGENT, HeaderValue::from_static("stonecrop-console"));
        head.extensions = self.browser.clone();
        let sent = send(self.env.clone(), self.router.clone(), Request::from_parts(head, body));
        Box::pin(async { sent.await.map(|body| body.into_data_stream().map_err(std::io::Error::other).boxed()) })
    }
}

/// The body of a request that may be sent again.
#[derive(Clone)]
pub(super) enum Content {
    Whole(Bytes),
    /// A stream that belongs to the first attempt that reads it. A limit rejects an upload before its body is read.
    Streamed(Arc<Mutex<Option<Body>>>),
}

impl Content {
    pub(super) fn streamed(body: Body) -> Self {
        Self::Streamed(Arc::new(Mutex::new(Some(body))))
    }

    fn is_consumed(&self) -> bool {
        matches!(self, Self::Streamed(body) if body.lock().is_none())
    }

    fn into_body(self) -> Body {
        match self {
            Self::Whole(bytes) => bytes.into(),
            Self::Streamed(body) => {
                let taken = stream::iter(std::iter::from_fn(move || body.lock().take()));
                Body::from_stream(taken.flat_map(Body::into_data_stream))
            }
        }
    }
}

/// Sends `request` until no rate limit rejects it, and returns the last response.
async fn send(env: Env, router: Router, request: Request<Content>) -> Response {
    let deadline = env.clock.monotonic() + WAIT_MAX;
    let mut failures = 0;
    loop {
        let Ok(response) = router.clone().oneshot(request.clone().map(Content::into_body)).await;
        if !response.headers().contains_key(THROTTLED)
            || request.body().is_consumed()
            || deadline < env.clock.monotonic()
        {
            return response;
        }
        // The access log reports a response whose body is dropped unread as aborted.
        drop(axum::body::to_bytes(response.into_body(), usize::MAX).await);
        env.clock.sleep(BACKOFF.jittered_delay(failures, Jitter::Equal, &*env.entropy)).await;
        failures += 1;
    }
}
