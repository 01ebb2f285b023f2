//! Reads from Linux's `/proc` who else may use a drive. Other systems report nothing. All calls block.

use std::collections::BTreeSet;
use std::io::Read;
use std::path::{Path, PathBuf};

use env::UserFiles;

/// The file systems that only one machine mounts.
const LOCAL: [&str; 9] = ["btrfs", "ext2", "ext3", "ext4", "f2fs", "overlay", "tmpfs", "xfs", "zfs"];
/// The beginnings of the process names of MinIO and its forks.
const PROGRAMS: [&str; 3] = ["minio", "silo", "aistor"];

/// The files that the visible processes have open, by device and inode.
#[derive(Default)]
pub struct OpenFiles(BTreeSet<(u64, u64)>);

impl OpenFiles {
    /// Lists the files that are open now.
    pub fn read() -> Self {
        let descriptors = processes().flat_map(|process| entries(&process.join("fd")));
        Self(descriptors.filter_map(|descriptor| Some(UserFiles.stat(&descriptor).ok()?.identity)).collect())
    }

    /// Returns whether the file that is now at `path` was open.
    pub fn contains(&self, path: &Path) -> bool {
        UserFiles.stat_entry(path).is_ok_and(|found| self.0.contains(&found.identity))
    }
}

/// Returns whether `drive` is on a local file system, or `None` if that is unknown.
pub(crate) fn is_local(drive: &Path) -> Option<bool> {
    let (device, _) = UserFiles.stat(drive).ok()?.identity;
    Some(LOCAL.contains(&file_system(&text(Path::new("/proc/self/mountinfo"))?, device)?))
}

/// Returns whether this process sees all processes of the machine, and no other is named like MinIO.
pub(crate) fn is_without_minio() -> bool {
    let name = |process: &Path| text(&process.join("comm")).unwrap_or_default().to_ascii_lowercase();
    let is_minio = |process: PathBuf| {
        let name = name(&process);
        !process.ends_with(std::process::id().to_string()) && PROGRAMS.iter().any(|start| name.starts_with(start))
    };
    // A container, and the mount option `hidepid`, hide the kernel's threads together with the other processes.
    name(Path::new("/proc/2")) == "kthreadd\n" && !processes().any(is_minio)
}

/// Returns the type of the file system on `device`, according to the lines of `mountinfo`.
fn file_system(mounts: &str, device: u64) -> Option<&str> {
    let numbers = format!("{}:{}", (device >> 8) & 0xfff, (device & 0xff) | ((device >> 12) & 0xf_ff00));
    let mount = mounts.lines().find(|line| line.split(' ').nth(2) == Some(&numbers))?;
    mount.split_once(" - ")?.1.split(' ').next()
}

fn processes() -> impl Iterator<Item = PathBuf> {
    let is_process = |path: &PathBuf| path.file_name().and_then(|name| name.to_str()?.parse::<u32>().ok()).is_some();
    entries(Path::new("/proc")).into_iter().filter(is_process)
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    UserFiles.list(directory).into_iter().flatten().flatten().map(|(name, _)| directory.join(name)).collect()
}

fn text(path: &Path) -> Option<String> {
    let mut bytes = Vec::new();
    UserFiles.open(path).ok()?.read_to_end(&mut bytes).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_number_selects_its_mount() {
        let mounts = "25 1 254:0 / / rw shared:1 - ext4 /dev/vda rw\n40 25 0:300 / /mnt rw - nfs4 host:/data rw\n";
        let found = [0xfe00, 0x10_002c, 7].map(|device| file_system(mounts, device));
        assert_eq!(found, [Some("ext4"), Some("nfs4"), None]);
    }
}
