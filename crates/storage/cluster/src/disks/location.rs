//! Finds the disk in a directory that an operator names. A disk that shares a drive with other files is a subdirectory.

use std::path::{Path, PathBuf};

use env::Files;

/// Returns whether `directory` has a superblock, which may be damaged. An unreadable directory has none. Blocks.
pub fn holds_disk(files: &dyn Files, directory: &Path) -> bool {
    // A directory of such a name is a bucket of another store.
    let is_file = |path: PathBuf| files.exists(&path).unwrap_or(false) && files.list(&path).is_err();
    ["superblock-0", "superblock-1"].iter().any(|name| is_file(directory.join(name)))
}

/// Returns the directories of the disks that were added to the node of `disk` at run time, and still exist. Blocks.
pub fn added_disks(files: &dyn Files, disk: &Path) -> Vec<PathBuf> {
    let listed = super::added_list::read(files, disk).into_iter().map(|(_, path)| path);
    listed.filter(|path| holds_disk(files, path)).collect()
}

/// Returns the storage directory for `named`, on a node that keeps its disks in `subdirectory`. Blocks.
pub(super) fn locate(files: &dyn Files, named: PathBuf, subdirectory: Option<&str>) -> PathBuf {
    match subdirectory {
        Some(name) if !named.ends_with(name) && !holds_disk(files, &named) => named.join(name),
        _ => named,
    }
}
