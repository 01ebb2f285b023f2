//! The set of mirrors: discovery at startup, replacement and release.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use env::Env;
use parking_lot::RwLock;

use super::{Mirror, identity};
use crate::error::{Error, Result, causes};

/// The mirrors of one node's metadata.
pub(crate) struct Mirrors {
    lineage_id: u128,
    members: RwLock<Vec<Arc<Mirror>>>,
}

/// The candidate directories for metadata mirrors, classified by what they contain.
#[derive(Default)]
struct Found {
    lineage_id: Option<u128>,
    mirrors: Vec<Arc<Mirror>>,
    vacant: Vec<Arc<Mirror>>,
    unreadable: Option<Error>,
    damaged: Option<Error>,
}

impl Mirrors {
    /// Finds the mirrors among the `candidates`, and prepares vacant ones until there are `count`. If all candidates
    /// are readable and none is a mirror, starts the lineage `lineage_id`, or one with a random id.
    ///
    /// # Errors
    ///
    /// [`Error::ForeignMirror`], [`Error::Corrupt`], [`Error::Unsupported`], [`Error::Io`].
    pub(crate) fn open(env: &Env, candidates: &[PathBuf], count: usize, lineage_id: Option<u128>) -> Result<Self> {
        assert!(0 < count, "metadata needs at least one mirror");
        let mut found = inspect(env, candidates)?;
        let lineage_id = match (found.lineage_id, found.damaged.take().or(found.unreadable.take())) {
            (Some(lineage_id), _) => lineage_id,
            // An unreadable candidate directory may be the only mirror. Starting empty would then lose all metadata.
            (None, Some(error)) => return Err(error),
            (None, None) => lineage_id.unwrap_or_else(|| env.random_u128()),
        };
        let mut members = found.mirrors;
        for mirror in found.vacant {
            if members.len() < count {
                match mirror.prepare() {
                    Ok(()) => members.push(mirror),
                    Err(error) => mirror.retire(&error),
                }
            }
        }
        if members.is_empty() {
            return Err(Error::Unavailable);
        }
        Ok(Self { lineage_id, members: RwLock::new(members) })
    }

    pub(crate) fn lineage_id(&self) -> u128 {
        self.lineage_id
    }

    /// Returns the mirrors in service.
    pub(crate) fn in_service(&self) -> Vec<Arc<Mirror>> {
        self.members.read().iter().filter(|mirror| mirror.in_service()).cloned().collect()
    }

    pub(crate) fn any_in_service(&self) -> bool {
        self.members.read().iter().any(|mirror| mirror.in_service())
    }

    /// Returns the smallest free space of the complete mirrors in service at their last measurement, excluding the
    /// reserve. Returns `None` if none has been measured. A mirror that is being filled must not stop writes.
    pub(crate) fn least_space(&self) -> Option<u64> {
        let members = self.members.read();
        let complete = members.iter().filter(|mirror| mirror.in_service() && mirror.has_packs());
        let least = complete.map(|mirror| mirror.space()).min();
        least.filter(|space| *space < u64::MAX)
    }

    /// Returns the smallest free space of the mirrors in service at their last measurement, including the reserve.
    pub(crate) fn least_available(&self) -> u64 {
        self.in_service().iter().map(|mirror| mirror.available()).min().unwrap_or(0)
    }

    /// Measures the free space of the mirrors in service, and returns the smallest. The call blocks.
    pub(crate) fn measure_least_space(&self) -> u64 {
        let mirrors = self.in_service();
        mirrors.iter().for_each(|mirror| mirror.measure_space());
        mirrors.iter().map(|mirror| mirror.space()).min().unwrap_or(0)
    }

    /// Returns all mirrors, including retired ones.
    pub(crate) fn all(&self) -> Vec<Arc<Mirror>> {
        self.members.read().clone()
    }

    /// Retires the mirror in `directory`, if any, because it is being replaced or its disk is gone.
    pub(crate) fn retire_at(&self, directory: &Path) {
        for mirror in self.all().iter().filter(|mirror| mirror.directory() == directory) {
            mirror.retire(&Error::MirrorReplaced);
        }
    }

    /// Adds a mirror. It replaces the one with the same directory, or otherwise one that has failed. An idle mirror
    /// stays until its files are deleted.
    pub(crate) fn replace(&self, mirror: Arc<Mirror>) {
        let mut members = self.members.write();
        let same = members.iter().position(|member| member.directory() == mirror.directory());
        match same.or_else(|| members.iter().position(|member| !member.in_service() && !member.is_idle())) {
            Some(position) => members[position] = mirror,
            None => members.push(mirror),
        }
    }

    /// Removes `mirror` from the set.
    pub(crate) fn remove(&self, mirror: &Arc<Mirror>) {
        self.members.write().retain(|member| !Arc::ptr_eq(member, mirror));
    }

    /// Empties and removes the mirrors in service after the first `count`. The remaining mirrors must be complete.
    pub(crate) fn release_beyond(&self, count: usize) {
        let mut members = self.members.write();
        let mut kept = 0;
        members.retain(|mirror| {
            kept += usize::from(mirror.in_service());
            let stays = !mirror.in_service() || kept <= count;
            if !stays {
                match mirror.release() {
                    Ok(()) => tracing::info!(directory = %mirror.directory().display(), "released a surplus mirror"),
                    Err(error) => tracing::warn!(%error, "cannot empty a surplus mirror"),
                }
            }
            stays
        });
    }
}

fn inspect(env: &Env, candidates: &[PathBuf]) -> Result<Found> {
    let mut found = Found::default();
    for directory in candidates {
        let mirror = Arc::new(Mirror::new(env.files.clone(), directory.clone()));
        match identity::read(env.files.as_ref(), directory) {
            Ok(Some(lineage_id)) => {
                refuse_foreign(&found, lineage_id, directory)?;
                found.lineage_id = Some(lineage_id);
                found.mirrors.push(mirror);
            }
            Ok(None) => found.vacant.push(mirror),
            Err(error @ Error::Corrupt { .. }) => {
                tracing::warn!(%error, "mirror identity is corrupt: rebuilding the mirror if another is available");
                found.damaged = Some(error);
                found.vacant.push(mirror);
            }
            Err(error @ Error::Io { .. }) => {
                tracing::warn!(%error, source = causes(&error), "cannot check for a metadata mirror");
                found.unreadable = Some(error);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}

fn refuse_foreign(found: &Found, lineage_id: u128, directory: &Path) -> Result<()> {
    match (found.lineage_id, found.mirrors.first()) {
        (Some(other), Some(mirror)) if other != lineage_id => {
            Err(Error::ForeignMirror { first: mirror.directory().to_path_buf(), second: directory.to_path_buf() })
        }
        _ => Ok(()),
    }
}

/// Fails if all mirrors are marked as retired. They lack later writes, so starting from them would restore an old
/// state.
pub(crate) fn refuse_stale(env: &Env, candidates: &[PathBuf]) -> Result<()> {
    let mut stale = None;
    for mirror in inspect(env, candidates)?.mirrors {
        if !mirror.is_marked_retired()? {
            return Ok(());
        }
        stale = Some(mirror.directory().to_path_buf());
    }
    stale.map_or(Ok(()), |directory| Err(Error::StaleMirrors { directory }))
}
