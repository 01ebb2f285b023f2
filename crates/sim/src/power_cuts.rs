//! Repeated power cuts at random I/O calls on the same disks. Before some cuts, I/O calls fail, including syncs, and
//! the process is killed. The next process then sees unsynced data in the page cache, which the power cut discards.

use std::time::Duration;

use anyhow::Context;
use env::{Failure, RealClock, SimFiles};
use futures_util::future::join_all;

use store::bucket::NewBucket;

use crate::node::Node;
use crate::rng::Rng;
use crate::writer::{BUCKET, Writer};

/// Maximum number of I/O calls in a round before the power cut.
const CALLS_MAX: u64 = 1500;
/// Number of I/O failures that are injected before a simulated process kill.
const FAILURES: u64 = 6;
/// Operations per writer before a simulated process kill, and again between the kill and the power cut.
const OPERATIONS_OF_KILLED: u64 = 15;
/// Maximum operations per writer in one round. The power cut usually comes first.
const OPERATIONS_MAX: u64 = 200;
const WRITERS: u64 = 4;
/// Power cuts per cluster. The next cluster uses the next seed. A node does not live long enough here to compact
/// deleted data, so its in-memory disks grow by 100 MiB per cut.
const CUTS_PER_CLUSTER: usize = 40;
/// The time after which a step counts as hung.
const STEP_TIMEOUT: Duration = Duration::from_secs(300);

/// A test that subjects one node to a series of simulated power cuts.
#[derive(Clone, Copy, Debug)]
pub struct PowerCuts {
    /// Number of power cuts to simulate.
    pub cuts: u64,
    /// Number of disks of the node.
    pub disk_count: usize,
    /// The seed, which determines the workload, the fault timing and the damage. Threads interleave freely, so runs are
    /// similar but not identical.
    pub seed: u64,
}

/// Statistics of a series of power cuts that found no violation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Power cuts.
    pub cuts: u64,
    /// Number of process kills after injected I/O failures.
    pub kills: u64,
    /// Number of operations that the store acknowledged.
    pub acknowledged: u64,
    /// Number of objects that were read back and compared with the acknowledged operations.
    pub checked: u64,
}

impl PowerCuts {
    /// Runs the series of power cuts.
    ///
    /// # Errors
    ///
    /// Returns [`crate::Violation`] if acknowledged data is not found, and another error if the node fails to restart.
    pub async fn run(self) -> anyhow::Result<Counts> {
        let mut counts = Counts::default();
        for (seed, first) in (self.seed..).zip((0..self.cuts).step_by(CUTS_PER_CLUSTER)) {
            let cuts = (self.cuts - first).min(CUTS_PER_CLUSTER as u64);
            let series = Self { cuts, seed, ..self };
            series.run_cluster(&mut counts).await.with_context(|| format!("cluster with seed {seed}"))?;
        }
        Ok(counts)
    }

    /// Runs the series of power cuts on one cluster.
    async fn run_cluster(self, counts: &mut Counts) -> anyhow::Result<()> {
        let rng = Rng::new(self.seed);
        let mut files = SimFiles::new(self.seed);
        let mut writers: Vec<_> =
            (0..WRITERS).map(|name| Writer::new(name, self.seed.wrapping_mul(31).wrapping_add(name))).collect();
        let node = Node::start(&files, self.disk_count, self.seed).await.context("first start")?;
        node.store.buckets().create(NewBucket::new(BUCKET, "root")).await?;
        node.stop().await?;
        for cut in 0..self.cuts {
            let mut node = Node::start(&files, self.disk_count, rng.below(u64::MAX))
                .await
                .with_context(|| format!("start after {cut} cuts"))?;
            for writer in &mut writers {
                counts.checked += writer.verify(&node.store).await.with_context(|| format!("after {cut} cuts"))?;
            }
            let mut operations_max = OPERATIONS_MAX;
            if rng.below(2) == 0 {
                (0..FAILURES).for_each(|_| files.fail_call(files.calls() + rng.below(CALLS_MAX / 4), Failure::Io));
                work(&mut writers, &node, OPERATIONS_OF_KILLED).await?;
                files = files.kill();
                stop_uncleanly(node).await?;
                let context = || format!("killed after {cut} cuts");
                node = Node::start(&files, self.disk_count, rng.below(u64::MAX)).await.with_context(context)?;
                for writer in &mut writers {
                    counts.checked += writer.verify(&node.store).await.with_context(context)?;
                }
                operations_max = OPERATIONS_OF_KILLED;
                counts.kills += 1;
            }
            files.fail_call(files.calls() + rng.below(CALLS_MAX), Failure::Crash);
            work(&mut writers, &node, operations_max).await?;
            stop_uncleanly(node).await?;
            files = files.power_cut(rng.below(u64::MAX));
            counts.cuts += 1;
        }
        let node = Node::start(&files, self.disk_count, self.seed).await.context("last start")?;
        for writer in &mut writers {
            counts.checked += writer.verify(&node.store).await.context("after the last cut")?;
            counts.acknowledged += writer.acknowledged();
        }
        node.stop().await?;
        Ok(())
    }
}

async fn work(writers: &mut [Writer], node: &Node, operations_max: u64) -> anyhow::Result<()> {
    let work = join_all(writers.iter_mut().map(|writer| writer.work(&node.store, operations_max)));
    env::timeout(&RealClock::new(), STEP_TIMEOUT, work).await.map(drop).context("a request hangs")
}

/// Stops a node whose disks may have lost power. The stop may fail, but it must end.
async fn stop_uncleanly(node: Node) -> anyhow::Result<()> {
    env::timeout(&RealClock::new(), STEP_TIMEOUT, node.stop()).await.map(drop).context("the stop hangs")
}
