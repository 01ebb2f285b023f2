//! Keeps a start from creating a new store in the place of a lost directory of an existing one.

use std::path::{Path, PathBuf};

use env::Env;

use super::epoch::Epoch;
use super::file;
use super::proof::quoted;
use super::relocation::Relocation;
use crate::disks::Site;
use crate::error::{Error, Result};

/// The maximum number of entries of one parent directory that are examined.
const SIBLINGS_MAX: usize = 256;

/// Fails if a directory beside one of the blank `sites` belongs to a node that lists that site as its disk. The
/// directories of the same name beside its parent count too, as in `/mnt/disk2/data` for `/mnt/disk1/data`. Blocks.
///
/// # Errors
///
/// [`Error::LostDirectory`].
pub(crate) fn refuse_lost_directory(env: &Env, sites: &[Site]) -> Result<()> {
    let mut parents: Vec<&Path> = Vec::new();
    for site in sites {
        let Some(parent) = site.path.parent().filter(|parent| !parents.contains(parent)) else { continue };
        parents.push(parent);
        let cousins = siblings(env, parent).into_iter().map(|it| it.join(site.path.file_name().unwrap_or_default()));
        let stores = siblings(env, &site.path).into_iter().chain(cousins).filter_map(|it| directories_of(env, &it));
        let lost =
            |paths: &[PathBuf]| sites.iter().find(|site| paths.contains(&site.path)).map(|site| site.path.clone());
        let listing = stores.filter(|(_, paths)| lost(paths).is_some()).max_by_key(|(number, _)| *number);
        if let Some((path, paths)) = listing.and_then(|(_, paths)| Some((lost(&paths)?, paths))) {
            return Err(Error::LostDirectory { path, command: format!("stonecrop server {}", quoted(&paths, " ")) });
        }
    }
    Ok(())
}

/// Returns the entries beside `path`. The disks of one node usually have similar names, so these come first.
fn siblings(env: &Env, path: &Path) -> Vec<PathBuf> {
    let (Some(parent), Some(own)) = (path.parent(), path.file_name()) else { return Vec::new() };
    let (mut names, own) = (env.files.list(parent).unwrap_or_default(), own.to_string_lossy());
    names.sort_by_key(|name| std::cmp::Reverse(name.bytes().zip(own.bytes()).take_while(|(a, b)| a == b).count()));
    names.iter().take(SIBLINGS_MAX).map(|name| parent.join(name)).collect()
}

/// Returns the number of the epoch of the disk at `path`, and the present directories of that epoch's witnesses.
fn directories_of(env: &Env, path: &Path) -> Option<(u64, Vec<PathBuf>)> {
    let disk = placement::DiskId(disk::Disk::inspect(env, path).ok()?.identity.disk_id);
    let Epoch { number, places, witnesses, .. } = file::read(env, path).ok()?.epoch?;
    let relocation = Relocation::of(env, disk, places.get(&disk)?.path(), path);
    let recorded = witnesses.contains(&disk).then(|| witnesses.iter().filter_map(|witness| places.get(witness)))?;
    let actual = recorded.filter_map(|place| match &relocation {
        Some(relocation) => relocation.translate(env, place.path()),
        None => Some(place.path().to_path_buf()),
    });
    let mut paths: Vec<PathBuf> = actual.collect();
    paths.sort();
    Some((number, paths))
}
