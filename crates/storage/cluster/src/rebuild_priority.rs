//! Rebuild priority: groups with little redundancy left are rebuilt before an unresponsive disk is declared lost.
//!
//! A group with no spare shard is rebuilt after 1/30 of the timeout for lost disks, and a group with one spare after
//! 1/3. With the default of 15 minutes, that is 30 seconds and 5 minutes, so a process restart causes no rebuild. A
//! group that has lost more shards than its parity cannot be rebuilt, and waits for its disks. A draining disk always
//! gets the shortest delay, because its operator does not expect it to return.
//!
//! No group is rebuilt early if that would take more than half of the free space. The reboot of one of few nodes would
//! otherwise fill the others, and stop all writes. For the same reason, the disks of a node are declared lost only if
//! all their shards fit (I36). Half a rebuild would protect few large objects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use placement::{DiskId, Group, GroupId, NodeId, PoolId, Slot, Table};

use crate::health::capacity::DiskCapacities;
use crate::rpc::Peers;
use crate::topology::Publisher;

/// The delay before a placement group is rebuilt early, as a divisor of the timeout for lost disks. The index is the
/// group's number of spare shards.
const SHARES: [u32; 2] = [30, 3];

/// The share of a file system that an automatic rebuild leaves free, in percent.
const FREE_PERCENT_MIN: u64 = 5;

/// Measures the space that rebuilds may take.
pub(crate) struct RebuildRoom {
    /// This node.
    pub(crate) node: NodeId,
    pub(crate) publisher: Arc<Publisher>,
    pub(crate) peers: Arc<Peers>,
}

impl RebuildRoom {
    /// Returns the number of slots of `pool` that may be rebuilt early. A slot on the `silent` disks is assumed to be
    /// as large as the mean of the others. No node is queried before the shortest delay has passed.
    pub(crate) async fn in_slots(
        &self,
        pool: PoolId,
        silent: &BTreeMap<DiskId, Duration>,
        absence_max: Duration,
    ) -> usize {
        let topology = self.publisher.current();
        let is_due = |(disk, silence): (&DiskId, &Duration)| {
            topology.has_slot_in(pool, *disk) && absence_max / SHARES[0] <= *silence
        };
        if !silent.iter().any(is_due) {
            return usize::MAX;
        }
        let holders =
            topology.disks().keys().filter(|disk| topology.has_slot_in(pool, **disk) && !silent.contains_key(disk));
        let holders: BTreeSet<DiskId> = holders.copied().collect();
        let slots = || topology.table_of(pool).into_iter().flat_map(|table| table.slots());
        let own = || slots().filter(|slot| slot.write_target().is_some_and(|disk| holders.contains(&disk)));
        let (slot_count, pending) = (own().count(), own().filter(|slot| matches!(slot, Slot::Rebuilding(_))).count());
        drop(topology);
        let capacities = DiskCapacities::query(self.node, &self.publisher, &self.peers).await;
        let (live, free) = (capacities.live(&holders), capacities.free_beyond(&holders, FREE_PERCENT_MIN));
        let room = (u128::from(free / 2) * (slot_count - pending) as u128).checked_div(u128::from(live));
        room.and_then(|room| usize::try_from(room).ok()).map_or(usize::MAX, |room| room.saturating_sub(pending))
    }

    /// Returns the bytes that are lacking to rebuild the shards of the disks `lost`, after all rebuilds that are in
    /// progress. A drain, which an operator has requested (`is_drain`), may use all free space. Returns `None` if a
    /// working disk has not reported its space.
    pub(crate) async fn lacking(&self, lost: &BTreeSet<DiskId>, is_drain: bool) -> Option<u64> {
        let capacities = DiskCapacities::query(self.node, &self.publisher, &self.peers).await;
        let topology = self.publisher.current();
        if topology.shard_disks().any(|(id, disk)| disk.is_responsive() && !capacities.has(*id)) {
            return None;
        }
        let lacking = |table: &Arc<Table>| {
            let working = topology.disks().iter().filter(|(id, disk)| disk.is_responsive() && !lost.contains(id));
            let holders = working.clone().map(|(id, _)| *id).filter(|id| topology.has_slot_in(table.pool(), *id));
            let takers =
                working.filter(|(id, disk)| topology.accepts(table.pool(), **id) && !disk.state().is_draining());
            let kept_percent = if is_drain { 0 } else { FREE_PERCENT_MIN };
            let room = capacities.free_beyond(&takers.map(|(id, _)| *id).collect(), kept_percent);
            let holders = holders.collect();
            rebuild_size(table, lost, &holders, capacities.live(&holders)).saturating_sub(room)
        };
        // Each estimate includes the shards of the other pools on the same disks.
        topology.tables().map(lacking).max()
    }
}

/// Estimates the bytes that the slots of `lost` and all unfilled slots of `table` take, if `lost` has any. The other
/// `holders` have `live` bytes.
fn rebuild_size(table: &Table, lost: &BTreeSet<DiskId>, holders: &BTreeSet<DiskId>, live: u64) -> u64 {
    let (mut moved, mut pending, mut filled) = (0_u128, 0, 0);
    for slot in table.slots() {
        match slot {
            _ if slot.read_sources().any(|disk| lost.contains(&disk)) => moved += 1,
            Slot::Rebuilding(_) => pending += 1,
            Slot::Stable(disk) | Slot::Moving { from: disk, .. } => filled += u128::from(holders.contains(&disk)),
            Slot::Vacant => {}
        }
    }
    let size = (u128::from(live) * (moved + pending)).checked_div(filled).filter(|_| 0 < moved);
    size.map_or(0, |size| u64::try_from(size).unwrap_or(u64::MAX))
}

/// Returns the slots, as group and write target, that should be reassigned before their disks are declared lost.
///
/// `silent` gives the downtime of each unresponsive disk. `is_there` tests whether a disk is a member, and `leaves`
/// whether it is draining.
pub(crate) fn early_replacements(
    table: &Table,
    silent: &BTreeMap<DiskId, Duration>,
    is_there: impl Fn(DiskId) -> bool,
    leaves: impl Fn(DiskId) -> bool,
    absence_max: Duration,
) -> BTreeSet<(GroupId, DiskId)> {
    let mut wanted = BTreeSet::new();
    if silent.is_empty() {
        return wanted;
    }
    let is_responsive = |disk: DiskId| is_there(disk) && !silent.contains_key(&disk);
    let data = usize::from(table.profile().data());
    for (group, row) in table.groups() {
        let Some(spare) = readable(row, is_responsive).checked_sub(data) else { continue };
        let share_of = |disk| if leaves(disk) { SHARES.first() } else { SHARES.get(spare) };
        let is_overdue = |disk: &DiskId| {
            let timeout = share_of(*disk).map(|share| absence_max / *share);
            timeout.zip(silent.get(disk)).is_some_and(|(timeout, silence)| timeout <= *silence)
        };
        let overdue = row.slots.iter().filter_map(|slot| slot.write_target()).filter(is_overdue);
        wanted.extend(overdue.map(|disk| (group, disk)));
    }
    wanted
}

/// Returns the number of slots of a group whose shards are all on available disks.
fn readable(row: &Group, is_responsive: impl Fn(DiskId) -> bool) -> usize {
    let is_readable = |slot: &&Slot| match **slot {
        Slot::Stable(disk) => is_responsive(disk),
        Slot::Moving { from, to } => is_responsive(from) && is_responsive(to),
        Slot::Rebuilding(_) | Slot::Vacant => false,
    };
    row.slots.iter().filter(is_readable).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::placed_table;

    const MAX: Duration = Duration::from_secs(900);
    const LEAVER: u128 = 5;

    fn wanted(table: &Table, silent: &[(u128, u64)]) -> usize {
        let silent = silent.iter().map(|(disk, seconds)| (DiskId(*disk), Duration::from_secs(*seconds))).collect();
        early_replacements(table, &silent, |_| true, |disk| disk.0 == LEAVER, MAX).len()
    }

    #[test]
    fn the_fewer_shards_are_to_spare_the_sooner_others_take_over() {
        // With a 4+2 code on six disks, each disk is in every placement group.
        let table = placed_table((4, 2), 6);
        assert_eq!(wanted(&table, &[]), 0);
        assert_eq!(wanted(&table, &[(0, 299)]), 0, "one to spare, five minutes");
        assert_eq!(wanted(&table, &[(0, 300)]), 256);
        assert_eq!(wanted(&table, &[(0, 29), (1, 29)]), 0, "none to spare, half a minute");
        assert_eq!(wanted(&table, &[(0, 30), (1, 29)]), 256);
        assert_eq!(wanted(&table, &[(0, 30), (1, 31)]), 512);
        assert_eq!(wanted(&table, &[(0, 800), (1, 800), (2, 800)]), 0, "nothing can be rebuilt");
    }

    #[test]
    fn a_group_with_shards_to_spare_waits() {
        let table = placed_table((2, 4), 6);
        assert_eq!(wanted(&table, &[(0, 899), (1, 899)]), 0);
    }

    #[test]
    fn a_disk_that_was_told_to_leave_is_not_waited_for() {
        let table = placed_table((2, 4), 6);
        assert_eq!(wanted(&table, &[(0, 100), (LEAVER, 29)]), 0);
        assert_eq!(wanted(&table, &[(0, 100), (LEAVER, 30)]), 256);
        let all_but_one = [(0, 800), (1, 800), (2, 800), (3, 800), (LEAVER, 800)];
        assert_eq!(wanted(&table, &all_but_one), 0, "nothing can be rebuilt");
    }
}
