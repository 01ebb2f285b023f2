//! [`LocalSpace`]: reports the usage of this node's disks, and runs the steps of their compaction.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use disk::{Disk, SweepStep};
use env::Env;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared, join_all};
use jobs::JobHandle;
use meta::Consensus;
use parking_lot::Mutex;
use placement::{DiskId, NodeId};

use super::{DiskUsage, SpaceCall, SpaceReport, Sweeps};
use crate::cluster::Cluster;
use crate::raft::RaftConsensus;
use crate::rpc::{Call, Handler, HandlerFuture, Response};
use crate::topology::Publisher;

/// The time after which a step starts no further work.
const STEP_TIME: Duration = Duration::from_secs(1);
/// Timeout for a disk to report its usage.
const USAGE_TIMEOUT: Duration = Duration::from_secs(3);

type Compacting = Shared<BoxFuture<'static, Result<(), String>>>;

/// The requested compaction of this node's metadata, which outlasts the steps that wait for it.
#[derive(Clone, Default)]
pub(crate) struct MetadataCompaction(Arc<Mutex<Option<Compacting>>>);

/// Responds to [`SpaceCall`]s for this node.
pub(crate) struct LocalSpace {
    env: Env,
    node: NodeId,
    publisher: Arc<Publisher>,
    consensus: Arc<RaftConsensus>,
    metadata: MetadataCompaction,
}

impl LocalSpace {
    pub(crate) fn of(cluster: &Cluster) -> Self {
        Self {
            env: cluster.env.clone(),
            node: cluster.node(),
            publisher: cluster.publisher.clone(),
            consensus: cluster.consensus.clone(),
            metadata: cluster.metadata_compaction.clone(),
        }
    }

    /// Makes the workers that compact the metadata and each disk parts of `job`.
    pub(crate) async fn connect_workers(self, job: JobHandle) {
        self.consensus.engine().report_to(&job);
        let mut topologies = self.publisher.subscribe();
        loop {
            self.publisher.current().local_disks().for_each(|disk| disk.report_to(&job));
            if topologies.changed().await.is_err() {
                return;
            }
        }
    }

    pub(super) async fn respond(&self, call: SpaceCall) -> SpaceReport {
        let report = match call {
            SpaceCall::Usage => SpaceReport::default(),
            SpaceCall::Begin => self.begin(),
            SpaceCall::Step(sweeps) if sweeps.is_empty() => self.compact_metadata().await,
            SpaceCall::Step(sweeps) => self.sweep_disks(sweeps).await,
        };
        SpaceReport { usages: self.usages().await, ..report }
    }

    async fn usages(&self) -> BTreeMap<DiskId, DiskUsage> {
        let disks: Vec<Arc<Disk>> = self.publisher.current().local_disks().cloned().collect();
        let measure = |disk: Arc<Disk>| async move {
            let usage = env::timeout(self.env.clock.as_ref(), USAGE_TIMEOUT, disk.usage()).await?.ok()?;
            Some((DiskId(disk.identity().disk_id), DiskUsage::of(self.consensus.engine(), &disk, &usage)))
        };
        join_all(disks.into_iter().map(measure)).await.into_iter().flatten().collect()
    }

    fn begin(&self) -> SpaceReport {
        // An earlier compaction of the metadata may predate the deletions that this one is to free.
        *self.metadata.0.lock() = None;
        let (mut sweeps, mut obstacles) = (Sweeps::new(), Vec::new());
        for (id, disk) in self.publisher.current().disks().iter().filter(|(_, disk)| disk.node == self.node) {
            match disk.local() {
                Some(local) => drop(sweeps.insert(*id, local.newest_extent())),
                None => obstacles.push(format!("disk {} is not in service", disk.path.display())),
            }
        }
        SpaceReport { next: Some(sweeps), obstacles, ..SpaceReport::default() }
    }

    async fn sweep_disks(&self, sweeps: Sweeps) -> SpaceReport {
        let end = self.env.clock.monotonic() + STEP_TIME;
        let results = join_all(sweeps.iter().map(|(id, last)| self.sweep_disk(*id, *last, end))).await;
        let (mut left, mut obstacles) = (Sweeps::new(), Vec::new());
        for (sweep, result) in sweeps.into_iter().zip(results) {
            match result {
                Ok(is_finished) => left.extend((!is_finished).then_some(sweep)),
                Err(obstacle) => obstacles.push(obstacle),
            }
        }
        SpaceReport { next: Some(left), obstacles, ..SpaceReport::default() }
    }

    /// Compacts the extents of a disk up to number `last`, until the time `end`. Returns whether all are done.
    async fn sweep_disk(&self, id: DiskId, last: u32, end: Duration) -> Result<bool, String> {
        let disk = self.publisher.current().disks().get(&id).and_then(|disk| disk.local().cloned());
        let disk = disk.ok_or_else(|| format!("disk {id} has left service"))?;
        let reason = loop {
            match disk.sweep(last).await {
                Ok(SweepStep::Advanced) if self.env.clock.monotonic() < end => {}
                Ok(SweepStep::Advanced) => return Ok(false),
                Ok(SweepStep::Finished) => return Ok(true),
                Ok(SweepStep::Damaged) => break "extents with damaged shards are kept until their repair".to_owned(),
                Ok(SweepStep::NoRoom) => break "other files have taken the space that compaction needs".to_owned(),
                Err(error) => break error.to_string(),
            }
        };
        Err(format!("disk {}: {reason}", disk.path().display()))
    }

    async fn compact_metadata(&self) -> SpaceReport {
        let consensus = self.consensus.clone();
        let compact = async move {
            // The read waits until this node has applied the deletions.
            consensus.read().await.map(drop).map_err(|error| error.to_string())?;
            consensus.engine().compact().await
        };
        let compacting = self.metadata.0.lock().get_or_insert_with(|| compact.boxed().shared()).clone();
        let outcome = env::timeout(self.env.clock.as_ref(), STEP_TIME, compacting).await;
        let next = outcome.is_none().then(Sweeps::new);
        let failure = outcome.and_then(Result::err).map(|reason| format!("the metadata cannot be compacted: {reason}"));
        SpaceReport { next, obstacles: Vec::from_iter(failure), ..SpaceReport::default() }
    }
}

impl Handler for LocalSpace {
    fn handle(&self, _: NodeId, call: Call) -> HandlerFuture<'_> {
        Box::pin(async move { Some(Response::new(&self.respond(call.parse()?).await)) })
    }
}
