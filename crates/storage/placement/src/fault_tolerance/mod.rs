//! [`FaultTolerance`]: how many more disks, nodes or racks may fail in the current state of the cluster.

use std::collections::BTreeMap;

use crate::fleet::RackId;
use crate::identity::{DiskId, NodeId};
use crate::table::{Slot, Table};

/// A reachable disk, as input to the calculation of fault tolerance. Unreachable disks are omitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LiveDisk {
    /// The node that the disk is attached to.
    pub node: NodeId,
    /// The rack of the disk's node.
    pub rack: RackId,
    /// The underlying device. Storage directories on the same file system of a node share a number and fail together.
    pub device: u64,
    /// Whether the disk accepts new shards.
    pub takes_shards: bool,
}

/// A reachable Raft voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LiveVoter {
    /// The rack of the voter.
    pub rack: RackId,
    /// Number of disks that mirror the node's metadata. The voter is lost when all of them fail.
    pub mirrors: usize,
}

/// The Raft voters of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Voters {
    /// Total number of voters, reachable or not.
    pub count: usize,
    /// The reachable voters.
    pub live: Vec<LiveVoter>,
}

/// The number of failures tolerated in the worst case, for each kind of failure domain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Losses {
    /// The number of disks that may fail. Storage directories on one file system count as one disk.
    pub disks: usize,
    /// Nodes.
    pub nodes: usize,
    /// Racks.
    pub racks: usize,
}

impl Losses {
    /// Returns the failures that both `self` and `other` tolerate, which is the minimum of each field.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            disks: self.disks.min(other.disks),
            nodes: self.nodes.min(other.nodes),
            racks: self.racks.min(other.racks),
        }
    }
}

/// The further failures that the cluster tolerates while serving clients. Vacant and rebuilding slots count as already
/// lost. A moving slot is lost if either of its disks fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultTolerance {
    /// The further failures after which every stripe is still readable. `None` if that is already not guaranteed.
    pub reads: Option<Losses>,
    /// A lower bound on the failures after which new stripes can still be written. `None` if writes already fail.
    pub writes: Option<Losses>,
}

impl FaultTolerance {
    /// Computes the fault tolerance of `table`, given the reachable `disks` and `voters`.
    pub fn of(table: &Table, disks: &BTreeMap<DiskId, LiveDisk>, voters: &Voters) -> Self {
        Self::of_slots(table, disks, voters, |slot| slot)
    }

    /// Computes the fault tolerance that `table` will have once its slots are no longer being moved or rebuilt.
    pub fn when_settled(table: &Table, disks: &BTreeMap<DiskId, LiveDisk>, voters: &Voters) -> Self {
        Self::of_slots(table, disks, voters, |slot| slot.write_target().map_or(Slot::Vacant, Slot::Stable))
    }

    fn of_slots(table: &Table, disks: &BTreeMap<DiskId, LiveDisk>, voters: &Voters, seen_as: fn(Slot) -> Slot) -> Self {
        let Some(quorum) = losses_of_voters(voters) else { return Self { reads: None, writes: None } };
        Self {
            reads: losses_of_readers(table, disks, seen_as).map(|losses| losses.and(quorum)),
            writes: losses_of_writers(table, disks).map(|losses| losses.and(quorum)),
        }
    }

    /// Returns the failures that both `self` and `other` tolerate.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        let both = |one: Option<Losses>, other: Option<Losses>| Some(one?.and(other?));
        Self { reads: both(self.reads, other.reads), writes: both(self.writes, other.writes) }
    }
}

/// Returns how many failures still leave a quorum of voters, or `None` if quorum is already lost.
fn losses_of_voters(voters: &Voters) -> Option<Losses> {
    let spare = voters.live.len().checked_sub(voters.count / 2 + 1)?;
    let mut mirrors: Vec<usize> = voters.live.iter().map(|voter| voter.mirrors).collect();
    mirrors.sort_unstable();
    let fatal: usize = mirrors.iter().take(spare + 1).sum();
    let racks = voters.live.iter().enumerate().map(|(index, voter)| (voter.rack, index)).collect();
    Some(Losses { disks: fatal.saturating_sub(1), nodes: spare, racks: bearable(racks, spare) })
}

/// An item that fault tolerance counts (a slot or a write target) by its index, and a disk whose failure loses that
/// item.
type Holder = (usize, LiveDisk);

/// Returns how many failures still leave every placement group with enough shards to decode its stripes.
fn losses_of_readers(table: &Table, disks: &BTreeMap<DiskId, LiveDisk>, seen_as: fn(Slot) -> Slot) -> Option<Losses> {
    let data = usize::from(table.profile().data());
    let mut least: Option<Losses> = None;
    let mut holders: Vec<Holder> = Vec::with_capacity(2 * table.profile().shards());
    for (_, group) in table.groups() {
        holders.clear();
        let is_intact = |(index, slot): &(usize, &Slot)| add_holders(*index, seen_as(**slot), disks, &mut holders);
        let intact = group.slots.iter().enumerate().filter(is_intact).count();
        let losses = losses_of(&holders, intact.checked_sub(data)?);
        least = Some(least.map_or(losses, |least| least.and(losses)));
    }
    least
}

/// Adds the disks that together hold the shards of a slot. Returns whether the slot is complete and all of them are
/// reachable.
fn add_holders(index: usize, slot: Slot, disks: &BTreeMap<DiskId, LiveDisk>, holders: &mut Vec<Holder>) -> bool {
    match slot {
        Slot::Vacant | Slot::Rebuilding(_) => false,
        Slot::Stable(disk) => disks.get(&disk).map(|disk| holders.push((index, *disk))).is_some(),
        Slot::Moving { from, to } => {
            let (Some(from), Some(to)) = (disks.get(&from), disks.get(&to)) else { return false };
            holders.extend([(index, *from), (index, *to)]);
            true
        }
    }
}

/// Returns how many failures still leave a write quorum of writable disks, at least `k` of them in one group. Only the
/// group with the most writable disks is considered, so the result is a lower bound.
fn losses_of_writers(table: &Table, disks: &BTreeMap<DiskId, LiveDisk>) -> Option<Losses> {
    let profile = table.profile();
    let takers: Vec<LiveDisk> = disks.values().filter(|disk| disk.takes_shards).copied().collect();
    let spare = takers.len().checked_sub(profile.write_quorum())?;
    let mut most = Vec::new();
    for (_, group) in table.groups() {
        let targets = group.slots.iter().filter_map(|slot| disks.get(&slot.write_target()?));
        let targets: Vec<LiveDisk> = targets.filter(|disk| disk.takes_shards).copied().collect();
        if most.len() < targets.len() {
            most = targets;
        }
        if most.len() == profile.shards() {
            break;
        }
    }
    let spare_in_group = most.len().checked_sub(usize::from(profile.data()))?;
    let each = |disks: Vec<LiveDisk>| disks.into_iter().enumerate().collect::<Vec<Holder>>();
    Some(losses_of(&each(takers), spare).and(losses_of(&each(most), spare_in_group)))
}

/// Returns how many disks, nodes or racks may fail without losing more than `spare` of the slots or write targets in
/// `holders`.
fn losses_of(holders: &[Holder], spare: usize) -> Losses {
    Losses {
        disks: bearable(holders.iter().map(|(thing, disk)| ((disk.node, disk.device), *thing)).collect(), spare),
        nodes: bearable(holders.iter().map(|(thing, disk)| (disk.node, *thing)).collect(), spare),
        racks: bearable(holders.iter().map(|(thing, disk)| (disk.rack, *thing)).collect(), spare),
    }
}

/// Returns how many failure domains may fail, in the worst case, without losing more than `spare` items (slots or write
/// targets). `members` lists the items of each domain.
fn bearable<Domain: Ord>(mut members: Vec<(Domain, usize)>, spare: usize) -> usize {
    members.sort_unstable();
    members.dedup();
    let mut sizes: Vec<usize> = members.chunk_by(|one, other| one.0 == other.0).map(<[_]>::len).collect();
    sizes.sort_unstable_by(|one, other| other.cmp(one));
    let mut gone = 0;
    let is_borne = |size: &&usize| {
        gone += **size;
        gone <= spare
    };
    sizes.iter().take_while(is_borne).count()
}

#[cfg(test)]
mod tests;
