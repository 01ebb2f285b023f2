//! Finds the storage directories on MinIO's drives, and checks that this user may use them. All functions block.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::anyhow;
use cluster::holds_disk;
use env::Files;
use minio_volume::SYSTEM_DIRECTORY;
use rustix::fs::Access;
use rustix::io::Errno;

use super::fence::Fence;

/// The storage directory on each drive. No bucket can have this name, so MinIO ignores it.
pub(crate) const SUBDIRECTORY: &str = ".stonecrop";

/// The meaning of the directories that a command names.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Located {
    /// The storage directories.
    pub(crate) disks: Vec<PathBuf>,
    /// The drive of each storage directory. It is empty for a store that is directly in the named directories.
    pub(crate) drives: Vec<PathBuf>,
}

/// Interprets the directories `named`. A drive of MinIO can also be named by its storage directory.
pub(crate) fn locate(files: &dyn Files, named: &[PathBuf]) -> Located {
    let drives: Vec<PathBuf> = named.iter().map(|path| drive_of(path).to_owned()).collect();
    // The calls below are the first ones to the disks.
    for path in named.iter().chain(&drives) {
        files.watch(path);
    }
    let is_volume = drives.iter().any(|drive| is_of_minio(files, drive))
        || named.iter().any(|path| files.exists(&path.join(SUBDIRECTORY)).unwrap_or(false));
    if !is_volume || drives.iter().any(|drive| holds_disk(files, drive)) {
        return Located { disks: named.to_vec(), drives: Vec::new() };
    }
    Located { disks: drives.iter().map(|drive| drive.join(SUBDIRECTORY)).collect(), drives }
}

fn drive_of(path: &Path) -> &Path {
    match path.parent().filter(|_| path.ends_with(SUBDIRECTORY)) {
        Some(parent) if parent.as_os_str().is_empty() => Path::new("."),
        Some(parent) => parent,
        None => path,
    }
}

/// Returns whether MinIO has used `drive`. An error is ignored, because all other calls to the drive will fail too.
pub(crate) fn is_of_minio(files: &dyn Files, drive: &Path) -> bool {
    files.exists(&drive.join(SYSTEM_DIRECTORY)).unwrap_or(false)
}

/// Returns whether `drive` has files of MinIO that can still be converted.
pub(crate) fn is_convertible(files: &dyn Files, drive: &Path) -> bool {
    is_of_minio(files, drive) && !matches!(Fence::read(drive), Ok(Some(_)))
}

/// Returns whether `disk` is known to be empty or missing.
pub(super) fn is_blank(files: &dyn Files, disk: &Path) -> bool {
    files.list(disk).map_or_else(|error| error.kind() == ErrorKind::NotFound, |names| names.is_empty())
}

/// Returns `path`, or the directory in which its first missing component would be created.
pub(super) fn nearest_existing<'a>(files: &dyn Files, path: &'a Path) -> &'a Path {
    path.ancestors().find(|ancestor| files.exists(ancestor).unwrap_or(false)).unwrap_or(Path::new("."))
}

/// Fails if all `disks` belong to another user. A store tolerates single unusable disks.
pub(super) fn check_access(files: &dyn Files, disks: &[PathBuf]) -> anyhow::Result<()> {
    let is_denied = |disk: &PathBuf| files.list(disk).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied);
    disks.first().filter(|_| disks.iter().all(is_denied)).map_or(Ok(()), |disk| Err(other_owner(disk)))
}

/// Fails unless this user can create all `disks`. Writes nothing.
pub(super) fn check_writable(files: &dyn Files, disks: &[PathBuf]) -> anyhow::Result<()> {
    disks.iter().map(|disk| nearest_existing(files, disk)).try_for_each(|directory| {
        rustix::fs::access(directory, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK).map_err(|error| match error
        {
            Errno::ACCESS => other_owner(directory),
            error => anyhow!(
                "cannot write to {directory:?} ({error}): make the volume writable, or copy it into other disks with \
                 `stonecrop import`"
            ),
        })
    })
}

fn other_owner(directory: &Path) -> anyhow::Error {
    anyhow!(
        "user {} cannot write to {directory:?}: run the server as the user that ran MinIO. MinIO's image runs as root, \
         so use the image tag `stonecrop:minio`, or set `user: \"0\"` in the Compose file",
        rustix::process::getuid().as_raw()
    )
}

#[cfg(test)]
mod tests {
    use env::{OpenMode, SimFiles};

    use super::*;

    #[test]
    fn only_the_drives_of_a_volume_have_subdirectories() {
        let nested = "/a/.stonecrop /b/.stonecrop";
        for (existing, named, disks, drives) in [
            ("", "/a /b", "/a /b", ""),
            ("/a/.minio.sys/f", "/a /b", nested, "/a /b"),
            ("/b/.stonecrop/superblock-0", "/a /b", nested, "/a /b"),
            ("/a/.minio.sys/f /a/.stonecrop/superblock-0", nested, nested, "/a /b"),
            ("/a/.minio.sys/f /a/superblock-0/object", "/a /b", nested, "/a /b"),
            ("/a/.minio.sys/f /a/.stonecrop/f /a/superblock-1", "/a /b", "/a /b", ""),
            ("/a/.stonecrop/superblock-0", "/a/.stonecrop /b", "/a/.stonecrop /b", ""),
        ] {
            let (files, paths) =
                (SimFiles::new(1), |text: &str| Vec::from_iter(text.split_whitespace().map(PathBuf::from)));
            for drive in paths("/a /b") {
                files.mount(&drive);
            }
            for path in paths(existing) {
                files.create_directories(path.parent().unwrap()).unwrap();
                files.open(&path, OpenMode::CreateNew).unwrap();
            }
            assert_eq!(
                locate(&files, &paths(named)),
                Located { disks: paths(disks), drives: paths(drives) },
                "{existing}"
            );
        }
    }
}
