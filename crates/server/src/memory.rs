//! Divides memory among the components of the server.
//!
//! Each component has its own budget: bodies, metadata caches, disk queues and connections. The default budgets are the
//! sizes that measurements showed to be useful. `--memory` scales all budgets by the same factor. It then shrinks the
//! buffers and caches until they fit beside the memory for requests, so that the limits of requests do not change.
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

/// The working memory of one account is `--memory` divided by this number. With 1 GiB, it holds the largest table.
const WORKING_SHARE: u64 = 4;

/// The maximum working memory beside that of S3 Select. It holds a request and a background job on the largest table.
const WORKING_EXTRA_MAX: usize = 512 << 20;

/// The percentage of `--memory` that the budgets may take. The rest is for the program and the allocator.
const BUDGETED_PERCENT: u64 = 93;

/// The memory budget of the process, and its division among components.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Memory {
    /// The total memory budget without the read cache's additional memory (`spare`), in bytes.
    size: u64,
    /// The size from which buffers and caches take their shares. It is at most `size`.
    scale: u64,
    /// Whether `--memory` is set.
    is_fixed: bool,
    /// The default memory budget for the node's number of disks.
    usual: u64,
    /// Additional memory for the read cache.
    spare: u64,
    /// The memory of the machine or of the control group, whichever is less.
    available: Option<u64>,
}

/// The memory that the system reports, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct System {
    /// The memory limit of the process's control group.
    pub(crate) allowed: Option<u64>,
    /// The machine's physical memory.
    pub(crate) installed: Option<u64>,
}

impl System {
    /// Reads the control group's memory limit and the physical memory from the system.
    pub(crate) fn read() -> Self {
        Self { allowed: env::memory_allowed(), installed: env::memory_installed() }
    }
}

impl Memory {
    /// Creates a memory budget of `wanted` bytes, or the default for `disk_count` disks. It is capped at the control
    /// group limit, but is never below the minimum.
    pub(crate) fn new(wanted: Option<u64>, system: System, disk_count: usize) -> Self {
        let usual = USUAL + DISK * disk_count as u64;
        let size = wanted.unwrap_or(usual).min(system.allowed.unwrap_or(u64::MAX)).max(MINIMUM);
        let there = [system.allowed, system.installed].into_iter().flatten().min();
        let share = there.filter(|_| wanted.is_none()).unwrap_or_default() / MACHINE_SHARE;
        let spare = share.saturating_sub(size);
        let mut memory = Self { size, scale: size, is_fixed: wanted.is_some(), usual, spare, available: there };
        let percent = size / 100;
        while memory.is_fixed
            && percent < memory.scale
            && u128::from(BUDGETED_PERCENT * percent) < memory.peak(disk_count)
        {
            memory.scale -= percent;
        }
        memory
    }

    /// Returns the memory that is used if all budgets under `--memory` are full at once, in bytes.
    fn peak(self, disk_count: usize) -> u128 {
        let mut config = ClusterConfig::new(Vec::new());
        self.limit_cluster(&mut config);
        let meta = &config.meta;
        let limits = self.limit_clients(Limits::default());
        let bodies = self.share(StoreConfig::default().memory_size_max);
        let working = limits.working_bytes_max.unwrap_or_default();
        let parts = [
            bodies + bodies / 8,
            self.shard_cache(),
            2 * meta.overlay_bytes_max + meta.page_cache_bytes,
            meta.log_cache_bytes + meta.log_queue_bytes_max,
            disk_count * config.disk_index_bytes,
            limits.connections_max * CONNECTION,
            limits.buffered_bytes_max() + limits.bucket_log_bytes_max,
            working + working.div_ceil(3),
            limits.settings_bytes_max + limits.web_session_bytes_max + self.share(Directory::CACHE_SIZE_DEFAULT),
        ];
        parts.into_iter().map(|part| part as u128).sum()
    }

    /// Returns the total memory budget, in bytes.
    pub(crate) fn total(self) -> u64 {
        self.size + self.spare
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
    pub(crate) fn shard_cache(self) -> usize {
        let disks = (self.usual - USUAL) / DISK;
        let usual = usize::try_from(SHARD_CACHE * (1 + disks)).unwrap_or(usize::MAX);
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
        let working = usize::try_from(self.size / WORKING_SHARE).unwrap_or(usize::MAX);
        let connections = whole.share(limits.connections_max * CONNECTION) / CONNECTION;
        let connections_max = connections.min(limits.connections_max);
        Limits {
            connections_max,
            pauses_max: limits.pauses_max.min(connections_max / 2),
            xml_bytes_max: whole.share(limits.xml_bytes_max).min(limits.xml_bytes_max),
            archive_bytes_max: whole.share(limits.archive_bytes_max).min(limits.archive_bytes_max),
            query_bytes_max,
            working_bytes_max: self.is_fixed.then(|| working.min(query_bytes_max + WORKING_EXTRA_MAX)),
            web_session_bytes_max: self.share_above(limits.web_session_bytes_max / 4, limits.web_session_bytes_max),
            settings_bytes_max: self.share(limits.settings_bytes_max),
            bucket_log_bytes_max: self.share(limits.bucket_log_bytes_max).min(limits.bucket_log_bytes_max),
            ..limits
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_together_fits() {
        for disks in [1, 4, 24] {
            for size in [MINIMUM, 512 * MIB, USUAL, 1 << 30, 4 << 30, 64 << 30] {
                let memory = Memory::new(Some(size), System { allowed: None, installed: Some(64 << 30) }, disks);
                assert_eq!(memory.total(), size);
                let mut config = ClusterConfig::new(Vec::new());
                memory.limit_cluster(&mut config);
                assert_eq!(config.cached_metadata_bytes_max, 32 << 30);
                let limits = memory.limit_clients(Limits::default());
                let peak = memory.peak(disks);
                assert!(peak <= u128::from(size * 93 / 100), "{disks} disks: {} of {} MiB", peak >> 20, size / MIB);
                assert!(size / 3 < memory.scale, "{memory:?}");
                let working = limits.working_bytes_max.unwrap();
                assert!(limits.query_bytes_max + 2 * limits.archive_bytes_max <= working);
                assert!(64 <= limits.connections_max && (8 << 20) <= config.meta.overlay_bytes_min);
            }
        }
    }

    #[test]
    fn a_limit_of_the_default_size_admits_the_same_requests() {
        let limits = |wanted| Memory::new(wanted, System::default(), 1).limit_clients(Limits::default());
        let sizes = |it: Limits| [it.connections_max, it.xml_bytes_max, it.archive_bytes_max, it.query_bytes_max];
        for (wanted, working) in [(None, None), (Some(1 << 30), Some(256 << 20))] {
            assert_eq!(sizes(limits(wanted)), sizes(Limits::default()));
            assert_eq!(limits(wanted).working_bytes_max, working);
        }
    }

    #[test]
    fn what_the_system_allows_counts() {
        let size = |wanted, allowed| Memory::new(wanted, System { allowed, installed: None }, 1).size;
        assert_eq!(size(None, None), 1 << 30);
        assert_eq!(size(None, Some(512 << 20)), 512 << 20);
        assert_eq!(size(None, Some(4 << 30)), 1 << 30);
        assert_eq!(size(Some(8 << 30), Some(4 << 30)), 4 << 30);
        assert_eq!(size(None, Some(1 << 20)), MINIMUM);
        let usual = Memory::new(None, System::default(), 1);
        assert_eq!((usual.share(128 << 20), usual.share(100)), (128 << 20, 100));
    }

    #[test]
    fn what_is_read_often_grows_to_a_quarter_of_the_machine() {
        let memory = |installed, allowed| Memory::new(None, System { installed: Some(installed), allowed }, 1);
        let (small, large) = (memory(4 << 30, None), memory(64 << 30, None));
        assert_eq!((small.total(), large.total()), (1 << 30, 16 << 30));
        assert_eq!(large.shard_cache() - small.shard_cache(), 15 << 30);
        assert_eq!(large.share(128 << 20), small.share(128 << 20));
        assert_eq!(memory(64 << 30, Some(8 << 30)).total(), 2 << 30);
    }
}
