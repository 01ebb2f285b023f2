//! [`PacedBody`]: a request body that reports when the connection takes a piece of it.

use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use env::Clock;
use futures_util::future::BoxFuture;
use hyper::body::{Body, Frame, SizeHint};
use tokio::sync::Notify;

use crate::pool::SILENCE_MAX;
use crate::{Error, Result};

/// The size of one piece of a request body. hyper polls for further pieces only while it buffers less than about 400
/// KiB.
const PIECE_SIZE: usize = 128 << 10;

/// A request body in memory, sent in pieces so that its progress can be observed.
pub(crate) struct PacedBody {
    rest: Bytes,
    progress: Arc<Notify>,
    /// A delay before the first piece.
    pub(crate) delay: Option<BoxFuture<'static, ()>>,
}

impl PacedBody {
    pub(crate) fn new(rest: Bytes, progress: Arc<Notify>) -> Self {
        Self { rest, progress, delay: None }
    }
}

impl Body for PacedBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<std::result::Result<Frame<Bytes>, Infallible>>> {
        if let Some(delay) = &mut self.delay {
            ready!(delay.as_mut().poll(context));
            self.delay = None;
        }
        let size = self.rest.len().min(PIECE_SIZE);
        let piece = self.rest.split_to(size);
        // The inactivity timeout starts with the request, so a body of one piece need not report progress.
        if !self.rest.is_empty() {
            self.progress.notify_one();
        }
        Poll::Ready((0 < size).then(|| Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.rest.len() as u64)
    }
}

/// Awaits `exchange`. Fails with [`Error::Silent`] once `progress` has not been notified for [`SILENCE_MAX`].
pub(crate) async fn while_progressing<T>(
    clock: &dyn Clock,
    progress: &Notify,
    exchange: impl Future<Output = Result<T>>,
) -> Result<T> {
    let mut exchange = pin!(exchange);
    loop {
        tokio::select! {
            biased;
            done = &mut exchange => return done,
            () = progress.notified() => {}
            () = clock.sleep(SILENCE_MAX) => return Err(Error::Silent),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use env::UnixMillis;
    use http_body_util::BodyExt;

    use super::*;

    /// A test clock on which a second passes each time that a sleep is polled.
    struct PolledClock;

    impl Clock for PolledClock {
        fn now(&self) -> UnixMillis {
            UnixMillis(0)
        }

        fn monotonic(&self) -> Duration {
            Duration::ZERO
        }

        fn sleep(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
            Box::pin(async move {
                for _ in 0..span.as_secs() {
                    tokio::task::yield_now().await;
                }
            })
        }
    }

    /// Sends a body of ten pieces over a simulated link that needs `piece_time` for each; returns the number of bytes.
    async fn send(piece_time: Duration) -> Result<usize> {
        let (clock, progress) = (PolledClock, Arc::new(Notify::new()));
        let mut body = PacedBody::new(vec![0; 10 * PIECE_SIZE].into(), progress.clone());
        let link = async {
            let mut size = 0;
            while let Some(Ok(frame)) = body.frame().await {
                size += frame.into_data().unwrap().len();
                clock.sleep(piece_time).await;
            }
            Ok(size)
        };
        while_progressing(&clock, &progress, link).await
    }

    #[tokio::test]
    async fn the_timeout_ends_a_stalled_upload_and_not_a_slow_one() {
        assert_eq!(send(SILENCE_MAX / 3).await.unwrap(), 10 * PIECE_SIZE);
        assert!(matches!(send(SILENCE_MAX * 2).await, Err(Error::Silent)));
    }
}
