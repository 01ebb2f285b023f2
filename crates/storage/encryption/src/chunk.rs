//! Conversion of sizes and ranges between plaintext and chunked ciphertext.

use std::ops::Range;

/// Plaintext size of a full chunk, in bytes.
pub const CHUNK_SIZE: usize = 64 * 1024;

/// Size of the authentication tag that each layer adds to a chunk, in bytes.
pub const TAG_SIZE: usize = 16;

/// The division of plaintext into chunks of [`CHUNK_SIZE`] bytes. The last chunk may be shorter, and empty plaintext
/// has no chunks. Every encryption layer adds a tag to every chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChunkFormat {
    layers: u8,
}

impl ChunkFormat {
    /// Creates the format for `layers` layers of encryption. Returns `None` unless `layers` is 1 or 2.
    pub fn new(layers: u8) -> Option<Self> {
        matches!(layers, 1 | 2).then_some(Self { layers })
    }

    /// Returns the number of encryption layers.
    pub fn layers(self) -> u8 {
        self.layers
    }

    /// Returns the number of bytes that encryption adds to a chunk.
    pub fn overhead(self) -> usize {
        usize::from(self.layers) * TAG_SIZE
    }

    /// Returns the ciphertext size of a full chunk.
    pub fn encrypted_chunk_size(self) -> usize {
        CHUNK_SIZE + self.overhead()
    }

    /// Returns the ciphertext size for `plain_size` bytes of plaintext.
    pub fn encrypted_size(self, plain_size: u64) -> u64 {
        plain_size + plain_size.div_ceil(CHUNK_SIZE as u64) * self.overhead() as u64
    }

    /// Returns the plaintext size for `encrypted_size`, or `None` if that is not a valid ciphertext size.
    pub fn plain_size(self, encrypted_size: u64) -> Option<u64> {
        let chunks = encrypted_size.div_ceil(self.encrypted_chunk_size() as u64);
        let plain_size = encrypted_size.checked_sub(chunks * self.overhead() as u64)?;
        (self.encrypted_size(plain_size) == encrypted_size).then_some(plain_size)
    }

    /// Returns the ciphertext range of the chunks that cover the plaintext `range`. `plain_size` is the total plaintext
    /// size.
    pub fn covering(self, range: &Range<u64>, plain_size: u64) -> Range<u64> {
        assert!(range.start <= range.end && range.end <= plain_size, "the caller has clamped the range");
        if range.is_empty() {
            return 0..0;
        }
        let (chunk, encrypted) = (CHUNK_SIZE as u64, self.encrypted_chunk_size() as u64);
        let end = range.end.div_ceil(chunk) * encrypted;
        range.start / chunk * encrypted..end.min(self.encrypted_size(plain_size))
    }

    /// Returns the number of the chunk that starts at this ciphertext offset.
    pub fn chunk_at(self, encrypted_position: u64) -> u64 {
        let size = self.encrypted_chunk_size() as u64;
        assert!(encrypted_position.is_multiple_of(size), "the position must be a chunk boundary");
        encrypted_position / size
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn sizes_are_those_of_the_specification() {
        let one = ChunkFormat::new(1).unwrap();
        for (plain, encrypted) in [(0, 0), (1, 17), (65536, 65552), (65537, 65569), (1 << 20, (1 << 20) + 256)] {
            assert_eq!((one.encrypted_size(plain), one.plain_size(encrypted)), (encrypted, Some(plain)));
        }
        assert_eq!(ChunkFormat::new(2).unwrap().encrypted_size(65537), 65537 + 64);
        assert_eq!((one.plain_size(16), one.plain_size(65553)), (None, None));
        assert_eq!((ChunkFormat::new(0), ChunkFormat::new(3)), (None, None));
    }

    proptest! {
        #[test]
        fn sizes_are_known_from_both_sides(size in 0u64..1 << 42, layers in 1u8..=2) {
            let format = ChunkFormat::new(layers).unwrap();
            prop_assert_eq!(format.plain_size(format.encrypted_size(size)), Some(size));
        }

        #[test]
        fn a_range_is_covered_by_whole_chunks(size in 1u64..1 << 22, bounds in (0u64..1 << 22, 0u64..1 << 22)) {
            let format = ChunkFormat::new(1).unwrap();
            let (start, end) = (bounds.0.min(bounds.1) % size, bounds.0.max(bounds.1).min(size));
            prop_assume!(start < end);
            let covering = format.covering(&(start..end), size);
            let first = format.chunk_at(covering.start);
            prop_assert!(first * CHUNK_SIZE as u64 <= start && start < (first + 1) * CHUNK_SIZE as u64);
            let plain = format.plain_size(covering.end).unwrap();
            prop_assert!(end <= plain && plain < end + CHUNK_SIZE as u64);
        }
    }
}
