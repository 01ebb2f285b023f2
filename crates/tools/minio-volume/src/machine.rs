//! Finds out who else may use a drive. Only Linux reports this. All calls block.

use std::collections::BTreeSet;
use std::path::Path;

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
        Self(env::open_files().into_iter().collect())
    }

    /// Returns whether the file that is now at `path` was open.
    pub fn contains(&self, path: &Path) -> bool {
        UserFiles.stat_entry(path).is_ok_and(|found| self.0.contains(&found.identity))
    }
}

/// Returns whether `drive` is on a local file system, or `None` if that is unknown.
pub(crate) fn is_local(drive: &Path) -> Option<bool> {
    Some(LOCAL.contains(&env::file_system_type(drive)?.as_str()))
}

/// Returns whether this process sees all processes of the machine, and no other is named like MinIO.
pub(crate) fn is_without_minio() -> bool {
    let is_minio = |name: &String| PROGRAMS.iter().any(|start| name.to_ascii_lowercase().starts_with(start));
    env::other_process_names().is_some_and(|names| !names.iter().any(is_minio))
}
