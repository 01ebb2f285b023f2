//! Maps the byte offsets of a segment to stripes, shards and offsets within a shard.
//!
//! A segment of `size` bytes is cut into stripes of `data_count * unit` bytes. The last stripe holds the remainder. Its
//! shards are only as long as necessary, and its data is padded with zeros. Data shards hold consecutive bytes, so that
//! a short range touches one shard.
//!
//! A compressed stripe covers the same bytes of the segment as a raw one. Its shards hold the compressed form, and are
//! shorter.

use std::ops::Range;

use erasure::Geometry;
use meta::record::{Coding, Segment};

/// The division of one segment into stripes and shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Layout<'a> {
    size: u64,
    data_count: usize,
    unit: usize,
    /// The stored size of each stripe. Empty if no stripe is compressed.
    stored_sizes: &'a [u32],
}

/// A byte range of one stripe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StripeRange {
    /// Number of the stripe in its segment.
    pub(crate) number: u32,
    /// The byte range, counted from the start of the stripe. [`Layout::stripes`] gives the range before compression.
    pub(crate) bytes: Range<usize>,
    /// Length of each of the stripe's shards.
    pub(crate) shard_size: usize,
}

/// A byte range of one shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShardRange {
    /// Index of the shard in its stripe.
    pub(crate) index: u8,
    /// The byte range, counted from the start of the shard.
    pub(crate) bytes: Range<usize>,
}

impl<'a> Layout<'a> {
    /// Returns the layout of a segment of `size` bytes, with `data_count` data shards of up to `unit` bytes per stripe.
    pub(crate) fn new(size: u64, data_count: usize, unit: usize) -> Self {
        assert!(0 < data_count && 0 < unit, "the data shard count and the shard size must be positive");
        Self { size, data_count, unit, stored_sizes: &[] }
    }

    /// Returns the layout of a stored segment.
    pub(crate) fn of(segment: &'a Segment) -> Self {
        let unit = usize::try_from(segment.shard_size).expect("a shard fits into memory");
        let stored_sizes = match &segment.coding {
            Coding::Compressed { stored_sizes } => stored_sizes.as_slice(),
            Coding::Plain | Coding::Tier(_) | Coding::Unknown(_) => &[],
        };
        Self { stored_sizes, ..Self::new(segment.size, usize::from(segment.data), unit) }
    }

    /// Returns the total size of all data and parity shards of `segment`. For a segment at a tier, this is its size.
    pub(crate) fn stored_bytes(segment: &'a Segment) -> u64 {
        if segment.slots.is_empty() {
            return segment.size;
        }
        let layout = Self::of(segment);
        let per_slot: u64 = (0..segment.stripe_count()).map(|number| layout.shard_size(number) as u64).sum();
        per_slot * segment.shard_count() as u64
    }

    /// Returns the number of bytes in the data shards of stripe `number`, without the padding.
    pub(crate) fn stored_size(&self, number: u32) -> usize {
        self.stored_sizes.get(number as usize).map_or_else(|| self.stripe_size(number), |size| *size as usize)
    }

    /// Returns whether stripe `number` is compressed.
    pub(crate) fn is_compressed(&self, number: u32) -> bool {
        self.stored_size(number) < self.stripe_size(number)
    }

    /// Returns the length of each shard of stripe `number`.
    pub(crate) fn shard_size(&self, number: u32) -> usize {
        shard_size(self.stored_size(number), self.data_count)
    }

    /// Splits the bytes `range` of the segment into stripe ranges, in order.
    pub(crate) fn stripes(self, range: Range<u64>) -> impl Iterator<Item = StripeRange> {
        assert!(range.start <= range.end && range.end <= self.size, "the caller has clamped the range");
        let capacity = self.stripe_capacity();
        let numbers = if range.is_empty() { 0..0 } else { range.start / capacity..range.end.div_ceil(capacity) };
        numbers.map(move |number| {
            let start = number * capacity;
            let within = |position: u64| {
                let clamped = position.clamp(start, start + capacity) - start;
                usize::try_from(clamped).expect("a stripe fits into memory")
            };
            let number = u32::try_from(number).expect("a segment has at most 2^32 stripes");
            StripeRange { number, bytes: within(range.start)..within(range.end), shard_size: self.shard_size(number) }
        })
    }

    fn stripe_capacity(&self) -> u64 {
        (self.data_count * self.unit) as u64
    }

    /// Returns the number of the segment's bytes that stripe `number` covers.
    pub(crate) fn stripe_size(&self, number: u32) -> usize {
        let start = u64::from(number) * self.stripe_capacity();
        assert!(start < self.size, "the segment has a stripe {number}");
        usize::try_from((self.size - start).min(self.stripe_capacity())).expect("a stripe fits into memory")
    }
}

/// Returns the length of each shard of a stripe that holds `stripe_size` bytes.
pub(crate) fn shard_size(stripe_size: usize, data_count: usize) -> usize {
    stripe_size.div_ceil(data_count)
}

/// Returns the total length of the data shards of a stripe that holds `stripe_size` bytes.
pub(crate) fn padded_size(stripe_size: usize, data_count: usize) -> usize {
    stripe_size.next_multiple_of(data_count)
}

/// Returns the total length of the data and parity shards of a stripe that holds `stripe_size` bytes.
pub(crate) fn shards_size(stripe_size: usize, geometry: Geometry) -> usize {
    shard_size(stripe_size, geometry.data_count()) * geometry.shard_count()
}

impl StripeRange {
    /// Rounds the end of the range down to a block boundary of its shard, unless that would empty the range. Shards are
    /// read in whole blocks, so the partial block is left to the next range.
    pub(crate) fn end_with_a_block(&mut self, block_size: usize) {
        let in_shard = self.bytes.end % self.shard_size;
        let end = self.bytes.end - in_shard % block_size;
        if self.bytes.start < end {
            self.bytes.end = end;
        }
    }

    /// Splits the range into ranges of data shards, in order.
    pub(crate) fn shards(&self) -> impl Iterator<Item = ShardRange> + use<> {
        let Self { bytes, shard_size, .. } = self.clone();
        let first = bytes.start / shard_size;
        (first..bytes.end.div_ceil(shard_size)).map(move |index| {
            let start = index * shard_size;
            let within = |position: usize| position.clamp(start, start + shard_size) - start;
            ShardRange {
                index: u8::try_from(index).expect("a stripe has at most 256 shards"),
                bytes: within(bytes.start)..within(bytes.end),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use meta::record::{StripeSlot, WriteId};
    use placement::{Epoch, GroupId};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn ranges_find_exactly_the_bytes_that_were_laid_out(
            size in 0u64..300, data_count in 1usize..6, unit in 1usize..20, bounds in (0u64..300, 0u64..300),
        ) {
            let object: Vec<u64> = (0..size).collect();
            let layout = Layout::new(size, data_count, unit);
            let stripes: Vec<&[u64]> = object.chunks(data_count * unit).collect();

            let (start, end) = (bounds.0.min(bounds.1).min(size), bounds.0.max(bounds.1).min(size));
            let mut read = Vec::new();
            for stripe in layout.stripes(start..end) {
                let shard_size = layout.shard_size(stripe.number);
                prop_assert_eq!(shard_size, stripe.shard_size);
                prop_assert!(shard_size <= unit);
                let shards: Vec<&[u64]> = stripes[stripe.number as usize].chunks(shard_size).collect();
                prop_assert!(shards.len() <= data_count);
                for shard in stripe.shards() {
                    prop_assert!(!shard.bytes.is_empty());
                    read.extend_from_slice(&shards[usize::from(shard.index)][shard.bytes]);
                }
            }
            prop_assert_eq!(read, (start..end).collect::<Vec<_>>());
        }
    }

    #[test]
    fn compressed_stripes_cover_the_same_bytes_with_shorter_shards() {
        let slot = StripeSlot { group: GroupId(0), epoch: Epoch(1) };
        let plain = Segment {
            write_id: WriteId(1),
            size: 850,
            coding: Coding::Plain,
            data: 4,
            parity: 2,
            shard_size: 100,
            slots: vec![slot; 3],
            exceptions: BTreeMap::new(),
        };
        let segment = Segment { coding: Coding::Compressed { stored_sizes: vec![41, 400, 20] }, ..plain.clone() };
        let layout = Layout::of(&segment);
        assert_eq!([0, 1, 2].map(|number| layout.is_compressed(number)), [true, false, true]);
        let ranges: Vec<_> = layout.stripes(390..810).map(|range| (range.bytes, range.shard_size)).collect();
        assert_eq!(ranges, [(390..400, 11), (0..400, 100), (0..10, 5)]);
        assert_eq!(Layout::stored_bytes(&segment), 6 * (11 + 100 + 5));
        assert_eq!(Layout::stored_bytes(&plain), 6 * (100 + 100 + 13));
    }

    #[test]
    fn the_last_stripe_is_padded_by_less_than_a_byte_a_shard() {
        let layout = Layout::new(4 * 100 + 13, 4, 100);
        assert_eq!(layout.shard_size(0), 100);
        assert_eq!(layout.shard_size(1), 4);
    }
}
