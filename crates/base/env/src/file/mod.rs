//! The file system as a trait.
//!
//! All calls block, so run them on threads where blocking is allowed. A directory entry is durable only after
//! [`Files::sync_directory`] on its directory. File contents are durable only after [`File::sync_data`].

mod counted;
mod direct;
mod gather;
mod overlay;
mod real;
mod sim;
mod system_files;
mod text;
mod watch;

pub use counted::{CountedFiles, FileCounts};
pub use overlay::OverlayFiles;
pub use real::RealFiles;
pub use sim::{Failure, Flip, SimFiles};
pub use text::read_text;
pub use watch::{Call, Watch, Watchdog};

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use crate::buffer::DIRECT_ALIGNMENT;

/// The access and creation mode for [`Files::open`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// The file exists; open it for reading.
    Read,
    /// Opens an existing file for reading, with direct I/O if the file system supports it.
    ReadDirect,
    /// The file exists; open it for reading and writing.
    ReadWrite,
    /// The file must not exist; create it for reading and writing.
    CreateNew,
    /// Creates a file that must not exist, with direct I/O if the file system supports it. The offset and size of each
    /// write must be multiples of [`DIRECT_ALIGNMENT`].
    CreateNewDirect,
    /// Open for reading and writing, creating an empty file when there is none.
    CreateOrOpen,
}

/// Space on the file system that holds a path, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// Size of the file system.
    pub total: u64,
    /// Free space available to an unprivileged process.
    pub available: u64,
}

/// Identifies the file system that holds a directory. It distinguishes a mounted disk from its empty mount point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirectoryId {
    /// Device number of the file system. All its subvolumes have the same number.
    pub device: u64,
    /// Whether the directory is the root of its file system (its parent is on another device).
    pub is_mount_point: bool,
}

/// The properties of a directory that a rename and a reboot keep, and that a copy of its files does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirectoryStamp {
    /// The inode number.
    pub inode: u64,
    /// The creation time in nanoseconds since the Unix epoch, if the file system records it.
    pub created: Option<i128>,
}

/// An exclusive advisory lock on a file, held until dropped (or the process ends).
pub trait FileLock: Send + Sync {}

/// A file system.
pub trait Files: Send + Sync + 'static {
    /// Opens or creates the file at `path`.
    ///
    /// # Errors
    ///
    /// As `open(2)`; `AlreadyExists` and `NotFound` by `mode`.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>>;

    /// Creates `path` and its missing parents. The new names are durable only after their directories are synced.
    ///
    /// # Errors
    ///
    /// As `mkdir(2)`.
    fn create_directories(&self, path: &Path) -> io::Result<()>;

    /// Creates `path` and its missing parents. Their names are durable on return.
    ///
    /// # Errors
    ///
    /// As `mkdir(2)` and `fsync(2)`.
    fn create_directories_durably(&self, path: &Path) -> io::Result<()> {
        let mut parents = vec![parent(path)];
        for ancestor in path.ancestors().skip(1).filter(|ancestor| !ancestor.as_os_str().is_empty()) {
            if self.exists(ancestor)? {
                break;
            }
            parents.push(parent(ancestor));
        }
        self.create_directories(path)?;
        parents.into_iter().rev().try_for_each(|directory| match self.sync_directory(directory) {
            // An unreadable parent directory needs no sync: this call did not create it or its entry.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
            synced => synced,
        })
    }

    /// Makes the names in directory `path` durable: creations, renames and removals before the call.
    ///
    /// # Errors
    ///
    /// As `fsync(2)`.
    fn sync_directory(&self, path: &Path) -> io::Result<()>;

    /// Returns the sorted names (not paths) in directory `path`. System files such as `lost+found` and `@eaDir` are
    /// omitted, so a directory that contains nothing else is empty.
    ///
    /// # Errors
    ///
    /// As `readdir(3)`.
    fn list(&self, path: &Path) -> io::Result<Vec<String>>;

    /// Replaces `target` by `source` atomically; durable after the directory is synced.
    ///
    /// # Errors
    ///
    /// As `rename(2)`.
    fn rename(&self, source: &Path, target: &Path) -> io::Result<()>;

    /// Removes the file at `path`; durable after the directory is synced.
    ///
    /// # Errors
    ///
    /// As `unlink(2)`.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Removes the empty directory at `path`; durable after its parent is synced.
    ///
    /// # Errors
    ///
    /// As `rmdir(2)`.
    fn remove_directory(&self, path: &Path) -> io::Result<()>;

    /// Removes the file at `path`. Returns a writable handle if the file is known to have no other name or handle, so
    /// that truncating it affects no reader. An `open` that is still in progress is not detected.
    ///
    /// # Errors
    ///
    /// As [`Files::remove`].
    fn detach(&self, path: &Path) -> io::Result<Option<Arc<dyn File>>> {
        self.remove(path).map(|()| None)
    }

    /// Returns whether anything exists at `path`.
    ///
    /// # Errors
    ///
    /// As `stat(2)`, except that a missing name is `Ok(false)`.
    fn exists(&self, path: &Path) -> io::Result<bool>;

    /// Returns the space on the file system that holds `path`, or 1 TiB if the file system reports no size.
    ///
    /// # Errors
    ///
    /// As `statvfs(3)`.
    fn space(&self, path: &Path) -> io::Result<Space>;

    /// Returns the identity of the file system that holds directory `path`.
    ///
    /// # Errors
    ///
    /// As `stat(2)`.
    fn directory_id(&self, path: &Path) -> io::Result<DirectoryId>;

    /// Returns the stamp of directory `path`, or `None` if it cannot be determined.
    fn directory_stamp(&self, _path: &Path) -> Option<DirectoryStamp> {
        None
    }

    /// Returns whether the device that holds directory `path` has rotating platters. Returns `None` if the kernel does
    /// not report it, as for network and memory file systems.
    fn is_rotational(&self, path: &Path) -> Option<bool>;

    /// Returns the names of the drives that hold directory `path`. Directories that share a name fail together,
    /// although they may be on different file systems. The list is empty if the kernel does not report the drives.
    fn drives(&self, _path: &Path) -> Vec<String> {
        Vec::new()
    }

    /// Returns how many directories lie between the root of a file system and the part of it that is mounted at or
    /// above `path`. Only a bind mount or a subvolume has more than 0.
    fn mount_depth(&self, _path: &Path) -> usize {
        0
    }

    /// Returns the absolute form of `path`, with symbolic links resolved.
    ///
    /// # Errors
    ///
    /// As `realpath(3)`.
    fn canonical(&self, path: &Path) -> io::Result<PathBuf>;

    /// Locks the file at `path`, creating it when missing; `None` when another process (or handle) holds the lock.
    ///
    /// # Errors
    ///
    /// As `open(2)` and `flock(2)`.
    fn try_lock(&self, path: &Path) -> io::Result<Option<Box<dyn FileLock>>>;

    /// Gives all later calls on and below the storage directory `directory` a deadline, if the file system has a
    /// [`Watchdog`]. A call that misses it fails with `TimedOut`. Does no I/O.
    fn watch(&self, _directory: &Path) -> Watch {
        Watch::default()
    }

    /// Returns a faster file system for a worker that serves only the watched disk that holds `path`. Does no I/O.
    ///
    /// Its calls block for as long as the disk does, so the worker's owner must stop waiting when the [`Watch`] is
    /// missed. From then on, all its calls fail.
    fn dedicate(&self, _path: &Path) -> Option<(Arc<dyn Files>, Watch)> {
        None
    }

    /// Returns how often a watched disk has missed its deadline.
    fn missed_deadlines(&self) -> u64 {
        0
    }
}

/// An open file. Methods take `&self`: positions are explicit, so handles are shared freely.
pub trait File: Send + Sync + 'static {
    /// Fills `buffer` from byte `offset`.
    ///
    /// # Errors
    ///
    /// `UnexpectedEof` when the file ends before `buffer` is full; as `pread(2)` otherwise.
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;

    /// Reads `size` bytes from byte `offset`, with the fewest copies.
    ///
    /// # Errors
    ///
    /// As [`File::read_exact_at`].
    fn read_at(&self, offset: u64, size: usize) -> io::Result<Bytes> {
        let mut buffer = vec![0; size];
        self.read_exact_at(&mut buffer, offset)?;
        Ok(buffer.into())
    }

    /// Fills `buffer` from byte `offset` if the kernel's cache has all of these bytes, and returns whether it has done
    /// so. After a miss, the kernel may start to read them, but does not wait for them. Async tasks may call this.
    fn read_cached_at(&self, _buffer: &mut [u8], _offset: u64) -> bool {
        false
    }

    /// Writes `buffers`, one after the other, at byte `offset`. Not durable before [`File::sync_data`].
    ///
    /// # Errors
    ///
    /// As `pwritev(2)`; any prefix may have been written then.
    fn write_all_at(&self, buffers: &[&[u8]], offset: u64) -> io::Result<()>;

    /// Makes all bytes (and the length) written before the call durable.
    ///
    /// # Errors
    ///
    /// As `fdatasync(2)`. After an error the state of the bytes is unknown; never call it again on this file.
    fn sync_data(&self) -> io::Result<()>;

    /// Returns the file's length in bytes.
    ///
    /// # Errors
    ///
    /// As `fstat(2)`.
    fn size(&self) -> io::Result<u64>;

    /// Truncates the file, or extends it with zeros, to `size` bytes.
    ///
    /// # Errors
    ///
    /// As `ftruncate(2)`.
    fn set_size(&self, size: u64) -> io::Result<()>;

    /// Preallocates the first `size` bytes, extending the file with zeros, so that writes there cannot run out of
    /// space.
    ///
    /// # Errors
    ///
    /// As `fallocate(2)`; `Unsupported` if the file system cannot preallocate (ramfs, 9p, NFS before 4.2, macOS).
    fn allocate(&self, size: u64) -> io::Result<()>;

    /// Works like [`File::allocate`], but appends zeros if the file system cannot preallocate. The fallback costs as
    /// much as writing the data, so use it for small files whose writes must not fail.
    ///
    /// # Errors
    ///
    /// As `fallocate(2)` and `pwritev(2)`.
    fn allocate_anyhow(&self, size: u64) -> io::Result<()> {
        match self.allocate(size) {
            Err(error) if error.kind() == io::ErrorKind::Unsupported => write_zeros(self, size),
            result => result,
        }
    }

    /// Tells the kernel that cached pages of the file are not needed soon. A hint: failures are ignored.
    fn drop_cache(&self);
}

/// Extends `file` to `size` bytes by writing zeros, which allocates their blocks.
fn write_zeros<F: File + ?Sized>(file: &F, size: u64) -> io::Result<()> {
    static ZEROS: [u8; 64 * 1024] = [0; 64 * 1024];
    let mut end = file.size()?;
    while end < size {
        let count = usize::try_from(size - end).map_or(ZEROS.len(), |left| left.min(ZEROS.len()));
        file.write_all_at(&[&ZEROS[..count]], end)?;
        end += count as u64;
    }
    Ok(())
}

/// Asserts that a write of `size` bytes at `offset` has the alignment that [`OpenMode::CreateNewDirect`] requires.
fn assert_direct(offset: u64, size: usize) {
    let alignment = DIRECT_ALIGNMENT as u64;
    let aligned = offset.is_multiple_of(alignment) && (size as u64).is_multiple_of(alignment);
    assert!(aligned, "unaligned direct write of {size} bytes at offset {offset}");
}

/// Returns the directory that contains the entry for `path`.
fn parent(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if parent.as_os_str().is_empty() => Path::new("."),
        Some(parent) => parent,
        None => path,
    }
}
