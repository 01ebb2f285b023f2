//! [`DiskReports`]: each node reports which of its disks hold its metadata, and which share a drive.
//!
//! Only a node knows these facts about its disks. The reports are also the proof that a node responds: the fault
//! tolerance does not count a node without one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use env::Env;
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use meta::Consensus;
use placement::{DiskId, NodeId};
use serde::{Deserialize, Serialize};

use crate::cluster::Cluster;
use crate::disks::metadata_disks::{MetadataDisks, metadata_disks};
use crate::disks::mirrors::{mirrors_wanted, released_disks};
use crate::error::Result;
use crate::health::availability::AvailabilityTracker;
use crate::membership::fleet::Fleet;
use crate::metadata_access::MetadataAccess;
use crate::node_queries::report_deadline;
use crate::rpc::{Call, CallError, Handler, HandlerFuture, Method, Peers, Response};
use crate::topology::Publisher;

/// The interval between two polls of a node that responds.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The interval between two polls of a node that has not responded, and is not known to be down.
const POLL_INTERVAL_SILENT: Duration = Duration::from_millis(250);
/// The interval between two polls of an earlier release. Each of its refusals closes a connection.
const POLL_INTERVAL_UNSUPPORTED: Duration = Duration::from_secs(30);
/// The time that a node has to reach the requested log index. It is shorter than the deadline of the caller.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// The response to the call `node/metadata-disks`. The first three fields are those of [`MetadataDisks`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DiskReport {
    pub(crate) witnesses: BTreeSet<DiskId>,
    pub(crate) mirrors: BTreeSet<DiskId>,
    pub(crate) read_only: Option<String>,
    /// A number for each open disk. The disks that fail together have the same number.
    pub(crate) drives: BTreeMap<DiskId, u64>,
    /// The draining disks on which the node needs no mirror, and the removed disks that it has closed. Empty unless
    /// the request names a log index.
    pub(crate) released: BTreeSet<DiskId>,
    /// Whether the operator has declared the volumes of the node redundant.
    pub(crate) has_redundant_volumes: bool,
    /// The repairs of a storage node. A metadata node reports none.
    pub(crate) repairs: RepairActivity,
}

/// The repairs of storage nodes, which have no health status and no rewriter of their own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairActivity {
    /// Whether repair or a rebuild has placed a shard recently.
    pub is_repairing: bool,
    /// The stripes that the last pass over the repair index could not repair.
    pub waiting_stripes: u64,
}

impl Cluster {
    /// Sets the repairs that this storage node reports.
    pub fn report_repairs(&self, repairs: RepairActivity) {
        self.availability_tracker.see_own_repairs(repairs);
    }

    /// Returns the sum of the repairs that the storage nodes have last reported. Performs no I/O.
    pub fn storage_repairs(&self) -> RepairActivity {
        self.availability_tracker.reported_repairs()
    }
}

/// The known state of a node that responds.
#[derive(Clone, Debug)]
pub(crate) enum NodeReport {
    Disks(Arc<DiskReport>),
    /// The node runs an earlier release, which does not report its disks.
    Unsupported,
}

impl NodeReport {
    /// Returns the report, unless the node runs an earlier release.
    pub(crate) fn disks(&self) -> Option<&DiskReport> {
        if let Self::Disks(report) = self { Some(report) } else { None }
    }

    /// Returns whether the node has confirmed that it needs no mirror on `disk`. An earlier release cannot object.
    pub(crate) fn has_released(&self, disk: DiskId) -> bool {
        self.disks().is_none_or(|report| report.released.contains(&disk))
    }
}

/// Produces this node's report, and fetches those of the other nodes.
pub(crate) struct DiskReports {
    env: Env,
    node: NodeId,
    consensus: Arc<MetadataAccess>,
    publisher: Arc<Publisher>,
    peers: Arc<Peers>,
    tracker: AvailabilityTracker,
    /// The configured number of mirrors.
    mirror_count: usize,
    has_redundant_volumes: bool,
}

impl DiskReports {
    pub(crate) fn of(cluster: &Cluster) -> Self {
        Self {
            env: cluster.env.clone(),
            node: cluster.node(),
            consensus: cluster.consensus.clone(),
            publisher: cluster.publisher.clone(),
            peers: cluster.links.peers.clone(),
            tracker: cluster.availability_tracker.clone(),
            mirror_count: cluster.mirror_count,
            has_redundant_volumes: cluster.has_redundant_volumes,
        }
    }

    /// Returns this node's report, without its released disks. Performs no I/O.
    pub(crate) fn own(&self) -> DiskReport {
        let topology = self.publisher.current();
        let MetadataDisks { witnesses, mirrors, read_only } = metadata_disks(&self.consensus, &topology);
        DiskReport {
            witnesses,
            mirrors,
            read_only,
            drives: self.tracker.own_drives(&topology),
            released: [].into(),
            has_redundant_volumes: self.has_redundant_volumes,
            repairs: self.tracker.own_repairs(),
        }
    }

    /// Returns this node's report. With an `index`, it has the released disks as of that log index or a later one.
    async fn own_at(&self, index: Option<u64>) -> Result<DiskReport> {
        let Some(index) = index else { return Ok(self.own()) };
        if self.consensus.newest().index < index {
            self.consensus.read().await?;
        }
        let (mirrors, topology) = (self.consensus.mirrors(), self.publisher.current());
        let target = mirrors_wanted(self.mirror_count, &topology, &self.consensus);
        let fleet = Fleet::read(self.consensus.newest().view.as_ref())?;
        let mut released = released_disks(self.node, &mirrors, &topology, &fleet, target);
        let removed = fleet.all_disks().filter(|(node, _, entry)| *node == self.node && entry.state.is_removed());
        released.extend(removed.map(|(_, id, _)| id).filter(|id| !topology.disks().contains_key(id)));
        Ok(DiskReport { released, ..self.own() })
    }

    /// Requests the report of `node`, which may be this one, and records it. Returns `None` if the node is down or does
    /// not respond. With an `index`, the report has the released disks as of that log index or a later one.
    pub(crate) async fn fetch(&self, node: NodeId, index: Option<u64>) -> Option<NodeReport> {
        if node == self.node {
            return self.own_at(index).await.ok().map(|report| NodeReport::Disks(Arc::new(report)));
        }
        if self.tracker.is_down(node) {
            return None;
        }
        let deadline = report_deadline(&self.publisher.current(), node);
        let call = || self.peers.call(node, Call::new(Method::MetadataDisks, &index, deadline));
        let mut response = call().await;
        if matches!(response, Err(CallError::Broken { .. })) {
            // The connection may be older than the node's process.
            response = call().await;
        }
        let report = match response.and_then(|response| response.parse(node)) {
            Ok(report) => Some(NodeReport::Disks(Arc::new(report))),
            Err(CallError::Behind { .. }) => Some(NodeReport::Unsupported),
            Err(_) => None,
        };
        self.tracker.see_report(node, report.clone());
        report
    }

    /// Calls [`DiskReports::fetch`] for all nodes, and returns the reports of those that respond.
    pub(crate) async fn fetch_all(&self, index: Option<u64>) -> BTreeMap<NodeId, NodeReport> {
        let fetch = async |node| Some((node, self.fetch(node, index).await?));
        join_all(self.others().into_iter().chain([self.node]).map(fetch)).await.into_iter().flatten().collect()
    }

    fn others(&self) -> Vec<NodeId> {
        self.peers.nodes().into_iter().filter(|node| *node != self.node).collect()
    }

    /// Polls each other node at its own interval, so that an unresponsive node does not delay the other reports.
    pub(crate) async fn poll_periodically(&self) {
        let (mut polled, mut polls) = (BTreeSet::new(), FuturesUnordered::new());
        // A node that joins adds its disks to the topology.
        let mut topologies = self.publisher.subscribe();
        loop {
            polls.extend(self.others().into_iter().filter(|node| polled.insert(*node)).map(|node| self.poll(node)));
            tokio::select! {
                biased;
                Some(node) = polls.next() => drop(polled.remove(&node)),
                changed = topologies.changed() => if changed.is_err() { return },
            }
        }
    }

    /// Polls `node` once. Returns `node` when its next poll is due, which is at once if it goes down or returns.
    async fn poll(&self, node: NodeId) -> NodeId {
        let (mut topologies, was_down) = (self.publisher.subscribe(), self.tracker.is_down(node));
        let interval = match self.fetch(node, None).await {
            Some(NodeReport::Unsupported) => POLL_INTERVAL_UNSUPPORTED,
            None if !was_down => POLL_INTERVAL_SILENT,
            Some(NodeReport::Disks(_)) | None => self.peers.spread(POLL_INTERVAL),
        };
        let has_changed = async { topologies.wait_for(|_| self.tracker.is_down(node) != was_down).await.is_ok() };
        tokio::select! {
            biased;
            true = has_changed => {}
            () = self.env.clock.sleep(interval) => {}
        }
        node
    }
}

impl Handler for DiskReports {
    fn handle(&self, _: NodeId, call: Call) -> HandlerFuture<'_> {
        Box::pin(async move {
            let report = tokio::select! {
                biased;
                report = self.own_at(call.parse()?) => report.ok(),
                () = self.env.clock.sleep(CATCH_UP_TIMEOUT) => None,
            };
            // A node that cannot catch up still responds, but releases no disk.
            Some(Response::new(&report.unwrap_or_else(|| self.own())))
        })
    }
}
