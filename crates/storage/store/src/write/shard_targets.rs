//! [`ShardTargets`]: the disks that receive a new stripe, and the handoff disks that replace them on failure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::Topology;
use placement::{DiskId, Epoch, Group, GroupId, NodeId, StripeId};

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

/// The writable disks outside the group (handoff candidates), and the number of the stripe's shards on each node.
struct Substitutes {
    candidates: Vec<(DiskId, NodeId)>,
    given: BTreeMap<NodeId, usize>,
    /// The limit of shards per node, which is the parity count. The failure of a node with more shards makes the stripe
    /// unreadable.
    given_max: usize,
    /// Nodes with a failed or slow disk. Their disks are tried last for handoff.
    doubtful: BTreeSet<NodeId>,
}

impl ShardTargets {
    /// Returns the target disks of `stripe` in the placement group `id`, or `None` if there is no such group.
    pub(crate) fn new(topology: Arc<Topology>, id: GroupId, stripe: StripeId) -> Option<Self> {
        let group = topology.table().group(id)?;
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

    /// Returns the disk of each slot, writable or not.
    pub(crate) fn holders(&self) -> Vec<Option<DiskId>> {
        let row = self.topology.table().group(self.group);
        row.into_iter().flat_map(|row| &row.slots).map(|slot| slot.write_target()).collect()
    }

    /// Takes a handoff disk to replace `failed`. The disk is not offered again unless it is given back. Prefers nodes
    /// with fewer shards of the stripe than the parity count, and then nodes without a failed disk.
    pub(crate) fn take_substitute(&mut self, failed: Option<DiskId>) -> Option<DiskId> {
        let Self { topology, group, targets, stripe, .. } = self;
        let substitutes = self.substitutes.get_or_insert_with(|| Substitutes::new(topology, *group, targets, *stripe));
        substitutes.take(failed.and_then(|disk| node_of(&self.topology, disk)))
    }

    /// Records that a disk stored its shard after it had been counted as failed.
    pub(crate) fn note_recovered(&mut self, disk: DiskId) {
        if let (Some(substitutes), Some(node)) = (&mut self.substitutes, node_of(&self.topology, disk)) {
            *substitutes.given.entry(node).or_insert(0) += 1;
        }
    }

    /// Makes a disk available for handoff again, because another disk has also stored the shard that was sent to it.
    pub(crate) fn give_back(&mut self, disk: DiskId) {
        if let (Some(substitutes), Some(node)) = (&mut self.substitutes, node_of(&self.topology, disk)) {
            substitutes.given.entry(node).and_modify(|count| *count -= 1);
            substitutes.candidates.push((disk, node));
        }
    }
}

impl Substitutes {
    fn new(topology: &Topology, group: GroupId, targets: &[Option<DiskId>], stripe: StripeId) -> Self {
        let slots = topology.table().group(group).map_or(&[][..], |row: &Group| &row.slots);
        // The old disk of a slot that is being moved does not count as a member of the placement group for new stripes.
        let in_group: BTreeSet<DiskId> = slots.iter().filter_map(|slot| slot.write_target()).collect();
        let outside = topology.disks().iter().filter(|(disk, _)| !in_group.contains(disk));
        // A disk without a placement slot is no handoff candidate: it may be removed before the write is committed.
        let writable = outside.filter(|(disk, _)| topology.is_writable(**disk) && topology.has_slot(**disk));
        let mut candidates: Vec<(DiskId, NodeId)> =
            writable.map(|(disk, cluster_disk)| (*disk, cluster_disk.node)).collect();
        if !candidates.is_empty() {
            let turn = stripe.hash() % candidates.len() as u64;
            candidates.rotate_left(usize::try_from(turn).expect("the remainder is less than a usize length"));
            // Draining disks are the last handoff candidates, because their shards would have to move again.
            candidates.sort_by_key(|(disk, _)| {
                topology.disks().get(disk).is_some_and(|cluster_disk| cluster_disk.state().is_draining())
            });
        }
        let mut given = BTreeMap::new();
        for node in targets.iter().flatten().filter_map(|disk| node_of(topology, *disk)) {
            *given.entry(node).or_insert(0) += 1;
        }
        let given_max = usize::from(topology.table().profile().parity());
        Self { candidates, given, given_max, doubtful: BTreeSet::new() }
    }

    fn take(&mut self, failed: Option<NodeId>) -> Option<DiskId> {
        if let Some(node) = failed {
            self.doubtful.insert(node);
            if let Some(count) = self.given.get_mut(&node) {
                *count -= 1;
            }
        }
        let is_full = |node: &NodeId| self.given.get(node).is_some_and(|count| self.given_max <= *count);
        let ranked = self.candidates.iter().enumerate();
        let best = ranked.min_by_key(|(_, (_, node))| (is_full(node), self.doubtful.contains(node)));
        let (position, (disk, node)) = best.map(|(position, candidate)| (position, *candidate))?;
        self.candidates.remove(position);
        *self.given.entry(node).or_insert(0) += 1;
        Some(disk)
    }
}

fn node_of(topology: &Topology, disk: DiskId) -> Option<NodeId> {
    Some(topology.disks().get(&disk)?.node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn substitutes_spare_nodes_that_have_as_many_shards_as_there_is_parity() {
        let candidates = [(1, 1), (2, 1), (3, 2), (4, 3)];
        let candidates = candidates.map(|(disk, node)| (DiskId(disk), NodeId(node))).to_vec();
        let given = [(NodeId(1), 2), (NodeId(2), 1)].into();
        let mut substitutes = Substitutes { candidates, given, given_max: 2, doubtful: BTreeSet::new() };
        assert_eq!(substitutes.take(None), Some(DiskId(3)), "node 1 has enough");
        assert_eq!(substitutes.take(Some(NodeId(1))), Some(DiskId(4)), "a disk of node 1 has failed, others may, too");
        assert_eq!(substitutes.take(None), Some(DiskId(1)), "but it has space again");
        assert_eq!(substitutes.take(None), Some(DiskId(2)), "rather there than nowhere");
        assert_eq!(substitutes.take(None), None);
    }
}
