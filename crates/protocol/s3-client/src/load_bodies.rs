//! Request bodies for the load generator.
//!
//! Every PUT gets a distinct body, because the server stores equal small bodies once. Only the last bytes differ, so
//! the generator hashes the rest once and leaves the processor to the server.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use http::HeaderValue;
use md5::{Digest, Md5};

/// The number of bytes at the end of a benchmark object that make it differ from the others.
const STAMP_SIZE: usize = size_of::<u64>();

/// Maximum total size of the buffers of a load. A larger load sends one body repeatedly. Bodies of that size are
/// erasure coded, and the server never deduplicates them.
const BUFFERS_SIZE_MAX: usize = 256 << 20;

/// A source of incompressible bodies of one size. Each clone allocates its own buffer for its first distinct body.
#[derive(Clone)]
pub(crate) struct Bodies {
    buffer: Bytes,
    /// The MD5 state after the bytes that all bodies share, before their distinguishing suffix.
    head_digest: Md5,
    /// A value that distinguishes the object bodies of this benchmark run from those of other runs.
    nonce: u64,
    /// The number of bytes that differ between bodies. Zero if all clones share one buffer.
    stamp_size: usize,
}

impl Bodies {
    /// Creates a source that each of `connections` connections clones.
    pub(crate) fn new(size: usize, connections: usize, nonce: u64) -> Self {
        let buffer = pseudorandom(size);
        let stamp_size = if size.saturating_mul(connections) <= BUFFERS_SIZE_MAX { size.min(STAMP_SIZE) } else { 0 };
        let head_digest = Md5::new_with_prefix(&buffer[..size - stamp_size]);
        Self { buffer, head_digest, nonce, stamp_size }
    }

    /// Returns the first `size` bytes of the buffer, for a part of a multipart upload.
    pub(crate) fn part(&self, size: usize) -> Bytes {
        self.buffer.slice(..size)
    }

    /// Returns the body with the serial number `number`, and its `Content-MD5`.
    pub(crate) fn distinct(&mut self, number: u64) -> (Bytes, HeaderValue) {
        let stamp = &self.nonce.wrapping_add(number).to_le_bytes()[..self.stamp_size];
        if !stamp.is_empty() {
            // Making the buffer writable copies it only if an earlier body is still in use.
            let mut buffer = BytesMut::from(std::mem::take(&mut self.buffer));
            let head_size = buffer.len() - stamp.len();
            buffer[head_size..].copy_from_slice(stamp);
            self.buffer = buffer.freeze();
        }
        let digest = self.head_digest.clone().chain_update(stamp).finalize();
        (self.buffer.clone(), HeaderValue::try_from(STANDARD.encode(digest)).expect("base64 is ASCII"))
    }
}

/// Returns incompressible bytes (an xorshift sequence; Marsaglia 2003).
fn pseudorandom(size: usize) -> Bytes {
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    let mut bytes = Vec::with_capacity(size + 8);
    while bytes.len() < size {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        bytes.extend_from_slice(&state.to_le_bytes());
    }
    bytes.truncate(size);
    bytes.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bodies_differ_and_match_their_digests() {
        for size in [1, 7, 8, 9, 4096] {
            let mut bodies = Bodies::new(size, 1, 5);
            let sent = [bodies.distinct(0), bodies.distinct(1), Bodies::new(size, 1, 9).distinct(0)];
            assert!(sent[0].0 != sent[1].0 && sent[0].0 != sent[2].0, "equal bodies of {size} bytes");
            for (body, content_md5) in sent {
                assert_eq!(body.len(), size);
                assert_eq!(content_md5, STANDARD.encode(Md5::digest(&body)));
            }
        }
    }

    #[test]
    fn a_load_that_would_exceed_the_memory_limit_shares_one_buffer() {
        let bodies = Bodies::new(1 << 20, 257, 5);
        let (first, second) = (bodies.clone().distinct(0), bodies.clone().distinct(1));
        assert_eq!(first.0.as_ptr(), second.0.as_ptr());
        assert_eq!(second.1, STANDARD.encode(Md5::digest(&second.0)));
    }

    #[test]
    fn an_empty_body_has_the_digest_of_no_bytes() {
        assert_eq!(Bodies::new(0, 1, 5).distinct(3).1, "1B2M2Y8AsgTpgAmY7PhCfg==");
    }
}
