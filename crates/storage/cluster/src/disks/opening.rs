//! Opens the storage directories at startup: first all disks concurrently, then the metadata on them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use disk::{Disk, DiskConfig};
use env::Env;
use meta_engine::{MetaConfig, MetaEngine, Opened};
use placement::DiskId;
use tokio::sync::oneshot;

use crate::config::ClusterConfig;
use crate::disks::{Found, Site, is_marked, meta_directory, open_known, survey};
use crate::error::{Error, Result};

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

/// Opens all disks concurrently. A disk that cannot be opened is treated as absent, unless its error is fatal.
pub(crate) async fn open_disks(env: &Env, sites: &mut [Site], config: &DiskConfig) -> Result<OpenDisks> {
    let mut pending = Vec::new();
    for site in sites.iter() {
        let Found::Disk(_) = site.found else {
            pending.push(None);
            continue;
        };
        let (sender, receiver) = oneshot::channel();
        let (open_env, path, config) = (env.clone(), site.path.clone(), config.clone());
        env.spawn.blocking(Box::new(move || {
            // Sending the opened disk fails if the startup was cancelled.
            let _ = sender.send(open_known(&open_env, &path, &config));
        }));
        pending.push(Some(receiver));
    }
    let mut open = OpenDisks::new();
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
    match refused {
        Some(error) => {
            close_disks(open.into_values()).await;
            Err(error.into())
        }
        None => Ok(open),
    }
}

/// Returns whether `error` aborts the startup. Such errors mean that the operator gave the wrong directory.
fn is_fatal(error: &disk::Error) -> bool {
    matches!(error, disk::Error::AnotherCluster { .. } | disk::Error::InUse { .. } | disk::Error::UnknownVersion { .. })
}

/// Opens the metadata on the open disks. Creates it only if it has never existed.
pub(crate) async fn open_metadata(
    env: &Env,
    config: &ClusterConfig,
    sites: &[Site],
    open: &OpenDisks,
) -> Result<Opened> {
    let is_open = |site: &&Site| open.values().any(|disk| disk.path() == site.path);
    let here: Vec<PathBuf> = sites.iter().filter(is_open).map(|site| site.path.clone()).collect();
    let missing: Vec<PathBuf> = sites.iter().filter(|site| !is_open(site)).map(|site| site.path.clone()).collect();
    let look_env = env.clone();
    let candidates = env.blocking(move || metadata_directories(&look_env, &here, missing)).await?;
    // The target number of mirrors depends on the metadata, so the monitor releases surplus mirrors later.
    Ok(MetaEngine::open(env, &candidates, MetaConfig { mirrors_kept: usize::MAX, ..config.meta }).await?)
}

/// Returns the directories that may hold the metadata. Fails if the metadata once existed and is missing. Blocks.
fn metadata_directories(env: &Env, here: &[PathBuf], missing: Vec<PathBuf>) -> Result<Vec<PathBuf>> {
    let candidates: Vec<PathBuf> = here.iter().map(|path| meta_directory(path)).collect();
    let exists = candidates.iter().any(|candidate| meta_engine::may_be_mirror(env, candidate));
    for path in here {
        if !exists && is_marked(env, path)? {
            return Err(Error::MetadataMissing { present: here.len(), missing });
        }
    }
    if candidates.is_empty() {
        return Err(Error::MetadataMissing { present: 0, missing });
    }
    Ok(if exists { candidates } else { by_free_space(env, here).iter().map(|path| meta_directory(path)).collect() })
}

/// Returns `paths` by descending free space. Paths on one file system keep their order. Blocks.
fn by_free_space(env: &Env, paths: &[PathBuf]) -> Vec<PathBuf> {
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
