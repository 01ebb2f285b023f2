//! [`Relief`]: gives a new disk a mirror while the node cannot follow the log, because its mirrors are full.
//!
//! A disk normally joins through a change of the roster, which such a node cannot commit. Here the disk becomes a
//! witness and a mirror first, and enters the roster once the node has caught up (decision 0045). Nothing is deleted.

use std::path::{Path, PathBuf};

use disk::Disk;
use env::Env;
use placement::{DiskId, NodeId};

use super::meta_directory;
use super::mirror_choice::collection_space;
use super::monitor::with_timeout;
use crate::error::{Error, Result};
use crate::membership::bootstrap::copy_node_file;
use crate::metadata_access::MetadataAccess;
use crate::raft::RaftConsensus;
use crate::witness::{Place, Witnesses};

/// Returns whether a mirror of `node`, which is this node, is full while other voters continue the log.
pub(crate) fn is_left_behind(consensus: &RaftConsensus, node: NodeId) -> bool {
    consensus.admission().own_report().is_full()
        && consensus.metrics().borrow().membership_config.voter_ids().any(|voter| voter != node.0)
        && consensus.can_commit()
}

/// Returns whether `node`, which is this node, is stalled because its metadata has outgrown its disks.
pub(crate) fn is_outgrown(consensus: &MetadataAccess, node: NodeId) -> bool {
    consensus.local().is_some_and(|it| it.raft.admission().own_report().is_stalled && is_left_behind(&it.raft, node))
}

/// The steps that put a mirror on a disk without consensus.
pub(crate) struct Relief<'a> {
    pub(crate) env: &'a Env,
    pub(crate) consensus: &'a RaftConsensus,
    pub(crate) witnesses: &'a Witnesses,
}

impl Relief<'_> {
    /// Checks that the file system of the directory `path`, which need not exist, can hold a mirror and its growth.
    ///
    /// # Errors
    ///
    /// [`Error::TooSmallForMetadata`], [`Error::Io`], [`Error::Disk`].
    pub(crate) async fn check_space(&self, path: &Path) -> Result<()> {
        let (files, measured) = (self.env.files.clone(), path.to_path_buf());
        let measure = move || {
            let existing = measured.ancestors().find(|above| files.exists(above).unwrap_or(true));
            files.space(existing.unwrap_or(&measured))
        };
        let space = with_timeout(self.env, self.env.blocking(measure)).await.ok_or_else(|| silent(path))?;
        let space = space.map_err(|source| Error::Io { operation: "statfs", path: path.into(), source })?;
        let engine = self.consensus.engine();
        let stored_bytes = engine.space().stored_bytes;
        let needed =
            stored_bytes + engine.log_copy_bytes() + engine.space_floor(space.total) + collection_space(stored_bytes);
        if space.available < needed {
            return Err(Error::TooSmallForMetadata { path: path.into(), needed, free: space.available });
        }
        Ok(())
    }

    /// Makes the open `disk` a witness at `place`, and waits until its mirror is complete. The engine then retires the
    /// mirrors that cannot take the log or a flush. `others` are the directories of the node's other disks.
    ///
    /// # Errors
    ///
    /// [`Error::Disk`] if the disk has metadata of another history, or fails; the engine's errors.
    pub(crate) async fn put_mirror_on(&self, disk: &Disk, place: Place, others: Vec<PathBuf>) -> Result<()> {
        let (id, path) = (DiskId(disk.identity().disk_id), disk.path().to_path_buf());
        let failed = |reason: &str| disk::Error::Failed { path: path.clone(), reason: reason.to_owned() };
        if !self.witnesses.is_witness(id) {
            let received = self.env.blocking(self.witnesses.receive(id, &path));
            let arrival = with_timeout(self.env, received).await.ok_or_else(|| silent(&path))??;
            if !arrival.asides.is_empty() || arrival.alien.is_some() {
                // Such a disk raises a doubt when it joins, and the node cannot commit one.
                return Err(failed("the disk has other metadata, so a stalled node needs an empty directory").into());
            }
            // A start may rely on the node file of any witness.
            copy_node_file(self.env, others, path.clone()).await;
            self.witnesses.enlist(id, place).await;
        }
        if !self.witnesses.is_witness(id) {
            self.witnesses.delist(id).await;
            return Err(failed("the disk cannot record an epoch").into());
        }
        if !self.has_mirror_on(&path) {
            self.consensus.engine().rescue_mirror(&meta_directory(&path)).await?;
            tracing::info!(path = %path.display(), "metadata mirror added, because the other mirrors are full");
        }
        // The new epoch lists the mirror.
        self.witnesses.renew().await;
        Ok(())
    }

    /// Returns whether the disk at `path` has a mirror in service.
    pub(crate) fn has_mirror_on(&self, path: &Path) -> bool {
        let directory = meta_directory(path);
        self.consensus.engine().mirrors().iter().any(|mirror| mirror.in_service && mirror.directory == directory)
    }
}

fn silent(path: &Path) -> disk::Error {
    disk::Error::Failed { path: path.into(), reason: "the disk is not responding".to_owned() }
}
