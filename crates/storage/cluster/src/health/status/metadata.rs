//! [`MetadataEvidence`]: the stalled and full nodes, as the health status shows them.

use std::collections::BTreeMap;

use env::Bug;
use placement::NodeId;

use super::words::NAMED_MAX;
use crate::health::metadata::MetadataReport;

/// The requests that fail while a voter is full. The phrase names no node, because health checks are anonymous.
pub(super) const NO_SPACE: &str = "no objects can be written until data is deleted or a disk is added";

/// This node's view of the metadata on all nodes.
#[derive(Clone)]
pub(super) struct MetadataEvidence {
    /// This node.
    pub(super) node: NodeId,
    pub(super) reports: BTreeMap<NodeId, MetadataReport>,
    /// Whether commands that add data are refused, because a voter is full.
    pub(super) stops_writes: bool,
}

impl MetadataEvidence {
    pub(super) fn is_stalled(&self, node: NodeId) -> bool {
        self.reports.get(&node).is_some_and(|report| report.is_stalled) && !Bug::StalledCountsAsLive.is_injected()
    }

    pub(super) fn is_stalled_here(&self) -> bool {
        self.is_stalled(self.node)
    }

    /// Describes the stalled and the full nodes of a cluster of `node_count` nodes.
    pub(super) fn faults(&self, node_count: usize) -> Vec<String> {
        let (stalled, serving): (Vec<_>, Vec<_>) = self.reports.iter().partition(|(node, _)| self.is_stalled(**node));
        let full: Vec<_> = serving.into_iter().filter(|(_, report)| report.is_full()).collect();
        let mut faults = Vec::new();
        if NAMED_MAX < stalled.len() {
            faults.push(format!("{} nodes are stalled", stalled.len()));
        } else {
            faults.extend(stalled.iter().map(|(node, report)| {
                let cause = match report.is_full() {
                    true => "a metadata disk is full; `stonecrop admin disk add` gives the node a larger one",
                    false => "its metadata reads time out",
                };
                format!("node {} is stalled ({cause})", node.0)
            }));
        }
        match full.len() {
            1 if node_count < 2 => faults.push("a metadata disk is full".to_owned()),
            ..=NAMED_MAX => {
                faults.extend(full.iter().map(|(node, _)| format!("a metadata disk of node {} is full", node.0)));
            }
            count => faults.push(format!("metadata disks of {count} nodes are full")),
        }
        faults
    }
}
