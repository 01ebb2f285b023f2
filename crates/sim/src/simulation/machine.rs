//! A simulated machine: its clocks, the node that it runs, and disks that survive a crash.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cluster::{Cluster, ClusterConfig, Entry, LocalMetadata, MetadataCopy, NodeConfig, StoppedNode};
use encryption::{EnvelopeConfig, Envelopes, MasterKey};
use env::{Buffers, Env, Files, OpenMode, Pace, SeededEntropy, SimFiles, SimSpawn, Watchdog};
use meta_engine::MetaConfig;
use parking_lot::Mutex;
use placement::Profile;
use store::tier::MemoryTier;
use store::{Background, BundleConfig, Status, Store, StoreConfig};

use super::clock::SimClock;
use super::crash::CrashingSpawn;
use super::door::{Door, Node};
use super::net::SimNet;
use super::release::Release;
use super::shadow::MigrationSource;
use super::sites::Front;
use crate::rng::Rng;

/// A small extent size, so that sealing and compaction happen in every simulation run.
const EXTENT_SIZE: u64 = 4 << 20;

/// Memory for a disk's index. It is so small that most of the index spills to disk in every run.
const INDEX_SIZE: usize = 2 << 10;

/// A disk capacity that is never reached.
const SPACE: u64 = 1 << 50;

/// The size of the file that fills a crowded disk.
const BALLAST_SIZE: u64 = 32 << 20;

/// The directory to which the operator brings the copies of storage nodes.
pub(super) const BROUGHT_COPIES: &str = "/copies";

/// The initial port for traffic between nodes.
const PORT: u16 = 7000;
/// The shards of an absent disk are rebuilt on other disks after this time.
pub(super) const ABSENCE_MAX: Duration = Duration::from_secs(4);
/// Interval between scrubs of the metadata log. It is no longer than the interval between disk checks.
const LOG_REREAD_PERIOD: Duration = Duration::from_secs(1);
/// The deadline of a call to a disk.
pub(super) const DISK_DEADLINE: Duration = Duration::from_secs(5);
/// Timeout for committing a command.
pub(super) const PROPOSE_DEADLINE: Duration = Duration::from_secs(6);
/// The length of a day in lifecycle rules and restores.
pub(super) const LIFECYCLE_DAY: Duration = Duration::from_secs(2);
/// The master key of all machines.
const MASTER_KEY: &str = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
/// The name of the worker that flushes the metadata into trees.
const FLUSHER: &str = "meta-worker";
/// The prefix of the names of the workers that write the metadata log.
const LOG_WRITER: &str = "meta-log";
/// The prefix of the names of the workers that write shards.
const SHARD_WRITER: &str = "disk-writer";
/// Interval at which a simulated machine checks whether the operator has assigned its role in the cluster.
const ROLE_INTERVAL: Duration = Duration::from_millis(100);

/// A simulated machine. A crash ends its process but keeps its files.
pub(super) struct Machine {
    pub(super) name: String,
    pub(super) door: Door,
    /// The migration source, in runs with a shadow.
    pub(super) migration_source: OnceLock<MigrationSource>,
    /// The number of files in one pass of a sweep, if the machine maintains tables.
    pub(super) sweep_pass_size: OnceLock<usize>,
    /// If set, the machine updates metadata tables.
    pub(super) metadata_pacing: OnceLock<tables::Pacing>,
    /// The S3 endpoint for other sites, in runs with replication.
    pub(super) front: OnceLock<Arc<Front>>,
    /// The remote buckets of tiers, in runs with storage classes.
    pub(super) tier: OnceLock<MemoryTier>,
    /// The name of the machine's rack, in runs with racks.
    pub(super) rack: OnceLock<String>,
    /// The role of the node, in runs with roles.
    pub(super) node_role: OnceLock<cluster::Role>,
    /// The entries that one call of a scan reads, in runs that set a number.
    pub(super) scan_entries_max: OnceLock<usize>,
    /// The quarantine, in runs that need a longer one.
    pub(super) quarantine: OnceLock<Duration>,
    /// Whether the machine starts with its profile, which pins the code.
    pins_code: AtomicBool,
    /// Whether the next start begins with a take-over.
    takes_over: AtomicBool,
    /// The rate limit of repair, in runs that set one.
    pub(super) repair_rate: OnceLock<u64>,
    pub(super) clock: Arc<SimClock>,
    /// The newest log index that the machine has ever applied.
    applied_max: AtomicU64,
    /// How many times the machine has changed its network address.
    moves: AtomicU16,
    pub(super) disk_count: usize,
    /// Whether the machine begins bundling although its cluster does not survive the loss of a node.
    bundles_alone: bool,
    /// The initial erasure coding profile.
    pub(super) profile: Profile,
    /// How the machine enters the cluster. `None` until the operator assigns a role.
    role: Mutex<Option<Role>>,
    files: Mutex<SimFiles>,
    rng: Arc<Rng>,
    delays: Arc<Delays>,
    node: Mutex<Option<Node>>,
    /// The time and reason of the last fatal error of the machine's process.
    given_up: Mutex<Option<(Duration, String)>>,
    /// The software release that the machine runs at its next start.
    release: Mutex<Release>,
}

/// The role in which a machine starts.
#[derive(Clone)]
pub(super) enum Role {
    /// A single-node cluster.
    Alone,
    /// A member of a multi-node cluster.
    Member(Entry),
}

impl Machine {
    /// Creates machine `number`, counted from 1, with `disk_count` disks.
    pub(super) fn new(number: usize, disk_count: usize, profile: Profile, release: Release, seed: u64) -> Self {
        let files = SimFiles::new(seed);
        let rng = Arc::new(Rng::new(seed));
        (0..disk_count).for_each(|number| files.mount(&disk_path(number)));
        Self {
            name: format!("node-{number}"),
            door: Door::default(),
            migration_source: OnceLock::new(),
            sweep_pass_size: OnceLock::new(),
            metadata_pacing: OnceLock::new(),
            front: OnceLock::new(),
            tier: OnceLock::new(),
            rack: OnceLock::new(),
            node_role: OnceLock::new(),
            repair_rate: OnceLock::new(),
            scan_entries_max: OnceLock::new(),
            quarantine: OnceLock::new(),
            pins_code: AtomicBool::new(true),
            takes_over: AtomicBool::new(false),
            applied_max: AtomicU64::new(0),
            clock: Arc::new(SimClock::new(number as u64)),
            moves: AtomicU16::new(0),
            disk_count,
            bundles_alone: !seed.is_multiple_of(4),
            profile,
            role: Mutex::new(None),
            files: Mutex::new(files),
            delays: Arc::new(Delays { rng: rng.clone(), slow: Mutex::new(None), hung: Mutex::new(None) }),
            rng,
            node: Mutex::new(None),
            given_up: Mutex::new(None),
            release: Mutex::new(release),
        }
    }

    /// Assigns the machine's role. The machine does not start its node until it has one.
    pub(super) fn take_role(&self, role: Role) {
        *self.role.lock() = Some(role);
    }

    /// Makes the machine the only voter at its next start.
    pub(super) fn take_over_at_start(&self) {
        self.takes_over.store(true, Ordering::Relaxed);
    }

    /// Makes the machine start without a profile, so that the code follows the hardware.
    pub(super) fn omit_code(&self) {
        self.pins_code.store(false, Ordering::Relaxed);
    }

    /// Returns whether the machine is no storage node.
    pub(super) fn stores_metadata(&self) -> bool {
        self.node_role.get().is_none_or(|role| role.stores_metadata())
    }

    /// Installs a software release for the machine's next start.
    pub(super) fn install(&self, release: Release) {
        *self.release.lock() = release;
    }

    /// Returns the software release that is installed on the machine.
    pub(super) fn release(&self) -> Release {
        *self.release.lock()
    }

    /// Returns whether the erasure code has parity, so that a lost disk can be rebuilt.
    pub(super) fn has_redundancy(&self) -> bool {
        0 < self.profile.parity()
    }

    /// Returns whether the machine has more than one disk.
    pub(super) fn has_other_disks(&self) -> bool {
        1 < self.disk_count
    }

    /// Returns the machine's node address.
    pub(super) fn address(&self) -> String {
        format!("{}:{}", self.name, PORT + self.moves.load(Ordering::Relaxed))
    }

    /// Returns the machine's file system for its current boot.
    pub(super) fn files(&self) -> SimFiles {
        self.files.lock().clone()
    }

    /// Returns the directory of a random disk.
    pub(super) fn pick_disk(&self, rng: &Rng) -> PathBuf {
        disk_path(usize::try_from(rng.below(self.disk_count as u64)).expect("an index fits"))
    }

    /// Makes every worker of the disk at `path` pause for `span` each time.
    pub(super) fn slow_down(&self, path: &Path, span: Duration) {
        *self.delays.slow.lock() = Some((path.display().to_string(), span));
    }

    /// Makes every writer of the metadata log pause for `span` each time.
    pub(super) fn slow_down_log(&self, span: Duration) {
        *self.delays.slow.lock() = Some((LOG_WRITER.to_owned(), span));
    }

    /// Makes the worker that writes shards to the disk at `path` pause for `span` each time.
    pub(super) fn slow_down_shards(&self, path: &Path, span: Duration) {
        *self.delays.slow.lock() = Some((format!("{SHARD_WRITER} {}", path.display()), span));
    }

    /// Makes the disk at `path` hang, also across restarts: its workers stop, and one call to it stays in progress.
    pub(super) fn hang(&self, path: &Path) {
        *self.delays.hung.lock() = Some(path.display().to_string());
    }

    /// Undoes [`Machine::hang`].
    pub(super) fn end_hang(&self) {
        *self.delays.hung.lock() = None;
    }

    /// Ends the pauses of slow workers.
    pub(super) fn speed_up(&self) {
        *self.delays.slow.lock() = None;
    }

    /// Shrinks the first disk until only the metadata reserve is free. The node keeps running but accepts no new data.
    pub(super) fn fill_disk(&self) {
        let (files, path) = (self.files(), disk_path(0));
        files.set_capacity(&path, files.used(&path) / 31 * 32);
    }

    /// Shrinks the disk at `path` until only the metadata reserve is free. A large file makes that reserve hold a few
    /// log segments.
    pub(super) fn crowd_disk(&self, path: &Path) {
        let (files, ballast) = (self.files(), path.join("ballast"));
        if !files.exists(&ballast).expect("the faults have ended") {
            files.set_capacity(path, SPACE);
            let allocated =
                files.open(&ballast, OpenMode::CreateNew).and_then(|file| file.allocate_anyhow(BALLAST_SIZE));
            allocated.expect("the faults have ended");
        }
        files.set_capacity(path, files.used(path) / 31 * 32);
    }

    /// Shrinks each disk until `free` bytes are left.
    pub(super) fn leave_free(&self, free: u64) {
        let files = self.files();
        (0..self.disk_count).map(disk_path).for_each(|path| files.set_capacity(&path, files.used(&path) + free));
    }

    /// Restores the capacity of all disks.
    pub(super) fn free_disks(&self) {
        (0..self.disk_count).for_each(|number| self.files().set_capacity(&disk_path(number), SPACE));
    }

    /// Simulates the end of the process. Without `has_power`, unsynced writes may also be lost.
    pub(super) fn lose_process(&self, has_power: bool) {
        let mut files = self.files.lock();
        *files = if has_power { files.kill() } else { files.power_cut(self.rng.below(u64::MAX)) };
        if !has_power {
            self.clock.boot();
        }
        *self.node.lock() = None;
        *self.given_up.lock() = None;
    }

    /// Replaces the disks of a machine that is down.
    pub(super) fn replace_disks(&self, files: SimFiles) {
        *self.files.lock() = files;
    }

    /// Changes the machine's address from its next start on. Its seed addresses are those of the machines that have
    /// moved before, because neither of two moved machines may know the other's new address.
    pub(super) fn move_away(&self, others: &[Arc<Self>]) {
        self.moves.fetch_add(1, Ordering::Relaxed);
        let moved = others.iter().filter(|other| other.name != self.name && 0 < other.moves.load(Ordering::Relaxed));
        let seeds = moved.map(|other| other.address()).collect();
        self.take_role(Role::Member(Entry::Member { seeds }));
    }

    /// Returns the node, if it is running.
    pub(super) fn node(&self) -> Option<Node> {
        self.node.lock().clone()
    }

    /// Returns the newest log index that the machine has applied, in any of its processes. Each step of the simulation
    /// must call this, because a crash forgets the index.
    pub(super) fn applied_max(&self) -> u64 {
        let applied = self
            .node()
            .filter(|_| self.stores_metadata())
            .and_then(|node| node.cluster.engine().applied())
            .map_or(0, |id| id.index);
        self.applied_max.fetch_max(applied, Ordering::Relaxed).max(applied)
    }

    /// Returns whether the node considers itself the leader.
    pub(super) fn is_leader(&self) -> bool {
        self.node().is_some_and(|node| node.cluster.is_leader())
    }

    /// Returns the maintenance status, if the node is running.
    pub(super) fn status(&self) -> Option<Status> {
        self.node().map(|node| node.maintenance.status())
    }

    /// Returns whether the node is running and its metadata would survive the loss of one of several disks.
    pub(super) fn is_mirrored(&self) -> bool {
        self.node().is_some_and(|node| node.cluster.health().is_mirrored())
    }

    /// Returns whether the node has verified its metadata log since simulation time `time`. Always true with a single
    /// disk, whose log has no mirror to compare with and is never corrupted.
    pub(super) fn has_reread_since(&self, time: Duration) -> bool {
        let reread_at = self.node().and_then(|node| node.cluster.health().log_reread_at);
        !self.has_other_disks()
            || !self.stores_metadata()
            || reread_at.and_then(|at| self.clock.simulation_time(at)).is_some_and(|at| time < at)
    }

    /// Returns whether the node is running, has no damage, and has passed a shard audit since simulation time `time`.
    pub(super) fn is_whole_since(&self, time: Duration) -> bool {
        self.has_shards_since(time) && self.status().is_some_and(|status| status.disks_out_of_service == 0)
    }

    /// As [`Machine::is_whole_since`], but disks without slots may be absent.
    pub(super) fn has_shards_since(&self, time: Duration) -> bool {
        let Some(status) = self.status() else { return false };
        let has_all = status.damaged_shards == 0 && status.waiting_stripes == 0 && status.open_slots == 0;
        let counted = status.audit.is_some_and(|(at, audit)| {
            self.clock.simulation_time(at).is_some_and(|at| time < at) && audit.lost == 0 && audit.unknown == 0
        });
        has_all && counted
    }

    /// Runs a node until the machine crashes or the node fails.
    pub(super) async fn serve(self: Arc<Self>) -> turmoil::Result {
        let error = self.run().await;
        // Errors caused by a power cut are expected, so only other errors count as a failure of the node.
        if !self.files().has_crashed() {
            tracing::warn!(%error, machine = self.name, "node stopped with an error");
            *self.given_up.lock() = Some((turmoil::sim_elapsed().unwrap_or_default(), error.to_string()));
        }
        std::future::pending().await
    }

    /// Returns the time and reason of a fatal node error, if the machine is waiting for a restart.
    pub(super) fn given_up(&self) -> Option<(Duration, String)> {
        self.given_up.lock().clone()
    }

    /// Runs a node, and returns the error that ends it.
    async fn run(&self) -> Box<dyn std::error::Error> {
        let env = self.with_deadlines(self.env());
        let role = loop {
            if let Some(role) = self.role.lock().clone() {
                break role;
            }
            env.clock.sleep(ROLE_INTERVAL).await;
        };
        if self.takes_over.swap(false, Ordering::Relaxed)
            && let Err(error) = self.take_over(&env).await
        {
            return error.into();
        }
        let cluster = match Cluster::open(&env, self.config(role)).await {
            Ok(cluster) => Arc::new(cluster),
            Err(error) => return error.into(),
        };
        let env = Env { files: LocalMetadata::of(&cluster).files(), ..env };
        let mut config =
            StoreConfig { repair_rate: self.repair_rate.get().copied(), ..store_config(self.bundles_alone) };
        config.scan_entries_max = self.scan_entries_max.get().copied().unwrap_or(config.scan_entries_max);
        config.quarantine = self.quarantine.get().copied().unwrap_or(config.quarantine);
        let (store, maintenance, queues) = match Store::open(env.clone(), cluster.clone(), config).await {
            Ok(opened) => opened,
            Err(error) => return error.into(),
        };
        let master = MasterKey::parse(MASTER_KEY).expect("the constant is a valid key");
        store.keys().unlock(Arc::new(Envelopes::new(&env, EnvelopeConfig { master, service: None, s3_key: None })));
        if let Some(tier) = self.tier.get() {
            store.tiers().set_connector(Arc::new(tier.clone()));
        }
        let _background =
            (!LocalMetadata::of(&cluster).is_read_only()).then(|| Background::start(&maintenance, queues));
        let services = cluster.jobs().group();
        if let Some(old) = self.migration_source.get() {
            old.serve(&services, &store);
        }
        let catalog = Arc::new(tables::Catalog::new(env.clone(), store.clone()));
        if let Some(&pass_size) = self.sweep_pass_size.get() {
            catalog.start_maintenance(&services, pass_size);
        }
        if let Some(&pacing) = self.metadata_pacing.get() {
            catalog.start_metadata_tables(&services, pacing);
        }
        let node = Node { cluster, store, maintenance, catalog };
        if let Some(front) = self.front.get()
            && let Err(error) = front.clone().serve(&env, &node).await
        {
            return error;
        }
        *self.node.lock() = Some(node.clone());
        let mut visits = self.door.open();
        let mut writable_again = Box::pin(node.cluster.writable_again());
        loop {
            tokio::select! {
                biased;
                failure = node.cluster.failed() => return failure.into(),
                () = &mut writable_again => return "the disks accept metadata writes again".into(),
                Some(visit) = visits.recv() => drop(env.spawn.task("request", visit(node.clone()))),
            }
        }
    }

    /// Makes the machine the only voter, from the newest of the copies that were brought to it, if there are any.
    async fn take_over(&self, env: &Env) -> cluster::Result<()> {
        let (disks, mut copies) = ((0..self.disk_count).map(disk_path).collect(), Vec::new());
        for name in env.files.list(Path::new(BROUGHT_COPIES)).unwrap_or_default() {
            copies.extend(MetadataCopy::open(env, Path::new(BROUGHT_COPIES).join(name)).await.ok());
        }
        let outcome = match copies.iter().max_by_key(|copy| copy.position) {
            Some(newest) => newest.restore(env, disks).await,
            None => StoppedNode::take_over(env, disks, None).await,
        };
        for copy in copies {
            copy.close().await;
        }
        outcome
    }

    fn env(&self) -> Env {
        let spawn = SimSpawn::new(self.clock.clone(), self.delays.clone());
        Env {
            clock: self.clock.clone(),
            entropy: Arc::new(SeededEntropy::new(self.rng.below(u64::MAX))),
            files: Arc::new(self.files()),
            net: Arc::new(SimNet),
            spawn: Arc::new(CrashingSpawn { spawn, files: self.files() }),
            buffers: Buffers::default(),
        }
    }

    /// Adds a watchdog to `env`. A simulated call cannot block, so the watchdog's task holds that of a hung disk.
    fn with_deadlines(&self, env: Env) -> Env {
        let (watchdog, delays) = (Watchdog::simulated(DISK_DEADLINE), self.delays.clone());
        let env = Env { files: watchdog.files(env.files), ..env };
        let (clock, files) = (env.clock.clone(), env.files.clone());
        let tick = async move {
            let (mut hung, mut _call) = (None, None);
            loop {
                clock.sleep(Watchdog::TICK).await;
                let now = delays.hung.lock().clone();
                if now != hung {
                    _call = now.as_ref().and_then(|path| files.watch(Path::new(path)).begin().ok());
                    hung = now;
                }
                watchdog.tick();
            }
        };
        drop(env.spawn.task("disk-watchdog", Box::pin(tick)));
        env
    }

    fn config(&self, role: Role) -> ClusterConfig {
        let mut config = ClusterConfig::new((0..self.disk_count).map(disk_path).collect());
        config.extent_size_max = EXTENT_SIZE;
        config.disk_index_bytes = INDEX_SIZE;
        config.profile = self.pins_code.load(Ordering::Relaxed).then_some(self.profile);
        config.absence_max = ABSENCE_MAX;
        config.waits_for_disks = true;
        config.propose_deadline = PROPOSE_DEADLINE;
        config.log_reread_period = LOG_REREAD_PERIOD;
        config.meta = MetaConfig { highest_level: self.release().highest, ..meta_config() };
        // Half of the machines collect their packs often, and by the method for large stores.
        if self.name.ends_with(['1', '3', '5']) == self.disk_count.is_multiple_of(2) {
            (config.meta.collect_frames_max, config.meta.collect_bytes_min) = (4, 16 << 10);
            config.meta.pack_bytes_max = 16 << 10;
        }
        if let Role::Member(entry) = role {
            let rack = self.rack.get().cloned().unwrap_or_default();
            let role = self.node_role.get().copied().unwrap_or_default();
            config.node = Some(NodeConfig { address: self.address(), rack, role, entry, discovery: None });
        }
        config
    }
}

/// Returns metadata settings with small limits, so that every run has flushes, log purges and snapshot transfers to
/// lagging nodes.
fn meta_config() -> MetaConfig {
    MetaConfig {
        overlay_bytes_min: 32 << 10,
        replay_commands_max: 50,
        collect_bytes_min: 256 << 10,
        collect_step_pages: 2,
        // A simulated read takes no time. Counting each as slow lets prefetching run after restarts and snapshots.
        slow_read_min: Duration::ZERO,
        prefetch_threads: 2,
        log_segment_bytes: 256 << 10,
        log_cache_bytes: 64 << 10,
        ..MetaConfig::default()
    }
}

/// The quarantine of orphans and of deletions at tiers: two intent epochs.
const QUARANTINE: Duration = Duration::from_secs(1);

/// Returns store settings with short periods, so that all background work happens in every run.
fn store_config(bundles_alone: bool) -> StoreConfig {
    let metadata_size_min = if bundles_alone { 0 } else { u64::MAX };
    StoreConfig {
        bundles: BundleConfig { last_position: 3, metadata_size_min, dead_age_max: Duration::from_secs(20) },
        epoch_period: Duration::from_millis(500),
        quarantine: QUARANTINE,
        orphan_period_max: Duration::from_secs(5),
        audit_period: Duration::from_secs(2),
        scan_entries_max: 16,
        scrub_period: Duration::from_secs(6),
        lifecycle_day: LIFECYCLE_DAY,
        rewrite_pause_min: Duration::from_millis(300),
        // The delay is shorter than the stalls of bodies, so that some commits meet a sealed pool.
        seal_delay_max: Duration::from_secs(2),
        // Small shards, so that an object has many stripes.
        shard_unit: 64 << 10,
        // The cache holds only a few shards, so that reads come from both the cache and the disks.
        cache_size_max: 512 << 10,
        // Slow garbage collection scans down to one hard disk seek per page, so that many operations overlap a scan.
        scan_step_size: 8,
        scan_rest_min: Duration::from_millis(10),
        // A fault can stall a scan, which would put the next one after the end of the run.
        scan_interval_max: Duration::from_secs(60),
        // Runs of three references, so that most scans write a scratch file.
        scan_run_size_max: 3 * meta::query::Reference::ENCODED_SIZE,
        ..StoreConfig::default()
    }
}

pub(super) fn disk_path(number: usize) -> PathBuf {
    PathBuf::from(format!("/disk{number}"))
}

/// Injects delays into workers: up to two milliseconds normally, and the configured time for a slow disk. Metadata
/// flushes are sometimes delayed longer, so that many operations overlap them.
struct Delays {
    rng: Arc<Rng>,
    /// A part of the names of the slow workers, and their delay.
    slow: Mutex<Option<(String, Duration)>>,
    /// The path of the disk that hangs. It is a part of the names of its workers.
    hung: Mutex<Option<String>>,
}

impl Pace for Delays {
    fn is_stuck(&self, name: &str) -> bool {
        self.hung.lock().as_ref().is_some_and(|path| name.contains(path))
    }

    fn delay(&self, name: &str) -> Option<Duration> {
        if let Some((part, span)) = &*self.slow.lock()
            && name.contains(part)
        {
            return Some(*span);
        }
        if name == FLUSHER && self.rng.below(4) == 0 {
            return Some(self.rng.millis(20, 400));
        }
        match self.rng.below(3) {
            0 => None,
            millis => Some(Duration::from_millis(millis)),
        }
    }
}
