//! [`AvailabilityTracker`]: tracks since when nodes and disks have been unavailable, and which directories share a file
//! system.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use env::Env;
use parking_lot::Mutex;
use placement::{DiskId, NodeId, RackId};
use tokio::sync::watch;

use crate::disks::cluster_disk::ClusterDisk;
use crate::disks::monitor::with_timeout;
use crate::health::capacity::DiskCapacities;
use crate::rpc::Peers;
use crate::topology::{Publisher, Topology};

/// Interval between queries for the disks' file systems, while some are unknown.
const QUERY_INTERVAL: Duration = Duration::from_secs(10);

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
    /// The number of metadata mirrors of each node that has reported on them.
    pub(crate) mirrors: BTreeMap<NodeId, usize>,
}

impl AvailabilityTracker {
    /// Returns a copy of the current availability of nodes and disks.
    pub(crate) fn current(&self) -> Availability {
        self.0.lock().clone()
    }

    /// Records the racks of all nodes, and which nodes are `down`.
    pub(crate) fn see_nodes(&self, now: Duration, racks: BTreeMap<NodeId, RackId>, down: &BTreeSet<NodeId>) {
        let mut availability = self.0.lock();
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

    /// Records the number of metadata mirrors of `node`.
    pub(crate) fn see_mirrors(&self, node: NodeId, count: usize) {
        self.0.lock().mirrors.insert(node, count);
    }

    /// Lowers the recorded numbers of mirrors to `target`, because nodes release their surplus. Returns the numbers.
    pub(crate) fn limit_mirrors(&self, target: usize) -> BTreeMap<NodeId, usize> {
        let mut availability = self.0.lock();
        availability.mirrors.values_mut().for_each(|count| *count = target.min(*count));
        availability.mirrors.clone()
    }

    fn is_complete(&self, topology: &Topology) -> bool {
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

/// The task that tracks the availability and file systems of disks.
pub(crate) struct Watcher {
    env: Env,
    node: NodeId,
    publisher: Arc<Publisher>,
    availability_tracker: AvailabilityTracker,
}

impl Watcher {
    /// Creates the watcher, and records the file systems of the disks of this `node`.
    pub(crate) async fn begin(
        env: &Env,
        node: NodeId,
        publisher: &Arc<Publisher>,
        availability_tracker: &AvailabilityTracker,
    ) -> Self {
        if let Some(capacities) = with_timeout(env, DiskCapacities::of_node(env, node, publisher)).await {
            availability_tracker.see_file_systems(&capacities);
        }
        Self {
            env: env.clone(),
            node,
            publisher: publisher.clone(),
            availability_tracker: availability_tracker.clone(),
        }
    }

    /// Tracks the availability and file systems of disks until `stopping` is set.
    pub(crate) async fn run(self, peers: Arc<Peers>, mut stopping: watch::Receiver<bool>) {
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stopping| *stopping) => {}
            () = self.date_silence() => {}
            () = self.learn_file_systems(&peers) => {}
        }
    }

    async fn date_silence(&self) {
        let mut topologies = self.publisher.subscribe();
        loop {
            let topology = topologies.borrow_and_update().clone();
            self.availability_tracker.see_disks(self.env.clock.monotonic(), &topology);
            if topologies.changed().await.is_err() {
                return;
            }
        }
    }

    async fn learn_file_systems(&self, peers: &Peers) {
        let mut topologies = self.publisher.subscribe();
        loop {
            // Waiting for a topology change fails only when the node stops.
            if topologies.wait_for(|topology| !self.availability_tracker.is_complete(topology)).await.is_err() {
                return;
            }
            let capacities = DiskCapacities::query(&self.env, self.node, &self.publisher, peers).await;
            self.availability_tracker.see_file_systems(&capacities);
            self.env.clock.sleep(QUERY_INTERVAL).await;
        }
    }
}
