//! One keep-alive connection to an S3 endpoint.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::Env;
use http::{HeaderMap, HeaderValue, Method, Request, Uri, header};
use http_body_util::BodyExt;
use https::{Client, Proxy};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::SendRequest;
use tokio::sync::Notify;

use crate::paced_body::{PacedBody, while_progressing};
use crate::route::Route;
use crate::sign::{Call, Cover};
use crate::{Endpoint, Error, Result};

/// How long a delayed body waits for a refusal of its request.
const BODY_DELAY: Duration = Duration::from_secs(1);

/// A successful response.
pub struct Response {
    /// The response headers.
    pub headers: HeaderMap,
    /// The length of the response body, in bytes.
    pub body_size: u64,
    /// The response body if the caller chose to keep it, otherwise empty.
    pub body: Bytes,
}

/// Whether the response body is kept or only counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// Collects the body in memory.
    Body,
    /// Discards each piece of the response body on arrival, for download benchmarks.
    Nothing,
}

/// One keep-alive connection; sends one request at a time.
pub struct Connection {
    env: Env,
    endpoint: Endpoint,
    pub(crate) transport: Transport<PacedBody>,
    /// Notified whenever the connection takes a piece of a request body.
    progress: Arc<Notify>,
}

/// An HTTP connection to one host of an endpoint, possibly through a proxy.
pub(crate) struct Transport<B> {
    pub(crate) server: Uri,
    sender: SendRequest<B>,
    forwarder: Option<Proxy>,
}

impl<B: Body<Data = Bytes, Error: std::error::Error + Send + Sync> + Send + 'static> Transport<B> {
    pub(crate) async fn open(env: &Env, endpoint: &Endpoint, server: &Uri) -> Result<Self> {
        let client = Client::new(env, endpoint.reach, &endpoint.roots).through(endpoint.proxies.clone());
        let authority = server.authority().map(ToString::to_string).unwrap_or_default();
        let sender = client.connect_for(server).await.map_err(|source| Error::Connect { authority, source })?;
        Ok(Self { server: server.clone(), sender, forwarder: client.forwarder(server) })
    }

    /// Sends a signed request. The headers that are added here are not signed, because proxies change them.
    pub(crate) async fn send(&mut self, mut request: Request<B>) -> Result<http::Response<Incoming>> {
        request.headers_mut().entry(header::USER_AGENT).or_insert(https::USER_AGENT);
        request.headers_mut().entry(header::ACCEPT_ENCODING).or_insert(HeaderValue::from_static("identity"));
        if let Some(proxy) = &self.forwarder {
            proxy.forward(&self.server, &mut request)?;
        }
        self.sender.ready().await?;
        Ok(self.sender.send_request(request).await?)
    }
}

impl Connection {
    /// Connects to `endpoint`.
    ///
    /// # Errors
    ///
    /// [`Error::Connect`] if the connection fails or the server's certificate is not trusted.
    pub async fn open(env: &Env, endpoint: &Endpoint) -> Result<Self> {
        endpoint.refresh_credentials(env).await?;
        Self::open_to(env, endpoint, &endpoint.server).await
    }

    /// Connects to `server`, which is one of the hosts of `endpoint`.
    pub(crate) async fn open_to(env: &Env, endpoint: &Endpoint, server: &Uri) -> Result<Self> {
        let transport = Transport::open(env, endpoint, server).await?;
        Ok(Self { env: env.clone(), endpoint: endpoint.clone(), transport, progress: Arc::default() })
    }

    /// Sends a signed request with an unsigned payload and waits for the complete response.
    ///
    /// # Errors
    ///
    /// [`Error::Refused`] if the status is not a success, and connection errors.
    pub async fn send(&mut self, method: Method, path: &str, body: Bytes, keep: Keep) -> Result<Response> {
        let request = self.signed(&Call::new(method, path).with_body(body), Cover::Head)?;
        self.exchange(request, keep).await
    }

    /// Sends a request whose signature also covers its body, and waits for the complete response.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::send`].
    pub async fn send_whole(&mut self, method: Method, path: &str, body: Bytes) -> Result<Response> {
        let request = self.signed(&Call::new(method, path).with_body(body), Cover::Body)?;
        self.exchange(request, Keep::Body).await
    }

    /// Sends a request with extra headers exactly once, and reads a response body of at most `size_max` bytes.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::send`], and [`Error::InvalidResponse`] for a larger body. A 404 without a body or a
    /// request ID is invalid too: a proxy without a route sends it, and it says nothing about the object.
    pub async fn send_bounded(
        &mut self,
        method: Method,
        path: &str,
        headers: HeaderMap,
        body: Bytes,
        size_max: usize,
    ) -> Result<http::Response<Bytes>> {
        self.endpoint.refresh_credentials(&self.env).await?;
        let call = Call { headers, ..Call::new(method, path).with_body(body) };
        let request = self.signed(&call, Cover::Head)?;
        let (parts, mut incoming) = self.transport.send(request).await?.into_parts();
        let mut kept = Vec::new();
        while let Some(frame) = incoming.frame().await {
            kept.extend_from_slice(&frame?.into_data().unwrap_or_default());
            if size_max < kept.len() {
                return Err(Error::InvalidResponse { operation: "the request", what: "a smaller body" });
            }
        }
        if parts.status == http::StatusCode::NOT_FOUND
            && kept.is_empty()
            && !parts.headers.contains_key("x-amz-request-id")
        {
            return Err(Error::InvalidResponse { operation: "the request", what: "an S3 response, not a plain 404" });
        }
        if !parts.status.is_success() {
            return Err(Error::refused(call.method, call.path, parts.status, &kept));
        }
        Ok(http::Response::from_parts(parts, kept.into()))
    }

    /// Returns whether the connection is known to be closed.
    pub fn is_closed(&self) -> bool {
        self.transport.sender.is_closed()
    }

    /// Calls the IAM API with the URL-encoded parameters in `form`, and waits for the complete response.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::send`].
    pub async fn call_iam(&mut self, form: String) -> Result<Response> {
        let request = self.signed(&Call::of_iam(form)?, Cover::IamCall)?;
        self.exchange(request, Keep::Body).await
    }

    /// Sends `call` and waits for the complete response, whose body is counted and discarded.
    pub async fn transfer(&mut self, call: &Call) -> Result<Response> {
        let request = self.signed(call, call.cover)?;
        self.exchange(request, Keep::Nothing).await
    }

    /// Sends `call` and waits for the response head, whatever its status. The caller must read the body to its end
    /// before the next request. The timeout restarts whenever the server accepts more of the request body.
    pub(crate) async fn begin(&mut self, call: &Call, route: &Route) -> Result<http::Response<Incoming>> {
        let request = self.endpoint.signed_for(call, route, self.env.clock.now())?;
        let mut request = request.map(|_| PacedBody::new(call.body.clone(), self.progress.clone()));
        if call.accepts_gzip {
            request.headers_mut().insert(header::ACCEPT_ENCODING, HeaderValue::from_static("gzip"));
        }
        if call.delays_body {
            request.headers_mut().insert(header::EXPECT, HeaderValue::from_static("100-continue"));
            request.body_mut().delay = Some(self.env.clock.sleep(BODY_DELAY));
        }
        while_progressing(self.env.clock.as_ref(), &self.progress, self.transport.send(request)).await
    }

    async fn exchange(&mut self, request: Request<PacedBody>, keep: Keep) -> Result<Response> {
        let (method, path) = (request.method().clone(), request.uri().to_string());
        let (parts, mut incoming) = self.transport.send(request).await?.into_parts();
        let refused = !parts.status.is_success();
        let mut kept = Vec::new();
        let mut body_size = 0;
        while let Some(frame) = incoming.frame().await {
            if let Ok(data) = frame?.into_data() {
                body_size += data.len() as u64;
                if refused || keep == Keep::Body {
                    kept.extend_from_slice(&data);
                }
            }
        }
        if refused {
            return Err(Error::refused(method, path, parts.status, &kept));
        }
        Ok(Response { headers: parts.headers, body_size, body: kept.into() })
    }

    fn signed(&self, call: &Call, cover: Cover) -> Result<Request<PacedBody>> {
        let request = self.endpoint.signed(call, cover, self.env.clock.now())?;
        Ok(request.map(|_| PacedBody::new(call.body.clone(), self.progress.clone())))
    }
}
