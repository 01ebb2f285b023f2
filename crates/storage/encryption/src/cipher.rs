//! Encrypting and decrypting the chunks of one segment: AES-256-GCM in the STREAM construction (Hoang et al., CRYPTO
//! 2015).

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, Tag, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};

use crate::chunk::{CHUNK_SIZE, ChunkFormat, TAG_SIZE};
use crate::data_key::DataKey;
use crate::error::{Error, Result};

/// The prefix of the HKDF info from which segment keys are derived.
const PURPOSE: &[u8] = b"stonecrop segment v1";

/// Identifies a segment, the unit that is encrypted under one derived key. Segments that share a data key must have
/// different names, or nonces would be reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SegmentName {
    /// The segment is a whole object, which has its own data key.
    Whole,
    /// The segment is one upload of one part of a multipart upload. Uploading the part again produces a new write ID.
    Part {
        /// The part number in the multipart upload.
        number: u16,
        /// The ID of the write that uploaded the part.
        write_id: u128,
    },
}

/// Whether the segment continues after the given chunks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// Other chunks follow.
    More,
    /// The last of the given chunks ends the segment.
    Final,
}

/// Encrypts and decrypts the chunks of one segment.
pub struct SegmentCipher {
    /// The key of each encryption layer, innermost first.
    keys: Vec<LessSafeKey>,
    format: ChunkFormat,
}

impl SegmentCipher {
    /// Creates the cipher for segment `name` from an object's data keys, one per layer.
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`] unless there are one or two keys.
    pub fn new(data_keys: &[DataKey], name: SegmentName) -> Result<Self> {
        let layers = u8::try_from(data_keys.len()).ok();
        let format = layers.and_then(ChunkFormat::new).ok_or(Error::Damaged { what: "an envelope" })?;
        let keys = data_keys.iter().zip(0..).map(|(key, layer)| derive(key, name, layer)).collect();
        Ok(Self { keys, format })
    }

    /// Returns the chunk format.
    pub fn format(&self) -> ChunkFormat {
        self.format
    }

    /// Encrypts `plain`, which starts at chunk `first`, into `encrypted`. Returns the number of bytes written.
    ///
    /// # Panics
    ///
    /// Panics when `encrypted` is too small, and when `plain` ends within a chunk that is not the segment's last.
    pub fn encrypt(&self, first: u64, plain: &[u8], ending: Ending, encrypted: &mut [u8]) -> usize {
        let whole = plain.len().is_multiple_of(CHUNK_SIZE);
        assert!(whole || ending == Ending::Final, "only the last chunk of a segment is short");
        let mut filled = 0;
        let last = plain.len().div_ceil(CHUNK_SIZE);
        for (position, chunk) in plain.chunks(CHUNK_SIZE).enumerate() {
            let ends = ending == Ending::Final && position + 1 == last;
            let mut end = filled + chunk.len();
            encrypted[filled..end].copy_from_slice(chunk);
            for key in &self.keys {
                let nonce = nonce(first + position as u64, ends);
                let tag = key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut encrypted[filled..end]);
                let tag = tag.expect("a chunk is far below the limit of the cipher");
                encrypted[end..end + TAG_SIZE].copy_from_slice(tag.as_ref());
                end += TAG_SIZE;
            }
            filled = end;
        }
        filled
    }

    /// Decrypts the concatenation of `pieces`, which holds whole chunks starting at chunk `first`, into `plain`.
    /// Returns the plaintext size. `plain` needs [`ChunkFormat::overhead`] extra bytes as scratch space.
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`] unless the input is the output of [`SegmentCipher::encrypt`] for this position in this
    /// segment.
    ///
    /// # Panics
    ///
    /// Panics when `plain` is too small.
    pub fn decrypt<P: AsRef<[u8]>>(&self, first: u64, pieces: &[P], ending: Ending, plain: &mut [u8]) -> Result<usize> {
        let mut rest: usize = pieces.iter().map(|piece| piece.as_ref().len()).sum();
        let mut pieces = Pieces { pieces: pieces.iter().map(AsRef::as_ref).collect(), position: 0 };
        let mut decrypted = 0;
        for number in first.. {
            if rest == 0 {
                break;
            }
            let size = rest.min(self.format.encrypted_chunk_size());
            rest -= size;
            let ends = ending == Ending::Final && rest == 0;
            let chunk = &mut plain[decrypted..decrypted + size];
            pieces.take(chunk);
            decrypted += self.decrypt_chunk(number, ends, chunk)?;
        }
        Ok(decrypted)
    }

    /// Decrypts a chunk in place, and returns the plaintext size.
    fn decrypt_chunk(&self, number: u64, ends: bool, chunk: &mut [u8]) -> Result<usize> {
        const DAMAGED: Error = Error::Damaged { what: "an encrypted chunk" };
        let mut end = chunk.len();
        for key in self.keys.iter().rev() {
            let (encrypted, tag) = chunk[..end].split_at_mut(end.checked_sub(TAG_SIZE).ok_or(DAMAGED)?);
            let tag = Tag::try_from(&*tag).map_err(|_| DAMAGED)?;
            key.open_in_place_separate_tag(nonce(number, ends), Aad::empty(), tag, encrypted, 0..)
                .map_err(|_| DAMAGED)?;
            end -= TAG_SIZE;
        }
        Ok(end)
    }
}

/// Derives the key for one encryption layer of a segment.
fn derive(data_key: &DataKey, name: SegmentName, layer: u8) -> LessSafeKey {
    let mut info = [0; 1 + 1 + 2 + 16];
    info[0] = layer;
    if let SegmentName::Part { number, write_id } = name {
        info[1] = 1;
        info[2..4].copy_from_slice(&number.to_be_bytes());
        info[4..].copy_from_slice(&write_id.to_be_bytes());
    }
    let extracted = Salt::new(HKDF_SHA256, &[]).extract(data_key.expose());
    let info = [PURPOSE, &info];
    let expanded = extracted.expand(&info, &AES_256_GCM).expect("32 bytes are far below the limit of HKDF");
    LessSafeKey::new(UnboundKey::from(expanded))
}

/// Builds the nonce from the chunk number and a last-chunk flag. It is unique under a segment's key.
fn nonce(number: u64, ends: bool) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce[3..11].copy_from_slice(&number.to_be_bytes());
    nonce[11] = u8::from(ends);
    Nonce::assume_unique_for_key(nonce)
}

/// A reader over a sequence of byte slices.
struct Pieces<'a> {
    pieces: std::collections::VecDeque<&'a [u8]>,
    /// Number of bytes already consumed from the first slice.
    position: usize,
}

impl Pieces<'_> {
    /// Fills `target` with the next bytes. The caller must ensure that enough remain.
    fn take(&mut self, target: &mut [u8]) {
        let mut filled = 0;
        while filled < target.len() {
            let piece = self.pieces.front().expect("the caller has counted the bytes");
            let count = (piece.len() - self.position).min(target.len() - filled);
            target[filled..filled + count].copy_from_slice(&piece[self.position..self.position + count]);
            filled += count;
            self.position += count;
            if self.position == piece.len() {
                self.pieces.pop_front();
                self.position = 0;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use env::SeededEntropy;
    use proptest::prelude::*;

    use super::*;

    const WHOLE: SegmentName = SegmentName::Whole;

    fn keys(count: usize) -> Vec<DataKey> {
        let entropy = SeededEntropy::new(7);
        (0..count).map(|_| DataKey::generate(&entropy)).collect()
    }

    fn cipher(layers: usize, name: SegmentName) -> SegmentCipher {
        SegmentCipher::new(&keys(layers), name).unwrap()
    }

    fn body(size: usize) -> Vec<u8> {
        (0..size).map(|position| (position * 7 + position / 256).to_le_bytes()[0]).collect()
    }

    fn encrypt(cipher: &SegmentCipher, plain: &[u8]) -> Vec<u8> {
        let size = cipher.format().encrypted_size(plain.len() as u64);
        let mut encrypted = vec![0; usize::try_from(size).unwrap()];
        let filled = cipher.encrypt(0, plain, Ending::Final, &mut encrypted);
        assert_eq!(filled, encrypted.len());
        encrypted
    }

    fn decrypt(cipher: &SegmentCipher, first: u64, pieces: &[&[u8]], ending: Ending) -> Result<Vec<u8>> {
        let size: usize = pieces.iter().map(|piece| piece.len()).sum();
        let mut plain = vec![0; size + cipher.format().overhead()];
        let decrypted = cipher.decrypt(first, pieces, ending, &mut plain)?;
        plain.truncate(decrypted);
        Ok(plain)
    }

    #[test]
    fn the_bytes_are_those_of_the_specification() {
        let key = DataKey::from_bytes(&[0x42; 32]).unwrap();
        let cipher = SegmentCipher::new(&[key], SegmentName::Part { number: 3, write_id: 9 }).unwrap();
        let encrypted = encrypt(&cipher, b"stonecrop");
        let hex: String = encrypted.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, GOLDEN, "a released format never changes");
    }

    const GOLDEN: &str = "058572acd49c8d1a48c9906ac0facbef05fbf1a04e479987fc";

    #[test]
    fn chunks_cannot_be_moved_cut_off_or_swapped() {
        for layers in [1, 2] {
            let cipher = cipher(layers, WHOLE);
            let plain = body(3 * CHUNK_SIZE + 5);
            let encrypted = encrypt(&cipher, &plain);
            let chunks: Vec<&[u8]> = encrypted.chunks(cipher.format().encrypted_chunk_size()).collect();
            assert_eq!(decrypt(&cipher, 0, &chunks, Ending::Final).unwrap(), plain);
            assert_eq!(decrypt(&cipher, 1, &chunks[1..2], Ending::More).unwrap(), plain[CHUNK_SIZE..2 * CHUNK_SIZE]);
            let damaged = |first, pieces: &[&[u8]], ending| assert!(decrypt(&cipher, first, pieces, ending).is_err());
            damaged(0, &chunks[1..2], Ending::More);
            damaged(0, &chunks[..3], Ending::Final);
            damaged(0, &chunks, Ending::More);
            damaged(0, &[chunks[1], chunks[0], chunks[2], chunks[3]], Ending::Final);
            damaged(3, &[&chunks[3][..4]], Ending::Final);
        }
    }

    #[test]
    fn segments_and_keys_cannot_be_swapped() {
        let part = |number, write_id| SegmentName::Part { number, write_id };
        let names = [WHOLE, part(1, 1), part(2, 1), part(1, 2)];
        for name in names {
            let encrypted = encrypt(&cipher(1, name), b"some bytes");
            for other in names {
                let decrypted = decrypt(&cipher(1, other), 0, &[&encrypted], Ending::Final);
                assert_eq!(decrypted.is_ok(), name == other, "{name:?} {other:?}");
            }
        }
        let (inner, outer) = (keys(2)[0].clone(), keys(2)[1].clone());
        let encrypted = encrypt(&cipher(2, WHOLE), b"some bytes");
        let swapped = SegmentCipher::new(&[outer, inner], WHOLE).unwrap();
        assert!(decrypt(&swapped, 0, &[&encrypted], Ending::Final).is_err());
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn any_range_is_decrypted_to_the_bytes_that_were_encrypted(
            body_size in 1usize..5 * CHUNK_SIZE,
            bounds in (0usize..5 * CHUNK_SIZE, 0usize..5 * CHUNK_SIZE),
            cut in 1usize..3 * CHUNK_SIZE,
            layers in 1usize..=2,
        ) {
            let cipher = cipher(layers, WHOLE);
            let format = cipher.format();
            let plain = body(body_size);
            let encrypted = encrypt(&cipher, &plain);
            let (start, end) = (bounds.0.min(bounds.1) % body_size, bounds.0.max(bounds.1).min(body_size));
            prop_assume!(start < end);
            let covering = format.covering(&(start as u64..end as u64), body_size as u64);
            let first = format.chunk_at(covering.start);
            let ending = if covering.end == encrypted.len() as u64 { Ending::Final } else { Ending::More };
            let size = |number: u64| usize::try_from(number).unwrap();
            let wanted = &encrypted[size(covering.start)..size(covering.end)];
            let pieces: Vec<&[u8]> = wanted.chunks(cut).collect();
            let decrypted = decrypt(&cipher, first, &pieces, ending).unwrap();
            let skipped = size(first) * CHUNK_SIZE;
            prop_assert_eq!(&decrypted[start - skipped..end - skipped], &plain[start..end]);
        }

        #[test]
        fn any_changed_bit_is_noticed(size in 1usize..2 * CHUNK_SIZE, position in any::<usize>(), bit in 0u8..8) {
            let cipher = cipher(1, WHOLE);
            let mut encrypted = encrypt(&cipher, &body(size));
            let position = position % encrypted.len();
            encrypted[position] ^= 1 << bit;
            prop_assert!(decrypt(&cipher, 0, &[&encrypted], Ending::Final).is_err());
        }
    }
}
