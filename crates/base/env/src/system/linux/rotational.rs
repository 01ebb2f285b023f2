//! Reads the kernel's `rotational` flag of a block device from sysfs.

use std::fs;
use std::path::Path;

/// Returns whether the block device with the number `device` has rotating platters, or `None` if it is unknown.
pub(super) fn of_device(device: u64) -> Option<bool> {
    let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
    read_flag(Path::new(&format!("/sys/dev/block/{major}:{minor}")))
}

/// Reads the flag in the sysfs directory of a device. A partition has no flag, and uses that of its parent.
#[expect(clippy::disallowed_methods, reason = "this module implements file system access")]
fn read_flag(directory: &Path) -> Option<bool> {
    let read = |name| fs::read_to_string(directory.join(name)).ok();
    match read("queue/rotational").or_else(|| read("../queue/rotational"))?.trim() {
        "0" => Some(false),
        "1" => Some(true),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the test builds an imitation of sysfs")]
    fn a_partition_has_the_flag_of_its_disk() {
        let root = tempfile::tempdir().unwrap();
        for (disk, flag) in [("sda", "1\n"), ("nvme0n1", "0\n"), ("odd", "yes\n")] {
            fs::create_dir_all(root.path().join(disk).join("queue")).unwrap();
            fs::create_dir_all(root.path().join(disk).join("part1")).unwrap();
            fs::write(root.path().join(disk).join("queue/rotational"), flag).unwrap();
        }
        std::os::unix::fs::symlink("sda/part1", root.path().join("8:1")).unwrap();
        let flags = ["sda", "8:1", "nvme0n1/part1", "odd", "missing"].map(|name| read_flag(&root.path().join(name)));
        assert_eq!(flags, [Some(true), Some(true), Some(false), None, None]);
    }
}
