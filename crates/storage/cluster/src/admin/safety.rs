//! Checks whether a node can be stopped now without affecting clients.

use std::collections::BTreeSet;

use meta::Consensus;
use placement::{DiskId, NodeId, Slot};
use serde::Serialize;

use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::health::status::Evidence;
use crate::membership::fleet::Fleet;

/// Whether a node can be stopped safely.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Safety {
    /// The node.
    pub node: u64,
    /// Whether stopping the node would leave clients unaffected.
    pub safe: bool,
    /// Why it would not be safe to stop the node.
    pub reasons: Vec<String>,
    /// Whether handoff shards that only a shard audit can find may be among the reasons.
    #[serde(skip)]
    pub needs_audit: bool,
}

impl Safety {
    /// Records that stopping the node is unsafe, and adds `reason`.
    pub fn object(&mut self, reason: String) {
        self.safe = false;
        self.reasons.push(reason);
    }
}

impl Cluster {
    /// Checks whether `node` can be stopped, based on this node's view.
    ///
    /// A stop is safe if reads, writes and metadata commits work without the node, and no move or rebuild uses its
    /// disks, and if it could start again (I34). The check uses the current places of all shards, and counts only the
    /// nodes that respond to it. It reads all manifests if the handoff index is incomplete.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchNode`], [`Error::Meta`].
    pub async fn judge_stop(&self, node: u64) -> Result<Safety> {
        let fleet = Fleet::read(self.consensus.read().await?.view.as_ref())?;
        if !fleet.nodes.members.contains_key(&node) {
            return Err(Error::NoSuchNode { node });
        }
        self.refresh_topology()?;
        let evidence = Evidence::gather(self).await?.without_node(NodeId(node));
        let mut safety = Safety { node, safe: true, reasons: Vec::new(), needs_audit: false };
        let topology = self.topology();
        let cluster_disks = topology.disks().iter().filter(|(_, cluster_disk)| cluster_disk.node.0 == node);
        let disks: BTreeSet<DiskId> = cluster_disks.map(|(id, _)| *id).collect();
        if let Some(shortfall) = evidence.shortfall() {
            safety.object(format!("without this node, {shortfall}"));
            safety.reasons.extend(evidence.unknowns());
            safety.needs_audit = evidence.has_unindexed_handoffs();
        }
        let responds = |disk| topology.disks().get(&disk).is_some_and(|it| it.is_responsive());
        let lacks_disk = fleet.all_disks().any(|(of, id, it)| of.0 == node && !it.state.is_removed() && !responds(id));
        if let Some(NodeId(other)) = evidence.other_missing_voter(NodeId(node)).filter(|_| lacks_disk) {
            safety.object(format!(
                "this voter lacks a disk, so it would not start until node {other} responds: replace or delete the disk"
            ));
        }
        let is_filled = |slot: &Slot| slot.settled().is_some() && slot.read_sources().any(|disk| disks.contains(&disk));
        let filled = topology.slots().filter(is_filled).count();
        if 0 < filled {
            safety.object("data is being moved or rebuilt on this node's disks".to_owned());
        }
        if 0 < filled && evidence.has_unreadable() {
            let remedy = "restore or delete the objects that `stonecrop admin heal lost` lists";
            safety.reasons.push(format!("a rebuild cannot finish while objects are unreadable: {remedy}"));
        }
        Ok(safety)
    }
}
