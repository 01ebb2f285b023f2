//! One keep-alive connection to an S3 endpoint.

use std::sync::Arc;

use bytes::Bytes;
use env::Env;
use http::{HeaderMap, HeaderValue, Method, Request};
use http_body_util::BodyExt;
use https::Client;
use hyper::body::Incoming;
use hyper::client::conn::http1::SendRequest;
use tokio::sync::Notify;

use crate::paced_body::{PacedBody, while_progressing};
use crate::sign::{Call, Cover};
use crate::{Endpoint, Error, Result};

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
    sender: SendRequest<PacedBody>,
    /// Notified whenever the connection takes a piece of a request body.
    progress: Arc<Notify>,
}

impl Connection {
    /// Connects to `endpoint`.
    ///
    /// # Errors
    ///
    /// [`Error::Connect`] if the connection fails or the server's certificate is not trusted.
    pub async fn open(env: &Env, endpoint: &Endpoint) -> Result<Self> {
        let client = Client::new(env, endpoint.reach, &endpoint.roots);
        let connect_error = |source| Error::Connect { authority: endpoint.authority().to_owned(), source };
        let sender = client.connect_for(&endpoint.server).await.map_err(connect_error)?;
        Ok(Self { env: env.clone(), endpoint: endpoint.clone(), sender, progress: Arc::default() })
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

    /// Calls the IAM API with the URL-encoded parameters in `form`, and waits for the complete response.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::send`].
    pub async fn call_iam(&mut self, form: String) -> Result<Response> {
        let request = self.signed(&Call::of_iam(form)?, Cover::IamCall)?;
        self.exchange(request, Keep::Body).await
    }

    /// Sends a PUT like [`Connection::send`], with the `Content-MD5` that buckets with object lock require.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::send`].
    pub async fn put(&mut self, path: &str, body: Bytes, content_md5: &HeaderValue) -> Result<Response> {
        let mut request = self.signed(&Call::new(Method::PUT, path).with_body(body), Cover::Head)?;
        request.headers_mut().insert("content-md5", content_md5.clone());
        self.exchange(request, Keep::Nothing).await
    }

    /// Sends `call` and waits for the response head, whatever its status. The caller must read the body to its end
    /// before the next request. The timeout restarts whenever the server accepts more of the request body.
    pub(crate) async fn begin(&mut self, call: &Call) -> Result<http::Response<Incoming>> {
        let (request, clock, progress) =
            (self.signed(call, call.cover)?, self.env.clock.clone(), self.progress.clone());
        while_progressing(clock.as_ref(), &progress, self.begin_signed(request)).await
    }

    async fn begin_signed(&mut self, request: Request<PacedBody>) -> Result<http::Response<Incoming>> {
        self.sender.ready().await?;
        Ok(self.sender.send_request(request).await?)
    }

    async fn exchange(&mut self, request: Request<PacedBody>, keep: Keep) -> Result<Response> {
        let (method, path) = (request.method().clone(), request.uri().to_string());
        let (parts, mut incoming) = self.begin_signed(request).await?.into_parts();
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
