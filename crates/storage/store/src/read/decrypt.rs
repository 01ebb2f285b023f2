//! Decrypts the data that is read from a write.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use encryption::{CHUNK_SIZE, DataKey, Ending, Envelope, SegmentCipher, SegmentName};
use env::Buffers;
use meta::record::{ObjectRecord, Segment};

use crate::error::Result;

/// Decrypts a range of one write.
pub(crate) struct Decryptor {
    cipher: Arc<SegmentCipher>,
    /// The ciphertext range within the write, in whole chunks.
    stored: Range<u64>,
    ending: Ending,
    /// The requested plaintext range within the write.
    wanted: Range<u64>,
}

impl Decryptor {
    /// Creates a decryptor for the chunks `stored` of a write of `stored_size` bytes. They cover the plaintext
    /// `wanted`.
    pub(crate) fn new(cipher: Arc<SegmentCipher>, stored_size: u64, stored: Range<u64>, wanted: Range<u64>) -> Self {
        let ending = if stored.end == stored_size { Ending::Final } else { Ending::More };
        Self { cipher, stored, ending, wanted }
    }

    /// Decrypts `pieces`, which hold the ciphertext range, and returns the requested bytes among them.
    ///
    /// # Errors
    ///
    /// `Damaged` when the ciphertext fails authentication.
    pub(crate) fn decrypt(&self, buffers: &Buffers, pieces: &[Bytes]) -> Result<Bytes> {
        let first = self.cipher.format().chunk_at(self.stored.start);
        let mut plain = buffers.take(pieces.iter().map(Bytes::len).sum::<usize>() + self.cipher.format().overhead());
        let size = self.cipher.decrypt(first, pieces, self.ending, plain.as_mut())?;
        let start = first * CHUNK_SIZE as u64;
        let within = |byte: u64| {
            let clamped = byte.clamp(start, start + size as u64) - start;
            usize::try_from(clamped).expect("a portion fits into memory")
        };
        Ok(plain.into_bytes(within(self.wanted.start)..within(self.wanted.end)))
    }
}

/// Decrypts a whole inline body.
///
/// # Errors
///
/// `Damaged` when the ciphertext fails authentication.
pub(crate) fn decrypt_small(keys: &[DataKey], encrypted: &Bytes) -> Result<Bytes> {
    let cipher = SegmentCipher::new(keys, SegmentName::Whole)?;
    let mut plain = vec![0; encrypted.len() + cipher.format().overhead()];
    let size = cipher.decrypt(0, std::slice::from_ref(encrypted), Ending::Final, &mut plain)?;
    plain.truncate(size);
    Ok(plain.into())
}

/// Returns the name under which each segment of `record` was encrypted. The names do not depend on the writes' layouts.
///
/// # Errors
///
/// `Damaged` when the envelope cannot be decoded.
pub(crate) fn segment_names(record: &ObjectRecord) -> Result<Vec<SegmentName>> {
    let encryption = record.encryption.as_ref().filter(|_| !record.parts.is_empty());
    let envelope = encryption.map(|encryption| Envelope::decode(&encryption.envelope)).transpose()?;
    let original_ids = envelope.as_ref().and_then(Envelope::original_write_ids).unwrap_or_default();
    let name = |(position, segment): (usize, &Segment)| match record.parts.get(position) {
        Some(_) if position == 0 && record.was_whole => SegmentName::Whole,
        Some(part) => {
            let write_id = original_ids.get(position).copied().unwrap_or(segment.write_id.0);
            SegmentName::Part { number: part.number, write_id }
        }
        None => SegmentName::Whole,
    };
    Ok(record.segments().iter().enumerate().map(name).collect())
}
