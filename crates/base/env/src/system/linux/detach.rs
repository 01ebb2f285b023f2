//! Removal of a file's name, with a check that its contents are then unreachable for everyone else.

#![expect(unsafe_code, reason = "file leases have no safe wrapper")]

use std::fs::{self, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;

/// From `asm-generic/fcntl.h`. The `libc` crate lacks it for glibc.
const F_SETSIG: libc::c_int = 10;

/// Implements [`crate::Files::detach`].
#[expect(clippy::disallowed_methods, reason = "this module implements file system access")]
pub(super) fn detach(path: &Path) -> io::Result<Option<fs::File>> {
    let file = OpenOptions::new().write(true).custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK).open(path);
    fs::remove_file(path)?;
    let has_no_name = |file: &fs::File| file.metadata().is_ok_and(|metadata| metadata.nlink() == 0);
    Ok(file.ok().filter(has_no_name).filter(is_only_handle))
}

/// Returns whether no process has another handle. The kernel grants a write lease only in that case (`F_SETLEASE(2)`).
fn is_only_handle(file: &fs::File) -> bool {
    // SAFETY: the descriptor is open, and both commands take an integer and access no memory of the process.
    let control = |command, argument: libc::c_int| unsafe { libc::fcntl(file.as_raw_fd(), command, argument) == 0 };
    // An open during the lease sends a signal. The default is SIGIO, which ends the process. SIGURG is ignored.
    control(F_SETSIG, libc::SIGURG)
        && control(libc::F_SETLEASE, libc::F_WRLCK)
        && control(libc::F_SETLEASE, libc::F_UNLCK)
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "these tests prepare real files")]
mod tests {
    use super::*;

    #[test]
    fn a_handle_is_returned_only_without_other_names_and_handles() {
        for (links, readers) in [(0, 0), (1, 0), (0, 1), (2, 2)] {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("file");
            fs::write(&path, "contents").unwrap();
            (0..links).for_each(|number| fs::hard_link(&path, path.with_extension(number.to_string())).unwrap());
            let has_leases = is_only_handle(&fs::File::open(&path).unwrap());
            let _readers = Vec::from_iter((0..readers).map(|_| fs::File::open(&path).unwrap()));
            assert_eq!(detach(&path).unwrap().is_some(), has_leases && links + readers == 0);
            assert_eq!(detach(&path).unwrap_err().kind(), io::ErrorKind::NotFound);
        }
    }

    #[test]
    fn the_target_of_a_symbolic_link_is_kept() {
        let directory = tempfile::tempdir().unwrap();
        let [link, target] = ["link", "target"].map(|name| directory.path().join(name));
        fs::write(&target, "contents").unwrap();
        std::os::unix::fs::symlink(&target, &link).unwrap();
        assert!(detach(&link).unwrap().is_none());
        assert!(target.exists() && !link.exists());
    }
}
