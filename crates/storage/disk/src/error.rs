//! The error type of disk operations.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use erasure::ShardIdentity;

/// The error of a disk operation. Each variant implies a different remedy.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The disk's directory does not exist. Create it or mount the device, then restart.
    #[error("{path:?} does not exist: create the directory, or mount its disk")]
    Missing {
        /// The storage directory.
        path: PathBuf,
    },
    /// The disk's path is not a directory.
    #[error("{path:?} is not a directory: specify a directory")]
    NotADirectory {
        /// The path that was given as the disk's directory.
        path: PathBuf,
    },
    /// The directory has no superblock. Format it, if it is the intended directory.
    #[error("{path:?} contains no Stonecrop data: it was never formatted, or its disk is not mounted")]
    NotFormatted {
        /// The storage directory.
        path: PathBuf,
    },
    /// The directory to be formatted contains unrelated files. Choose another one.
    #[error("{path:?} is not empty and is not a storage directory (it contains {name:?}): choose an empty directory")]
    NotEmpty {
        /// The directory.
        path: PathBuf,
        /// The first unrelated entry in the directory.
        name: String,
    },
    /// The directory already holds a disk. Open it instead of formatting it.
    #[error("{path:?} already contains Stonecrop data: remove its contents manually if they are no longer needed")]
    AlreadyFormatted {
        /// The storage directory.
        path: PathBuf,
    },
    /// The disk belongs to another cluster. Each cluster needs its own directories.
    #[error("{path:?} belongs to cluster {found:032x}, not to {expected:032x}: remove it from this command line")]
    AnotherCluster {
        /// The storage directory.
        path: PathBuf,
        /// Cluster ID recorded in the superblock.
        found: u128,
        /// ID of the cluster that tried to open the directory.
        expected: u128,
    },
    /// The disk's format version is unsupported. Run the release that wrote the directory, or a newer one.
    #[error(
        "{path:?} has format version {found}, but this release supports up to version {supported}: run the release \
         that wrote it"
    )]
    UnknownVersion {
        /// The file that has the unsupported format version.
        path: PathBuf,
        /// Version found.
        found: u32,
        /// The highest format version that this release reads.
        supported: u32,
    },
    /// The disk is in use: another process holds the lock on its directory.
    #[error("{path:?} is in use by another process: stop it, or choose another directory")]
    InUse {
        /// The storage directory.
        path: PathBuf,
    },
    /// Both superblock copies are damaged. Replace the disk with an empty one, which repair then fills.
    #[error(
        "both superblocks of {path:?} are corrupt: put an empty directory in its place, so that its data can be \
         rebuilt, and keep the old one until the status is HEALTHY"
    )]
    DamagedSuperblock {
        /// The storage directory.
        path: PathBuf,
    },
    /// The disk does not hold the shard. Read other shards of the stripe.
    #[error("no shard {identity} on this disk")]
    NotFound {
        /// The shard.
        identity: ShardIdentity,
    },
    /// The shard is damaged. Read other shards of the stripe, and rewrite this one.
    #[error("shard {identity} is corrupt on this disk")]
    Corrupt {
        /// The shard.
        identity: ShardIdentity,
    },
    /// The requested range is invalid or extends beyond the shard. This is a bug in the caller.
    #[error("invalid range: requested bytes up to {end} of shard {identity}, which has {size} bytes")]
    OutOfRange {
        /// The shard.
        identity: ShardIdentity,
        /// End of the requested byte range of the shard.
        end: u64,
        /// Size of the shard, in bytes.
        size: u64,
    },
    /// The shard exceeds the maximum record size. This is a bug in the caller.
    #[error("a shard of {size} bytes exceeds the maximum record size")]
    TooLarge {
        /// Size of the shard, in bytes.
        size: u64,
    },
    /// The disk is full. Write to other disks until space is freed. Reads and deletes still work.
    #[error("the disk at {path:?} is full")]
    Full {
        /// The storage directory.
        path: PathBuf,
    },
    /// The disk is out of service until it is reopened. Use other disks.
    #[error("the disk at {path:?} is out of service: {reason}")]
    Failed {
        /// The storage directory.
        path: PathBuf,
        /// The reason why the disk was taken out of service.
        reason: String,
    },
    /// An I/O operation failed, but the disk may remain in service. Use other disks for this request.
    #[error("{operation} failed on {path:?}: {source}")]
    Io {
        /// The file operation that failed.
        operation: &'static str,
        /// The file or directory on which the operation failed.
        path: PathBuf,
        /// The underlying I/O error.
        source: Arc<io::Error>,
    },
    /// The disk was closed by its owner.
    #[error("the disk is closed")]
    Closed,
}

impl Error {
    pub(crate) fn io(operation: &'static str, path: impl Into<PathBuf>, source: io::Error) -> Self {
        Self::Io { operation, path: path.into(), source: Arc::new(source) }
    }
}

/// The result of a disk operation.
pub type Result<T> = std::result::Result<T, Error>;
