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
use futures_util::TryFutureExt;
use futures_util::future::BoxFuture;
use http::header::{self, HOST};
use http::{HeaderMap, HeaderValue, Request, Response, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Body;
use hyper::client::conn::http1::{Connection, SendRequest, handshake};
use hyper_rustls::{DefaultServerNameResolver, HttpsConnector, MaybeHttpsStream};
use hyper_util::client::legacy::connect::proxy::Tunnel;
use rustls::ClientConfig;
use tower::{ServiceExt, service_fn};

use crate::dial::{self, Socket, within};
use crate::{Proxies, Proxy, Reach, Roots};

/// The `User-Agent` of outgoing requests.
pub const USER_AGENT: HeaderValue = HeaderValue::from_static(concat!("stonecrop/", env!("CARGO_PKG_VERSION")));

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
    proxies: Proxies,
}

impl Client {
    /// Creates a client that connects only to servers within `reach`, and validates their certificates against `roots`.
    pub fn new(env: &Env, reach: Reach, roots: &Roots) -> Self {
        Self { env: env.clone(), reach, tls: Arc::new(roots.config(env.clock.clone())), proxies: Proxies::default() }
    }

    /// Makes the client connect through `proxies`. Callers of [`Client::connect`] must apply [`Client::forwarder`].
    #[must_use]
    pub fn through(self, proxies: Proxies) -> Self {
        Self { proxies, ..self }
    }

    /// Returns the proxy that receives the requests to `server` themselves, which then need [`Proxy::forward`].
    /// Returns `None` for a direct connection and for a tunnel.
    pub fn forwarder(&self, server: &Uri) -> Option<Proxy> {
        let is_forwarded = self.reach == Reach::Everywhere && server.scheme_str() == Some("http");
        self.proxies.select(server).ok().flatten().filter(|_| is_forwarded)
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
        let (sender, connection) = within(&self.env, CONNECT_TIME_MAX, self.open(server)).await?;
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
        within(&self.env, limits.time, async {
            let (sender, connection) = self.open(request.uri()).await?;
            let forwarder = self.forwarder(request.uri());
            let mut pending = pin!(exchange(sender, request, forwarder, limits.size));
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
        handshake(self.open_wire(server).await?).await.map_err(io::Error::other)
    }

    /// Connects to `server`, directly or through its proxy, and starts TLS for `https`.
    fn open_wire(&self, server: &Uri) -> BoxFuture<'static, io::Result<Wire>> {
        let client = self.clone();
        let dial = service_fn(move |server: Uri| client.clone().open_socket(server));
        let names = Arc::new(DefaultServerNameResolver::default());
        let opening = HttpsConnector::new(dial, self.tls.clone(), false, names).oneshot(server.clone());
        Box::pin(opening.map_err(|error| {
            let error = error.downcast::<io::Error>().map_or_else(io::Error::other, |error| *error);
            match tls_error(&error) {
                Some(rustls::Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType)) => io::Error::new(
                    error.kind(),
                    "the server does not use TLS on this port: check the port, or use http://",
                ),
                _ => error,
            }
        }))
    }

    async fn open_socket(self, server: Uri) -> io::Result<Socket> {
        if self.reach == Reach::Public && server.scheme_str() != Some("https") {
            return Err(dial::refused("only https is allowed"));
        }
        let Some(proxy) = self.proxies.select(&server)? else {
            return dial::connect(self.env, self.reach, server).await;
        };
        let (host, port) = dial::address_of(&server)?;
        if self.reach != Reach::Everywhere {
            // The proxy gets a checked address, because it could resolve the name to a forbidden one.
            let addresses = self.reach.resolve(self.env.net.as_ref(), &host, port).await?;
            return dial::first_success(&self.env, addresses, |address| self.tunnel(&proxy, address.to_string())).await;
        }
        if self.forwarder(&server).is_none() {
            return self.tunnel(&proxy, format!("{}:{port}", server.host().unwrap_or_default())).await;
        }
        self.for_proxy().open_wire(&proxy.url).await.map(Socket::over).map_err(|error| proxy.failure(&error))
    }

    /// Opens a tunnel to `target`, `HOST:PORT`, with the method CONNECT.
    async fn tunnel(&self, proxy: &Proxy, target: String) -> io::Result<Socket> {
        let mut headers = HeaderMap::from_iter([(header::USER_AGENT, USER_AGENT)]);
        headers.extend(proxy.authorization.clone().map(|value| (header::PROXY_AUTHORIZATION, value)));
        let (client, target) = (self.for_proxy(), Uri::try_from(target).map_err(io::Error::other)?);
        let tunnel = Tunnel::new(proxy.url.clone(), service_fn(move |url: Uri| client.open_wire(&url)));
        let opening: BoxFuture<'static, _> = Box::pin(tunnel.with_headers(headers).oneshot(target));
        opening.await.map(Socket::over).map_err(|error| proxy.failure(&error))
    }

    /// Returns the client for the connection to a proxy, whose address comes from the process's own environment.
    fn for_proxy(&self) -> Self {
        Self { reach: Reach::Everywhere, proxies: Proxies::default(), ..self.clone() }
    }
}

/// Returns whether a connection failed because the server's certificate did not pass validation.
pub fn is_untrusted(error: &io::Error) -> bool {
    matches!(tls_error(error), Some(rustls::Error::InvalidCertificate(_)))
}

/// Returns the TLS error among the causes of `error`.
fn tls_error(error: &io::Error) -> Option<&rustls::Error> {
    let mut cause: Option<&(dyn std::error::Error + 'static)> = error.get_ref().map(|inner| inner as _);
    while let Some(error) = cause {
        if let Some(error) = error.downcast_ref() {
            return Some(error);
        }
        // `io::Error::source` skips the wrapped error, so `get_ref` is needed to reach it.
        let wrapped = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        cause = wrapped.map(|inner| inner as _).or_else(|| error.source());
    }
    None
}

/// The transport of a connection: a socket, with or without TLS.
type Wire = MaybeHttpsStream<Socket>;

/// Sends one request and reads the response.
async fn exchange(
    mut sender: SendRequest<Full<Bytes>>,
    request: Request<Bytes>,
    forwarder: Option<Proxy>,
    size_max: usize,
) -> io::Result<Response<Bytes>> {
    let (mut head, body) = request.into_parts();
    let host = head.uri.authority().map_or("", |authority| authority.as_str());
    // Credentials in the URL must not appear in the `Host` header.
    let host = host.rsplit('@').next().unwrap_or_default();
    head.headers.insert(HOST, HeaderValue::try_from(host).map_err(io::Error::other)?);
    head.headers.entry(header::USER_AGENT).or_insert(USER_AGENT);
    let server = head.uri.clone();
    head.uri = head.uri.path_and_query().map_or(Uri::from_static("/"), |path| path.clone().into());
    let mut request = Request::from_parts(head, Full::new(body));
    if let Some(proxy) = forwarder {
        proxy.forward(&server, &mut request).map_err(io::Error::other)?;
    }
    let (head, body) = sender.send_request(request).await.map_err(io::Error::other)?.into_parts();
    let body = Limited::new(body, size_max).collect().await.map_err(io::Error::other)?;
    Ok(Response::from_parts(head, body.to_bytes()))
}
