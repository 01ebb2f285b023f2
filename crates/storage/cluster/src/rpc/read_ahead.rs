//! [`ReadAhead`]: a socket that turns the many small reads of TLS into few large ones.
//!
//! rustls reads at most one record of 16 KiB per call. A read that fills the caller's buffer suggests that more bytes
//! are waiting, so the next one takes up to [`READ_SIZE`] bytes. An idle connection holds no buffer.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use env::Buffers;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The size of a large read, in bytes. The bytes are still in the CPU's cache when they are decrypted.
const READ_SIZE: usize = 128 << 10;

/// A stream whose reads are buffered during bulk transfers. Writes pass through.
pub(crate) struct ReadAhead<S> {
    stream: S,
    buffers: Buffers,
    /// The bytes that were read from the stream and not yet returned.
    unread: Bytes,
    /// Whether the last read from the stream returned at least as many bytes as the caller wanted.
    is_bulk: bool,
}

impl<S> ReadAhead<S> {
    pub(super) fn new(stream: S, buffers: Buffers) -> Self {
        Self { stream, buffers, unread: Bytes::new(), is_bulk: false }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ReadAhead<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, target: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let (this, wanted) = (self.get_mut(), target.remaining());
        if this.unread.is_empty() {
            if !this.is_bulk {
                ready!(Pin::new(&mut this.stream).poll_read(context, target))?;
                this.is_bulk = target.remaining() == 0;
                return Poll::Ready(Ok(()));
            }
            let mut buffer = this.buffers.take(READ_SIZE);
            let mut read = ReadBuf::new(buffer.as_mut());
            ready!(Pin::new(&mut this.stream).poll_read(context, &mut read))?;
            let size = read.filled().len();
            (this.unread, this.is_bulk) = (buffer.into_bytes(0..size), wanted <= size);
        }
        let size = wanted.min(this.unread.len());
        target.put_slice(&this.unread[..size]);
        this.unread.advance(size);
        if this.unread.is_empty() {
            // An empty handle would keep the buffer from its pool.
            this.unread = Bytes::new();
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
    use futures_util::FutureExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    #[tokio::test]
    async fn reads_of_any_size_return_the_bytes_in_order_and_then_the_end() {
        let sent: Vec<u8> = (0..251).cycle().take(3 * READ_SIZE + 77).collect();
        for (capacity, read_size) in [(100, 4096), (5000, 4096), (4096, 4096), (1 << 20, 999), (1 << 20, 300_000)] {
            let (mut sender, receiver) = duplex(capacity);
            let mut stream = ReadAhead::new(receiver, Buffers::default());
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
        let mut stream = ReadAhead::new(receiver, buffers.clone());
        sender.write_all(&[7; 3 * 4096]).await.unwrap();
        for unread_size in [0, 4096, 0] {
            stream.read_exact(&mut [0; 4096]).await.unwrap();
            assert_eq!((stream.unread.len(), first_free() == idle), (unread_size, unread_size == 0));
        }
        assert!(stream.read(&mut [0; 4096]).now_or_never().is_none());
        assert_eq!(first_free(), idle);
    }
}
