//! The request body of an upload, as a stream of chunks.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::Stream;

use crate::checksum::Checksum;
use crate::error::{Error, Result};

/// The bytes of an upload. The store polls it only when it has space for more, which provides backpressure.
pub trait Body: Send + Unpin {
    /// Polls for the next chunk, or `None` at the end. Chunks may have any size.
    fn poll_chunk(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>>;

    /// Returns the checksum from the HTTP trailer, if any. It is called once, after the last chunk.
    fn trailer(&mut self) -> Option<Checksum> {
        None
    }

    /// Returns the SHA-256 that the whole body must have, if the body leaves that check to the caller. The caller must
    /// then fail with [`BodyError::ContentSha256Mismatch`] if it differs. A body that is never asked checks itself.
    fn delegate_sha256(&mut self) -> Option<[u8; 32]> {
        None
    }
}

/// The reason why a body failed. The store stores nothing and returns it as [`crate::Error::Body`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BodyError {
    /// The client disconnected or sent fewer bytes than it declared: `IncompleteBody`.
    #[error("the body ended early")]
    Incomplete,
    /// The client sent nothing for too long: `RequestTimeout`.
    #[error("timed out waiting for the body")]
    TooSlow,
    /// A signed chunk does not match its signature: `SignatureDoesNotMatch`.
    #[error("a chunk signature does not match")]
    ChunkSignature,
    /// The chunk framing or a trailer is malformed: `InvalidRequest`, with this reason.
    #[error("malformed body: {0}")]
    Malformed(&'static str),
    /// The payload does not have the SHA-256 that its signature covers: `XAmzContentSHA256Mismatch`.
    #[error("the payload does not match its signed SHA-256")]
    ContentSha256Mismatch,
}

/// A [`Body`] without trailers over any stream of chunks.
pub struct StreamBody<S>(pub S);

impl<S> Body for StreamBody<S>
where
    S: Stream<Item = Result<Bytes, BodyError>> + Send + Unpin,
{
    fn poll_chunk(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        Pin::new(&mut self.0).poll_next(context)
    }
}

impl Body for Bytes {
    fn poll_chunk(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        let chunk = std::mem::take(&mut *self);
        Poll::Ready((!chunk.is_empty()).then_some(Ok(chunk)))
    }
}

/// Reads the arbitrarily sized chunks of a body into buffers of a given size.
pub(crate) struct BodyReader {
    body: Box<dyn Body>,
    rest: Bytes,
    ended: bool,
    size: u64,
    size_max: u64,
}

impl BodyReader {
    /// Creates a reader that fails once `body` exceeds `size_max` bytes.
    pub(crate) fn new(body: Box<dyn Body>, size_max: u64) -> Self {
        Self { body, rest: Bytes::new(), ended: false, size: 0, size_max }
    }

    /// Fills `buffer` from offset `filled` until it is full or the body ends, and advances `filled`. Cancel safe.
    ///
    /// # Errors
    ///
    /// `Body`, `EntityTooLarge`.
    pub(crate) async fn fill(&mut self, buffer: &mut [u8], filled: &mut usize) -> Result<()> {
        while *filled < buffer.len() {
            if self.rest.is_empty() {
                self.fetch().await?;
                if self.ended {
                    return Ok(());
                }
            }
            let count = self.rest.len().min(buffer.len() - *filled);
            buffer[*filled..*filled + count].copy_from_slice(&self.rest.split_to(count));
            *filled += count;
        }
        Ok(())
    }

    /// Returns up to `size_max` further bytes of the body, or `None` at its end. Cancel safe.
    ///
    /// # Errors
    ///
    /// `Body`, `EntityTooLarge`.
    pub(crate) async fn next(&mut self, size_max: usize) -> Result<Option<Bytes>> {
        while self.rest.is_empty() && !self.ended {
            self.fetch().await?;
        }
        let size = self.rest.len().min(size_max);
        Ok((0 < size).then(|| self.rest.split_to(size)))
    }

    /// Returns the number of bytes received so far, which is the total once the body has ended.
    pub(crate) fn size(&self) -> u64 {
        self.size
    }

    /// Returns the number of bytes of the body that were passed to the caller so far.
    pub(crate) fn handed_out(&self) -> u64 {
        self.size - self.rest.len() as u64
    }

    /// Returns whether the caller has consumed the whole body. If `size` is unknown, waits for the next chunk to find
    /// out. Cancel safe.
    ///
    /// # Errors
    ///
    /// `Body`, `EntityTooLarge`.
    pub(crate) async fn is_at_end(&mut self, size: Option<u64>) -> Result<bool> {
        if let Some(size) = size {
            return Ok(self.handed_out() == size);
        }
        while self.rest.is_empty() && !self.ended {
            self.fetch().await?;
        }
        Ok(self.rest.is_empty())
    }

    /// Waits for the next chunk. The previous one must have been consumed.
    async fn fetch(&mut self) -> Result<()> {
        match poll_fn(|context| Pin::new(&mut *self.body).poll_chunk(context)).await {
            Some(chunk) => self.rest = chunk?,
            None => self.ended = true,
        }
        self.size += self.rest.len() as u64;
        if self.size_max < self.size {
            return Err(Error::EntityTooLarge { size: self.size, limit: self.size_max });
        }
        Ok(())
    }

    /// Checks that the body has no further bytes, and returns the checksum from its trailer.
    ///
    /// # Errors
    ///
    /// `Body` when the body is longer than declared or fails.
    pub(crate) async fn finish(&mut self) -> Result<Option<Checksum>> {
        if !self.ended {
            let mut excess = 0;
            self.fill(&mut [0], &mut excess).await?;
            if 0 < excess {
                return Err(BodyError::Malformed("the body is longer than declared").into());
            }
        }
        Ok(self.body.trailer())
    }
}
