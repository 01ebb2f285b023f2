//! Estimates how full each file system will be once all data is in its home pool.

use std::collections::{BTreeMap, BTreeSet};

use cluster::FileSystemSpace;
use placement::{DiskId, Slot, Table};

/// The share of a file system that rewriting may fill, in percent of its used and available bytes.
pub const FILL_PERCENT_MAX: u64 = 90;

/// Returns `bytes` times `numerator` divided by `denominator`, which must not be 0.
pub(super) fn scale(bytes: u64, numerator: usize, denominator: usize) -> u64 {
    u64::try_from(u128::from(bytes) * numerator as u128 / denominator as u128).unwrap_or(u64::MAX)
}

/// Returns the number of slots of each disk of `table`, and their sum.
fn slot_counts(table: &Table) -> (BTreeMap<DiskId, usize>, usize) {
    let mut slots: BTreeMap<DiskId, usize> = BTreeMap::new();
    table.slots().filter_map(Slot::write_target).for_each(|disk| *slots.entry(disk).or_default() += 1);
    let total = slots.values().sum();
    (slots, total)
}

/// Returns the part of `bytes` of shards that must leave their disks to be spread as in `after` instead of `before`.
pub(super) fn moved_bytes(bytes: u64, before: &Table, after: &Table) -> u64 {
    let ((before, total_before), (after, total_after)) = (slot_counts(before), slot_counts(after));
    let kept = |disk| after.get(disk).map_or(0, |count| scale(bytes, *count, total_after));
    before.iter().map(|(disk, count)| scale(bytes, *count, total_before).saturating_sub(kept(disk))).sum()
}

/// Returns the bytes of shards that `table` can hold until the first of its `file_systems` is full.
pub(super) fn capacity_of(table: &Table, file_systems: &[FileSystemSpace]) -> u64 {
    let (slots, total) = slot_counts(table);
    let limit = |space: &FileSystemSpace| {
        let held: usize = space.disks.iter().filter_map(|disk| slots.get(disk)).sum();
        (0 < held).then(|| scale(space.live + space.free, total, held))
    };
    file_systems.iter().filter_map(limit).min().unwrap_or(0)
}

/// Returns a full file system that keeps the rewriter from writing to `table`, if every group needs one.
///
/// The rewriter writes a complete copy before it frees the old one. A file system that is the source of a
/// slot in `moving` does not count, because it is about to have space.
pub(super) fn blocker<'a>(
    table: &Table,
    file_systems: &'a [FileSystemSpace],
    moving: impl Iterator<Item = Slot>,
) -> Option<&'a FileSystemSpace> {
    let source = |slot| if let Slot::Moving { from, .. } = slot { Some(from) } else { None };
    let relieved: BTreeSet<DiskId> = moving.filter_map(source).collect();
    let full = file_systems.iter().filter(|space| space.free == 0 && space.disks.is_disjoint(&relieved));
    let full: BTreeMap<DiskId, &FileSystemSpace> =
        full.flat_map(|space| space.disks.iter().map(move |disk| (*disk, space))).collect();
    let has_complete_group =
        !table.writable_groups(table.profile().shards(), |disk| !full.contains_key(&disk)).is_empty();
    table.slots().find_map(|slot| full.get(&slot.write_target()?).copied()).filter(|_| !has_complete_group)
}

/// The expected bytes of the shards on each disk.
#[derive(Default)]
pub(super) struct Forecast(BTreeMap<DiskId, u64>);

impl Forecast {
    /// Distributes `bytes` of shards over the disks of `table`, in proportion to their slots.
    pub(super) fn add(&mut self, table: &Table, bytes: u64) {
        let (slots, total) = slot_counts(table);
        for (disk, count) in slots {
            let expected = self.0.entry(disk).or_default();
            *expected = expected.saturating_add(scale(bytes, count, total));
        }
    }

    /// Returns the first of `file_systems` that would be too full, with the bytes that it would hold.
    ///
    /// A file system whose content does not grow is never too full, so that a change can free space on a full disk.
    pub(super) fn overfilled<'a>(&self, file_systems: &'a [FileSystemSpace]) -> Option<(&'a FileSystemSpace, u64)> {
        file_systems.iter().find_map(|space| {
            let expected =
                space.disks.iter().filter_map(|disk| self.0.get(disk)).fold(0, |sum, bytes| bytes.saturating_add(sum));
            let limit = (space.live + space.free) / 100 * FILL_PERCENT_MAX;
            (limit.max(space.live) < expected).then_some((space, expected))
        })
    }
}

#[cfg(test)]
mod tests {
    use placement::{DiskSpec, DiskState, NodeId, Profile, RackId};

    use super::*;

    /// Returns the disks of the first overfilled file system after `bytes` of shards are spread over three disks. Each
    /// file system is given as its disks, its live bytes and its free bytes.
    fn overfilled(bytes: u64, file_systems: &[(&[u128], u64, u64)]) -> Option<Vec<u128>> {
        let spec = |id| DiskSpec { id: DiskId(id), node: NodeId(1), rack: RackId(0), weight: 1, state: DiskState::In };
        let mut table = Table::vacant(Profile::new(2, 1).unwrap(), 3);
        table.apply(&placement::plan(&table, &[1, 2, 3].map(spec))).unwrap();
        let space = |&(disks, live, free): &(&[u128], u64, u64)| FileSystemSpace {
            node: NodeId(1),
            disks: disks.iter().copied().map(DiskId).collect(),
            live,
            free,
        };
        let spaces: Vec<FileSystemSpace> = file_systems.iter().map(space).collect();
        let mut forecast = Forecast::default();
        forecast.add(&table, bytes);
        forecast.overfilled(&spaces).map(|(space, _)| space.disks.iter().map(|disk| disk.0).collect())
    }

    #[test]
    fn the_smallest_file_system_sets_the_limit() {
        let file_systems: [(&[u128], u64, u64); 3] = [(&[1], 0, 9000), (&[2], 100, 900), (&[3], 0, 9000)];
        assert_eq!(overfilled(2700, &file_systems), None);
        assert_eq!(overfilled(2703, &file_systems), Some(vec![2]));
    }

    #[test]
    fn disks_on_one_file_system_share_its_space() {
        assert_eq!(overfilled(1500, &[(&[1, 2], 0, 1000), (&[3], 0, 1000)]), Some(vec![1, 2]));
    }

    #[test]
    fn a_full_file_system_may_stay_full_if_its_content_does_not_grow() {
        assert_eq!(overfilled(2850, &[(&[1], 1000, 0)]), None);
        assert_eq!(overfilled(3003, &[(&[1], 1000, 0)]), Some(vec![1]));
    }
}
