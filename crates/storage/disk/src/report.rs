//! Status, usage and damage reports of a disk.

use erasure::ShardIdentity;

/// The service state of a disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskState {
    /// The disk is in service: reads and writes work.
    InService,
    /// The last write failed, and the disk continues with a new extent. Prefer other disks for writes.
    Suspect {
        /// The cause of the failure that made the disk suspect. Later failures do not replace it.
        reason: String,
    },
    /// The disk has failed, and all I/O is rejected until it is reopened.
    Failed {
        /// The reason why the disk was taken out of service.
        reason: String,
    },
    /// The disk was closed by its owner.
    Closed,
}

/// The metadata of a shard that is available from the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardEntry {
    /// Size of the shard's payload, in bytes.
    pub size: u32,
    /// Placement group the shard was written for.
    pub group: u32,
    /// Intent epoch of the write that the shard belongs to.
    pub intent_epoch: u64,
    /// Whether the shard is known to be damaged. Reads then fail until the shard is appended again.
    pub damaged: bool,
}

/// One shard in a listing of the disk's shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InventoryEntry {
    /// The shard.
    pub identity: ShardIdentity,
    /// The shard's metadata.
    pub entry: ShardEntry,
}

/// The kind of damage found on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// The stored bytes do not match their checksum.
    Corrupt,
    /// The device returns read errors for the range.
    Unreadable,
    /// The extent's file is gone.
    ExtentMissing,
}

/// Damage found in a range that should hold data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The shard that is lost on this disk. `None` if the shard is unknown, or if the range held only tombstones or
    /// extent log entries.
    pub identity: Option<ShardIdentity>,
    /// Number of the affected extent. For a lost extent log entry, it is the extent that the entry described.
    pub extent: u32,
    /// Byte offset in the extent at which the affected record or range starts. Zero if the damage has no such position.
    pub offset: u64,
    /// The kind of damage.
    pub damage: Damage,
}

impl std::fmt::Display for Finding {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let damage = match self.damage {
            Damage::Corrupt => "corrupt data",
            Damage::Unreadable => "unreadable data",
            Damage::ExtentMissing => "missing file",
        };
        write!(formatter, "{damage} at offset {} of extent {}", self.offset, self.extent)?;
        self.identity.map_or(Ok(()), |identity| write!(formatter, ", shard {identity}"))
    }
}

/// The report of the recovery that runs when a disk is opened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovery {
    /// Number of shards in the index after recovery.
    pub shards: u64,
    /// Records read to bring the index up to date (all of them, if the checkpoint was missing or unusable).
    pub records_scanned: u64,
    /// Whether a checkpoint or sorted runs were loaded, so that older records were not scanned.
    pub used_checkpoint: bool,
    /// Number of unsealed extents that recovery sealed after their last intact record. Nonzero indicates a crash.
    pub open_extents: u64,
    /// The damage found. Every listed shard reads as damaged or missing, so that repair rewrites it.
    pub findings: Vec<Finding>,
}

/// The position at which a scrub resumes. The default is the start of the disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScrubCursor {
    /// Number of the extent in which the scrub resumes.
    pub extent: u32,
    /// Byte offset in the extent at which the scrub resumes.
    pub offset: u64,
}

/// The result of one scrub step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScrubStep {
    /// Newly found damage. The listed shards read as damaged from now on.
    pub findings: Vec<Finding>,
    /// Bytes read.
    pub bytes: u64,
    /// The cursor for the next step, or `None` if the scrub is complete.
    pub next: Option<ScrubCursor>,
}

/// Space usage of a disk. Sizes are in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Size of the file system.
    pub total: u64,
    /// Free space on the file system, in bytes.
    pub available: u64,
    /// Space that new shards must leave free, in bytes.
    pub reserve: u64,
    /// Space used by all records in extents, live or dead.
    pub extents: u64,
    /// Space used by the records that the index references, including tombstones.
    pub live: u64,
    /// Number of shards on the disk, damaged ones included.
    pub shards: u64,
    /// Whether new shards are rejected for lack of space.
    pub full: bool,
}

/// The shards of a disk that its owner keeps, although it knows of no need for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spared {
    /// The lowest write id among them.
    pub first_write: u128,
    /// The size of their payloads.
    pub bytes: u64,
}

/// A disk's counters of operations and errors since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Shards appended and acknowledged.
    pub appends: u64,
    /// Payload bytes of the acknowledged shards.
    pub appended_bytes: u64,
    /// Shards deleted.
    pub deletes: u64,
    /// `fdatasync` calls of the commit path, failed ones included.
    pub syncs: u64,
    /// Successful reads.
    pub reads: u64,
    /// Payload bytes returned by reads.
    pub read_bytes: u64,
    /// Shards, tombstones and extent log entries that were found damaged. Each is counted once.
    pub corrupt_blocks: u64,
    /// Calls to the file system that failed.
    pub io_errors: u64,
    /// Current number of extents.
    pub extents: u64,
    /// Extents emptied and removed by compaction.
    pub compacted_extents: u64,
    /// Payload bytes that compaction has copied.
    pub copied_bytes: u64,
    /// Bytes read by scrubbing.
    pub scrubbed_bytes: u64,
}
