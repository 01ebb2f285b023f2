//! State shared by the workers of one open disk.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use env::{Entropy, FileLock, Files};
use erasure::ShardIdentity;
use jobs::Reporter;
use parking_lot::Mutex;

use crate::config::Sizes;
use crate::demand::Demand;
use crate::extent::Extents;
use crate::extent_log::ExtentLog;
use crate::garbage::Paddings;
use crate::health::{Counters, Health};
use crate::index::{Entry, Index, Position, is_damage};
use crate::readers::Readers;
use crate::report::{Stats, Usage};
use crate::superblock::{self, DiskIdentity};
use crate::{Error, Result};

/// The shared state of an open disk. Its locks are held briefly. Only that of `extent_log` and the index's spill and
/// merge locks are held during I/O.
pub(crate) struct Device {
    pub(crate) files: Arc<dyn Files>,
    pub(crate) entropy: Arc<dyn Entropy>,
    pub(crate) identity: DiskIdentity,
    /// The format version in the superblock. Only the writer changes it.
    pub(crate) version: AtomicU32,
    pub(crate) path: PathBuf,
    /// The directory that contains the extents.
    pub(crate) directory: PathBuf,
    pub(crate) sizes: Sizes,
    pub(crate) index: Index,
    pub(crate) extents: Extents,
    pub(crate) extent_log: Mutex<ExtentLog>,
    pub(crate) readers: Arc<Readers>,
    pub(crate) health: Health,
    pub(crate) counters: Counters,
    /// Whether the most recent shard was rejected for lack of space.
    pub(crate) is_full: AtomicBool,
    /// The free space that shards must leave to the log of metadata mirrors on the same file system, in bytes.
    pub(crate) log_space: AtomicU64,
    /// The further space that they must leave to the garbage collection of those mirrors, in bytes.
    pub(crate) collection_space: AtomicU64,
    /// Whether shards are being deleted in the order in which they were written.
    pub(crate) expects_deletions: AtomicBool,
    /// The number of deleted shards at the last search for garbage in the open extent.
    pub(crate) deletes_examined: AtomicU64,
    pub(crate) demand: Demand,
    pub(crate) paddings: Paddings,
    /// The receiver of the results of background maintenance.
    pub(crate) reporter: Reporter,
    /// The directory lock. Held until the disk is closed or its last worker has stopped.
    pub(crate) lock: Mutex<Option<Box<dyn FileLock>>>,
}

impl Device {
    /// Counts an I/O error and converts it. Takes the disk out of service if its directory has disappeared.
    pub(crate) fn io_error(&self, operation: &'static str, path: PathBuf, error: io::Error) -> Error {
        self.counters.io_errors.add(1);
        match self.check() {
            Ok(()) => Error::io(operation, path, error),
            Err(failed) => failed,
        }
    }

    /// Checks that the superblock and the extent directory still exist. Takes the disk out of service otherwise.
    pub(crate) fn check(&self) -> Result<()> {
        self.health.require_service()?;
        for witness in [superblock::witness(&self.path), self.directory.clone()] {
            match self.files.exists(&witness) {
                Ok(true) => {}
                Ok(false) => return Err(self.disappeared()),
                Err(error) => {
                    return Err(self.health.fail(&format!("{} is not accessible: {error}", witness.display())));
                }
            }
        }
        Ok(())
    }

    /// Takes the disk out of service because its files are gone.
    pub(crate) fn disappeared(&self) -> Error {
        self.health.fail("the storage directory has disappeared")
    }

    /// Passes on the result of an index operation. A corrupt index takes the disk out of service, because the disk's
    /// contents are unknown until the next open rebuilds the index from the extents.
    pub(crate) fn indexed<T>(&self, result: Result<T>) -> Result<T> {
        result.map_err(|error| {
            self.counters.io_errors.add(1);
            match self.check() {
                Ok(()) if is_damage(&error) => {
                    self.index.abandon();
                    self.health.fail("the shard index is corrupt and will be rebuilt from the extents")
                }
                Ok(()) => error,
                Err(failed) => failed,
            }
        })
    }

    /// Returns the index entry of a shard. Blocks on I/O if the entry is not in memory.
    pub(crate) fn find(&self, identity: &ShardIdentity) -> Result<Option<Entry>> {
        self.indexed(self.index.get(identity))
    }

    /// Quarantines a damaged record. Returns whether the record was live before the call.
    pub(crate) fn quarantine(&self, identity: &ShardIdentity, position: Position) -> bool {
        // If the shard cannot be marked as damaged in the index, the next read detects the damage again.
        let is_new = self.indexed(self.index.mark_damaged(identity, position)).unwrap_or(false);
        if is_new {
            self.counters.corrupt_blocks.add(1);
            let extent = self.extents.path(position.extent);
            tracing::warn!(shard = %identity, extent = %extent.display(), offset = position.offset, "shard is corrupt");
        }
        is_new
    }

    pub(crate) fn full(&self) -> Error {
        Error::Full { path: self.path.clone() }
    }

    pub(crate) fn stats(&self) -> Stats {
        let counters = &self.counters;
        Stats {
            appends: counters.appends.value(),
            appended_bytes: counters.appended_bytes.value(),
            deletes: counters.deletes.value(),
            syncs: counters.syncs.value(),
            reads: counters.reads.value(),
            read_bytes: counters.read_bytes.value(),
            corrupt_blocks: counters.corrupt_blocks.value(),
            io_errors: counters.io_errors.value() + u64::from(self.health.watch.is_missed()),
            extents: self.extents.count(),
            compacted_extents: counters.compacted_extents.value(),
            copied_bytes: counters.copied_bytes.value(),
            scrubbed_bytes: counters.scrubbed_bytes.value(),
        }
    }

    /// Measures the used and available space. Blocks.
    pub(crate) fn usage(&self) -> Result<Usage> {
        // The disk-full flag is read before the free space, so that an outdated result does not clear a flag that a
        // rejected write set meanwhile.
        let was_full = self.is_full();
        let space = self.files.space(&self.path);
        let space = space.map_err(|error| self.io_error("statfs", self.path.clone(), error))?;
        if was_full && self.reserve() + self.demand.refused.load(Ordering::Relaxed) <= self.room(space.available) {
            self.set_full(false);
        }
        self.note_shortage(space.available);
        let live = self.index.total();
        Ok(Usage {
            total: space.total,
            available: space.available,
            reserve: self.reserve(),
            extents: self.extents.all().iter().map(|extent| extent.end).sum(),
            live: live.bytes,
            shards: live.shards(),
            full: self.is_full(),
        })
    }

    /// Returns the free space that new shards must not use, in bytes.
    pub(crate) fn reserve(&self) -> u64 {
        self.sizes.reserve.max(self.log_space.load(Ordering::Relaxed) + self.collection_space.load(Ordering::Relaxed))
    }

    /// Returns the reserve without the space for the garbage collection of metadata, in bytes.
    pub(crate) fn base_reserve(&self) -> u64 {
        self.sizes.reserve.max(self.log_space.load(Ordering::Relaxed))
    }

    /// Returns whether the file system is known to have `size` free bytes beside the reserve. Blocks.
    pub(crate) fn has_spare(&self, size: u64) -> bool {
        self.files.space(&self.directory).is_ok_and(|space| self.reserve() + size <= space.available)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    pub(crate) fn set_full(&self, is_full: bool) {
        if self.is_full.swap(is_full, Ordering::Relaxed) != is_full {
            tracing::warn!(disk = %self.path.display(), is_full, "disk full state changed");
        }
    }
}
