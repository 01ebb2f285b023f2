//! [`Store`]: the entry point of all operations.

use std::sync::Arc;
use std::time::Duration;

use cluster::{Cluster, Verdict};
use disk::Disk;
use env::Env;
use meta::level;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};

use crate::annotation::Annotations;
use crate::body_store::BodyStore;
use crate::bucket::Buckets;
use crate::budget::MemoryBudget;
use crate::error::{Error, Result};
use crate::events::Events;
use crate::keys::ObjectKeys;
use crate::list::Listings;
use crate::maintenance::{Maintenance, Queues};
use crate::metadata::Metadata;
use crate::multipart::upload::Uploads;
use crate::object_settings::ObjectSettings;
use crate::replication::Scans;
use crate::shadow::{ShadowState, Shadows};
use crate::shards::Shards;
use crate::snapshot::{HeldCache, Past, Schedule};
use crate::write::etag_hasher::EtagHasher;

/// Requests to repair or to discard that may wait; the rest is found again by census and orphan collection.
const QUEUE_SIZE: usize = 4096;

/// The memory holds at least so many stripes, and one copy for each time that it does.
const STRIPES_MIN: usize = 8;

/// Settings of a store.
#[derive(Clone, Debug)]
pub struct StoreConfig {
    /// Bodies up to this size travel inside the metadata, in bytes.
    pub inline_size_max: usize,
    /// Size of the data shards of a full stripe, in bytes.
    pub shard_unit: usize,
    /// Memory that all bodies in flight may use together, in bytes.
    pub memory_size_max: usize,
    /// Memory for what clients read often, in bytes.
    pub cache_size_max: usize,
    /// How long a new request may wait for its share of that memory. An upload in progress may wait twice as long.
    pub patience: Duration,
    /// How long a disk may take at least to write a shard before it counts as slow: before a write ends without the
    /// last shards that it does not need, and four times as long before other disks are asked for those that it needs.
    pub shard_patience: Duration,
    /// Threads that hash entity tags. One serves 16 uploads at 8 GB/s; more threads share the uploads and leave lanes
    /// empty, at several times the CPU time.
    pub etag_threads: usize,
    /// How long an intent epoch lasts: shards of writes that failed are found after two of them.
    pub epoch_period: Duration,
    /// How long one pass of scrubbing over a disk may take.
    pub scrub_period: Duration,
    /// How often all manifests are compared with the disks' inventories.
    pub census_period: Duration,
    /// How long the rules of lifecycles take a day for: their indexes are looked at ten times a day at least.
    pub lifecycle_day: Duration,
    /// How far a version id from another cluster or a backup may be ahead of this cluster's clock.
    pub version_id_lead_max: Duration,
    /// Most bytes a second that repair reads and writes while stripes can still lose a shard.
    pub repair_rate: u64,
    /// The schedule of snapshots for buckets that have none of their own, forks excepted.
    pub snapshots: Option<Schedule>,
    /// The age at which a backup is overdue, if the operator has set one.
    pub backup_age_max: Option<Duration>,
    /// Records that the walk over all names reads in one step.
    pub walk_step_size: usize,
    /// How long it rests after each step, at least.
    pub walk_rest_min: Duration,
}

impl Default for StoreConfig {
    fn default() -> Self {
        const DAY: Duration = Duration::from_secs(24 * 3600);
        Self {
            inline_size_max: 16 << 10,
            shard_unit: 512 << 10,
            memory_size_max: 128 << 20,
            cache_size_max: 64 << 20,
            patience: Duration::from_secs(20),
            shard_patience: Duration::from_millis(50),
            etag_threads: 1,
            epoch_period: Duration::from_secs(600),
            scrub_period: 14 * DAY,
            census_period: DAY,
            lifecycle_day: DAY,
            version_id_lead_max: Duration::from_secs(3600),
            repair_rate: 200 << 20,
            snapshots: None,
            backup_age_max: None,
            walk_step_size: 4096,
            walk_rest_min: Duration::ZERO,
        }
    }
}

/// Objects of one cluster: puts, reads, copies and deletes them. What else there is has a type of its own: buckets,
/// uploads, annotations, listings, the settings of objects, and their keys. Clones share everything.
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
    copies: Semaphore,
    held: HeldCache,
    shadows: ShadowState,
    scans: Scans,
}

impl Store {
    /// Opens the objects of `cluster`. The rest is for [`crate::Background::start`]; without it nothing is repaired or
    /// collected.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn open(env: Env, cluster: Arc<Cluster>, config: StoreConfig) -> Result<(Self, Maintenance, Queues)> {
        let (fault_sender, faults) = mpsc::channel(QUEUE_SIZE);
        let (discards, discarded) = mpsc::channel(QUEUE_SIZE);
        let stripe_size = cluster.topology().table().profile().shards() * config.shard_unit;
        let memory_size = config.memory_size_max.max(STRIPES_MIN * stripe_size);
        let metadata = Metadata::open(env.clone(), cluster.clone()).await?;
        let bodies = BodyStore {
            metadata: metadata.clone(),
            budget: MemoryBudget::new(memory_size, STRIPES_MIN * stripe_size, config.patience, env.clock.clone()),
            etags: EtagHasher::new(env.spawn.as_ref(), config.etag_threads),
            shards: Shards::new(env, cluster.clone(), &config, fault_sender),
            shard_unit: config.shard_unit,
            discards,
        };
        let held = HeldCache::new(bodies.env().clock.clone());
        let copies = Semaphore::new(memory_size / (STRIPES_MIN * stripe_size));
        let (bodies, keys) = (Arc::new(bodies), ObjectKeys::default());
        let (shadows, scans) = (ShadowState::default(), Scans::default());
        let store =
            Self { shared: Arc::new(Shared { cluster, config, metadata, bodies, keys, copies, held, shadows, scans }) };
        let maintenance = Maintenance::new(store.clone(), memory_size);
        maintenance.answer_operators();
        Ok((store, maintenance, Queues { faults, discarded }))
    }

    /// Where buckets are made, found, configured and removed.
    pub fn buckets(&self) -> Buckets<'_> {
        Buckets { metadata: self.metadata(), cluster: self.cluster() }
    }

    /// Where snapshots are taken, and buckets are restored, forked, compared and merged.
    pub fn past(&self) -> Past<'_> {
        let default_schedule = self.config().snapshots.as_ref();
        Past { store: self, metadata: self.metadata(), default_schedule, held: &self.shared.held, keys: self.keys() }
    }

    /// Where the keys and the versions of a bucket are listed.
    pub fn listings(&self) -> Listings<'_> {
        Listings { store: self }
    }

    /// Where notification rules are set, and the events of buckets are read.
    pub fn events(&self) -> Events<'_> {
        Events { store: self }
    }

    /// Where buckets are made to shadow those of other stores.
    pub fn shadows(&self) -> Shadows<'_> {
        Shadows { store: self }
    }

    /// Checks that the data has the level of replicas and shadows.
    ///
    /// # Errors
    ///
    /// `UpgradeUnfinished`.
    pub fn require_replicas(&self) -> Result<()> {
        self.require_level(level::REPLICAS)
    }

    /// Checks that the data has at least this level.
    ///
    /// # Errors
    ///
    /// `UpgradeUnfinished`.
    pub fn require_level(&self, level: level::Level) -> Result<()> {
        Ok(level::require(self.cluster().consensus().newest().view.as_ref(), level)?)
    }

    /// Whether this node takes itself for the leader. For a moment, two may.
    pub fn is_leader(&self) -> bool {
        self.cluster().is_leader()
    }

    /// Where multipart uploads are begun, filled, completed and aborted.
    pub fn uploads(&self) -> Uploads<'_> {
        Uploads { store: self }
    }

    /// Where the tags, access control lists, locks and keys of objects are changed.
    pub fn object_settings(&self) -> ObjectSettings<'_> {
        ObjectSettings { store: self }
    }

    /// Where annotations are put, read, listed and removed.
    pub fn annotations(&self) -> Annotations<'_> {
        Annotations { store: self }
    }

    /// The keys of encrypted objects.
    pub fn keys(&self) -> &ObjectKeys {
        &self.shared.keys
    }

    /// What can be served now, and what may still be lost.
    pub fn verdict(&self) -> Verdict {
        self.cluster().verdict()
    }

    /// What could be served if this node were stopped now.
    pub fn verdict_without_this_node(&self) -> Verdict {
        self.cluster().verdict_without(self.cluster().node())
    }

    /// Disks of the cluster that answer, as far as anyone knows.
    pub(crate) fn disks_in_service(&self) -> usize {
        self.cluster().topology().members().values().filter(|member| member.answers()).count()
    }

    /// This node's disks that answer.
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

    pub(crate) fn scans(&self) -> &Scans {
        &self.shared.scans
    }

    pub(crate) fn shards(&self) -> &Shards {
        &self.shared.bodies.shards
    }

    /// Waits for its turn to copy. A copy holds memory as a reader while it waits for more as a writer; so many at once
    /// leave half of the memory to the writing sides, and can therefore not wait for each other.
    pub(crate) async fn begin_copy(&self) -> Result<SemaphorePermit<'_>> {
        tokio::select! {
            biased;
            turn = self.shared.copies.acquire() => turn.map_err(|_| Error::SlowDown),
            () = self.env().clock.sleep(self.config().patience) => Err(Error::SlowDown),
        }
    }
}
