//! [`FaultTolerance`]: how many more disks, nodes or racks may fail in the current state of the cluster.

mod domains;

use std::collections::{BTreeMap, BTreeSet};

use self::domains::{Holder, bearable, losses_of};
use crate::fleet::RackId;
use crate::identity::{DiskId, GroupId, NodeId};
use crate::table::{Slot, Table};

/// A reachable disk, as input to the calculation of fault tolerance. Unreachable disks are omitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LiveDisk {
    /// The node that the disk is attached to.
    pub node: NodeId,
    /// The rack of the disk's node.
    pub rack: RackId,
    /// The underlying device. Storage directories on the same drive of a node share a number and fail together.
    pub device: u64,
    /// The number of devices that mirror the metadata of the disk's node. If all of them fail, the node stops, and its
    /// other disks become unreachable too.
    pub node_mirrors: usize,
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
    /// The witnesses of a sole voter. A voter that has other voters needs none of its witnesses.
    pub witnesses: Option<Witnesses>,
}

/// The disks by which a sole voter proves that its metadata is current. Writes need more than half of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Witnesses {
    /// Total number of witnesses, working or not.
    pub count: usize,
    /// The device of each working witness.
    pub devices: Vec<u64>,
    /// Whether half of the witnesses suffice for reads. Otherwise reads need as many as writes.
    pub half_serves_reads: bool,
}

/// A stripe whose shards are not all where the placement table has them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IrregularStripe {
    /// The placement group that holds the stripe now.
    pub group: GroupId,
    /// The indices of the missing shards.
    pub missing: BTreeSet<u8>,
    /// The shards that are on a handoff disk, and not on the disk of their slot.
    pub handoffs: BTreeMap<u8, DiskId>,
}

/// The number of failures tolerated in the worst case, for each kind of failure domain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Losses {
    /// The number of disks that may fail. Storage directories on one drive count as one disk.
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
        let of_shards = Self {
            reads: losses_of_readers(table, disks, seen_as).map(|losses| losses.and(quorum)),
            writes: losses_of_writers(table, disks).map(|losses| losses.and(quorum)),
        };
        voters.witnesses.as_ref().map_or(of_shards, |witnesses| of_shards.and(witnesses.tolerance()))
    }

    /// Lowers the tolerance of `table` to the failures after which `stripes` are readable too. Stripes of other pools
    /// are ignored.
    #[must_use]
    pub fn with_stripes<'a>(
        self,
        table: &Table,
        disks: &BTreeMap<DiskId, LiveDisk>,
        stripes: impl IntoIterator<Item = &'a IrregularStripe>,
    ) -> Self {
        let lower = |least: Losses, stripe: &IrregularStripe| {
            let Some(group) = table.group(stripe.group) else { return Some(least) };
            let place = |(slot, index): (&Slot, u8)| match stripe.handoffs.get(&index) {
                _ if stripe.missing.contains(&index) => Slot::Vacant,
                Some(disk) => Slot::Stable(*disk),
                None => *slot,
            };
            Some(least.and(losses_of_stripe(table, disks, group.slots.iter().zip(0..=u8::MAX).map(place))?))
        };
        Self { reads: self.reads.and_then(|reads| stripes.into_iter().try_fold(reads, lower)), ..self }
    }

    /// Returns the failures that both `self` and `other` tolerate.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        let both = |one: Option<Losses>, other: Option<Losses>| Some(one?.and(other?));
        Self { reads: both(self.reads, other.reads), writes: both(self.writes, other.writes) }
    }
}

impl Witnesses {
    /// Returns the failures that leave enough witnesses for reads, and for writes.
    fn tolerance(&self) -> FaultTolerance {
        let leaving = |needed: usize| {
            let spare = self.devices.len().checked_sub(needed)?;
            Some(Losses { disks: bearable(self.devices.iter().zip(0..).collect(), spare), nodes: 0, racks: 0 })
        };
        let writes = leaving(self.count / 2 + 1);
        // A running node goes on serving reads with fewer witnesses, but nothing more can be promised then.
        let with_half = || Some(leaving(self.count.div_ceil(2)).unwrap_or_default());
        FaultTolerance { reads: if self.half_serves_reads { with_half() } else { writes }, writes }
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

/// Returns how many failures still leave every placement group with enough shards to decode its stripes.
fn losses_of_readers(table: &Table, disks: &BTreeMap<DiskId, LiveDisk>, seen_as: fn(Slot) -> Slot) -> Option<Losses> {
    let mut groups = table.groups().map(|(_, group)| group.slots.iter().copied().map(seen_as));
    let first = losses_of_stripe(table, disks, groups.next()?)?;
    groups.try_fold(first, |least, slots| Some(least.and(losses_of_stripe(table, disks, slots)?)))
}

/// Returns how many failures still leave enough shards to decode a stripe whose shards are in `slots`.
fn losses_of_stripe(
    table: &Table,
    disks: &BTreeMap<DiskId, LiveDisk>,
    slots: impl Iterator<Item = Slot>,
) -> Option<Losses> {
    let mut holders: Vec<Holder> = Vec::with_capacity(table.profile().shards());
    let intact = slots.enumerate().filter(|(index, slot)| add_holders(*index, *slot, disks, &mut holders)).count();
    Some(losses_of(&holders, intact.checked_sub(usize::from(table.profile().data()))?))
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

#[cfg(test)]
mod tests;
