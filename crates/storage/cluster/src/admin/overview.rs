//! A summary of the cluster's current state, for display.

use std::collections::{BTreeMap, BTreeSet};

use meta::Consensus;
use meta::query::IncompleteUploads;
use placement::{DiskId, Losses, NodeId, Slot};
use serde::Serialize;

use crate::cluster::Cluster;
use crate::disks::Entry;
use crate::disks::history::{DiskHistory, Histories};
use crate::disks::state::DiskState;
use crate::documents;
use crate::error::Result;
use crate::health::capacity::{Capacity, DiskSpace};
use crate::health::metadata::MetadataReport;
use crate::health::status::HealthStatus;
use crate::health::watcher::Watcher;
use crate::membership::fleet::Fleet;
use crate::membership::role::Role;
use crate::metadata_copies::Holders;
use crate::space::DiskUsage;
use crate::topology::Topology;

/// A summary of the cluster's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overview {
    /// The health status.
    pub health_status: HealthStatus,
    /// Used and available capacity.
    pub capacity: Capacity,
    /// The incomplete multipart uploads of all buckets.
    pub uploads: IncompleteUploads,
    /// The cluster ID, in hexadecimal.
    pub cluster: String,
    /// The erasure coding profile of the class STANDARD.
    pub profile: String,
    /// The largest further failure of disks or nodes that the cluster tolerates, as a phrase.
    pub survives: &'static str,
    /// The node that produced this overview.
    pub answered_by: u64,
    /// The Raft leader, if one is known.
    pub leader: Option<u64>,
    /// The nodes.
    pub nodes: Vec<NodeOverview>,
    /// The disks.
    pub disks: Vec<DiskOverview>,
    /// The number of placement groups of all pools.
    pub groups: usize,
    /// The number of slots whose shards are being copied to another disk.
    pub slots_moving: usize,
    /// The number of slots whose shards are being rebuilt.
    pub slots_rebuilding: usize,
    /// The number of slots that no disk holds.
    pub slots_vacant: usize,
    /// The lag of confirmed time behind the current time, which delays expiry. `None` while too few nodes report their
    /// clocks.
    pub unproven_seconds: Option<u64>,
}

/// One node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NodeOverview {
    /// The node ID.
    pub id: u64,
    /// The address at which other nodes reach this node.
    pub address: String,
    /// The name of the node's failure domain.
    pub rack: String,
    /// The role of the node.
    pub role: Role,
    /// Whether the node is a Raft voter rather than a learner.
    pub votes: bool,
    /// The node's state: `up`, `down` (as seen by the responding node) or `leaving`.
    pub state: &'static str,
    /// How far the node's clock is ahead of the majority's. `None` if the node does not respond, or shares its machine
    /// with another node.
    pub clock_offset_seconds: Option<i64>,
    /// The condition of the node's metadata. `None` if the node has not reported it.
    pub metadata: Option<MetadataReport>,
    /// Whether this is a storage node with a recent copy of the metadata.
    pub has_copy: bool,
}

/// One disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct DiskOverview {
    /// The disk ID, in hexadecimal.
    pub id: String,
    /// Its node.
    pub node: u64,
    /// The disk's storage directory on its node.
    pub path: String,
    /// The disk's state: `in`, `suspect`, `absent`, `offline`, `draining`, `empty` (drained), `out` (declared lost) or
    /// `removed`.
    pub state: &'static str,
    /// The disk's kind, such as `ssd` or `hdd`, if it has one.
    pub kind: Option<String>,
    /// Whether the disk is too full to accept new shards.
    pub full: bool,
    /// The disk's relative share of the data: its size in GiB when it joined.
    pub weight: u64,
    /// The number of slots that the disk holds or is receiving, in all pools.
    pub slots: usize,
    /// Whether a drain was ordered, also if the disk is absent or offline.
    pub is_draining: bool,
    /// Whether the disk holds a complete mirror of its node's metadata. `None` if the node has not reported it.
    pub has_mirror: Option<bool>,
    /// The disk's used and free space. `None` if the disk does not respond.
    pub space: Option<DiskSpace>,
    /// The disk's live and reclaimable bytes. `None` if its node has not reported them.
    pub usage: Option<DiskUsage>,
    /// The disk's errors and events. `None` until its node has recorded them.
    pub history: Option<DiskHistory>,
}

impl Cluster {
    /// Returns an overview of the latest committed state. Without a quorum, it uses this node's last applied state.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta) when the metadata cannot be read.
    pub async fn overview(&self) -> Result<Overview> {
        let is_removed = self.is_removed().await?;
        let newest = if !is_removed && self.consensus.can_commit() { self.consensus.read().await.ok() } else { None };
        // Without a quorum, another node could not catch up with this one.
        let index = newest.as_ref().map_or(0, |reading| reading.index);
        let view = newest.map_or_else(|| self.engine().view(), |reading| reading.view);
        let mut fleet = Fleet::read(view.as_ref())?;
        if is_removed {
            fleet.nodes.remove_if_leaving(self.node());
            fleet.rosters.remove(&self.node());
        }
        let (capacities, disk_reports, usages) =
            tokio::join!(biased; self.capacities(), Watcher::refresh(self, index), self.disk_usages());
        let ((capacity, uploads), spaces) = (capacities.of_objects(self).await, capacities.spaces(self));
        let health_status = self.health_status();
        let topology = self.topology();
        let (leader, voters) = {
            let metrics = self.consensus.raft().metrics();
            let metrics = metrics.borrow();
            let voters: BTreeSet<u64> = metrics.membership_config.voter_ids().collect();
            (metrics.current_leader, voters)
        };
        let slots = || topology.slots();
        let mut held: BTreeMap<DiskId, usize> = BTreeMap::new();
        for disk in slots().flat_map(Slot::read_sources) {
            *held.entry(disk).or_insert(0) += 1;
        }
        let mut histories = BTreeMap::new();
        for node in fleet.nodes.ids() {
            histories.extend(documents::read::<Histories>(view.as_ref(), &Histories::name(node))?.0);
        }
        let disk = |(node, id, entry): (NodeId, DiskId, &Entry)| {
            let (state, slots) = (disk_state(&fleet, &topology, node, id, entry), held.get(&id).copied().unwrap_or(0));
            let report = disk_reports.get(&node);
            let is_mirror_needed =
                state.is_draining() && state.is_responsive() && !report.is_some_and(|report| report.has_released(id));
            DiskOverview {
                id: id.to_string(),
                node: node.0,
                path: entry.path.display().to_string(),
                state: state.shown(slots + usize::from(is_mirror_needed)),
                kind: entry.kind.clone(),
                full: state.is_full(),
                weight: entry.weight,
                slots,
                is_draining: state.is_draining(),
                has_mirror: report.and_then(|report| Some(report.disks()?.mirrors.contains(&id))),
                space: spaces.get(&id).copied(),
                usage: usages.get(&id).copied(),
                history: histories.remove(&id),
            }
        };
        let times = self.consensus.raft().times();
        let mut offsets = self.consensus.raft().timekeeper().offsets(times);
        offsets.insert(self.node().0, times.offset(self.env.clock.now()));
        let reports = self.mirrors().reports();
        let holders = Holders::read(self.consensus.newest().view.as_ref())?;
        let nodes = fleet.nodes.members.iter().map(|(&id, node)| NodeOverview {
            id,
            address: node.address.clone(),
            rack: node.rack.clone(),
            role: node.role,
            votes: voters.contains(&id),
            state: match (node.leaving, topology.is_down(NodeId(id))) {
                (true, _) => "leaving",
                (false, true) => "down",
                (false, false) => "up",
            },
            clock_offset_seconds: offsets.get(&id).map(|millis| millis / 1000),
            metadata: reports.get(&NodeId(id)).copied(),
            has_copy: holders.has_copy(NodeId(id)),
        });
        Ok(Overview {
            cluster: format!("{:032x}", self.cluster_id),
            profile: topology.standard_table().profile().to_string(),
            survives: survival(health_status.tolerance.reads),
            health_status: if is_removed { health_status.with_node_removed() } else { health_status },
            capacity,
            uploads,
            answered_by: self.node().0,
            leader,
            nodes: nodes.collect(),
            disks: fleet.all_disks().map(disk).collect(),
            groups: topology.tables().map(|table| table.groups().len()).sum(),
            slots_moving: slots().filter(|slot| matches!(slot, Slot::Moving { .. })).count(),
            slots_rebuilding: slots().filter(|slot| matches!(slot, Slot::Rebuilding(_))).count(),
            slots_vacant: slots().filter(|slot| matches!(slot, Slot::Vacant)).count(),
            unproven_seconds: (times.confirmed.0 != 0).then(|| times.date.0.saturating_sub(times.confirmed.0) / 1000),
        })
    }
}

/// Returns the state of a disk, combining the state recorded in the metadata with this node's own observations.
pub(crate) fn disk_state(fleet: &Fleet, topology: &Topology, node: NodeId, id: DiskId, entry: &Entry) -> DiskState {
    let state = fleet.state(node, entry, &BTreeSet::new());
    topology.disks().get(&id).map_or(state, |cluster_disk| state.also_seen(cluster_disk.state().observed()))
}

/// Describes the largest failure after which all data is still readable.
fn survival(losses: Option<Losses>) -> &'static str {
    match losses {
        None => "nothing: data cannot be read now",
        Some(Losses { disks: 0, .. }) => "nothing: the next loss of a disk loses data",
        Some(Losses { nodes: 0, .. }) => "any disk, not any node",
        Some(Losses { racks: 0, .. }) => "any node or disk",
        Some(_) => "any rack, node or disk",
    }
}
