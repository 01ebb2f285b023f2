//! [`Outbox`]: queues the frames of a channel, and writes them in batches.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io::{self, IoSlice};
use std::time::Duration;

use bytes::Bytes;
use env::Clock;
use parking_lot::Mutex;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;

use super::frame::{CallId, HEADER_SIZE};
use super::progress;

/// A batch takes no further frame once it has this many bytes. Frames in a batch cannot be withdrawn.
const BATCH_SIZE: usize = 256 << 10;

/// The frames that wait to be sent. Each call has at most one, so the limit on calls bounds the queue.
#[derive(Default)]
pub(super) struct Outbox {
    frames: Mutex<VecDeque<(CallId, Vec<Bytes>)>>,
    filled: Notify,
}

impl Outbox {
    /// Queues the frame that consists of `pieces`.
    pub(super) fn push(&self, id: CallId, pieces: Vec<Bytes>) {
        self.frames.lock().push_back((id, pieces));
        self.filled.notify_one();
    }

    /// Removes the frame of call `id`. Returns whether it was still queued, so that no byte of it was sent.
    pub(super) fn withdraw(&self, id: CallId) -> bool {
        let mut frames = self.frames.lock();
        frames.iter().position(|(queued, _)| *queued == id).and_then(|position| frames.remove(position)).is_some()
    }

    /// Returns the number of queued frames.
    pub(super) fn len(&self) -> usize {
        self.frames.lock().len()
    }

    /// Writes the queued frames to `stream` until it fails, or stalls for `timeout`.
    pub(super) async fn send(
        &self,
        clock: &dyn Clock,
        timeout: Duration,
        mut stream: impl AsyncWrite + Unpin,
    ) -> io::Result<Infallible> {
        loop {
            self.filled.notified().await;
            // Tasks that are ready run first, so that their frames join the batch.
            tokio::task::yield_now().await;
            while let Some(pieces) = self.take_batch() {
                let mut slices: Vec<_> = pieces.iter().map(|piece| IoSlice::new(piece)).collect();
                let mut rest = &mut slices[..];
                while !rest.is_empty() {
                    match progress::step(clock, timeout, stream.write_vectored(rest)).await? {
                        0 => return Err(io::ErrorKind::WriteZero.into()),
                        size => IoSlice::advance_slices(&mut rest, size),
                    }
                }
            }
            progress::step(clock, timeout, stream.flush()).await?;
        }
    }

    fn take_batch(&self) -> Option<Vec<Bytes>> {
        let (mut batch, mut size) = (Vec::new(), 0);
        while size < BATCH_SIZE
            && let Some((_, pieces)) = self.frames.lock().pop_front()
        {
            size += pieces.iter().map(Bytes::len).sum::<usize>() - HEADER_SIZE;
            batch.extend(pieces);
        }
        if batch.is_empty() {
            return None;
        }
        metrics::counter!("stonecrop_node_sent_bytes_total").increment(size as u64);
        Some(batch)
    }
}
