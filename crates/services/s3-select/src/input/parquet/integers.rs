//! Parquet's integer encodings (`Encodings.md`). Each decoder yields one value at a time, regardless of the count that
//! its input declares.

use bytes::{Buf, Bytes};
use parquet_file::thrift::{signed, unsigned};

pub(super) fn take(input: &mut Bytes, size: usize) -> Option<Bytes> {
    (size <= input.len()).then(|| input.split_to(size))
}

/// Reads a length-prefixed byte string.
pub(super) fn take_sized(input: &mut Bytes) -> Option<Bytes> {
    let size = input.try_get_u32_le().ok()?;
    take(input, size as usize)
}

/// Bit-packed integers of `width` bits each, least significant bit first.
#[derive(Clone, Default)]
pub(super) struct Packed {
    bytes: Bytes,
    width: usize,
    bit: usize,
    left: u64,
}

/// The `RLE` encoding: a hybrid of run-length encoding and bit packing.
pub(super) struct Runs {
    input: Bytes,
    width: u8,
    packed: Packed,
    repeated: u64,
    repeats_left: u64,
}

/// The `DELTA_BINARY_PACKED` encoding.
#[derive(Clone, Default)]
pub(super) struct Deltas {
    input: Bytes,
    miniblock_count: usize,
    miniblock_length: u64,
    /// The number of delta-encoded integers that remain after the current miniblock.
    left: u64,
    last: i64,
    has_begun: bool,
    delta_min: i64,
    widths: Bytes,
    miniblock: Packed,
}

impl Packed {
    /// Consumes `count` bit-packed integers from `input`. The final padding may be missing, because some Parquet
    /// writers omit it.
    pub(super) fn new(input: &mut Bytes, width: u8, count: u64) -> Option<Self> {
        let size = usize::try_from(count.checked_mul(width.into())?.div_ceil(8)).ok()?;
        (width <= 64).then(|| Self {
            bytes: input.split_to(size.min(input.len())),
            width: width.into(),
            bit: 0,
            left: count,
        })
    }

    pub(super) fn next(&mut self) -> Option<u64> {
        self.left = self.left.checked_sub(1)?;
        let bytes = self.bytes.get(self.bit / 8..(self.bit + self.width).div_ceil(8))?;
        let window = bytes.iter().rfold(0, |window, byte| window << 8 | u128::from(*byte)) >> (self.bit % 8);
        self.bit += self.width;
        (window & ((1 << self.width) - 1)).try_into().ok()
    }
}

impl Runs {
    pub(super) fn new(input: Bytes, width: u8) -> Self {
        Self { input, width, packed: Packed::default(), repeated: 0, repeats_left: 0 }
    }

    pub(super) fn next(&mut self) -> Option<u64> {
        if self.width == 0 {
            return Some(0);
        }
        while self.repeats_left == 0 && self.packed.left == 0 {
            let head = unsigned(&mut self.input)?;
            if head & 1 == 1 {
                self.packed = Packed::new(&mut self.input, self.width, (head >> 1).checked_mul(8)?)?;
            } else {
                (self.repeated, self.repeats_left) = (Packed::new(&mut self.input, self.width, 1)?.next()?, head >> 1);
            }
        }
        if self.repeats_left == 0 {
            return self.packed.next();
        }
        self.repeats_left -= 1;
        Some(self.repeated)
    }
}

impl Deltas {
    /// Creates a decoder of delta-encoded integers, and consumes all their blocks from `input`.
    pub(super) fn new(input: &mut Bytes) -> Option<Self> {
        let (block_length, miniblock_count) = (unsigned(input)?, unsigned(input)?);
        let deltas = Self {
            miniblock_count: miniblock_count.try_into().ok()?,
            miniblock_length: block_length.checked_div(miniblock_count)?,
            left: unsigned(input)?.saturating_sub(1),
            last: signed(input)?,
            input: input.clone(),
            ..Self::default()
        };
        let mut ahead = deltas.clone();
        while 0 < ahead.left {
            ahead.next_miniblock()?;
        }
        *input = ahead.input;
        Some(deltas)
    }

    pub(super) fn next(&mut self) -> Option<i64> {
        if std::mem::replace(&mut self.has_begun, true) {
            if self.miniblock.left == 0 {
                self.next_miniblock()?;
            }
            self.last = self.last.wrapping_add(self.delta_min).wrapping_add_unsigned(self.miniblock.next()?);
        }
        Some(self.last)
    }

    pub(super) fn next_size(&mut self) -> Option<usize> {
        self.next()?.try_into().ok()
    }

    fn next_miniblock(&mut self) -> Option<()> {
        if self.widths.is_empty() {
            self.delta_min = signed(&mut self.input)?;
            self.widths = take(&mut self.input, self.miniblock_count)?;
        }
        self.miniblock = Packed::new(&mut self.input, self.widths.try_get_u8().ok()?, self.miniblock_length)?;
        self.miniblock.left = self.miniblock_length.min(self.left);
        self.left -= self.miniblock.left;
        Some(())
    }
}
