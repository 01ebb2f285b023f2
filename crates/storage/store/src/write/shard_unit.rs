//! Chooses the shard size of a new write from the disks of its pool and the node's memory (decision 0004).
//!
//! Each manifest records its shard size, so the writes of one pool may differ, and nodes need not agree.

use cluster::{HDD, Topology};
use placement::{DiskId, PoolId};

use crate::budget::STRIPES_MIN;
use crate::store::StoreConfig;

/// How many times larger the shards on hard disks are at most. With 8 ms per seek and 200 MB/s, shards of 512 KiB reach
/// 25 % of the streaming rate, those of 2 MiB 57 %, and those of 4 MiB 72 %.
const FACTOR_MAX: usize = 8;

/// Codes with more data shards get half of [`FACTOR_MAX`], because every slow upload buffers a whole stripe.
const NARROW_DATA_COUNT_MAX: usize = 4;

/// The evidence by which a node treats a disk as a hard disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HardDisks {
    /// The kind `hdd` suffices.
    ByKind,
    /// A storage class must also select that kind. Virtual disks often report that they rotate when they do not.
    ByClass,
}

impl HardDisks {
    /// Returns whether `disk` is treated as a hard disk.
    pub fn contains(self, topology: &Topology, disk: DiskId) -> bool {
        let is_selected = || topology.classes().disk_pools().any(|(_, _, pool)| pool.disk_kind.as_deref() == Some(HDD));
        topology.disk_kind(disk) == Some(HDD) && (self == Self::ByKind || is_selected())
    }

    /// Returns whether at least half of the disks of `pool` are hard disks.
    fn prevail_in(self, topology: &Topology, pool: PoolId) -> bool {
        let disks = topology.disks().keys().filter(|disk| topology.accepts(pool, **disk));
        let count = disks.clone().filter(|disk| self.contains(topology, **disk)).count();
        0 < count && disks.count() <= 2 * count
    }
}

/// The sizes of the data shards of full stripes, before encryption.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShardUnits {
    /// The size on all disks but hard disks, in bytes.
    pub(crate) base: usize,
    /// The size of all shards of a stripe up to which they are enlarged, in bytes.
    stripe_size_max: usize,
    hard_disks: HardDisks,
}

impl ShardUnits {
    pub(crate) fn new(config: &StoreConfig) -> Self {
        let stripe_size_max = config.memory_size_max / 2 / STRIPES_MIN;
        Self { base: config.shard_unit, stripe_size_max, hard_disks: config.hard_disks }
    }

    /// Returns the size for a new write to `pool`, in bytes. The call visits every disk of the cluster.
    pub(crate) fn of(self, topology: &Topology, pool: PoolId) -> usize {
        match topology.table_of(pool).map(|table| table.profile()) {
            Some(profile) if self.hard_disks.prevail_in(topology, pool) => {
                self.on_hard_disks(usize::from(profile.data()), profile.shards())
            }
            _ => self.base,
        }
    }

    /// Returns the size of all shards of a new full stripe, in the pool where that size is largest.
    pub(crate) fn widest_stripe_size(self, topology: &Topology) -> usize {
        let size = |pool| Some(topology.table_of(pool)?.profile().shards() * self.of(topology, pool));
        topology.classes().disk_pools().filter_map(|(pool, _, _)| size(pool)).fold(self.base, usize::max)
    }

    /// The factor is a power of two, because the rewriter can only multiply the shard size of a write.
    fn on_hard_disks(self, data_count: usize, shard_count: usize) -> usize {
        let useful = if data_count <= NARROW_DATA_COUNT_MAX { FACTOR_MAX } else { FACTOR_MAX / 2 };
        let affordable = self.stripe_size_max / (shard_count * self.base);
        self.base << affordable.clamp(1, useful).ilog2()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_on_hard_disks_are_as_large_as_the_code_and_the_memory_allow() {
        let kib = |mib: usize| {
            let units = ShardUnits::new(&StoreConfig { memory_size_max: mib << 20, ..StoreConfig::default() });
            [(1, 3), (4, 6), (8, 12), (16, 20)].map(|(data, shards)| units.on_hard_disks(data, shards) >> 10)
        };
        assert_eq!(kib(32), [512; 4]);
        assert_eq!(kib(128), [2048, 1024, 512, 512]);
        assert_eq!(kib(384), [4096, 4096, 2048, 1024]);
        assert_eq!(kib(8192), [4096, 4096, 2048, 2048]);
    }
}
