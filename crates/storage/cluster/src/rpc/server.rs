//! [`Server`]: the RPC server.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use env::{Clock, Env, Listener, Stream};
use http::{Request, StatusCode};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::RwLock;
use placement::NodeId;
use tokio::sync::{Semaphore, watch};

use super::call::{Call, Class, Handler, Method};
use super::levels::{self, FeatureLevels};
use super::tls::Tls;
use super::wire::{self, Pieces};

/// Timeout of the TLS handshake.
const GREETING_DEADLINE: Duration = Duration::from_secs(5);

/// Maximum number of open connections. Further ones are closed immediately.
const CONNECTIONS_MAX: usize = 4096;

/// How long the RPC server keeps an idle connection, whose client uses other connections or has vanished. Clients close
/// idle connections earlier (`peers.rs`).
const IDLE_TIME_MAX: Duration = Duration::from_secs(300);

/// Timeout for a call to get a concurrency permit.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(2);

/// Backoff after `accept` fails, most likely for lack of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// Counts the calls that have started and ended on one connection.
#[derive(Clone, Default)]
struct Activity {
    begun: Arc<AtomicU64>,
    ended: Arc<AtomicU64>,
}

/// A guard that counts a call as in flight until it is dropped.
struct CallUnderWay(Activity);

impl Activity {
    fn begin(&self) -> CallUnderWay {
        self.begun.fetch_add(1, Ordering::Relaxed);
        CallUnderWay(self.clone())
    }

    /// Resolves once the connection has been idle for [`IDLE_TIME_MAX`].
    async fn cease(&self, clock: &dyn Clock) {
        loop {
            let before = self.begun.load(Ordering::Relaxed);
            clock.sleep(IDLE_TIME_MAX).await;
            let (begun, ended) = (self.begun.load(Ordering::Relaxed), self.ended.load(Ordering::Relaxed));
            if begun == before && ended == begun {
                return;
            }
        }
    }
}

impl Drop for CallUnderWay {
    fn drop(&mut self) {
        self.0.ended.fetch_add(1, Ordering::Relaxed);
    }
}

/// Authorizes incoming calls and dispatches them to their handlers.
pub(crate) struct Server {
    env: Env,
    levels: Arc<FeatureLevels>,
    tls: Arc<Tls>,
    handlers: RwLock<BTreeMap<Method, Arc<dyn Handler>>>,
    /// The nodes that were removed from the cluster.
    banned: RwLock<Vec<NodeId>>,
    control: Semaphore,
    metadata: Semaphore,
    bulk: Semaphore,
    connections: Arc<Semaphore>,
}

impl Server {
    pub(crate) fn new(env: Env, levels: Arc<FeatureLevels>, tls: Arc<Tls>) -> Arc<Self> {
        Arc::new(Self {
            env,
            levels,
            tls,
            handlers: RwLock::default(),
            banned: RwLock::default(),
            control: Semaphore::new(256),
            metadata: Semaphore::new(256),
            bulk: Semaphore::new(256),
            connections: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
        })
    }

    /// Registers `handler` for `methods`. A call without a handler is refused as overload, so that the caller retries.
    pub(crate) fn register(&self, methods: &[Method], handler: Arc<dyn Handler>) {
        let mut handlers = self.handlers.write();
        for &method in methods {
            handlers.insert(method, handler.clone());
        }
    }

    /// Refuses calls from `nodes`, even with a valid certificate.
    pub(crate) fn ban(&self, nodes: Vec<NodeId>) {
        *self.banned.write() = nodes;
    }

    /// Accepts connections until `stopping` is set, and then closes all of them.
    pub(crate) async fn run(self: Arc<Self>, mut listener: Box<dyn Listener>, stopping: watch::Receiver<bool>) {
        let mut stopped = stopping.clone();
        loop {
            let accepted = tokio::select! {
                biased;
                _ = stopped.wait_for(|stopping| *stopping) => return,
                accepted = listener.accept() => accepted,
            };
            let stream = match accepted {
                Ok((stream, _)) => stream,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept connections from other nodes");
                    self.env.clock.sleep(ACCEPT_BACKOFF).await;
                    continue;
                }
            };
            let Ok(permit) = self.connections.clone().try_acquire_owned() else {
                tracing::warn!("too many connections from other nodes: closed a new connection");
                continue;
            };
            let (server, mut stopped) = (self.clone(), stopping.clone());
            let serve = async move {
                tokio::select! {
                    biased;
                    _ = stopped.wait_for(|stopping| *stopping) => {}
                    () = server.serve(stream) => {}
                }
                drop(permit);
            };
            // The task that serves the connection ends with it, or when the server stops.
            self.env.spawn.task("node-connection", Box::pin(serve));
        }
    }

    async fn serve(self: Arc<Self>, stream: Box<dyn Stream>) {
        let greeted = tokio::select! {
            biased;
            greeted = self.tls.accept(stream) => greeted,
            () = self.env.clock.sleep(GREETING_DEADLINE) => return,
        };
        let (node, stream) = match greeted {
            Ok(greeted) => greeted,
            Err(error) => {
                tracing::debug!(%error, "TLS handshake of an incoming connection failed");
                return;
            }
        };
        let activity = Activity::default();
        let service = service_fn(|request| {
            let (server, call) = (self.clone(), activity.begin());
            async move {
                let response = server.respond(node, request).await;
                drop(call);
                Ok::<_, Infallible>(response)
            }
        });
        let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
        tokio::select! {
            biased;
            ended = connection => if let Err(error) = ended {
                tracing::debug!(%error, "connection from a node failed");
            },
            () = activity.cease(self.env.clock.as_ref()) => tracing::debug!("closing an idle connection from a node"),
        }
    }

    async fn respond(&self, from: Option<NodeId>, request: Request<Incoming>) -> http::Response<Pieces> {
        let result = self.handle_request(from, request).await;
        let mut response = result.unwrap_or_else(wire::refusal);
        response.headers_mut().insert(levels::HIGHEST, self.levels.highest().into());
        response
    }

    async fn handle_request(
        &self,
        from: Option<NodeId>,
        request: Request<Incoming>,
    ) -> Result<http::Response<Pieces>, StatusCode> {
        let (level, method) = Method::of_path(request.uri().path()).ok_or(StatusCode::BAD_REQUEST)?;
        let is_member = from.is_some_and(|from| !self.banned.read().contains(&from));
        if !is_member && !method.is_open() {
            return Err(StatusCode::FORBIDDEN);
        }
        if self.levels.highest() < level {
            return Err(StatusCode::BAD_REQUEST);
        }
        // Refuse a caller whose release does not support the cluster's feature level. A joining node is exempt, so that
        // the join handler can return the reason for the refusal.
        if !method.is_open() && levels::highest_of(request.headers()) < self.levels.own() {
            return Err(StatusCode::SERVICE_UNAVAILABLE);
        }
        let handler = self.handlers.read().get(&method).cloned();
        let handler = handler.ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
        // The concurrency permit is acquired before the body is read, so that waiting calls hold no buffers.
        let _permit = tokio::select! {
            biased;
            permit = self.turns(method.class()).acquire() => permit.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?,
            () = self.env.clock.sleep(PERMIT_TIMEOUT) => return Err(StatusCode::SERVICE_UNAVAILABLE),
        };
        let call = tokio::select! {
            biased;
            call = wire::read_call(&self.env, method, request) => call?,
            () = self.env.clock.sleep(wire::DEADLINE_MAX) => return Err(StatusCode::REQUEST_TIMEOUT),
        };
        self.hand_over(handler.as_ref(), from.unwrap_or(NodeId(0)), call).await
    }

    async fn hand_over(
        &self,
        handler: &dyn Handler,
        from: NodeId,
        call: Call,
    ) -> Result<http::Response<Pieces>, StatusCode> {
        let mut expired = self.env.clock.sleep(call.deadline);
        let response = tokio::select! {
            biased;
            response = handler.handle(from, call) => response,
            // The caller has timed out, so the handler is cancelled.
            () = &mut expired => return Err(StatusCode::REQUEST_TIMEOUT),
        };
        let response = response.ok_or(StatusCode::BAD_REQUEST)?;
        if response.is_refusal { Err(StatusCode::SERVICE_UNAVAILABLE) } else { Ok(wire::response(response)) }
    }

    fn turns(&self, class: Class) -> &Semaphore {
        match class {
            Class::Control => &self.control,
            Class::Metadata => &self.metadata,
            Class::Bulk => &self.bulk,
        }
    }
}
