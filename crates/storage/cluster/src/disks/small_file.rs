//! Small files in a disk's directory that are replaced atomically.

use std::io;
use std::path::Path;

use env::{Env, Files, OpenMode};

/// Read limit for the small files in a disk's directory, far above the size of any of them.
const SIZE_MAX: u64 = 1 << 20;

/// Returns the content of the file `name` on the disk at `disk`, or `None` if it does not exist. Blocks.
///
/// # Errors
///
/// The file system's errors.
pub(crate) fn read(env: &Env, disk: &Path, name: &str) -> io::Result<Option<Vec<u8>>> {
    read_from(env.files.as_ref(), disk, name)
}

/// As [`read`], without an environment.
pub(super) fn read_from(files: &dyn Files, disk: &Path, name: &str) -> io::Result<Option<Vec<u8>>> {
    let path = disk.join(name);
    if !files.exists(&path)? {
        return Ok(None);
    }
    let file = files.open(&path, OpenMode::Read)?;
    let size = file.size()?.min(SIZE_MAX);
    let mut bytes = vec![0; usize::try_from(size).unwrap_or(0)];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(Some(bytes))
}

/// Atomically replaces the file's content with `bytes`. Only its owner can read it. Durable on return. Blocks.
///
/// # Errors
///
/// The file system's errors. The file then has either its old or its new content.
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
