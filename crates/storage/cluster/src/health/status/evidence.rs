//! [`Evidence`]: the observations from which the health status is computed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use env::Bug;
use meta::record::{PoolState, StorageClass};
use placement::{DiskId, FaultTolerance, LiveDisk, LiveVoter, NodeId, PoolId, RackId, Slot, Table, Voters};

use super::tolerances::{PoolTolerance, Tolerances};
use super::words::{BEING_REBUILT, NAMED_MAX, NO_PARITY, count, since};
use crate::cluster::Cluster;
use crate::disks::cluster_disk::ClusterDisk;
use crate::health::availability::Availability;
use crate::health::status::HealthStatus;
use crate::health::status::metadata::MetadataEvidence;
use crate::topology::Topology;

/// This node's view of disks, nodes and voters at one time.
pub(crate) struct Evidence {
    pub(super) topology: Arc<Topology>,
    pub(super) availability: Availability,
    pub(super) now: Duration,
    /// The Raft voters.
    pub(super) voters: BTreeSet<NodeId>,
    pub(super) metadata: MetadataEvidence,
    /// Whether there is a leader with a quorum.
    pub(super) can_commit: bool,
    /// The number of metadata mirrors that is assumed for a node whose number is not in `availability`.
    pub(super) mirror_count: usize,
    /// Nodes that are assumed to be down, for a what-if check.
    pub(super) without_nodes: BTreeSet<NodeId>,
    /// Disks that are assumed to be absent, for a what-if check.
    pub(super) without_disks: BTreeSet<DiskId>,
}

impl Evidence {
    /// Returns these observations with `node` assumed to be down, for a what-if check.
    pub(crate) fn without_node(mut self, node: NodeId) -> Self {
        self.without_nodes.insert(node);
        self
    }

    /// Returns these observations with `disks` assumed to be absent, for a what-if check.
    pub(crate) fn without_disks(mut self, disks: BTreeSet<DiskId>) -> Self {
        self.without_disks = disks;
        self
    }

    /// Returns these observations with `mirror_count` metadata mirrors assumed on each node, for a what-if check.
    pub(crate) fn with_mirror_count(mut self, mirror_count: usize) -> Self {
        self.mirror_count = mirror_count;
        self.availability.mirrors.clear();
        self
    }

    /// Computes how many further failures each pool tolerates.
    pub(super) fn tolerances(&self) -> Tolerances {
        let (standard, classes) = (self.topology.standard_table(), self.topology.classes());
        let others = classes.disk_pools().filter(|(pool, _, _)| *pool != standard.pool());
        let others = others
            .filter(|(_, record, _)| record.state == PoolState::Open || !Bug::HealthByNewProfile.is_injected())
            .filter_map(|(pool, record, _)| {
                Some(self.assess(self.topology.table_of(pool)?, record.class, record.state))
            });
        Tolerances {
            standard: self.assess(standard, StorageClass::Standard, PoolState::Open),
            others: others.collect(),
        }
    }

    fn assess(&self, table: &Table, class: StorageClass, state: PoolState) -> PoolTolerance {
        let disks = self.live_disks_of(table.pool());
        let takers = disks.values().filter(|disk| disk.takes_shards).count();
        let tolerance = FaultTolerance::of(table, &disks, &self.live_voters());
        PoolTolerance { class, state, profile: table.profile(), tolerance, takers }
    }

    /// Computes how many further failures a new pool would tolerate, given its `planned` first table.
    pub(crate) fn tolerance_of(&self, planned: &Table) -> FaultTolerance {
        let holders = planned.disks();
        let disks = self.live_disks_writing_to(|disk| holders.binary_search(&disk).is_ok());
        FaultTolerance::of(planned, &disks, &self.live_voters())
    }

    /// Computes the failures that `table` would tolerate with all disks and nodes available, after any rebuilding.
    pub(crate) fn tolerance_when_whole(&self, table: &Table) -> FaultTolerance {
        let disks = self.disks_among(self.topology.disks().iter(), |_| true);
        FaultTolerance::when_settled(table, &disks, &self.voters_among(self.voters.iter(), &disks))
    }

    fn is_down(&self, node: NodeId) -> bool {
        self.availability.down.contains_key(&node) || self.without_nodes.contains(&node)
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

    /// Returns the available disks.
    fn live_disks(&self) -> BTreeMap<DiskId, LiveDisk> {
        self.live_disks_writing_to(|_| true)
    }

    /// Returns the available disks. Only those that the writers of `pool` use count as accepting shards.
    fn live_disks_of(&self, pool: PoolId) -> BTreeMap<DiskId, LiveDisk> {
        let topology = &self.topology;
        // Writers skip a disk without a slot. Before the first placement, every disk is about to get slots.
        let is_placed = topology.disks().keys().any(|id| topology.has_slot(*id));
        let is_eligible = |disk| topology.accepts(pool, disk) && (topology.has_slot(disk) || !is_placed);
        self.live_disks_writing_to(|disk| topology.has_slot_in(pool, disk) || is_eligible(disk))
    }

    /// Returns the available disks, of which only those that pass `is_target` count as accepting shards.
    fn live_disks_writing_to(&self, is_target: impl Fn(DiskId) -> bool) -> BTreeMap<DiskId, LiveDisk> {
        let is_responsive = |(id, cluster_disk): &(&DiskId, &ClusterDisk)| {
            cluster_disk.is_responsive() && !self.is_down(cluster_disk.node) && !self.without_disks.contains(id)
        };
        self.disks_among(self.topology.disks().iter().filter(is_responsive), is_target)
    }

    /// Describes `disks` as available. A disk whose file system is unknown is assumed to have its own.
    fn disks_among<'a>(
        &self,
        disks: impl Iterator<Item = (&'a DiskId, &'a ClusterDisk)>,
        is_target: impl Fn(DiskId) -> bool,
    ) -> BTreeMap<DiskId, LiveDisk> {
        let mut devices: BTreeMap<(NodeId, Result<u64, DiskId>), u64> = BTreeMap::new();
        let live = disks.map(|(&id, cluster_disk)| {
            let file_system = self.availability.file_systems.get(&id).copied().ok_or(id);
            let next = devices.len() as u64;
            let device = *devices.entry((cluster_disk.node, file_system)).or_insert(next);
            let (node, takes_shards) = (cluster_disk.node, cluster_disk.state().takes_shards() && is_target(id));
            (id, LiveDisk { node, rack: self.rack(node), device, takes_shards })
        });
        live.collect()
    }

    /// Returns the available voters. No voter counts as available while the cluster cannot commit.
    fn live_voters(&self) -> Voters {
        if self.can_commit { self.running_voters() } else { Voters { count: self.voters.len(), live: Vec::new() } }
    }

    /// Returns the voters that are up and not stalled, whether or not they have a leader.
    ///
    /// A stalled voter may still acknowledge entries. If this node's own reads succeed, a quorum evidently does, and as
    /// many stalled voters count as that quorum needs. A what-if check has no such evidence.
    fn running_voters(&self) -> Voters {
        let running = self.voters.iter().filter(|node| !self.is_down(**node));
        let (stalled, serving): (Vec<_>, Vec<_>) = running.partition(|node| self.metadata.is_stalled(**node));
        let is_what_if = !self.without_nodes.is_empty() || !self.without_disks.is_empty();
        let quorum = if is_what_if || self.metadata.is_stalled_here() { 0 } else { self.voters.len() / 2 + 1 };
        let needed = quorum.saturating_sub(serving.len());
        self.voters_among(serving.into_iter().chain(stalled.into_iter().take(needed)), &self.live_disks())
    }

    /// Describes the voters as available that are among `nodes` and have one of `disks`.
    fn voters_among<'a>(&self, nodes: impl Iterator<Item = &'a NodeId>, disks: &BTreeMap<DiskId, LiveDisk>) -> Voters {
        let voter = |node: &NodeId| {
            let devices = disks.values().filter(|disk| disk.node == *node).map(|disk| disk.device);
            let count = self.availability.mirrors.get(node).copied().unwrap_or(self.mirror_count);
            let mirrors = fewest_with(devices.collect(), count);
            LiveVoter { rack: self.rack(*node), mirrors }
        };
        let live = nodes.map(voter);
        // A voter without a working disk does not count as available, because its process exits.
        Voters { count: self.voters.len(), live: live.filter(|voter| 0 < voter.mirrors).collect() }
    }

    /// Describes the nodes, disks and slots that are unavailable.
    pub(super) fn missing(&self) -> Vec<String> {
        let mut missing = self.missing_nodes();
        missing.extend(self.metadata.faults(self.node_count()));
        missing.extend(self.missing_disks());
        let full = self.topology.disks().values().filter(|cluster_disk| cluster_disk.state().is_full()).count();
        missing.extend((0 < full).then(|| format!("{} full", are(full, "disk"))));
        let (known, shards) = (self.topology.disks().len(), self.topology.standard_table().profile().shards());
        let vacant = self.topology.slots().filter(|slot| matches!(slot, Slot::Vacant)).count();
        let rebuilt = self.topology.slots().filter(|slot| matches!(slot, Slot::Rebuilding(_))).count();
        if known < shards {
            missing.push(format!("only {} configured, but the erasure code needs {shards}", are(known, "disk")));
        } else if 0 < vacant {
            missing.push("some shards have no disk assigned".to_owned());
        }
        missing.extend((0 < rebuilt).then(|| BEING_REBUILT.to_owned()));
        missing
    }

    fn missing_nodes(&self) -> Vec<String> {
        let down = &self.availability.down;
        if NAMED_MAX < down.len() {
            return vec![format!("{} down", are(down.len(), "node"))];
        }
        let phrase = |(node, at): (&NodeId, &Duration)| {
            format!("node {} has been down {}", node.0, since(self.now.saturating_sub(*at)))
        };
        down.iter().map(phrase).collect()
    }

    /// Describes the unavailable disks, except those of nodes that are down.
    fn missing_disks(&self) -> Vec<String> {
        let is_missing = |(_, cluster_disk): &(&DiskId, &ClusterDisk)| {
            !cluster_disk.is_responsive() && !self.is_down(cluster_disk.node)
        };
        let mut missing: Vec<(&DiskId, &ClusterDisk)> = self.topology.disks().iter().filter(is_missing).collect();
        missing.sort_unstable_by_key(|(_, cluster_disk)| (cluster_disk.node, &cluster_disk.path));
        if NAMED_MAX < missing.len() {
            return vec![format!("{} absent", are(missing.len(), "disk"))];
        }
        let phrase = |(id, cluster_disk): (&DiskId, &ClusterDisk)| {
            let place = if self.node_count() < 2 { String::new() } else { format!(" of node {}", cluster_disk.node.0) };
            let state = if cluster_disk.state().is_wanted() { "absent" } else { "offline" };
            let at = self.availability.silent.get(id).copied().unwrap_or(self.now);
            format!(
                "disk {}{place} has been {state} {}",
                cluster_disk.path.display(),
                since(self.now.saturating_sub(at))
            )
        };
        missing.into_iter().map(phrase).collect()
    }

    /// Returns whether a quorum of voters is available to read and change metadata.
    pub(super) fn has_majority(&self) -> bool {
        let voters = self.live_voters();
        voters.count / 2 < voters.live.len()
    }

    /// Describes which requests cannot be served, without naming nodes or disks. Returns `None` if all can be served.
    pub(crate) fn shortfall(&self) -> Option<String> {
        self.shortfall_of(&self.tolerances())
    }

    /// Returns the result of [`Evidence::shortfall`] for `tolerances` that have already been computed.
    pub(super) fn shortfall_of(&self, tolerances: &Tolerances) -> Option<String> {
        let tolerance = tolerances.weakest();
        if tolerance.reads.is_some() && tolerance.writes.is_some() {
            return None;
        }
        let voters = self.running_voters();
        let (live, majority) = (voters.live.len(), voters.count / 2 + 1);
        if live < majority {
            let voters = count(voters.count, "voter");
            return Some(format!(
                "no requests can be served: no quorum ({live} of {voters} available, {majority} required)"
            ));
        }
        if !self.can_commit {
            return Some("no requests can be served: no quorum (no leader is available)".to_owned());
        }
        if tolerance.reads.is_none() && !self.is_incomplete() {
            return Some("some objects cannot be read".to_owned());
        }
        let pool = tolerances.unwritable().unwrap_or(&tolerances.standard);
        let phrase = too_few(pool.takers, pool.profile.write_quorum());
        Some(if pool.class == StorageClass::Standard { phrase } else { format!("in class {}, {phrase}", pool.class) })
    }

    /// Returns whether the cluster has fewer disks in total than the write quorum of the class STANDARD.
    pub(super) fn is_incomplete(&self) -> bool {
        self.topology.disks().len() < self.topology.standard_table().profile().write_quorum()
    }

    /// Returns remarks on the configuration that are not faults.
    pub(super) fn notes(&self) -> Vec<String> {
        let mut live = self.live_disks();
        // Ignore disks whose file system is unknown, as it is briefly after startup and on nodes with earlier releases.
        live.retain(|id, _| self.availability.file_systems.contains_key(id));
        let file_systems: BTreeSet<u64> = live.values().map(|disk| disk.device).collect();
        if self.topology.standard_table().profile().parity() == 0 {
            return vec![NO_PARITY.to_owned()];
        }
        if file_systems.len() == live.len() {
            return Vec::new();
        }
        let disks = if file_systems.len() == 1 {
            "1 file system and count as 1 disk".to_owned()
        } else {
            format!("{0} file systems and count as {0} disks", file_systems.len())
        };
        vec![format!("{} directories are on {disks}", live.len())]
    }
}

/// Returns the message that large objects cannot be written, because only `takers` disks accept shards and `quorum` are
/// required.
pub fn too_few(takers: usize, quorum: usize) -> String {
    format!("objects over 16 KiB cannot be written: {} new data, but the write quorum is {quorum}", take(takers))
}

fn take(disks: usize) -> String {
    if disks == 1 { "1 disk accepts".to_owned() } else { format!("{disks} disks accept") }
}

/// Formats a count with its verb: `1 disk is`, `2 disks are`.
fn are(number: usize, what: &str) -> String {
    format!("{} {}", count(number, what), if number == 1 { "is" } else { "are" })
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
    /// Returns this node's current observations of disks, nodes and voters. Performs no I/O.
    pub(crate) fn evidence(&self) -> Evidence {
        let (topology, now) = (self.topology(), self.env.clock.monotonic());
        self.availability_tracker.see_disks(now, &topology);
        let metrics = self.consensus.metrics();
        let voters = metrics.borrow().membership_config.voter_ids().map(NodeId).collect();
        let mirrors = self.mirrors();
        Evidence {
            topology,
            availability: Availability { mirrors: mirrors.reported_counts(), ..self.availability_tracker.current() },
            now,
            voters,
            metadata: MetadataEvidence {
                node: self.node(),
                reports: mirrors.reports(),
                stops_writes: !mirrors.full_voters().is_empty(),
            },
            can_commit: self.consensus.can_commit(),
            mirror_count: self.mirror_count,
            without_nodes: BTreeSet::new(),
            without_disks: BTreeSet::new(),
        }
    }

    /// Returns the nodes that this node considers down.
    pub(crate) fn down_nodes(&self) -> BTreeSet<NodeId> {
        self.availability_tracker.current().down.into_keys().collect()
    }

    /// Returns the further failures that `pool` tolerates, or `None` if it has no placement table. Performs no I/O.
    pub fn pool_tolerance(&self, pool: PoolId) -> Option<FaultTolerance> {
        let evidence = self.evidence();
        let table = evidence.topology.table_of(pool)?;
        Some(FaultTolerance::of(table, &evidence.live_disks_of(pool), &evidence.live_voters()))
    }

    /// Returns the cluster's health status as this node sees it. Performs no I/O.
    pub fn health_status(&self) -> HealthStatus {
        let status = HealthStatus::of(&self.evidence());
        if self.paused_work().repair { status.with_repair_paused() } else { status }
    }

    /// Returns the health status that the cluster would have if `node` were down.
    pub fn health_status_without(&self, node: NodeId) -> HealthStatus {
        HealthStatus::of(&self.evidence().without_node(node))
    }
}
