//! Request bodies for the load generator.
//!
//! Every PUT gets a distinct body, because the server stores equal small bodies once. Only the last bytes differ, so
//! the generator hashes the rest once and leaves the processor to the server.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use http::HeaderValue;
use md5::{Digest, Md5};

/// The number of bytes at the end of a body that make it distinct.
const STAMP_SIZE: usize = size_of::<u64>();

/// A source of incompressible bodies of one size. Each clone allocates its own buffer for its first distinct body.
#[derive(Clone)]
pub(crate) struct Bodies {
    buffer: Bytes,
    /// The MD5 state after all bytes before the stamp.
    head_digest: Md5,
    /// Distinguishes the bodies of this load from those of other loads.
    nonce: u64,
}

impl Bodies {
    pub(crate) fn new(size: usize, nonce: u64) -> Self {
        let buffer = pseudorandom(size);
        let head_digest = Md5::new_with_prefix(&buffer[..size.saturating_sub(STAMP_SIZE)]);
        Self { buffer, head_digest, nonce }
    }

    /// Returns the first `size` bytes of the buffer, for a part of a multipart upload.
    pub(crate) fn part(&self, size: usize) -> Bytes {
        self.buffer.slice(..size)
    }

    /// Returns the body with the serial number `number`, and its `Content-MD5`.
    pub(crate) fn distinct(&mut self, number: u64) -> (Bytes, HeaderValue) {
        // The conversion copies only if an earlier body is still in use.
        let mut buffer = BytesMut::from(std::mem::take(&mut self.buffer));
        let head_size = buffer.len().saturating_sub(STAMP_SIZE);
        let stamp = &mut buffer[head_size..];
        stamp.copy_from_slice(&self.nonce.wrapping_add(number).to_le_bytes()[..stamp.len()]);
        let digest = self.head_digest.clone().chain_update(stamp).finalize();
        self.buffer = buffer.freeze();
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
            let mut bodies = Bodies::new(size, 5);
            let sent = [bodies.distinct(0), bodies.distinct(1), Bodies::new(size, 9).distinct(0)];
            assert!(sent[0].0 != sent[1].0 && sent[0].0 != sent[2].0, "equal bodies of {size} bytes");
            for (body, content_md5) in sent {
                assert_eq!(body.len(), size);
                assert_eq!(content_md5, STANDARD.encode(Md5::digest(&body)));
            }
        }
    }

    #[test]
    fn an_empty_body_has_the_digest_of_no_bytes() {
        assert_eq!(Bodies::new(0, 5).distinct(3).1, "1B2M2Y8AsgTpgAmY7PhCfg==");
    }
}
