//! Sets an unused store aside, so that its directories count as empty. No file is deleted.
//!
//! 1. The superblocks of all directories move to the subdirectory [`PENDING`]. The last move is the commit point.
//! 2. The other files of the store follow, including the generated root credentials and keys, and the subdirectory gets
//!    its final name. Files that the server does not write stay.
//!
//! After a crash, a start undoes step 1 if a directory still has a superblock of that store, and otherwise completes
//! step 2. It changes only directories without a superblock, so a leftover subdirectory never affects a store.

use std::io;
use std::path::{Path, PathBuf};

use disk::{Disk, SET_ASIDE_PREFIX};
use env::{Env, FileLock, Files};
use futures_util::future::BoxFuture;

use crate::config::ClusterConfig;
use crate::disks::names::{Content, LOCK};
use crate::disks::opening::survey_all;
use crate::disks::{Found, Site};
use crate::error::{Error, Result};
use crate::membership::bootstrap::{cluster_of, refuse_unreadable};
use crate::membership::occupant::Occupant;

const PENDING: &str = "unused-store.new";

/// Sets the store in `directory` aside if it is unused. Returns whether the directory has no store now.
///
/// # Errors
///
/// The directory is in use or cannot be changed.
pub fn set_aside_if_unused(env: &Env, directory: PathBuf) -> BoxFuture<'_, Result<bool>> {
    Box::pin(async move {
        let config = ClusterConfig::new(vec![directory]);
        let sites = survey_all(env, &config).await?;
        Ok(resume(env, &sites).await? || give_way(env, &config, &sites).await?)
    })
}

/// Sets the disks in `sites` aside if they have nothing or an unused store. Returns whether it did. Durable on return.
pub(super) async fn give_way(env: &Env, config: &ClusterConfig, sites: &[Site]) -> Result<bool> {
    refuse_unreadable(sites)?;
    let Some((cluster_id, _)) = cluster_of(sites) else { return Ok(false) };
    let paths = Vec::from_iter(sites.iter().filter(|site| site.disk().is_some()).map(|site| site.path.clone()));
    let (files, locked) = (env.files.clone(), paths.clone());
    let locking = move || locked.iter().map(|path| lock(files.as_ref(), path)).collect::<Result<Vec<_>>>();
    let _locks = env.blocking(locking).await?;
    // Only under the locks can no server use the store any more.
    let occupant = Occupant::of(env, config, cluster_id, sites).await;
    if !matches!(occupant, Occupant::Nothing | Occupant::Unused | Occupant::Founder { is_unused: true, .. }) {
        return Ok(false);
    }
    let move_env = env.clone();
    env.blocking(move || {
        let files = move_env.files.as_ref();
        for path in &paths {
            let pending = path.join(PENDING);
            let moved = files.create_directories_durably(&pending).and_then(|()| {
                move_entries(files, (path, &pending), |name| Content::of(name) == Some(Content::Superblock))
            });
            moved.map_err(failed(path))?;
        }
        paths.iter().try_for_each(|path| complete(&move_env, path).map_err(failed(path))).map(|()| true)
    })
    .await
}

/// Undoes or completes an interrupted [`give_way`]. Returns whether there was one. Durable on return.
pub(super) async fn resume(env: &Env, sites: &[Site]) -> Result<bool> {
    let blank = sites.iter().filter(|site| matches!(site.found, Found::Blank));
    let mut paths = Vec::from_iter(blank.map(|site| site.path.clone()));
    if paths.is_empty() {
        return Ok(false);
    }
    let (move_env, present) = (env.clone(), cluster_of(sites).map(|(cluster_id, _)| cluster_id));
    env.blocking(move || {
        let files = move_env.files.as_ref();
        paths.retain(|path| files.exists(&path.join(PENDING)).unwrap_or(false));
        for path in &paths {
            let (_lock, pending) = (lock(files, path)?, path.join(PENDING));
            if !matches!(Disk::inspect(&move_env, path), Err(disk::Error::NotFormatted { .. })) {
                continue;
            }
            let resumed = match Disk::inspect(&move_env, &pending) {
                Ok(superblock) if Some(superblock.identity.cluster_id) == present => {
                    move_entries(files, (&pending, path), |_| true)
                }
                _ => complete(&move_env, path),
            };
            resumed.map_err(failed(path))?;
        }
        Ok(!paths.is_empty())
    })
    .await
}

/// Performs step 2 in the directory `path`. Blocks.
fn complete(env: &Env, path: &Path) -> io::Result<()> {
    let (files, pending) = (env.files.as_ref(), path.join(PENDING));
    move_entries(files, (path, &pending), |name| Content::of(name).is_some())?;
    let target = path.join(format!("{SET_ASIDE_PREFIX}-{:08x}", env.random_u128() >> 96));
    files.rename(&pending, &target)?;
    files.sync_directory(path)?;
    tracing::warn!(directory = %target.display(), "an unused store was set aside with its credentials, and can be deleted");
    Ok(())
}

/// Moves the chosen entries of one directory to another. Durable on return. Blocks.
fn move_entries(
    files: &dyn Files,
    (source, target): (&Path, &Path),
    is_chosen: impl Fn(&str) -> bool,
) -> io::Result<()> {
    files.sync_directory(source)?;
    for name in files.list(source)?.iter().filter(|name| is_chosen(name)) {
        files.rename(&source.join(name), &target.join(name))?;
    }
    files.sync_directory(target)?;
    files.sync_directory(source)
}

fn lock(files: &dyn Files, path: &Path) -> Result<Box<dyn FileLock>> {
    let lock = files.try_lock(&path.join(LOCK)).map_err(failed(path))?;
    lock.ok_or_else(|| disk::Error::InUse { path: path.to_path_buf() }.into())
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> Error {
    let path = path.to_path_buf();
    move |source| Error::Io { operation: "setting an unused store aside", path, source }
}
