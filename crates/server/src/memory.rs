//! Divides memory among the components of the server.
//!
//! Each component has its own budget: bodies, metadata caches, disk queues and connections. The default budgets are the
//! sizes that measurements showed to be useful. `--memory` scales all budgets by the same factor. Under that limit or
//! the control group's, the buffers and caches then shrink until they fit beside the memory for requests.
//!
//! The memory for bodies follows the hardware (decision 0004). Transfers get as much of it as keeps the cores and disks
//! busy, and the rest buffers slow uploads. The store derives its windows and shard sizes from the former.
//!
//! Without `--memory`, the read cache may grow until the server uses a quarter of the machine's memory. Other stores
//! use at least as much through the kernel's page cache.

use cluster::ClusterConfig;
use identity::Directory;
use s3::Limits;
use store::StoreConfig;

const MIB: u64 = 1 << 20;

/// The default memory budget, excluding the share of the disks. It includes the program and the memory that the
/// allocator cannot release.
const USUAL: u64 = 768 * MIB;

/// The default memory budget per disk: half for its read and write queues, and half for its index.
const DISK: u64 = 256 * MIB;

/// The base size of the read cache. Each disk adds the same amount, and the sum is scaled down to leave out `MINIMUM`.
const SHARD_CACHE: u64 = 64 * MIB;

/// Without `--memory`, the read cache grows until the server uses the machine's memory divided by this number.
const MACHINE_SHARE: u64 = 4;

/// The memory for bodies that [`USUAL`] includes.
const BODIES_USUAL: usize = 128 << 20;

/// The minimum memory for bodies.
const BODIES_MIN: usize = 32 << 20;

/// The memory for bodies grows up to `--memory`, or else the machine's memory, divided by this number.
const BODIES_SHARE: u64 = 8;

/// The most memory for bodies that each core justifies.
const BODIES_PER_CORE: usize = 64 << 20;

/// The most memory for bodies that each disk justifies.
const BODIES_PER_DISK: usize = 192 << 20;

/// The memory for transfers that keeps a core or an SSD busy. More would only lengthen the queues.
const TRANSFERS_PER_DEVICE: usize = 32 << 20;

/// The memory for transfers that keeps a hard disk busy. Its half for large requests holds 16 of the largest shards.
const TRANSFERS_PER_HARD_DISK: usize = 128 << 20;

/// The memory for transfers that shards of 2 MiB need: for each disk of a stripe, and for the widest default code.
const LARGE_SHARDS_PER_DISK: usize = 32 << 20;
const LARGE_SHARDS_MAX: usize = 12 * LARGE_SHARDS_PER_DISK;

/// Repairs use at most the memory for bodies divided by this number, in addition to it.
const REPAIR_SHARE: usize = 4;

/// The kernel is expected to cache metadata up to the machine's memory divided by this number.
const CACHED_METADATA_SHARE: u64 = 2;

/// The minimum memory that a server needs. `test_memory.py` tests it in a control group.
pub(crate) const MINIMUM: u64 = 256 * MIB;

/// The memory per client connection in bytes, with or without TLS.
const CONNECTION: usize = 16 << 10;

/// The minimum memory budget of a component. A budget must hold everything that passes through it at once.
const PART_MIN: usize = 8 << 20;

/// The minimum memory budget for S3 Select: one query, including the window of a decompressor.
const QUERIES_MIN: usize = 16 << 20;

/// The minimum memory budget for a disk's index. It is lower than for other components, because the index spills to
/// disk.
const INDEX_MIN: usize = 1 << 20;

/// The working memory of one account is the limit divided by this number. With 1 GiB, it holds the largest table.
const WORKING_SHARE: u64 = 4;

/// The maximum working memory beside that of S3 Select. It holds a request and a background job on the largest table.
const WORKING_EXTRA_MAX: usize = 512 << 20;

/// The percentage of a limit that the budgets may take. The rest is for the program and the allocator.
const BUDGETED_PERCENT: u64 = 93;

/// The memory budget of the process, and its division among components.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Memory {
    /// The total memory budget without the growth of the bodies and the read cache, in bytes.
    size: u64,
    /// The size from which buffers and caches take their shares. It is at most `size`.
    scale: u64,
    /// The lower of `--memory` and the control group's limit.
    limit: Option<u64>,
    /// The operator's settings.
    bounds: MemoryBounds,
    /// The part of `--body-memory-mib` that fits into `limit`.
    granted_bodies: Option<usize>,
    core_count: usize,
    disk_count: usize,
    /// The default memory budget for the node's number of disks.
    usual: u64,
    /// Additional memory for the read cache.
    spare: u64,
    /// The memory of the machine or of the control group, whichever is less.
    available: Option<u64>,
}

/// The configured memory limits, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct MemoryBounds {
    /// The limit on the server's total memory. `None` selects the default.
    pub(crate) all: Option<u64>,
    /// The part of the server's memory for request bodies. `None` selects their default share.
    pub(crate) bodies: Option<usize>,
}

/// The resources that the system reports. Sizes are in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct System {
    /// The memory limit of the process's control group.
    pub(crate) allowed: Option<u64>,
    /// The machine's physical memory.
    pub(crate) installed: Option<u64>,
    /// The number of cores that the process may use.
    pub(crate) core_count: usize,
}

impl System {
    /// Reads the control group's memory limit, the physical memory and the number of cores from the system.
    pub(crate) fn read() -> Self {
        let core_count = std::thread::available_parallelism().map_or(1, usize::from);
        Self { allowed: env::memory_allowed(), installed: env::memory_installed(), core_count }
    }
}

impl Memory {
    /// Creates a memory budget within `bounds`, or the default for `disk_count` disks. It is capped at the control
    /// group limit, but is never below the minimum.
    pub(crate) fn new(bounds: MemoryBounds, system: System, disk_count: usize) -> Self {
        let usual = USUAL + DISK * disk_count as u64;
        let limit = [bounds.all, system.allowed].into_iter().flatten().min().map(|limit| limit.max(MINIMUM));
        let size = bounds.all.unwrap_or(usual).min(limit.unwrap_or(u64::MAX));
        let available = [system.allowed, system.installed].into_iter().flatten().min();
        let mut memory = Self {
            size,
            scale: size,
            limit,
            bounds,
            granted_bodies: bounds.bodies,
            core_count: system.core_count.max(1),
            disk_count,
            usual,
            spare: 0,
            available,
        };
        let share = available.filter(|_| bounds.all.is_none()).unwrap_or_default() / MACHINE_SHARE;
        memory.spare = share.saturating_sub(memory.total());
        if let Some(limit) = limit {
            memory.shrink_to(limit / 100 * BUDGETED_PERCENT);
        }
        memory
    }

    /// Shrinks the buffers and caches until all budgets fit into `bytes`. `--body-memory-mib` is lowered only when they
    /// are down to a quarter.
    fn shrink_to(&mut self, bytes: u64) {
        let percent = self.size / 100;
        while percent < self.scale && u128::from(bytes) < self.peak() {
            match self.granted_bodies.filter(|bodies| BODIES_MIN < *bodies && self.scale <= self.size / 4) {
                Some(bodies) => self.granted_bodies = Some((bodies - bodies / 16).max(BODIES_MIN)),
                None => self.scale -= percent,
            }
        }
    }

    /// Returns the memory that is used if all budgets are full at once, in bytes.
    fn peak(self) -> u128 {
        let mut config = ClusterConfig::new(Vec::new());
        self.limit_cluster(&mut config);
        let meta = &config.meta;
        let limits = self.limit_clients(Limits::default());
        let bodies = self.bodies();
        let working = limits.working_bytes_max.unwrap_or(limits.query_bytes_max + WORKING_EXTRA_MAX);
        // The minimum has no room for tiers. Their smallest buffers fit from twice the minimum on.
        let tier_room = usize::try_from((self.size - MINIMUM) / 4).ok().filter(|_| self.size < 2 * MINIMUM);
        let parts = [
            bodies + bodies / REPAIR_SHARE,
            store::tier::transfer_memory_size(bodies).min(tier_room.unwrap_or(usize::MAX)),
            self.shard_cache(),
            2 * meta.overlay_bytes_max + meta.page_cache_bytes,
            meta.log_cache_bytes + meta.log_queue_bytes_max,
            self.disk_count * config.disk_index_bytes,
            limits.http.connections_max * CONNECTION,
            limits.buffered_bytes_max() + limits.bucket_log_bytes_max,
            working + working.div_ceil(3),
            limits.settings_bytes_max + limits.web_session_bytes_max + self.share(Directory::CACHE_SIZE_DEFAULT),
        ];
        parts.into_iter().map(|part| part as u128).sum()
    }

    /// Returns the total memory budget, in bytes.
    pub(crate) fn total(self) -> u64 {
        let growth = self.bodies().saturating_sub(BODIES_USUAL) as u64;
        self.size.saturating_add(growth + self.spare).min(self.limit.unwrap_or(u64::MAX))
    }

    /// Returns the memory for bodies, in bytes.
    fn bodies(self) -> usize {
        let whole = if self.bounds.all.is_some() { self.size } else { self.available.unwrap_or_default() };
        let affordable = u128::from(whole / BODIES_SHARE) * u128::from(self.scale) / u128::from(self.size);
        let useful = self.core_count * BODIES_PER_CORE + self.disk_count * BODIES_PER_DISK;
        let grown = usize::try_from(affordable).unwrap_or(usize::MAX).min(useful);
        self.granted_bodies.unwrap_or(grown.max(self.share_above(BODIES_MIN, BODIES_USUAL)))
    }

    /// Sets the memory budgets and the threads of the store, for a node with `hard_disk_count` hard disks.
    pub(crate) fn limit_store(self, config: &mut StoreConfig, hard_disk_count: usize) {
        let bodies = self.bodies();
        let device_count = self.core_count + self.disk_count.saturating_sub(hard_disk_count);
        let useful = device_count * TRANSFERS_PER_DEVICE + hard_disk_count * TRANSFERS_PER_HARD_DISK;
        let transfers = self.granted_bodies.unwrap_or(useful.max(self.share(BODIES_USUAL)).min(bodies));
        config.memory_size_max = transfers;
        config.slow_upload_size_extra = bodies - transfers;
        config.cache_size_max = self.shard_cache();
        config.core_count = self.core_count;
        // With all SIMD lanes in use, MD5 is about an eighth of the CPU time of uploads, and SHA-256 up to half.
        config.etag_threads = self.core_count.div_ceil(8);
        config.sha256_threads = self.core_count.div_ceil(2);
        for warning in self.warnings(hard_disk_count) {
            tracing::warn!(body_mib = bodies >> 20, "{warning}");
        }
        tracing::info!(bodies, transfers, hard_disks = hard_disk_count, "memory for bodies");
    }

    /// Returns what an operator should know about the memory for bodies.
    fn warnings(self, hard_disk_count: usize) -> impl Iterator<Item = &'static str> {
        let bodies = self.bodies();
        let checks = [
            (self.granted_bodies != self.bounds.bodies, "lowered --body-memory-mib to fit into the memory limit"),
            (self.available.is_some_and(|size| size < bodies as u64), "--body-memory-mib exceeds the machine's memory"),
            (
                bodies < (hard_disk_count * LARGE_SHARDS_PER_DISK).min(LARGE_SHARDS_MAX),
                "little memory for bodies can make shards small and hard disks slow: set --body-memory-mib 384",
            ),
        ];
        checks.into_iter().filter_map(|(applies, warning)| applies.then_some(warning))
    }

    /// Returns the memory budget of a component whose default size is `usual`, in bytes.
    pub(crate) fn share(self, usual: usize) -> usize {
        self.share_above(usual.min(PART_MIN), usual)
    }

    fn share_above(self, minimum: usize, usual: usize) -> usize {
        let share = u128::from(self.scale) * usual as u128 / u128::from(self.usual);
        usize::try_from(share).unwrap_or(usize::MAX).max(minimum)
    }

    /// Returns the size of the read cache, in bytes: its share of the memory above the minimum, plus `spare`.
    fn shard_cache(self) -> usize {
        let usual = usize::try_from(SHARD_CACHE * (1 + self.disk_count as u64)).unwrap_or(usize::MAX);
        let share = Self { scale: self.scale.saturating_sub(MINIMUM), ..self }.share_above(0, usual);
        share.saturating_add(usize::try_from(self.spare).unwrap_or(usize::MAX))
    }

    /// Sets the memory budgets of the metadata and the disks.
    pub(crate) fn limit_cluster(self, config: &mut ClusterConfig) {
        let meta = &mut config.meta;
        for part in [
            &mut meta.overlay_bytes_min,
            &mut meta.overlay_bytes_max,
            &mut meta.page_cache_bytes,
            &mut meta.log_cache_bytes,
            &mut meta.log_queue_bytes_max,
        ] {
            *part = self.share(*part);
        }
        config.cached_metadata_bytes_max = self.available.map_or(u64::MAX, |bytes| bytes / CACHED_METADATA_SHARE);
        config.disk_index_bytes = self.share_above(INDEX_MIN, config.disk_index_bytes);
        // Disk queues do not grow beyond their default size, because longer ones would only add latency.
        let queue = self.share(config.disk_queue_bytes as usize);
        config.disk_queue_bytes = u32::try_from(queue).unwrap_or(u32::MAX).min(config.disk_queue_bytes);
    }

    /// Scales the limits of one client listener to the memory budget.
    pub(crate) fn limit_clients(self, limits: Limits) -> Limits {
        let whole = Self { scale: self.size, ..self };
        let query_bytes_max = whole.share_above(QUERIES_MIN, limits.query_bytes_max);
        let working = usize::try_from(self.limit.unwrap_or(u64::MAX) / WORKING_SHARE).unwrap_or(usize::MAX);
        let working_max = query_bytes_max + WORKING_EXTRA_MAX;
        let connections = whole.share(limits.http.connections_max * CONNECTION) / CONNECTION;
        let connections_max = connections.min(limits.http.connections_max);
        let pauses_max = limits.http.pauses_max.min(connections_max / 2);
        Limits {
            http: http_server::Limits { connections_max, pauses_max, ..limits.http },
            xml_bytes_max: whole.share(limits.xml_bytes_max).min(limits.xml_bytes_max),
            archive_bytes_max: whole.share(limits.archive_bytes_max).min(limits.archive_bytes_max),
            query_bytes_max,
            working_bytes_max: self.limit.map(|_| working.min(working_max)),
            web_session_bytes_max: self.share_above(limits.web_session_bytes_max / 4, limits.web_session_bytes_max),
            settings_bytes_max: self.share(limits.settings_bytes_max),
            bucket_log_bytes_max: self.share(limits.bucket_log_bytes_max).min(limits.bucket_log_bytes_max),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    fn machine(installed: u64, allowed: Option<u64>) -> System {
        System { allowed, installed: Some(installed), core_count: 2 }
    }

    fn limited(all: Option<u64>) -> MemoryBounds {
        MemoryBounds { all, bodies: None }
    }

    /// Returns the MiB for transfers, and for all bodies.
    fn body_mib(memory: Memory, hard_disk_count: usize) -> [usize; 2] {
        let mut config = StoreConfig::default();
        memory.limit_store(&mut config, hard_disk_count);
        [config.memory_size_max >> 20, (config.memory_size_max + config.slow_upload_size_extra) >> 20]
    }

    fn check_fit(memory: Memory, size: u64) {
        assert!(memory.total() <= size);
        assert!(memory.peak() <= u128::from(size * 93 / 100), "{} MiB in {memory:?}", memory.peak() >> 20);
        assert!(size < 2 * MINIMUM || memory.size / 5 < memory.scale, "{memory:?}");
        let mut config = ClusterConfig::new(Vec::new());
        memory.limit_cluster(&mut config);
        assert_eq!(Some(2 * config.cached_metadata_bytes_max), memory.available);
        let limits = memory.limit_clients(Limits::default());
        assert!(limits.query_bytes_max + 2 * limits.archive_bytes_max <= limits.working_bytes_max.unwrap());
        assert!(64 <= limits.http.connections_max && (8 << 20) <= config.meta.overlay_bytes_min);
    }

    #[test]
    fn too_much_and_too_little_memory_for_bodies_cause_a_warning() {
        let warnings = |all, bodies, hard_disk_count| -> String {
            Memory::new(MemoryBounds { all, bodies }, machine(8 * GIB, None), 6).warnings(hard_disk_count).collect()
        };
        assert_eq!(warnings(None, None, 6), "");
        assert_eq!(warnings(Some(GIB), None, 0), "");
        assert!(warnings(Some(GIB), None, 6).contains("hard disks slow"));
        assert_eq!(warnings(Some(2 * GIB), Some(384 << 20), 6), "");
        assert!(warnings(Some(GIB), Some(4 << 30), 0).contains("lowered"));
        assert!(warnings(None, Some(64 << 30), 0).contains("exceeds"));
    }

    #[test]
    fn everything_together_fits_the_flag_and_the_control_group() {
        for disks in [1, 4, 24] {
            for size in [MINIMUM, 512 * MIB, USUAL, GIB, 2 * GIB, 4 * GIB, 64 * GIB] {
                for bodies in [None, Some(BODIES_MIN), Some(64 << 30)] {
                    for (all, allowed) in [(Some(size), None), (None, Some(size)), (Some(2 * size), Some(size))] {
                        check_fit(Memory::new(MemoryBounds { all, bodies }, machine(64 * GIB, allowed), disks), size);
                    }
                }
            }
        }
    }

    #[test]
    fn the_memory_for_bodies_follows_the_hardware() {
        let mib = |gib, core_count, disks, hard_disks| {
            body_mib(Memory::new(limited(None), System { core_count, ..machine(gib * GIB, None) }, disks), hard_disks)
        };
        assert_eq!(mib(1, 2, 1, 0), [128, 128]);
        assert_eq!(mib(16, 2, 1, 0), [128, 320]);
        assert_eq!(mib(16, 8, 6, 0), [448, 1664]);
        assert_eq!(mib(16, 8, 6, 6), [1024, 1664]);
        assert_eq!(mib(4, 8, 6, 6), [512, 512]);
        assert_eq!(mib(256, 32, 60, 60), [8704, 13_568]);
    }

    #[test]
    fn the_configured_memory_for_bodies_is_exact_if_it_fits() {
        for (all, mib) in [(None, 32), (None, 4096), (Some(GIB), 128), (Some(4 * GIB), 1024)] {
            let memory = Memory::new(MemoryBounds { all, bodies: Some(mib << 20) }, machine(64 * GIB, None), 6);
            assert_eq!(body_mib(memory, 6), [mib, mib]);
        }
    }

    #[test]
    fn a_limit_of_the_default_size_admits_the_same_requests() {
        let limits = |all| Memory::new(limited(all), System::default(), 1).limit_clients(Limits::default());
        let sizes = |it: Limits| [it.http.connections_max, it.xml_bytes_max, it.archive_bytes_max, it.query_bytes_max];
        for (wanted, working) in [(None, None), (Some(1 << 30), Some(256 << 20))] {
            assert_eq!(sizes(limits(wanted)), sizes(Limits::default()));
            assert_eq!(limits(wanted).working_bytes_max, working);
        }
    }

    #[test]
    fn what_the_system_allows_counts() {
        let size = |all, allowed| Memory::new(limited(all), System { allowed, ..System::default() }, 1).size;
        assert_eq!(size(None, None), 1 << 30);
        assert_eq!(size(None, Some(512 << 20)), 512 << 20);
        assert_eq!(size(None, Some(4 << 30)), 1 << 30);
        assert_eq!(size(Some(8 << 30), Some(4 << 30)), 4 << 30);
        assert_eq!(size(None, Some(1 << 20)), MINIMUM);
        let usual = Memory::new(limited(None), System::default(), 1);
        assert_eq!((usual.share(128 << 20), usual.share(100)), (128 << 20, 100));
    }

    #[test]
    fn what_is_read_often_grows_to_a_quarter_of_the_machine() {
        let memory = |installed, allowed| Memory::new(limited(None), machine(installed, allowed), 1);
        let (small, large) = (memory(8 << 30, None), memory(64 << 30, None));
        assert_eq!((small.total(), large.total()), (2 << 30, 16 << 30));
        assert_eq!(large.shard_cache() - small.shard_cache(), 14 << 30);
        assert_eq!(large.share(128 << 20), small.share(128 << 20));
        assert_eq!(memory(64 << 30, Some(8 << 30)).total(), 2 << 30);
    }
}
