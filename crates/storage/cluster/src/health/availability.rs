//! [`AvailabilityTracker`]: what this node has observed of nodes, disks and stripes, for the health status.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use placement::{DiskId, NodeId, RackId};

use crate::disks::cluster_disk::ClusterDisk;
use crate::health::capacity::DiskCapacities;
use crate::health::disk_reports::{NodeReport, RepairActivity};
use crate::health::stripes::StripeSummary;
use crate::topology::Topology;

/// A shared tracker of the availability of nodes and disks.
#[derive(Clone, Default)]
pub(crate) struct AvailabilityTracker(Arc<Mutex<Availability>>);

/// The data of [`AvailabilityTracker`]. Times are on the monotonic clock.
#[derive(Clone, Default)]
pub(crate) struct Availability {
    /// The racks of all nodes.
    pub(crate) racks: BTreeMap<NodeId, RackId>,
    /// The nodes that are down, and since when.
    pub(crate) down: BTreeMap<NodeId, Duration>,
    /// The disks that are unavailable, and since when.
    pub(crate) silent: BTreeMap<DiskId, Duration>,
    /// The file system of each disk that has reported it. The number is meaningful only on the disk's node.
    pub(crate) file_systems: BTreeMap<DiskId, u64>,
    /// The drive of each disk that has reported it. The number is meaningful only on the disk's node.
    pub(crate) drives: BTreeMap<DiskId, u64>,
    /// The latest report of each other node that is up and has responded to its last poll.
    pub(crate) reports: BTreeMap<NodeId, NodeReport>,
    /// The stripes with missing shards or handoff shards.
    pub(crate) stripes: Arc<StripeSummary>,
    /// The repairs of this node, if it is a storage node.
    pub(crate) own_repairs: RepairActivity,
}

impl AvailabilityTracker {
    /// Returns a copy of the current availability of nodes and disks.
    pub(crate) fn current(&self) -> Availability {
        self.0.lock().clone()
    }

    /// Records the racks of all nodes, and which nodes are `down`.
    pub(crate) fn see_nodes(&self, now: Duration, racks: BTreeMap<NodeId, RackId>, down: &BTreeSet<NodeId>) {
        let mut availability = self.0.lock();
        availability.reports.retain(|node, _| racks.contains_key(node) && !down.contains(node));
        availability.racks = racks;
        keep_since(&mut availability.down, now, down.iter().copied());
    }

    /// Records which disks are unavailable.
    pub(crate) fn see_disks(&self, now: Duration, topology: &Topology) {
        let silent = topology.disks().iter().filter(|(_, cluster_disk)| !cluster_disk.is_responsive());
        keep_since(&mut self.0.lock().silent, now, silent.map(|(disk, _)| *disk));
    }

    /// Records the file system of each disk.
    pub(crate) fn see_file_systems(&self, capacities: &DiskCapacities) {
        self.0.lock().file_systems.extend(capacities.file_systems());
    }

    /// Records the drives of some disks.
    pub(crate) fn see_drives(&self, drives: &BTreeMap<DiskId, u64>) {
        self.0.lock().drives.extend(drives);
    }

    /// Returns the drive of each open disk of this node for which it is known.
    pub(crate) fn own_drives(&self, topology: &Topology) -> BTreeMap<DiskId, u64> {
        let availability = self.0.lock();
        let open = topology.disks().iter().filter(|(_, cluster_disk)| cluster_disk.local().is_some());
        open.filter_map(|(id, _)| Some((*id, *availability.drives.get(id)?))).collect()
    }

    /// Records the response of `node` to a poll, or that there was none. A node that is down keeps no report, so that
    /// it counts again only after it has responded since its return.
    pub(crate) fn see_report(&self, node: NodeId, report: Option<NodeReport>) {
        let mut availability = self.0.lock();
        if let Some(NodeReport::Disks(report)) = &report {
            availability.drives.extend(&report.drives);
        }
        match report.filter(|_| !availability.down.contains_key(&node)) {
            Some(report) => availability.reports.insert(node, report),
            None => availability.reports.remove(&node),
        };
    }

    pub(crate) fn see_own_repairs(&self, repairs: RepairActivity) {
        self.0.lock().own_repairs = repairs;
    }

    pub(crate) fn own_repairs(&self) -> RepairActivity {
        self.0.lock().own_repairs
    }

    /// Returns the sum of the repairs in the reports of the other nodes.
    pub(crate) fn reported_repairs(&self) -> RepairActivity {
        let mut sum = RepairActivity::default();
        for report in self.0.lock().reports.values().filter_map(NodeReport::disks) {
            sum.is_repairing |= report.repairs.is_repairing;
            sum.waiting_stripes = sum.waiting_stripes.saturating_add(report.repairs.waiting_stripes);
        }
        sum
    }

    /// Returns the nodes that the failure detector considers down.
    pub(crate) fn down_nodes(&self) -> BTreeSet<NodeId> {
        self.0.lock().down.keys().copied().collect()
    }

    /// Returns whether the failure detector considers `node` down.
    pub(crate) fn is_down(&self, node: NodeId) -> bool {
        self.0.lock().down.contains_key(&node)
    }

    /// Records the summary of the stripes, unless that of a newer state is recorded.
    pub(crate) fn see_stripes(&self, stripes: Arc<StripeSummary>) {
        let mut availability = self.0.lock();
        if availability.stripes.index <= stripes.index {
            availability.stripes = stripes;
        }
    }

    /// Returns whether the file system of every disk that responds is known.
    pub(crate) fn has_file_systems(&self, topology: &Topology) -> bool {
        let availability = self.0.lock();
        let is_known = |(disk, cluster_disk): (&DiskId, &ClusterDisk)| {
            !cluster_disk.is_responsive() || availability.file_systems.contains_key(disk)
        };
        topology.disks().iter().all(is_known)
    }
}

/// Updates `since`, which records since when each node or disk has been unavailable, to the keys `found`. Existing keys
/// keep their time, and new ones get `now`.
fn keep_since<Id: Ord>(since: &mut BTreeMap<Id, Duration>, now: Duration, found: impl Iterator<Item = Id>) {
    let mut before = std::mem::take(since);
    since.extend(found.map(|id| {
        let at = before.remove(&id).unwrap_or(now);
        (id, at)
    }));
}
