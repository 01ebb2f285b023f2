//! [`Decoder`]: turns the stored bytes of one part into the client's bytes. It decrypts them, then decompresses them.

use bytes::{Bytes, BytesMut};
use minio_wire::s2;

use crate::content::Fault;
use crate::dare::{self, Dare};
use crate::static_key::Secret;

/// The streaming decoder of one part. Besides its latest input, it holds at most one package and one chunk.
#[derive(Default)]
pub(crate) struct Decoder {
    dare: Option<Dare>,
    is_compressed: bool,
    encrypted: BytesMut,
    /// The bytes that need no further decryption.
    decrypted: BytesMut,
}

impl Decoder {
    /// Adds decryption with the key of the part.
    pub(crate) fn decrypting(self, key: Secret) -> Self {
        Self { dare: Some(Dare::new(key)), ..self }
    }

    /// Adds decompression.
    pub(crate) fn decompressing(self) -> Self {
        Self { is_compressed: true, ..self }
    }

    /// Adds the next stored bytes.
    pub(crate) fn push(&mut self, stored: Bytes) {
        let buffer = if self.dare.is_some() { &mut self.encrypted } else { &mut self.decrypted };
        // This copies nothing if the buffer is empty and `stored` is not shared.
        buffer.unsplit(stored.into());
    }

    /// Returns the next decoded bytes, which are never empty, or `None` if more stored bytes are needed.
    pub(crate) fn next(&mut self) -> Result<Option<Bytes>, Fault> {
        while let Some(dare) = &mut self.dare
            && let Some(package) = take(&mut self.encrypted, dare::package_size)
        {
            let plain = dare.open(package).ok_or(Fault::Undecodable("the encrypted data fails authentication"))?;
            self.decrypted.extend_from_slice(&plain);
        }
        if !self.is_compressed {
            return Ok(Some(std::mem::take(&mut self.decrypted).freeze()).filter(|plain| !plain.is_empty()));
        }
        while let Some(chunk) = take(&mut self.decrypted, s2::chunk_size) {
            let mut plain = Vec::new();
            s2::append(&chunk, &mut plain, usize::MAX).ok_or(Fault::Undecodable("the compressed data is corrupt"))?;
            if !plain.is_empty() {
                return Ok(Some(plain.into()));
            }
        }
        Ok(None)
    }

    /// Checks that the part may end here. Call it after [`Self::next`] has returned `None`.
    pub(crate) fn finish(&self) -> Result<(), Fault> {
        let is_drained = self.encrypted.is_empty() && self.decrypted.is_empty();
        let is_complete = is_drained && self.dare.as_ref().is_none_or(Dare::is_complete);
        is_complete.then_some(()).ok_or(Fault::Undecodable("the encrypted or compressed data is truncated"))
    }
}

/// Removes the first package or chunk from `buffer`, if it is complete.
fn take(buffer: &mut BytesMut, size_of: fn(&[u8]) -> Option<usize>) -> Option<BytesMut> {
    let size = size_of(buffer).filter(|size| *size <= buffer.len())?;
    Some(buffer.split_to(size))
}
