//! [`Fleet`]: the nodes and disks of the cluster, as recorded in the metadata.

use std::collections::{BTreeMap, BTreeSet};

use meta::View;
use meta::record::DiskPool;
use placement::{DiskId, DiskSpec, NodeId, RackId};

use crate::disks::state::{DiskState, ObservedState};
use crate::disks::{Entry, Roster, roster_name};
use crate::documents;
use crate::error::Result;
use crate::membership::nodes::{NODES, Nodes};
use crate::pools::is_of_kind;
use crate::topology::Labels;

/// The list of nodes, and the roster of each node.
pub(crate) struct Fleet {
    pub(crate) nodes: Nodes,
    pub(crate) rosters: BTreeMap<NodeId, Roster>,
}

impl Fleet {
    /// Reads the list of nodes and all rosters from `view`.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Meta`], [`crate::Error::Damaged`], [`crate::Error::UnknownFormat`].
    pub(crate) fn read(view: &dyn View) -> Result<Self> {
        let nodes: Nodes = documents::read(view, NODES)?;
        let roster = |node| Ok((node, documents::read(view, &roster_name(node))?));
        let rosters = nodes.ids().map(roster).collect::<Result<_>>()?;
        Ok(Self { nodes, rosters })
    }

    /// Returns all disks with their nodes, including lost disks.
    pub(crate) fn all_disks(&self) -> impl Iterator<Item = (NodeId, DiskId, &Entry)> {
        self.rosters.iter().flat_map(|(&node, roster)| roster.disks.iter().map(move |(id, entry)| (node, *id, entry)))
    }

    /// Returns the disks that are not lost, with their nodes.
    pub(crate) fn disks(&self) -> impl Iterator<Item = (NodeId, DiskId, &Entry)> {
        self.all_disks().filter(|(_, _, entry)| !entry.state.is_lost())
    }

    /// Returns the disks that are not lost and may hold shards, with their nodes.
    pub(crate) fn shard_disks(&self) -> impl Iterator<Item = (NodeId, DiskId, &Entry)> {
        self.disks().filter(|(node, _, _)| self.nodes.stores_shards(*node))
    }

    /// Returns the effective state of a disk of `node`, given that the nodes in `down` are unreachable.
    pub(crate) fn state(&self, node: NodeId, entry: &Entry, down: &BTreeSet<NodeId>) -> DiskState {
        let state = entry.state.wanted(self.nodes.desired_state(node, entry.state.desired()));
        let full = state.is_full();
        if down.contains(&node) { state.also_seen(ObservedState::Unreachable { full }) } else { state }
    }

    /// Returns the kinds of the disks and the racks and roles of the nodes.
    pub(crate) fn labels(&self) -> Labels {
        let disk_kinds = self.all_disks().filter_map(|(_, id, entry)| Some((id, entry.kind.clone()?))).collect();
        let without_shards = self.nodes.ids().filter(|node| !self.nodes.stores_shards(*node)).collect();
        let is_stand_in = |(node, _, entry): &(NodeId, DiskId, &Entry)| {
            !self.nodes.stores_shards(*node) && !self.state(*node, entry, &BTreeSet::new()).is_draining()
        };
        Labels {
            disk_kinds,
            racks: self.nodes.racks(),
            without_shards,
            stand_ins: self.disks().filter(is_stand_in).map(|(_, id, _)| id).collect(),
            without_metadata: self.nodes.storage_ids().collect(),
        }
    }

    /// Returns the disks as the planner's input for a pool with `settings`.
    ///
    /// Unavailable disks keep their slots until they are declared lost. Disks of another kind are passed as draining,
    /// because the planner treats a disk that is not listed as lost.
    pub(crate) fn specs_for(&self, settings: &DiskPool, down: &BTreeSet<NodeId>) -> Vec<DiskSpec> {
        let racks = self.nodes.racks();
        let spec = |(node, id, entry): (NodeId, DiskId, &Entry)| {
            let rack = racks.get(&node).copied().unwrap_or(RackId(0));
            let state = if is_of_kind(settings, entry.kind.as_deref()) {
                self.state(node, entry, down).planned()
            } else {
                placement::DiskState::Draining
            };
            DiskSpec { id, node, rack, weight: entry.weight, state }
        };
        self.shard_disks().map(spec).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::nodes::NodeRecord;

    #[test]
    fn disks_of_a_node_that_leaves_are_drained() {
        let record = |leaving| NodeRecord { leaving, ..NodeRecord::default() };
        let nodes = Nodes { members: BTreeMap::from([(1, record(false)), (2, record(true))]), removed: Vec::new() };
        let rosters =
            [1, 2].map(|node| (NodeId(node), Roster { disks: [(DiskId(node.into()), Entry::default())].into() }));
        let fleet = Fleet { nodes, rosters: rosters.into() };
        let shown = |down: &[u64]| {
            let down = down.iter().copied().map(NodeId).collect();
            fleet.disks().map(|(node, _, entry)| fleet.state(node, entry, &down).shown(1)).collect::<Vec<_>>()
        };
        assert_eq!(shown(&[]), ["in", "draining"]);
        assert_eq!(shown(&[1, 2]), ["suspect", "draining"]);
    }
}
