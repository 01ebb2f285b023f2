//! [`Store`]: the entry point of all operations.

use std::sync::Arc;
use std::time::Duration;

use cluster::{Cluster, HealthStatus, Provenance};
use disk::Disk;
use env::Env;
use meta::level;
use tokio::sync::mpsc;

use crate::annotation::Annotations;
use crate::body_store::BodyStore;
use crate::bucket::Buckets;
use crate::budget::{MemoryBudget, Reservation};
use crate::class::StorageClasses;
use crate::error::Result;
use crate::events::{EventState, Events};
use crate::gate::{Examined, Gate};
use crate::keys::ObjectKeys;
use crate::list::Listings;
use crate::maintenance::{BundleConfig, Maintenance, Queues, RewriteHints, remove_scratch_files};
use crate::metadata::Metadata;
use crate::multipart::upload::Uploads;
use crate::object_settings::ObjectSettings;
use crate::read::member_cache::MemberCache;
use crate::replication::{Scans, Transfers};
use crate::shadow::{ShadowState, Shadows};
use crate::shards::Shards;
use crate::snapshot::{HeldCache, Schedule, Snapshots};
use crate::tier::Tiers;
use crate::write::hash_pool::HashPool;
use crate::write::shard_unit::{HardDisks, ShardUnits};

/// Capacity of the repair and discard queues. The shard audit and orphan collection find whatever overflows.
const QUEUE_SIZE: usize = 4096;

/// The schedule on which incomplete multipart uploads are aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UploadExpiry {
    /// The time from the creation of an upload to its expiry.
    pub age: Duration,
    /// The interval between two searches for expired uploads.
    pub interval: Duration,
}

/// Settings of a store.
#[derive(Clone, Debug)]
pub struct StoreConfig {
    /// Bodies up to this size are stored inline in the metadata, in bytes.
    pub inline_size_max: usize,
    /// Size of the data shards of a full stripe, in bytes. Hard disks get a multiple of it.
    pub shard_unit: usize,
    /// The evidence by which a disk counts as a hard disk.
    pub hard_disks: HardDisks,
    /// Memory that all bodies in flight may use together, in bytes. It also determines the stripes in flight and the
    /// read-ahead of each transfer.
    pub memory_size_max: usize,
    /// Memory that buffers slow uploads in addition to their quarter of `memory_size_max`, in bytes.
    pub slow_upload_size_extra: usize,
    /// Size of the read cache, in bytes.
    pub cache_size_max: usize,
    /// How long a new request may wait for memory. An upload in progress may wait twice as long.
    pub timeout: Duration,
    /// The minimum time before a shard write counts as slow. A write that has its quorum waits at least this long for
    /// the remaining shards. A write without its quorum waits at least four times as long before it hedges.
    /// Reads avoid no disk that responds within half of this time.
    pub shard_timeout: Duration,
    /// Number of threads that compute ETags. One serves 16 uploads at 8 GB/s. More threads divide the uploads among
    /// them and leave SIMD lanes empty, at several times the CPU time.
    pub etag_threads: usize,
    /// Number of threads that compute the SHA-256 of signed payloads and of checksums.
    pub sha256_threads: usize,
    /// Duration of an intent epoch. The shards of interrupted writes become orphans after two epochs.
    pub epoch_period: Duration,
    /// The running time for which orphaned shards and the unused objects at tiers are kept (I32, I33).
    pub quarantine: Duration,
    /// Maximum interval between two searches of all shards for orphans.
    pub orphan_period_max: Duration,
    /// Maximum number of entries of the write index that one step of a shard audit or of a rebuild reads.
    pub scan_entries_max: usize,
    /// Interval between scrub passes over a disk, and the target duration of a pass.
    pub scrub_period: Duration,
    /// Interval between routine shard audits, which compare all manifests with the disk indexes.
    pub audit_period: Duration,
    /// Length of a day in lifecycle rules. Their indexes are checked at least ten times per such day.
    pub lifecycle_day: Duration,
    /// The expiry of incomplete multipart uploads. With `None`, only lifecycle rules abort them.
    pub upload_expiry: Option<UploadExpiry>,
    /// How far a received version id may be ahead of this cluster's clock, below feature level 8.
    pub version_id_lead_max: Duration,
    /// Rate limit of repair I/O, in bytes per second. It does not apply to stripes without a spare shard. `None`
    /// derives the limit from this node's hardware, and applies it only while clients use the node.
    pub repair_rate: Option<u64>,
    /// Number of cores that the process may use.
    pub core_count: usize,
    /// The shortest pause between two passes of the rewriter that find nothing to move.
    pub rewrite_pause_min: Duration,
    /// The time after which a closed pool is sealed although requests may still write to it. Their commits then fail.
    pub seal_delay_max: Duration,
    /// The time after which a removed tier that keeps refusing deletions is dropped with its unused objects.
    pub deletion_delay_max: Duration,
    /// The settings for bundles of small objects.
    pub bundles: BundleConfig,
    /// The default snapshot schedule, for buckets that have none of their own. It does not apply to forks.
    pub snapshots: Option<Schedule>,
    /// The age at which a backup is overdue, if the operator has set one.
    pub backup_age_max: Option<Duration>,
    /// The number of events that the queue of a failing notification target keeps.
    pub queued_events_max: u64,
    /// Records that the garbage collection scan reads in one step.
    pub scan_step_size: usize,
    /// Size of the references that the garbage collection scan sorts in memory, in bytes. Each takes 17 bytes. The scan
    /// uses at most a quarter of `memory_size_max`.
    pub scan_run_size_max: usize,
    /// Minimum sleep after each step of the garbage collection scan.
    pub scan_rest_min: Duration,
    /// Maximum interval between two garbage collection scans, however long the first one took.
    pub scan_interval_max: Duration,
    /// Whether the operator has declared the store a copy, which deletes nothing at its tiers.
    pub provenance: Provenance,
}

impl StoreConfig {
    /// Returns the quarantine as a number of intent epochs.
    pub(crate) fn quarantine_epochs(&self) -> u64 {
        u64::try_from(self.quarantine.as_nanos().div_ceil(self.epoch_period.as_nanos().max(1))).unwrap_or(u64::MAX)
    }

    /// Returns the delay after an audit that has failed after the time `took`. Retries take a tenth of the time.
    pub(crate) fn audit_retry_delay(&self, took: Duration) -> Duration {
        (took * 10).max(self.epoch_period).min(self.audit_period)
    }
}

impl Default for StoreConfig {
    fn default() -> Self {
        const DAY: Duration = Duration::from_secs(24 * 3600);
        Self {
            inline_size_max: 16 << 10,
            shard_unit: 512 << 10,
            hard_disks: HardDisks::ByKind,
            memory_size_max: 128 << 20,
            slow_upload_size_extra: 0,
            cache_size_max: 64 << 20,
            timeout: Duration::from_secs(20),
            shard_timeout: Duration::from_millis(50),
            etag_threads: 1,
            sha256_threads: 1,
            epoch_period: Duration::from_secs(600),
            quarantine: 7 * DAY,
            orphan_period_max: DAY,
            scan_entries_max: meta::query::SCAN_ENTRIES_MAX,
            scrub_period: 14 * DAY,
            audit_period: DAY,
            lifecycle_day: DAY,
            upload_expiry: None,
            version_id_lead_max: Duration::from_secs(3600),
            repair_rate: None,
            core_count: 1,
            rewrite_pause_min: Duration::from_secs(5),
            seal_delay_max: Duration::from_secs(3600),
            deletion_delay_max: DAY,
            bundles: BundleConfig::default(),
            snapshots: None,
            backup_age_max: None,
            queued_events_max: 10_000_000,
            scan_step_size: 4096,
            scan_run_size_max: 32 << 20,
            scan_rest_min: Duration::ZERO,
            scan_interval_max: Duration::from_secs(24 * 3600),
            provenance: Provenance::Detected,
        }
    }
}

/// Puts, reads, copies and deletes the objects of one cluster. Buckets, uploads, annotations, listings, object settings
/// and encryption keys each have their own handle. Clones share their state.
#[derive(Clone)]
pub struct Store {
    shared: Arc<Shared>,
}

struct Shared {
    cluster: Arc<Cluster>,
    config: StoreConfig,
    metadata: Arc<Metadata>,
    bodies: Arc<BodyStore>,
    keys: ObjectKeys,
    rewrite_hints: RewriteHints,
    held: HeldCache,
    shadows: ShadowState,
    scans: Scans,
    transfers: Transfers,
    events: EventState,
    examined: Examined,
}

impl Store {
    /// Opens the store of `cluster`. Pass the other two results to [`crate::Background::start`]; without it, nothing is
    /// repaired or collected.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn open(env: Env, cluster: Arc<Cluster>, config: StoreConfig) -> Result<(Self, Maintenance, Queues)> {
        let (fault_sender, faults) = mpsc::channel(QUEUE_SIZE);
        let (discards, discarded) = mpsc::channel(QUEUE_SIZE);
        let memory_size = config.memory_size_max;
        let metadata = Metadata::open(env.clone(), cluster.clone()).await?;
        let keys = ObjectKeys::default();
        let bodies = BodyStore {
            metadata: metadata.clone(),
            budget: MemoryBudget::for_bodies(&config, env.clock.clone()),
            md5: HashPool::md5(env.spawn.as_ref(), config.etag_threads),
            sha256: HashPool::sha256(env.spawn.as_ref(), config.sha256_threads),
            tiers: Tiers::new(&env, cluster.clone(), &config, keys.clone()),
            shards: Shards::new(env, cluster.clone(), &config, fault_sender),
            members: MemberCache::new(config.cache_size_max),
            shard_units: ShardUnits::new(&config),
            undecodable: Default::default(),
            discards,
        };
        let held = HeldCache::new(bodies.env().clock.clone());
        let (bodies, rewrite_hints) = (Arc::new(bodies), RewriteHints::default());
        let (shadows, scans) = (ShadowState::default(), Scans::default());
        let events = EventState::default();
        let transfers = Transfers::default();
        let examined = Examined::default();
        let shared = Shared {
            cluster,
            config,
            metadata,
            bodies,
            keys,
            rewrite_hints,
            held,
            shadows,
            scans,
            transfers,
            events,
            examined,
        };
        let store = Self { shared: Arc::new(shared) };
        if store.cluster().role().stores_metadata() {
            remove_scratch_files(&store).await;
        }
        let maintenance = Maintenance::new(store.clone(), memory_size);
        maintenance.register_query_handler();
        Ok((store, maintenance, Queues { faults, discarded }))
    }

    /// Returns the handle for creating, finding, configuring and deleting buckets.
    pub fn buckets(&self) -> Buckets<'_> {
        Buckets { metadata: self.metadata(), cluster: self.cluster() }
    }

    /// Returns the handle for snapshots, restores, forks, diffs and merges.
    pub fn snapshots(&self) -> Snapshots<'_> {
        let default_schedule = self.config().snapshots.as_ref();
        Snapshots {
            store: self,
            metadata: self.metadata(),
            default_schedule,
            held: &self.shared.held,
            keys: self.keys(),
        }
    }

    /// Returns the handle for defining and changing storage classes.
    pub fn classes(&self) -> StorageClasses<'_> {
        StorageClasses { store: self }
    }

    /// Returns the handle for listing keys and versions.
    pub fn listings(&self) -> Listings<'_> {
        Listings { store: self }
    }

    /// Returns the handle for notification rules and bucket events.
    pub fn events(&self) -> Events<'_> {
        Events { store: self }
    }

    /// Returns the handle for online migration from other stores.
    pub fn shadows(&self) -> Shadows<'_> {
        Shadows { store: self }
    }

    /// Checks that the feature level supports replicas and online migration.
    ///
    /// # Errors
    ///
    /// `UpgradeUnfinished`.
    pub fn require_replicas(&self) -> Result<()> {
        self.require_level(level::REPLICAS)
    }

    /// Returns the handle that permits deletions.
    pub(crate) fn gate(&self) -> Gate<'_> {
        Gate { store: self, examined: &self.shared.examined }
    }

    pub(crate) fn event_state(&self) -> &EventState {
        &self.shared.events
    }

    /// Checks that the feature level is at least `level`.
    ///
    /// # Errors
    ///
    /// `UpgradeUnfinished`.
    pub fn require_level(&self, level: level::FeatureLevel) -> Result<()> {
        Ok(level::require(self.cluster().consensus().newest().view.as_ref(), level)?)
    }

    /// Returns whether this node considers itself the leader. Two nodes can briefly both do so.
    pub fn is_leader(&self) -> bool {
        self.cluster().is_leader()
    }

    /// Returns the handle for multipart uploads.
    pub fn uploads(&self) -> Uploads<'_> {
        Uploads { store: self }
    }

    /// Returns the handle for changing the tags, access control lists, locks and encryption keys of objects.
    pub fn object_settings(&self) -> ObjectSettings<'_> {
        ObjectSettings { store: self }
    }

    /// Returns the handle for annotations.
    pub fn annotations(&self) -> Annotations<'_> {
        Annotations { store: self }
    }

    /// Returns the key provider for encrypted objects.
    pub fn keys(&self) -> &ObjectKeys {
        &self.shared.keys
    }

    /// Returns the health status: which requests can be served, and which further failures are tolerated.
    pub fn health_status(&self) -> HealthStatus {
        self.cluster().health_status()
    }

    /// Returns the numbers of the nodes whose full metadata disks make the cluster refuse new data.
    pub fn full_voters(&self) -> Vec<u64> {
        self.cluster().mirrors().full_voters().into_iter().map(|node| node.0).collect()
    }

    /// Returns the number of disks in the cluster that are believed to be reachable.
    pub(crate) fn disks_in_service(&self) -> usize {
        self.cluster().topology().disks().values().filter(|cluster_disk| cluster_disk.is_responsive()).count()
    }

    /// Returns this node's open disks.
    pub(crate) fn local_disks(&self) -> Vec<Arc<Disk>> {
        self.cluster().topology().local_disks().cloned().collect()
    }

    pub(crate) fn env(&self) -> &Env {
        self.shared.bodies.env()
    }

    pub(crate) fn cluster(&self) -> &Cluster {
        &self.shared.cluster
    }

    pub(crate) fn config(&self) -> &StoreConfig {
        &self.shared.config
    }

    pub(crate) fn metadata(&self) -> &Metadata {
        &self.shared.metadata
    }

    pub(crate) fn bodies(&self) -> &Arc<BodyStore> {
        &self.shared.bodies
    }

    pub(crate) fn shadow_state(&self) -> &ShadowState {
        &self.shared.shadows
    }

    pub(crate) fn rewrite_hints(&self) -> &RewriteHints {
        &self.shared.rewrite_hints
    }

    pub(crate) fn transfers(&self) -> &Transfers {
        &self.shared.transfers
    }

    pub(crate) fn scans(&self) -> &Scans {
        &self.shared.scans
    }

    pub(crate) fn shards(&self) -> &Shards {
        &self.shared.bodies.shards
    }

    /// Waits for a permit to copy an object. A copy holds memory for reading while it waits for more for writing. The
    /// limit on concurrent copies leaves half of the memory to their writes, which prevents deadlock.
    pub(crate) async fn begin_copy(&self) -> Result<Reservation> {
        let stripe_size = self.bodies().shard_units.widest_stripe_size(&self.cluster().topology());
        self.bodies().budget.turn_to_copy(stripe_size).await
    }
}
