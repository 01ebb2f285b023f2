//! [`Holdings`]: the oracle. It knows the shards and the mirrors on each disk from the disks themselves, and uses
//! neither the placement table nor the repair and handoff indexes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use meta::query;
use meta::record::WriteId;
use placement::NodeId;

use super::faults::Failure;
use crate::simulation::door::Node;
use crate::simulation::machine::Machine;
use crate::simulation::references::ALL;

/// A stripe, by its layout and its number.
type StripeName = (WriteId, u32);

/// The contents of one open disk.
struct DiskContents {
    path: PathBuf,
    has_mirror: bool,
    shards: Vec<(StripeName, u8)>,
}

/// A machine that the others can reach.
struct Holder {
    machine: Arc<Machine>,
    node: NodeId,
    disks: Vec<DiskContents>,
}

/// The true places of the shards and of the metadata.
pub(super) struct Holdings {
    holders: Vec<Holder>,
    voters: BTreeSet<NodeId>,
    /// The number of shards that each live stripe needs.
    needed: BTreeMap<StripeName, u8>,
}

impl Holdings {
    /// Lists the disks of the `reachable` machines. Returns `None` if one of them does not respond.
    pub(super) async fn read(asked: Arc<Machine>, reachable: Vec<Arc<Machine>>) -> Option<Self> {
        let (voters, needed) = asked.door.visit(read_metadata).await.ok()??;
        let mut holders = Vec::new();
        for machine in reachable {
            let (node, disks) = machine.door.visit(read_disks).await.ok()?;
            holders.push(Holder { machine, node, disks });
        }
        Some(Self { holders, voters, needed })
    }

    /// Returns the ids of the nodes, in the order of [`Holdings::nodes`].
    pub(super) fn node_ids(&self) -> impl Iterator<Item = NodeId> {
        self.holders.iter().map(|holder| holder.node)
    }

    /// Returns the loss of each reachable machine.
    pub(super) fn nodes(&self) -> Vec<Failure> {
        self.holders.iter().map(|holder| Failure { machine: holder.machine.clone(), disk: None }).collect()
    }

    /// Returns the loss of each open disk.
    pub(super) fn disks(&self) -> Vec<Failure> {
        let disks = self.holders.iter().flat_map(|holder| holder.disks.iter().map(move |disk| (holder, disk)));
        disks.map(|(holder, disk)| Failure { machine: holder.machine.clone(), disk: Some(disk.path.clone()) }).collect()
    }

    /// Returns the smallest number of spare shards or spare voters after `failures`. It is negative if an object or the
    /// metadata is lost.
    pub(super) fn margin(&self, failures: &[Failure]) -> i64 {
        let (mut voters, mut shards) = (0, BTreeMap::<StripeName, BTreeSet<u8>>::new());
        for holder in &self.holders {
            let own = Vec::from_iter(failures.iter().filter(|failure| failure.machine.name == holder.machine.name));
            let survives =
                |disk: &&DiskContents| own.iter().all(|it| it.disk.as_ref().is_some_and(|it| *it != disk.path));
            let disks = Vec::from_iter(holder.disks.iter().filter(survives));
            if !holder.machine.stores_metadata() || disks.iter().any(|disk| disk.has_mirror) {
                voters += usize::from(self.voters.contains(&holder.node));
                for (stripe, index) in disks.iter().flat_map(|disk| &disk.shards) {
                    shards.entry(*stripe).or_default().insert(*index);
                }
            }
        }
        let spare = |present: usize, needed: usize| present as i64 - needed as i64;
        let of_stripes = self
            .needed
            .iter()
            .map(|(stripe, needed)| spare(shards.get(stripe).map_or(0, BTreeSet::len), usize::from(*needed)));
        // A quorum without a spare voter is usual, and must not hide the margin of the stripes.
        let of_voters = Some(spare(voters, self.voters.len() / 2 + 1)).filter(|spare| *spare < 0);
        of_stripes.chain(of_voters).min().unwrap_or(0)
    }
}

async fn read_metadata(node: Node) -> Option<(BTreeSet<NodeId>, BTreeMap<StripeName, u8>)> {
    let view = node.cluster.consensus().read().await.ok()?.view;
    let segments = query::segments(view.as_ref(), None, ALL).ok()?;
    let stripes = segments.iter().flat_map(|it| (0..it.stripe_count()).map(|number| ((it.write_id, number), it.data)));
    let needed = stripes.collect();
    let nodes = node.cluster.overview().await.ok()?.nodes;
    Some((nodes.iter().filter(|node| node.votes).map(|node| NodeId(node.id)).collect(), needed))
}

async fn read_disks(node: Node) -> (NodeId, Vec<DiskContents>) {
    let (topology, mirrors, mut disks) = (node.cluster.topology(), node.cluster.health().mirrors, Vec::new());
    for disk in topology.local_disks() {
        let Ok(inventory) = disk.inventory(None, ALL).await else { continue };
        let intact = inventory.into_iter().filter(|shard| !shard.entry.damaged).map(|shard| shard.identity);
        disks.push(DiskContents {
            path: disk.path().to_path_buf(),
            has_mirror: mirrors.iter().any(|it| it.in_service && it.complete && it.directory.starts_with(disk.path())),
            shards: intact.map(|shard| ((WriteId(shard.write_id), shard.stripe), shard.index)).collect(),
        });
    }
    (node.cluster.node(), disks)
}
