//! [`Frontend`]: handles one request, from its head to its response.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use admission::Gate;
use axum::body::Body;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use env::Env;
use http::header::{CONTENT_LENGTH, DATE, HOST, ORIGIN, SERVER, TRANSFER_ENCODING};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use iam_api::IamApi;
use identity::{Directory, Found};
use minio_admin::MinioAdmin;
use oidc::Issuers;
use replication::Sites;
use replication_wire::Record;
use s3_wire::timestamp;
use s3_wire::uri::Query;
use store::Store;
use tracing::Instrument;

use crate::access::storage_full::SnapshotVisibility;
use crate::access::version_id::{self, PublicIds};
use crate::access::{Authorization, Backend};
use crate::access_log::{AccessLog, RequestMetrics};
use crate::admit;
use crate::attempt::Attempt;
use crate::auth::{Authenticated, Authenticator, Payload};
use crate::body::{BodyFraming, BufferedBodies, Received, RequestBody};
use crate::bucket_logs::BucketLogs;
use crate::caller::Caller;
use crate::config::Config;
use crate::console_pointer;
use crate::delayed_response::DelayedResponse;
use crate::error::{Error, ErrorCode, Result};
use crate::form::{self, Form};
use crate::header::checksum;
use crate::iam_call;
#[cfg(feature = "tables")]
use crate::iceberg::{self, Iceberg};
use crate::minio;
use crate::minio::listen::Listening;
use crate::minio::snowball::{self, Archives};
use crate::observer::Observer;
use crate::operation::{self, Call, Operation};
use crate::queries::Queries;
use crate::remote::{Peer, Remote};
use crate::request::{Origin, Request};
use crate::response::{self, ErrorContext, Response};
use crate::settings::SettingsCache;
use crate::target::{Target, is_accelerated, name_of_host};
use crate::trace::RequestTrace;

/// The maximum total size of the headers and the request target. The connection has a larger limit, so that a client
/// that exceeds this one gets an S3 error.
const HEADER_SECTION_SIZE_MAX: usize = 16 * 1024;

/// The S3 API over one [`Store`].
pub struct Frontend {
    /// Rate limits and fair queuing. The owner of the frontend runs the gate.
    pub gate: Arc<Gate>,
    pub(crate) backend: Backend,
    pub(crate) config: Config,
    pub(crate) env: Env,
    pub(crate) settings: SettingsCache,
    pub(crate) iam_api: IamApi,
    /// The server of MinIO's admin protocol. Without it, the routes of that protocol are refused.
    pub(crate) minio_admin: Option<MinioAdmin>,
    #[cfg(feature = "tables")]
    pub(crate) iceberg: Iceberg,
    pub(crate) authenticator: Authenticator,
    /// The buffer of server access log lines.
    pub(crate) logs: Arc<BucketLogs>,
    trace: Arc<RequestTrace>,
    pub(crate) metrics: Arc<RequestMetrics>,
    pub(crate) observers: Vec<Arc<dyn Observer>>,
    /// The memory budget for buffered bodies.
    pub(crate) buffered_bodies: BufferedBodies,
    pub(crate) queries: Queries,
    pub(crate) archives: Archives,
    /// One permit for each client that may listen to a bucket. Half of the connections remain for other requests.
    pub(crate) listeners: admission::Shares,
    /// Serializes read-modify-write updates of bucket tags on this node.
    pub(crate) tag_changes: tokio::sync::Mutex<()>,
    /// Serializes updates of inventory configurations on this node.
    pub(crate) inventory_changes: tokio::sync::Mutex<()>,
    /// The ID of this server in `x-amz-id-2`.
    pub(crate) host_id: String,
    request_ids: RequestIds,
}

impl Frontend {
    /// Creates a frontend that serves `store` and authenticates requests against `directory`. Replication requests go
    /// to `sites`, which the caller runs. The frontend starts no background task.
    pub fn new(env: Env, store: Store, directory: Arc<Directory>, sites: Arc<Sites>, config: Config) -> Self {
        let host_id = new_host_id(&env);
        let request_ids = RequestIds::new(&env);
        let logs = Arc::new(BucketLogs::new(env.clock.clone(), &host_id, config.limits.bucket_log_bytes_max));
        let authenticator = Authenticator::new(&config, env.clock.clone());
        let trace = Arc::new(RequestTrace::new(env.clock.clone()));
        let limits = &config.limits;
        let working_memory = limits.working_bytes_max.map(admission::Shares::with_reserve);
        let buffered_bodies = BufferedBodies::new(limits.xml_bytes_max, limits.body_timeout, env.clock.clone())
            .within(working_memory.clone());
        let queries = Queries::new(limits, working_memory.clone());
        let archives = Archives::new(limits, working_memory.clone(), env.clock.clone());
        let listeners = admission::Shares::new(limits.connections_max.div_ceil(2));
        let settings = SettingsCache::new(limits.settings_bytes_max);
        let issuers = Issuers::new(env.clone(), config.private_issuers, config.authorities.clone());
        let iam_api = IamApi::new(env.clone(), directory.clone(), issuers, config.region.clone());
        let tag_changes = tokio::sync::Mutex::default();
        Self {
            gate: Gate::new(env.clock.clone()),
            #[cfg(feature = "tables")]
            iceberg: Iceberg::new(&env, &config.limits, working_memory.clone()),
            backend: Backend::new(
                store.clone(),
                directory,
                sites,
                #[cfg(feature = "tables")]
                tables::Catalog::new(env.clone(), store).within(working_memory),
            ),
            config,
            env,
            settings,
            iam_api,
            minio_admin: None,
            authenticator,
            logs,
            trace,
            metrics: Arc::default(),
            observers: Vec::new(),
            buffered_bodies,
            queries,
            archives,
            listeners,
            tag_changes,
            inventory_changes: tokio::sync::Mutex::default(),
            host_id,
            request_ids,
        }
    }

    /// Sets the observers that are notified of every request.
    #[must_use]
    pub fn observed_by(self, observers: Vec<Arc<dyn Observer>>) -> Self {
        Self { observers, ..self }
    }

    /// Makes STS also issue sessions to the OIDC and LDAP users of `logins`.
    #[must_use]
    pub fn with_logins(self, logins: iam_api::Logins) -> Self {
        Self { iam_api: self.iam_api.with_logins(logins), ..self }
    }

    /// Makes the frontend serve MinIO's admin protocol.
    #[must_use]
    pub fn with_minio_admin(self, api: MinioAdmin) -> Self {
        Self { minio_admin: Some(api), ..self }
    }

    /// Returns the client of a request. Restores the original `Host` in `head` if a trusted proxy reports it.
    ///
    /// # Errors
    ///
    /// `InvalidRequest` if the proxy headers contradict each other.
    pub fn remote(&self, head: &mut Parts) -> Result<Remote> {
        Remote::find(head.extensions.get().copied(), head, &self.config.trusted_proxies)
    }

    /// Returns whether a bucket is public, as GetBucketPolicyStatus reports it, or `None` if it cannot be read.
    pub async fn is_public(&self, bucket: &str) -> Option<bool> {
        Some(self.bucket_access(bucket).await.ok()?.settings.is_public())
    }

    /// Returns the trace of recent requests, which operators can watch.
    pub fn trace(&self) -> Arc<RequestTrace> {
        self.trace.clone()
    }

    /// Handles one request. Every failure is converted into an S3 error response.
    ///
    /// The futures of rare kinds of request are boxed, because this future is copied for each request.
    pub async fn handle(self: &Arc<Self>, peer: Option<Peer>, request: http::Request<Body>) -> Response {
        let (mut head, body) = request.into_parts();
        let found = Remote::find(peer, &mut head, &self.config.trusted_proxies);
        let remote = *found.as_ref().unwrap_or(&Remote::direct(peer));
        let request_id = self.request_ids.next();
        let target = Target::parse(&head, &self.config.domains);
        let mut log = AccessLog::new(self, &request_id, &head, remote);
        log.set_target(target.as_ref().ok());
        let website = name_of_host(&head, &self.config.website_domains);
        let bucket = website.clone().or_else(|| target.as_ref().ok()?.bucket().map(str::to_owned));
        let context = log.context();
        let (method, path) = (head.method.clone(), head.uri.path().to_owned());
        let cors_headers = head.headers.contains_key(ORIGIN).then(|| head.headers.clone());
        let span = tracing::info_span!("request", request_id, bucket, operation = tracing::field::Empty);
        let known = target.as_ref().ok().cloned();
        let is_root = website.is_none() && matches!(target, Ok(Target::Service));
        let pointer =
            self.config.console.filter(|_| is_root).and_then(|console| console.page(&head, &self.config.plain_hosts));
        let found = self.check_write_pause(&head, known.as_ref()).and(found);
        let reply = match (found, website) {
            #[cfg(feature = "tables")]
            (found, None) if iceberg::is_call(self, &head) => {
                Ok(Box::pin(iceberg::handle(self, &head, body, found, &mut log)).instrument(span).await)
            }
            (Err(error), _) => Err(error),
            (_, Some(bucket)) => {
                Ok(Box::pin(self.serve_website(&bucket, &head, remote, &request_id, &mut log)).instrument(span).await)
            }
            (_, None) => self.dispatch_request(head, body, target, remote, &mut log).instrument(span).await,
        };
        let mut response = reply.unwrap_or_else(|error| {
            log.set_error(&error);
            let (target, request_id, host_id) = (known.as_ref(), request_id.as_str(), self.host_id.as_str());
            response::error(&error, &ErrorContext { method: &method, path: &path, target, request_id, host_id })
        });
        admit::settle(&context, &mut response).await;
        if let Some(page) = pointer {
            console_pointer::show(page, &mut response);
        }
        if let Some(delayed) = response.extensions_mut().remove::<DelayedResponse>() {
            let (context, request_id, host_id) = (context.clone(), request_id.clone(), self.host_id.clone());
            let method = method.clone();
            *response.body_mut() = delayed.into_body(self.env.clock.clone(), move |error| {
                context.failure(&error);
                let (target, request_id, host_id) = (known.as_ref(), request_id.as_str(), host_id.as_str());
                response::error(&error, &ErrorContext { method: &method, path: &path, target, request_id, host_id })
            });
        }
        if let Some(listening) = response.extensions_mut().remove::<Listening>() {
            *response.body_mut() = listening.into_body(self.clone());
        }
        if let Some(bucket) = bucket
            && context.lack_bucket()
            && let Ok(access) = self.bucket_access(&bucket).await
        {
            context.bucket(&access);
        }
        let headers = response.headers_mut();
        response::set(headers, HeaderName::from_static("x-amz-request-id"), &request_id);
        response::set(headers, HeaderName::from_static("x-amz-id-2"), &self.host_id);
        headers.insert(SERVER, HeaderValue::from_static("Stonecrop"));
        response::set(headers, DATE, &timestamp::http_date(self.env.clock.now()));
        if let Some(sent) = cors_headers.filter(|_| method != Method::OPTIONS) {
            operation::allow_cors(self, (&method, &sent), context.settings().as_deref(), headers);
        }
        log.attach(response)
    }

    /// Refuses a request that may write, while writes are paused.
    fn check_write_pause(&self, head: &Parts, target: Option<&Target>) -> Result<()> {
        if head.method.is_safe() || matches!(target, Some(Target::Service)) {
            return Ok(());
        }
        let Some(reason) = self.config.write_pause.borrow().clone() else { return Ok(()) };
        Err(Error::with_message(ErrorCode::ServiceUnavailable, format!("Please try again later: {reason}.")))
    }

    async fn dispatch_request(
        &self,
        head: Parts,
        body: Body,
        target: Result<Target>,
        remote: Remote,
        log: &mut AccessLog,
    ) -> Result<Response> {
        check_head(&head)?;
        if head.method == Method::OPTIONS {
            return operation::preflight(self, &head, &target?, &log.context()).await;
        }
        if let Some(path) = minio::admin::path(self, &head, target.as_ref().ok()).await {
            return Ok(Box::pin(minio::admin::handle(self, (&head, path), body, remote, log)).await);
        }
        if let Ok(Target::Service) = &target
            && iam_call::is_call(&head)
        {
            return Ok(Box::pin(self.handle_iam_call(head, body, remote, log)).await);
        }
        let is_accelerated = is_accelerated(&head, &self.config.domains)?;
        let origin = Origin { remote, is_accelerated, context: log.context(), seen_at: None };
        if let Ok(Target::Bucket(bucket)) = &target
            && form::is_form(&head)
        {
            return Box::pin(self.post_form(bucket, &head, body, origin, log)).await;
        }
        if let Ok(target) = &target
            && let Some(attempt) = Attempt::new(self, &head, target)
        {
            return Box::pin(attempt.serve((head, body), target.clone(), origin, log)).await;
        }
        self.serve_operation((head, body), target, origin, None, log).await
    }

    /// Authenticates a request, and performs its S3 operation. With an `attempt`, the result is not yet confirmed.
    pub(crate) async fn serve_operation(
        &self,
        (head, body): (Parts, Body),
        target: Result<Target>,
        origin: Origin,
        attempt: Option<&Attempt<'_>>,
        log: &mut AccessLog,
    ) -> Result<Response> {
        let query = Query::parse(head.uri.query().unwrap_or_default())?;
        let known_target = target.as_ref().ok();
        let (Authenticated { signature, payload }, seen_at) =
            self.authenticate_in(attempt, &head, &query, known_target).await?;
        let origin = Origin { seen_at, ..origin };
        let mut headers = head.headers;
        if signature.as_ref().is_some_and(|signature| signature.presigned) {
            hoist(&query, &mut headers);
        }
        let target = target?;
        let copies = headers.contains_key("x-amz-copy-source");
        let operation = match Operation::choose(&Call { method: &head.method, target: &target, query: &query, copies })?
        {
            Operation::PutObject if snowball::is_requested(&headers) => Operation::PutObjectExtract,
            operation => operation,
        };
        let caller = Caller::of(signature.as_ref());
        log.set_operation(operation.name(), &caller);
        tracing::Span::current().record("operation", operation.name());
        if let Some(attempt) = attempt {
            // A failure here must not start a second wait for the quorum, to look up the bucket for the logs.
            attempt.admit(operation, &headers).await.inspect_err(|_| origin.context.operation(operation))?;
        }
        minio::refusal::check(operation, &target, &query, &headers)?;
        let body = self.body(body, payload, &headers, log.received())?;
        let request = Request { query, headers, ..Request::new(operation, target, body, caller, origin) };
        #[cfg(feature = "tables")]
        if request.caller.table_scope().is_some() {
            return Box::pin(iceberg::perform_on_files(self, request, log)).await;
        }
        self.perform(request, Some(log)).await
    }

    /// Handles a form upload as the equivalent PutObject.
    async fn post_form(
        &self,
        bucket: &str,
        head: &Parts,
        body: Body,
        mut origin: Origin,
        log: &mut AccessLog,
    ) -> Result<Response> {
        tracing::Span::current().record("operation", form::OPERATION);
        let body = self.body(body, Payload::Unsigned, &head.headers, log.received())?;
        let mut form = Form::read(bucket, head, origin.remote, body).await?;
        let claimed = form.claim()?.map(|claim| self.authenticator.form_access_key(&claim)).transpose()?;
        let signature = match claimed {
            Some(access_key) => {
                let Found { known, found_at } = self.find(&access_key, form.token()).await?;
                origin.seen_at = found_at;
                Some(form.verify(&self.authenticator, known, self.env.clock.now())?)
            }
            None => None,
        };
        let caller = Caller::of(signature.as_ref());
        log.set_operation(form::OPERATION, &caller);
        let (sent, put) = form.open();
        let body = self.body(put.body, Payload::Unsigned, &put.headers, Arc::default())?;
        log.set_target(Some(&put.target));
        let request = Request::new(Operation::PutObject, put.target, body, caller, origin);
        sent.respond(self.perform(Request { headers: put.headers, ..request }, Some(log)).await)
    }

    /// Authorizes `request` and runs its operation. `log` supplies the request details for event notifications.
    pub(crate) async fn perform(&self, mut request: Request, log: Option<&AccessLog>) -> Result<Response> {
        let operation = request.operation;
        admit::caller(self, &mut request, log.map_or(&Method::GET, AccessLog::method)).await?;
        request.context.operation(operation);
        let Authorization { permit, may_list, charged } = version_id::authorize(self, &mut request).await?;
        admit::shared(&mut request).await?;
        request.may_list = may_list;
        if let Some(access) = request.access.as_mut().filter(|access| access.bucket.has_consumers) {
            access.bucket.has_consumers = !self.config.is_internal;
            access.bucket.cause = log.map(|log| Arc::new(log.cause(operation)));
        }
        let visibility = SnapshotVisibility::of(&request);
        let public_ids = PublicIds::of(self, &request);
        let priority = request.context.ticket().map(|ticket| ticket.priority()).unwrap_or_default();
        let permitted = permit.map(|permit| self.permitted(&permit));
        let mut outcome = priority.scope(std::pin::pin!(operation.run(self, permitted.as_ref(), request))).await;
        if let Some(public_ids) = public_ids {
            public_ids.translate(&mut outcome).await;
        }
        let mut response = match outcome {
            Err(error) if error.code() == ErrorCode::StorageFull => return Err(visibility.storage_full(self).await),
            response => response.map_err(|error| hide_missing(error, may_list))?,
        };
        if charged {
            response::set(response.headers_mut(), HeaderName::from_static("x-amz-request-charged"), "requester");
        }
        Ok(response)
    }

    /// Wraps the body of a request for decoding and verification. `received` counts its bytes.
    ///
    /// # Errors
    ///
    /// Fails if the headers that describe the body are invalid.
    pub(crate) fn body(
        &self,
        body: Body,
        payload: Payload,
        headers: &HeaderMap,
        received: Arc<Received>,
    ) -> Result<RequestBody> {
        let chunked = headers.contains_key(TRANSFER_ENCODING);
        let content_length = if chunked { None } else { Some(content_length(headers)?.unwrap_or(0)) };
        let checksum_trailer = checksum::announced_trailer(headers)?;
        let trailers_allowed = matches!(payload, Payload::Chunked { trailers: true, .. });
        if checksum_trailer.is_some() && !trailers_allowed {
            let message = "x-amz-trailer requires an x-amz-content-sha256 that ends in -TRAILER";
            return Err(Error::with_message(ErrorCode::InvalidRequest, message));
        }
        let framing =
            BodyFraming { payload, content_length, checksum_trailer, timeout: self.config.limits.body_timeout };
        Ok(RequestBody::new(body, framing, self.env.clock.clone(), received))
    }
}

/// Checks a version that replication is about to store. Pass this function to [`Sites::new`].
///
/// # Errors
///
/// Returns the reason if no PutObject could have stored `record`.
pub fn check_replicated_record(record: &Record) -> std::result::Result<(), String> {
    operation::check_record(record).map_err(|error| error.message().to_owned())
}

/// Generates request IDs without a system call for each. They do not reveal the number of other clients' requests.
struct RequestIds {
    key: [u8; 32],
    count: AtomicU64,
}

impl RequestIds {
    fn new(env: &Env) -> Self {
        let mut key = [0; 32];
        env.entropy.fill(&mut key);
        Self { key, count: AtomicU64::new(0) }
    }

    /// Returns 16 hexadecimal digits, as on AWS.
    fn next(&self) -> String {
        let hash = blake3::keyed_hash(&self.key, &self.count.fetch_add(1, Ordering::Relaxed).to_le_bytes());
        format!("{:016X}", u64::from_le_bytes(std::array::from_fn(|index| hash.as_bytes()[index])))
    }
}

/// Generates a single request ID.
pub(crate) fn new_request_id(env: &Env) -> String {
    RequestIds::new(env).next()
}

/// Generates a server ID for `x-amz-id-2`.
pub(crate) fn new_host_id(env: &Env) -> String {
    let mut bytes = [0; 24];
    env.entropy.fill(&mut bytes);
    STANDARD.encode(bytes)
}

/// Maps `NoSuchKey` to `AccessDenied` for callers without `s3:ListBucket`, so that they cannot probe for keys.
pub(crate) fn hide_missing(error: Error, may_list: bool) -> Error {
    match error.code() {
        ErrorCode::NoSuchKey if !may_list => ErrorCode::AccessDenied.into(),
        _ => error,
    }
}

/// Checks the size of the request head, and rejects multiple `Host` headers.
pub(crate) fn check_head(head: &Parts) -> Result<()> {
    let headers: usize = head.headers.iter().map(|(name, value)| name.as_str().len() + value.len() + 4).sum();
    let target = head.uri.path_and_query().map_or(0, |target| target.as_str().len());
    if HEADER_SECTION_SIZE_MAX < headers + target {
        return Err(Error::new(ErrorCode::RequestHeaderSectionTooLarge)
            .detail("MaxSizeAllowed", HEADER_SECTION_SIZE_MAX.to_string()));
    }
    if head.headers.get_all(HOST).iter().nth(1).is_some() {
        return Err(Error::invalid_argument("Only one Host header is allowed", "Host", ""));
    }
    Ok(())
}

/// Parses `Content-Length`.
pub(crate) fn content_length(headers: &http::HeaderMap) -> Result<Option<u64>> {
    let Some(value) = headers.get(CONTENT_LENGTH) else { return Ok(None) };
    let size = value.to_str().ok().and_then(|text| text.parse().ok());
    size.map(Some).ok_or_else(|| Error::invalid_argument("Content-Length is not a number", "Content-Length", ""))
}

/// Copies the `x-amz-*` query parameters of a presigned URL into the headers. SDKs move such headers into the query,
/// where the signature also covers them. The checksum of an empty body is skipped, because the JavaScript SDK adds it
/// to every presigned upload.
fn hoist(query: &Query, headers: &mut http::HeaderMap) {
    for (name, value) in query.pairs() {
        // The query parameters of the signature itself are not copied to the headers, because they are spelled
        // `X-Amz-...`.
        let meant = name.starts_with("x-amz-") && !checksum::is_of_nothing(name, value);
        if !meant || headers.contains_key(name.as_str()) {
            continue;
        }
        if let (Ok(name), Ok(value)) = (HeaderName::try_from(name.as_str()), HeaderValue::try_from(value.as_str())) {
            headers.insert(name, value);
        }
    }
}
