//! [`ZeroFill`]: decides when a log writer writes zeros ahead of its records.
//!
//! A sync after the first write to a preallocated block also commits the file system's journal. On a hard disk, that
//! doubles the seeks. Zeros ahead of the records let many small batches share one commit, and change no byte.

use std::ops::Range;
use std::time::Duration;

/// The duration from which a sync is slow: one rotation of a hard disk.
const SLOW_MIN: Duration = Duration::from_millis(8);
/// The number of consecutive slow journal commits after which zeros are written.
const STREAK_MIN: u32 = 3;
/// The block size of common file systems, in bytes.
const BLOCK_SIZE: u64 = 4096;
/// The number of zeros that are written at once. A hard disk needs about 1 ms for them.
const FILL_SIZE: u64 = 256 << 10;
/// Maximum size of a write that zeros follow, in bytes. Larger ones would use them up at once.
const WRITE_SIZE_MAX: u64 = FILL_SIZE / 4;

/// The written part of one mirror's open segment, and the cost of extending it.
#[derive(Default)]
pub(super) struct ZeroFill {
    /// The part of the segment whose blocks were never written.
    unwritten: Range<u64>,
    /// Whether the next sync covers a block that was written for the first time.
    has_new_blocks: bool,
    slow_streak: u32,
}

impl ZeroFill {
    /// Notes a new segment, whose first `size` bytes may get zeros.
    pub(super) fn begin(&mut self, size: u64) {
        self.unwritten = 0..size;
    }

    /// Returns the zeros to append to the newest records, which occupy `records` in the segment.
    pub(super) fn after(&mut self, records: Range<u64>) -> Vec<u8> {
        if records.end <= self.unwritten.start {
            return Vec::new();
        }
        let is_worthwhile = STREAK_MIN <= self.slow_streak && records.end - records.start <= WRITE_SIZE_MAX;
        let count = if is_worthwhile { FILL_SIZE.min(self.unwritten.end.saturating_sub(records.end)) } else { 0 };
        self.unwritten.start = (records.end + count).next_multiple_of(BLOCK_SIZE);
        self.has_new_blocks = true;
        vec![0; usize::try_from(count).expect("at most FILL_SIZE")]
    }

    /// Notes that a sync of the segment took `duration`.
    pub(super) fn note_sync(&mut self, duration: Duration) {
        if std::mem::take(&mut self.has_new_blocks) {
            self.slow_streak = if SLOW_MIN <= duration { self.slow_streak.saturating_add(1) } else { 0 };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_writes_with_slow_syncs_get_zeros_and_the_segment_never_grows() {
        const SIZE: u64 = 1 << 20;
        for (size, millis, expected) in [(4096, 20, (7, 4)), (4096, 1, (256, 0)), (128 << 10, 20, (8, 0))] {
            let mut fill = ZeroFill::default();
            fill.begin(SIZE);
            let (mut commits, mut fills) = (0, 0);
            for end in (1..=SIZE / size).map(|number| number * size) {
                let zeros = fill.after(end - size..end);
                assert!(end + zeros.len() as u64 <= SIZE);
                fills += u32::from(!zeros.is_empty());
                commits += u32::from(fill.has_new_blocks);
                fill.note_sync(Duration::from_millis(if fill.has_new_blocks { millis } else { 1 }));
            }
            assert_eq!((commits, fills), expected, "{size} bytes, {millis} ms");
        }
    }
}
