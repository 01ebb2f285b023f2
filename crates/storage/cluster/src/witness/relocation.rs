//! [`Relocation`]: finds the added disks of a store that was moved or copied, and keeps a copy off the original's.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use disk::Disk;
use env::Env;
use placement::DiskId;

use crate::disks::{Entry, Found, Roster, Site, resolve};

/// A disk that is not at its recorded path. The paths that were recorded with it are relative to that path.
#[derive(Clone, Debug)]
pub(super) struct Relocation {
    recorded: PathBuf,
    actual: PathBuf,
    /// Whether the recorded path still holds the disk. The recorded paths then belong to the original.
    pub(super) is_copy: bool,
}

fn holds(env: &Env, path: &Path, disk: DiskId) -> bool {
    Disk::inspect(env, path).is_ok_and(|superblock| superblock.identity.disk_id == disk.0)
}

impl Relocation {
    /// Returns the relocation of `disk`, or `None` if it is at its recorded path. Blocks.
    pub(super) fn of(env: &Env, disk: DiskId, recorded: &Path, actual: &Path) -> Option<Self> {
        let is_copy = || holds(env, recorded, disk) && resolve(env, recorded) != resolve(env, actual);
        let relocation = || Self { recorded: recorded.into(), actual: actual.into(), is_copy: is_copy() };
        (recorded != actual).then(relocation)
    }

    /// Returns the relocation of one of `sites` since `roster` was written, preferring a copy. Blocks.
    pub(super) fn since(env: &Env, roster: &Roster, sites: &[Site]) -> Option<Self> {
        let of_site = |site: &Site| {
            let disk = site.disk()?;
            Self::of(env, disk, &roster.disks.get(&disk)?.path, &site.path)
        };
        sites.iter().filter_map(of_site).min_by_key(|relocation| !relocation.is_copy)
    }

    /// Returns the paths at which a disk that was recorded at `path` may be used, in order of preference.
    /// Blocks.
    pub(super) fn candidates(env: &Env, relocation: Option<&Self>, path: &Path) -> Vec<PathBuf> {
        let moved = relocation.and_then(|relocation| relocation.translate(env, path));
        let is_allowed = relocation.is_none_or(|relocation| !relocation.is_copy);
        moved.into_iter().chain(is_allowed.then(|| path.to_path_buf())).collect()
    }

    /// Returns the path that is related to the actual path as `path` is to the recorded one, unless that is `path`.
    /// A copied symbolic link can also lead there. Blocks.
    pub(super) fn translate(&self, env: &Env, path: &Path) -> Option<PathBuf> {
        let (levels, rest) = self
            .recorded
            .ancestors()
            .enumerate()
            .find_map(|(levels, base)| Some((levels, path.strip_prefix(base).ok()?)))?;
        let moved: PathBuf = self.actual.ancestors().nth(levels)?.join(rest).components().collect();
        (resolve(env, &moved) != resolve(env, path)).then_some(moved)
    }
}

/// Returns whether each disk in `sites` also exists at the other path that `roster` records for it. Blocks.
pub(crate) fn is_beside_original(env: &Env, roster: &Roster, sites: &[Site]) -> bool {
    let mut formatted = sites.iter().filter(|site| site.disk().is_some()).peekable();
    let is_copy = |site: &Site| Relocation::since(env, roster, std::slice::from_ref(site)).is_some_and(|it| it.is_copy);
    formatted.peek().is_some() && formatted.all(is_copy)
}

/// Returns the entries of `roster` that must change because the disks in `sites` were moved or copied. The caller
/// stores all of them in one commit, before it opens any path of the roster. Blocks.
///
/// An added disk that a copy lacks ceases to be an added one, so that the copy never opens or formats its path.
pub(crate) fn relocated_entries(env: &Env, roster: &Roster, sites: &[Site]) -> BTreeMap<DiskId, Entry> {
    let Some(relocation) = Relocation::since(env, roster, sites) else { return BTreeMap::new() };
    let relocated = |(&disk, entry): (&DiskId, &Entry)| {
        let is_here = |site: &&Site| matches!(site.found, Found::Disk(identity) if identity.disk_id == disk.0);
        let found = sites.iter().find(is_here).map(|site| site.path.clone());
        let changed =
            match found.or_else(|| relocation.translate(env, &entry.path).filter(|path| holds(env, path, disk))) {
                Some(path) => Entry { path, ..entry.clone() },
                None => Entry { is_added: entry.is_added && !relocation.is_copy, ..entry.clone() },
            };
        (changed != *entry).then_some((disk, changed))
    };
    roster.disks.iter().filter_map(relocated).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_seeks_only_relative_paths_and_a_moved_store_also_the_recorded_ones() {
        let cases = [
            ("/copy/data", true, "/srv/store/data2", "/copy/data2"),
            ("/copy/data", false, "/srv/store/data2", "/copy/data2 /srv/store/data2"),
            ("/a/b/store/data", true, "/srv/more/x", "/a/b/more/x"),
            ("/srv/store/copy", true, "/srv/store/data2", ""),
            ("/srv/store/renamed", false, "/srv/store/data2", "/srv/store/data2"),
            ("/data", true, "/mnt/x", ""),
        ];
        let env = Env { files: std::sync::Arc::new(env::SimFiles::new(1)), ..Env::real() };
        for (actual, is_copy, path, expected) in cases {
            let relocation = Relocation { recorded: "/srv/store/data".into(), actual: actual.into(), is_copy };
            let found = Relocation::candidates(&env, Some(&relocation), Path::new(path));
            let expected: Vec<PathBuf> = expected.split_whitespace().map(PathBuf::from).collect();
            assert_eq!(found, expected, "{path} for the store at {actual}");
        }
    }
}
