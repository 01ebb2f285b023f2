//! Small files that a node keeps beside the data of its disks, each replaced whole.

use std::io;
use std::path::Path;

use env::{Env, OpenMode};

/// Far more than a file of this kind takes.
const SIZE_MAX: u64 = 1 << 20;

/// What the file `name` of the disk at `disk` holds; `None` when there is none. Blocks.
///
/// # Errors
///
/// What the system says.
pub(crate) fn read(env: &Env, disk: &Path, name: &str) -> io::Result<Option<Vec<u8>>> {
    let path = disk.join(name);
    if !env.files.exists(&path)? {
        return Ok(None);
    }
    let file = env.files.open(&path, OpenMode::Read)?;
    let size = file.size()?.min(SIZE_MAX);
    let mut bytes = vec![0; usize::try_from(size).unwrap_or(0)];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(Some(bytes))
}

/// Puts `bytes` in place of what the file held, readable by its owner alone. Durable on return. Blocks.
///
/// # Errors
///
/// What the system says; the file is as before then.
pub(crate) fn replace(env: &Env, disk: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary = disk.join(format!("{name}.new"));
    let files = env.files.as_ref();
    if files.exists(&temporary)? {
        files.remove(&temporary)?;
    }
    let file = files.open(&temporary, OpenMode::CreateNew)?;
    file.write_all_at(&[bytes], 0)?;
    file.sync_data()?;
    files.rename(&temporary, &disk.join(name))?;
    files.sync_directory(disk)
}
