//! The calls that only Linux has.

mod clock;
mod detach;
mod drives;
mod memory;
mod mounts;
mod others;
mod process;
mod rotational;
#[cfg(target_env = "gnu")]
mod static_glibc;

#[cfg(target_env = "gnu")]
pub use static_glibc::use_builtin_resolvers;

use std::fs::{self, File, OpenOptions};
use std::io::{self, IoSliceMut};
use std::os::fd::BorrowedFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use rustix::fs::{Advice, AtFlags, FallocateFlags, OFlags, StatxFlags};
use rustix::io::ReadWriteFlags;
use rustix::rand::GetRandomFlags;
use rustix::time::{ClockId, clock_gettime};

use super::System;
use crate::{Files, OpenMode, ProcessUsage, UnixMillis};

/// The size of a SCSI vendor, which is padded with spaces.
const VENDOR_SIZE: usize = 8;

/// Whether this process uses [`Linux`]. Only tests select the portable system instead.
pub(super) static IS_SELECTED: LazyLock<bool> =
    LazyLock::new(|| std::env::var_os("STONECROP_TEST_SYSTEM").is_none_or(|name| name != "portable"));

/// Calls `getrandom(2)` without the C library, whose function the simulator replaces. Returns the number of bytes.
///
/// # Errors
///
/// As `getrandom(2)`.
pub fn getrandom(bytes: &mut [u8], flags: u32) -> io::Result<usize> {
    Ok(rustix::rand::getrandom(bytes, GetRandomFlags::from_bits_retain(flags))?)
}

pub(super) struct Linux;

#[expect(clippy::disallowed_methods, reason = "this module implements file system access")]
impl System for Linux {
    fn sync_data(&self, file: &File) -> io::Result<()> {
        file.sync_data()
    }

    fn sync_all(&self, file: &File) -> io::Result<()> {
        file.sync_all()
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn creation_time(&self, path: &Path) -> Option<i128> {
        let found = rustix::fs::statx(rustix::fs::CWD, path, AtFlags::empty(), StatxFlags::BTIME).ok();
        let time = found.filter(|found| found.stx_mask & StatxFlags::BTIME.bits() != 0).map(|found| found.stx_btime);
        time.map(|time| i128::from(time.tv_sec) * 1_000_000_000 + i128::from(time.tv_nsec))
    }

    fn boot_time(&self) -> Duration {
        Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default()
    }

    fn memory_installed(&self) -> Option<u64> {
        memory::memory_installed()
    }

    fn open_direct(&self, options: &mut OpenOptions, path: &Path) -> io::Result<Option<File>> {
        match options.custom_flags(OFlags::DIRECT.bits().cast_signed()).open(path) {
            Ok(file) => Ok(Some(file)),
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn read_cached_at(&self, file: &File, buffer: &mut [u8], offset: u64) -> bool {
        // A partly cached range gives a short read. File systems without `RWF_NOWAIT` give an error.
        let size = buffer.len();
        rustix::io::preadv2(file, &mut [IoSliceMut::new(buffer)], offset, ReadWriteFlags::NOWAIT) == Ok(size)
    }

    fn allocate(&self, file: &File, size: u64) -> io::Result<()> {
        Ok(rustix::fs::fallocate(file, FallocateFlags::empty(), 0, size)?)
    }

    fn drop_cache(&self, file: &File) {
        // A failure to evict cached pages is ignored: the data is already durable, so it costs only memory.
        let _ = rustix::fs::fadvise(file, 0, None, Advice::DontNeed);
    }

    fn detach(&self, path: &Path) -> io::Result<Option<File>> {
        detach::detach(path)
    }

    fn file_system(&self, path: &Path) -> Option<u64> {
        mounts::file_system(path)
    }

    fn is_rotational(&self, path: &Path) -> Option<bool> {
        mounts::is_rotational(path)
    }

    fn drives(&self, path: &Path) -> Vec<String> {
        mounts::drives(path)
    }

    fn drive_vendor(&self, files: &dyn Files, drive: &str) -> Option<String> {
        let file = files.open(&Path::new("/sys/block").join(drive).join("device/vendor"), OpenMode::Read).ok()?;
        Some(String::from_utf8_lossy(&file.read_at(0, VENDOR_SIZE).ok()?).into_owned())
    }

    fn file_system_type(&self, path: &Path) -> Option<String> {
        mounts::file_system_type(path)
    }

    fn open_files(&self) -> Vec<(u64, u64)> {
        others::open_files()
    }

    fn other_process_names(&self) -> Option<Vec<String>> {
        others::process_names()
    }

    fn mount_depth(&self, path: &Path) -> usize {
        mounts::mount_depth(path)
    }

    #[expect(unsafe_code, reason = "`madvise` has no safe wrapper")]
    fn request_huge_pages(&self, memory: &mut [u8]) {
        // SAFETY: the range is a live allocation, and `MADV_HUGEPAGE` changes neither its contents nor its mapping.
        unsafe { libc::madvise(memory.as_mut_ptr().cast(), memory.len(), libc::MADV_HUGEPAGE) };
    }

    fn limit_unsent(&self, socket: BorrowedFd<'_>, size: u32) -> io::Result<()> {
        socket2::SockRef::from(&socket).set_tcp_notsent_lowat(size)
    }

    fn boot_id(&self) -> Option<u128> {
        clock::boot_id()
    }

    fn synchronized_time(&self) -> Option<UnixMillis> {
        clock::synchronised()
    }

    fn memory_allowed(&self) -> Option<u64> {
        memory::memory_allowed()
    }

    fn process_usage(&self) -> Option<ProcessUsage> {
        ProcessUsage::from_proc()
    }
}
