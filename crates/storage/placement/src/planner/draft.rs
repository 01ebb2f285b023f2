//! The planner's working assignment of slots to disks, and the scoring of candidate changes.

use std::collections::BTreeSet;

use crate::fleet::DiskState;
use crate::identity::{DiskId, Epoch, GroupId};
use crate::table::Table;

use super::fleet::Fleet;
use super::mix;

/// Weight of spreading each disk's groups evenly over the other disks, which speeds up rebuilds. Weights are relative
/// to balancing the slot counts.
const COMPANY_WEIGHT: f64 = 0.8;

/// The planner's scoring weight for giving every disk its share of data shards, which spreads reads evenly.
const DATA_WEIGHT: f64 = 0.5;

/// The planner's score penalty for each shard of a group beyond an even spread over nodes or racks.
const SOFT_CAP_WEIGHT: f64 = 0.5;

/// The planner's score bonus for fixing a group that has too many shards on one node or rack.
const REPAIR_WEIGHT: f64 = 4.0;

/// An assignment of slots to disks. Disks are identified by their position in the fleet.
pub(crate) struct Draft<'a> {
    fleet: &'a Fleet,
    shards: usize,
    /// The disk that the draft assigns to each slot, group by group.
    holders: Vec<Option<usize>>,
    /// The disk that holds each slot in the current table, unless it is lost. Its shards must be copied if the slot
    /// moves.
    origins: Vec<Option<usize>>,
    /// Source disks of moves in progress. Such a disk may not take another slot of the same group.
    leaving: BTreeSet<(GroupId, usize)>,
    /// Slots taken from suspect disks for early replacement, as (group, slot index, disk).
    replaced: Vec<(GroupId, usize, usize)>,
    /// Whether each group has a move or rebuild in progress. The surviving slots of such a group are not moved.
    busy: Vec<bool>,
    /// Groups in which each disk holds a slot.
    held: Vec<BTreeSet<GroupId>>,
    /// For each disk, the number of its slots that hold data shards rather than parity.
    data_counts: Vec<u64>,
    /// How many groups each pair of disks shares.
    company: Vec<u32>,
    targets: Vec<u64>,
}

impl<'a> Draft<'a> {
    /// Copies the assignment of `table`, omitting lost disks and the slots that `is_replaced` selects for early
    /// replacement.
    pub(crate) fn new(table: &Table, fleet: &'a Fleet, is_replaced: impl Fn(GroupId, DiskId) -> bool) -> Self {
        let (disks, shards) = (fleet.len(), fleet.profile().shards());
        let mut draft = Self {
            fleet,
            shards,
            holders: vec![None; table.groups().len() * shards],
            origins: Vec::new(),
            leaving: BTreeSet::new(),
            replaced: Vec::new(),
            busy: Vec::new(),
            held: vec![BTreeSet::new(); disks],
            data_counts: vec![0; disks],
            company: vec![0; disks * disks],
            targets: vec![0; disks],
        };
        let unused = table.version() == Epoch(0);
        for (group, row) in table.groups() {
            draft.busy.push(!unused && row.slots.iter().any(|slot| slot.settled().is_some()));
            for (index, slot) in row.slots.iter().enumerate() {
                let mut sources = slot.read_sources().filter_map(|disk| fleet.position(disk));
                let holder = sources.next();
                let in_doubt = holder.filter(|&holder| is_replaced(group, fleet.disk(holder).id));
                let source = sources.next();
                match in_doubt {
                    Some(disk) if source.is_none() => {
                        draft.leaving.insert((group, disk));
                        draft.replaced.push((group, index, disk));
                    }
                    Some(_) => draft.set(group, index, source),
                    None => {
                        draft.set(group, index, holder);
                        draft.leaving.extend(source.map(|from| (group, from)));
                    }
                }
            }
        }
        draft.origins.clone_from(&draft.holders);
        draft
    }

    /// Gives each slot for which no replacement disk was found back to its suspect disk.
    pub(crate) fn return_unreplaced(&mut self) {
        for (group, index, disk) in std::mem::take(&mut self.replaced) {
            if self.holder(group, index).is_none() {
                self.set(group, index, Some(disk));
                let slot = self.slot(group, index);
                self.origins[slot] = Some(disk);
            }
        }
    }

    pub(crate) fn set_targets(&mut self, targets: Vec<u64>) {
        self.targets = targets;
    }

    pub(crate) fn group_count(&self) -> usize {
        self.busy.len()
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = GroupId> + use<> {
        (0..u32::try_from(self.busy.len()).expect("at most 65536 groups")).map(GroupId)
    }

    pub(crate) fn shards(&self) -> usize {
        self.shards
    }

    pub(crate) fn disks(&self) -> usize {
        self.fleet.len()
    }

    /// Returns the number of slots that `disk` holds.
    pub(crate) fn count(&self, disk: usize) -> u64 {
        self.held[disk].len() as u64
    }

    /// Returns the groups in which `disk` holds a slot.
    pub(crate) fn held(&self, disk: usize) -> &BTreeSet<GroupId> {
        &self.held[disk]
    }

    pub(crate) fn holder(&self, group: GroupId, index: usize) -> Option<usize> {
        self.holders[self.slot(group, index)]
    }

    /// Returns the index of the slot that `disk` holds in `group`.
    pub(crate) fn index_of(&self, group: GroupId, disk: usize) -> Option<usize> {
        self.row(group).iter().position(|holder| *holder == Some(disk))
    }

    /// Returns the number of slots that `disk` should gain (positive) or give up (negative).
    pub(crate) fn deficit(&self, disk: usize) -> i64 {
        self.targets[disk].cast_signed() - self.count(disk).cast_signed()
    }

    /// Returns the number of slots that `disk` should gain, as a fraction of its target slot count.
    pub(crate) fn need(&self, disk: usize) -> f64 {
        self.deficit(disk) as f64 / self.targets[disk].max(1) as f64
    }

    /// Returns whether the slot may move: either it has no surviving disk, or its group has no move in progress.
    ///
    /// A group with a vacant slot is not rebalanced either. The source of a move may not take another slot of the
    /// group, but might be needed to fill the vacancy.
    pub(crate) fn is_movable(&self, group: GroupId, index: usize) -> bool {
        self.is_free(group, index) || !(self.busy[group.0 as usize] || self.row(group).contains(&None))
    }

    /// Returns whether the slot has no surviving disk, so that moving it requires no copying.
    pub(crate) fn is_free(&self, group: GroupId, index: usize) -> bool {
        self.origins[self.slot(group, index)].is_none()
    }

    /// Returns the current and the planned disk of the slot, if the plan moves it.
    pub(crate) fn taken(&self, group: GroupId, index: usize) -> Option<(usize, usize)> {
        let slot = self.slot(group, index);
        let (former, receiver) = (self.origins[slot]?, self.holders[slot]?);
        (former != receiver).then_some((former, receiver))
    }

    /// Returns whether `disk` can hold the slot without appearing twice in the group, even while shards are moving.
    pub(crate) fn is_distinct(&self, group: GroupId, index: usize, disk: usize) -> bool {
        let own = self.slot(group, index);
        let start = own - index;
        let doubled = (start..start + self.shards)
            .filter(|&slot| slot != own)
            .any(|slot| self.holders[slot] == Some(disk) || self.origins[slot] == Some(disk));
        !doubled && !self.leaving.contains(&(group, disk))
    }

    /// Returns whether assigning the slot to `disk` keeps the group within the node and rack caps.
    pub(crate) fn is_within_caps(&self, group: GroupId, index: usize, disk: usize) -> bool {
        let (in_node, in_rack) = self.neighbours(group, index, disk);
        in_node < self.fleet.node_cap() && in_rack < self.fleet.rack_cap()
    }

    /// Returns whether `disk` is eligible for the slot: in service, not already in the group, and within the caps.
    pub(crate) fn fits(&self, group: GroupId, index: usize, disk: usize) -> bool {
        self.takes_slots(disk) && self.is_distinct(group, index, disk) && self.is_within_caps(group, index, disk)
    }

    /// Returns whether `disk` may receive new slots.
    pub(crate) fn takes_slots(&self, disk: usize) -> bool {
        let spec = self.fleet.disk(disk);
        spec.state == DiskState::In && 0 < spec.weight
    }

    /// Returns whether `disk` is draining.
    pub(crate) fn must_be_emptied(&self, disk: usize) -> bool {
        self.fleet.disk(disk).state == DiskState::Draining
    }

    /// Returns whether the slot's disk, together with other disks of the group, exceeds the cap on shards per node or
    /// rack.
    pub(crate) fn breaks_cap(&self, group: GroupId, index: usize) -> bool {
        self.holder(group, index).is_some_and(|disk| !self.is_within_caps(group, index, disk))
    }

    /// Assigns the slot to `disk`, or vacates it.
    pub(crate) fn set(&mut self, group: GroupId, index: usize, disk: Option<usize>) {
        let slot = self.slot(group, index);
        if let Some(old) = self.holders[slot].take() {
            self.account(group, index, old, -1);
            self.held[old].remove(&group);
        }
        if let Some(new) = disk {
            self.account(group, index, new, 1);
            self.held[new].insert(group);
        }
        self.holders[slot] = disk;
    }

    /// Scores the assignment of the slot to `disk`. Higher is better. Only the relative order of scores is meaningful.
    pub(crate) fn score(&self, group: GroupId, index: usize, disk: usize) -> f64 {
        let target = self.targets[disk].max(1) as f64;

        // The matrix of shared groups is indexed by the rows of the group's other disks, which stay in the CPU cache
        // while successive disks are scored.
        let others = self.row(group).iter().enumerate().filter(|(other, _)| *other != index);
        let shared: u32 =
            others.filter_map(|(_, holder)| holder.map(|other| self.company[self.pair(other, disk)])).sum();
        // The number of groups that `disk` would share with the group's other disks if groups were spread evenly over
        // all pairs of disks.
        let even = target * ((self.shards - 1) * (self.shards - 1)) as f64 / (self.disks().max(2) - 1) as f64;
        let company = f64::from(shared) / even.max(1.0);

        let data = usize::from(self.fleet.profile().data());
        let data_share = self.data_counts[disk] as f64 * self.shards as f64 / (target * data as f64);
        let data_excess = if index < data { data_share } else { -data_share };

        let (in_node, in_rack) = self.neighbours(group, index, disk);
        let crowding = (in_node + 1).saturating_sub(self.fleet.node_soft_cap())
            + (in_rack + 1).saturating_sub(self.fleet.rack_soft_cap());

        let tie = mix(group, index, disk) as f64 / u64::MAX as f64;
        let repairs = if self.breaks_cap(group, index) { REPAIR_WEIGHT } else { 0.0 };
        self.need(disk) + repairs
            - COMPANY_WEIGHT * company
            - DATA_WEIGHT * data_excess
            - SOFT_CAP_WEIGHT * crowding as f64
            + 1e-9 * tie
    }

    /// Counts the group's other slots on the same node and in the same rack as `disk`.
    fn neighbours(&self, group: GroupId, index: usize, disk: usize) -> (usize, usize) {
        let (node, rack) = (self.fleet.node_of(disk), self.fleet.rack_of(disk));
        let (mut in_node, mut in_rack) = (0, 0);
        for (other, holder) in self.row(group).iter().enumerate() {
            if let Some(holder) = holder.filter(|_| other != index) {
                in_node += usize::from(self.fleet.node_of(holder) == node);
                in_rack += usize::from(self.fleet.rack_of(holder) == rack);
            }
        }
        (in_node, in_rack)
    }

    fn account(&mut self, group: GroupId, index: usize, disk: usize, change: i32) {
        if index < usize::from(self.fleet.profile().data()) {
            self.data_counts[disk] = self.data_counts[disk].saturating_add_signed(i64::from(change));
        }
        let start = self.slot(group, 0);
        for slot in (start..start + self.shards).filter(|&slot| slot != start + index) {
            if let Some(other) = self.holders[slot] {
                for pair in [self.pair(disk, other), self.pair(other, disk)] {
                    self.company[pair] = self.company[pair].saturating_add_signed(change);
                }
            }
        }
    }

    fn row(&self, group: GroupId) -> &[Option<usize>] {
        &self.holders[self.slot(group, 0)..][..self.shards]
    }

    fn slot(&self, group: GroupId, index: usize) -> usize {
        group.0 as usize * self.shards + index
    }

    fn pair(&self, disk: usize, other: usize) -> usize {
        disk * self.disks() + other
    }
}
