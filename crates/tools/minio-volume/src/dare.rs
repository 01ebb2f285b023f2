//! Decrypts DARE 2 streams, in which MinIO stores encrypted parts, object keys, ETags and checksums.
//!
//! A stream is a sequence of packages. An empty plaintext has none.
//!
//! | bytes | content |
//! |---|---|
//! | 1 | the version, 0x20 |
//! | 1 | the cipher: 0 is AES-256-GCM, and 1 is ChaCha20-Poly1305 |
//! | 2 | the size of the plaintext minus 1, little-endian |
//! | 12 | the nonce of the stream; the top bit of its first byte marks the last package |
//! | rest | the ciphertext, and a tag of 16 bytes |
//!
//! The first four bytes are the associated data. The package's index is XORed into the last four bytes of the nonce.

use bytes::{Bytes, BytesMut};
use ring::aead::{AES_256_GCM, Aad, CHACHA20_POLY1305, Nonce};
use zeroize::Zeroizing;

use crate::static_key::Secret;

const VERSION: u8 = 0x20;
const LAST: u8 = 0x80;
const HEADER_SIZE: usize = 16;
/// The size of a package's header and tag.
const OVERHEAD: usize = HEADER_SIZE + 16;
/// The size of each package except the last.
const PACKAGE_SIZE: u64 = (1 << 16) + OVERHEAD as u64;

/// The position in one DARE stream.
pub(crate) struct Dare {
    key: Secret,
    index: u32,
    /// The nonce field of the previous package.
    previous: Option<[u8; 12]>,
}

impl Dare {
    pub(crate) fn new(key: Secret) -> Self {
        Self { key, index: 0, previous: None }
    }

    /// Decrypts the next package. Returns `None` if it was changed or moved, or if it follows the last one.
    pub(crate) fn open(&mut self, mut package: BytesMut) -> Option<Bytes> {
        let (header, sealed) = package.split_first_chunk_mut::<HEADER_SIZE>()?;
        let [VERSION, cipher, _, _, mut nonce @ ..] = *header else { return None };
        let algorithm = *[&AES_256_GCM, &CHACHA20_POLY1305].get(usize::from(cipher))?;
        let continues = |previous: [u8; 12]| previous[0] == nonce[0] & !LAST && previous[1..] == nonce[1..];
        self.previous.replace(nonce).is_none_or(continues).then_some(())?;
        nonce[8..].iter_mut().zip(self.index.to_le_bytes()).for_each(|(byte, index)| *byte ^= index);
        self.index = self.index.checked_add(1)?;
        let nonce = Nonce::assume_unique_for_key(nonce);
        let size = self.key.cipher(algorithm).open_in_place(nonce, Aad::from(&header[..4]), sealed).ok()?.len();
        Some(package.freeze().slice(HEADER_SIZE..HEADER_SIZE + size))
    }

    /// Returns whether the stream may end here.
    pub(crate) fn is_complete(&self) -> bool {
        self.previous.is_none_or(|nonce| nonce[0] & LAST != 0)
    }
}

/// Returns the size of the first package of `stream`, or `None` if its size field is incomplete.
pub(crate) fn package_size(stream: &[u8]) -> Option<usize> {
    let [_, _, low, high] = *stream.first_chunk()?;
    Some(usize::from(u16::from_le_bytes([low, high])) + 1 + OVERHEAD)
}

/// Returns the size of the plaintext of a stream.
pub(crate) fn plain_size(stream_size: u64) -> u64 {
    stream_size.saturating_sub(stream_size.div_ceil(PACKAGE_SIZE) * OVERHEAD as u64)
}

/// Decrypts a whole stream. Returns `None` if it was changed or truncated.
pub(crate) fn decrypt(key: Secret, mut stream: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let mut dare = Dare::new(key);
    let mut plain = Zeroizing::new(Vec::with_capacity(stream.len()));
    while !stream.is_empty() {
        let size = package_size(stream)?;
        plain.extend_from_slice(&dare.open(stream.split_off(..size)?.into())?);
    }
    dare.is_complete().then_some(plain)
}
