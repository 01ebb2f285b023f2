//! [`SyncCost`]: the measured cost of a hard disk's syncs, and what the writer spends to save one.

use std::time::Duration;

/// The duration from which a sync is slow: one rotation of a hard disk.
const SLOW_MIN: Duration = Duration::from_millis(8);
/// The number of consecutive batches that make a pattern.
const STREAK_MIN: u32 = 3;
/// Maximum size of a batch in bytes, which bounds the commit latency. A single job may exceed it.
const BATCH_SIZE_MAX: u64 = 16 << 20;
/// The same limit while syncs are slow. A hard disk then spends about an eighth of its time on them.
const SLOW_BATCH_SIZE_MAX: u64 = 32 << 20;
/// Maximum size of a small batch, in bytes. Writing it twice takes a hard disk far less time than a seek.
const SMALL_SIZE_MAX: u64 = 256 << 10;

/// The recent history of the batches that were the first to write their blocks. The sync of such a batch also commits
/// the file system's journal.
#[derive(Default)]
pub(crate) struct SyncCost {
    slow_streak: u32,
    small_streak: u32,
}

impl SyncCost {
    /// Records that the sync of a batch of `size` bytes took `duration`.
    pub(crate) fn note(&mut self, size: u64, duration: Duration) {
        self.slow_streak = if SLOW_MIN <= duration { self.slow_streak.saturating_add(1) } else { 0 };
        self.small_streak = if size <= SMALL_SIZE_MAX { self.small_streak.saturating_add(1) } else { 0 };
    }

    pub(crate) fn is_high(&self) -> bool {
        STREAK_MIN <= self.slow_streak
    }

    pub(crate) fn batch_size_max(&self) -> u64 {
        if self.is_high() { SLOW_BATCH_SIZE_MAX } else { BATCH_SIZE_MAX }
    }

    /// Returns whether the batches after one of `size` bytes are likely to gain from blocks that are already written.
    pub(crate) fn favours_zeros(&self, size: u64) -> bool {
        self.is_high() && STREAK_MIN <= self.small_streak && size <= SMALL_SIZE_MAX
    }
}
