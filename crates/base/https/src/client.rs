//! [`Client`]: connections and questions.
//!
//! What it relies on, read in hyper 1.12, hyper-util 0.1.21 and hyper-rustls 0.27.10:
//!
//! * A connection of `hyper::client::conn` is one connection: there is no pool whose idle connections could have been
//!   closed by the other end, nothing is sent again, and no redirection is followed. It sets no deadline, keeps the
//!   connection for the next request unless an answer says otherwise, and takes 100 headers and 400 KiB of them.
//! * `HttpsConnector` sets no deadline either. It speaks TLS exactly if the address begins with `https`, and expects a
//!   certificate for the host that the address names, whatever that resolves to.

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

/// For a connection, from the name of the server to the end of the TLS handshake.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(30);

/// What one question may take.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// From the name of the server to the last byte of the answer.
    pub time: Duration,
    /// Size of the answer's body, in bytes.
    pub size: usize,
}

/// Asks servers over HTTP/1.1, with TLS where the address begins with `https`. Clones share everything.
#[derive(Clone)]
pub struct Client {
    env: Env,
    reach: Reach,
    tls: Arc<ClientConfig>,
}

impl Client {
    /// A client for the servers within `reach`, which show certificates of `roots`.
    pub fn new(env: &Env, reach: Reach, roots: &Roots) -> Self {
        Self { env: env.clone(), reach, tls: Arc::new(roots.config(env.clock.clone())) }
    }

    /// Connects to `server`, an address with scheme and host, for requests that name path and `Host` themselves. Wait
    /// for [`SendRequest::ready`] before each. The connection ends once the result is dropped.
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::PermissionDenied`] for a server out of reach, [`io::ErrorKind::TimedOut`] after 30 seconds, and
    /// whatever network and TLS say.
    pub async fn connect(&self, server: &Uri) -> io::Result<SendRequest<Full<Bytes>>> {
        self.connect_for(server).await
    }

    /// As [`Client::connect`], for requests with any kind of body.
    ///
    /// # Errors
    ///
    /// As [`Client::connect`].
    pub async fn connect_for<B>(&self, server: &Uri) -> io::Result<SendRequest<B>>
    where
        B: Body<Data = Bytes, Error: std::error::Error + Send + Sync> + Send + 'static,
    {
        let (sender, connection) = self.within(CONNECT_TIME_MAX, self.open(server)).await?;
        // What goes wrong with the connection reaches the request under way.
        self.env.spawn.task("https-connection", Box::pin(async move { drop(connection.await) }));
        Ok(sender)
    }

    /// Sends `request`, which names the whole address, on a connection of its own, and takes the whole answer, whatever
    /// its status is.
    ///
    /// # Errors
    ///
    /// As [`Client::connect`], and when the answer exceeds `limits`.
    pub async fn ask(&self, request: Request<Bytes>, limits: Limits) -> io::Result<Response<Bytes>> {
        self.within(limits.time, async {
            let (sender, connection) = self.open(request.uri()).await?;
            let mut answered = pin!(exchange(sender, request, limits.size));
            // Driven here and not by a task, the connection ends with the question, also if the other end went silent.
            tokio::select! {
                biased;
                answer = &mut answered => answer,
                // The connection may end before the answer has been taken.
                _ = connection => answered.await,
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
                Err(io::Error::new(io::ErrorKind::TimedOut, "the server does not answer in time"))
            }
        }
    }
}

/// Whether a connection failed because nobody who is trusted vouches for the server.
pub fn is_untrusted(error: &io::Error) -> bool {
    let mut cause: Option<&(dyn std::error::Error + 'static)> = error.get_ref().map(|inner| inner as _);
    while let Some(error) = cause {
        if matches!(error.downcast_ref(), Some(rustls::Error::InvalidCertificate(_))) {
            return true;
        }
        // What an I/O error wraps is not its source, but itself.
        let wrapped = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        cause = wrapped.map(|inner| inner as _).or_else(|| error.source());
    }
    false
}

/// What a connection runs over.
type Wire = MaybeHttpsStream<Socket>;

/// Sends one request and takes its answer.
async fn exchange(
    mut sender: SendRequest<Full<Bytes>>,
    request: Request<Bytes>,
    size_max: usize,
) -> io::Result<Response<Bytes>> {
    let (mut head, body) = request.into_parts();
    let host = head.uri.authority().map_or("", |authority| authority.as_str());
    // Credentials before the host are nobody else's business.
    let host = host.rsplit('@').next().unwrap_or_default();
    head.headers.insert(HOST, HeaderValue::try_from(host).map_err(io::Error::other)?);
    head.uri = head.uri.path_and_query().map_or(Uri::from_static("/"), |path| path.clone().into());
    let request = Request::from_parts(head, Full::new(body));
    let (head, body) = sender.send_request(request).await.map_err(io::Error::other)?.into_parts();
    let body = Limited::new(body, size_max).collect().await.map_err(io::Error::other)?;
    Ok(Response::from_parts(head, body.to_bytes()))
}
