//! The signs that a removed disk was added again (`docs/formats/node-document.md`). All functions block.
//!
//! Restored metadata can still list such a disk as removed. Epochs show this only to the node that has written them,
//! and a storage node has none.

use std::io;
use std::path::Path;

use disk::{Disk, DiskIdentity};
use env::Env;
use placement::NodeId;

use crate::disks::names::ADDED_AGAIN;
use crate::disks::small_file;
use crate::error::{Error, Result};
use crate::security::read_node_file;

/// Returns whether the disk at `path` may have the node file of another node than `node`.
pub(super) fn has_moved(env: &Env, path: &Path, node: NodeId) -> bool {
    !read_node_file(env, path).is_ok_and(|file| file.is_none_or(|file| file.credentials.node == node))
}

/// Marks the disk at `path`. Durable on return.
pub(crate) fn mark(env: &Env, path: &Path) -> Result<()> {
    let failed = |source| Error::Io { operation: "create", path: path.join(ADDED_AGAIN), source };
    small_file::replace(env, path, ADDED_AGAIN, &[]).map_err(failed)
}

/// Returns whether the disk at `path` may have the mark.
pub(super) fn is_marked(env: &Env, path: &Path) -> bool {
    env.files.exists(&path.join(ADDED_AGAIN)).unwrap_or(true)
}

/// Deletes the mark at `path`, if the disk `identity` is there. Durable on return.
pub(crate) fn unmark(env: &Env, path: &Path, identity: DiskIdentity) -> io::Result<()> {
    if is_marked(env, path) && Disk::inspect(env, path).is_ok_and(|found| found.identity == identity) {
        env.files.remove(&path.join(ADDED_AGAIN))?;
        env.files.sync_directory(path)?;
    }
    Ok(())
}
