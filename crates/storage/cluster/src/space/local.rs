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
use crate::metadata_access::MetadataAccess;
use crate::rpc::{Call, Handler, HandlerFuture};
use crate::topology::Publisher;

/// The time for which a step waits for its work.
const STEP_TIME: Duration = Duration::from_secs(1);
/// Timeout for a disk to report its usage.
const USAGE_TIMEOUT: Duration = Duration::from_secs(3);

type Compacting = Shared<BoxFuture<'static, Result<(), String>>>;

/// The files that one compaction covers.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    /// The extents of a disk, up to the given number.
    Extents(DiskId, u32),
    Metadata,
}

/// The requested compactions of this node, which outlast the steps that wait for them.
#[derive(Clone, Default)]
pub(crate) struct Compactions(Arc<Mutex<BTreeMap<Target, Compacting>>>);

/// Responds to [`SpaceCall`]s for this node.
pub(crate) struct LocalSpace {
    env: Env,
    node: NodeId,
    publisher: Arc<Publisher>,
    consensus: Arc<MetadataAccess>,
    compactions: Compactions,
}

impl LocalSpace {
    pub(crate) fn of(cluster: &Cluster) -> Self {
        Self {
            env: cluster.env.clone(),
            node: cluster.node(),
            publisher: cluster.publisher.clone(),
            consensus: cluster.consensus.clone(),
            compactions: cluster.compactions.clone(),
        }
    }

    /// Makes the workers that compact the metadata and each disk parts of `job`.
    pub(crate) async fn connect_workers(self, job: JobHandle) {
        if let Some(local) = self.consensus.local() {
            local.raft.engine().report_to(&job);
        }
        let mut topologies = self.publisher.subscribe();
        loop {
            self.publisher.current().local_disks().for_each(|disk| disk.report_to(&job));
            // An abandoned compaction must not keep the files of a closed disk open.
            self.compactions.0.lock().retain(|target, _| match target {
                Target::Extents(id, _) => self.local_disk(*id).is_some(),
                Target::Metadata => true,
            });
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

    fn local_disk(&self, id: DiskId) -> Option<Arc<Disk>> {
        self.publisher.current().disks().get(&id)?.local().cloned()
    }

    async fn usages(&self) -> BTreeMap<DiskId, DiskUsage> {
        let disks: Vec<Arc<Disk>> = self.publisher.current().local_disks().cloned().collect();
        let measure = |disk: Arc<Disk>| async move {
            let usage = env::timeout(self.env.clock.as_ref(), USAGE_TIMEOUT, disk.usage()).await?.ok()?;
            Some((DiskId(disk.identity().disk_id), DiskUsage::with_mirror(&self.consensus, &disk, &usage)))
        };
        join_all(disks.into_iter().map(measure)).await.into_iter().flatten().collect()
    }

    fn begin(&self) -> SpaceReport {
        // An earlier compaction may predate the deletions that this one is to free.
        self.compactions.0.lock().clear();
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
        let results = join_all(sweeps.iter().map(|(id, last)| self.sweep_disk(*id, *last))).await;
        let (mut left, mut obstacles) = (Sweeps::new(), Vec::new());
        for (sweep, result) in sweeps.into_iter().zip(results) {
            match result {
                None => left.extend([sweep]),
                Some(outcome) => obstacles.extend(outcome.err()),
            }
        }
        SpaceReport { next: Some(left), obstacles, ..SpaceReport::default() }
    }

    /// Continues the compaction of the extents of a disk up to number `last`. Returns its outcome once it has ended.
    async fn sweep_disk(&self, id: DiskId, last: u32) -> Option<Result<(), String>> {
        let disk = self.local_disk(id);
        let sweep = async move {
            let disk = disk.ok_or_else(|| format!("disk {id} has left service"))?;
            let reason = loop {
                match disk.sweep(last).await {
                    Ok(SweepStep::Advanced) => {}
                    Ok(SweepStep::Finished) => return Ok(()),
                    Ok(SweepStep::Damaged) => {
                        break "extents with damaged shards are kept until their repair".to_owned();
                    }
                    Ok(SweepStep::NoRoom) => break "other files have taken the space that compaction needs".to_owned(),
                    Err(error) => break error.to_string(),
                }
            };
            Err(format!("disk {}: {reason}", disk.path().display()))
        };
        self.advance(Target::Extents(id, last), sweep.boxed()).await
    }

    /// Waits for the compaction of `target` for one step, and starts it as `work` if it has not begun.
    async fn advance(
        &self,
        target: Target,
        work: BoxFuture<'static, Result<(), String>>,
    ) -> Option<Result<(), String>> {
        let compacting = self.compactions.0.lock().entry(target).or_insert_with(|| work.shared()).clone();
        env::timeout(self.env.clock.as_ref(), STEP_TIME, compacting).await
    }

    async fn compact_metadata(&self) -> SpaceReport {
        let Some(consensus) = self.consensus.local().map(|local| local.raft.clone()) else {
            return SpaceReport::default();
        };
        let compact = async move {
            // The read waits until this node has applied the deletions.
            consensus.read().await.map(drop).map_err(|error| error.to_string())?;
            consensus.engine().compact().await
        };
        let outcome = self.advance(Target::Metadata, compact.boxed()).await;
        let next = outcome.is_none().then(Sweeps::new);
        let failure = outcome.and_then(Result::err).map(|reason| format!("the metadata cannot be compacted: {reason}"));
        SpaceReport { next, obstacles: Vec::from_iter(failure), ..SpaceReport::default() }
    }
}

impl Handler for LocalSpace {
    fn handle(&self, _: NodeId, call: Call) -> HandlerFuture<'_> {
        Box::pin(async move { Some(self.respond(call.parse()?).await.response()) })
    }
}
