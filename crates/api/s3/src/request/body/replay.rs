//! [`ReplayableBody`]: a raw request body that a second attempt can read from its start.
//!
//! Bytes are kept as the first attempt reads them. A client that waits for `100 Continue` is therefore asked for its
//! body no earlier than usual. Each attempt decodes and verifies the body itself.

use std::sync::Arc;

use axum::body::{Body, BodyDataStream};
use bytes::Bytes;
use futures_util::stream::{self, Fuse, StreamExt};
use store::BodyError;
use store::speculation::Speculation;
use tokio::sync::Mutex;

/// The maximum declared size of a replayable body after decoding, in bytes. The connection limit bounds the total.
pub(crate) const REPLAY_SIZE_MAX: usize = super::buffered::FREE_SIZE;

/// The maximum number of raw bytes that are kept. It leaves room for chunk signatures and trailers.
const KEPT_SIZE_MAX: usize = REPLAY_SIZE_MAX + 2048;

/// A body that can be read twice, unless the first attempt was confirmed.
pub(crate) struct ReplayableBody(Arc<Mutex<Source>>);

struct Source {
    rest: Fuse<BodyDataStream>,
    /// A copy of the bytes that precede `rest`. The chunks themselves would keep their larger buffers alive.
    kept: Vec<u8>,
    has_failed: bool,
}

impl ReplayableBody {
    pub(crate) fn new(body: Body) -> Self {
        Self(Arc::new(Mutex::new(Source { rest: body.into_data_stream().fuse(), kept: Vec::new(), has_failed: false })))
    }

    /// Returns the body for the first attempt. If it is too long to keep, it waits until `speculation` is confirmed.
    pub(crate) fn first(&self, speculation: Arc<Speculation>) -> Body {
        Body::from_stream(stream::try_unfold((self.0.clone(), speculation), |(source, speculation)| async move {
            let chunk = source.lock().await.next_and_keep(&speculation).await;
            chunk.map(|chunk| chunk.map(|chunk| (chunk, (source, speculation))))
        }))
    }

    /// Returns the body for the second attempt. The body of the first must have been dropped.
    pub(crate) fn second(self) -> Body {
        Body::from_stream(stream::try_unfold(self.0, |source| async move {
            let chunk = source.lock().await.kept_or_next().await;
            chunk.map(|chunk| chunk.map(|chunk| (chunk, source)))
        }))
    }
}

impl Source {
    async fn next_and_keep(&mut self, speculation: &Speculation) -> Result<Option<Bytes>, BodyError> {
        let Some(chunk) = self.next().await? else { return Ok(None) };
        self.kept.extend_from_slice(&chunk);
        if KEPT_SIZE_MAX < self.kept.len() {
            // The speculation replaces this error with its own verdict.
            speculation.confirm().await.map_err(|_| BodyError::Incomplete)?;
            self.kept = Vec::new();
        }
        Ok(Some(chunk))
    }

    async fn kept_or_next(&mut self) -> Result<Option<Bytes>, BodyError> {
        if self.kept.is_empty() { self.next().await } else { Ok(Some(std::mem::take(&mut self.kept).into())) }
    }

    /// Returns the next chunk from the client. An error is repeated, so that a broken body never appears complete.
    async fn next(&mut self) -> Result<Option<Bytes>, BodyError> {
        if !self.has_failed
            && let Ok(chunk) = self.rest.next().await.transpose()
        {
            return Ok(chunk);
        }
        self.has_failed = true;
        Err(BodyError::Incomplete)
    }
}
