//! [`Payload`]: splits one body into several consecutive bodies.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::error::Result;
use crate::write::body::{Body, BodyError};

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
