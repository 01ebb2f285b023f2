//! Opens the storage directories at startup: all disks concurrently.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use disk::{Disk, DiskConfig};
use env::Env;
use placement::DiskId;
use tokio::sync::oneshot;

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
    let mut pending = Vec::new();
    for site in sites.iter() {
        if !site.disk().is_some_and(|disk| is_wanted(disk) && !open.contains_key(&disk)) {
            pending.push(None);
            continue;
        }
        let (sender, receiver) = oneshot::channel();
        let (open_env, path, config) = (env.clone(), site.path.clone(), config.clone());
        env.spawn.blocking(Box::new(move || {
            // Sending the opened disk fails if the startup was cancelled.
            let _ = sender.send(open_known(&open_env, &path, &config));
        }));
        pending.push(Some(receiver));
    }
    let mut refused = None;
    for (site, receiver) in sites.iter_mut().zip(pending) {
        let Some(receiver) = receiver else { continue };
        match receiver.await.unwrap_or(Err(disk::Error::Closed)) {
            Ok(disk) => drop(open.insert(DiskId(disk.identity().disk_id), disk)),
            Err(error) if is_fatal(&error) => refused = Some(error),
            Err(error) => {
                tracing::error!(path = %site.path.display(), %error, "disk cannot be opened");
                site.found = Found::Unreadable(error);
            }
        }
    }
    refused.map_or(Ok(()), |error| Err(error.into()))
}

/// Returns whether `error` aborts the startup. Such errors mean that the operator gave the wrong directory.
fn is_fatal(error: &disk::Error) -> bool {
    matches!(error, disk::Error::AnotherCluster { .. } | disk::Error::InUse { .. } | disk::Error::UnknownVersion { .. })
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

pub(crate) async fn close_disks(disks: impl IntoIterator<Item = Arc<Disk>>) {
    for disk in disks {
        if let Err(error) = disk.close().await {
            tracing::warn!(path = %disk.path().display(), %error, "disk did not close cleanly");
        }
    }
}
