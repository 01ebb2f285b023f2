//! [`Inbox`]: reads the frames of a channel. TLS delivers each body directly into its final buffer.

use std::io;

use bytes::Bytes;
use env::Env;
use tokio::io::{AsyncRead, AsyncReadExt};

use super::frame::{HEADER_SIZE, Header};
use super::progress;
use crate::rpc::wire::PROGRESS_DEADLINE;

/// The receiving half of a channel. No method is cancel safe.
pub(super) struct Inbox<'a, R> {
    pub(super) env: &'a Env,
    pub(super) stream: R,
}

impl<R: AsyncRead + Unpin> Inbox<'_, R> {
    /// Waits for the next frame. The caller must then read its message.
    pub(super) async fn header(&mut self) -> io::Result<Header> {
        let mut bytes = [0; HEADER_SIZE];
        let size = self.stream.read(&mut bytes).await?;
        self.fill(&mut bytes[size..]).await?;
        let header = Header::decode(&bytes).ok_or_else(invalid_frame)?;
        metrics::counter!("stonecrop_node_received_bytes_total")
            .increment((header.head_size + header.body_size) as u64);
        Ok(header)
    }

    /// Reads the head and the body that follow `header`.
    pub(super) async fn message(&mut self, header: &Header) -> io::Result<(Bytes, Vec<Bytes>)> {
        let mut head = vec![0; header.head_size];
        self.fill(&mut head).await?;
        if header.body_size == 0 {
            return Ok((head.into(), Vec::new()));
        }
        // A shard's body is its checksums and payload, as in a record. At this offset, the disk needs no copy.
        let mut body = self.env.buffers.take_at(disk::CHECKSUM_TABLE_OFFSET, header.body_size);
        self.fill(body.as_mut()).await?;
        Ok((head.into(), vec![Bytes::from_owner(body)]))
    }

    async fn fill(&mut self, mut target: &mut [u8]) -> io::Result<()> {
        while !target.is_empty() {
            match progress::step(self.env.clock.as_ref(), PROGRESS_DEADLINE, self.stream.read(target)).await? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                size => target = &mut target[size..],
            }
        }
        Ok(())
    }
}

/// Returns the error for a frame that the protocol does not allow.
pub(super) fn invalid_frame() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the node sent an invalid frame")
}
