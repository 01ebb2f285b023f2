//! Request logging: one structured event per request (the canonical log line), metrics, and the lines for server access
//! logs ([`BucketLogs`]).

mod counters;
mod line;
mod logged_body;

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use delivery::{BucketLogs, LoggedBucket};
use env::{Clock, UnixMillis};
use http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_RANGE, HOST, REFERER, USER_AGENT};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use http_body::Body as _;
use iam::AccessKey;
use s3_wire::uri::Query;
use store::events::{Cause, Requester};

use crate::authenticate::Caller;
use crate::authorize::Authorizer;
use crate::error::Error;
use crate::listen::Remote;
use crate::protocol::response::{ObjectSize, VERSION_ID};
use crate::protocol::{Operation, Response, Target};
use crate::request::body::Received;
use crate::request::context::{RequestContext, RequestDetails};
use crate::respond::observer::{ObservedRequest, Observer, RedactedHead, requester};
use crate::respond::trace::{RequestTrace, TracedRequest};
use counters::{Measured, RequestMetrics};
use line::LogEntry;
use logged_body::LoggedBody;

/// The logged operation of a request that was rejected before its operation was chosen.
const UNKNOWN_OPERATION: &str = "Unknown";

/// The destinations of the records of finished requests.
#[derive(Clone)]
pub(crate) struct Recorders {
    pub(crate) logs: Arc<BucketLogs>,
    pub(crate) trace: Arc<RequestTrace>,
    pub(crate) metrics: Arc<RequestMetrics>,
    pub(crate) observers: Vec<Arc<dyn Observer>>,
}

/// The log record of a request in progress. It is written on drop, which happens after the last byte of the response or
/// when the client disconnects.
pub(crate) struct AccessLog {
    clock: Arc<dyn Clock>,
    to: Arc<Recorders>,
    /// The redacted request head. `None` if there are no observers.
    observed: Option<RedactedHead>,
    started: Duration,
    head: RequestHead,
    target: Option<Target>,
    access_key: Option<String>,
    /// The requester, as it appears in server access logs.
    requester: Option<String>,
    operation: &'static str,
    is_internal: bool,
    is_website: bool,
    is_catalog: bool,
    context: Arc<RequestContext>,
    error_code: Option<&'static str>,
    /// The HTTP status, or `None` until there is a response.
    status: Option<StatusCode>,
    version: Option<String>,
    object_size: Option<u64>,
    turn_around: Option<Duration>,
    received: Arc<Received>,
    sent: u64,
    /// Whether the whole response body was sent.
    complete: bool,
}

/// The parts of a request head that are logged.
struct RequestHead {
    id: String,
    received_at: UnixMillis,
    remote: Remote,
    method: http::Method,
    uri: http::Uri,
    version: http::Version,
    headers: HeaderMap,
    /// The signature version that the request claims, and the location of the signature (header or query).
    signature: Option<(&'static str, &'static str)>,
}

impl RequestHead {
    fn of(head: &Parts, id: &str, received_at: UnixMillis, remote: Remote) -> Self {
        let kept = [HOST, REFERER, USER_AGENT].into_iter();
        Self {
            id: id.to_owned(),
            received_at,
            remote,
            method: head.method.clone(),
            uri: head.uri.clone(),
            version: head.version,
            headers: kept.filter_map(|name| head.headers.get(&name).map(|value| (name, value.clone()))).collect(),
            signature: signature(head),
        }
    }

    fn header(&self, name: &'static str) -> Option<&HeaderValue> {
        self.headers.get(HeaderName::from_static(name))
    }
}

/// Returns the claimed signature version and its location, without verifying the signature.
fn signature(head: &Parts) -> Option<(&'static str, &'static str)> {
    if let Some(header) = head.headers.get(AUTHORIZATION) {
        if header.as_bytes().starts_with(b"Bearer ") {
            return Some(("Bearer", "AuthHeader"));
        }
        let version = if header.as_bytes().starts_with(b"AWS4-") { "SigV4" } else { "SigV2" };
        return Some((version, "AuthHeader"));
    }
    let query = head.uri.query()?;
    let has = |name: &str| query.split('&').any(|pair| pair.split('=').next() == Some(name));
    match () {
        () if has("X-Amz-Signature") => Some(("SigV4", "QueryString")),
        () if has("Signature") && has("AWSAccessKeyId") => Some(("SigV2", "QueryString")),
        () => None,
    }
}

impl AccessLog {
    /// Starts the log record of a request.
    pub(crate) fn new(
        authorizer: &Authorizer,
        to: Arc<Recorders>,
        request_id: &str,
        head: &Parts,
        remote: Remote,
    ) -> Self {
        RequestMetrics::begin();
        let clock = authorizer.env.clock.clone();
        let is_observed = !to.observers.is_empty();
        Self {
            started: clock.monotonic(),
            head: RequestHead::of(head, request_id, clock.now(), remote),
            clock,
            to,
            observed: is_observed.then(|| RedactedHead::of(head)),
            target: None,
            access_key: None,
            requester: None,
            operation: UNKNOWN_OPERATION,
            is_internal: authorizer.config.is_internal,
            is_website: false,
            is_catalog: false,
            context: if is_observed { Arc::new(RequestContext::observed()) } else { Arc::default() },
            error_code: None,
            status: None,
            version: None,
            object_size: None,
            turn_around: None,
            received: Arc::default(),
            sent: 0,
            complete: false,
        }
    }

    /// Records the bucket or object that the request addresses, for the log.
    pub(crate) fn set_target(&mut self, target: Option<&Target>) {
        self.target = target.cloned();
    }

    /// Records the operation and the caller.
    pub(crate) fn set_operation(&mut self, operation: &'static str, caller: &Caller) {
        self.operation = operation;
        self.access_key = caller.access_key.as_ref().map(AccessKey::to_string);
        self.requester = requester(&caller.principal);
    }

    /// Forgets what a stale attempt has recorded, before the request runs again.
    pub(crate) fn restart(&mut self) {
        self.operation = UNKNOWN_OPERATION;
        self.access_key = None;
        self.requester = None;
        self.received = Arc::default();
        self.context.clear();
    }

    /// Records the form parameters of an IAM or STS request.
    pub(crate) fn set_form(&mut self, form: &Query) {
        if let Some(head) = &mut self.observed {
            head.add_parameters(form);
        }
    }

    /// Records a website request for `target`.
    pub(crate) fn set_website(&mut self, target: Target) {
        self.set_operation("Website", &Caller::of(None));
        self.target = Some(target);
        self.is_website = true;
    }

    /// Records a request to the Iceberg catalog of the bucket `name`.
    pub(crate) fn set_warehouse(&mut self, name: &str) {
        self.target = Some(Target::Bucket(name.to_owned()));
        self.is_catalog = true;
    }

    /// Returns the request details for event notifications.
    pub(crate) fn cause(&self, operation: Operation) -> Cause {
        let transfer = operation.transfer(&self.head.method);
        let principal = self.access_key.as_deref().unwrap_or("Anonymous").to_owned();
        let address = self.head.remote.address.map(|address| address.to_string()).unwrap_or_default();
        Cause { requester: Requester { principal, address, request_id: self.head.id.clone() }, transfer }
    }

    /// Returns the HTTP method.
    pub(crate) fn method(&self) -> &http::Method {
        &self.head.method
    }

    /// Returns the request ID.
    pub(crate) fn request_id(&self) -> &str {
        &self.head.id
    }

    /// Returns the context in which handlers record details for the logs.
    pub(crate) fn context(&self) -> Arc<RequestContext> {
        self.context.clone()
    }

    /// Records the error code of an IAM or STS request.
    pub(crate) fn set_error_code(&mut self, code: &'static str) {
        self.error_code = Some(code);
    }

    /// Records the error code of a failed request.
    pub(crate) fn set_error(&mut self, error: &Error) {
        self.error_code = Some(error.code().as_str());
    }

    /// Returns the counter of the bytes received in the request body.
    pub(crate) fn received(&self) -> Arc<Received> {
        self.received.clone()
    }

    /// Attaches the log record to the response body, so that it is written when the body is dropped.
    pub(crate) fn attach(mut self, response: Response) -> Response {
        self.status = Some(response.status());
        let (head, body) = response.into_parts();
        let version = head.headers.get(VERSION_ID).and_then(|version| version.to_str().ok());
        self.version = version.or(requested_version(&self.head.uri)).map(str::to_owned);
        self.object_size = head.extensions.get().map(|ObjectSize(size)| *size).or_else(|| self.size_read(&head));
        let ready = self.received.last_at().max(self.started);
        self.turn_around = Some(self.clock.monotonic().saturating_sub(ready));
        self.complete = body.is_end_stream();
        let promised = head.headers.get(CONTENT_LENGTH).and_then(|size| size.to_str().ok()?.parse().ok());
        http::Response::from_parts(head, Body::new(LoggedBody::new(body, promised, self)))
    }

    /// Returns the size of the object that a successful read returns, taken from the response headers.
    fn size_read(&self, head: &http::response::Parts) -> Option<u64> {
        let is_object = matches!(self.target, Some(Target::Object { .. })) && head.status.is_success();
        let read = is_object && matches!(self.operation, "GetObject" | "HeadObject" | "Website");
        let text = |name| head.headers.get(name).and_then(|value| value.to_str().ok());
        let of_range = text(CONTENT_RANGE).and_then(|range| range.rsplit_once('/')).map(|(_, size)| size);
        of_range.or(text(CONTENT_LENGTH)).filter(|_| read)?.parse().ok()
    }

    fn elapsed(&self) -> Duration {
        self.clock.monotonic().saturating_sub(self.started)
    }

    fn write(&self) {
        let elapsed = self.elapsed();
        let received = self.received.bytes();
        let status = self.status.map(|status| status.as_u16());
        let bucket = self.target.as_ref().and_then(Target::bucket);
        let measured = Measured {
            operation: self.operation,
            status: self.status,
            bucket: bucket.filter(|_| self.context.settings().is_some()),
            received,
            sent: self.sent,
            elapsed,
            turn_around: self.turn_around,
        };
        self.to.metrics.end(&measured, self.started + elapsed);
        if self.is_internal {
            return;
        }
        self.to.trace.add(|| self.summary());
        let user_agent = self.head.header("user-agent").and_then(|value| value.to_str().ok());
        tracing::info!(
            target: "s3::access",
            request_id = self.head.id,
            operation = self.operation,
            method = self.head.method.as_str(),
            bucket,
            key = self.target.as_ref().and_then(Target::key),
            status,
            error_code = self.error_code,
            bytes_in = received,
            bytes_out = self.sent,
            duration_ms = elapsed.as_secs_f64() * 1e3,
            complete = self.complete,
            access_key = self.access_key,
            remote = self.head.remote.address.map(|_| tracing::field::display(self.head.remote)),
            user_agent = user_agent.unwrap_or_default(),
            "request"
        );
    }

    fn summary(&self) -> TracedRequest {
        TracedRequest {
            id: self.head.id.clone(),
            ended: self.clock.now(),
            operation: self.operation,
            method: self.head.method.to_string(),
            bucket: self.target.as_ref().and_then(Target::bucket).map(str::to_owned),
            key: self.target.as_ref().and_then(Target::key).map(str::to_owned),
            status: self.status.map(|status| status.as_u16()),
            error_code: self.error_code,
            received: self.received.bytes(),
            sent: self.sent,
            elapsed: self.elapsed(),
            remote: self.head.remote.address.map(|_| self.head.remote.to_string()),
            access_key: self.access_key.clone(),
        }
    }

    fn notify_observers(&mut self) {
        let Some(head) = self.observed.take() else { return };
        let summary = self.summary();
        let received_after = self.received.last_at().saturating_sub(self.started);
        let request = ObservedRequest {
            head,
            began: self.head.received_at,
            received_after: (0 < summary.received).then_some(received_after),
            responded_after: self.turn_around.map(|turn_around| received_after + turn_around),
            address: self.head.remote.address,
            scheme: self.head.remote.scheme(),
            requester: self.requester.clone(),
            version: self.version.clone(),
            deletions: self.context.deletions(),
            audit: self.context.trail().take(),
            summary,
        };
        self.to.observers.iter().for_each(|observer| observer.observe(&request));
    }

    /// Adds lines to the access logs of the buckets that the request involved.
    fn write_lines(&self) {
        let RequestDetails { operation, bucket, source, deletions, is_granted_by_acl, .. } = self.context.take();
        if let Some(bucket) = bucket {
            self.write_line(&bucket, &LogEntry::request(self, operation), is_granted_by_acl);
            for deleted in &deletions {
                self.write_line(&bucket, &LogEntry::deletion(deleted), false);
            }
        }
        if let Some((bucket, source)) = source {
            self.write_line(&bucket, &LogEntry::source(self, operation, &source), false);
        }
    }

    fn write_line(&self, bucket: &LoggedBucket, entry: &LogEntry<'_>, by_acl: bool) {
        let text = line::write(self, bucket, entry, self.to.logs.host_id(), by_acl);
        self.to.logs.add(bucket, self.head.received_at, text);
    }
}

/// Returns the `versionId` query parameter.
fn requested_version(uri: &http::Uri) -> Option<&str> {
    let version = uri.query()?.split('&').find_map(|pair| pair.strip_prefix("versionId="));
    version.filter(|version| !version.is_empty())
}

impl Drop for AccessLog {
    fn drop(&mut self) {
        self.error_code = self.error_code.or(self.context.late_failure());
        self.write();
        self.notify_observers();
        self.write_lines();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_head_tells_how_it_claims_to_be_signed() {
        for (authorization, uri, expected) in [
            (None, "/bucket", None),
            (None, "/bucket?prefix=Signature=1", None),
            (Some("AWS4-HMAC-SHA256 Credential=..."), "/", Some(("SigV4", "AuthHeader"))),
            (Some("AWS key:signature"), "/", Some(("SigV2", "AuthHeader"))),
            (None, "/a/b?X-Amz-Date=1&X-Amz-Signature=ab", Some(("SigV4", "QueryString"))),
            (None, "/a/b?AWSAccessKeyId=a&Signature=ab&Expires=1", Some(("SigV2", "QueryString"))),
        ] {
            let mut request = http::Request::builder().uri(uri);
            if let Some(authorization) = authorization {
                request = request.header(AUTHORIZATION, authorization);
            }
            let (head, ()) = request.body(()).unwrap().into_parts();
            assert_eq!(signature(&head), expected, "{authorization:?} {uri}");
        }
    }
}
