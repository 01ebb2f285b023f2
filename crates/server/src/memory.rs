//! Divides memory among the components of the server.
//!
//! Each component has its own budget: bodies, metadata caches, disk queues and connections. The default budgets are the
//! sizes that measurements showed to be useful. `--memory` scales all budgets by the same factor, so that their sum
//! fits. Without it, the read cache may grow until the server uses a quarter of the machine's memory. Other stores use
//! at least as much through the kernel's page cache.

use cluster::ClusterConfig;
use s3::Limits;

const MIB: u64 = 1 << 20;

/// What everything takes at its usual size, the program and what the allocator cannot give back included, without the
/// disks.
const USUAL: u64 = 768 * MIB;

/// What a disk adds: as much may wait to be written to it, or be read, as two queues hold, and half of it is for its
/// index.
const DISK: u64 = 256 * MIB;

/// What is kept of objects that are read often: so much, and as much again for each disk, less what a server cannot do
/// without.
const SHARD_CACHE: u64 = 64 * MIB;

/// The part of the machine's memory that a server takes for what is read often, unless it is told how much it may have.
const MACHINE_SHARE: u64 = 4;

/// Below this a server cannot work: `test_memory.py` tries it in a control group.
pub(crate) const MINIMUM: u64 = 256 * MIB;

/// Bytes that a connection takes, with TLS in front of it or not.
const CONNECTION: usize = 16 << 10;

/// A budget may not be smaller than what must pass through it at once.
const PART_MIN: usize = 8 << 20;

/// One query of S3 Select, with the window of a decompressor.
const QUERIES_MIN: usize = 16 << 20;

/// The index of a disk works with less than other parts need: the rest of it lies on the disk.
const INDEX_MIN: usize = 1 << 20;

/// The memory of the process, and how its parts share it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Memory {
    /// For everything together but `spare`, in bytes.
    size: u64,
    /// What would be the usual size.
    usual: u64,
    /// What there is besides for objects that are read often.
    spare: u64,
}

/// How much memory there is, in bytes, as far as the system says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct System {
    /// What control groups allow.
    pub(crate) allowed: Option<u64>,
    /// What the machine has.
    pub(crate) installed: Option<u64>,
}

impl System {
    /// What the system says now.
    pub(crate) fn read() -> Self {
        Self { allowed: env::memory_allowed(), installed: env::memory_installed() }
    }
}

impl Memory {
    /// As much as is `wanted`, or the usual size for so many disks; never more than the system has `allowed`, and never
    /// less than what a server needs.
    pub(crate) fn new(wanted: Option<u64>, system: System, disk_count: usize) -> Self {
        let usual = USUAL + DISK * disk_count as u64;
        let size = wanted.unwrap_or(usual).min(system.allowed.unwrap_or(u64::MAX)).max(MINIMUM);
        let there = [system.allowed, system.installed].into_iter().flatten().min();
        let share = there.filter(|_| wanted.is_none()).unwrap_or_default() / MACHINE_SHARE;
        Self { size, usual, spare: share.saturating_sub(size) }
    }

    /// What everything together may take, in bytes.
    pub(crate) fn total(self) -> u64 {
        self.size + self.spare
    }

    /// What a part gets whose usual size is `usual`, in bytes.
    pub(crate) fn share(self, usual: usize) -> usize {
        self.share_above(usual.min(PART_MIN), usual)
    }

    fn share_above(self, minimum: usize, usual: usize) -> usize {
        let share = u128::from(self.size) * usual as u128 / u128::from(self.usual);
        usize::try_from(share).unwrap_or(usize::MAX).max(minimum)
    }

    /// What the objects get that are read often, in bytes: their share of what is more than the minimum.
    pub(crate) fn shard_cache(self) -> usize {
        let disks = (self.usual - USUAL) / DISK;
        let usual = usize::try_from(SHARD_CACHE * (1 + disks)).unwrap_or(usize::MAX);
        let share = Self { size: self.size - MINIMUM, ..self }.share_above(0, usual);
        share.saturating_add(usize::try_from(self.spare).unwrap_or(usize::MAX))
    }

    /// Gives the metadata and the disks their shares.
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
        config.disk_index_bytes = self.share_above(INDEX_MIN, config.disk_index_bytes);
        // Longer queues than usual would only keep callers waiting for longer.
        let queue = self.share(config.disk_queue_bytes as usize);
        config.disk_queue_bytes = u32::try_from(queue).unwrap_or(u32::MAX).min(config.disk_queue_bytes);
    }

    /// Gives the clients of one address their share.
    pub(crate) fn limit_clients(self, limits: Limits) -> Limits {
        let connections = self.share(limits.connections_max * CONNECTION) / CONNECTION;
        let connections_max = connections.min(limits.connections_max);
        Limits {
            connections_max,
            pauses_max: limits.pauses_max.min(connections_max / 2),
            xml_bytes_max: self.share(limits.xml_bytes_max).min(limits.xml_bytes_max),
            query_bytes_max: self.share_above(QUERIES_MIN, limits.query_bytes_max),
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
            for size in [MINIMUM, 512 * MIB, USUAL, 4 << 30, 64 << 30] {
                let memory = Memory::new(Some(size), System { allowed: None, installed: Some(64 << 30) }, disks);
                assert_eq!(memory.total(), size);
                let mut config = ClusterConfig::new(Vec::new());
                memory.limit_cluster(&mut config);
                let limits = memory.limit_clients(Limits::default());
                let bodies = memory.share(128 << 20);
                let meta = &config.meta;
                let parts = [
                    bodies + bodies / 8,
                    memory.shard_cache(),
                    2 * meta.overlay_bytes_max + meta.page_cache_bytes,
                    meta.log_cache_bytes + meta.log_queue_bytes_max,
                    disks * config.disk_index_bytes,
                    limits.connections_max * CONNECTION,
                    limits.xml_bytes_max + limits.bucket_log_bytes_max,
                ];
                let all = parts.iter().sum::<usize>() as u64;
                assert!(all < size * 8 / 10, "{disks} disks: {} of {} MiB", all / MIB, size / MIB);
                assert!(all + (limits.query_bytes_max as u64) < size * 93 / 100, "with the queries of S3 Select");
                assert!(64 <= limits.connections_max && (8 << 20) <= meta.overlay_bytes_min);
            }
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
