//! The garbage in each extent, and the amount from which it is worth compacting (decision 0003).

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::device::Device;
use crate::extent::{Extent, RECORDS_START};

/// The garbage threshold of an idle disk, in percent. Compaction then copies at most nine bytes for each that it frees.
const IDLE_PERCENT: u64 = 10;
/// The garbage threshold of a sweep, in percent. It exceeds the padding of large records.
const SWEEP_PERCENT: u64 = 2;
/// Dead records count if they take the size of their extent divided by this number.
const DEAD_SHARE: u64 = 256;
/// The garbage from which an idle disk seals its open extent, in bytes.
const OPEN_GAIN_MIN: u64 = 1 << 20;
/// Otherwise, the least garbage that counts is `OPEN_GAIN_MIN` divided by this number.
const GAIN_SHARE: u64 = 32;
/// The most padding that a record causes, in bytes: before it, and at the end of its batch.
const RECORD_PADDING_MAX: u64 = 8 << 10;

/// The reason to compact extents below the configured garbage threshold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Occasion {
    /// The disk serves no requests.
    Idle,
    /// Writes are refused for lack of space, or soon will be.
    Shortage,
    /// An operator has requested the compaction.
    Sweep,
}

/// The padding in each extent. It is an estimate for the extents from before the disk was opened.
#[derive(Default)]
pub(crate) struct Paddings(Mutex<BTreeMap<u32, Padding>>);

/// The bytes of an extent that align its records.
#[derive(Clone, Copy, Default)]
struct Padding {
    total: u64,
    /// The part that compaction has written. It is no garbage, because another compaction would write it again.
    of_copies: u64,
}

impl Paddings {
    /// Records `total` further bytes of padding, including `of_copies` bytes that compaction has written.
    pub(crate) fn add(&self, extent: u32, total: u64, of_copies: u64) {
        let mut paddings = self.0.lock();
        let padding = paddings.entry(extent).or_default();
        padding.total += total;
        padding.of_copies += of_copies;
    }

    pub(crate) fn remove(&self, extent: u32) {
        self.0.lock().remove(&extent);
    }
}

/// An extent with the division of its bytes.
#[derive(Clone, Copy)]
pub(crate) struct ExtentUse {
    pub(crate) extent: Extent,
    pub(crate) live: u64,
    /// Whether the extent has shards that await repair. Their intact blocks may be the last copy.
    pub(crate) is_damaged: bool,
    size: u64,
    /// The bytes that compaction would free.
    pub(crate) garbage: u64,
    /// The garbage without any padding.
    dead: u64,
}

impl ExtentUse {
    /// Returns the share of garbage, in millionths.
    pub(crate) fn garbage_ratio(&self) -> u64 {
        1_000_000 * self.garbage / self.size
    }

    pub(crate) fn has_garbage_percent(&self, percent: u64) -> bool {
        percent * self.size <= 100 * self.garbage
    }

    /// Returns whether the extent has enough garbage for `occasion`, on a disk with extents of `extent_size` bytes.
    pub(crate) fn is_worth(&self, occasion: Occasion, extent_size: u64) -> bool {
        let open_gain_min = OPEN_GAIN_MIN.min(extent_size);
        let gain_min = open_gain_min / GAIN_SHARE;
        let counts = |dead: u64| gain_min.max(self.size / DEAD_SHARE) <= dead;
        let reaches = |percent| gain_min <= self.garbage && self.has_garbage_percent(percent);
        match occasion {
            Occasion::Idle => reaches(IDLE_PERCENT) && (self.extent.is_sealed || open_gain_min <= self.garbage),
            Occasion::Shortage => {
                reaches(if self.dead == 0 { IDLE_PERCENT } else { SWEEP_PERCENT }) || counts(self.dead)
            }
            Occasion::Sweep => reaches(SWEEP_PERCENT) || counts(self.dead),
        }
    }
}

impl Device {
    /// Counts as much of the garbage of each recovered extent as padding as its records can have caused. A full disk
    /// would otherwise copy all its data after each start. Later deletions count exactly.
    pub(crate) fn estimate_paddings(&self) {
        for ExtentUse { extent, garbage, .. } in self.extent_uses() {
            self.paddings.add(extent.id, garbage.min(self.index.tally(extent.id).records * RECORD_PADDING_MAX), 0);
        }
    }

    /// Returns all extents with their garbage. Does no I/O.
    pub(crate) fn extent_uses(&self) -> Vec<ExtentUse> {
        let describe = |extent: Extent| {
            let tally = self.index.tally(extent.id);
            let padding = self.paddings.0.lock().get(&extent.id).copied().unwrap_or_default();
            let size = (extent.end - RECORDS_START).max(1);
            let unused = size.saturating_sub(tally.bytes);
            let of_copies = if 0 < tally.records { padding.of_copies } else { 0 };
            ExtentUse {
                extent,
                live: tally.bytes,
                is_damaged: 0 < tally.damaged,
                size,
                garbage: unused.saturating_sub(of_copies),
                dead: unused.saturating_sub(padding.total),
            }
        };
        self.extents.all().into_iter().map(describe).collect()
    }
}
