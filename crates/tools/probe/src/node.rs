//! [`Node`]: sends requests to one S3 address, each once and with a timeout, and counts their outcomes.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use bytes::Bytes;
use env::Env;
use futures_util::future::LocalBoxFuture;
use http::{HeaderMap, HeaderValue, Method, Response, header};
use s3_client::{Connection, Endpoint, Error};
use s3_wire::xml::Element;

use crate::metrics::NodeMetrics;
use crate::{Event, Violation};

const RESPONSE_SIZE_MAX: usize = 1 << 20;

/// A connection is not reused after this idle time. The server may be closing it, which would count as a failure.
const IDLE_MAX: Duration = Duration::from_secs(3);

/// An S3 request.
pub(crate) struct Request {
    pub(crate) operation: &'static str,
    method: Method,
    path: String,
    headers: HeaderMap,
    body: Bytes,
    /// The root element that a successful response must have, if it is a document.
    root: Option<&'static str>,
}

impl Request {
    pub(crate) fn new(operation: &'static str, method: Method, path: String) -> Self {
        Self { operation, method, path, headers: HeaderMap::new(), body: Bytes::new(), root: None }
    }

    /// Creates a GET request for an XML document.
    pub(crate) fn document(operation: &'static str, path: String, root: &'static str) -> Self {
        Self { root: Some(root), ..Self::new(operation, Method::GET, path) }
    }

    /// Creates a request for the first keys under `prefix`, which must need no escaping.
    pub(crate) fn list(bucket_path: &str, prefix: &str) -> Self {
        let path = format!("{bucket_path}?list-type=2&max-keys=200&prefix={prefix}");
        Self::document("ListObjectsV2", path, "ListBucketResult")
    }

    pub(crate) fn with_body(self, body: Bytes) -> Self {
        Self { body, ..self }
    }

    /// Adds the condition that the object has `etag`, or that it is absent.
    pub(crate) fn expecting(mut self, etag: Option<HeaderValue>) -> Self {
        let name = if etag.is_some() { header::IF_MATCH } else { header::IF_NONE_MATCH };
        self.headers.insert(name, etag.unwrap_or(HeaderValue::from_static("*")));
        self
    }
}

/// A successful response.
pub(crate) struct Reply {
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
    document: Option<Element>,
}

impl Reply {
    /// Returns the elements called `name` below the root of the document.
    pub(crate) fn elements(&self, name: &'static str) -> Vec<&Element> {
        self.document.as_ref().map(|root| root.children(name).collect()).unwrap_or_default()
    }
}

/// Returns the text of a child element, which is empty if there is no such child.
pub(crate) fn field<'a>(element: &'a Element, name: &'static str) -> &'a str {
    element.child_text(name).ok().flatten().unwrap_or_default()
}

/// A client for one node.
pub(crate) struct Node<'a> {
    pub(crate) url: String,
    /// Whether rounds use the node: it has shown the probe's bucket, and has responded to every request since.
    pub(crate) is_up: Cell<bool>,
    /// Whether the bucket existed in the node's latest response about it.
    pub(crate) has_bucket: Cell<bool>,
    pub(crate) metrics: RefCell<NodeMetrics>,
    env: &'a Env,
    endpoint: &'a Endpoint,
    timeout: Duration,
    observer: &'a dyn Fn(Event<'_>),
    /// Connections with the time of their last use.
    idle: RefCell<Vec<(Connection, Duration)>>,
    /// The operations whose latest request failed.
    failing: RefCell<Vec<&'static str>>,
}

impl<'a> Node<'a> {
    pub(crate) fn new(
        env: &'a Env,
        endpoint: &'a Endpoint,
        timeout: Duration,
        observer: &'a dyn Fn(Event<'_>),
    ) -> Self {
        let (is_up, has_bucket, metrics, idle, failing) = Default::default();
        Self { url: endpoint.to_string(), is_up, has_bucket, metrics, env, endpoint, timeout, observer, idle, failing }
    }

    /// Sends `request` once. Only [`Error::Connect`] proves that the node has not received it.
    pub(crate) fn send(&self, request: Request) -> LocalBoxFuture<'_, s3_client::Result<Reply>> {
        Box::pin(async move {
            let (operation, began) = (request.operation, self.env.clock.monotonic());
            let result = env::timeout(&*self.env.clock, self.timeout, self.exchange(request, began))
                .await
                .unwrap_or(Err(Error::Silent));
            match &result {
                Err(error) if !describes_state(error) => self.record_failure(operation, error),
                _ => self.record_success(operation, self.env.clock.monotonic() - began),
            }
            result
        })
    }

    /// Counts and announces a violation that a response of this node has revealed.
    pub(crate) fn report(&self, violation: &Violation) {
        self.metrics.borrow_mut().violations[violation.anomaly as usize] += 1;
        (self.observer)(Event::Violation(violation));
    }

    async fn exchange(&self, request: Request, now: Duration) -> s3_client::Result<Reply> {
        let Request { operation, method, path, headers, body, root } = request;
        self.idle.borrow_mut().retain(|(connection, used)| now < *used + IDLE_MAX && !connection.is_closed());
        let reused = self.idle.borrow_mut().pop();
        let mut connection = match reused {
            Some((connection, _)) => connection,
            None => Connection::open(self.env, self.endpoint).await?,
        };
        let result = connection.send_bounded(method.clone(), &path, headers, body, RESPONSE_SIZE_MAX).await;
        // A server may refuse a PUT without reading its body, and then close the connection.
        if result.as_ref().err().is_none_or(|error| error.is_not_found() && method != Method::PUT) {
            self.idle.borrow_mut().push((connection, self.env.clock.monotonic()));
        }
        let (head, body) = result.map(Response::into_parts)?;
        let parse = |what| Element::parse(&body, what).map_err(|_| Error::InvalidResponse { operation, what });
        Ok(Reply { headers: head.headers, document: root.map(parse).transpose()?, body })
    }

    fn record_success(&self, operation: &'static str, latency: Duration) {
        self.metrics.borrow_mut().operation(operation).record_success(latency);
        let mut failing = self.failing.borrow_mut();
        if *failing == [operation] {
            (self.observer)(Event::Recovered(&self.url));
        }
        failing.retain(|failed| *failed != operation);
    }

    fn record_failure(&self, operation: &'static str, error: &Error) {
        self.metrics.borrow_mut().operation(operation).failures += 1;
        if !matches!(error, Error::Refused { .. }) {
            self.is_up.set(false);
            self.idle.borrow_mut().clear();
        }
        let mut failing = self.failing.borrow_mut();
        if !failing.contains(&operation) {
            (self.observer)(Event::Failing { node: &self.url, operation, reason: &error.summary() });
            // Other operations are too rare to wait for their recovery.
            if crate::metrics::OPERATIONS.contains(&operation) {
                failing.push(operation);
            }
        }
    }
}

/// Returns whether an error describes the state of the store, and therefore does not count against availability.
fn describes_state(error: &Error) -> bool {
    error.has_code(&["NoSuchKey", "NoSuchTagSet", "PreconditionFailed", "BucketAlreadyOwnedByYou"])
        || (error.is_not_found() && matches!(error, Error::Refused { method, .. } if method == Method::HEAD))
}
