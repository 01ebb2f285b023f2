//! Opens the storage directories at startup: all disks concurrently.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use disk::{Disk, DiskConfig};
use env::Env;
use futures_util::future::join_all;
use placement::DiskId;

use crate::config::ClusterConfig;
use crate::disks::{Found, Site, open_known, survey};
use crate::error::Result;

/// The first mirrors are chosen by free space in units of this many bytes, so that equal disks keep their order.
const FREE_SPACE_UNIT: u64 = 64 << 20;

/// The open disks of this node, by ID.
pub(crate) type OpenDisks = BTreeMap<DiskId, Arc<Disk>>;

/// Inspects all storage directories without changing them.
///
/// # Errors
///
/// Conditions that prevent the node from starting.
pub(crate) async fn survey_all(env: &Env, config: &ClusterConfig) -> Result<Vec<Site>> {
    let (look_env, paths) = (env.clone(), config.disks.clone());
    env.blocking(move || survey(&look_env, &paths, &[])).await
}

/// Opens the wanted disks that `open` lacks concurrently, and adds them to it. A disk that cannot be opened is treated
/// as absent, unless its error is fatal.
pub(crate) async fn open_disks(
    env: &Env,
    sites: &mut [Site],
    config: &DiskConfig,
    open: &mut OpenDisks,
    is_wanted: impl Fn(DiskId) -> bool,
) -> Result<()> {
    let is_due = |site: &&mut Site| site.disk().is_some_and(|disk| is_wanted(disk) && !open.contains_key(&disk));
    let due: Vec<&mut Site> = sites.iter_mut().filter(is_due).collect();
    let mut pending = Vec::new();
    for site in &due {
        pending.push(open_known(env, &site.path, config));
    }
    let (opened, mut failed) = (join_all(pending).await, Vec::new());
    for (site, opened) in due.into_iter().zip(opened) {
        match opened {
            Ok(disk) => drop(open.insert(DiskId(disk.identity().disk_id), disk)),
            Err(error) => failed.push((site, error)),
        }
    }
    // A stopped server keeps the lock of a hung disk until the kernel lets its threads end. A running server would
    // have the locks of most disks.
    let has_most_locks = failed.iter().filter(|(_, error)| is_in_use(error)).count() < open.len();
    let is_fatal = |error: &disk::Error| is_foreign(error) || (is_in_use(error) && !has_most_locks);
    if let Some((_, error)) = failed.iter().rfind(|(_, error)| is_fatal(error)) {
        return Err(error.clone().into());
    }
    for (site, error) in failed {
        tracing::error!(path = %site.path.display(), %error, "disk cannot be opened");
        site.found = Found::Unreadable(error);
    }
    Ok(())
}

/// Returns whether `error` means that the operator gave the wrong directory.
fn is_foreign(error: &disk::Error) -> bool {
    matches!(error, disk::Error::AnotherCluster { .. } | disk::Error::UnknownVersion { .. })
}

fn is_in_use(error: &disk::Error) -> bool {
    matches!(error, disk::Error::InUse { .. })
}

/// Returns `paths` by descending free space. Paths on one file system keep their order. Blocks.
pub(crate) fn by_free_space(env: &Env, paths: &[PathBuf]) -> Vec<PathBuf> {
    let mut measured = BTreeMap::new();
    let mut paths = paths.to_vec();
    paths.sort_by_cached_key(|path| {
        let device = env.files.directory_id(path).ok().map(|id| id.device);
        let measure = || env.files.space(path).map_or(0, |space| space.available / FREE_SPACE_UNIT);
        Reverse(*measured.entry(device).or_insert_with(measure))
    });
    paths
}

/// Closes `disks` concurrently, so that hung ones reach their deadlines together.
pub(crate) async fn close_disks(disks: impl IntoIterator<Item = Arc<Disk>>) {
    join_all(disks.into_iter().map(close_disk)).await;
}

async fn close_disk(disk: Arc<Disk>) {
    if let Err(error) = disk.close().await {
        let path = disk.path().display();
        tracing::warn!(%path, %error, "disk did not close cleanly: its next startup will take longer");
    }
}
