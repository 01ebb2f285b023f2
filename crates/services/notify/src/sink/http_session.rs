//! [`HttpSession`]: sequential requests to a target on a persistent connection. Redirects are not followed.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Uri};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::http1::SendRequest;
use url::Position;

use super::{Attempt, Rejection};
use crate::dial::Dialer;
use crate::target::Target;

pub(super) struct HttpSession {
    client: https::Client,
    server: Uri,
    headers: HeaderMap,
    connection: Option<SendRequest<Full<Bytes>>>,
}

impl HttpSession {
    /// Creates an HTTP session with a target. A user name without a password is a token, which is sent with the scheme
    /// `token_scheme`.
    pub(super) fn new(dialer: &Dialer, target: &Target, token_scheme: &str) -> Attempt<Self> {
        let mut headers = HeaderMap::new();
        headers.insert(HOST, target.url[Position::BeforeHost..Position::AfterPort].parse()?);
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        headers.insert(USER_AGENT, HeaderValue::from_static(concat!("stonecrop/", env!("CARGO_PKG_VERSION"))));
        let Target { user, password, .. } = target;
        if !password.is_empty() {
            headers.insert(AUTHORIZATION, format!("Basic {}", STANDARD.encode(format!("{user}:{password}"))).parse()?);
        } else if !user.is_empty() {
            headers.insert(AUTHORIZATION, format!("{token_scheme} {user}").into_bytes().try_into()?);
        }
        let server = format!("{}://{}", if target.has_tls() { "https" } else { "http" }, target.authority()).parse()?;
        Ok(Self { client: dialer.http.clone(), server, headers, connection: None })
    }

    pub(super) async fn request(&mut self, method: Method, path: &str, body: String) -> Attempt<Response<Incoming>> {
        let mut request = Request::builder().method(method).uri(path).body(Full::from(body))?;
        *request.headers_mut() = self.headers.clone();
        if let Some(kept) = &mut self.connection
            && kept.ready().await.is_ok()
        {
            return Ok(kept.send_request(request).await?);
        }
        let connection = self.connection.insert(self.client.connect(&self.server).await?);
        connection.ready().await?;
        Ok(connection.send_request(request).await?)
    }
}

pub(super) fn check_status(status: StatusCode) -> Attempt<()> {
    // A handler that fails on an event usually answers 500. An unavailable one answers 502, 503 or 504.
    let is_busy = [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS].contains(&status);
    if (status.is_client_error() && !is_busy) || status == StatusCode::INTERNAL_SERVER_ERROR {
        return Err(Rejection(status.to_string()).into());
    }
    let hint = if status.is_redirection() { ": redirects are not followed" } else { "" };
    if status.is_success() { Ok(()) } else { Err(format!("{status}{hint}").into()) }
}
