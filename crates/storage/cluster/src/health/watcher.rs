//! [`Watcher`]: the task that keeps the observations in the [`AvailabilityTracker`] current.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use env::Env;
use placement::{DiskId, NodeId};
use tokio::sync::watch;

use crate::cluster::Cluster;
use crate::disks::drives::drive_numbers;
use crate::disks::kind::{Device, inspect_devices};
use crate::disks::monitor::with_timeout;
use crate::disks::probes::DiskProbes;
use crate::health::availability::AvailabilityTracker;
use crate::health::capacity::DiskCapacities;
use crate::health::disk_reports::{DiskReports, NodeReport};
use crate::health::stripes::StripeCounter;
use crate::rpc::Peers;
use crate::topology::{Publisher, Topology};

/// Interval between queries for the disks' file systems and drives, while some are unknown.
const QUERY_INTERVAL: Duration = Duration::from_secs(10);

/// The task that observes disks, the reports of other nodes, and the stripes that are not where they belong.
pub(crate) struct Watcher {
    env: Env,
    node: NodeId,
    publisher: Arc<Publisher>,
    peers: Arc<Peers>,
    tracker: AvailabilityTracker,
    reports: DiskReports,
    /// `None` on a storage node, which has no health status and so polls no other node.
    stripes: Option<StripeCounter>,
    probes: DiskProbes,
    devices: BTreeMap<DiskId, Device>,
}

impl Watcher {
    /// Polls the other nodes and counts the irregular stripes now, without waiting for the task. Returns the reports,
    /// which have the released disks as of the log `index`.
    pub(crate) async fn refresh(cluster: &Cluster, index: u64) -> BTreeMap<NodeId, NodeReport> {
        let (reports, stripes) = (DiskReports::of(cluster), StripeCounter::of(cluster));
        tokio::join!(biased; reports.fetch_all(Some(index)), stripes.refresh_if_short()).0
    }

    /// Creates the watcher, and makes the observations that need no other node.
    pub(crate) async fn begin(cluster: &Cluster) -> Self {
        let Cluster { env, publisher, availability_tracker: tracker, .. } = cluster;
        if let Some(capacities) = with_timeout(env, DiskCapacities::of_node(cluster.node(), publisher)).await {
            tracker.see_file_systems(&capacities);
        }
        let (probes, mut devices) = (DiskProbes::new(env.clone()), BTreeMap::new());
        inspect_devices(env, &probes, &publisher.current(), &mut devices).await;
        tracker.see_drives(&drive_numbers(&devices));
        let stripes = cluster.role.stores_metadata().then(|| StripeCounter::of(cluster));
        if let Some(stripes) = &stripes {
            stripes.refresh_if_short().await;
        }
        Self {
            env: env.clone(),
            node: cluster.node(),
            publisher: publisher.clone(),
            peers: cluster.links.peers.clone(),
            tracker: tracker.clone(),
            reports: DiskReports::of(cluster),
            stripes,
            probes,
            devices,
        }
    }

    /// Keeps the observations current until `stopping` is set.
    pub(crate) async fn run(mut self, mut stopping: watch::Receiver<bool>) {
        let devices = std::mem::take(&mut self.devices);
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stopping| *stopping) => {}
            () = self.date_silence() => {}
            () = self.learn_drives(devices) => {}
            () = self.observe_cluster() => {}
        }
    }

    async fn observe_cluster(&self) {
        let Some(stripes) = &self.stripes else { return std::future::pending().await };
        tokio::select! {
            biased;
            () = self.learn_file_systems() => {}
            () = self.reports.poll_periodically() => {}
            () = stripes.refresh_periodically() => {}
        }
    }

    async fn date_silence(&self) {
        let mut topologies = self.publisher.subscribe();
        loop {
            let topology = topologies.borrow_and_update().clone();
            self.tracker.see_disks(self.env.clock.monotonic(), &topology);
            if topologies.changed().await.is_err() {
                return;
            }
        }
    }

    /// Inspects the drives below this node's disks whenever one is opened or closed.
    async fn learn_drives(&self, mut devices: BTreeMap<DiskId, Device>) {
        let is_current = |topology: &Topology, devices: &BTreeMap<DiskId, Device>| {
            topology.disks().iter().filter(|(_, disk)| disk.local().is_some()).map(|(id, _)| id).eq(devices.keys())
        };
        let mut topologies = self.publisher.subscribe();
        // Waiting for a topology change fails only when the node stops.
        while topologies.wait_for(|topology| !is_current(topology, &devices)).await.is_ok() {
            let topology = self.publisher.current();
            inspect_devices(&self.env, &self.probes, &topology, &mut devices).await;
            self.tracker.see_drives(&drive_numbers(&devices));
            if !is_current(&topology, &devices) {
                drop(topology);
                self.env.clock.sleep(QUERY_INTERVAL).await;
            }
        }
    }

    async fn learn_file_systems(&self) {
        let mut topologies = self.publisher.subscribe();
        while topologies.wait_for(|topology| !self.tracker.has_file_systems(topology)).await.is_ok() {
            let capacities = DiskCapacities::query(self.node, &self.publisher, &self.peers).await;
            self.tracker.see_file_systems(&capacities);
            self.env.clock.sleep(QUERY_INTERVAL).await;
        }
    }
}
