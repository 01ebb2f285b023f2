//! The storage interface that packs need. The caller implements it.

use std::io;

use bytes::Bytes;

use crate::location::PackId;

/// Storage for packs, with one copy per mirror. All calls but [`PackStorage::read_cached`] block.
pub trait PackStorage: Send + Sync {
    /// Returns the number of copies of each pack. Copies are numbered from 0.
    fn copies(&self) -> usize;

    /// Returns the copy that a read tries first.
    fn first_copy(&self) -> usize {
        0
    }

    /// Returns whether `copy` should have every pack. A scrub counts damage only in such copies.
    fn is_complete(&self, _copy: usize) -> bool {
        true
    }

    /// Reads exactly `length` bytes at `offset` of one copy of a pack.
    ///
    /// # Errors
    ///
    /// `UnexpectedEof` if the copy is too short, or any file system error. The caller then tries the next copy.
    fn read(&self, pack: PackId, copy: usize, offset: u64, length: usize) -> io::Result<Bytes>;

    /// Reads like [`PackStorage::read`] from the first copy, or returns `None` if that could wait for a disk.
    fn read_cached(&self, pack: PackId, offset: u64, length: usize) -> Option<Bytes>;

    /// Creates a new pack. Until it is sealed, it need not be durable or be listed after a crash.
    ///
    /// # Errors
    ///
    /// Any file system error.
    fn create(&self, pack: PackId) -> io::Result<Box<dyn PackFile>>;

    /// Removes every copy of a pack. Succeeds if the pack does not exist.
    ///
    /// # Errors
    ///
    /// Any file system error.
    fn remove(&self, pack: PackId) -> io::Result<()>;

    /// Lists every pack that has at least one copy, complete or not, in any order.
    ///
    /// # Errors
    ///
    /// Any file system error.
    fn list(&self) -> io::Result<Vec<PackId>>;

    /// Reports a copy of a pack that was unreadable or failed verification. The implementation may repair it, count it,
    /// or take its mirror out of service.
    fn damaged(&self, damage: Damage<'_>);
}

/// A pack that is being written, to all copies at once.
pub trait PackFile: Send {
    /// Appends bytes.
    ///
    /// # Errors
    ///
    /// Fails if too few copies can be written. The pack is then abandoned, never retried.
    fn append(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Makes the pack's contents and directory entry durable. A pack dropped unsealed is abandoned and may be removed.
    ///
    /// # Errors
    ///
    /// As [`PackFile::append`].
    fn seal(self: Box<Self>) -> io::Result<()>;
}

/// A damaged byte range in one copy of a pack.
#[derive(Clone, Copy, Debug)]
pub struct Damage<'a> {
    /// The pack.
    pub pack: PackId,
    /// Index of the damaged copy of the pack.
    pub copy: usize,
    /// Offset of the damaged range, in bytes.
    pub offset: u64,
    /// The correct bytes of the damaged range, if another copy of the pack is intact.
    pub intact: Option<&'a [u8]>,
}
