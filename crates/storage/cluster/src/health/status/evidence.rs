//! [`Evidence`]: the observations from which the health status is computed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use env::Bug;
use placement::{DiskId, FaultTolerance, LiveDisk, LiveVoter, NodeId, PoolId, RackId, Voters, Witnesses};

use crate::cluster::Cluster;
use crate::disks::cluster_disk::ClusterDisk;
use crate::health::availability::Availability;
use crate::health::disk_reports::{DiskReport, DiskReports, NodeReport};
use crate::health::status::HealthStatus;
use crate::health::status::metadata::MetadataEvidence;
use crate::health::stripes::{StripeCounter, StripeSummary};
use crate::topology::Topology;

/// This node's view of disks, nodes, voters and stripes at one time.
#[derive(Clone)]
pub(crate) struct Evidence {
    pub(super) topology: Arc<Topology>,
    /// The observations. Their reports include that of this node.
    pub(super) availability: Availability,
    pub(super) now: Duration,
    /// The Raft voters.
    pub(super) voters: BTreeSet<NodeId>,
    pub(super) metadata: MetadataEvidence,
    /// Whether there is a leader with a quorum.
    pub(super) can_commit: bool,
    /// Whether the erasure code of `STANDARD` has no parity, and follows the hardware.
    pub(super) awaits_parity: bool,
    /// The number of metadata mirrors that is assumed for a node that has not reported its own.
    pub(super) mirror_count: usize,
    pub(super) assumptions: Assumptions,
}

/// The ways in which a what-if check departs from the observations.
#[derive(Clone, Default)]
pub(super) struct Assumptions {
    /// Whether only what is known counts. A node that has not responded is then down, and stripes that have not been
    /// counted are unreadable.
    pub(super) is_strict: bool,
    /// Nodes that are assumed to be down.
    pub(super) without_nodes: BTreeSet<NodeId>,
    /// Disks that are assumed to be absent.
    pub(super) without_disks: BTreeSet<DiskId>,
    /// Whether every node is assumed to have `mirror_count` mirrors, whatever it reports.
    pub(super) has_all_mirrors: bool,
}

impl Evidence {
    /// Makes new observations for a what-if check. Polls all nodes, and reads all manifests if the handoff index is
    /// incomplete.
    pub(crate) async fn gather(cluster: &Cluster) -> meta::Result<Self> {
        let stripes = StripeCounter::of(cluster).count_thoroughly().await?;
        DiskReports::of(cluster).fetch_all(None).await;
        Ok(cluster.evidence().with_stripes(stripes))
    }

    /// Returns these observations for a check in which only what is known counts.
    pub(super) fn strict(mut self) -> Self {
        self.assumptions.is_strict = true;
        self
    }

    /// Returns these observations with `node` assumed to be down, for a what-if check.
    pub(crate) fn without_node(mut self, node: NodeId) -> Self {
        self.assumptions.without_nodes.insert(node);
        self.strict()
    }

    /// Returns these observations with `disks` assumed to be absent, for a what-if check.
    pub(crate) fn without_disks(mut self, disks: BTreeSet<DiskId>) -> Self {
        self.assumptions.without_disks = disks;
        self.strict()
    }

    /// Returns these observations with `mirror_count` metadata mirrors assumed on each node, for a what-if check.
    pub(crate) fn with_mirror_count(mut self, mirror_count: usize) -> Self {
        (self.mirror_count, self.assumptions.has_all_mirrors) = (mirror_count, true);
        self
    }

    /// Returns these observations with another summary of the stripes.
    pub(super) fn with_stripes(mut self, stripes: Arc<StripeSummary>) -> Self {
        self.availability.stripes = stripes;
        self
    }

    /// Returns whether some objects lack more shards than their parity.
    pub(crate) fn has_unreadable(&self) -> bool {
        self.availability.stripes.has_unreadable
    }

    /// Returns whether a shard audit is needed to return handoff shards, because the handoff index omits some.
    pub(crate) fn has_unindexed_handoffs(&self) -> bool {
        let summary = &self.availability.stripes;
        summary.lacks_handoff_index && summary.stripes.iter().any(|stripe| !stripe.handoffs.is_empty())
    }

    /// Returns whether `node` is not known to be down, but has not responded since the start of this node, since its
    /// own return, or to its last poll.
    pub(super) fn is_silent(&self, node: NodeId) -> bool {
        let Availability { reports, down, .. } = &self.availability;
        !reports.contains_key(&node) && !down.contains_key(&node) && !Bug::UnheardNodeCounted.is_injected()
    }

    pub(super) fn silent_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.availability.racks.keys().copied().filter(|node| self.is_silent(*node))
    }

    pub(super) fn is_down(&self, node: NodeId) -> bool {
        self.availability.down.contains_key(&node)
            || self.assumptions.without_nodes.contains(&node)
            || (self.assumptions.is_strict && self.is_silent(node))
    }

    /// Returns a voter that is down besides `node`, if `node` is a voter.
    pub(crate) fn other_missing_voter(&self, node: NodeId) -> Option<NodeId> {
        self.voters.iter().copied().find(|other| *other != node && self.voters.contains(&node) && self.is_down(*other))
    }

    fn rack(&self, node: NodeId) -> RackId {
        self.availability.racks.get(&node).copied().unwrap_or(RackId(0))
    }

    pub(super) fn node_count(&self) -> usize {
        self.availability.racks.len()
    }

    pub(super) fn rack_count(&self) -> usize {
        self.availability.racks.values().collect::<BTreeSet<_>>().len()
    }

    fn report(&self, node: NodeId) -> Option<&DiskReport> {
        self.availability.reports.get(&node)?.disks()
    }

    /// Returns whether every node reports that its volumes are declared redundant.
    pub(super) fn has_redundant_volumes(&self) -> bool {
        let mut nodes = self.availability.racks.keys().chain([&self.metadata.node]);
        nodes.all(|node| self.report(*node).is_some_and(|report| report.has_redundant_volumes))
    }

    fn sole_voter(&self) -> Option<NodeId> {
        self.voters.first().copied().filter(|_| self.voters.len() == 1)
    }

    /// Returns why this node or the sole voter refuses all changes, with the remedy.
    pub(super) fn read_only(&self) -> Option<&str> {
        let mut nodes = [self.metadata.node].into_iter().chain(self.sole_voter());
        nodes.find_map(|node| self.report(node)?.read_only.as_deref())
    }

    /// Returns the sole voter if it is another node, and can no longer write its metadata. Unlike other voters it does
    /// not exit, and it cannot commit the failure of its disks. Only its report shows that it no longer leads.
    pub(super) fn stopped_voter(&self) -> Option<NodeId> {
        let voter = self.sole_voter().filter(|node| *node != self.metadata.node && self.read_only().is_none())?;
        (self.metadata.reports.get(&voter)?.mirror_count == 0).then_some(voter)
    }

    /// Returns whether this node can read the metadata as far as Raft is concerned. A read-only node needs no leader.
    pub(super) fn has_leader(&self) -> bool {
        (self.can_commit && self.stopped_voter().is_none())
            || self.report(self.metadata.node).is_some_and(|report| report.read_only.is_some())
    }

    /// Returns the available disks.
    pub(super) fn live_disks(&self) -> BTreeMap<DiskId, LiveDisk> {
        self.live_disks_writing_to(|_| true)
    }

    /// Returns the available disks. Only those that the writers of `pool` use count as accepting shards.
    pub(super) fn live_disks_of(&self, pool: PoolId) -> BTreeMap<DiskId, LiveDisk> {
        let topology = &self.topology;
        // Writers skip a disk without a slot. Before the first placement, every disk is about to get slots.
        let is_placed = topology.disks().keys().any(|id| topology.has_slot(*id));
        let is_eligible = |disk| topology.accepts(pool, disk) && (topology.has_slot(disk) || !is_placed);
        self.live_disks_writing_to(|disk| topology.has_slot_in(pool, disk) || is_eligible(disk))
    }

    /// Returns the available disks, of which only those that pass `is_target` count as accepting shards.
    pub(super) fn live_disks_writing_to(&self, is_target: impl Fn(DiskId) -> bool) -> BTreeMap<DiskId, LiveDisk> {
        let is_responsive = |(id, cluster_disk): &(&DiskId, &ClusterDisk)| {
            let is_gone = self.is_down(cluster_disk.node) || self.assumptions.without_disks.contains(id);
            cluster_disk.is_responsive() && !is_gone
        };
        self.disks_among(self.topology.disks().iter().filter(is_responsive), is_target)
    }

    /// Describes `disks` as available, except those of a node that has no mirror among them. A disk whose drive and
    /// file system are unknown is assumed to have its own.
    fn disks_among<'a>(
        &self,
        disks: impl Iterator<Item = (&'a DiskId, &'a ClusterDisk)>,
        is_target: impl Fn(DiskId) -> bool,
    ) -> BTreeMap<DiskId, LiveDisk> {
        let Availability { drives, file_systems, .. } = &self.availability;
        let mut devices: BTreeMap<(NodeId, Result<u64, DiskId>), u64> = BTreeMap::new();
        let mut nodes: BTreeMap<NodeId, BTreeMap<DiskId, LiveDisk>> = BTreeMap::new();
        for (&id, cluster_disk) in disks {
            let drive = drives.get(&id).or(file_systems.get(&id)).copied().ok_or(id);
            let (node, next) = (cluster_disk.node, devices.len() as u64);
            let device = *devices.entry((node, drive)).or_insert(next);
            let takes_shards = cluster_disk.state().takes_shards() && self.topology.stores_shards(id) && is_target(id);
            let disk = LiveDisk { node, rack: self.rack(node), device, node_mirrors: 0, takes_shards };
            nodes.entry(node).or_default().insert(id, disk);
        }
        let with_mirrors = nodes.into_iter().flat_map(|(node, disks)| {
            let node_mirrors = self.mirror_devices(node, &disks);
            disks.into_iter().map(move |(id, disk)| (id, LiveDisk { node_mirrors, ..disk }))
        });
        with_mirrors.filter(|(_, disk)| 0 < disk.node_mirrors).collect()
    }

    /// Returns how many devices must fail for `node` to lose its metadata, given its available `disks`.
    fn mirror_devices(&self, node: NodeId, disks: &BTreeMap<DiskId, LiveDisk>) -> usize {
        let devices = || disks.values().map(|disk| disk.device);
        let device_count = devices().collect::<BTreeSet<u64>>().len();
        match self.availability.reports.get(&node).filter(|_| !self.assumptions.has_all_mirrors) {
            // A storage node runs for as long as it has a disk.
            _ if Bug::MirrorsIgnored.is_injected() || self.topology.storage_nodes().contains(&node) => device_count,
            None => self.mirror_count.min(device_count),
            Some(NodeReport::Unsupported) => {
                let reported = self.metadata.reports.get(&node).map(|report| usize::from(report.mirror_count));
                fewest_with(devices().collect(), reported.unwrap_or(self.mirror_count).max(1))
            }
            Some(NodeReport::Disks(report)) => {
                let held: BTreeSet<u64> = report.mirrors.iter().filter_map(|id| Some(disks.get(id)?.device)).collect();
                // A node that responds has its metadata somewhere, even if the topology does not show that disk yet.
                let is_assumed_lost = !report.mirrors.is_disjoint(&self.assumptions.without_disks);
                held.len().max(usize::from(!is_assumed_lost))
            }
        }
    }

    /// Returns the available voters. No voter counts as available without a leader.
    pub(super) fn live_voters(&self) -> Voters {
        if self.has_leader() { self.running_voters() } else { Voters { count: self.voters.len(), ..Voters::default() } }
    }

    /// Returns the voters that are up and not stalled, whether or not they have a leader.
    ///
    /// A stalled voter may still acknowledge entries. If this node's own reads succeed, a quorum evidently does, and as
    /// many stalled voters count as that quorum needs. A what-if check has no such evidence.
    pub(super) fn running_voters(&self) -> Voters {
        let running = self.voters.iter().filter(|node| !self.is_down(**node));
        let (stalled, serving): (Vec<_>, Vec<_>) = running.partition(|node| self.metadata.is_stalled(**node));
        let has_no_proof = self.assumptions.is_strict || self.metadata.is_stalled_here();
        let quorum = if has_no_proof { 0 } else { self.voters.len() / 2 + 1 };
        let needed = quorum.saturating_sub(serving.len());
        self.voters_among(serving.into_iter().chain(stalled.into_iter().take(needed)), &self.live_disks())
    }

    /// Describes the voters as available that are among `nodes` and have one of `disks`. The process of a voter without
    /// a working disk exits.
    pub(super) fn voters_among<'a>(
        &self,
        nodes: impl Iterator<Item = &'a NodeId>,
        disks: &BTreeMap<DiskId, LiveDisk>,
    ) -> Voters {
        let live = nodes.filter_map(|node| disks.values().find(|disk| disk.node == *node));
        let witnesses = self.sole_voter().and_then(|node| self.report(node)).filter(|it| !it.witnesses.is_empty());
        Voters {
            count: self.voters.len(),
            live: live.map(|disk| LiveVoter { rack: disk.rack, mirrors: disk.node_mirrors }).collect(),
            witnesses: witnesses.map(|report| Witnesses {
                count: report.witnesses.len(),
                devices: report.witnesses.iter().filter_map(|id| Some(disks.get(id)?.device)).collect(),
                half_serves_reads: self.node_count() < 2 || report.read_only.is_some(),
            }),
        }
    }

    /// Returns whether a quorum of voters is available to read and change metadata.
    pub(super) fn has_majority(&self) -> bool {
        let voters = self.live_voters();
        voters.count / 2 < voters.live.len()
    }

    /// Returns whether the cluster has fewer disks in total than the write quorum of the class STANDARD.
    pub(super) fn is_incomplete(&self) -> bool {
        self.topology.shard_disks().count() < self.topology.standard_table().profile().write_quorum()
    }
}

/// Returns the smallest number of devices that could hold `wanted` directories, or all directories if there are fewer.
/// `devices` has the device of each directory.
fn fewest_with(mut devices: Vec<u64>, wanted: usize) -> usize {
    devices.sort_unstable();
    let mut sizes: Vec<usize> = devices.chunk_by(u64::eq).map(<[u64]>::len).collect();
    sizes.sort_unstable_by(|one, other| other.cmp(one));
    let mut held = 0;
    let is_needed = |size: &&usize| {
        let needed = held < wanted;
        held += **size;
        needed
    };
    sizes.iter().take_while(is_needed).count()
}

impl Cluster {
    /// Returns this node's current observations. Performs no I/O.
    pub(crate) fn evidence(&self) -> Evidence {
        let (topology, now) = (self.topology(), self.env.clock.monotonic());
        self.availability_tracker.see_disks(now, &topology);
        let metrics = self.consensus.raft().metrics();
        let voters = metrics.borrow().membership_config.voter_ids().map(NodeId).collect();
        let (mirrors, mut availability) = (self.mirrors(), self.availability_tracker.current());
        availability.reports.insert(self.node(), NodeReport::Disks(Arc::new(DiskReports::of(self).own())));
        Evidence {
            awaits_parity: topology.standard_table().profile().parity() == 0 && self.code_choice().follows(),
            topology,
            availability,
            now,
            voters,
            metadata: MetadataEvidence {
                node: self.node(),
                reports: mirrors.reports(),
                stops_writes: !mirrors.full_voters().is_empty(),
            },
            can_commit: self.consensus.can_commit(),
            mirror_count: self.mirror_count,
            assumptions: Assumptions::default(),
        }
    }

    /// Returns the further failures that `pool` tolerates, or `None` if it has no placement table. Performs no I/O.
    pub fn pool_tolerance(&self, pool: PoolId) -> Option<FaultTolerance> {
        let evidence = self.evidence();
        Some(evidence.assess(evidence.topology.table_of(pool)?).tolerance)
    }

    /// Returns the cluster's health status as this node sees it. Performs no I/O.
    pub fn health_status(&self) -> HealthStatus {
        let status = HealthStatus::of(&self.evidence());
        if self.paused_work().repair { status.with_repair_paused() } else { status }
    }

    /// Returns the health status that the cluster would have if `node` were down, from new observations.
    ///
    /// # Errors
    ///
    /// The metadata cannot be read.
    pub async fn health_status_without(&self, node: NodeId) -> meta::Result<HealthStatus> {
        Ok(HealthStatus::of(&Evidence::gather(self).await?.without_node(node)))
    }
}
