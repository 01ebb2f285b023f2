//! A progress timeout for clients that send their body too slowly.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use env::Clock;
use http_body::Body as _;
use store::BodyError;

/// The minimum number of bytes that a client must send per timeout period. With a timeout of 30 seconds, this is slower
/// than any modem. It prevents a trickle of bytes from holding a connection indefinitely.
const PROGRESS_SIZE_MIN: usize = 4096;

/// The raw body of a request, with a timeout for every few kilobytes.
///
/// The timer starts only when the server polls the body and has to wait for the client.
pub(super) struct ProgressBody {
    body: axum::body::Body,
    clock: Arc<dyn Clock>,
    timeout: Duration,
    /// The timer of the progress timeout. `None` until the server has to wait, and again after the client makes enough
    /// progress.
    timer: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
    received_since: usize,
}

impl ProgressBody {
    /// Wraps `body`, so that each few kilobytes of it must arrive within `timeout`.
    pub(super) fn new(body: axum::body::Body, clock: Arc<dyn Clock>, timeout: Duration) -> Self {
        Self { body, clock, timeout, timer: None, received_since: 0 }
    }

    /// Polls for the next bytes. Returns `None` at the end of the body.
    pub(super) fn poll_bytes(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        loop {
            match Pin::new(&mut self.body).poll_frame(context) {
                Poll::Ready(Some(Ok(frame))) => {
                    // Skip the trailers of HTTP itself, which are not part of the S3 protocol.
                    let Ok(data) = frame.into_data() else { continue };
                    self.received_since += data.len();
                    if PROGRESS_SIZE_MIN <= self.received_since {
                        self.timer = None;
                        self.received_since = 0;
                    }
                    return Poll::Ready(Some(Ok(data)));
                }
                Poll::Ready(Some(Err(_))) => return Poll::Ready(Some(Err(BodyError::Incomplete))),
                Poll::Ready(None) => return Poll::Ready(None),
                Poll::Pending => {
                    let timer = self.timer.get_or_insert_with(|| self.clock.sleep(self.timeout));
                    return match timer.as_mut().poll(context) {
                        Poll::Ready(()) => Poll::Ready(Some(Err(BodyError::TooSlow))),
                        Poll::Pending => Poll::Pending,
                    };
                }
            }
        }
    }
}
