//! Detects nodes whose metadata is full or stalled (decision 0045).
//!
//! Each node tests its own ability to serve with linearizable reads, and polls every other metadata node for a
//! [`MetadataReport`]. The health status, the admission of commands and the choice of voters use the reports.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use env::Env;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use placement::NodeId;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::raft::RaftConsensus;
use crate::rpc::{Call, CallError, Handler, HandlerFuture, Method, Peers, Response};
use crate::witness::Witnesses;

/// The interval between two probes of this node, and the timeout of a probe.
const PROBE_PERIOD: Duration = Duration::from_secs(4);
/// The backoff between the reads of one probe.
const PROBE_BACKOFF: Duration = Duration::from_millis(250);
/// The number of consecutive failed probes after which a node is stalled.
const FAILURES_MAX: u32 = 2;

/// The bounds of the interval between two polls of a node. The upper bound is also the timeout of a poll.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(100);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(2);
/// The interval between two polls of a node that is full.
const POLL_INTERVAL_FULL: Duration = Duration::from_millis(500);
/// The interval between two polls of an earlier release. Each of its refusals closes a connection.
const POLL_INTERVAL_UNSUPPORTED: Duration = Duration::from_secs(30);
/// The fastest assumed growth of the metadata. A node is polled again before this rate could fill it.
const GROWTH_BYTES_PER_MILLISECOND: u64 = 256 << 10;

/// The condition of one node's metadata. It is the response to the call `node/metadata`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetadataReport {
    /// Whether the node's linearizable reads fail although it knows a leader.
    pub is_stalled: bool,
    /// The size of the metadata on each of the node's mirrors, in bytes, without the log.
    pub stored_bytes: u64,
    /// The bytes that commands may still add on the node's fullest mirror, if that is known.
    pub spare_bytes: Option<u64>,
    /// The number of the node's mirrors that are complete and in service. A sole voter that has stopped committing
    /// reports 0 to other nodes, unless it is read-only.
    pub mirror_count: u8,
    /// Whether a mirror is on a hard disk and too large for the node's memory, so that seeks limit scattered writes.
    pub is_seek_bound: bool,
}

impl MetadataReport {
    /// Returns whether a mirror of the node has no space for commands that add data.
    pub fn is_full(&self) -> bool {
        self.spare_bytes == Some(0)
    }

    fn poll_interval(&self) -> Duration {
        match self.spare_bytes {
            None => POLL_INTERVAL_MAX,
            Some(0) => POLL_INTERVAL_FULL,
            Some(spare) => {
                Duration::from_millis(spare / GROWTH_BYTES_PER_MILLISECOND).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX)
            }
        }
    }
}

/// Reports the condition of this node's metadata to other nodes.
pub(crate) struct MetadataHandler {
    pub(crate) consensus: Arc<RaftConsensus>,
    pub(crate) witnesses: Witnesses,
}

impl Handler for MetadataHandler {
    fn handle(&self, _: NodeId, _: Call) -> HandlerFuture<'_> {
        let mut report = self.consensus.admission().own_report();
        // Other nodes cannot detect this fault otherwise. A read-only node states its condition in its disk report.
        if self.consensus.has_stopped_alone() && !self.witnesses.is_read_only() {
            report.mirror_count = 0;
        }
        Box::pin(async move { Some(Response::new(&report)) })
    }
}

/// The task that probes this node and polls the others. A standalone node does not run it, because its reads never
/// wait.
pub(crate) struct MetadataWatcher {
    pub(crate) env: Env,
    pub(crate) node: NodeId,
    pub(crate) consensus: Arc<RaftConsensus>,
    pub(crate) peers: Arc<Peers>,
    /// The nodes that the failure detector considers down.
    pub(crate) down: watch::Receiver<BTreeSet<NodeId>>,
}

impl MetadataWatcher {
    /// Runs the probes and the polls until `stopping` is set.
    pub(crate) async fn run(self, mut stopping: watch::Receiver<bool>) {
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stopping| *stopping) => {}
            () = self.probe_periodically() => {}
            () = self.poll_others() => {}
        }
    }

    async fn probe_periodically(&self) {
        let mut failures = 0_u32;
        loop {
            let has_read = self.probe().await;
            // Without a quorum, no node can read. That is not a fault of this node.
            failures = if has_read || !self.sees_quorum() { 0 } else { failures.saturating_add(1) };
            let is_stalled = FAILURES_MAX <= failures;
            self.consensus.admission().set_stalled(is_stalled);
            if has_read {
                self.env.clock.sleep(PROBE_PERIOD).await;
            } else if is_stalled && self.consensus.is_leader() {
                // The commands of all nodes wait for a leader that does not apply them.
                self.consensus.step_aside().await;
            }
        }
    }

    /// Returns whether a leader is known and a majority of the voters is up. A learner never forgets a dead leader.
    fn sees_quorum(&self) -> bool {
        let voters: Vec<u64> = self.consensus.metrics().borrow().membership_config.voter_ids().collect();
        let down = self.down.borrow().clone();
        let up = voters.iter().filter(|voter| !down.contains(&NodeId(**voter)));
        voters.len() / 2 < up.count() && self.consensus.can_commit()
    }

    /// Returns whether the log makes progress and a linearizable read succeeds within the timeout.
    async fn probe(&self) -> bool {
        let read = async {
            while self.consensus.is_log_left_behind(2 * PROBE_BACKOFF) || self.consensus.catch_up().await.is_err() {
                self.env.clock.sleep(PROBE_BACKOFF).await;
            }
        };
        tokio::select! {
            biased;
            () = read => true,
            () = self.env.clock.sleep(PROBE_PERIOD) => false,
        }
    }

    /// Polls each other node at its own interval, so that an unresponsive node does not delay the other reports.
    async fn poll_others(&self) {
        let (mut polled, mut polls) = (BTreeSet::new(), FuturesUnordered::new());
        loop {
            let others = self.peers.metadata_nodes().into_iter().filter(|node| *node != self.node);
            let others: BTreeSet<NodeId> = others.collect();
            self.consensus.admission().retain_reports(&others);
            polls.extend(others.into_iter().filter(|node| polled.insert(*node)).map(|node| self.poll(node)));
            tokio::select! {
                biased;
                Some(node) = polls.next() => drop(polled.remove(&node)),
                () = self.env.clock.sleep(POLL_INTERVAL_MAX) => {}
            }
        }
    }

    /// Records the report of `node`, or that there is none. Returns `node` when its next poll is due.
    async fn poll(&self, node: NodeId) -> NodeId {
        let response = self.peers.call(node, Call::new(Method::Metadata, &(), POLL_INTERVAL_MAX)).await;
        let report = response.and_then(|response| response.parse::<MetadataReport>(node));
        let interval = match &report {
            Ok(report) => report.poll_interval(),
            Err(CallError::Behind { .. }) => POLL_INTERVAL_UNSUPPORTED,
            Err(_) => POLL_INTERVAL_MAX,
        };
        self.consensus.admission().set_report(node, report.ok());
        // Admission depends only on the reports of the voters.
        let votes = self.consensus.metrics().borrow().membership_config.voter_ids().any(|voter| voter == node.0);
        let interval = if votes { interval } else { Peers::spread_over(self.peers.metadata_nodes().len(), interval) };
        self.env.clock.sleep(interval).await;
        node
    }
}

#[cfg(test)]
mod tests {
    use env::SimFiles;

    use super::*;
    use crate::{Cluster, ClusterConfig, Entry, HealthStatus, NodeConfig, Role};

    #[test]
    fn a_node_is_polled_more_often_as_it_fills() {
        let cases = [(None, 2000), (Some(1 << 40), 2000), (Some(128 << 20), 512), (Some(1), 100), (Some(0), 500)];
        for (spare_bytes, millis) in cases {
            let report = MetadataReport {
                is_stalled: false,
                stored_bytes: 0,
                spare_bytes,
                mirror_count: 3,
                is_seek_bound: false,
            };
            assert_eq!(report.poll_interval(), Duration::from_millis(millis), "{spare_bytes:?}");
        }
    }

    async fn start(seed: u64, entry: Entry) -> (Cluster, String) {
        let address = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
        let node =
            NodeConfig { address: address.clone(), rack: String::new(), role: Role::All, entry, discovery: None };
        let mut config = ClusterConfig { node: Some(node), ..ClusterConfig::new(vec!["/disk".into()]) };
        config.meta.log_segment_bytes = 256 << 10;
        config.extent_size_max = 1 << 20;
        let files = SimFiles::new(seed);
        files.mount("/disk".as_ref());
        (Cluster::open(&Env { files: Arc::new(files), ..Env::real() }, config).await.unwrap(), address)
    }

    async fn wait_for_status(node: &Cluster, is_expected: impl Fn(&HealthStatus) -> bool) {
        let waiting = async {
            while !is_expected(&node.health_status()) {
                node.clock().sleep(Duration::from_millis(50)).await;
            }
        };
        let waited = tokio::time::timeout(Duration::from_secs(30), waiting).await;
        assert!(waited.is_ok(), "{}", node.health_status().sentence());
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_learner_promises_no_writes_after_raft_has_stopped_on_the_sole_voter() {
        let (voter, address) = start(1, Entry::Init).await;
        let token = voter.create_join_token(Duration::from_secs(600)).await.unwrap();
        let (learner, _) = start(2, Entry::Join { seeds: vec![address], token }).await;
        wait_for_status(&learner, |status| status.tolerance.writes.is_some()).await;

        voter.consensus.raft().condemn().await;
        wait_for_status(&learner, |status| status.tolerance.writes.is_none()).await;
        let sentence = learner.health_status().sentence();
        assert!(sentence.contains("node 1 cannot write its metadata"), "{sentence}");
        assert_eq!(voter.consensus.raft().admission().own_report().mirror_count, 1);
    }
}
