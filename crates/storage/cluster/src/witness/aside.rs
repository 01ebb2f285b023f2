//! Mirrors that were set aside, because they may hold acknowledged changes that the running metadata lacks.

use std::io;
use std::path::{Path, PathBuf};

use env::{Env, Files};
use placement::DiskId;

use super::assessment::random_id;
use super::choice::copy_id;
use crate::disks::meta_directory;
use crate::doubt::DoubtId;
use crate::error::{Error, Result};

const PREFIX: &str = "meta.aside-";

/// A mirror that was set aside.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AsideCopy {
    pub(crate) id: DoubtId,
    pub(crate) directory: PathBuf,
}

impl AsideCopy {
    /// Returns the value for `--accept-metadata` that selects this copy on `disk`.
    pub(crate) fn accept_id(&self, disk: DiskId) -> String {
        copy_id(disk, self.id.0, true)
    }
}

fn failed(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
    let path = path.to_path_buf();
    move |source| Error::Io { operation, path, source }
}

/// Returns the copies that are set aside on the disk at `disk`. Blocks.
pub(super) fn list(env: &Env, disk: &Path) -> Result<Vec<AsideCopy>> {
    let copy = |name: &String| {
        let id = u64::from_str_radix(name.strip_prefix(PREFIX)?, 16).ok()?;
        Some(AsideCopy { id: DoubtId(id), directory: disk.join(name) })
    };
    Ok(env.files.list(disk).map_err(failed("list", disk))?.iter().filter_map(copy).collect())
}

/// Sets the mirror of the disk at `disk` aside, if it has one. Durable on return. Blocks.
pub(super) fn set_aside(env: &Env, disk: &Path) -> Result<()> {
    let mirror = meta_directory(disk);
    if !meta_engine::may_be_mirror(env, &mirror) {
        return Ok(());
    }
    let target = disk.join(format!("{PREFIX}{:016x}", random_id(env)));
    tracing::warn!(directory = %target.display(), "setting aside a metadata mirror from another history");
    env.files.rename(&mirror, &target).and_then(|()| env.files.sync_directory(disk)).map_err(failed("rename", &mirror))
}

/// Makes `copy` the mirror of the disk at `disk`, which has none. Durable on return. Blocks.
pub(super) fn bring_back(env: &Env, disk: &Path, copy: &Path) -> Result<()> {
    let (files, mirror) = (env.files.as_ref(), meta_directory(disk));
    assert!(!meta_engine::may_be_mirror(env, &mirror), "the mirror was set aside before");
    if files.exists(&mirror).map_err(failed("existence check", &mirror))? {
        remove_tree(files, &mirror).map_err(failed("remove", &mirror))?;
    }
    files.rename(copy, &mirror).and_then(|()| files.sync_directory(disk)).map_err(failed("rename", copy))
}

/// Deletes `copy`. Blocks.
///
/// # Errors
///
/// [`Error::Io`].
pub(crate) fn delete_aside(env: &Env, copy: &AsideCopy) -> Result<()> {
    match remove_tree(env.files.as_ref(), &copy.directory) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed("remove", &copy.directory)(error)),
        _ => Ok(()),
    }
}

/// Deletes `directory` with its content. Blocks.
pub(crate) fn remove_tree(files: &dyn Files, directory: &Path) -> io::Result<()> {
    for path in files.list(directory)?.into_iter().map(|name| directory.join(name)) {
        match files.remove(&path) {
            Err(error) if error.kind() == io::ErrorKind::IsADirectory => remove_tree(files, &path)?,
            removed => removed?,
        }
    }
    files.remove_directory(directory)
}
