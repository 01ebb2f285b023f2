//! Disk configuration, and the sizes derived from the capacity of the file system.

use env::Space;

use crate::record::BATCH_ALIGNMENT;

const MIB: u64 = 1 << 20;
/// A file system should hold at least this many extents.
const EXTENTS_MIN: u64 = 64;
/// Maximum free space that is reserved for deletes and compaction, in extents.
const RESERVE_EXTENTS_MAX: u64 = 16;
/// Minimum extent size, which applies on a small file system.
const EXTENT_SIZE_MIN: u64 = 4 * MIB;
/// Maximum extent size. It is well within the range of 32-bit offsets in units of 8 bytes.
const EXTENT_SIZE_LIMIT: u64 = 1 << 30;
/// Maximum growth increment of an extent. Incremental allocation keeps a new disk small.
const STEP_MAX: u64 = 16 * MIB;
/// Maximum space in the open extent that only tombstones may use. It holds several hundred batches of tombstones on a
/// completely full disk.
const MARGIN_MAX: u64 = 2 * MIB;

/// The configuration of a disk.
#[derive(Clone, Debug)]
pub struct DiskConfig {
    /// The cluster the disk must belong to.
    pub cluster_id: u128,
    /// Extents are sealed at this size, in bytes. Small file systems get smaller ones.
    pub extent_size_max: u64,
    /// Garbage ratio at which an extent is compacted, in percent.
    pub garbage_percent_max: u64,
    /// Number of written records that cause a checkpoint, whatever their size. It grows to a quarter of the index
    /// entries if that is more, so that checkpoints remain a small fraction of all writes.
    pub checkpoint_records_min: u64,
    /// Memory limit of the shard index, in bytes. A larger index is stored mostly on the disk.
    pub index_bytes_max: usize,
    /// Number of sorted runs that an on-disk index accumulates before they are merged.
    pub index_runs_max: usize,
    /// When compaction and checkpoints run.
    pub maintenance: Maintenance,
    /// Maximum number of extent files kept open. A large disk has more extents than a process has file descriptors.
    pub open_files_max: usize,
    /// Whether the disk uses direct I/O, provided that it passes a test when the disk is opened.
    pub allows_direct_io: bool,
    /// The tuning for recovery, and until [`Disk::tune`](crate::Disk::tune) is called.
    pub tuning: Tuning,
    /// Maximum number of concurrent reads while the page cache serves them.
    pub reader_count: u32,
    /// Maximum number of concurrent reads while they wait for the device. Each needs a thread.
    pub reader_count_max: u32,
    /// Maximum payload bytes in the write queue.
    pub write_queue_bytes: u32,
    /// Maximum bytes of queued and running reads.
    pub read_queue_bytes: u32,
}

/// The access pattern that suits a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tuning {
    /// The device serves many requests at once: an SSD, an array or a network volume.
    Concurrent,
    /// The device is one hard disk, so seeks are avoided.
    HardDisk,
}

/// When compaction and checkpoints run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Maintenance {
    /// Compaction and checkpoints run as needed, on the disk's own thread.
    Background,
    /// Maintenance runs only on request: compaction in `compact`, and a checkpoint in `close`. Intended for
    /// deterministic tests.
    OnDemand,
}

impl DiskConfig {
    /// Returns the default configuration for a disk of cluster `cluster_id`.
    pub fn new(cluster_id: u128) -> Self {
        Self {
            cluster_id,
            extent_size_max: 256 * MIB,
            garbage_percent_max: 50,
            checkpoint_records_min: 65_536,
            index_bytes_max: 1 << 30,
            index_runs_max: 16,
            maintenance: Maintenance::Background,
            open_files_max: 256,
            allows_direct_io: true,
            tuning: Tuning::Concurrent,
            reader_count: 4,
            reader_count_max: 64,
            write_queue_bytes: 64 << 20,
            read_queue_bytes: 64 << 20,
        }
    }
}

/// The sizes of extents and of reserved space in bytes, derived from the configuration and the capacity of the file
/// system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sizes {
    /// An extent is sealed when the next record would exceed this size.
    pub(crate) extent: u64,
    /// Growth increment of an extent.
    pub(crate) step: u64,
    /// Allocated space in the open extent that only tombstones may use.
    pub(crate) margin: u64,
    /// Free space in the file system that only tombstones and compaction may use.
    pub(crate) reserve: u64,
}

impl Sizes {
    pub(crate) fn new(config: &DiskConfig, space: Space) -> Self {
        let fitting = (space.total / EXTENTS_MIN).max(EXTENT_SIZE_MIN);
        let extent = config.extent_size_max.min(fitting).min(EXTENT_SIZE_LIMIT).next_multiple_of(BATCH_ALIGNMENT);
        let step = STEP_MAX.min(extent);
        let margin = (step / 8).min(MARGIN_MAX).next_multiple_of(BATCH_ALIGNMENT);
        // The reserve is 1% of the file system, clamped to the amount that compaction and deletes can use. File systems
        // are often shared, and a larger reserve would reject writes on a laptop with plenty of free space.
        let reserve = (space.total / 100).clamp(2 * extent, RESERVE_EXTENTS_MAX * extent);
        Self { extent, step, margin, reserve }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_follow_the_file_system() {
        let config = DiskConfig::new(1);
        let sizes = |total: u64| Sizes::new(&config, Space { total, available: total });
        assert_eq!(sizes(10 << 40).extent, 256 * MIB);
        assert_eq!(sizes(10 << 40).reserve, 4 << 30);
        assert_eq!(sizes(100 << 30).reserve, 1 << 30);
        assert_eq!(sizes(64 * MIB), Sizes { extent: 4 * MIB, step: 4 * MIB, margin: MIB / 2, reserve: 8 * MIB });
    }
}
