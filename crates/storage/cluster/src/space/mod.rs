//! The live and the reclaimable bytes of each disk, and compaction on all nodes at an operator's request.
//!
//! `local` responds for one node. `run` drives the nodes through a compaction, one short call after the other.

mod local;
mod run;

use std::collections::BTreeMap;
use std::time::Duration;

use disk::{Disk, Usage};
use futures_util::future::join_all;
use meta_engine::MirrorUsage;
use placement::{DiskId, NodeId};
use serde::{Deserialize, Serialize};

use crate::cluster::Cluster;
use crate::disks::meta_directory;
use crate::metadata_access::MetadataAccess;
use crate::node_queries::report_deadline;
use crate::rpc::{Call, Method, Response};
pub(crate) use local::{Compactions, LocalSpace};
pub use run::CompactionRun;

/// The division of a disk's files, in bytes. Both parts include the disk's mirror of the metadata.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskUsage {
    /// The records and the metadata that are in use.
    pub live: u64,
    /// Deleted data, padding, and the closed segments of the metadata log.
    pub reclaimable: u64,
    /// The part of `live` in orphans that wait for the end of their quarantine. It is sent after the report.
    #[serde(skip)]
    pub spared: u64,
}

/// The newest extent of each disk that a compaction has not finished.
type Sweeps = BTreeMap<DiskId, u32>;

/// The arguments of [`Method::Space`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum SpaceCall {
    /// Only reports the usage.
    Usage,
    /// Begins a compaction.
    Begin,
    /// Continues the compaction of the given disks for a few seconds. Without any, continues that of the metadata.
    Step(Sweeps),
}

/// The result of [`Method::Space`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct SpaceReport {
    usages: BTreeMap<DiskId, DiskUsage>,
    /// The argument of the next step, or `None` if the node has no further work.
    next: Option<Sweeps>,
    /// The reasons why this call has left garbage behind.
    obstacles: Vec<String>,
}

impl SpaceReport {
    /// Encodes the report, followed by the spared bytes of each of its disks.
    fn response(&self) -> Response {
        Response::new(&(self, Vec::from_iter(self.usages.values().map(|usage| usage.spared))))
    }

    /// Decodes the head of a response. Release 0.8 sends no spared bytes.
    fn parse(head: &[u8]) -> Result<Self, String> {
        let (mut report, rest): (Self, _) = postcard::take_from_bytes(head).map_err(|error| error.to_string())?;
        let spared: Vec<u64> = postcard::from_bytes(rest).unwrap_or_default();
        report.usages.values_mut().zip(spared).for_each(|(usage, spared)| usage.spared = spared);
        Ok(report)
    }
}

impl DiskUsage {
    /// Combines the `usage` of a local `disk` of `cluster` with that of the mirror on it. Performs no I/O.
    pub fn of(cluster: &Cluster, disk: &Disk, usage: &Usage) -> Self {
        Self::with_mirror(&cluster.consensus, disk, usage)
    }

    fn with_mirror(access: &MetadataAccess, disk: &Disk, usage: &Usage) -> Self {
        let directory = meta_directory(disk.path());
        let has_mirror = access.mirrors().iter().any(|it| it.in_service && it.complete && it.directory == directory);
        let mirror = if has_mirror { access.raft().engine().mirror_usage() } else { MirrorUsage::default() };
        Self {
            live: usage.live + mirror.live,
            reclaimable: usage.extents.saturating_sub(usage.live) + mirror.reclaimable,
            spared: disk.spared().map_or(0, |spared| spared.bytes),
        }
    }

    /// Returns the live and the reclaimable bytes together.
    pub fn total(self) -> u64 {
        self.live + self.reclaimable
    }
}

impl Cluster {
    /// Returns the usage of the disks of all nodes that report it. Releases up to 0.7 do not.
    pub async fn disk_usages(&self) -> BTreeMap<DiskId, DiskUsage> {
        let topology = self.topology();
        let query = |node| self.call_space(node, SpaceCall::Usage, report_deadline(&topology, node));
        let reports = join_all(self.all_nodes().into_iter().map(query)).await;
        reports.into_iter().flatten().flat_map(|report| report.usages).collect()
    }

    fn all_nodes(&self) -> Vec<NodeId> {
        let others = self.links.peers.nodes().into_iter().filter(|node| *node != self.node());
        others.chain([self.node()]).collect()
    }

    async fn call_space(&self, node: NodeId, call: SpaceCall, deadline: Duration) -> Result<SpaceReport, String> {
        if node == self.node() {
            let local = LocalSpace::of(self);
            let report = env::timeout(self.env.clock.as_ref(), deadline, Box::pin(local.respond(call))).await;
            return report.ok_or_else(|| "a disk is not responding".to_owned());
        }
        let response = self.links.peers.call(node, Call::new(Method::Space, &call, deadline)).await;
        SpaceReport::parse(&response.map_err(|error| error.to_string())?.head)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_space_calls() {
        let mut samples = golden::Samples::new("call-space");
        let sweeps = Sweeps::from([(DiskId(9), 300)]);
        samples.add_postcard(8, "usage", &SpaceCall::Usage);
        samples.add_postcard(8, "begin", &SpaceCall::Begin);
        samples.add_postcard(8, "step", &SpaceCall::Step(sweeps.clone()));
        let usages = BTreeMap::from([(DiskId(9), DiskUsage { live: 301, reclaimable: 302, spared: 0 })]);
        let mut report = SpaceReport { usages, next: Some(sweeps), obstacles: vec!["why".into()] };
        samples.add_postcard(8, "report", &report);
        assert_eq!(SpaceReport::parse(&Response::new(&report).head).unwrap(), report);
        report.usages.values_mut().for_each(|usage| usage.spared = 303);
        assert_eq!(SpaceReport::parse(&report.response().head).unwrap(), report);
        samples.add(9, "report with spared bytes", report.response().head.to_vec());
        samples.check();
    }
}
