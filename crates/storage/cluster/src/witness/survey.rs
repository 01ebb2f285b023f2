//! [`Survey`]: finds the disks of a node and reads their ledgers, without changing anything.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use disk::DiskIdentity;
use env::Env;
use placement::DiskId;

use super::aside::{self, AsideCopy};
use super::count::Testimony;
use super::epoch::{Epoch, Ledger, Place, start_of};
use super::file;
use super::relocation::Relocation;
use crate::disks::{Found, Site, added_list, look, marker, meta_directory, mount_depth_max, resolve};
use crate::error::{Error, Result};

/// A present disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Seen {
    pub(super) place: Place,
    pub(super) testimony: Testimony,
    /// The number of the last start that used the disk.
    pub(super) start: u64,
    /// Whether the disk records that the cluster's metadata exists.
    pub(super) is_marked: bool,
    pub(super) asides: Vec<AsideCopy>,
}

/// The storage directories of a node: those in its settings, followed by the added disks that were found.
#[derive(Clone, Debug)]
pub(super) struct Survey {
    pub(super) sites: Vec<Site>,
    /// The number of directories that the settings name.
    pub(super) named_count: usize,
    pub(super) disks: BTreeMap<DiskId, Seen>,
    /// The blank directories in which added disks were expected.
    vacancies: Vec<Site>,
}

impl Seen {
    fn read(env: &Env, site: &Site, is_added: bool) -> Result<Self> {
        let path = &site.path;
        Ok(Self {
            place: Place { path: path.clone().into(), is_mount_point: site.is_mount_point, is_added },
            testimony: Testimony {
                ledger: file::read(env, path)?,
                has_mirror: meta_engine::may_be_mirror(env, &meta_directory(path)),
            },
            start: marker::last_start(env, path).unwrap_or(0),
            is_marked: marker::is_marked(env, path)?,
            asides: aside::list(env, path)?,
        })
    }

    pub(super) fn ledger(&self) -> &Ledger {
        &self.testimony.ledger
    }

    /// Returns whether the last release that used the disk kept a ledger.
    pub(super) fn has_kept_ledger(&self) -> bool {
        0 < self.ledger().number() && self.start <= start_of(self.ledger().number())
    }

    /// Returns whether the disk also exists at the other path that its epoch records. Blocks.
    pub(super) fn is_copy(&self, env: &Env, own: DiskId) -> bool {
        let recorded = self.ledger().epoch.as_ref().and_then(|epoch| epoch.places.get(&own));
        recorded.and_then(|it| Relocation::of(env, own, it.path(), self.place.path())).is_some_and(|it| it.is_copy)
    }

    /// Returns the paths at which the disk's ledger expects added disks. Blocks.
    fn added(&self, env: &Env, own: DiskId) -> Vec<(DiskId, PathBuf)> {
        let mut added = Vec::new();
        for epoch in self.ledger().all() {
            let relocation = epoch
                .places
                .get(&own)
                .and_then(|recorded| Relocation::of(env, own, recorded.path(), self.place.path()));
            for (disk, place) in
                epoch.places.iter().filter(|(disk, place)| place.is_added && epoch.witnesses.contains(disk))
            {
                let paths = Relocation::candidates(env, relocation.as_ref(), place.path());
                added.extend(paths.into_iter().map(|path| (*disk, path)));
            }
        }
        added
    }
}

impl Survey {
    /// Reads the disks in `named`, and the added disks that they record. The records of those are followed too, because
    /// a disk that was out of service has an old one. Blocks.
    ///
    /// The list that an earlier release keeps does not record where it was written. `relocation` applies to it.
    ///
    /// # Errors
    ///
    /// [`Error::UnknownFormat`].
    pub(super) fn take(env: &Env, named: Vec<Site>, cluster_id: u128, relocation: Option<&Relocation>) -> Result<Self> {
        let mut survey =
            Self { named_count: named.len(), sites: Vec::new(), disks: BTreeMap::new(), vacancies: Vec::new() };
        for site in named {
            survey.push(env, site, false)?;
        }
        let has_ledgers = survey.disks.values().any(Seen::has_kept_ledger);
        let mut next = 0;
        while let Some(site) = survey.sites.get(next) {
            next += 1;
            let Some((own, seen)) = site.disk().and_then(|disk| survey.disks.get_key_value(&disk)) else { continue };
            let added = match has_ledgers {
                true => seen.added(env, *own),
                false => listed(env, &site.path, relocation),
            };
            let is_expected =
                |found| added.iter().any(|(disk, _)| found == DiskIdentity { cluster_id, disk_id: disk.0 });
            for (_, path) in &added {
                let is_known = survey.sites.iter().chain(&survey.vacancies).any(|site| site.path == *path);
                // Any problem with the directory is reported later, when the roster's disks are opened.
                let Some(Ok(mut site)) = (!is_known).then(|| look(env, path, survey.newest_start())) else { continue };
                match site.found {
                    // Added disks can exchange their mount points.
                    Found::Disk(found)
                        if is_expected(found) && survey.sites.iter().all(|it| it.disk() != site.disk()) =>
                    {
                        survey.push(env, site, true)?;
                    }
                    Found::Blank => {
                        site.discount_bare_mount(env, mount_depth_max(env, &survey.sites));
                        survey.vacancies.push(site);
                    }
                    _ => {}
                }
            }
        }
        Ok(survey)
    }

    fn push(&mut self, env: &Env, mut site: Site, is_added: bool) -> Result<()> {
        if let Some(disk) = site.disk() {
            match Seen::read(env, &site, is_added) {
                Ok(seen) => drop(self.disks.insert(disk, seen)),
                Err(error @ Error::UnknownFormat { .. }) => return Err(error),
                Err(error) => site.fail(error.with_causes()),
            }
        }
        self.sites.push(site);
        Ok(())
    }

    /// Fails if a disk is a copy, while one of the `named` paths leads through a symbolic link to a disk of the
    /// original. A copy of a directory tree contains its links. Blocks.
    ///
    /// # Errors
    ///
    /// [`Error::LinkToOriginal`].
    pub(super) fn refuse_link_to_original(&self, env: &Env, named: &[PathBuf]) -> Result<()> {
        let is_at_recorded_path = |site: &Site| {
            let recorded = |disk| self.disks.get(&disk)?.ledger().epoch.as_ref()?.places.get(&disk);
            site.disk().and_then(recorded).is_some_and(|place| resolve(env, place.path()) == site.path)
        };
        let is_link = |path: &Path| {
            let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
            path.file_name().is_some_and(|name| resolve(env, parent).join(name) != resolve(env, path))
        };
        let linked = named
            .iter()
            .zip(&self.sites)
            .find(|(path, site)| is_at_recorded_path(site) && path.ancestors().any(is_link));
        match linked.filter(|_| self.disks.iter().any(|(disk, seen)| seen.is_copy(env, *disk))) {
            Some((link, site)) => Err(Error::LinkToOriginal { link: link.clone(), target: site.path.clone() }),
            None => Ok(()),
        }
    }

    /// Treats `disk` as absent for `reason`.
    pub(super) fn exclude(&mut self, disk: DiskId, reason: &str) {
        self.disks.remove(&disk);
        self.sites.iter_mut().filter(|site| site.disk() == Some(disk)).for_each(|site| site.fail(reason.to_owned()));
    }

    /// Reads the present disks again, and returns whether any has changed. Blocks.
    pub(super) fn refresh(&mut self, env: &Env) -> Result<bool> {
        let before = std::mem::take(&mut self.disks);
        for site in std::mem::take(&mut self.sites) {
            let is_added = self.named_count <= self.sites.len();
            self.push(env, site, is_added)?;
        }
        Ok(before != self.disks)
    }

    /// Returns the number of the latest start that a present disk records.
    pub(super) fn newest_start(&self) -> u64 {
        self.disks.values().map(|seen| seen.start).max().unwrap_or(0)
    }

    /// Returns the highest epoch number on the present disks.
    pub(super) fn highest_number(&self) -> u64 {
        self.disks.values().map(|seen| seen.ledger().number()).max().unwrap_or(0)
    }

    /// Returns what the present disks testify, or nothing if a release without ledgers has run since they were written.
    pub(super) fn testimonies(&self) -> BTreeMap<DiskId, Testimony> {
        let is_void = start_of(self.highest_number()) < self.newest_start();
        self.disks.iter().filter(|_| !is_void).map(|(disk, seen)| (*disk, seen.testimony.clone())).collect()
    }

    /// Returns whether a new disk is in the place that `epoch` records for `disk`. An empty mount point is no disk.
    pub(super) fn is_vacated(&self, epoch: &Epoch, disk: DiskId) -> bool {
        let Some(place) = epoch.places.get(&disk) else { return false };
        let is_new = |other: DiskId| {
            !epoch.places.contains_key(&other) && self.disks.get(&other).is_some_and(|seen| !seen.is_marked)
        };
        self.sites.iter().chain(&self.vacancies).filter(|site| site.path == place.path()).any(|site| match site.found {
            Found::Blank => site.is_mount_point || !place.is_mount_point,
            _ => site.disk().is_some_and(is_new),
        })
    }

    /// Returns the directories of the mirrors on `disks`, in the order of the settings.
    pub(super) fn mirrors_on(&self, is_wanted: impl Fn(DiskId) -> bool) -> Vec<PathBuf> {
        let has_mirror = |disk: DiskId| self.disks.get(&disk).is_some_and(|seen| seen.testimony.has_mirror);
        let sites =
            self.sites.iter().filter(|site| site.disk().is_some_and(|disk| has_mirror(disk) && is_wanted(disk)));
        sites.map(|site| meta_directory(&site.path)).collect()
    }

    /// Returns whether `other` has found the same.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        let kind = |site: &Site| (std::mem::discriminant(&site.found), site.is_mount_point);
        let kinds = |survey: &Self| Vec::from_iter(survey.sites.iter().chain(&survey.vacancies).map(kind));
        self.disks == other.disks && kinds(self) == kinds(other)
    }
}

/// Returns the paths at which the file `added-disks` of the disk at `disk` expects added disks. Blocks.
fn listed(env: &Env, disk: &Path, relocation: Option<&Relocation>) -> Vec<(DiskId, PathBuf)> {
    let candidates = |(disk, path): (DiskId, PathBuf)| {
        Relocation::candidates(env, relocation, &path).into_iter().map(move |path| (disk, path))
    };
    added_list::read(env.files.as_ref(), disk).into_iter().flat_map(candidates).collect()
}
