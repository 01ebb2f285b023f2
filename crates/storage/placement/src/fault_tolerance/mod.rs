//! [`FaultTolerance`]: what may still be lost, as things are at this moment.

use std::collections::BTreeMap;

use crate::fleet::RackId;
use crate::identity::{DiskId, NodeId};
use crate::table::{Slot, Table};

/// A disk that answers. One that does not is left out wherever these are asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LiveDisk {
    /// The node that it is attached to.
    pub node: NodeId,
    /// The rack of that node.
    pub rack: RackId,
    /// What it fails with: storage directories of a node on one file system have the same number.
    pub device: u64,
    /// It takes new shards.
    pub takes_shards: bool,
}

/// A node that votes on metadata, and answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LiveVoter {
    /// Its rack.
    pub rack: RackId,
    /// The node is lost with this many of its disks, if they are those that have its metadata.
    pub mirrors: usize,
}

/// The nodes that vote on metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Voters {
    /// How many there are.
    pub count: usize,
    /// Those that answer.
    pub live: Vec<LiveVoter>,
}

/// How many of each may be lost, whichever they are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Losses {
    /// Disks; storage directories on one file system are one.
    pub disks: usize,
    /// Nodes.
    pub nodes: usize,
    /// Racks.
    pub racks: usize,
}

impl Losses {
    /// What may be lost for the sake of both.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            disks: self.disks.min(other.disks),
            nodes: self.nodes.min(other.nodes),
            racks: self.racks.min(other.racks),
        }
    }
}

/// What may still be lost while clients are served. Slots that nobody holds, or that are being rebuilt, count as lost
/// already; one that moves is lost with either of its disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultTolerance {
    /// While every stripe can be read; `None` when that is not so now.
    pub reads: Option<Losses>,
    /// While new stripes are taken, or a little less; `None` when they are not taken now.
    pub writes: Option<Losses>,
}

impl FaultTolerance {
    /// Judges `table` when these `disks` and `voters` answer.
    pub fn of(table: &Table, disks: &BTreeMap<DiskId, LiveDisk>, voters: &Voters) -> Self {
        let Some(decided) = losses_of_voters(voters) else { return Self { reads: None, writes: None } };
        Self {
            reads: losses_of_readers(table, disks).map(|losses| losses.and(decided)),
            writes: losses_of_writers(table, disks).map(|losses| losses.and(decided)),
        }
    }
}

/// What may be lost while a majority decides.
fn losses_of_voters(voters: &Voters) -> Option<Losses> {
    let spare = voters.live.len().checked_sub(voters.count / 2 + 1)?;
    let mut mirrors: Vec<usize> = voters.live.iter().map(|voter| voter.mirrors).collect();
    mirrors.sort_unstable();
    let fatal: usize = mirrors.iter().take(spare + 1).sum();
    let racks = voters.live.iter().enumerate().map(|(index, voter)| (voter.rack, index)).collect();
    Some(Losses { disks: fatal.saturating_sub(1), nodes: spare, racks: bearable(racks, spare) })
}

/// A disk, and which of the things that are counted is lost with it.
type Holder = (usize, LiveDisk);

/// What may be lost while every group has enough shards of each stripe.
fn losses_of_readers(table: &Table, disks: &BTreeMap<DiskId, LiveDisk>) -> Option<Losses> {
    let data = usize::from(table.profile().data());
    let mut least: Option<Losses> = None;
    let mut holders: Vec<Holder> = Vec::with_capacity(2 * table.profile().shards());
    for (_, group) in table.groups() {
        holders.clear();
        let is_intact = |(index, slot): &(usize, &Slot)| add_holders(*index, **slot, disks, &mut holders);
        let intact = group.slots.iter().enumerate().filter(is_intact).count();
        let losses = losses_of(&holders, intact.checked_sub(data)?);
        least = Some(least.map_or(losses, |least| least.and(losses)));
    }
    least
}

/// Adds the disks that have the shards of a slot between them. Returns whether all of them answer.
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

/// What may be lost while new stripes find a write quorum of disks, as many of them as make up a stripe in one group.
/// Only the group with most of them is looked at, although another might take its place.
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

/// What may be lost while no more than `spare` of the things go that `holders` have.
fn losses_of(holders: &[Holder], spare: usize) -> Losses {
    Losses {
        disks: bearable(holders.iter().map(|(thing, disk)| ((disk.node, disk.device), *thing)).collect(), spare),
        nodes: bearable(holders.iter().map(|(thing, disk)| (disk.node, *thing)).collect(), spare),
        racks: bearable(holders.iter().map(|(thing, disk)| (disk.rack, *thing)).collect(), spare),
    }
}

/// How many domains may go, whichever they are, while no more than `spare` things go with them. `members` has the
/// things of each.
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
