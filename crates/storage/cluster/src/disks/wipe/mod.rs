//! Erases removed disks, by the rule in decision 0039. [`departure`](crate::membership::departure) erases those of a
//! removed node.

mod files;
mod outcomes;
pub(super) mod second_use;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use disk::DiskIdentity;
use meta::{Consensus, View, query};
use placement::{DiskId, Slot};

use super::monitor::Monitor;
use super::state::DesiredState;
use super::substitutes::substitutes_on;
use super::{Site, meta_directory};
use crate::doubt::Doubts;
use crate::error::Result;
use crate::membership::fleet::Fleet;
use crate::metadata_access::MetadataAccess;
use crate::pools::Pools;

pub(crate) use files::{LockedDisk, delete_leftovers};
use outcomes::NEVER;
pub(crate) use outcomes::Outcomes;

/// The interval between two attempts to erase a disk that is present.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Why a removed disk has not been erased completely. The messages are phrases for the operator.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error("it is not connected")]
    Absent,
    #[error("it belongs to another node now")]
    Moved,
    #[error("it was used after its removal, and may have data that this store lacks")]
    UsedApart,
    #[error("it may have been used after its removal, so its shards are kept until it is added and deleted again")]
    AddedAgain,
    #[error("the metadata is in doubt (see `stonecrop admin metadata list`)")]
    Doubt,
    #[error("no other disk of its node has the keys and the metadata")]
    NoHeir,
    #[error("its shards are kept until all missing data is rebuilt, and only its keys and metadata are gone")]
    ShardsNeeded,
    #[error("Stonecrop's files are erased, but its drive has other files, such as those of MinIO")]
    SharedDrive,
    #[error("it is slow or does not respond")]
    Timeout,
    #[error("{}", .0.with_causes())]
    Failed(#[from] crate::Error),
}

impl Monitor {
    /// Erases the removed disks that are among `sites` or in their former directories, and records the outcome for each
    /// removed disk.
    pub(super) async fn erase_removed(&mut self, sites: &[Site]) {
        let removed = self.disks.roster().disks.iter().filter(|(_, entry)| entry.state.is_removed());
        for (id, entry) in Vec::from_iter(removed.map(|(id, entry)| (*id, entry.clone()))) {
            if self.publisher.current().disks().contains_key(&id) || self.consensus.is_witness(id) {
                // An earlier erasure says nothing about a disk that another node has added.
                self.erasures.forget(id);
                self.released.remove(&id);
                continue;
            }
            if !self.erasures.is_due(id, self.env.clock.monotonic()) {
                continue;
            }
            let is_elsewhere = entry.is_added && sites.iter().all(|site| site.path != entry.path);
            let former = if is_elsewhere { Some(self.site(entry.path, &BTreeMap::new()).await) } else { None };
            let Some(Site { path, .. }) = sites.iter().chain(&former).find(|site| site.disk() == Some(id)) else {
                self.erasures.record(id, Err(Obstacle::Absent.to_string()), Duration::ZERO);
                continue;
            };
            let outcome = self.erase(id, path).await;
            let retry_at = match outcome {
                Ok(()) | Err(Obstacle::SharedDrive) => NEVER,
                Err(_) => self.env.clock.monotonic() + RETRY_INTERVAL,
            };
            let outcome = outcome.map_err(|obstacle| obstacle.to_string());
            if self.erasures.record(id, outcome.clone(), retry_at) {
                match outcome {
                    Ok(()) => tracing::info!(disk = %id, path = %path.display(), "removed disk is erased"),
                    Err(reason) => tracing::warn!(disk = %id, reason, "removed disk is not completely erased"),
                }
            }
        }
    }

    async fn erase(&mut self, id: DiskId, path: &Path) -> std::result::Result<(), Obstacle> {
        // This check only spares the disk of another node the lock.
        self.check_removed(id, self.consensus.newest().view.as_ref())?;
        let heir = self.heir().ok_or(Obstacle::NoHeir)?;
        if let Some(local) = self.consensus.local() {
            local.raft.engine().close_mirror(&meta_directory(path)).await.map_err(crate::Error::from)?;
        }
        let (env, at) = (self.env.clone(), path.to_path_buf());
        let identity = DiskIdentity { cluster_id: self.cluster_id, disk_id: id.0 };
        let locked = self.probes.run(path, move || LockedDisk::lock(env, at, identity)).await;
        let disk = Arc::new(locked.ok_or(Obstacle::Timeout)??);
        let view = self.consensus.read().await.map_err(crate::Error::from)?.view;
        self.check_removed(id, view.as_ref())?;
        let (env, at, node) = (self.env.clone(), path.to_path_buf(), self.disks.node());
        let has_run_apart = self.consensus.witnesses().map(|witnesses| witnesses.has_run_apart(id, path));
        let is_used_apart =
            move || has_run_apart.is_some_and(|check| check()) || second_use::has_moved(&env, &at, node);
        if self.probes.run(path, is_used_apart).await.ok_or(Obstacle::Timeout)? {
            return Err(Obstacle::UsedApart);
        }
        // The disk of a storage node has no epochs, and release 0.8 adds it again without a mark.
        let is_mark_reliable = self.consensus.local().is_some()
            || self.released.contains(&id)
            || self.disks.roster().disks.get(&id).is_some_and(|entry| entry.marks_reuse);
        let (env, at, own) = (self.env.clone(), path.to_path_buf(), disk.clone());
        let erase_secrets = move || -> Result<bool> {
            own.erase_secrets(Some(&heir))?;
            Ok((!is_mark_reliable || second_use::is_marked(&env, &at)) && own.has_shards()?)
        };
        let keeps_shards = self.probes.run(path, erase_secrets).await.ok_or(Obstacle::Timeout)??;
        if keeps_shards {
            return Err(Obstacle::AddedAgain);
        }
        if self.may_need_shards(id, view).await? {
            return Err(Obstacle::ShardsNeeded);
        }
        let subdirectory = self.config.subdirectory;
        let finish =
            move || disk.erase_shards().and_then(|()| subdirectory.map_or(Ok(false), |it| disk.shares_drive(it)));
        let shares_drive = self.probes.run(path, finish).await.ok_or(Obstacle::Timeout)??;
        self.disks.note_erased(id).await?;
        if shares_drive { Err(Obstacle::SharedDrive) } else { Ok(()) }
    }

    fn check_removed(&self, id: DiskId, view: &dyn View) -> std::result::Result<(), Obstacle> {
        let fleet = Fleet::read(view)?;
        let entries = Vec::from_iter(fleet.all_disks().filter(|(_, other, _)| *other == id));
        if entries.is_empty() || entries.iter().any(|(_, _, entry)| !entry.state.is_removed()) {
            return Err(Obstacle::Moved);
        }
        if Doubts::read(view)?.holds_collection() { Err(Obstacle::Doubt) } else { Ok(()) }
    }

    /// Returns the directory of an open disk that stays, and has a complete mirror if this node has metadata.
    fn heir(&self) -> Option<PathBuf> {
        let (topology, mirrors) = (self.publisher.current(), self.consensus.mirrors());
        let has_metadata = |path: &Path| {
            self.consensus.local().is_none()
                || mirrors.iter().any(|it| it.in_service && it.complete && it.directory == meta_directory(path))
        };
        let open = topology.disks().iter().filter(|(_, disk)| disk.local().is_some());
        let mut staying = open.filter(|(id, _)| self.disks.desired_state(**id) != DesiredState::Removed);
        staying.find(|(_, disk)| has_metadata(&disk.path)).map(|(_, disk)| disk.path.clone())
    }

    async fn may_need_shards(&self, id: DiskId, view: Arc<dyn View>) -> Result<bool> {
        let disks = BTreeSet::from([id]);
        match self.consensus.as_ref() {
            MetadataAccess::Local(_) => self.env.blocking(move || may_need_shards(view.as_ref(), &disks)).await,
            // A handoff shard can become a missing one between two queries, so their order matters.
            MetadataAccess::Remote(remote) => Ok(slots_may_need(view.as_ref(), &disks)?
                || remote.has_handoffs_on(id).await?
                || remote.has_repairs().await?),
        }
    }
}

/// Returns whether an object may need the shards on `disks`, according to the complete metadata in `view`. Blocks.
pub(crate) fn may_need_shards(view: &dyn View, disks: &BTreeSet<DiskId>) -> Result<bool> {
    // Once a handoff shard is reported as missing, no manifest names its disk.
    let has_repairs = !query::repair_queue(view, None, 1)?.is_empty();
    let is_in_doubt = Doubts::read(view)?.holds_collection();
    Ok(has_repairs || is_in_doubt || slots_may_need(view, disks)? || 0 < substitutes_on(view, disks)?)
}

/// Returns whether a slot is on `disks`, or lacks shards that they may have held.
fn slots_may_need(view: &dyn View, disks: &BTreeSet<DiskId>) -> Result<bool> {
    let may_need = |slot: Slot| {
        matches!(slot, Slot::Vacant | Slot::Rebuilding(_)) || slot.read_sources().any(|disk| disks.contains(&disk))
    };
    Ok(Pools::read(view)?.is_none_or(|pools| pools.tables().flat_map(|table| table.slots()).any(may_need)))
}
