//! [`UnreadableObjects`]: objects that lack more shards than their parity, and whether they are lost.

use std::collections::BTreeMap;
use std::sync::Arc;

use meta::{Consensus, View};
use placement::{DiskId, NodeId};
use serde::Serialize;

use super::words::{NAMED_MAX, count};
use crate::cluster::Cluster;
use crate::disks::Entry;
use crate::disks::substitutes::with_substitutes;
use crate::error::Result;
use crate::membership::fleet::Fleet;
use crate::topology::Topology;

/// Objects that lack more shards than their parity.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct UnreadableObjects {
    /// The number of unreadable objects.
    pub count: usize,
    /// Whether there may be more unreadable objects than `count`.
    pub is_truncated: bool,
    /// Whether there may be fewer unreadable objects than `count`.
    pub is_overestimated: bool,
    /// The names of some of the unreadable objects.
    pub names: Vec<String>,
    /// Disks that were not searched for the missing shards.
    pub absent_disks: Vec<String>,
}

impl UnreadableObjects {
    /// Returns whether the unreadable objects are permanently lost, which requires that every disk was searched for
    /// their shards.
    pub fn are_lost(&self) -> bool {
        0 < self.count && self.absent_disks.is_empty()
    }

    /// Describes the unreadable objects for the health status.
    pub(super) fn phrase(&self) -> String {
        let bound = match (self.is_truncated, self.is_overestimated) {
            (false, false) => "",
            (true, false) => "at least ",
            (false, true) => "at most ",
            (true, true) => "an estimated ",
        };
        let objects = format!("{bound}{}", count(self.count, "object"));
        match self.absent_disks.len() {
            0 => format!("{objects} cannot be read or repaired; restore from a backup or a replica"),
            1..=NAMED_MAX => format!("{objects} cannot be read without {}", self.absent_disks.join(", ")),
            disks => format!("{objects} cannot be read without {disks} absent disks"),
        }
    }
}

impl Cluster {
    /// Returns a description of each disk that is unavailable in `topology` and has not been removed or replaced. Disks
    /// that were declared lost are included, because they can return with their shards.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub async fn absent_disks(&self, topology: &Topology) -> Result<BTreeMap<DiskId, String>> {
        self.absent_disks_in(self.consensus.read().await?.view, topology).await
    }

    /// See [`Cluster::absent_disks`]. The disk of a metadata node counts only while it has handoff shards.
    pub(crate) async fn absent_disks_in(
        &self,
        view: Arc<dyn View>,
        topology: &Topology,
    ) -> Result<BTreeMap<DiskId, String>> {
        let fleet = Fleet::read(view.as_ref())?;
        let is_absent = |(_, id, entry): &(NodeId, DiskId, &Entry)| {
            let is_responsive = topology.disks().get(id).is_some_and(|cluster_disk| cluster_disk.is_responsive());
            !is_responsive && !entry.state.is_removed()
        };
        let mut absent = Vec::from_iter(fleet.all_disks().filter(is_absent));
        let stand_ins = absent.iter().filter(|(node, ..)| !fleet.nodes.stores_shards(*node)).map(|(_, id, _)| *id);
        let stand_ins = with_substitutes(&self.env, view, Vec::from_iter(stand_ins)).await?;
        absent.retain(|(node, id, _)| fleet.nodes.stores_shards(*node) || stand_ins.contains(id));
        let describe = |(node, id, entry): (NodeId, DiskId, &Entry)| {
            (id, format!("disk {} of node {}", entry.path.display(), node.0))
        };
        Ok(absent.into_iter().map(describe).collect())
    }
}
