//! [`ReadAhead`]: a socket that turns the many small reads of TLS into few large ones.
//!
//! rustls reads at most one record of 16 KiB per call. A read that fills the caller's buffer suggests that more bytes
//! are waiting, so the next one takes up to [`READ_SIZE`] bytes. An idle connection holds no buffer.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::Buffers;

/// The size of a large read, in bytes. The bytes are still in the CPU's cache when they are decrypted.
const READ_SIZE: usize = 128 << 10;

/// Maximum number of streams of one pool that hold a buffer. The others read without one.
const BUFFERS_MAX: usize = 32;

/// The bounded memory for reading ahead. Clones share it.
#[derive(Clone)]
pub struct ReadAheadPool {
    buffers: Buffers,
    permits: Arc<Semaphore>,
}

/// A stream whose reads are buffered during bulk transfers. Writes pass through.
pub struct ReadAhead<S> {
    stream: S,
    pool: ReadAheadPool,
    /// Held while `unread` has bytes.
    permit: Option<OwnedSemaphorePermit>,
    /// The bytes that were read from the stream and not yet returned.
    unread: Bytes,
    /// Whether the last read from the stream returned at least as many bytes as the caller wanted.
    is_bulk: bool,
}

impl ReadAheadPool {
    /// Creates a pool that borrows from `buffers`.
    pub fn new(buffers: Buffers) -> Self {
        Self { buffers, permits: Arc::new(Semaphore::new(BUFFERS_MAX)) }
    }

    /// Adds read-ahead to `stream`.
    pub fn wrap<S>(&self, stream: S) -> ReadAhead<S> {
        ReadAhead { stream, pool: self.clone(), permit: None, unread: Bytes::new(), is_bulk: false }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ReadAhead<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, target: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let (this, wanted) = (self.get_mut(), target.remaining());
        if this.unread.is_empty() {
            let permit = if this.is_bulk { this.pool.permits.clone().try_acquire_owned().ok() } else { None };
            if permit.is_none() {
                ready!(Pin::new(&mut this.stream).poll_read(context, target))?;
                this.is_bulk = target.remaining() == 0;
                return Poll::Ready(Ok(()));
            }
            let mut buffer = this.pool.buffers.take(READ_SIZE);
            let mut read = ReadBuf::new(buffer.as_mut());
            ready!(Pin::new(&mut this.stream).poll_read(context, &mut read))?;
            let size = read.filled().len();
            (this.unread, this.is_bulk) = (buffer.into_bytes(0..size), wanted <= size);
            this.permit = permit;
        }
        let size = wanted.min(this.unread.len());
        target.put_slice(&this.unread[..size]);
        this.unread.advance(size);
        if this.unread.is_empty() {
            // An empty handle would keep the buffer from its pool.
            (this.unread, this.permit) = (Bytes::new(), None);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ReadAhead<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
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

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    #[tokio::test]
    async fn reads_of_any_size_return_the_bytes_in_order_and_then_the_end() {
        let sent: Vec<u8> = (0..251).cycle().take(3 * READ_SIZE + 77).collect();
        for (capacity, read_size) in [(100, 4096), (5000, 4096), (4096, 4096), (1 << 20, 999), (1 << 20, 300_000)] {
            let (mut sender, receiver) = duplex(capacity);
            let mut stream = ReadAheadPool::new(Buffers::default()).wrap(receiver);
            let send = async {
                sender.write_all(&sent).await.unwrap();
                sender.shutdown().await.unwrap();
            };
            let receive = async {
                let (mut received, mut piece) = (Vec::new(), vec![0; read_size]);
                while let size @ 1.. = stream.read(&mut piece).await.unwrap() {
                    received.extend_from_slice(&piece[..size]);
                }
                received
            };
            assert!(tokio::join!(send, receive).1 == sent, "a pipe of {capacity} bytes, reads of {read_size}");
        }
    }

    #[tokio::test]
    async fn a_bulk_transfer_is_read_ahead_and_its_buffer_returns_to_the_pool() {
        let buffers = Buffers::default();
        let first_free = || buffers.take(READ_SIZE).as_ref().as_ptr();
        let (idle, (mut sender, receiver)) = (first_free(), duplex(1 << 20));
        let mut stream = ReadAheadPool::new(buffers.clone()).wrap(receiver);
        sender.write_all(&[7; 3 * 4096]).await.unwrap();
        for unread_size in [0, 4096, 0] {
            stream.read_exact(&mut [0; 4096]).await.unwrap();
            assert_eq!((stream.unread.len(), first_free() == idle), (unread_size, unread_size == 0));
        }
        let context = &mut Context::from_waker(Waker::noop());
        assert!(Pin::new(&mut stream).poll_read(context, &mut ReadBuf::new(&mut [0; 4096])).is_pending());
        assert_eq!((first_free(), stream.pool.permits.available_permits()), (idle, BUFFERS_MAX));
    }

    #[tokio::test]
    async fn streams_that_stop_reading_hold_a_bounded_number_of_buffers() {
        let pool = ReadAheadPool::new(Buffers::default());
        let mut streams: Vec<_> = (0..2 * BUFFERS_MAX).map(|_| pool.wrap(tokio::io::repeat(7))).collect();
        for stream in &mut streams {
            assert_eq!([stream.read_u8().await.unwrap(), stream.read_u8().await.unwrap()], [7, 7]);
        }
        assert_eq!(streams.iter().filter(|stream| !stream.unread.is_empty()).count(), BUFFERS_MAX);
    }
}
