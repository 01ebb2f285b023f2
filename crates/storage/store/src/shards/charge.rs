//! The cost of background reads for a rate limit. A hard disk spends a seek on each read, however small it is.

use meta::record::Segment;

use super::Shards;
use crate::layout::Layout;

/// Minimum bytes that a rate limit charges for one read from a hard disk. The seek takes about as long as their
/// transfer.
const HDD_READ_SIZE_MIN: usize = 1 << 20;

/// The whole shards of one stripe that a repair reads and writes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ShardIo {
    pub(crate) read_count: usize,
    pub(crate) written_count: usize,
}

impl Shards {
    /// Returns the bytes to charge to a rate limit for reading all of `layout`.
    pub(crate) fn read_charge(&self, layout: &Segment) -> u64 {
        if layout.is_at_tier() {
            return layout.size;
        }
        let size_min = self.read_size_min(layout);
        (0..layout.stripe_count()).map(|number| stripe_charge(layout, number, size_min)).sum()
    }

    /// Returns the bytes to charge to a rate limit for `io` on stripe `number`.
    pub(crate) fn repair_charge(&self, layout: &Segment, number: u32, io: ShardIo) -> u64 {
        let size = Layout::of(layout).shard_size(number);
        (io.read_count * size.max(self.read_size_min(layout)) + io.written_count * size) as u64
    }

    /// Returns the minimum charge for one read of `layout`. The kind of the pool decides, because an operator has
    /// chosen it. The detected kind of a disk does not, because virtual disks often report that they rotate.
    fn read_size_min(&self, layout: &Segment) -> usize {
        let topology = self.cluster.topology();
        let pool = layout.pool().and_then(|pool| topology.classes().disk_pool(pool));
        if pool.is_some_and(|pool| pool.disk_kind.as_deref() == Some(cluster::HDD)) { HDD_READ_SIZE_MIN } else { 0 }
    }
}

/// Returns the charge for reading `k` shards of a stripe, each of which counts at least `size_min` bytes.
fn stripe_charge(layout: &Segment, number: u32, size_min: usize) -> u64 {
    u64::from(layout.data) * Layout::of(layout).shard_size(number).max(size_min) as u64
}

#[cfg(test)]
mod tests {
    use meta::record::WriteId;

    use super::*;
    use crate::read::sources::tests::{compressed, plain_layout};

    #[test]
    fn reads_are_charged_their_stored_size_and_at_least_the_minimum() {
        let layout = plain_layout(WriteId(1), (8 << 20) + 4000, 4, 2 << 20);
        let charges = |layout: &Segment, size_min| [0, 1].map(|number| stripe_charge(layout, number, size_min));
        assert_eq!(charges(&layout, 0), [8 << 20, 4000]);
        assert_eq!(charges(&layout, HDD_READ_SIZE_MIN), [8 << 20, 4 << 20]);
        assert_eq!(charges(&compressed(layout), 0), [4 << 20, 2000]);
    }
}
