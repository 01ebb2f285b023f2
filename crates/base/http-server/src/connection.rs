//! Connection handling: a timeout for stalled writes, and a lingering close that preserves the last response.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use bytes::Bytes;
use env::Clock;
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

/// A stream that tolerates a peer that stops reading, such as a media player or a job that is processing its input.
///
/// A limited number of connections may pause indefinitely. Beyond that number, a stalled write times out. TCP keepalive
/// detects peers that have disappeared.
pub(crate) struct StallGuard {
    stream: TcpStream,
    clock: Arc<dyn Clock>,
    timeout: Duration,
    pauses: Arc<Semaphore>,
    waiting: Waiting,
}

/// Whether a write to the client's socket is blocked, and whether its timeout has expired.
enum Waiting {
    /// No write is blocked.
    Not,
    /// A write is blocked, and its timeout is running.
    Briefly(Pin<Box<dyn Future<Output = ()> + Send>>),
    /// The timeout of a blocked write has expired, and the connection holds a permit to pause indefinitely.
    Paused { _until_it_goes_on: OwnedSemaphorePermit },
}

impl StallGuard {
    /// Wraps `stream`. A write times out after `timeout` unless a permit of `pauses` is available.
    pub(crate) fn new(stream: TcpStream, clock: Arc<dyn Clock>, timeout: Duration, pauses: Arc<Semaphore>) -> Self {
        Self { stream, clock, timeout, pauses, waiting: Waiting::Not }
    }

    /// Returns the result of a write, or a timeout error if it has been blocked for too long.
    fn guard<T>(&mut self, context: &mut Context<'_>, outcome: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if outcome.is_ready() {
            self.waiting = Waiting::Not;
            return outcome;
        }
        if matches!(self.waiting, Waiting::Not) {
            self.waiting = Waiting::Briefly(self.clock.sleep(self.timeout));
        }
        if let Waiting::Briefly(timer) = &mut self.waiting {
            ready!(timer.as_mut().poll(context));
            let Ok(pause) = self.pauses.clone().try_acquire_owned() else {
                let reason = "the client has stopped reading, and the limit of stalled connections is reached";
                return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, reason)));
            };
            self.waiting = Waiting::Paused { _until_it_goes_on: pause };
        }
        Poll::Pending
    }
}

impl AsyncRead for StallGuard {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for StallGuard {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.guard(context, outcome)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.guard(context, outcome)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

/// A request body that records whether it has been read completely.
pub(crate) struct TrackedBody {
    body: Incoming,
    unread: Arc<AtomicBool>,
}

impl TrackedBody {
    /// Wraps `body`. `unread` is true while part of it remains unread.
    pub(crate) fn new(body: Incoming, unread: Arc<AtomicBool>) -> Self {
        unread.store(!body.is_end_stream(), Ordering::Relaxed);
        Self { body, unread }
    }
}

impl Drop for TrackedBody {
    /// Discards the data that hyper has already received. If that ends the body, the connection stays open, which saves
    /// a client with small rejected writes a TCP and a TLS handshake for each.
    fn drop(&mut self) {
        if self.body.is_end_stream() {
            return;
        }
        drop(Pin::new(&mut self.body).poll_frame(&mut Context::from_waker(Waker::noop())));
        if self.body.is_end_stream() {
            self.unread.store(false, Ordering::Relaxed);
        }
    }
}

impl Body for TrackedBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if frame.is_none() || self.body.is_end_stream() {
            self.unread.store(false, Ordering::Relaxed);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// How long the rest of a refused body is read before the connection is closed.
const LINGER_TIME_MAX: Duration = Duration::from_secs(30);

/// How long the client may send nothing while the rest of a refused body is read, and how long that reading may delay a
/// shutdown.
const LINGER_IDLE_MAX: Duration = Duration::from_secs(5);

/// The maximum number of bytes of a refused request body that are read before the connection is closed.
const LINGER_SIZE_MAX: usize = 64 * 1024 * 1024;

/// Closes a connection after draining the rest of the request body (a lingering close). Closing a socket with unread
/// data would reset it, and a client that is still sending would lose the response.
pub(crate) async fn linger(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    clock: &dyn Clock,
    shutdown: &CancellationToken,
) {
    if stream.shutdown().await.is_err() {
        return;
    }
    let read_rest = async {
        let mut buffer = vec![0; 32 * 1024];
        let mut size = 0;
        while size < LINGER_SIZE_MAX {
            tokio::select! {
                biased;
                read = stream.read(&mut buffer) => match read {
                    Ok(0) | Err(_) => break,
                    Ok(read) => size += read,
                },
                () = async { clock.sleep(LINGER_IDLE_MAX).await } => break,
            }
        }
    };
    tokio::select! {
        () = read_rest => {}
        () = clock.sleep(LINGER_TIME_MAX) => {}
        () = async { shutdown.cancelled().await; clock.sleep(LINGER_IDLE_MAX).await } => {}
    }
}

#[cfg(test)]
mod tests {
    use env::UnixMillis;
    use futures_util::FutureExt;
    use tokio::sync::watch;

    use super::*;

    /// A clock whose timers expire only when the test advances it.
    #[derive(Default)]
    struct SteppedClock(watch::Sender<Duration>);

    impl Clock for SteppedClock {
        fn now(&self) -> UnixMillis {
            UnixMillis(0)
        }

        fn monotonic(&self) -> Duration {
            *self.0.borrow()
        }

        fn sleep(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
            let (mut time, end) = (self.0.subscribe(), self.monotonic() + span);
            Box::pin(async move { drop(time.wait_for(|now| end <= *now).await) })
        }
    }

    /// Returns after how many seconds the connection closes. The client sends once a second for `sending_seconds`.
    async fn seconds_until_closed(sending_seconds: u64, shutdown: &CancellationToken) -> Option<u64> {
        let (clock, (server, mut client)) = (SteppedClock::default(), tokio::io::duplex(1024));
        let mut lingering = std::pin::pin!(tokio::task::unconstrained(linger(server, &clock, shutdown)));
        for second in 0..100 {
            clock.0.send_replace(Duration::from_secs(second));
            if second <= sending_seconds {
                client.write_all(b"more").await.unwrap();
            }
            if lingering.as_mut().now_or_never().is_some() {
                return Some(second);
            }
        }
        None
    }

    #[tokio::test]
    async fn a_refused_body_is_read_while_the_client_keeps_sending() {
        let shutdown = CancellationToken::new();
        assert_eq!(seconds_until_closed(0, &shutdown).await, Some(5));
        assert_eq!(seconds_until_closed(20, &shutdown).await, Some(25));
        assert_eq!(seconds_until_closed(100, &shutdown).await, Some(30));
        shutdown.cancel();
        assert_eq!(seconds_until_closed(100, &shutdown).await, Some(5));
    }
}
