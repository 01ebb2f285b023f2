//! Opens disks and formats new ones.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use disk::{Disk, DiskConfig, DiskIdentity};
use env::Env;
use placement::DiskId;

use crate::error::Result;

/// The unit of disk weights, in bytes. It is coarse enough to give disks of the same nominal size the same weight.
const WEIGHT_UNIT: u64 = 1 << 30;

/// Returns the directory for a disk's mirror of the metadata.
pub(crate) fn meta_directory(disk: &Path) -> PathBuf {
    disk.join("meta")
}

/// Opens the disk at `path`. Blocks.
///
/// # Errors
///
/// As [`Disk::open`].
pub(crate) fn open_known(env: &Env, path: &Path, config: &DiskConfig) -> disk::Result<Arc<Disk>> {
    let (disk, recovery) = Disk::open(env, path, config)?;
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

/// Formats the directory `path` unless it is already a disk, and opens it. Blocks.
///
/// # Errors
///
/// As [`Disk::format`] and [`Disk::open`].
pub(crate) fn admit(env: &Env, path: &Path, formatted: Option<DiskId>, config: &DiskConfig) -> Result<Arc<Disk>> {
    if formatted.is_none() {
        format(env, path, config.cluster_id)?;
    }
    Ok(open_known(env, path, config)?)
}

/// Returns the disk's relative share of the data: its size in GiB, at least 1.
pub(crate) async fn weight(disk: &Disk) -> Result<u64> {
    Ok((disk.usage().await?.total / WEIGHT_UNIT).max(1))
}
