//! [`StripeData`]: the bytes of one stripe as its data shards store them.

use bytes::Bytes;
use env::{Buffer, Buffers};

use crate::layout;

/// The contents of a stripe's data shards.
pub(crate) struct StripeData {
    /// The stored bytes, padded with zeros to a multiple of the number of data shards.
    pub(crate) padded: Bytes,
    /// The number of stored bytes without the padding.
    pub(crate) size: usize,
}

/// A stripe's data shards, which need not be adjacent in memory.
pub(crate) struct DataShards {
    pub(crate) shards: Vec<Bytes>,
    /// The number of stored bytes without the padding.
    pub(crate) size: usize,
}

impl StripeData {
    /// Returns a buffer for `size` bytes and their padding, from which disks can write large shards without a copy.
    pub(crate) fn buffer(buffers: &Buffers, size: usize, data_count: usize) -> Buffer {
        let padded = layout::padded_size(size, data_count);
        buffers.take_at(disk::payload_offset(padded / data_count), padded)
    }

    /// Pads the first `size` bytes of `buffer`, which must have room for the padding.
    pub(crate) fn pad(mut buffer: Buffer, size: usize, data_count: usize) -> Self {
        let padded = layout::padded_size(size, data_count);
        buffer.as_mut()[size..padded].fill(0);
        Self { padded: buffer.into_bytes(0..padded), size }
    }

    /// Copies consecutive `pieces` into one stripe.
    pub(crate) fn join(buffers: &Buffers, pieces: &[Bytes], data_count: usize) -> Self {
        let size = pieces.iter().map(Bytes::len).sum();
        let mut buffer = Self::buffer(buffers, size, data_count);
        let mut filled = 0;
        for piece in pieces {
            buffer.as_mut()[filled..filled + piece.len()].copy_from_slice(piece);
            filled += piece.len();
        }
        Self::pad(buffer, size, data_count)
    }

    /// Returns the compressed stripe, or the stripe itself if it does not shrink by an eighth. Call it off the reactor.
    pub(crate) fn compress(self, buffers: &Buffers, data_count: usize) -> Self {
        let mut buffer = buffers.take(Self::compression_footprint(self.size, data_count));
        match erasure::compress_stripe(&self.padded[..self.size], buffer.as_mut()) {
            Some(size) => Self::pad(buffer, size, data_count),
            None => self,
        }
    }

    /// Cuts the stripe into its data shards.
    pub(crate) fn into_shards(mut self, data_count: usize) -> DataShards {
        let shard_size = self.padded.len() / data_count;
        assert_eq!(self.padded.len(), shard_size * data_count, "the stripe is padded");
        DataShards { shards: (0..data_count).map(|_| self.padded.split_to(shard_size)).collect(), size: self.size }
    }

    /// Returns the additional memory that compressing a stripe of `size` bytes needs.
    pub(crate) fn compression_footprint(size: usize, data_count: usize) -> usize {
        layout::padded_size(erasure::compression_capacity(size), data_count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a buffer pool whose idle buffers hold the data of an earlier use.
    fn used_buffers() -> Buffers {
        let buffers = Buffers::default();
        for mut buffer in [buffers.take(60_000), buffers.take(60_000)] {
            buffer.as_mut().fill(0xee);
        }
        buffers
    }

    #[test]
    fn pieces_are_joined_and_padded_with_zeros() {
        let stripe = StripeData::join(&used_buffers(), &[Bytes::from("abc"), Bytes::new(), Bytes::from("de")], 4);
        assert_eq!((stripe.padded.as_ref(), stripe.size), (&b"abcde\0\0\0"[..], 5));
    }

    #[test]
    fn a_compressed_stripe_is_padded_with_zeros_for_any_number_of_shards() {
        for (size, data_count) in [(40, 255), (1000, 7), (5000, 1)] {
            let buffers = used_buffers();
            let stripe = StripeData::join(&buffers, &[vec![7; size].into()], data_count).compress(&buffers, data_count);
            assert!(stripe.size < size);
            assert_eq!(stripe.padded.len(), stripe.size.next_multiple_of(data_count));
            assert!(stripe.padded[stripe.size..].iter().all(|byte| *byte == 0));
        }
    }

    #[test]
    fn the_padding_does_not_make_a_stripe_compressible() {
        let (buffers, plain) = (used_buffers(), Bytes::from_iter(1..=100));
        let stripe = StripeData::join(&buffers, std::slice::from_ref(&plain), 255).compress(&buffers, 255);
        assert_eq!(stripe.padded[..stripe.size], plain);
    }

    /// The repair of a compressed stripe from a good copy needs the same bytes from every later release.
    #[test]
    fn golden_compressed_stripe() {
        let plain = b"GET /photos/1 200\n".iter().copied().cycle().take(erasure::FRAME_SIZE).chain(1..=20);
        let buffers = used_buffers();
        let stripe = StripeData::join(&buffers, &[plain.collect()], 1).compress(&buffers, 1);
        let mut samples = golden::Samples::new("compressed-stripes");
        samples.add(7, "lz4-and-raw-frame", &stripe.padded[..stripe.size]);
        samples.check();
    }
}
