//! [`Observation`]: the state of the node and the cluster at scrape time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster::{Cluster, Health, HealthStatus, MetadataReport, Overview, PrefetchCounts, UnreadableObjects};
use env::{Env, ProcessUsage};
use store::bucket::{Bucket, Usage};
use store::{BundleReport, Freshness, RewriteReport, Status};
use tokio::sync::watch;

use crate::api::AdminState;

/// The cache lifetime of [`Holdings`]. A refresh queries other nodes and sums the usage of every bucket.
const HOLDINGS_AGE_MAX: Duration = Duration::from_secs(15);

/// The time that a metrics scrape waits for a refresh of the cached cluster usage. Stale values are better than no
/// response.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The state of the node and the cluster at one point in time.
pub(super) struct Observation {
    pub(super) node: u64,
    pub(super) status: Status,
    pub(super) health_status: HealthStatus,
    pub(super) health: Health,
    pub(super) metadata: Option<MetadataReport>,
    pub(super) role: cluster::Role,
    pub(super) prefetch: PrefetchCounts,
    pub(super) jobs: Vec<jobs::JobStatus>,
    pub(super) bundles: Option<BundleReport>,
    pub(super) process: Option<ProcessUsage>,
    /// The disks of this node that respond.
    pub(super) disks: Vec<DiskSpace>,
    pub(super) holdings: Option<Arc<Holdings>>,
    /// The numbers of the cluster's disks for shards that respond, and that do not respond.
    pub(super) shard_disks: (u64, u64),
    /// The number of disks whose shards are still being copied or rebuilt.
    pub(super) disks_being_filled: u64,
    /// The current time, in seconds since the Unix epoch.
    pub(super) now: f64,
    /// The time of the observation, on the monotonic clock.
    pub(super) at: Duration,
}

/// The space of a disk of this node, in bytes.
pub(super) struct DiskSpace {
    pub(super) id: String,
    pub(super) path: String,
    pub(super) total: u64,
    pub(super) free: u64,
    pub(super) shards: u64,
    pub(super) usage: cluster::DiskUsage,
}

/// The cached capacity and bucket usage of the cluster.
pub(super) struct Holdings {
    pub(super) overview: Overview,
    pub(super) buckets: Vec<(Bucket, Usage)>,
    pub(super) rewrite: Option<RewriteReport>,
    unreadable: UnreadableObjects,
    /// The time at which the cached cluster usage was collected, on the monotonic clock.
    pub(super) at: Duration,
}

impl Holdings {
    /// Returns the numbers of nodes that respond and that do not respond.
    pub(super) fn nodes(&self) -> (u64, u64) {
        let down = self.overview.nodes.iter().filter(|node| node.state == "down").count() as u64;
        (self.overview.nodes.len() as u64 - down, down)
    }

    /// Returns the total usage of all buckets.
    pub(super) fn usage(&self) -> Usage {
        self.buckets.iter().fold(Usage::default(), |sum, (_, usage)| Usage {
            objects: sum.objects + usage.objects,
            bytes: sum.bytes + usage.bytes,
            uploads: sum.uploads.plus(usage.uploads),
        })
    }
}

/// Samples the state of the node and the cluster for metrics, and caches the parts that are expensive to collect.
#[derive(Clone)]
pub(super) struct Observer {
    env: Env,
    state: AdminState,
    latest: Arc<watch::Sender<Option<Arc<Holdings>>>>,
    /// The warnings at the last refresh, even if it has failed.
    warnings: Arc<watch::Sender<Vec<String>>>,
    /// Whether a refresh of the cached cluster usage is in progress.
    is_counting: Arc<AtomicBool>,
}

impl Observer {
    pub(super) fn new(env: Env, state: AdminState) -> Self {
        Self { env, state, latest: Arc::default(), warnings: Arc::default(), is_counting: Arc::default() }
    }

    /// Samples the current state of the node and the cluster.
    pub(super) async fn look(&self) -> Observation {
        let AdminState { cluster, maintenance, .. } = &self.state;
        let (holdings, disks) = tokio::join!(self.holdings(), DiskSpace::of_node(cluster));
        #[expect(clippy::cast_precision_loss, reason = "exact up to 2^53")]
        let now = self.env.clock.now().0 as f64 / 1000.0;
        let mut health_status = maintenance.health_status();
        if let Some(holdings) = &holdings {
            health_status = health_status.with_unreadable(&holdings.unreadable);
        }
        health_status = health_status.with_warnings(self.warnings.borrow().clone());
        if let Some(rewrite) = holdings.as_ref().and_then(|holdings| holdings.rewrite.as_ref()) {
            health_status = rewrite.add_to(health_status);
        }
        Observation {
            node: cluster.node().0,
            role: cluster.role(),
            status: maintenance.status(),
            health_status,
            health: cluster.health(),
            metadata: cluster.mirrors().reports().remove(&cluster.node()),
            prefetch: cluster.engine().prefetch_counts(),
            jobs: cluster.jobs().statuses(),
            bundles: maintenance.packer().report().await.ok(),
            process: self.env.blocking(ProcessUsage::read).await,
            disks,
            holdings,
            shard_disks: self.shard_disks(),
            disks_being_filled: self.disks_being_filled(),
            now,
            at: self.env.clock.monotonic(),
        }
    }

    fn shard_disks(&self) -> (u64, u64) {
        let topology = self.state.cluster.topology();
        let online = topology.shard_disks().filter(|(_, disk)| disk.is_responsive()).count() as u64;
        (online, topology.shard_disks().count() as u64 - online)
    }

    fn disks_being_filled(&self) -> u64 {
        let topology = self.state.cluster.topology();
        let slots = topology.slots();
        let filled = slots.filter(|slot| slot.settled().is_some()).filter_map(|slot| slot.write_target());
        filled.collect::<BTreeSet<_>>().len() as u64
    }

    /// Returns the cluster's usage. Returns the last known values without a quorum, or if a slow node delays the
    /// refresh.
    async fn holdings(&self) -> Option<Arc<Holdings>> {
        let now = self.env.clock.monotonic();
        let is_fresh =
            |latest: &Option<Arc<Holdings>>| latest.as_ref().is_some_and(|latest| now < latest.at + HOLDINGS_AGE_MAX);
        let mut latest = self.latest.subscribe();
        if is_fresh(&latest.borrow()) || !self.state.cluster.health().can_commit {
            return latest.borrow().clone();
        }
        if !self.is_counting.swap(true, Ordering::AcqRel) {
            let this = self.clone();
            let count = async move {
                let counted = this.count(now).await;
                let mut warnings = crate::api::jobs::warnings(&this.state).await;
                warnings.extend(counted.as_ref().err().map(|error| format!("the usage is unknown ({error})")));
                this.warnings.send_replace(warnings);
                if let Ok(counted) = counted {
                    this.latest.send_replace(Some(Arc::new(counted)));
                }
                this.is_counting.store(false, Ordering::Release);
            };
            drop(self.env.spawn.task("cluster usage refresh", Box::pin(count)));
        }
        tokio::select! {
            counted = latest.wait_for(is_fresh) => drop(counted),
            () = self.env.clock.sleep(TIMEOUT) => {}
        }
        latest.borrow().clone()
    }

    async fn count(&self, at: Duration) -> Result<Holdings, Box<dyn std::error::Error + Send + Sync>> {
        let (overview, buckets) =
            tokio::join!(self.state.cluster.overview(), self.state.store.buckets().all_with_usage());
        let unreadable = self.state.maintenance.unreadable_objects().await?;
        let rewrite = self.state.maintenance.rewriter().report(Freshness::LastPass).await.ok();
        Ok(Holdings { overview: overview?, buckets: buckets?, rewrite, unreadable, at })
    }
}

impl DiskSpace {
    /// Measures the disks of this node that respond.
    pub(super) async fn of_node(cluster: &Cluster) -> Vec<Self> {
        let mut disks = Vec::new();
        for disk in cluster.topology().local_disks() {
            let Ok(usage) = disk.usage().await else { continue };
            disks.push(Self {
                id: format!("{:032x}", disk.identity().disk_id),
                path: disk.path().display().to_string(),
                total: usage.total,
                free: usage.available,
                shards: usage.live,
                usage: cluster::DiskUsage::of(cluster, disk, &usage),
            });
        }
        disks
    }
}
