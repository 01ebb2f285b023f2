//! The HTTP server: accepts connections up to a limit, applies timeouts, and shuts down gracefully.

use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use env::{Env, ReadAheadPool};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use http::header::{CONNECTION, EXPECT};
use http::{HeaderValue, Request};
use hyper::body::{Body as _, Incoming};
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, Semaphore};
use tokio_rustls::TlsAcceptor;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

use crate::connection::{StallGuard, TrackedBody, linger};
use crate::remote::{Peer, TlsSession};
use crate::tls::{self, Wire};

/// The maximum buffer size of a connection. Headers have their own, lower limit. Bodies are read in pieces of this
/// size.
const BUFFER_SIZE_MAX: usize = 64 * 1024;

/// The unsent bytes that the kernel queues for one connection. Bytes in flight do not count, so distant clients keep
/// their speed. Without a limit, 500 slow downloads held 1.6 GiB, and the kernel dropped packets of other connections.
const UNSENT_SIZE_MAX: u32 = 128 * 1024;

/// The maximum size of a request head, beyond which hyper returns a bare 431. Above half of this size, the S3 API
/// returns its own error.
const HEADER_SECTION_SIZE_HARD_MAX: usize = 32 * 1024;

/// The maximum number of header fields in a request.
const HEADERS_MAX: usize = 128;

/// Timeouts and limits of a listener.
#[derive(Clone, Debug)]
pub struct Limits {
    /// The maximum number of concurrent connections. Further ones wait in the kernel's listen queue.
    pub connections_max: usize,
    /// The timeout for a request head, and the idle timeout between two requests on a connection.
    pub header_timeout: Duration,
    /// The timeout for receiving the next few kilobytes of a request body. It also applies to sending the next bytes of
    /// a response if `pauses_max` is reached.
    pub body_timeout: Duration,
    /// The number of clients that may stop reading a response indefinitely.
    pub pauses_max: usize,
    /// The time that a shutdown waits for requests in progress.
    pub shutdown_timeout: Duration,
    /// The time that a connection accepted just before a shutdown has to send its first request.
    pub first_request_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections_max: 4096,
            header_timeout: Duration::from_secs(60),
            body_timeout: Duration::from_secs(30),
            pauses_max: 2048,
            shutdown_timeout: Duration::from_secs(30),
            first_request_timeout: Duration::from_secs(1),
        }
    }
}

/// Serves `router` on `listener` until `shutdown` is cancelled, and then waits for requests in progress. Uses TLS if
/// there is an `acceptor`. A failure to accept a connection is logged and retried.
pub fn serve(
    env: &Env,
    listener: TcpListener,
    acceptor: Option<TlsAcceptor>,
    router: Router,
    limits: Limits,
    shutdown: CancellationToken,
) -> BoxFuture<'_, ()> {
    // Boxing makes the connection code compile in this crate, at its own optimisation level (decision 0001).
    Box::pin(accept(env, listener, acceptor, router, limits, shutdown))
}

async fn accept(
    env: &Env,
    listener: TcpListener,
    acceptor: Option<TlsAcceptor>,
    router: Router,
    limits: Limits,
    shutdown: CancellationToken,
) {
    let connections = Arc::new(Semaphore::new(limits.connections_max));
    let permits_all = u32::try_from(limits.connections_max).unwrap_or(u32::MAX);
    let pauses = Arc::new(Semaphore::new(limits.pauses_max));
    let read_ahead = ReadAheadPool::new(env.buffers.clone());
    let server = Arc::new(Server {
        env: env.clone(),
        acceptor,
        read_ahead,
        router,
        limits,
        pauses,
        shutdown: shutdown.clone(),
        has_warned: AtomicBool::new(false),
    });
    loop {
        // At the connection limit, new connections wait in the kernel's listen queue.
        let permit = tokio::select! {
            permit = connections.clone().acquire_owned() => permit.expect("the semaphore is never closed"),
            () = shutdown.cancelled() => break,
        };
        let (stream, remote) = tokio::select! {
            biased;
            // Check for shutdown first. A connection accepted after it would be closed without a response, but must
            // stay in the listen queue for the server that takes over the socket.
            () = shutdown.cancelled() => break,
            accepted = listener.accept() => match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    // Accepting fails if the client has disconnected, or if file descriptors are exhausted. Neither
                    // stops the server.
                    tracing::warn!(%error, "cannot accept a connection");
                    env.clock.sleep(ACCEPT_BACKOFF).await;
                    continue;
                }
            },
        };
        let server = server.clone();
        let connection = async move {
            server.run(stream, remote).await;
            drop(permit);
        };
        // The connection's task needs no handle: it owns a permit, and shutting down waits for all permits.
        drop(env.spawn.task("s3 connection", Box::pin(connection)));
    }
    drop(listener);
    let drained = connections.acquire_many(permits_all);
    tokio::select! {
        _ = drained => {}
        () = env.clock.sleep(server.limits.shutdown_timeout) => {
            tracing::warn!("shutdown timeout expired with requests still in progress");
        }
    }
}

/// Returns whether the client expects a `100 Continue` that hyper does not send because the body is empty.
///
/// The AWS CLI sends such a request for each empty file. It then reuses the status line of this response for the next
/// response on the connection, and parses the real one as a header. The connection must therefore be closed.
fn gets_no_continue(request: &Request<Incoming>) -> bool {
    let expects =
        request.headers().get(EXPECT).is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue"));
    expects && request.body().is_end_stream()
}

/// The delay after a failed accept, so that a persistent failure does not cause a busy loop.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// The state that all connections share.
struct Server {
    env: Env,
    /// `None` without TLS.
    acceptor: Option<TlsAcceptor>,
    read_ahead: ReadAheadPool,
    router: Router,
    limits: Limits,
    /// One permit for each client that may stop reading its response indefinitely.
    pauses: Arc<Semaphore>,
    shutdown: CancellationToken,
    /// Whether a client with the wrong URL scheme has been logged.
    has_warned: AtomicBool,
}

impl Server {
    /// Logs a client that uses the wrong URL scheme. Only the first is a warning, so that nobody can flood the log.
    fn log_wrong_scheme(&self, remote: SocketAddr) {
        let message = match self.acceptor {
            Some(_) => "a client sent plain HTTP to a TLS port: its URL must start with https://",
            None => "a client sent TLS to a plain HTTP port: its URL must start with http://",
        };
        if self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::debug!(%remote, "{message}");
        } else {
            tracing::warn!(%remote, "{message}");
        }
    }

    /// Prepares a new connection for requests, including the TLS handshake if TLS is enabled.
    async fn greet(&self, stream: TcpStream) -> io::Result<Wire> {
        let guard =
            |stream| StallGuard::new(stream, self.env.clock.clone(), self.limits.body_timeout, self.pauses.clone());
        let Some(acceptor) = &self.acceptor else { return Ok(Either::Left(guard(stream))) };
        let guard = |stream| self.read_ahead.wrap(guard(stream));
        tokio::select! {
            greeted = tls::greet(acceptor, stream, guard, &*self.env.clock, &self.shutdown) => greeted.map(Either::Right),
            () = self.env.clock.sleep(self.limits.header_timeout) => Err(io::ErrorKind::TimedOut.into()),
        }
    }

    /// Returns when a connection must close after its current request. `requested` is notified by each request.
    ///
    /// Clients do not expect a new connection to close, so its first request is awaited. The server that runs during
    /// startup shuts down while the node keeps serving, and may have just accepted a connection.
    async fn until_closing(&self, requested: &Notify) {
        self.shutdown.cancelled().await;
        tokio::select! {
            biased;
            () = requested.notified() => {}
            () = self.env.clock.sleep(self.limits.first_request_timeout) => {}
        }
    }

    /// Serves the requests of one connection until it closes.
    async fn run(&self, stream: TcpStream, remote: SocketAddr) {
        if let Err(error) = set_socket_options(&stream) {
            tracing::debug!(%error, %remote, "cannot set socket options");
        }
        let io = match self.greet(stream).await {
            Ok(io) => io,
            Err(error) if error.kind() == io::ErrorKind::Unsupported => return self.log_wrong_scheme(remote),
            Err(error) => return tracing::debug!(%error, %remote, "TLS connection not established"),
        };
        let tls = match &io {
            Either::Left(_) => None,
            Either::Right(stream) => TlsSession::of(stream.get_ref().1),
        };
        let (peer, certificate) = (Peer { address: remote, tls }, tls::client_certificate(&io));
        let (router, unread) = (self.router.clone(), Arc::new(AtomicBool::new(false)));
        let noted = unread.clone();
        let requested = Arc::new(Notify::new());
        let on_request = requested.clone();
        let service = tower::service_fn(move |mut request: Request<Incoming>| {
            on_request.notify_one();
            request.extensions_mut().insert(peer);
            if let Some(certificate) = &certificate {
                request.extensions_mut().insert(certificate.clone());
            }
            let gets_no_continue = gets_no_continue(&request);
            let request = request.map(|body| Body::new(TrackedBody::new(body, noted.clone())));
            let (reply, unread) = (router.clone().oneshot(request), noted.clone());
            Box::pin(async move {
                let mut response = reply.await?;
                // Close the connection if the request body is unread. After a rejection, a client that waited for `100
                // Continue` sends no body, but other clients do. The start of the next request is therefore unknown
                // (RFC 9110 §10.1.1).
                if unread.load(Ordering::Relaxed) || gets_no_continue {
                    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
                }
                Ok::<_, Infallible>(response)
            })
        });
        let mut connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(self.limits.header_timeout)
            .max_buf_size(BUFFER_SIZE_MAX)
            .max_header_size(HEADER_SECTION_SIZE_HARD_MAX)
            .max_headers(HEADERS_MAX)
            .serve_connection(TokioIo::new(io), TowerToHyperService::new(service));
        let mut shutting_down = pin!(self.until_closing(&requested).fuse());
        let ended = std::future::poll_fn(|context| {
            if shutting_down.as_mut().poll(context).is_ready() {
                Pin::new(&mut connection).graceful_shutdown();
            }
            // `poll_without_shutdown` would discard the buffered end of the last response.
            Pin::new(&mut connection).poll(context)
        })
        .await;
        let parts = connection.into_parts();
        if let Err(error) = ended {
            if error.is_parse() && peer.tls.is_none() && parts.read_buf.starts_with(&[tls::HANDSHAKE, 3]) {
                self.log_wrong_scheme(remote);
            }
            tracing::debug!(%error, %remote, "connection ended early");
        }
        match parts.io.into_inner() {
            io if unread.load(Ordering::Relaxed) => linger(io, &*self.env.clock, &self.shutdown).await,
            Either::Left(_) => {}
            // Send a TLS `close_notify`, without which the client may treat the response as truncated. An error is
            // ignored, because the client may already have disconnected.
            Either::Right(mut stream) => drop(stream.shutdown().await),
        }
    }
}

/// `TCP_NODELAY` sends small responses immediately. Keepalive frees the connections of vanished clients.
fn set_socket_options(stream: &TcpStream) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    env::keep_alive(stream)?;
    env::limit_unsent(stream, UNSENT_SIZE_MAX)
}
