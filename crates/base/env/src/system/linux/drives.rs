//! Finds the drives below a file system, from sysfs and the mount table.
//!
//! A partition belongs to its drive. A device-mapper or MD volume belongs to the drives of all its components, and a
//! btrfs file system to those of all its devices. ZFS does not expose its drives, so the pool stands for them.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// Maximum depth of the volumes that are stacked on a drive.
const DEPTH_MAX: usize = 16;

/// Returns the drives below the block device with the number `device`, or `None` if it is not a block device.
pub(super) fn of_device(device: u64) -> Option<Vec<String>> {
    of_number(Path::new("/sys"), &format!("{}:{}", rustix::fs::major(device), rustix::fs::minor(device)))
}

/// Returns a name for the pool of a ZFS dataset, given the `fields` of its line in `proc_pid_mountinfo(5)`.
pub(super) fn zfs_pool(fields: &[&str]) -> Option<String> {
    let mut rest = fields.iter().skip_while(|field| **field != "-").skip(1);
    let (kind, dataset) = (*rest.next()?, *rest.next()?);
    let pool = dataset.split(['/', '@']).next()?;
    matches!(kind, "zfs" | "fuse.zfs").then(|| format!("zfs:{pool}"))
}

/// Returns the number of the block device that has the device file `source`, such as `/dev/sdb1` or `/dev/mapper/data`.
#[expect(clippy::disallowed_methods, reason = "this module implements file system access")]
pub(super) fn number_of(sysfs: &Path, source: &str) -> Option<u64> {
    let (devices, read) = (sysfs.join("class/block"), |file: PathBuf| fs::read_to_string(file).unwrap_or_default());
    let device = match source.strip_prefix("/dev/mapper/") {
        Some(name) => entries(&devices).into_iter().find(|device| read(device.join("dm/name")).trim_end() == name)?,
        None => devices.join(source.strip_prefix("/dev/")?),
    };
    let number = read(device.join("dev"));
    let (major, minor) = number.trim_end().split_once(':')?;
    Some(rustix::fs::makedev(major.parse().ok()?, minor.parse().ok()?))
}

fn of_number(sysfs: &Path, number: &str) -> Option<Vec<String>> {
    let device = resolved(&sysfs.join("dev/block").join(number))?;
    let mut btrfs = entries(&sysfs.join("fs/btrfs")).into_iter().map(|it| entries(&it.join("devices")));
    let devices = btrfs.find(|devices| devices.contains(&device)).unwrap_or_else(|| vec![device]);
    let mut drives = BTreeSet::new();
    for device in &devices {
        collect(device, DEPTH_MAX, &mut drives);
    }
    Some(drives.into_iter().collect())
}

/// Adds the drives below the block device with the sysfs directory `device`.
fn collect(device: &Path, depth: usize, drives: &mut BTreeSet<String>) {
    let is_partition = resolved(&device.join("partition")).is_some();
    let whole = device.parent().filter(|_| is_partition).unwrap_or(device);
    let components = entries(&whole.join("slaves"));
    if components.is_empty() || depth == 0 {
        drives.extend(whole.file_name().map(|name| name.to_string_lossy().into_owned()));
        return;
    }
    for component in &components {
        collect(component, depth - 1, drives);
    }
}

#[expect(clippy::disallowed_methods, reason = "this module implements file system access")]
fn resolved(path: &Path) -> Option<PathBuf> {
    fs::canonicalize(path).ok()
}

/// Returns the entries of `directory`, with symbolic links resolved. A directory that cannot be read has none.
#[expect(clippy::disallowed_methods, reason = "this module implements file system access")]
fn entries(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory).into_iter().flatten().filter_map(|entry| resolved(&entry.ok()?.path())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the test builds an imitation of sysfs")]
    fn partitions_and_volumes_belong_to_their_drives() {
        let root = tempfile::tempdir().unwrap();
        let link = |from: &str, device: &str| {
            let (from, to) = (root.path().join(from), root.path().join("block").join(device));
            fs::create_dir_all(from.parent().unwrap()).unwrap();
            fs::create_dir_all(&to).unwrap();
            if device.contains('/') {
                fs::write(to.join("partition"), "1\n").unwrap();
            }
            std::os::unix::fs::symlink(to, from).unwrap();
        };
        link("block/dm-0/slaves/sda2", "sda/sda2");
        link("block/dm-1/slaves/dm-0", "dm-0");
        link("block/md0/slaves/sdb", "sdb");
        link("block/md0/slaves/sdc1", "sdc/sdc1");
        link("fs/btrfs/id/devices/sdd", "sdd");
        link("fs/btrfs/id/devices/sde1", "sde/sde1");
        let cases =
            [("sda/sda1", "sda"), ("sdb", "sdb"), ("dm-1", "sda"), ("md0/md0p1", "sdb sdc"), ("sdd", "sdd sde")];
        for (minor, (device, drives)) in cases.into_iter().enumerate() {
            link(&format!("dev/block/8:{minor}"), device);
            assert_eq!(of_number(root.path(), &format!("8:{minor}")).unwrap().join(" "), drives, "{device}");
        }
        assert_eq!(of_number(root.path(), "0:26"), None);

        link("class/block/sda1", "sda/sda1");
        link("class/block/dm-1", "dm-1");
        fs::create_dir(root.path().join("block/dm-1/dm")).unwrap();
        for (file, text) in [("sda/sda1/dev", "8:1\n"), ("dm-1/dev", "254:1\n"), ("dm-1/dm/name", "data\n")] {
            fs::write(root.path().join("block").join(file), text).unwrap();
        }
        assert_eq!(number_of(root.path(), "/dev/sda1"), Some(rustix::fs::makedev(8, 1)));
        assert_eq!(number_of(root.path(), "/dev/mapper/data"), Some(rustix::fs::makedev(254, 1)));
        assert_eq!(number_of(root.path(), "/dev/mapper/other"), None);
    }

    #[test]
    fn the_datasets_of_a_zfs_pool_share_a_name() {
        let pool = |line: &str| zfs_pool(&line.split(' ').collect::<Vec<_>>());
        assert_eq!(pool("60 29 0:51 / /tank rw shared:3 - zfs tank rw").unwrap(), "zfs:tank");
        assert_eq!(pool("61 60 0:52 / /srv/d1 rw - zfs tank/s3/d1 rw").unwrap(), "zfs:tank");
        assert_eq!(pool("62 29 0:53 / /srv/d2 rw - zfs other/d2 rw").unwrap(), "zfs:other");
        assert_eq!(pool("52 29 8:17 / /mnt/zfs rw shared:9 - xfs /dev/sdb1 rw"), None);
    }
}
