//! [`Sample`]: the packs that a marking reaches, and as many of their live frames as fit into its memory.
//!
//! The frames are chosen by threshold sampling (Duffield, Lund and Thorup, IEEE Transactions on Information Theory,
//! 2005). A frame at least as long as the threshold is always kept. A shorter one is kept with a probability in
//! proportion to its length, and then stands for the threshold. The choice depends only on the frame's address, so a
//! frame that many pages reference is counted once.

use std::collections::BTreeMap;

use crate::location::{FrameRef, Location, PackId};
use crate::mark::Live;

/// The first threshold, in bytes. It doubles whenever the sample is too large.
const THRESHOLD_MIN: u64 = 64;
const THRESHOLD_MAX: u64 = 1 << 40;

/// The lists are deduplicated when they have doubled and have grown by this number of frames.
const GROWTH_MIN: usize = 4096;

pub(crate) struct Sample {
    /// The sampled frames of every pack that was reached. The lists may contain duplicates, and may be empty.
    frames: Live,
    /// The length of all lists, now and after the last deduplication.
    count: usize,
    distinct_count: usize,
    count_max: usize,
    /// The threshold in bytes, which is zero while every frame is kept.
    threshold: u64,
}

impl Sample {
    /// Creates a sample that holds at most `count_max` frames between calls.
    pub(crate) fn new(count_max: usize) -> Self {
        Self { frames: Live::new(), count: 0, distinct_count: 0, count_max, threshold: 0 }
    }

    /// Records that `pack` holds the live `frame`.
    pub(crate) fn add(&mut self, pack: PackId, frame: FrameRef) {
        let frames = self.frames.entry(pack).or_default();
        if !is_sampled(frame.address, self.threshold) {
            return;
        }
        frames.push(frame);
        self.count += 1;
        if self.count_max.min(2 * self.distinct_count + GROWTH_MIN) < self.count {
            self.compact();
            // A quarter stays free, so that the cost of compacting is amortized.
            while self.count_max / 4 * 3 < self.count && self.threshold < THRESHOLD_MAX {
                self.threshold = THRESHOLD_MIN.max(2 * self.threshold);
                self.compact();
            }
        }
    }

    /// Returns the live bytes of every pack that was reached, and the live frames if none was left out.
    pub(crate) fn finish(mut self) -> (BTreeMap<PackId, u64>, Option<Live>) {
        self.compact();
        let weight = |frame: &FrameRef| u64::from(frame.address.length).max(self.threshold);
        let sizes = self.frames.iter().map(|(pack, frames)| (*pack, frames.iter().map(weight).sum())).collect();
        (sizes, (self.threshold == 0).then_some(self.frames))
    }

    /// Removes the duplicates, and the frames that the threshold excludes.
    fn compact(&mut self) {
        for frames in self.frames.values_mut() {
            frames.retain(|frame| is_sampled(frame.address, self.threshold));
            frames.sort_unstable();
            frames.dedup();
            frames.shrink_to_fit();
        }
        self.count = self.frames.values().map(Vec::len).sum();
        self.distinct_count = self.count;
    }
}

fn is_sampled(address: Location, threshold: u64) -> bool {
    let draw = scramble(u64::from(address.pack.0) << 32 | u64::from(address.offset));
    (u128::from(draw) * u128::from(threshold)) >> 64 < u128::from(address.length.max(1))
}

/// The output function of SplitMix64 (Steele, Lea and Flood, OOPSLA 2014).
fn scramble(value: u64) -> u64 {
    let value = (value ^ value >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let value = (value ^ value >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
    value ^ value >> 31
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds `count` frames of `length` bytes to `pack`, each three times.
    fn add(sample: &mut Sample, pack: u32, count: u32, length: u32) {
        for number in (0..3).flat_map(|_| 0..count) {
            let address = Location { pack: PackId(pack), offset: 64 + number * length, length };
            sample.add(PackId(pack), FrameRef { address, hash_start: [0; 4] });
            assert!(sample.count <= sample.count_max);
        }
    }

    #[test]
    fn frames_that_fit_are_listed_once_each() {
        let mut sample = Sample::new(8000);
        add(&mut sample, 1, 5000, 100);
        let (sizes, frames) = sample.finish();
        assert_eq!((sizes[&PackId(1)], frames.unwrap()[&PackId(1)].len()), (500_000, 5000));
    }

    #[test]
    fn a_sample_keeps_every_pack_counts_large_frames_exactly_and_estimates_the_others() {
        let mut sample = Sample::new(4000);
        add(&mut sample, 1, 1, 1);
        add(&mut sample, 2, 32, 8 << 20);
        add(&mut sample, 3, 100_000, 1500);
        let (sizes, frames) = sample.finish();
        assert_eq!((frames, sizes[&PackId(1)], sizes[&PackId(2)]), (None, 0, 256 << 20));
        assert!(sizes[&PackId(3)].abs_diff(150_000_000) < 12_000_000, "{sizes:?}");
    }
}
