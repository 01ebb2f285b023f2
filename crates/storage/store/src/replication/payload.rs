//! [`Payload`]: splits one body into several consecutive bodies.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use replication_wire::message;
use replication_wire::protocol::BLOCK_SIZE;

use crate::error::{Error, Result};
use crate::write::body::{Body, BodyError, StreamBody};

/// A request body that contains the data and the annotations of a replicated version, one after the other.
pub struct Payload(Arc<Mutex<Unread>>);

struct Unread {
    body: Box<dyn Body>,
    chunk: Bytes,
}

/// The next `left` bytes of a payload.
struct Section {
    unread: Arc<Mutex<Unread>>,
    left: u64,
}

impl Payload {
    /// Wraps `body`.
    pub fn new(body: Box<dyn Body>) -> Self {
        Self(Arc::new(Mutex::new(Unread { body, chunk: Bytes::new() })))
    }

    /// Returns the next `size` bytes as a body. It must be read to its end before the next section.
    pub fn section(&self, size: u64) -> Box<dyn Body> {
        Box::new(Section { unread: self.0.clone(), left: size })
    }

    /// Reads the next `size` bytes into memory.
    ///
    /// # Errors
    ///
    /// `Body`.
    pub async fn read(&self, size: u64) -> Result<Vec<u8>> {
        let (mut section, mut bytes) = (self.section(size), Vec::new());
        while let Some(chunk) = poll_fn(|context| Pin::new(&mut *section).poll_chunk(context)).await {
            bytes.extend_from_slice(&chunk?);
        }
        Ok(bytes)
    }

    /// Returns the `size` bytes that the rest of the payload has as one message per block. No byte of a block is
    /// returned before its checksum is verified.
    #[must_use]
    pub fn in_blocks(self, size: u64) -> Self {
        let next = |(framed, left): (Self, u64)| async move {
            let of_body = |error| if let Error::Body(error) = error { error } else { BodyError::Incomplete };
            if left == 0 {
                return framed.finish().await.map(|()| None).map_err(of_body);
            }
            let size = left.min(BLOCK_SIZE as u64);
            let encoded = Bytes::from(framed.read(size + message::OVERHEAD).await.map_err(of_body)?);
            let ((), block) =
                message::decode_with(&encoded).map_err(|_| BodyError::Malformed("a block has a wrong checksum"))?;
            Ok(Some((encoded.slice_ref(block), (framed, left - size))))
        };
        Self::new(Box::new(StreamBody(stream::try_unfold((self, size), next).fuse().boxed())))
    }

    /// Waits for the end of the body, where its signature is verified. Fails if any bytes remain.
    pub(super) async fn finish(self) -> Result<()> {
        match poll_fn(|context| self.0.lock().poll(context, 1)).await.transpose()? {
            Some(_) => Err(BodyError::Malformed("the body is longer than declared").into()),
            None => Ok(()),
        }
    }
}

impl Unread {
    fn poll(&mut self, context: &mut Context<'_>, size_max: u64) -> Poll<Option<Result<Bytes, BodyError>>> {
        while self.chunk.is_empty() {
            match ready!(Pin::new(&mut *self.body).poll_chunk(context)) {
                Some(Ok(chunk)) => self.chunk = chunk,
                end => return Poll::Ready(end),
            }
        }
        let size = self.chunk.len().min(usize::try_from(size_max).unwrap_or(usize::MAX));
        Poll::Ready(Some(Ok(self.chunk.split_to(size))))
    }
}

impl Body for Section {
    fn poll_chunk(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        if self.left == 0 {
            return Poll::Ready(None);
        }
        let chunk = ready!(self.unread.lock().poll(context, self.left)).unwrap_or(Err(BodyError::Incomplete));
        Poll::Ready(Some(chunk.inspect(|chunk| self.left -= chunk.len() as u64)))
    }
}
