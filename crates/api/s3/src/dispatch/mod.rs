//! [`Frontend`]: takes one request through all steps, from its head to its response.
//!
//! IAM and STS (`iam_call`), MinIO's admin protocol (`minio_call`), websites and the Iceberg catalog (`entrance`) share
//! the S3 address. `routes` mounts the frontend, and protects the routes of other services.

mod attempt;
#[cfg(feature = "tables")]
pub mod entrance;
mod iam_call;
mod minio_call;
pub(crate) mod routes;
#[cfg(feature = "tables")]
mod table_files;
mod website;

use std::sync::Arc;

use admission::Gate;
use axum::body::Body;
use bucket_access::SettingsCache;
use delivery::BucketLogs;
use env::Env;
use http::header::{DATE, ORIGIN, SERVER};
use http::request::Parts;
use http::{HeaderName, HeaderValue, Method};
use iam_api::IamApi;
use identity::Found;
use minio_admin::MinioAdmin;
use oidc::Issuers;
use replication_wire::Record;
use s3_wire::timestamp;
use s3_wire::uri::Query;
use tracing::Instrument;

use crate::authenticate::{Attempt, Authenticated, Caller, Payload};
use crate::authorize::storage_full::SnapshotVisibility;
use crate::authorize::version_id::{self, PublicIds};
use crate::authorize::{Authorization, Backend, admit};
use crate::config::Config;
use crate::decode::form::{self, Form};
use crate::error::{Error, ErrorCode, Result, hide_missing};
use crate::listen::{Peer, Remote, RequestIds, check_head, find_remote, new_host_id};
use crate::operate::extension::receive::check_record;
use crate::operate::minio::listen::Listening;
use crate::operate::{self, Context, DelayedResponse};
use crate::protocol::header::{checksum, metadata};
use crate::protocol::response::{self, ErrorContext};
use crate::protocol::{Call, Operation, Response, Target, is_accelerated, minio, name_of_host};
use crate::request::body::BufferedBodies;
use crate::request::{Origin, Request};
use crate::respond::observer::Observer;
use crate::respond::trace::RequestTrace;
use crate::respond::{AccessLog, Recorders, console_pointer, cors};
pub use iam_call::iam_router;

/// The S3 API over one [`Backend`].
pub struct Frontend {
    /// Rate limits and fair queuing. The owner of the frontend runs the gate.
    pub gate: Arc<Gate>,
    context: Arc<Context>,
    iam_api: IamApi,
    /// The server of MinIO's admin protocol. Without it, the routes of that protocol are refused.
    minio_admin: Option<MinioAdmin>,
    /// The server of the Iceberg catalog's protocol. Without it, the paths of that protocol name no bucket.
    #[cfg(feature = "tables")]
    entrance: Option<Box<dyn entrance::Entrance>>,
    /// The memory for catalog bodies that must be read before their signature can be verified. It is separate, so that
    /// they cannot delay verified requests.
    unverified_bodies: BufferedBodies,
    recorders: Arc<Recorders>,
    /// The ID of this server in `x-amz-id-2`.
    host_id: String,
    request_ids: RequestIds,
}

impl Frontend {
    /// Creates a frontend that serves `backend`. It starts no background task.
    pub fn new(env: Env, backend: Backend, config: Config) -> Self {
        let host_id = new_host_id(&env);
        let request_ids = RequestIds::new(&env);
        let (limits, clock) = (&config.limits, &env.clock);
        let recorders = Recorders {
            logs: Arc::new(BucketLogs::new(clock.clone(), &host_id, limits.bucket_log_bytes_max)),
            trace: Arc::new(RequestTrace::new(clock.clone())),
            metrics: Arc::default(),
            observers: Vec::new(),
        };
        let unverified_bodies =
            BufferedBodies::new(limits.unverified_bytes_max(), limits.http.body_timeout, clock.clone())
                .within(backend.working_memory.clone());
        let issuers = Issuers::new(env.clone(), config.private_issuers, config.authorities.clone());
        let iam_api = IamApi::new(env.clone(), backend.directory.clone(), issuers, config.region.clone());
        let context = Arc::new(Context::new(env, backend, config));
        Self {
            gate: context.gate.clone(),
            context,
            iam_api,
            minio_admin: None,
            #[cfg(feature = "tables")]
            entrance: None,
            unverified_bodies,
            recorders: Arc::new(recorders),
            host_id,
            request_ids,
        }
    }

    /// Sets the observers that are notified of every request.
    #[must_use]
    pub fn observed_by(self, observers: Vec<Arc<dyn Observer>>) -> Self {
        Self { recorders: Arc::new(Recorders { observers, ..Recorders::clone(&self.recorders) }), ..self }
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
        find_remote(head.extensions.get().copied(), head, &self.context.config)
    }

    /// Returns whether a bucket is public, as GetBucketPolicyStatus reports it, and whether public ACLs of its objects
    /// take effect. Returns `None` if its settings cannot be read.
    pub async fn openness(&self, bucket: &str) -> Option<(bool, bool)> {
        let settings = self.context.bucket_access(bucket).await.ok()?.settings;
        Some((settings.is_public(), settings.honours_public_acls()))
    }

    /// Returns the trace of recent requests, which operators can watch.
    pub fn trace(&self) -> Arc<RequestTrace> {
        self.recorders.trace.clone()
    }

    /// Returns the lines of server access logs, which the owner of the frontend delivers.
    pub fn bucket_logs(&self) -> Arc<BucketLogs> {
        self.recorders.logs.clone()
    }

    /// Returns the cache of bucket settings, so that deliveries can share its memory.
    pub fn settings(&self) -> Arc<SettingsCache> {
        self.context.settings.clone()
    }

    /// Handles one request. Every failure is converted into an S3 error response.
    ///
    /// The futures of rare kinds of request are boxed, because this future is copied for each request.
    pub async fn handle(&self, peer: Option<Peer>, request: http::Request<Body>) -> Response {
        let (mut head, body) = request.into_parts();
        let config = &self.context.config;
        let found = find_remote(peer, &mut head, config);
        let remote = *found.as_ref().unwrap_or(&Remote::direct(peer));
        let request_id = self.request_ids.next();
        let target = Target::parse(&head, &config.domains);
        let mut log = AccessLog::new(&self.context, self.recorders.clone(), &request_id, &head, remote);
        log.set_target(target.as_ref().ok());
        let website = name_of_host(&head, &config.website_domains);
        let bucket = website.clone().or_else(|| target.as_ref().ok()?.bucket().map(str::to_owned));
        let context = log.context();
        let (method, path) = (head.method.clone(), head.uri.path().to_owned());
        let cors_headers = head.headers.contains_key(ORIGIN).then(|| head.headers.clone());
        let span = tracing::info_span!("request", request_id, bucket, operation = tracing::field::Empty);
        let known = target.as_ref().ok().cloned();
        let is_root = website.is_none() && matches!(target, Ok(Target::Service));
        let pointer = config.console.filter(|_| is_root).and_then(|console| console.page(&head, &config.plain_hosts));
        let found = self.check_write_pause(&head, known.as_ref()).and(self.check_observers()).and(found);
        let reply = match (found, website) {
            #[cfg(feature = "tables")]
            (found, None) if let Some(entrance) = self.entrance_of(&head) => {
                let body = check_head(&head).and(found).map(|_| body);
                let exchange = entrance::Exchange::new(self, &head, remote, &mut log);
                Ok(entrance.respond(exchange, body).instrument(span).await)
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
            *response.body_mut() = delayed.into_body(self.context.env.clock.clone(), move |error| {
                context.failure(&error);
                let (target, request_id, host_id) = (known.as_ref(), request_id.as_str(), host_id.as_str());
                response::error(&error, &ErrorContext { method: &method, path: &path, target, request_id, host_id })
            });
        }
        if let Some(listening) = response.extensions_mut().remove::<Listening>() {
            *response.body_mut() = listening.into_body(self.context.clone());
        }
        if let Some(bucket) = bucket
            && context.lack_bucket()
            && let Ok(access) = self.context.bucket_access(&bucket).await
        {
            context.bucket(&access);
        }
        let headers = response.headers_mut();
        response::set(headers, HeaderName::from_static("x-amz-request-id"), &request_id);
        response::set(headers, HeaderName::from_static("x-amz-id-2"), &self.host_id);
        headers.insert(SERVER, HeaderValue::from_static("Stonecrop"));
        response::set(headers, DATE, &timestamp::http_date(self.context.env.clock.now()));
        if let Some(sent) = cors_headers.filter(|_| method != Method::OPTIONS) {
            cors::allow_cors(&self.context, (&method, &sent), context.settings().as_deref(), headers);
        }
        log.attach(response)
    }

    /// Returns why all requests are refused, as a phrase, while an observer cannot record them.
    pub fn refusal(&self) -> Option<&'static str> {
        self.recorders.observers.iter().find_map(|observer| observer.refusal())
    }

    fn check_observers(&self) -> Result<()> {
        let Some(reason) = self.refusal() else { return Ok(()) };
        Err(Error::with_message(ErrorCode::ServiceUnavailable, format!("Please try again later: {reason}.")))
    }

    /// Refuses a request that may write, while writes are paused.
    fn check_write_pause(&self, head: &Parts, target: Option<&Target>) -> Result<()> {
        if head.method.is_safe() || matches!(target, Some(Target::Service)) {
            return Ok(());
        }
        let Some(reason) = self.context.config.write_pause.borrow().clone() else { return Ok(()) };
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
            return cors::preflight(&self.context, &head, &target?, &log.context()).await;
        }
        if let Some(path) = minio_call::path(self, &head, target.as_ref().ok()).await {
            return Ok(Box::pin(minio_call::handle(self, (&head, path), body, remote, log)).await);
        }
        if let Ok(Target::Service) = &target
            && iam_call::is_call(&head)
        {
            return Ok(Box::pin(self.handle_iam_call(head, body, remote, log)).await);
        }
        let is_accelerated = is_accelerated(&head, &self.context.config.domains)?;
        let origin = Origin { remote, is_accelerated, context: log.context(), seen_at: None };
        if let Ok(Target::Bucket(bucket)) = &target
            && form::is_form(&head)
        {
            return Box::pin(self.post_form(bucket, &head, body, origin, log)).await;
        }
        if let Ok(target) = &target
            && let Some(attempt) = self.attempt(&head, target)
        {
            return Box::pin(self.serve_attempt(attempt, (head, body), target.clone(), origin, log)).await;
        }
        self.serve_operation((head, body), target, origin, None, log).await
    }

    /// Authenticates a request, and performs its S3 operation. With an `attempt`, the result is not yet confirmed.
    async fn serve_operation(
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
            self.context.keys.authenticate_in(attempt, &head, &query, known_target).await?;
        let origin = Origin { seen_at, ..origin };
        let mut headers = head.headers;
        if signature.as_ref().is_some_and(|signature| signature.presigned) {
            hoist(&query, &mut headers);
        }
        let target = target?;
        let copies = headers.contains_key("x-amz-copy-source");
        let operation = match Operation::choose(&Call { method: &head.method, target: &target, query: &query, copies })?
        {
            Operation::PutObject if metadata::is_snowball(&headers) => Operation::PutObjectExtract,
            operation => operation,
        };
        let caller = Caller::of(signature.as_ref());
        log.set_operation(operation.name(), &caller);
        tracing::Span::current().record("operation", operation.name());
        if let Some(attempt) = attempt {
            // A failure here must not start a second wait for the quorum, to look up the bucket for the logs.
            attempt.admit(operation, &headers).await.inspect_err(|_| origin.context.operation(operation))?;
        }
        minio::check(operation, &target, &query, &headers)?;
        let body = self.context.body(body, payload, &headers, log.received())?;
        let request = Request { query, headers, ..Request::new(operation, target, body, caller, origin) };
        #[cfg(feature = "tables")]
        if request.caller.table_scope().is_some() {
            return Box::pin(table_files::perform_on_files(self, request, log)).await;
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
        let body = self.context.body(body, Payload::Unsigned, &head.headers, log.received())?;
        let mut form = Form::read(bucket, head, origin.remote, body).await?;
        let claimed = form.claim()?.map(|claim| self.context.keys.authenticator.form_access_key(&claim)).transpose()?;
        let signature = match claimed {
            Some(access_key) => {
                let Found { known, found_at } = self.context.keys.find(&access_key, form.token()).await?;
                origin.seen_at = found_at;
                Some(form.verify(&self.context.keys.authenticator, known, self.context.env.clock.now())?)
            }
            None => None,
        };
        let caller = Caller::of(signature.as_ref());
        log.set_operation(form::OPERATION, &caller);
        let (sent, put) = form.open();
        let body = self.context.body(put.body, Payload::Unsigned, &put.headers, Arc::default())?;
        log.set_target(Some(&put.target));
        let request = Request::new(Operation::PutObject, put.target, body, caller, origin);
        sent.respond(self.perform(Request { headers: put.headers, ..request }, Some(log)).await)
    }

    /// Authorizes `request` and runs its operation. `log` supplies the request details for event notifications.
    async fn perform(&self, mut request: Request, log: Option<&AccessLog>) -> Result<Response> {
        let operation = request.operation;
        admit::caller(&self.context, &mut request, log.map_or(&Method::GET, AccessLog::method)).await?;
        request.context.operation(operation);
        let Authorization { permit, may_list, charged } = version_id::authorize(&self.context, &mut request).await?;
        admit::shared(&mut request).await?;
        request.may_list = may_list;
        if let Some(access) = request.access.as_mut().filter(|access| access.bucket.has_consumers) {
            access.bucket.has_consumers = !self.context.config.is_internal;
            access.bucket.cause = log.map(|log| Arc::new(log.cause(operation)));
        }
        let visibility = SnapshotVisibility::of(&request);
        let public_ids = PublicIds::of(&self.context, &request);
        let priority = request.context.ticket().map(|ticket| ticket.priority()).unwrap_or_default();
        let permitted = permit.map(|permit| self.context.permitted(&permit));
        let mut outcome =
            priority.scope(std::pin::pin!(operate::run(operation, &self.context, permitted.as_ref(), request))).await;
        if let Some(public_ids) = public_ids {
            public_ids.translate(&mut outcome).await;
        }
        let mut response = match outcome {
            Err(error) if error.code() == ErrorCode::StorageFull => {
                return Err(visibility.storage_full(&self.context).await);
            }
            response => response.map_err(|error| hide_missing(error, may_list))?,
        };
        if charged {
            response::set(response.headers_mut(), HeaderName::from_static("x-amz-request-charged"), "requester");
        }
        Ok(response)
    }
}

/// Checks a version that replication is about to store. Pass this function to [`replication::Sites::new`].
///
/// # Errors
///
/// Returns the reason if no PutObject could have stored `record`.
pub fn check_replicated_record(record: &Record) -> std::result::Result<(), String> {
    check_record(record).map_err(|error| error.message().to_owned())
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
        if let (Ok(name), Ok(value)) = (HeaderName::try_from(name.as_str()), HeaderValue::from_bytes(value.as_bytes()))
        {
            headers.insert(name, value);
        }
    }
}
