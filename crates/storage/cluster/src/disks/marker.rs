//! The file that says of a disk: the metadata of its cluster exists, and when it took part last.
//!
//! A start that finds no metadata may begin the cluster only if no disk says that there was some: otherwise disks with
//! the metadata are missing, and beginning anew would lose everything.
//!
//! Starts are numbered, so that a copy which somebody left where a disk used to be mounted is told from the disk: the
//! others know of later starts (`docs/formats/node-document.md`).

use std::io;
use std::path::{Path, PathBuf};

use env::{Env, OpenMode};

use crate::error::{Error, Result};

const NAME: &str = "joined";

/// A start raises the number twice, on all disks before it does so again: one that is interrupted leaves them one
/// apart, and disks that have missed a whole start are two behind.
const STEPS: u64 = 2;

/// Whether the metadata is known to exist. Blocks.
///
/// # Errors
///
/// [`Error::Io`].
pub(crate) fn is_marked(env: &Env, disk: &Path) -> Result<bool> {
    let path = disk.join(NAME);
    env.files.exists(&path).map_err(|source| Error::Io { operation: "look for", path, source })
}

/// The newest start that any of `disks` knows; 0 if none does. Blocks.
pub(crate) fn newest_start(env: &Env, disks: &[PathBuf]) -> u64 {
    disks.iter().filter_map(|disk| last_start(env, disk)).max().unwrap_or(0)
}

/// Whether the disk has certainly missed a start, the number of the newest one being `newest`. Blocks.
pub(crate) fn has_missed_start(env: &Env, disk: &Path, newest: u64) -> bool {
    last_start(env, disk).is_some_and(|last| last + STEPS <= newest)
}

/// Notes on all `disks` that the metadata exists, and that a start after `newest` is under way, whose number it
/// returns. Durable on return. Blocks.
///
/// # Errors
///
/// [`Error::Io`].
pub(crate) fn begin_start(env: &Env, disks: &[PathBuf], newest: u64) -> Result<u64> {
    for number in newest + 1..=newest + STEPS {
        disks.iter().try_for_each(|disk| mark(env, disk, number))?;
    }
    Ok(newest + STEPS)
}

/// Notes that the metadata exists and that the disk takes part in start number `start`. Durable on return. Blocks.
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

/// The newest start that the disk knows: 0 if it was never told of any, `None` if that cannot be read.
fn last_start(env: &Env, disk: &Path) -> Option<u64> {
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
