//! [`Client`]: outgoing HTTP connections and requests.
//!
//! This module relies on behaviour checked in the sources of hyper 1.12, hyper-util 0.1.21 and hyper-rustls 0.27.10:
//!
//! * `hyper::client::conn` manages a single connection. It has no pool with possibly stale connections, never retries,
//!   follows no redirects and sets no timeout. It keeps the connection alive unless a response says otherwise. It
//!   accepts up to 100 headers, totalling 400 KiB.
//! * `HttpsConnector` sets no timeout either. It uses TLS if and only if the URL's scheme is `https`. It validates the
//!   certificate against the URL's host name, regardless of the address that the name resolves to.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::Env;
use http::header::HOST;
use http::{HeaderValue, Request, Response, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Body;
use hyper::client::conn::http1::{Connection, SendRequest, handshake};
use hyper_rustls::{DefaultServerNameResolver, HttpsConnector, MaybeHttpsStream};
use rustls::ClientConfig;
use tower::{ServiceExt, service_fn};

use crate::dial::{self, Socket};
use crate::{Reach, Roots};

/// Connection timeout, from name resolution to the end of the TLS handshake.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(30);

/// The timeout and the response size limit of one HTTP request.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The timeout of the request, from name resolution to the last byte of the response.
    pub time: Duration,
    /// Maximum size of the response body, in bytes.
    pub size: usize,
}

/// An HTTP/1.1 client that uses TLS for `https` URLs. Clones share all state.
#[derive(Clone)]
pub struct Client {
    env: Env,
    reach: Reach,
    tls: Arc<ClientConfig>,
}

impl Client {
    /// Creates a client that connects only to servers within `reach`, and validates their certificates against `roots`.
    pub fn new(env: &Env, reach: Reach, roots: &Roots) -> Self {
        Self { env: env.clone(), reach, tls: Arc::new(roots.config(env.clock.clone())) }
    }

    /// Connects to `server`, a URL with a scheme and a host. Each request must set its own path and `Host` header, and
    /// must wait for [`SendRequest::ready`]. Dropping the result closes the connection.
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::PermissionDenied`] if the address is not allowed, [`io::ErrorKind::TimedOut`] after 30 seconds,
    /// and any network or TLS error.
    pub async fn connect(&self, server: &Uri) -> io::Result<SendRequest<Full<Bytes>>> {
        self.connect_for(server).await
    }

    /// Connects like [`Client::connect`], for requests with any kind of body.
    ///
    /// # Errors
    ///
    /// As [`Client::connect`].
    pub async fn connect_for<B>(&self, server: &Uri) -> io::Result<SendRequest<B>>
    where
        B: Body<Data = Bytes, Error: std::error::Error + Send + Sync> + Send + 'static,
    {
        let (sender, connection) = self.within(CONNECT_TIME_MAX, self.open(server)).await?;
        // The connection's result is dropped, because its errors are reported through the request in progress.
        self.env.spawn.task("https-connection", Box::pin(async move { drop(connection.await) }));
        Ok(sender)
    }

    /// Sends `request`, which must have an absolute URL, on a new connection. Returns the complete response, regardless
    /// of its status.
    ///
    /// # Errors
    ///
    /// As [`Client::connect`], and if the response exceeds `limits`.
    pub async fn fetch(&self, request: Request<Bytes>, limits: Limits) -> io::Result<Response<Bytes>> {
        self.within(limits.time, async {
            let (sender, connection) = self.open(request.uri()).await?;
            let mut pending = pin!(exchange(sender, request, limits.size));
            // Polling the connection here instead of in a task closes it with the request, even if the peer hangs.
            tokio::select! {
                biased;
                response = &mut pending => response,
                // The connection may finish before the response has been consumed, so the response is still awaited.
                _ = connection => pending.await,
            }
        })
        .await
    }

    async fn open<B>(&self, server: &Uri) -> io::Result<(SendRequest<B>, Connection<Wire, B>)>
    where
        B: Body<Data = Bytes, Error: std::error::Error + Send + Sync> + 'static,
    {
        let dial = service_fn(|server: Uri| dial::connect(self.env.net.clone(), self.reach, server));
        let names = Arc::new(DefaultServerNameResolver::default());
        let connector = HttpsConnector::new(dial, self.tls.clone(), false, names);
        let stream = connector.oneshot(server.clone()).await.map_err(|error| match error.downcast() {
            Ok(error) => *error,
            Err(error) => io::Error::other(error),
        })?;
        handshake(stream).await.map_err(io::Error::other)
    }

    async fn within<T>(&self, time: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        tokio::select! {
            biased;
            done = work => done,
            () = self.env.clock.sleep(time) => {
                Err(io::Error::new(io::ErrorKind::TimedOut, "timed out waiting for the server"))
            }
        }
    }
}

/// Returns whether a connection failed because the server's certificate did not pass validation.
pub fn is_untrusted(error: &io::Error) -> bool {
    let mut cause: Option<&(dyn std::error::Error + 'static)> = error.get_ref().map(|inner| inner as _);
    while let Some(error) = cause {
        if matches!(error.downcast_ref(), Some(rustls::Error::InvalidCertificate(_))) {
            return true;
        }
        // `io::Error::source` skips the wrapped error, so `get_ref` is needed to reach it.
        let wrapped = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        cause = wrapped.map(|inner| inner as _).or_else(|| error.source());
    }
    false
}

/// The transport of a connection: a socket, with or without TLS.
type Wire = MaybeHttpsStream<Socket>;

/// Sends one request and reads the response.
async fn exchange(
    mut sender: SendRequest<Full<Bytes>>,
    request: Request<Bytes>,
    size_max: usize,
) -> io::Result<Response<Bytes>> {
    let (mut head, body) = request.into_parts();
    let host = head.uri.authority().map_or("", |authority| authority.as_str());
    // Credentials in the URL must not appear in the `Host` header.
    let host = host.rsplit('@').next().unwrap_or_default();
    head.headers.insert(HOST, HeaderValue::try_from(host).map_err(io::Error::other)?);
    head.uri = head.uri.path_and_query().map_or(Uri::from_static("/"), |path| path.clone().into());
    let request = Request::from_parts(head, Full::new(body));
    let (head, body) = sender.send_request(request).await.map_err(io::Error::other)?.into_parts();
    let body = Limited::new(body, size_max).collect().await.map_err(io::Error::other)?;
    Ok(Response::from_parts(head, body.to_bytes()))
}
