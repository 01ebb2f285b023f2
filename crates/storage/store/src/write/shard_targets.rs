//! [`ShardTargets`]: the disks that receive a new stripe, and the handoff disks that replace them on failure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::Topology;
use disk::Shard;
use erasure::FramedShard;
use placement::{DiskId, Epoch, Group, GroupId, NodeId, RackId, StripeId};

use crate::shards::WriteTicket;

/// The target disks of a new stripe.
pub(crate) struct ShardTargets {
    pub(crate) group: GroupId,
    pub(crate) epoch: Epoch,
    /// The disk of each slot in the stripe's placement group, if that disk is writable.
    targets: Vec<Option<DiskId>>,
    stripe: StripeId,
    topology: Arc<Topology>,
    /// The disks that can take a shard in place of a failed disk, computed on first use.
    substitutes: Option<Substitutes>,
}

/// The handoff candidates, which are the pool's writable disks outside the group, and the number of the stripe's shards
/// in each failure domain.
struct Substitutes {
    candidates: Vec<(DiskId, Location)>,
    in_node: BTreeMap<NodeId, usize>,
    in_rack: BTreeMap<Option<RackId>, usize>,
    /// The limit of shards per node and per rack, which is the parity count. The failure of a domain with more shards
    /// makes the stripe unreadable. The limit is exceeded only if the shard would otherwise be missing.
    given_max: usize,
    /// Nodes with a failed or slow disk. Their disks are tried last for handoff.
    doubtful: BTreeSet<NodeId>,
}

/// The failure domains of a disk.
#[derive(Clone, Copy)]
struct Location {
    node: NodeId,
    /// `None` until the record of the node has arrived.
    rack: Option<RackId>,
}

impl ShardTargets {
    /// Returns the target disks of `stripe` in the placement group `id`, or `None` if there is no such group.
    pub(crate) fn new(topology: Arc<Topology>, id: GroupId, stripe: StripeId) -> Option<Self> {
        let group = topology.group(id)?;
        let writable = |disk: &DiskId| topology.is_writable(*disk);
        let targets = group.slots.iter().map(|slot| slot.write_target().filter(writable)).collect();
        let epoch = group.epoch;
        Some(Self { group: id, epoch, targets, stripe, topology, substitutes: None })
    }

    /// Returns the indices of the placement group's slots.
    pub(crate) fn indices(&self) -> impl Iterator<Item = u8> + use<> {
        (0..self.targets.len()).map(|index| u8::try_from(index).expect("a stripe has at most 256 shards"))
    }

    /// Returns the disk of a slot, if it is writable.
    pub(crate) fn write_target(&self, index: u8) -> Option<DiskId> {
        self.targets[usize::from(index)]
    }

    /// Returns a shard of the write `ticket` as a disk stores it for this placement group.
    pub(crate) fn shard(&self, ticket: &WriteTicket, framed: FramedShard) -> Shard {
        Shard { framed, group: self.group.0, epoch: self.epoch.0, intent_epoch: ticket.intent_epoch.0 }
    }

    /// Returns the disk of each slot, writable or not.
    pub(crate) fn holders(&self) -> Vec<Option<DiskId>> {
        let row = self.topology.group(self.group);
        row.into_iter().flat_map(|row| &row.slots).map(|slot| slot.write_target()).collect()
    }

    /// Takes a handoff disk to replace `failed`. The disk is not offered again unless it is given back. Prefers nodes
    /// with fewer shards of the stripe than the parity count, then such racks, and then nodes without a failed disk.
    pub(crate) fn take_substitute(&mut self, failed: Option<DiskId>) -> Option<DiskId> {
        let Self { topology, group, targets, stripe, .. } = self;
        let substitutes = self.substitutes.get_or_insert_with(|| Substitutes::find(topology, *group, targets, *stripe));
        substitutes.take(failed.and_then(|disk| locate(&self.topology, disk)))
    }

    /// Records that a disk stored its shard after it had been counted as failed.
    pub(crate) fn note_recovered(&mut self, disk: DiskId) {
        if let (Some(substitutes), Some(location)) = (&mut self.substitutes, locate(&self.topology, disk)) {
            substitutes.add_shard(location);
        }
    }

    /// Makes a disk available for handoff again, because another disk has also stored the shard that was sent to it.
    pub(crate) fn give_back(&mut self, disk: DiskId) {
        if let (Some(substitutes), Some(location)) = (&mut self.substitutes, locate(&self.topology, disk)) {
            substitutes.remove_shard(location);
            substitutes.candidates.push((disk, location));
        }
    }
}

impl Substitutes {
    /// Finds the handoff candidates of a stripe, and counts the shards of `targets`.
    fn find(topology: &Topology, group: GroupId, targets: &[Option<DiskId>], stripe: StripeId) -> Self {
        let slots = topology.group(group).map_or(&[][..], |row: &Group| &row.slots);
        // The old disk of a slot that is being moved does not count as a member of the placement group for new stripes.
        let in_group: BTreeSet<DiskId> = slots.iter().filter_map(|slot| slot.write_target()).collect();
        let outside = topology.disks().keys().copied().filter(|disk| !in_group.contains(disk));
        let of_kind = outside.filter(|disk| topology.accepts(group.pool(), *disk));
        // A disk without a placement slot is no handoff candidate: it may be removed before the write is committed.
        let writable = of_kind.filter(|disk| topology.is_writable(*disk) && topology.has_slot(*disk));
        let mut candidates: Vec<_> = writable.filter_map(|disk| Some((disk, locate(topology, disk)?))).collect();
        if !candidates.is_empty() {
            let turn = stripe.hash() % candidates.len() as u64;
            candidates.rotate_left(usize::try_from(turn).expect("the remainder is less than a usize length"));
            // Draining disks are the last handoff candidates, because their shards would have to move again.
            candidates.sort_by_key(|(disk, _)| {
                topology.disks().get(disk).is_some_and(|cluster_disk| cluster_disk.state().is_draining())
            });
        }
        let table = topology.table_of(group.pool());
        // With a single stand-in, the other shard is always on a disk for shards.
        let stand_ins = table.map(|table| topology.stand_ins(table)).unwrap_or_default();
        let stand_in = stand_ins.into_iter().min_by_key(|disk| disk.0.wrapping_mul(u128::from(stripe.hash() | 1)));
        candidates.extend(stand_in.and_then(|disk| Some((disk, locate(topology, disk)?))));
        let given_max = table.map_or(0, |table| usize::from(table.profile().parity()));
        Self::new(candidates, targets.iter().flatten().filter_map(|disk| locate(topology, *disk)), given_max)
    }

    fn new(candidates: Vec<(DiskId, Location)>, shards: impl Iterator<Item = Location>, given_max: usize) -> Self {
        let (in_node, in_rack) = (BTreeMap::new(), BTreeMap::new());
        let mut substitutes = Self { candidates, in_node, in_rack, given_max, doubtful: BTreeSet::new() };
        shards.for_each(|location| substitutes.add_shard(location));
        substitutes
    }

    fn take(&mut self, failed: Option<Location>) -> Option<DiskId> {
        if let Some(location) = failed {
            self.doubtful.insert(location.node);
            self.remove_shard(location);
        }
        let is_full = |count: Option<&usize>| count.is_some_and(|count| self.given_max <= *count);
        let rank = |Location { node, rack }: &Location| {
            (is_full(self.in_node.get(node)), is_full(self.in_rack.get(rack)), self.doubtful.contains(node))
        };
        let (position, _) = self.candidates.iter().enumerate().min_by_key(|(_, (_, location))| rank(location))?;
        let (disk, location) = self.candidates.remove(position);
        self.add_shard(location);
        Some(disk)
    }

    fn add_shard(&mut self, Location { node, rack }: Location) {
        *self.in_node.entry(node).or_insert(0) += 1;
        *self.in_rack.entry(rack).or_insert(0) += 1;
    }

    fn remove_shard(&mut self, Location { node, rack }: Location) {
        self.in_node.entry(node).and_modify(|count| *count = count.saturating_sub(1));
        self.in_rack.entry(rack).and_modify(|count| *count = count.saturating_sub(1));
    }
}

fn locate(topology: &Topology, disk: DiskId) -> Option<Location> {
    Some(Location { node: topology.disks().get(&disk)?.node, rack: topology.rack(disk) })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the location of a node. Nodes 1 to 9 are in one rack, 10 to 19 in the next, and so on.
    fn at(node: u32) -> Location {
        Location { node: NodeId(node.into()), rack: Some(RackId(node / 10)) }
    }

    /// Returns candidates on the nodes `candidates`, with disk ids from 1, for a stripe with two parity shards.
    fn substitutes(candidates: &[u32], shards: &[u32]) -> Substitutes {
        let candidates = (1..).map(DiskId).zip(candidates.iter().copied().map(at)).collect();
        Substitutes::new(candidates, shards.iter().copied().map(at), 2)
    }

    #[test]
    fn substitutes_spare_nodes_that_have_as_many_shards_as_there_is_parity() {
        let mut substitutes = substitutes(&[1, 1, 2, 3], &[1, 1, 2]);
        assert_eq!(substitutes.take(None), Some(DiskId(3)), "node 1 has enough");
        assert_eq!(substitutes.take(Some(at(1))), Some(DiskId(4)), "a disk of node 1 has failed, others may, too");
        assert_eq!(substitutes.take(None), Some(DiskId(1)), "but it has space again");
        assert_eq!(substitutes.take(None), Some(DiskId(2)), "rather there than nowhere");
        assert_eq!(substitutes.take(None), None);
    }

    #[test]
    fn substitutes_spare_racks_that_have_as_many_shards_as_there_is_parity() {
        let mut substitutes = substitutes(&[3, 13, 21, 23], &[1, 2, 11, 12, 21, 22]);
        assert_eq!(substitutes.take(Some(at(21))), Some(DiskId(4)), "only the rack of the failed disk has room");
        assert_eq!(substitutes.take(Some(at(22))), Some(DiskId(3)), "a doubtful node is better than a full rack");
        assert_eq!(substitutes.take(Some(at(23))), Some(DiskId(1)), "a full rack is better than a missing shard");
    }
}
