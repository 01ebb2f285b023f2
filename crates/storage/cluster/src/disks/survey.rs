//! Inspects storage directories without changing them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use disk::{Disk, DiskIdentity};
use env::Env;
use placement::DiskId;

use super::marker::{has_missed_start, newest_start};
use super::open::not_responding;
use crate::error::{Error, Result};

/// The message for a stale copy of a disk, such as one under the mount point of an unmounted disk.
const OLD_COPY: &str = "the directory contains an older copy of a disk that was mounted, and the other disks have \
    been used since: mount the disk";

/// The content of a storage directory.
#[derive(Clone, Debug)]
pub(crate) enum Found {
    /// The directory contains a disk of this or another cluster.
    Disk(DiskIdentity),
    /// A directory that was never formatted, or has been emptied.
    Blank,
    /// The directory does not exist.
    Nothing,
    /// The directory cannot be read. Its disk is treated as absent.
    Unreadable(disk::Error),
}

/// A storage directory and its content.
#[derive(Clone, Debug)]
pub(crate) struct Site {
    /// The path of the storage directory, absolute and without symbolic links as far as it exists.
    pub(crate) path: PathBuf,
    pub(crate) found: Found,
    /// Whether the directory is the root of its file system.
    pub(crate) is_mount_point: bool,
}

impl Site {
    /// Returns the ID of the disk in the directory, if there is one.
    pub(crate) fn disk(&self) -> Option<DiskId> {
        if let Found::Disk(identity) = &self.found { Some(DiskId(identity.disk_id)) } else { None }
    }

    /// Treats the directory's disk as absent for `reason`.
    pub(crate) fn fail(&mut self, reason: String) {
        self.found = Found::Unreadable(disk::Error::Failed { path: self.path.clone(), reason });
    }

    /// Treats a blank directory as no mount point if its mount begins deeper in its file system than `depth_max`, which
    /// is the result of [`mount_depth_max`]. Blocks.
    ///
    /// A volume of a container is a mount point even if the host has not mounted the disk. It then shows a directory
    /// of the host's root file system, such as `/mnt/disk3`, instead of the root of the disk.
    pub(crate) fn discount_bare_mount(&mut self, env: &Env, depth_max: Option<usize>) {
        if matches!(self.found, Found::Blank) && depth_max.is_some_and(|max| max < env.files.mount_depth(&self.path)) {
            self.is_mount_point = false;
        }
    }
}

/// Returns the highest [`env::Files::mount_depth`] of the mounted disks among `sites`. Blocks.
pub(crate) fn mount_depth_max(env: &Env, sites: &[Site]) -> Option<usize> {
    let mounted = sites.iter().filter(|site| site.disk().is_some() && site.is_mount_point);
    mounted.map(|site| env.files.mount_depth(&site.path)).max()
}

/// Inspects the storage directories `paths`. Stale copies of disks are detected with the numbers of the node's starts
/// that `paths` and `others` record. Blocks.
///
/// # Errors
///
/// Conditions that prevent a start: a duplicate directory or disk, disks of two clusters, or an unknown disk format.
pub(crate) fn survey(env: &Env, paths: &[PathBuf], others: &[PathBuf]) -> Result<Vec<Site>> {
    for path in paths {
        env.files.watch(path);
    }
    let newest = newest_start(env, paths).max(newest_start(env, others));
    let mut sites: Vec<Site> = Vec::with_capacity(paths.len());
    for path in paths {
        let site = look(env, &resolve(env, path), newest)?;
        if sites.iter().any(|other| other.path == site.path) {
            return Err(Error::DuplicateDirectory { path: site.path });
        }
        sites.push(site);
    }
    let depth_max = mount_depth_max(env, &sites);
    sites.iter_mut().for_each(|site| site.discount_bare_mount(env, depth_max));
    let mut seen: BTreeMap<u128, &Path> = BTreeMap::new();
    let mut first: Option<(u128, &Path)> = None;
    for site in &sites {
        let Found::Disk(identity) = &site.found else { continue };
        if let Some(other) = seen.insert(identity.disk_id, &site.path) {
            return Err(Error::DuplicateDisk { first: other.to_path_buf(), second: site.path.clone() });
        }
        let &mut (cluster_id, path) = first.get_or_insert((identity.cluster_id, &site.path));
        if cluster_id != identity.cluster_id {
            return Err(Error::MixedClusters { first: path.to_path_buf(), second: site.path.clone() });
        }
    }
    Ok(sites)
}

/// Inspects the storage directory at the resolved `path`. `newest` is the number of the node's latest known start.
/// Blocks.
///
/// # Errors
///
/// The disk has an unknown format version.
pub(crate) fn look(env: &Env, path: &Path, newest: u64) -> Result<Site> {
    let watch = env.files.watch(path);
    // A missing or inaccessible directory does not count as a mount point.
    let is_mounted = || env.files.directory_id(path).is_ok_and(|id| id.is_mount_point);
    let (was_mounted, inspected) = (is_mounted(), Disk::inspect(env, path));
    // After an unmount during the inspection, the empty mount point must not pass for a new disk.
    let is_mount_point = was_mounted && (inspected.is_ok() || is_mounted());
    let found = match inspected {
        // The failed calls say nothing about the content.
        _ if watch.is_missed() => Found::Unreadable(not_responding(path, &watch)),
        Ok(superblock) if superblock.is_mount_point && !is_mount_point && has_missed_start(env, path, newest) => {
            Found::Unreadable(disk::Error::Failed { path: path.to_path_buf(), reason: OLD_COPY.to_owned() })
        }
        Ok(superblock) => Found::Disk(superblock.identity),
        Err(disk::Error::NotFormatted { .. }) => Found::Blank,
        Err(disk::Error::Missing { .. }) => Found::Nothing,
        Err(error @ disk::Error::UnknownVersion { .. }) => return Err(error.into()),
        Err(error) => Found::Unreadable(error),
    };
    Ok(Site { path: path.to_path_buf(), found, is_mount_point })
}

/// Returns the canonical form of `path`, as stored in the roster. Its last component need not exist.
pub(crate) fn resolve(env: &Env, path: &Path) -> PathBuf {
    if let Ok(canonical) = env.files.canonical(path) {
        return canonical;
    }
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    match (env.files.canonical(parent), path.file_name()) {
        (Ok(parent), Some(name)) => parent.join(name),
        _ => path.to_path_buf(),
    }
}
