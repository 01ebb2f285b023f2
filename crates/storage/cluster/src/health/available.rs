//! [`Filling`]: predicts how much more a pool can store, by following the write path until it fails.
//!
//! Writes spread evenly over the writable groups, so each file system fills at a constant rate until one is full. Its
//! shards then go to handoff disks or stay missing, and groups without a write quorum drop out (progressive filling).

use std::collections::BTreeMap;

use placement::{DiskId, Table};

/// Maximum number of steps. With more file systems, a step ends several at once, which lowers the result.
const STEPS_MAX: usize = 64;

/// The free space of one file system, in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Room {
    /// The space for shards.
    pub(super) free: u64,
    /// The space whose loss stops all writes, because a metadata mirror is then full.
    pub(super) spare: Option<u64>,
}

/// A disk that accepts shards of the pool.
#[derive(Clone, Copy, Debug)]
pub(super) struct Taker {
    /// The position of its file system in [`Filling::rooms`].
    pub(super) room: usize,
    /// Whether the disk takes the shards of other disks.
    pub(super) takes_handoffs: bool,
}

/// The disks of a pool and their space.
#[derive(Default)]
pub(super) struct Filling {
    pub(super) rooms: Vec<Room>,
    pub(super) takers: BTreeMap<DiskId, Taker>,
}

impl Filling {
    /// Returns the bytes of objects that can be written to `table` before writes fail for lack of space.
    #[expect(clippy::cast_precision_loss, reason = "the result is an estimate")]
    #[expect(clippy::cast_possible_truncation, reason = "the result is an estimate")]
    pub(super) fn available(&self, table: &Table) -> u64 {
        let takers = |slots: &[placement::Slot]| -> Vec<Taker> {
            slots.iter().filter_map(|slot| self.takers.get(&slot.write_target()?).copied()).collect()
        };
        let groups: Vec<Vec<Taker>> = table.groups().map(|(_, group)| takers(&group.slots)).collect();
        let mut free: Vec<f64> =
            self.rooms.iter().map(|room| room.free.min(room.spare.unwrap_or(u64::MAX)) as f64).collect();
        let stops_writes = |room: usize| self.rooms[room].spare.is_some_and(|spare| spare < self.rooms[room].free);
        let mut shard_bytes = 0.0;
        while let Some(rates) = self.rates(table, &groups, &free) {
            let filling = (0..free.len()).filter(|room| 0.0 < rates[*room]);
            let mut ends: Vec<(f64, usize)> = filling.map(|room| (free[room] / rates[room], room)).collect();
            ends.sort_by(|one, other| one.0.total_cmp(&other.0));
            ends.truncate(free.len().div_ceil(STEPS_MAX));
            let Some(&(step, _)) = ends.first() else { break };
            shard_bytes += step;
            if ends.iter().any(|(_, room)| stops_writes(*room)) {
                break;
            }
            free.iter_mut().zip(&rates).for_each(|(free, rate)| *free -= rate * step);
            ends.iter().for_each(|(_, room)| free[*room] = 0.0);
        }
        (shard_bytes * f64::from(table.profile().data())).round() as u64
    }

    /// Returns the average number of shards of a stripe that each file system receives, or `None` if no group is
    /// writable. The choice of groups is that of [`Topology::choose`](crate::Topology::choose).
    #[expect(clippy::cast_precision_loss, reason = "the counts are small")]
    fn rates(&self, table: &Table, groups: &[Vec<Taker>], free: &[f64]) -> Option<Vec<f64>> {
        let profile = table.profile();
        let has_space = |taker: &&Taker| 0.0 < free[taker.room];
        let live = |group: &[Taker]| group.iter().filter(has_space).count();
        let has_quorum = groups.iter().any(|group| profile.write_quorum() <= live(group));
        let live_min = if has_quorum { profile.write_quorum() } else { usize::from(profile.data()) };
        let helpers = || self.takers.values().filter(has_space).filter(|taker| taker.takes_handoffs);
        let helper_count = helpers().count();
        let (mut rates, mut handed_off, mut writable) = (vec![0.0; free.len()], 0.0, 0_usize);
        for group in groups {
            let own = live(group);
            let outside = helper_count - group.iter().filter(has_space).filter(|taker| taker.takes_handoffs).count();
            let handoffs = (profile.shards() - own).min(outside);
            if own < live_min || own + handoffs < profile.write_quorum() {
                continue;
            }
            // Every handoff disk gets this share below, so it is subtracted for the members of the group.
            let share = handoffs as f64 / outside.max(1) as f64;
            for taker in group.iter().filter(has_space) {
                rates[taker.room] += if taker.takes_handoffs { 1.0 - share } else { 1.0 };
            }
            handed_off += share;
            writable += 1;
        }
        helpers().for_each(|taker| rates[taker.room] += handed_off);
        (0 < writable).then(|| rates.into_iter().map(|rate| rate / writable as f64).collect())
    }
}

#[cfg(test)]
mod tests {
    use placement::{DiskSpec, DiskState, NodeId, RackId};

    use super::*;

    /// Returns the result for disks of equal weight. Each is given as its node and the position of its file system.
    fn available(profile: &str, disks: &[(u64, usize)], rooms: &[(u64, Option<u64>)]) -> u64 {
        let spec = |(id, (node, _)): (u128, &(u64, usize))| DiskSpec {
            id: DiskId(id),
            node: NodeId(*node),
            rack: RackId(0),
            weight: 1,
            state: DiskState::In,
        };
        let specs: Vec<DiskSpec> = (0..).zip(disks).map(spec).collect();
        let mut table = Table::vacant(profile.parse().unwrap(), specs.len());
        table.apply(&placement::plan(&table, &specs)).unwrap();
        let takers = (0..).zip(disks).map(|(id, (_, room))| (DiskId(id), Taker { room: *room, takes_handoffs: true }));
        let rooms = rooms.iter().map(|&(free, spare)| Room { free, spare }).collect();
        Filling { rooms, takers: takers.collect() }.available(&table)
    }

    fn on_one_node(profile: &str, free: &[u64]) -> u64 {
        let disks: Vec<_> = (0..free.len()).map(|room| (1, room)).collect();
        available(profile, &disks, &Vec::from_iter(free.iter().map(|free| (*free, None))))
    }

    #[test]
    fn writes_end_when_no_write_quorum_has_space() {
        assert_eq!(on_one_node("4+2", &[100; 6]), 400);
        assert_eq!(on_one_node("4+2", &[10, 10, 10, 900, 900, 900]), 40);
        assert_eq!(on_one_node("4+2", &[0, 100, 100, 100, 100, 900]), 400, "one shard may be missing");
        assert_eq!(on_one_node("4+2", &[0, 0, 900, 900, 900, 900]), 0);
        assert_eq!(on_one_node("1+0", &[10, 0, 500]), 510);
    }

    #[test]
    fn directories_share_their_file_system() {
        assert_eq!(available("4+2", &[(1, 0); 6], &[(600, None)]), 400);
    }

    #[test]
    fn a_full_mirror_stops_writes_that_a_full_disk_would_not() {
        let disks = [(1, 0), (1, 1), (1, 2), (1, 3)];
        let rooms = |spare| [(50, spare), (100, None), (100, None), (100, None)];
        assert_eq!([None, Some(60), Some(20)].map(|spare| available("2+2", &disks, &rooms(spare))), [200, 200, 40]);
    }

    #[test]
    fn handoff_disks_take_the_shards_of_a_full_node() {
        let disks = [(1, 0), (2, 1), (3, 2), (4, 3)];
        let available = available("2+1", &disks, &[(0, None), (300, None), (300, None), (300, None)]);
        assert_eq!(available, 600);
    }
}
