//! Finds the mount and the device that hold a path, from the mount table.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{AtFlags, StatxFlags};

use super::{drives, rotational};

/// The `statfs(2)` magic number of btrfs.
const BTRFS: rustix::fs::FsWord = 0x9123_683E;

#[expect(clippy::disallowed_methods, reason = "this module implements file system access")]
pub(super) fn is_rotational(path: &Path) -> Option<bool> {
    let device = fs::metadata(path).ok()?.dev();
    // A file system that can span devices, such as btrfs, has a device number that belongs to no block device.
    rotational::of_device(device).or_else(|| rotational::of_device(source_device(path)?))
}

#[expect(clippy::disallowed_methods, reason = "this module implements file system access")]
pub(super) fn drives(path: &Path) -> Vec<String> {
    if let Some(pool) = mount_of(path).and_then(|(mounts, id)| drives::zfs_pool(&mount_fields(&mounts, id)?)) {
        return vec![pool];
    }
    let own = fs::metadata(path).ok().and_then(|metadata| drives::of_device(metadata.dev()));
    own.or_else(|| drives::of_device(source_device(path)?)).unwrap_or_default()
}

pub(super) fn file_system_type(path: &Path) -> Option<String> {
    let (mounts, id) = mount_of(path)?;
    mount_fields(&mounts, id)?.into_iter().skip_while(|field| *field != "-").nth(1).map(str::to_owned)
}

pub(super) fn mount_depth(path: &Path) -> usize {
    let root = mount_of(path).and_then(|(mounts, id)| Some((*mount_fields(&mounts, id)?.get(3)?).to_owned()));
    root.map_or(0, |root| root.split_terminator('/').filter(|name| !name.is_empty()).count())
}

/// Returns the device of the whole file system if `path` is on btrfs. Each subvolume has its own device number, but all
/// of them fail together. The mount table has the number of the whole file system.
pub(super) fn file_system(path: &Path) -> Option<u64> {
    if rustix::fs::statfs(path).ok()?.f_type != BTRFS {
        return None;
    }
    let (mounts, id) = mount_of(path)?;
    mounted_device(&mounts, id)
}

/// Returns the number of the block device from which the file system that holds `path` was mounted.
/// Containers and the packaged service have no device files, but they have sysfs.
#[expect(clippy::disallowed_methods, reason = "this module implements file system access")]
fn source_device(path: &Path) -> Option<u64> {
    let (mounts, id) = mount_of(path)?;
    let source = mounted_source(&mounts, id)?;
    fs::metadata(source).ok().map(|file| file.rdev()).or_else(|| drives::number_of(Path::new("/sys"), source))
}

/// Returns the mount table, and the ID of the mount that holds `path`.
#[expect(clippy::disallowed_methods, reason = "this module implements file system access")]
fn mount_of(path: &Path) -> Option<(String, u64)> {
    let found = rustix::fs::statx(rustix::fs::CWD, path, AtFlags::empty(), StatxFlags::MNT_ID).ok()?;
    Some((fs::read_to_string("/proc/self/mountinfo").ok()?, found.stx_mnt_id))
}

/// Returns the fields of mount `id` in `mounts`, which has the format of `proc_pid_mountinfo(5)`.
fn mount_fields(mounts: &str, id: u64) -> Option<Vec<&str>> {
    mounts.lines().map(|line| line.split(' ').collect::<Vec<_>>()).find(|fields| fields[0].parse() == Ok(id))
}

/// Returns the device file from which mount `id` in `mounts` was mounted. It is the second field after the separator.
fn mounted_source(mounts: &str, id: u64) -> Option<&str> {
    let source = mount_fields(mounts, id)?.into_iter().skip_while(|field| *field != "-").nth(2)?;
    source.starts_with("/dev/").then_some(source)
}

/// Returns the device of mount `id` in `mounts`.
fn mounted_device(mounts: &str, id: u64) -> Option<u64> {
    let (major, minor) = mount_fields(mounts, id)?.get(2).copied()?.split_once(':')?;
    Some(rustix::fs::makedev(major.parse().ok()?, minor.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_has_the_type_of_its_mount() {
        assert_eq!(file_system_type(Path::new("/proc/self")).as_deref(), Some("proc"));
        assert_eq!(file_system_type(Path::new("/proc/missing")), None);
    }

    #[test]
    fn subvolumes_have_the_device_of_their_file_system() {
        let mounts = "29 1 0:26 /root / rw shared:1 - btrfs /dev/sda2 rw,subvol=/root\n\
                      41 29 0:26 /home /home rw shared:20 - btrfs /dev/sda2 rw,subvol=/home\n\
                      52 29 8:17 / /mnt/disk rw shared:9 - xfs /dev/sdb1 rw\n";
        assert_eq!(mounted_device(mounts, 29), mounted_device(mounts, 41));
        assert_eq!(mounted_device(mounts, 52), Some(rustix::fs::makedev(8, 17)));
        assert_eq!(mounted_device(mounts, 5), None);
    }

    #[test]
    fn only_device_files_count_as_the_source_of_a_mount() {
        let mounts = "29 1 0:26 /root / rw shared:1 master:2 - btrfs /dev/sda2 rw\n\
                      30 29 0:27 / /mnt rw - nfs4 server:/export rw\n";
        assert_eq!([29, 30, 31].map(|id| mounted_source(mounts, id)), [Some("/dev/sda2"), None, None]);
    }
}
