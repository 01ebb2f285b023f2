//! Request bodies for the load generator.
//!
//! Every request gets a distinct body, because servers store equal bodies or equal blocks once. The generator stamps a
//! serial number into one pseudorandom buffer, which leaves the processor to the server.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use md5::{Digest, Md5};
use s3_client::{Call, Cover, Result};
use sha2::Sha256;

use super::Payload;

/// The size of the serial number in a body, in bytes.
const STAMP_SIZE: usize = size_of::<u64>();

/// The distance between the stamps of a body, in bytes. It is below the block size of deduplicating object stores.
const STAMP_DISTANCE: usize = 4096;

/// Maximum total size of the buffers of a load. A larger load sends one body repeatedly.
const BUFFERS_SIZE_MAX: usize = 256 << 20;

/// A source of incompressible bodies. Each clone allocates its own buffer for its first distinct body.
#[derive(Clone)]
pub(super) struct Bodies {
    buffer: Bytes,
    payload: Payload,
    /// The MD5 state after all bytes of the buffer but its last stamp.
    head_digest: Md5,
    /// The SHA-256 of the first bodies, by serial number.
    prepared: Arc<[[u8; 32]]>,
    /// A value that distinguishes the bodies of this run from those of other runs.
    nonce: u64,
    /// Whether all clones share one buffer, which is then not stamped.
    is_shared: bool,
}

impl Bodies {
    /// Creates a source of bodies of up to `size` bytes, which each of `connections` connections clones.
    pub(super) fn new(size: usize, payload: Payload, connections: usize, nonce: u64) -> Self {
        let buffer = pseudorandom(size);
        let is_shared = BUFFERS_SIZE_MAX < size.saturating_mul(connections);
        let head_digest = Md5::new_with_prefix(&buffer[..size.saturating_sub(STAMP_SIZE)]);
        Self { buffer, payload, head_digest, prepared: Arc::default(), nonce, is_shared }
    }

    /// Computes the SHA-256 of the first bodies in advance, so that it is not part of the measured time.
    pub(super) fn prepare(&mut self, sizes: impl Iterator<Item = usize>) {
        self.prepared = sizes.zip(0..).map(|(size, serial)| Sha256::digest(self.body(serial, size)).into()).collect();
    }

    /// Adds body `serial`, of `size` bytes, and its digest to `call`.
    pub(super) fn attach(&mut self, call: Call, serial: u64, size: usize) -> Result<Call> {
        let call = call.with_body(self.body(serial, size));
        match self.payload {
            Payload::Unsigned => Ok(call),
            Payload::Md5 if size == self.buffer.len() => {
                let digest = self.head_digest.clone().chain_update(&call.body[size.saturating_sub(STAMP_SIZE)..]);
                call.with_header("content-md5", &STANDARD.encode(digest.finalize()))
            }
            Payload::Md5 => {
                let digest = STANDARD.encode(Md5::digest(&call.body));
                call.with_header("content-md5", &digest)
            }
            Payload::Signed => {
                let prepared = usize::try_from(serial).ok().and_then(|serial| self.prepared.get(serial));
                let digest = prepared.copied().unwrap_or_else(|| Sha256::digest(&call.body).into());
                Ok(Call { cover: Cover::Digest(digest), ..call })
            }
        }
    }

    /// Returns body `serial`, which is the last `size` bytes of the stamped buffer.
    fn body(&mut self, serial: u64, size: usize) -> Bytes {
        if !self.is_shared {
            let stamp = self.nonce.wrapping_add(serial).to_le_bytes();
            let stamp_count = if self.payload == Payload::Md5 { 1 } else { usize::MAX };
            // Making the buffer writable copies it only if an earlier body is still in use.
            let mut buffer = BytesMut::from(std::mem::take(&mut self.buffer));
            for block in buffer.rchunks_mut(STAMP_DISTANCE).take(stamp_count) {
                block.iter_mut().rev().zip(stamp).for_each(|(byte, stamped)| *byte = stamped);
            }
            self.buffer = buffer.freeze();
        }
        self.buffer.slice(self.buffer.len() - size..)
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
    use std::collections::BTreeSet;

    use super::*;

    fn put(bodies: &mut Bodies, serial: u64, size: usize) -> Call {
        bodies.attach(Call::new(http::Method::PUT, "/b/k"), serial, size).unwrap()
    }

    #[test]
    fn bodies_differ_and_match_their_content_md5() {
        for (size, size_max) in [(1, 1), (7, 7), (8, 8), (9, 9), (9000, 9000), (1, 9000)] {
            let [mut bodies, mut others] = [5, 9].map(|nonce| Bodies::new(size_max, Payload::Md5, 1, nonce));
            let sent = [put(&mut bodies, 0, size), put(&mut bodies, 1, size), put(&mut others, 0, size)];
            assert!(sent[0].body != sent[1].body && sent[0].body != sent[2].body, "equal bodies of {size} bytes");
            for call in sent {
                assert_eq!(call.body.len(), size);
                assert_eq!(call.headers["content-md5"], STANDARD.encode(Md5::digest(&call.body)));
            }
        }
    }

    #[test]
    fn no_block_of_an_unsigned_body_repeats() {
        let mut bodies = Bodies::new(1 << 16, Payload::Unsigned, 1, 5);
        let sent = [0, 1, 2].map(|serial| put(&mut bodies, serial, 1 << 16).body);
        assert_eq!(sent.iter().flat_map(|body| body.chunks(4096)).collect::<BTreeSet<_>>().len(), 3 * 16);
    }

    #[test]
    fn signed_bodies_match_their_digests_whether_or_not_these_were_prepared() {
        let mut bodies = Bodies::new(9000, Payload::Signed, 1, 5);
        bodies.prepare([9000, 100].into_iter());
        for (serial, size) in [(2, 9000), (1, 100), (0, 9000)] {
            let call = put(&mut bodies, serial, size);
            assert_eq!(call.cover, Cover::Digest(Sha256::digest(&call.body).into()));
        }
    }

    #[test]
    fn a_load_that_would_exceed_the_memory_limit_shares_one_buffer() {
        let bodies = Bodies::new(1 << 20, Payload::Md5, 257, 5);
        let [first, second] = [0, 1].map(|serial| put(&mut bodies.clone(), serial, 1 << 20));
        assert_eq!(first.body.as_ptr(), second.body.as_ptr());
        assert_eq!(second.headers["content-md5"], STANDARD.encode(Md5::digest(&second.body)));
    }

    #[test]
    fn an_empty_body_has_the_digest_of_no_bytes() {
        let call = put(&mut Bodies::new(0, Payload::Md5, 1, 5), 3, 0);
        assert_eq!(call.headers["content-md5"], "1B2M2Y8AsgTpgAmY7PhCfg==");
    }
}
