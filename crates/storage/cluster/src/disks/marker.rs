//! The marker file on each disk. It records that the cluster's metadata exists, and the last start that used the disk.
//!
//! A node that finds no metadata may create new metadata only if no disk has a marker. Otherwise the disks with the
//! metadata are missing, and new metadata would lose everything.
//!
//! Starts are numbered in order to detect a stale copy of a disk under its mount point. The other disks then record a
//! later start than the copy does (`docs/formats/node-document.md`).

use std::io;
use std::path::{Path, PathBuf};

use env::{Env, OpenMode};

use crate::error::{Error, Result};

const NAME: &str = "joined";

/// Each start of the node increments the start number on its disks twice, and finishes the first increment on all disks
/// before the second. An interrupted start leaves disks one apart, whereas a disk that missed a whole start is two
/// behind.
pub(crate) const STEPS: u64 = 2;

/// Returns whether the disk has a marker file, which shows that the cluster's metadata exists. Blocks.
///
/// # Errors
///
/// [`Error::Io`].
pub(crate) fn is_marked(env: &Env, disk: &Path) -> Result<bool> {
    let path = disk.join(NAME);
    env.files.exists(&path).map_err(|source| Error::Io { operation: "existence check", path, source })
}

/// Returns the number of the node's latest start that any of `disks` records, or 0 if there is none. Blocks.
pub(crate) fn newest_start(env: &Env, disks: &[PathBuf]) -> u64 {
    disks.iter().filter_map(|disk| last_start(env, disk)).max().unwrap_or(0)
}

/// Returns whether the disk has certainly missed a start of its node. `newest` is the number of the latest start.
/// Blocks.
pub(crate) fn has_missed_start(env: &Env, disk: &Path, newest: u64) -> bool {
    last_start(env, disk).is_some_and(|last| last + STEPS <= newest)
}

/// Writes the marker file to the disk, with `start` as the number of the node's start. Durable on return. Blocks.
///
/// # Errors
///
/// [`Error::Io`].
pub(crate) fn mark(env: &Env, disk: &Path, start: u64) -> Result<()> {
    let path = disk.join(NAME);
    let made = env.files.open(&path, OpenMode::CreateOrOpen).and_then(|file| {
        file.write_all_at(&[&start.to_le_bytes(), &(!start).to_le_bytes()], 0)?;
        file.sync_data()?;
        env.files.sync_directory(disk)
    });
    made.map_err(|source| Error::Io { operation: "create", path, source })
}

/// Returns the number of the node's start that the disk's marker file records: 0 if there is none, `None` if the file
/// is unreadable.
pub(crate) fn last_start(env: &Env, disk: &Path) -> Option<u64> {
    let file = match env.files.open(&disk.join(NAME), OpenMode::Read) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Some(0),
        file => file.ok()?,
    };
    if file.size().ok()? == 0 {
        return Some(0);
    }
    let (mut start, mut inverse) = ([0; 8], [0; 8]);
    file.read_exact_at(&mut start, 0).ok()?;
    file.read_exact_at(&mut inverse, 8).ok()?;
    let (start, inverse) = (u64::from_le_bytes(start), u64::from_le_bytes(inverse));
    (start == !inverse).then_some(start)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use env::SimFiles;

    use super::*;
    use crate::disks::small_file;

    #[test]
    fn golden_marker() {
        let (files, disk) = (SimFiles::new(1), Path::new("/disk"));
        files.mount(disk);
        let env = Env { files: Arc::new(files), ..Env::real() };
        mark(&env, disk, 300).unwrap();
        assert_eq!(last_start(&env, disk), Some(300));
        let mut samples = golden::Samples::new("file-joined");
        samples.add(2, "joined", small_file::read(&env, disk, NAME).unwrap().unwrap());
        samples.check();
    }
}
