//! The system for macOS, made of POSIX calls. Only the sync, the boot id and the time use calls of macOS itself.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

// On macOS, `fsync` leaves the data in the drive's cache. A failed `F_FULLFSYNC` therefore never falls back to it.
#[cfg(target_vendor = "apple")]
use rustix::fs::fcntl_fullfsync as sync;
#[cfg(not(target_vendor = "apple"))]
use rustix::fs::fsync as sync;
use rustix::io::{Errno, retry_on_intr};
use rustix::time::{ClockId, clock_gettime};

use super::System;

pub(crate) struct Portable;

#[expect(clippy::disallowed_methods, reason = "this module implements file system access")]
impl System for Portable {
    fn sync_data(&self, file: &File) -> io::Result<()> {
        self.sync_all(file)
    }

    fn sync_all(&self, file: &File) -> io::Result<()> {
        Ok(retry_on_intr(|| sync(file))?)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        // POSIX specifies `EPERM` for a directory, which callers could not tell from a missing permission.
        let is_directory = || fs::symlink_metadata(path).is_ok_and(|found| found.is_dir());
        fs::remove_file(path).map_err(|error| if is_directory() { Errno::ISDIR.into() } else { error })
    }

    fn creation_time(&self, path: &Path) -> Option<i128> {
        let created = fs::metadata(path).ok()?.created().ok()?;
        created.duration_since(UNIX_EPOCH).ok()?.as_nanos().try_into().ok()
    }

    fn boot_time(&self) -> Duration {
        // On macOS, this clock continues while the machine sleeps.
        Duration::try_from(clock_gettime(ClockId::Monotonic)).unwrap_or_default()
    }

    #[expect(unsafe_code, reason = "`sysconf` has no safe wrapper")]
    fn memory_installed(&self) -> Option<u64> {
        // SAFETY: `sysconf` takes an integer and accesses no memory of the caller.
        let value = |name| u64::try_from(unsafe { libc::sysconf(name) }).ok();
        value(libc::_SC_PHYS_PAGES)?.checked_mul(value(libc::_SC_PAGESIZE)?)
    }

    #[cfg(target_vendor = "apple")]
    #[expect(unsafe_code, reason = "`sysctlbyname` has no safe wrapper")]
    fn boot_id(&self) -> Option<u128> {
        let mut text = [0_u8; 64];
        let mut size = text.len();
        let name = c"kern.bootsessionuuid".as_ptr();
        // SAFETY: the name ends with NUL, `size` is the size of `text`, and no new value is passed.
        let status =
            unsafe { libc::sysctlbyname(name, text.as_mut_ptr().cast(), &raw mut size, std::ptr::null_mut(), 0) };
        let text = std::ffi::CStr::from_bytes_until_nul(&text).ok().filter(|_| status == 0)?;
        u128::from_str_radix(&text.to_str().ok()?.replace('-', ""), 16).ok()
    }

    #[cfg(target_vendor = "apple")]
    #[expect(unsafe_code, reason = "`ntp_gettime` has no safe wrapper")]
    fn synchronized_time(&self) -> Option<crate::UnixMillis> {
        // SAFETY: `ntptimeval` consists of integers, for which zeros are valid.
        let mut clock: libc::ntptimeval = unsafe { std::mem::zeroed() };
        // SAFETY: the pointer is to an `ntptimeval` of our own, which the call only fills.
        let state = unsafe { libc::ntp_gettime(&raw mut clock) };
        let is_synchronized = state != -1 && clock.time_state != libc::TIME_ERROR;
        let millis = clock.time.tv_sec * 1000 + clock.time.tv_nsec / 1_000_000;
        u64::try_from(millis).ok().filter(|_| is_synchronized).map(crate::UnixMillis)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_machine_has_memory_and_an_uptime() {
        assert!(Portable.memory_installed().is_some_and(|size| 64 << 20 < size));
        assert!(Duration::ZERO < Portable.boot_time());
        assert_eq!(Portable.boot_id().is_some(), cfg!(target_vendor = "apple"));
    }
}
