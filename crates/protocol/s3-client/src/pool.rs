//! [`Pool`]: as many connections to one endpoint as there are requests at a time, and patience with it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use env::Env;
use futures_util::future::BoxFuture;
use http::response::Parts;
use http::{HeaderMap, Response, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use parking_lot::Mutex;

use crate::sign::Call;
use crate::skew::Skew;
use crate::{Connection, Endpoint, Error, Result};

/// How often a request is sent before its failure counts.
const ATTEMPTS_MAX: u32 = 6;

/// How long to wait before the second attempt; twice as long before each further one.
const PAUSE: Duration = Duration::from_millis(150);

/// For each piece of a request body, for the response to begin, and for each piece of it. Completing a large upload
/// takes some stores minutes.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(300);

/// No answer that is kept whole is larger: a listing of 1000 long keys is a tenth of it.
const ANSWER_SIZE_MAX: usize = 64 << 20;

/// Connections to one endpoint, each used again and again. Clones share them.
///
/// A request whose connection breaks, or that the server is too busy for, is sent again a few times: send only what may
/// happen twice.
#[derive(Clone)]
pub(crate) struct Pool(Arc<Shared>);

struct Shared {
    env: Env,
    endpoint: Endpoint,
    idle: Mutex<Vec<Connection>>,
    /// Somebody who never answered is probably not there: no use in trying again.
    has_answered: AtomicBool,
}

/// An answer whose body is read piece by piece.
pub struct Download {
    /// Headers of the answer.
    pub headers: HeaderMap,
    body: Incoming,
    connection: Option<Connection>,
    pool: Pool,
}

impl Pool {
    /// A pool without connections: they are opened as they are needed.
    pub(crate) fn new(env: &Env, endpoint: Endpoint) -> Self {
        let (env, idle) = (env.clone(), Mutex::default());
        Self(Arc::new(Shared { env, endpoint, idle, has_answered: AtomicBool::new(false) }))
    }

    /// Where it leads.
    pub(crate) fn endpoint(&self) -> &Endpoint {
        &self.0.endpoint
    }

    /// The outside world that it uses.
    pub(crate) fn env(&self) -> &Env {
        &self.0.env
    }

    /// Sends `call` and takes the whole answer into memory.
    ///
    /// # Errors
    ///
    /// [`Error::Refused`] when the status is not a success; otherwise as the connection fails.
    pub(crate) fn ask<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, Result<Response<Bytes>>> {
        // The box makes this crate compile the exchange, not each of its users (decision 0034).
        Box::pin(async move {
            let mut attempt = 1;
            loop {
                let answered = async { self.begin(call).await?.finish().await }.await;
                match answered {
                    Err(error) if self.is_worth_another(&error, attempt) => attempt = self.pause(attempt).await,
                    answered => return answered,
                }
            }
        })
    }

    /// Sends `call` and returns once the body of the answer begins.
    ///
    /// # Errors
    ///
    /// As [`Pool::ask`].
    pub(crate) fn download<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, Result<Download>> {
        Box::pin(async move {
            let mut attempt = 1;
            loop {
                match self.begin(call).await {
                    Err(error) if self.is_worth_another(&error, attempt) => attempt = self.pause(attempt).await,
                    begun => return begun,
                }
            }
        })
    }

    async fn begin(&self, call: &Call) -> Result<Download> {
        let idle = self.0.idle.lock().pop();
        let was_idle = idle.is_some();
        let mut connection = match idle {
            Some(connection) => connection,
            None => Connection::open(&self.0.env, &self.0.endpoint).await?,
        };
        let begun = match connection.begin(call).await {
            // The server may have closed it while nobody used it.
            Err(Error::Http(_)) if was_idle => {
                connection = Connection::open(&self.0.env, &self.0.endpoint).await?;
                connection.begin(call).await?
            }
            begun => begun?,
        };
        self.0.has_answered.store(true, Ordering::Relaxed);
        let (Parts { status, headers, .. }, body) = begun.into_parts();
        let download = Download { headers, body, connection: Some(connection), pool: self.clone() };
        if status.is_success() {
            return Ok(download);
        }
        let refusal = download.finish().await?;
        if let Some(skew) = self.0.endpoint.skew.as_ref().filter(|_| status == StatusCode::FORBIDDEN) {
            skew.learn(refusal.headers(), self.0.env.clock.now());
        }
        Err(Error::refused(call.method.clone(), call.path.clone(), status, refusal.body()))
    }

    async fn within_silence<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            biased;
            done = work => done,
            () = self.0.env.clock.sleep(SILENCE_MAX) => Err(Error::Silent),
        }
    }

    fn is_worth_another(&self, error: &Error, attempt: u32) -> bool {
        let may_pass = match error {
            // What is wrong with certificates stays wrong.
            Error::Connect { .. } => self.0.has_answered.load(Ordering::Relaxed) && !error.is_untrusted(),
            Error::Http(_) | Error::Silent => true,
            _ if self.0.endpoint.skew.is_some() && error.has_code(&[Skew::CODE]) => true,
            Error::Refused { status, .. } => matches!(
                *status,
                StatusCode::INTERNAL_SERVER_ERROR
                    | StatusCode::BAD_GATEWAY
                    | StatusCode::SERVICE_UNAVAILABLE
                    | StatusCode::GATEWAY_TIMEOUT
                    | StatusCode::TOO_MANY_REQUESTS
            ),
            _ => false,
        };
        may_pass && attempt < ATTEMPTS_MAX
    }

    async fn pause(&self, attempt: u32) -> u32 {
        let mut random = [0];
        self.0.env.entropy.fill(&mut random);
        // Requests that failed together should not come again together.
        let share = f64::from(random[0]) / 256.0 + 0.5;
        self.0.env.clock.sleep((PAUSE * 2_u32.pow(attempt - 1)).mul_f64(share)).await;
        attempt + 1
    }
}

impl Download {
    /// The next piece of the body; `None` at its end.
    ///
    /// # Errors
    ///
    /// As the connection fails, and [`Error::Silent`].
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        loop {
            let frame = async { Ok(self.body.frame().await) };
            let Some(frame) = self.pool.within_silence(frame).await? else {
                // Only now it can be used for another request.
                if let Some(connection) = self.connection.take() {
                    self.pool.0.idle.lock().push(connection);
                }
                return Ok(None);
            };
            if let Ok(data) = frame?.into_data() {
                return Ok(Some(data));
            }
        }
    }

    /// The rest of the body in one piece, with the headers.
    ///
    /// # Errors
    ///
    /// As [`Download::next`], and [`Error::Answer`] beyond 64 MiB.
    pub async fn finish(mut self) -> Result<Response<Bytes>> {
        let mut body = Vec::new();
        while let Some(data) = self.next().await? {
            if ANSWER_SIZE_MAX < body.len() + data.len() {
                return Err(Error::Answer { operation: "the request", what: "an end" });
            }
            body.extend_from_slice(&data);
        }
        let mut answer = Response::new(Bytes::from(body));
        *answer.headers_mut() = std::mem::take(&mut self.headers);
        Ok(answer)
    }
}
