//! [`Holders`]: the document that lists the storage nodes with a copy of the metadata. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use meta::{View, level};
use placement::NodeId;
use serde::{Deserialize, Serialize};

use crate::documents::{self, Document};
use crate::error::Result;
use crate::membership::nodes::{Nodes, decode, encode};

/// Name of the document with the [`Holders`].
pub(crate) const HOLDERS: &str = "cluster/metadata-copies";

/// The number of holders, and the number of them that must have a change. One can thus be lost with the metadata nodes.
const HOLDER_COUNT: usize = 3;
const QUORUM: usize = 2;

/// The field order is part of the format (`docs/formats/cluster-documents.md`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Holders {
    /// The log index of each holder's copy. It is 0 before the first copy, and `None` while the holder is too slow.
    indexes: BTreeMap<u64, Option<u64>>,
    /// The log index for which something waits.
    requested: u64,
    /// The last failure of a holder, as a phrase.
    obstacle: Option<String>,
}

impl Document for Holders {
    const WHAT: &'static str = "list of the copies of the metadata";

    fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        decode(bytes, Self::WHAT)
    }
}

impl Holders {
    /// Reads the holders in `view`. Below their level, the state of a storage node lacks the document.
    pub(crate) fn read(view: &dyn View) -> Result<Self> {
        if view.level() < level::METADATA_COPIES { Ok(Self::default()) } else { documents::read(view, HOLDERS) }
    }

    pub(super) fn nodes(&self) -> Vec<NodeId> {
        self.indexes.keys().copied().map(NodeId).collect()
    }

    pub(super) fn lists(&self, node: NodeId) -> bool {
        self.indexes.contains_key(&node.0)
    }

    /// Returns whether `node` has a complete and recent copy.
    pub(crate) fn has_copy(&self, node: NodeId) -> bool {
        matches!(self.indexes.get(&node.0), Some(Some(1..)))
    }

    /// Returns whether `node` has yet to make a first or a requested copy.
    pub(super) fn awaits(&self, node: NodeId) -> bool {
        self.indexes.get(&node.0).copied().flatten().is_none_or(|index| index < self.requested.max(1))
    }

    /// Returns the log index that [`QUORUM`] holders have, or all if there are fewer. Without any, nothing waits.
    pub(super) fn copied_index(&self) -> u64 {
        let mut indexes = Vec::from_iter(self.indexes.values().flatten().copied());
        indexes.sort_unstable_by(|one, other| other.cmp(one));
        indexes.into_iter().take(QUORUM).min().unwrap_or(u64::MAX)
    }

    pub(super) fn has_request(&self) -> bool {
        self.copied_index() < self.requested
    }

    /// Asks for copies that include `index`, unless the holders are already making some.
    pub(super) fn request(&mut self, index: u64) {
        if !self.has_request() && self.copied_index() < index {
            self.requested = index;
        }
    }

    /// Returns whether `node` should be a holder. A holder gives way only to others that have a copy.
    pub(super) fn needs(&self, nodes: &Nodes, node: NodeId) -> bool {
        let rack = |node: NodeId| nodes.get(node).filter(|record| !record.leaving).map(|record| record.rack.as_str());
        let others = self.nodes().into_iter().filter(|it| *it != node && (self.has_copy(*it) || !self.lists(node)));
        let others = Vec::from_iter(others.filter_map(rack));
        let racks = BTreeSet::from_iter(&others);
        rack(node)
            .is_some_and(|own| others.len() < HOLDER_COUNT || (racks.len() < HOLDER_COUNT && !racks.contains(&own)))
    }

    /// Lists `node`, which is about to update its copy at `index`. Removes a needless node, and returns `false`.
    pub(super) fn enter(&mut self, nodes: &Nodes, node: NodeId, index: u64) -> bool {
        let index = self.indexes.get(&node.0).map_or(Some(0), |listed| Some(index).min(*listed));
        self.set(nodes, node, index)
    }

    /// Records that `node` has fetched a copy at `index`, and returns as [`Holders::enter`]. The copy counts only if
    /// deletions have waited for the node during the whole fetch.
    pub(super) fn finish(&mut self, nodes: &Nodes, node: NodeId, index: u64) -> bool {
        let was_awaited = self.indexes.get(&node.0).is_some_and(Option::is_some);
        self.set(nodes, node, Some(if was_awaited { index } else { 0 }))
    }

    fn set(&mut self, nodes: &Nodes, node: NodeId, index: Option<u64>) -> bool {
        let is_needed = self.needs(nodes, node);
        if is_needed {
            self.indexes.insert(node.0, index);
        } else {
            self.indexes.remove(&node.0);
        }
        self.obstacle = self.obstacle.take().filter(|_| self.shortage(nodes).is_some());
        is_needed
    }

    /// Ends the wait for the holder `node`, which keeps its place.
    pub(super) fn pass_over(&mut self, node: NodeId) {
        if let Some(index @ Some(_)) = self.indexes.get_mut(&node.0) {
            (*index, self.obstacle) = (None, Some(format!("node {} is still fetching its copy", node.0)));
        }
    }

    /// Removes `node`. `obstacle` is the reason, if it has failed.
    pub(super) fn remove(&mut self, node: NodeId, obstacle: Option<String>) {
        if self.indexes.remove(&node.0).is_some() {
            self.obstacle = obstacle.or(self.obstacle.take());
        }
    }

    /// Returns the number of recent copies and its target, if it is lower.
    fn shortage(&self, nodes: &Nodes) -> Option<(usize, usize)> {
        let staying = Vec::from_iter(nodes.storage_ids().filter(|id| nodes.get(*id).is_some_and(|it| !it.leaving)));
        let (count, target) =
            (staying.iter().filter(|id| self.has_copy(**id)).count(), staying.len().min(HOLDER_COUNT));
        (count < target).then_some((count, target))
    }

    pub(super) fn warning(&self, nodes: &Nodes) -> Option<String> {
        let ((count, target), obstacle) = self.shortage(nodes).zip(self.obstacle.as_ref())?;
        Some(format!("the storage nodes have {count} of {target} recent copies of the metadata ({obstacle})"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::nodes::NodeRecord;
    use crate::membership::role::Role;

    /// Returns storage nodes from ID 1 on, one for each letter of `racks`.
    fn nodes(racks: &str) -> Nodes {
        let record = |rack: char| NodeRecord { rack: rack.into(), role: Role::Storage, ..NodeRecord::default() };
        Nodes { members: (1..).zip(racks.chars().map(record)).collect(), removed: Vec::new() }
    }

    fn listing(indexes: &[Option<u64>]) -> Holders {
        Holders { indexes: (1..).zip(indexes.iter().copied()).collect(), ..Holders::default() }
    }

    #[test]
    fn two_holders_must_have_a_change() {
        assert_eq!(listing(&[]).copied_index(), u64::MAX);
        assert_eq!(listing(&[Some(0)]).copied_index(), 0);
        assert_eq!(listing(&[Some(9), Some(0)]).copied_index(), 0);
        assert_eq!(listing(&[Some(5), Some(9), Some(7)]).copied_index(), 7);
        assert_eq!(listing(&[None, Some(9), None]).copied_index(), 9);
    }

    #[test]
    fn any_order_of_steps_ends_with_three_holders_in_the_most_racks() {
        for (racks, rack_count) in [("aaaaaa", 1), ("aaabbb", 2), ("aaabbc", 3), ("aaabcd", 3)] {
            for seed in 0..200_u64 {
                let (nodes, mut holders, mut most) = (nodes(racks), Holders::default(), 0);
                for step in 0..300_u64 {
                    let drawn = blake3::hash(&[seed.to_le_bytes(), step.to_le_bytes()].concat()).as_bytes()[0];
                    let node = NodeId(u64::from(drawn % 6) + 1);
                    if holders.lists(node) {
                        holders.finish(&nodes, node, step + 1);
                    } else {
                        holders.enter(&nodes, node, step);
                    }
                    let count = nodes.ids().filter(|id| holders.has_copy(*id)).count().min(HOLDER_COUNT);
                    assert!(most <= count, "a needed copy was given up: {racks}, seed {seed}");
                    most = count;
                }
                let held = BTreeSet::from_iter(holders.indexes.keys().map(|id| &nodes.members[id].rack));
                assert_eq!((holders.indexes.len(), held.len()), (HOLDER_COUNT, rack_count), "{racks}, seed {seed}");
            }
        }
    }

    #[test]
    fn a_slow_holder_delays_nothing_until_it_has_finished() {
        let (nodes, mut holders) = (nodes("aa"), listing(&[Some(9), Some(4)]));
        holders.pass_over(NodeId(2));
        assert!(holders.enter(&nodes, NodeId(2), 4));
        assert_eq!(holders.copied_index(), 9);
        assert!(holders.warning(&nodes).unwrap().contains("1 of 2"));
        holders.finish(&nodes, NodeId(2), 6);
        assert_eq!(holders.copied_index(), 0, "deletions have passed that copy");
        holders.finish(&nodes, NodeId(2), 8);
        assert_eq!((holders.copied_index(), holders.obstacle), (8, None));
    }

    #[test]
    fn golden_holders() {
        let holders = Holders { requested: 301, obstacle: Some("obstacle".to_owned()), ..listing(&[Some(300), None]) };
        assert_eq!(Holders::decode(&Document::encode(&holders)).unwrap(), holders);
        let mut samples = golden::Samples::new("document-metadata-copies");
        samples.add(level::METADATA_COPIES, HOLDERS, Document::encode(&holders));
        samples.check();
    }
}
