//! [`CompactionRun`]: drives all nodes through one compaction, and sums up the space that it frees.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use placement::{DiskId, NodeId};

use super::{DiskUsage, SpaceCall};
use crate::cluster::Cluster;
use crate::node_queries::report_deadline;

/// Timeout for one step, whose duration does not depend on the disks. A lost call delays later requests this long.
const STEP_DEADLINE: Duration = Duration::from_secs(15);

/// A compaction of the extents and the metadata of all nodes. It may be dropped at any time.
pub struct CompactionRun<'a> {
    cluster: &'a Cluster,
    before: BTreeMap<DiskId, DiskUsage>,
    latest: BTreeMap<DiskId, DiskUsage>,
    /// The next call to each node that has not finished.
    pending: BTreeMap<NodeId, SpaceCall>,
    obstacles: Vec<String>,
}

impl<'a> CompactionRun<'a> {
    /// Measures the disks, so that all space that is freed from now on is counted. Compacts nothing yet.
    pub async fn prepare(cluster: &'a Cluster) -> Self {
        let before = cluster.disk_usages().await;
        let pending = cluster.all_nodes().into_iter().map(|node| (node, SpaceCall::Begin)).collect();
        Self { cluster, latest: before.clone(), before, pending, obstacles: Vec::new() }
    }

    /// Lets each node work for a few seconds. Returns whether any has further work.
    pub async fn step(&mut self) -> bool {
        let cluster = self.cluster;
        let calls = std::mem::take(&mut self.pending).into_iter().map(|(node, call)| async move {
            let is_first = call == SpaceCall::Begin;
            let deadline = if is_first { report_deadline(&cluster.topology(), node) } else { STEP_DEADLINE };
            (node, cluster.call_space(node, call, deadline).await)
        });
        for (node, report) in join_all(calls).await {
            match report {
                Ok(report) => {
                    self.latest.extend(report.usages);
                    self.pending.extend(report.next.map(|sweeps| (node, SpaceCall::Step(sweeps))));
                    self.obstacles.extend(report.obstacles.iter().map(|reason| format!("node {}: {reason}", node.0)));
                }
                Err(error) => self.obstacles.push(format!("node {} was not compacted: {error}", node.0)),
            }
        }
        !self.pending.is_empty()
    }

    /// Returns the bytes by which the live and the reclaimable bytes of the disks have shrunk.
    pub fn freed_bytes(&self) -> u64 {
        let before: u64 = self.before.values().map(|usage| usage.total()).sum();
        before.saturating_sub(self.before.keys().map(|id| self.latest[id].total()).sum())
    }

    /// Returns the reclaimable bytes that remain.
    pub fn reclaimable_bytes(&self) -> u64 {
        self.latest.values().map(|usage| usage.reclaimable).sum()
    }

    /// Returns the reasons why some space was not freed.
    pub fn obstacles(&self) -> &[String] {
        &self.obstacles
    }
}
