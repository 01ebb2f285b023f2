//! The encryption metadata of an object: its wrapped keys and its size overhead.

use bytes::Bytes;

use crate::codec::{Input, Value, write_prefixed};
use crate::error::CodecError;

/// How an object is encrypted. The sizes and digests in its record and its parts describe the plaintext. Segments and
/// inline bodies hold the ciphertext.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncryptionRecord {
    /// The number of times each chunk is encrypted: 1 or 2.
    pub layers: u8,
    /// The wrapped data keys, in a format that is opaque to this crate.
    pub envelope: Bytes,
}

impl EncryptionRecord {
    /// The size of a plaintext chunk, which is the unit of encryption, in bytes (`docs/formats/encryption.md`).
    pub const CHUNK_SIZE: u64 = 64 * 1024;

    /// The size of the authentication tag that each layer adds to a chunk, in bytes.
    pub const TAG_SIZE: u64 = 16;

    /// Returns the ciphertext size for `size` bytes of plaintext.
    pub fn encrypted_size(&self, size: u64) -> u64 {
        size.saturating_add(size.div_ceil(Self::CHUNK_SIZE) * Self::TAG_SIZE * u64::from(self.layers))
    }
}

impl Value for EncryptionRecord {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(self.layers);
        write_prefixed(&self.envelope, out);
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        Ok(Self { layers: input.u8()?, envelope: Bytes::read(input)? })
    }
}
