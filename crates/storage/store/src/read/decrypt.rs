//! Decrypts the data that is read from a segment.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use encryption::{CHUNK_SIZE, DataKey, Ending, Error, SegmentCipher, SegmentName};
use env::Buffers;
use erasure::BLOCK_SIZE;
use meta::record::{ObjectRecord, Segment};

use crate::error::Result;
use crate::layout::{Layout, StripeRange};
use crate::shards::Stripe;

/// The segments of an object, and those among them that overlap the requested range.
pub(crate) struct Sources {
    segments: Vec<Segment>,
    wanted: Vec<Source>,
}

/// A segment that overlaps the requested range.
struct Source {
    /// The segment's index among the object's segments.
    position: usize,
    /// The segment's plaintext range within the object.
    plain: Range<u64>,
    /// The cipher that decrypts the segment; `None` if the segment is unencrypted.
    cipher: Option<Arc<SegmentCipher>>,
}

/// One read within a stripe: the stored range, and how to decrypt it.
pub(crate) struct Portion {
    pub(crate) stripe: Stripe,
    pub(crate) range: StripeRange,
    /// The number of plaintext bytes that the read yields.
    pub(crate) size: u64,
    /// The decryptor for the data that is read; `None` if the data is unencrypted.
    pub(crate) decryptor: Option<Decryptor>,
}

/// Decrypts a range of one segment.
pub(crate) struct Decryptor {
    cipher: Arc<SegmentCipher>,
    stored_size: u64,
    stripe_size: u64,
    /// The requested plaintext range within the segment.
    wanted: Range<u64>,
}

impl Sources {
    /// Locates the bytes `range` of the object `record`. `keys` are its data keys if it is encrypted.
    ///
    /// # Errors
    ///
    /// `Damaged` when the manifest is invalid for an encrypted body.
    pub(crate) fn new(record: &ObjectRecord, keys: Option<&[DataKey]>, range: &Range<u64>) -> Result<Self> {
        let segments = record.segments().to_vec();
        let mut wanted = Vec::new();
        let mut start = 0;
        for (position, segment) in segments.iter().enumerate() {
            let cipher = keys.map(|keys| SegmentCipher::new(keys, name_of(record, position))).transpose()?;
            let size = match &cipher {
                Some(cipher) => plain_size(cipher, segment)?,
                None => segment.size,
            };
            let plain = start..start + size;
            start = plain.end;
            if !plain.is_empty() && plain.start < range.end && range.start < plain.end {
                wanted.push(Source { position, plain, cipher: cipher.map(Arc::new) });
            }
        }
        Ok(Self { segments, wanted })
    }

    /// Returns the next read for `range`. It stays within one stripe, and is not much larger than `size_max`.
    pub(crate) fn portion(&self, range: &Range<u64>, size_max: usize) -> Portion {
        let next = self.wanted.partition_point(|source| source.plain.end <= range.start);
        let Source { position, plain, cipher } = &self.wanted[next];
        let segment = &self.segments[*position];
        let start = range.start - plain.start;
        let end = range.end.min(plain.end) - plain.start;
        let format = cipher.as_ref().map(|cipher| cipher.format());
        let mut limit = start.saturating_add(size_max as u64);
        if format.is_some() && limit < end {
            // Chunks are decrypted whole, so end at a chunk boundary and leave the partial chunk to the next read.
            limit = (limit / CHUNK_SIZE as u64 * CHUNK_SIZE as u64).max(start + 1);
        }
        let wanted = start..end.min(limit);
        let stored = format.map_or(wanted.clone(), |format| format.covering(&wanted, plain.end - plain.start));
        let mut range = Layout::of(segment).stripes(stored).next().expect("the requested range is not empty");
        let stripe = Stripe::of(segment, range.number);
        let stripe_size = segment.stripe_size();
        let stored_end = |range: &StripeRange| u64::from(range.number) * stripe_size + range.bytes.end as u64;
        let Some((cipher, format)) = cipher.clone().zip(format) else {
            if stored_end(&range) < end {
                range.end_with_a_block(BLOCK_SIZE);
            }
            return Portion { size: range.bytes.len() as u64, stripe, range, decryptor: None };
        };
        let stored_end = stored_end(&range);
        let is_last = stored_end == segment.size;
        let wanted_end = if is_last { wanted.end } else { format.chunk_at(stored_end) * CHUNK_SIZE as u64 };
        let wanted = start..wanted_end.min(wanted.end);
        let size = wanted.end - wanted.start;
        let decryptor = Decryptor { cipher, stored_size: segment.size, stripe_size, wanted };
        Portion { stripe, range, size, decryptor: Some(decryptor) }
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

/// Returns the name under which the segment at `position` was encrypted.
pub(crate) fn name_of(record: &ObjectRecord, position: usize) -> SegmentName {
    match record.parts.get(position) {
        Some(_) if position == 0 && record.was_whole => SegmentName::Whole,
        Some(part) => SegmentName::Part { number: part.number, write_id: record.segments()[position].write_id.0 },
        None => SegmentName::Whole,
    }
}

/// Returns the plaintext size of an encrypted segment, whose stripes must hold whole chunks.
fn plain_size(cipher: &SegmentCipher, segment: &Segment) -> Result<u64> {
    let format = cipher.format();
    let whole = segment.stripe_size().is_multiple_of(format.encrypted_chunk_size() as u64);
    let size = format.plain_size(segment.size).filter(|_| whole);
    Ok(size.ok_or(Error::Damaged { what: "the manifest of an encrypted body" })?)
}

impl Decryptor {
    /// Decrypts `pieces`, which were read from `stripe`, and returns the requested bytes among them.
    ///
    /// # Errors
    ///
    /// `Damaged` when the ciphertext fails authentication.
    pub(crate) fn decrypt(&self, buffers: &Buffers, stripe: &StripeRange, pieces: &[Bytes]) -> Result<Bytes> {
        let position = |byte: usize| u64::from(stripe.number) * self.stripe_size + byte as u64;
        let stored = position(stripe.bytes.start)..position(stripe.bytes.end);
        let first = self.cipher.format().chunk_at(stored.start);
        let ending = if stored.end == self.stored_size { Ending::Final } else { Ending::More };
        let mut plain = buffers.take(stripe.bytes.len() + self.cipher.format().overhead());
        let size = self.cipher.decrypt(first, pieces, ending, plain.as_mut())?;
        let start = first * CHUNK_SIZE as u64;
        let within = |byte: u64| {
            let clamped = byte.clamp(start, start + size as u64) - start;
            usize::try_from(clamped).expect("a stripe fits into memory")
        };
        Ok(plain.into_bytes(within(self.wanted.start)..within(self.wanted.end)))
    }
}
