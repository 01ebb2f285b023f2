//! The calls that differ between operating systems (decision 0001).
//!
//! `linux` holds every Linux-only call of the workspace, including the reads of `/proc` and `/sys`. `portable` serves
//! macOS. It is also compiled on Linux, where tests select it with `STONECROP_TEST_SYSTEM=portable`.

#[cfg(target_os = "linux")]
pub mod linux;
mod portable;

pub(crate) use portable::Portable;

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::time::Duration;

use crate::{Files, ProcessUsage, UnixMillis};

/// Returns the system of this process.
pub(crate) fn current() -> &'static dyn System {
    #[cfg(target_os = "linux")]
    if *linux::IS_SELECTED {
        return &linux::Linux;
    }
    &Portable
}

/// Returns the SCSI vendor of a drive that [`Files::drives`] has named, or an empty string if it is unknown. Blocks.
pub fn drive_vendor(files: &dyn Files, drive: &str) -> String {
    current().drive_vendor(files, drive).unwrap_or_default()
}

/// Returns the type of the file system that holds `path`, such as `ext4`, if it is known. Blocks.
pub fn file_system_type(path: &Path) -> Option<String> {
    current().file_system_type(path)
}

/// Returns the device and the inode of each file that a visible process has open. Blocks.
pub fn open_files() -> Vec<(u64, u64)> {
    current().open_files()
}

/// Returns the names of all other processes of the machine, or `None` if some may be hidden. Blocks.
pub fn other_process_names() -> Option<Vec<String>> {
    current().other_process_names()
}

/// An operating system. A method with a default is an optional facility, and the default reports its absence.
pub(crate) trait System: Sync {
    /// Makes the contents and the length of `file` durable.
    fn sync_data(&self, file: &File) -> io::Result<()>;

    /// Makes a file or directory durable, with all its metadata.
    fn sync_all(&self, file: &File) -> io::Result<()>;

    /// Removes a file. Fails with `IsADirectory` for a directory.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Returns the creation time of `path` in nanoseconds since the Unix epoch.
    fn creation_time(&self, path: &Path) -> Option<i128>;

    /// Implements [`crate::Clock::boot_time`].
    fn boot_time(&self) -> Duration;

    /// Implements [`crate::memory_installed`].
    fn memory_installed(&self) -> Option<u64>;

    /// Opens an existing file for direct I/O. Returns `None` if that is not supported.
    fn open_direct(&self, _options: &mut OpenOptions, _path: &Path) -> io::Result<Option<File>> {
        Ok(None)
    }

    /// Implements [`crate::File::read_cached_at`].
    fn read_cached_at(&self, _file: &File, _buffer: &mut [u8], _offset: u64) -> bool {
        false
    }

    /// Implements [`crate::File::allocate`].
    fn allocate(&self, _file: &File, _size: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Implements [`crate::File::drop_cache`].
    fn drop_cache(&self, _file: &File) {}

    /// Implements [`Files::detach`].
    fn detach(&self, path: &Path) -> io::Result<Option<File>> {
        self.remove(path).map(|()| None)
    }

    /// Returns the device number of the whole file system, if `path` may be in a subvolume with its own number.
    fn file_system(&self, _path: &Path) -> Option<u64> {
        None
    }

    /// Implements [`Files::is_rotational`].
    fn is_rotational(&self, _path: &Path) -> Option<bool> {
        None
    }

    /// Implements [`Files::drives`].
    fn drives(&self, _path: &Path) -> Vec<String> {
        Vec::new()
    }

    /// Implements [`drive_vendor`].
    fn drive_vendor(&self, _files: &dyn Files, _drive: &str) -> Option<String> {
        None
    }

    /// Implements [`file_system_type`].
    fn file_system_type(&self, _path: &Path) -> Option<String> {
        None
    }

    /// Implements [`open_files`].
    fn open_files(&self) -> Vec<(u64, u64)> {
        Vec::new()
    }

    /// Implements [`other_process_names`].
    fn other_process_names(&self) -> Option<Vec<String>> {
        None
    }

    /// Implements [`Files::mount_depth`].
    fn mount_depth(&self, _path: &Path) -> usize {
        0
    }

    /// Asks the kernel to back `memory` with huge pages. A refusal costs only speed.
    fn request_huge_pages(&self, _memory: &mut [u8]) {}

    /// Implements [`crate::limit_unsent`].
    fn limit_unsent(&self, _socket: BorrowedFd<'_>, _size: u32) -> io::Result<()> {
        Ok(())
    }

    /// Implements [`crate::Clock::boot_id`].
    fn boot_id(&self) -> Option<u128> {
        None
    }

    /// Implements [`crate::Clock::kernel_time`].
    fn synchronized_time(&self) -> Option<UnixMillis> {
        None
    }

    /// Implements [`crate::memory_allowed`].
    fn memory_allowed(&self) -> Option<u64> {
        None
    }

    /// Implements [`ProcessUsage::read`].
    fn process_usage(&self) -> Option<ProcessUsage> {
        None
    }
}
