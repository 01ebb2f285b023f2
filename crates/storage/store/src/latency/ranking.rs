//! [`Ranking`]: which shards of a stripe are on slow disks, and how long to wait for the others.
//!
//! An operation needs a number of shards: `k` for a read, the quorum for a write. The slowest of that many fastest
//! disks is the reference. A disk is slow only in comparison with it. Enough disks are therefore never slow, and a load
//! that delays all disks makes none of them slow.

use std::time::Duration;

/// The factor by which a hard disk may exceed the limit if the reference is no hard disk.
const HARD_DISK_ALLOWANCE: u32 = 4;

/// The expected latency of a call for one shard.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Estimate {
    /// The latency of most calls.
    pub(crate) usual: Duration,
    /// The highest recent latency.
    pub(crate) tail: Duration,
    /// For how long the disk has owed a response.
    pub(crate) silence: Duration,
    pub(crate) is_hard_disk: bool,
}

impl Estimate {
    pub(crate) fn expected(&self) -> Duration {
        self.usual.max(self.silence)
    }
}

/// A comparison of the disks of one stripe.
pub(crate) struct Ranking {
    /// By shard index. `None` if the shard is unavailable.
    estimates: Vec<Option<Estimate>>,
    reference: Estimate,
    /// The highest expected latency of a disk that is not slow.
    limit: Duration,
    /// The tail latency within which enough shards arrive.
    tail: Duration,
}

impl Ranking {
    /// Compares the disks for an operation that needs `needed` shards. A disk is slow if it exceeds both `ratio` times
    /// the reference and `slow_min`.
    pub(crate) fn new(estimates: Vec<Option<Estimate>>, needed: usize, ratio: u32, slow_min: Duration) -> Self {
        let mut sorted: Vec<Estimate> = estimates.iter().flatten().copied().collect();
        let position = needed.min(sorted.len()).saturating_sub(1);
        sorted.sort_unstable_by_key(Estimate::expected);
        let reference = sorted.get(position).copied().unwrap_or_default();
        sorted.sort_unstable_by_key(|estimate| estimate.tail);
        let tail = sorted.get(position).map_or(Duration::ZERO, |estimate| estimate.tail);
        Self { estimates, reference, limit: (reference.expected() * ratio).max(slow_min), tail }
    }

    /// Returns the highest expected latency of a disk that is not slow.
    pub(crate) fn limit(&self) -> Duration {
        self.limit
    }

    /// Returns the expected latency of a shard if its disk is slow.
    pub(crate) fn slowness(&self, index: u8) -> Option<Duration> {
        let estimate = self.estimates.get(usize::from(index))?.as_ref()?;
        self.exceeds_limit(estimate).then(|| estimate.expected())
    }

    pub(crate) fn is_slow(&self, index: u8) -> bool {
        self.slowness(index).is_some()
    }

    /// Returns the latency that few calls to the disks that are not slow exceed. The outliers of a single disk do not
    /// raise it, because other shards can replace that disk's.
    pub(crate) fn patience(&self) -> Duration {
        let timely = self.estimates.iter().flatten().filter(|estimate| !self.exceeds_limit(estimate));
        let latencies =
            timely.map(|estimate| if self.is_of_slower_kind(estimate) { estimate.tail } else { estimate.usual });
        latencies.fold(self.tail, Duration::max)
    }

    fn exceeds_limit(&self, estimate: &Estimate) -> bool {
        let allowance = if self.is_of_slower_kind(estimate) { HARD_DISK_ALLOWANCE } else { 1 };
        self.limit * allowance < estimate.expected()
    }

    fn is_of_slower_kind(&self, estimate: &Estimate) -> bool {
        estimate.is_hard_disk && !self.reference.is_hard_disk
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk(millis: u64) -> Option<Estimate> {
        let usual = Duration::from_millis(millis);
        Some(Estimate { usual, tail: usual * 2, ..Estimate::default() })
    }

    /// Returns the slow shards of a 4+2 stripe, and the expected tail latency in milliseconds.
    fn rank(estimates: [Option<Estimate>; 6]) -> (Vec<u8>, u128) {
        let ranking = Ranking::new(estimates.to_vec(), 4, 4, Duration::from_millis(25));
        ((0..6).filter(|index| ranking.is_slow(*index)).collect(), ranking.patience().as_millis())
    }

    #[test]
    fn a_disk_is_slow_only_if_enough_others_are_much_faster() {
        assert_eq!(rank([1, 500, 1, 1, 1, 1].map(disk)), (vec![1], 2), "one sick disk");
        assert_eq!(rank([100, 100, 1, 9, 1, 1].map(disk)), (vec![0, 1], 18), "a distant node");
        assert_eq!(rank([100, 100, 100, 1, 1, 1].map(disk)), (vec![], 200), "too few near shards");
        assert_eq!(rank([300, 500, 200, 400, 900, 300].map(disk)), (vec![], 900), "a loaded machine");
        assert_eq!(rank([0, 20, 0, 0, 0, 0].map(disk)), (vec![], 20), "noise");
        assert_eq!(rank([None, disk(500), None, disk(1), disk(1), disk(1)]), (vec![], 1000), "no alternative");
    }

    #[test]
    fn a_hard_disk_beside_ssds_is_awaited_unless_it_is_sick() {
        let beside_ssds = |millis| {
            let hard_disk = disk(millis).map(|estimate| Estimate { is_hard_disk: true, ..estimate });
            rank([hard_disk, disk(1), disk(1), disk(1), disk(1), disk(1)])
        };
        assert_eq!(beside_ssds(40), (vec![], 80));
        assert_eq!(beside_ssds(500), (vec![0], 2));
    }

    #[test]
    fn a_pending_call_is_evidence() {
        let silent = disk(1).map(|estimate| Estimate { silence: Duration::from_millis(30), ..estimate });
        assert_eq!(rank([disk(1), disk(1), silent, disk(1), disk(1), disk(1)]), (vec![2], 2));
    }
}
