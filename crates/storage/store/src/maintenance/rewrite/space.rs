//! [`CrowdedDisks`]: the file systems that are more than 90% full, on which rewriting must not take further space.

use std::collections::BTreeMap;

use cluster::FileSystemSpace;
use placement::{DiskId, NodeId, PoolId, Slot, Table};

use super::survey::Entry;
use crate::class::FILL_PERCENT_MAX;

/// The growth of a write's part of a file system that still counts as none, in percent. Two tables with the same
/// profile do not give a disk exactly the same number of slots.
const GROWTH_PERCENT_IGNORED: u128 = 5;

/// The share of a file system that holds all slots of a pool.
const WHOLE: u128 = 1 << 20;

/// The file systems of the cluster that are above the limit.
#[derive(Default)]
pub(super) struct CrowdedDisks {
    file_systems: Vec<Crowded>,
}

struct Crowded {
    space: FileSystemSpace,
    /// The part of each pool's shards that the file system holds, in units of `1 / WHOLE`.
    shares: BTreeMap<PoolId, u128>,
}

impl CrowdedDisks {
    /// Selects the crowded ones among `file_systems`. `tables` are the placement tables of all pools.
    pub(super) fn new(file_systems: Vec<FileSystemSpace>, tables: &[&Table]) -> Self {
        let is_crowded = |space: &FileSystemSpace| {
            space.free == 0 || space.live.saturating_add(space.free) / 100 * FILL_PERCENT_MAX < space.live
        };
        let crowded = |space: FileSystemSpace| Crowded {
            shares: tables.iter().map(|table| (table.pool(), share_of(table, &space))).collect(),
            space,
        };
        Self { file_systems: file_systems.into_iter().filter(is_crowded).map(crowded).collect() }
    }

    /// Returns whether `node` has a crowded disk.
    pub(super) fn includes(&self, node: NodeId) -> bool {
        self.file_systems.iter().any(|crowded| crowded.space.node == node)
    }

    /// Returns a disk of a crowded file system that would hold more of the write afterwards than now, on average over
    /// the placement groups. `new_size` is the size of the shards of the new layout.
    pub(super) fn burdened_by(&self, entry: &Entry, new_size: u64) -> Option<DiskId> {
        let grows = |crowded: &&Crowded| {
            let held = |pool, size: u64| crowded.shares.get(&pool).map_or(0, |share| share * u128::from(size));
            let before = held(entry.position.pool, entry.amount.stored_bytes);
            before * (100 + GROWTH_PERCENT_IGNORED) < held(entry.position.home, new_size) * 100
        };
        self.file_systems.iter().find(grows)?.space.disks.first().copied()
    }
}

fn share_of(table: &Table, space: &FileSystemSpace) -> u128 {
    let held = table.slots().filter_map(Slot::write_target).filter(|disk| space.disks.contains(disk)).count();
    WHOLE * held as u128 / table.slots().count().max(1) as u128
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use meta::record::{StorageClass, WriteId};
    use placement::{DiskSpec, DiskState, RackId};

    use super::super::survey::{Amount, Position};
    use super::*;

    /// The profile and the disks of a pool.
    type Pool = (&'static str, Range<u128>);

    /// Returns whether a file system that has the disks `shared` and is `percent` full stops the rewriting of a write.
    fn is_stopped(shared: Range<u128>, percent: u64, old: Pool, new: Pool) -> bool {
        let [old, new] = [(PoolId(1), old), (PoolId(2), new)].map(|(pool, (profile, disks))| {
            let spec =
                |id| DiskSpec { id: DiskId(id), node: NodeId(1), rack: RackId(0), weight: 1, state: DiskState::In };
            let specs: Vec<DiskSpec> = disks.map(spec).collect();
            let mut table = Table::vacant_in(pool, profile.parse().unwrap(), specs.len());
            table.apply(&placement::plan(&table, &specs)).unwrap();
            table
        });
        let disks = shared.map(DiskId).collect();
        let space = FileSystemSpace { node: NodeId(1), disks, live: percent, free: 100 - percent };
        let stored = |table: &Table| 1000 * table.profile().shards() as u64 / u64::from(table.profile().data());
        let entry = Entry {
            write_id: WriteId(1),
            position: Position { class: StorageClass::Standard, pool: old.pool(), home: new.pool() },
            amount: Amount { writes: 1, bytes: 1000, stored_bytes: stored(&old) },
        };
        CrowdedDisks::new(vec![space], &[&old, &new]).burdened_by(&entry, stored(&new)).is_some()
    }

    #[test]
    fn only_rewriting_that_takes_space_on_a_crowded_file_system_stops() {
        assert!(is_stopped(0..1, 91, ("1+0", 0..6), ("4+2", 0..6)), "more parity");
        assert!(!is_stopped(0..1, 90, ("1+0", 0..6), ("4+2", 0..6)), "more parity, within the limit");
        assert!(is_stopped(0..1, 91, ("2+2", 6..10), ("4+2", 0..6)), "less parity, but on other disks");
        assert!(!is_stopped(0..1, 91, ("2+2", 0..6), ("4+2", 0..6)), "less parity");
        assert!(!is_stopped(0..1, 91, ("1+0", 0..1), ("4+2", 0..6)), "more parity, but spread over more disks");
        assert!(is_stopped(0..6, 91, ("1+0", 0..1), ("4+2", 0..6)), "the further disks are on the same file system");
        assert!(!is_stopped(0..1, 91, ("4+2", 0..7), ("4+2", 0..7)), "the same profile");
        assert!(!is_stopped(0..1, 91, ("1+0", 1..7), ("4+2", 1..7)), "the crowded disk is in neither pool");
    }
}
