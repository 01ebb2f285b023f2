//! [`Pool`]: a connection pool for one endpoint, with timeouts and retries. It grows to the number of concurrent
//! requests.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use env::{Backoff, Env, Jitter};
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use http::response::Parts;
use http::{HeaderMap, Response, StatusCode};
use http_body_util::BodyExt;
use parking_lot::Mutex;

use crate::attempts::Attempts;
use crate::route::Route;
use crate::sign::{Call, Cover};
use crate::skew::Skew;
use crate::{Connection, Endpoint, Error, InProcess, Result, retry};

/// How often one attempt is repeated at once with another region, addressing style or credentials.
const CORRECTIONS_MAX: u32 = 2;

/// The number of idle connections to other hosts at which a new connection replaces the oldest.
const OTHER_HOSTS_IDLE_MAX: usize = 64;

/// A body above this size may still be in transit when the server refuses its request.
const SMALL_BODY_SIZE_MAX: usize = 64 << 10;

/// The error codes for expired credentials. MinIO forgets them, and then reports an unknown key.
const EXPIRED_CODES: [&str; 4] = ["ExpiredToken", "ExpiredTokenException", "InvalidAccessKeyId", "InvalidTokenId"];

/// The backoff between the attempts of a request. Its maximum is reached before the last attempt.
const BACKOFF: Backoff = Backoff { first: Duration::from_millis(150), max: Duration::from_millis(2400) };

/// The inactivity timeout for each piece of a request body, for the response head, and for each piece of the response.
/// It is long because some servers need minutes to complete a large upload.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(300);

/// Maximum size of a response that is buffered in memory. A listing of 1000 long keys is a tenth of it.
const RESPONSE_SIZE_MAX: usize = 64 << 20;

/// A pool of reusable connections to one endpoint. Clones share the pool.
///
/// A request is retried a few times if its connection breaks or the server is overloaded. Send only requests that are
/// safe to repeat.
#[derive(Clone)]
pub(crate) struct Pool(Arc<Shared>);

struct Shared {
    env: Env,
    endpoint: Endpoint,
    /// The server that takes the place of connections.
    in_process: Option<Arc<dyn InProcess>>,
    idle: Mutex<Vec<Connection>>,
    /// Whether the server has ever responded. If not, it is probably absent, and connect errors are not retried.
    has_responded: AtomicBool,
    /// The number of successful responses.
    successes: AtomicU64,
}

/// A response whose body is streamed.
pub struct Download {
    /// The status.
    pub status: StatusCode,
    /// The response headers.
    pub headers: HeaderMap,
    /// The mutex makes the type `Sync`. It is never locked.
    body: Mutex<BoxStream<'static, Result<Bytes>>>,
    connection: Option<Connection>,
    pool: Pool,
}

impl Pool {
    /// Creates an empty pool. Connections are opened on demand.
    pub(crate) fn new(env: &Env, endpoint: Endpoint, in_process: Option<Arc<dyn InProcess>>) -> Self {
        let (env, idle) = (env.clone(), Mutex::default());
        Self(Arc::new(Shared {
            env,
            endpoint,
            in_process,
            idle,
            has_responded: AtomicBool::new(false),
            successes: AtomicU64::new(0),
        }))
    }

    /// Returns the endpoint.
    pub(crate) fn endpoint(&self) -> &Endpoint {
        &self.0.endpoint
    }

    /// Returns the environment, which provides the clock and randomness.
    pub(crate) fn env(&self) -> &Env {
        &self.0.env
    }

    /// Sends `call` and buffers the whole response in memory.
    ///
    /// # Errors
    ///
    /// [`Error::Refused`] if the status is not a success, and connection errors.
    pub(crate) fn request<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, Result<Response<Bytes>>> {
        // Boxing the future makes this crate compile the request code, instead of each crate that calls it (decision
        // 0001).
        Box::pin(async move {
            let (mut call, mut attempts) = (Cow::Borrowed(call), Attempts::new(self.successes()));
            loop {
                let result = async {
                    let response = self.begin(&call).await?.finish().await?;
                    retry::check_body(&call, &response).map(|()| response)
                };
                match result.await {
                    Err(error) if self.is_worth_another(&call, &error, &mut attempts) => {
                        // A server that refuses a request may close the connection during the upload, which discards
                        // its response.
                        if matches!(error, Error::Http(_)) && SMALL_BODY_SIZE_MAX < call.body.len() {
                            call.to_mut().delays_body = true;
                        }
                        self.pause(&attempts).await;
                    }
                    result => return result,
                }
            }
        })
    }

    /// Sends `call` and returns once the response head has arrived.
    ///
    /// # Errors
    ///
    /// Same as [`Pool::request`].
    pub(crate) fn download<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, Result<Download>> {
        Box::pin(async move {
            let mut attempts = Attempts::new(self.successes());
            loop {
                match self.begin(call).await {
                    Err(error) if self.is_worth_another(call, &error, &mut attempts) => self.pause(&attempts).await,
                    begun => return begun,
                }
            }
        })
    }

    /// Makes one attempt. A request that was refused for its route or for expired credentials is corrected at once.
    async fn begin(&self, call: &Call) -> Result<Download> {
        if let Some(server) = &self.0.in_process {
            return self.begin_in_process(server.as_ref(), call).await;
        }
        let (Shared { env, endpoint, .. }, mut corrections) = (&*self.0, 0);
        loop {
            endpoint.refresh_credentials(env).await?;
            let (route, credentials) = (endpoint.route(call)?, endpoint.current_credentials());
            let mut download = self.exchange_stored(call, &route).await?;
            let status = download.status;
            if status.is_success() {
                self.0.successes.fetch_add(1, Ordering::Relaxed);
                return Ok(download);
            }
            // The connection is not reused if the server may have left a part of the body unread.
            let _unusable = download.connection.take_if(|_| SMALL_BODY_SIZE_MAX < call.body.len());
            let refusal = download.finish().await?;
            let error = Error::refused(call.method.clone(), call.path.clone(), status, refusal.body());
            if let Some(skew) = endpoint.skew.as_ref().filter(|_| status == StatusCode::FORBIDDEN) {
                skew.learn(refusal.headers(), env.clock.now());
            }
            if let Some(cache) =
                endpoint.provided.as_ref().filter(|_| corrections == 0 && error.has_code(&EXPIRED_CODES))
            {
                cache.invalidate(credentials.as_ref());
                cache.refresh(env.clock.as_ref()).await?;
            }
            self.learn_route(call, &refusal, &error).await;
            let is_corrected = endpoint.route(call)? != route || endpoint.current_credentials() != credentials;
            if !is_corrected || corrections == CORRECTIONS_MAX {
                return Err(error);
            }
            corrections += 1;
        }
    }

    async fn begin_in_process(&self, server: &dyn InProcess, call: &Call) -> Result<Download> {
        let cover = if call.cover == Cover::Head { server.cover() } else { call.cover };
        let request = self.0.endpoint.signed(call, cover, self.0.env.clock.now())?.map(|_| call.body.clone());
        let (Parts { status, headers, .. }, body) = server.handle(request).await.into_parts();
        let cut_off = |_| Error::InvalidResponse { operation: "the request", what: "a complete body" };
        let body = Mutex::new(body.map_err(cut_off).boxed());
        let download = Download { status, headers, body, connection: None, pool: self.clone() };
        if status.is_success() {
            return Ok(download);
        }
        Err(Error::refused(call.method.clone(), call.path.clone(), status, download.finish().await?.body()))
    }

    /// Sends `call` on a pooled connection, and returns the response head, whatever its status.
    pub(crate) fn exchange<'a>(&'a self, call: &'a Call, route: &'a Route) -> BoxFuture<'a, Result<Download>> {
        Box::pin(async move {
            let open = || Connection::open_to(&self.0.env, &self.0.endpoint, &route.server);
            let (mut connection, was_idle) = match self.take_idle(route) {
                Some(connection) => (connection, true),
                None => (open().await?, false),
            };
            let begun = match connection.begin(call, route).await {
                // Retry, because the server may have closed the reused connection while it was idle.
                Err(Error::Http(_)) if was_idle => {
                    connection = open().await?;
                    connection.begin(call, route).await?
                }
                begun => begun?,
            };
            self.0.has_responded.store(true, Ordering::Relaxed);
            let (Parts { status, headers, .. }, body) = begun.into_parts();
            let body = Mutex::new(body.into_data_stream().err_into().boxed());
            Ok(Download { status, headers, body, connection: Some(connection), pool: self.clone() })
        })
    }

    fn take_idle(&self, route: &Route) -> Option<Connection> {
        let mut idle = self.0.idle.lock();
        let found = idle.iter().rposition(|connection| connection.transport.server == route.server);
        if found.is_none() && OTHER_HOSTS_IDLE_MAX <= idle.len() {
            idle.remove(0);
        }
        found.map(|index| idle.remove(index))
    }

    fn successes(&self) -> u64 {
        self.0.successes.load(Ordering::Relaxed)
    }

    /// Records a failed attempt, and returns whether to make another.
    fn is_worth_another(&self, call: &Call, error: &Error, attempts: &mut Attempts) -> bool {
        let may_pass = match error {
            _ if self.0.in_process.is_some() => false,
            // A certificate error is not transient, so it is not retried.
            Error::Connect { .. } if self.0.has_responded.load(Ordering::Relaxed) => !error.is_untrusted(),
            _ if self.0.endpoint.skew.is_some() && error.has_code(&[Skew::CODE]) => true,
            _ => retry::is_transient(call, error),
        };
        let is_throttled = self.0.endpoint.outlasts_throttling && retry::is_throttled(error);
        may_pass && attempts.fail(is_throttled, self.successes(), self.0.endpoint.attempts_max)
    }

    async fn pause(&self, attempts: &Attempts) {
        let env = &self.0.env;
        env.clock.sleep(BACKOFF.jittered_delay(attempts.failures() - 1, Jitter::Centered, &*env.entropy)).await;
    }
}

impl Download {
    /// Returns the next piece of the body, or `None` at its end.
    ///
    /// # Errors
    ///
    /// Connection errors, and [`Error::Silent`] on a timeout.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        let piece = env::timeout(&*self.pool.0.env.clock, SILENCE_MAX, self.body.get_mut().try_next())
            .await
            .ok_or(Error::Silent)??;
        // The connection can be reused only after the whole body has been read.
        if let Some(connection) = self.connection.take_if(|_| piece.is_none()) {
            self.pool.0.idle.lock().push(connection);
        }
        Ok(piece)
    }

    /// Returns the pieces of the body.
    pub fn into_stream(self) -> impl Stream<Item = Result<Bytes>> + Send + 'static {
        stream::try_unfold(self, async |mut download| Ok(download.next().await?.map(|piece| (piece, download))))
    }

    /// Reads the rest of the body into memory, and returns it with the status and the headers.
    ///
    /// # Errors
    ///
    /// Same as [`Download::next`], and [`Error::InvalidResponse`] beyond 64 MiB.
    pub async fn finish(mut self) -> Result<Response<Bytes>> {
        let mut body = Vec::new();
        while let Some(data) = self.next().await? {
            if RESPONSE_SIZE_MAX < body.len() + data.len() {
                return Err(Error::InvalidResponse { operation: "the request", what: "a body within the size limit" });
            }
            body.extend_from_slice(&data);
        }
        let mut response = Response::new(Bytes::from(body));
        *response.status_mut() = self.status;
        *response.headers_mut() = std::mem::take(&mut self.headers);
        Ok(response)
    }
}
