//! Opens disks and formats new ones.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use disk::{Disk, DiskConfig, DiskIdentity};
use env::{Env, Watch};
use placement::DiskId;

use super::kind::detect_tuning;
use crate::error::Result;

/// The unit of disk weights, in bytes. It is coarse enough to give disks of the same nominal size the same weight.
const WEIGHT_UNIT: u64 = 1 << 30;

/// Returns the directory for a disk's mirror of the metadata.
pub(crate) fn meta_directory(disk: &Path) -> PathBuf {
    disk.join("meta")
}

/// Returns the error for the disk at `path`, which has missed the deadline `watch`.
pub(super) fn not_responding(path: &Path, watch: &Watch) -> disk::Error {
    disk::Error::Failed { path: path.to_path_buf(), reason: watch.error().to_string() }
}

/// Opens the disk at `path`. A recovery may take any time, as long as each of its calls meets the deadline.
///
/// # Errors
///
/// As [`Disk::open`]; `Failed` if the disk hangs.
pub(crate) async fn open_known(env: &Env, path: &Path, config: &DiskConfig) -> disk::Result<Arc<Disk>> {
    let (watch, own) = (env.files.watch(path), (env.clone(), path.to_path_buf(), config.clone()));
    let opening = env.blocking(move || {
        let (env, path, config) = own;
        // The disk's label is in the metadata, which may not be open yet. The monitor applies it.
        let tuning = detect_tuning(&env, &path);
        Disk::open(&env, &path, &DiskConfig { tuning, ..config })
    });
    let (disk, recovery) = watch.unless_missed(opening).await.ok_or_else(|| not_responding(path, &watch))??;
    let id = DiskId(disk.identity().disk_id);
    for finding in &recovery.findings {
        tracing::warn!(disk = %id, %finding, "corruption found while opening the disk");
    }
    Ok(Arc::new(disk))
}

/// Formats the blank directory `path` as a disk of the cluster, creating it if necessary. Blocks.
///
/// # Errors
///
/// As [`Disk::format`].
pub(crate) fn format(env: &Env, path: &Path, cluster_id: u128) -> Result<()> {
    Ok(Disk::format(env, path, DiskIdentity { cluster_id, disk_id: env.random_u128() })?)
}

/// Fails as [`format()`] would, and changes nothing. Blocks.
pub(crate) fn check_format(env: &Env, path: &Path) -> Result<()> {
    format(&crate::witness::transient(env), path, 0)
}

/// Formats the directory `path` unless it is already a disk, and opens it.
///
/// # Errors
///
/// As [`Disk::format`] and [`open_known`].
pub(crate) async fn admit(env: &Env, path: &Path, formatted: Option<DiskId>, config: &DiskConfig) -> Result<Arc<Disk>> {
    if formatted.is_none() {
        let (format_env, path, cluster_id) = (env.clone(), path.to_path_buf(), config.cluster_id);
        env.blocking(move || format(&format_env, &path, cluster_id)).await?;
    }
    Ok(open_known(env, path, config).await?)
}

/// Returns the disk's relative share of the data: its size in GiB, at least 1.
pub(crate) async fn weight(disk: &Disk) -> Result<u64> {
    Ok(weight_of(disk.usage().await?.total))
}

/// Returns the weight of a disk of `size` bytes.
pub(super) fn weight_of(size: u64) -> u64 {
    (size / WEIGHT_UNIT).max(1)
}
