//! Deletes an unfinished copy whose volume has changed. All functions block.
//!
//! All disks are marked before the first file is deleted, and a mark is the last file of its disk. After a crash, the
//! store is therefore either intact, or each of its disks is marked or blank.

use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context;
use env::Files;
use keyring::replace_file;

use super::disks::is_blank;

const MARK: &str = "discarded";

/// Marks the disks of a store that has never served a client. Durable on return.
pub(super) fn mark(files: &dyn Files, disks: &[PathBuf]) -> io::Result<()> {
    disks.iter().try_for_each(|disk| replace_file(files, disk, MARK, b""))
}

/// Returns whether `disk` is marked. Its store must never serve clients.
pub(super) fn is_marked(files: &dyn Files, disk: &Path) -> io::Result<bool> {
    files.exists(&disk.join(MARK))
}

/// Empties the disks of a closed store, if they are all marked or blank.
pub(super) fn finish(files: &dyn Files, disks: &[PathBuf]) -> anyhow::Result<()> {
    let (marked, others): (Vec<_>, Vec<_>) = disks.iter().partition(|disk| is_marked(files, disk).unwrap_or(false));
    if !others.iter().all(|disk| is_blank(files, disk)) {
        return Ok(());
    }
    marked.into_iter().try_for_each(|disk| {
        let emptied = remove_entries(files, disk).and_then(|()| files.remove(&disk.join(MARK)));
        emptied.and_then(|()| files.sync_directory(disk)).with_context(|| format!("cannot delete the copy in {disk:?}"))
    })
}

/// Deletes everything in `directory` except the mark. Durable on return.
fn remove_entries(files: &dyn Files, directory: &Path) -> io::Result<()> {
    for path in files.list(directory)?.iter().filter(|name| *name != MARK).map(|name| directory.join(name)) {
        if let Err(error) = files.remove(&path) {
            // A symbolic link is never followed.
            if path.is_symlink() {
                return Err(error);
            }
            remove_entries(files, &path)?;
            files.remove_directory(&path)?;
        }
    }
    files.sync_directory(directory)
}

#[cfg(test)]
mod tests {
    use env::{Failure, SimFiles};

    use super::*;

    #[test]
    fn after_a_crash_the_copy_is_intact_or_gone() {
        let disks = ["/a", "/b"].map(PathBuf::from);
        for call in 0.. {
            let files = SimFiles::new(call);
            for disk in &disks {
                files.mount(disk);
                files.create_directories_durably(&disk.join("meta")).unwrap();
                replace_file(&files, &disk.join("meta"), "log", b"entry").unwrap();
            }
            files.fail_call(files.calls() + call, Failure::Crash);
            drop(mark(&files, &disks).map(|()| finish(&files, &disks)));
            let has_crashed = files.has_crashed();
            let files = files.power_cut(call);
            finish(&files, &disks).unwrap();
            let is_intact = disks.iter().all(|disk| files.exists(&disk.join("meta/log")).unwrap());
            assert!((has_crashed && is_intact) || disks.iter().all(|disk| is_blank(&files, disk)), "call {call}");
            if !has_crashed {
                break;
            }
        }
    }
}
