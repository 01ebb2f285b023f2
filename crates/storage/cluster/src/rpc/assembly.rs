//! [`Assembly`]: joins the frames of a message into one buffer.
//!
//! Each frame is copied and dropped as it arrives. The connection then reads the next frame into the same memory, which
//! is still in the CPU cache.

use std::ops::RangeInclusive;

use bytes::Bytes;
use env::{Buffer, Buffers};

/// RPC messages in this size range, mostly shards, use a pooled buffer, because fresh memory costs page faults. Larger
/// messages get memory as their data arrives, not for the size that the sender declares.
const POOLED_SIZES: RangeInclusive<usize> = 64 << 10..=5 << 20;

/// The buffer for a partly received RPC message.
pub(super) enum Assembly {
    Growing(Vec<u8>),
    Pooled { buffer: Buffer, size: usize },
}

impl Assembly {
    /// Creates a buffer for a message of the size that the sender has `declared`, if any. `offset` is that of
    /// [`Buffers::take_at`].
    pub(super) fn new(buffers: &Buffers, offset: usize, declared: Option<u64>) -> Self {
        let declared = declared.and_then(|size| usize::try_from(size).ok()).unwrap_or(0);
        if POOLED_SIZES.contains(&declared) {
            Self::Pooled { buffer: buffers.take_at(offset, declared), size: 0 }
        } else {
            Self::Growing(Vec::with_capacity(declared.min(*POOLED_SIZES.end())))
        }
    }

    /// Appends the next frame of the RPC message. Returns `None` if it exceeds the pooled buffer for the declared size.
    pub(super) fn push(&mut self, frame: &[u8]) -> Option<()> {
        match self {
            Self::Growing(bytes) => bytes.extend_from_slice(frame),
            Self::Pooled { buffer, size } => {
                buffer.as_mut().get_mut(*size..*size + frame.len())?.copy_from_slice(frame);
                *size += frame.len();
            }
        }
        Some(())
    }

    pub(super) fn finish(self) -> Bytes {
        match self {
            Self::Growing(bytes) => bytes.into(),
            Self::Pooled { buffer, size } => buffer.into_bytes(0..size),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_has_what_arrived_whatever_was_declared() {
        let buffers = Buffers::default();
        for declared in [None, Some(5), Some(1 << 20), Some(u64::MAX)] {
            let mut message = Assembly::new(&buffers, 80, declared);
            message.push(b"ab").unwrap();
            message.push(b"cde").unwrap();
            assert_eq!(message.finish(), "abcde");
        }
        assert_eq!(Assembly::new(&buffers, 80, Some(1 << 20)).push(&vec![0; (1 << 20) + 1]), None);
    }
}
