//! The directories with copies of the metadata on the disks of a storage node. All functions block.

use std::path::{Path, PathBuf};

use env::Env;

use crate::disks::names::METADATA_COPY;
use crate::error::{Error, Result};
use crate::witness::remove_tree;

/// Returns the directory of the current copy on `disk`.
pub(super) fn of(disk: &Path) -> PathBuf {
    disk.join(METADATA_COPY)
}

pub(super) fn exists(env: &Env, disk: &Path) -> Result<bool> {
    env.files.exists(&of(disk)).map_err(|source| Error::Io { operation: "existence check", path: of(disk), source })
}

/// Sets the copy on `disk` aside in the intent epoch `epoch`, if there is one. Durable on return.
pub(super) fn set_aside(env: &Env, disk: &Path, epoch: u64) -> Result<()> {
    if !exists(env, disk)? {
        return Ok(());
    }
    let target = disk.join(format!("{METADATA_COPY}.{epoch}-{:08x}", env.random_u128() >> 96));
    tracing::info!(path = %target.display(), "setting a copy of the metadata aside");
    rename(env, disk, &target)
}

/// Gives the copy on `disk` the path `target`, on the same disk. Durable on return.
pub(super) fn rename(env: &Env, disk: &Path, target: &Path) -> Result<()> {
    let renamed = env.files.rename(&of(disk), target).and_then(|()| env.files.sync_directory(disk));
    renamed.map_err(|source| Error::Io { operation: "rename", path: of(disk), source })
}

/// Deletes the current copy on `disk`.
pub(super) fn delete(env: &Env, disk: &Path) -> std::io::Result<()> {
    remove_tree(env.files.as_ref(), &of(disk))
}

/// Deletes the copies on `disk` that were set aside before the intent epoch `epoch`.
pub(super) fn delete_former(env: &Env, disk: &Path, epoch: u64) -> Result<()> {
    let epoch_of = |name: &str| name.strip_prefix(METADATA_COPY)?.strip_prefix('.')?.split_once('-')?.0.parse().ok();
    let delete = || {
        let mut names =
            env.files.list(disk)?.into_iter().filter(|name| epoch_of(name).is_some_and(|it: u64| it < epoch));
        names.try_for_each(|name| remove_tree(env.files.as_ref(), &disk.join(name)))
    };
    delete().map_err(|source| Error::Io { operation: "removal of a former copy", path: disk.to_owned(), source })
}
