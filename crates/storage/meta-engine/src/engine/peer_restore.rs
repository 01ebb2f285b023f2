//! Restores the metadata from a peer when part of the local metadata is damaged in every copy.

use std::sync::Arc;

use super::MetaEngine;
use super::open::refuse_gap;
use super::snapshot_fetch::PageSource;
use super::snapshot_source::SnapshotHeader;
use crate::error::{Error, Result};

impl MetaEngine {
    /// Returns whether part of the metadata was found damaged in every copy. The flag survives restarts.
    pub fn is_damaged(&self) -> bool {
        self.core.storage.is_damaged()
    }

    /// Returns the number of times that such damage was found since its record was last cleared.
    pub fn damage_count(&self) -> u64 {
        self.core.storage.damage_count()
    }

    /// Clears the record of damage, after a scrub has found all packs intact. Blocks.
    pub fn forget_damage(&self) -> Result<()> {
        self.core.storage.forget_damage()
    }

    /// Returns the lowest index that a replacement snapshot must include: the later of the last applied entry and the
    /// last purged entry.
    pub fn restore_index_min(&self) -> u64 {
        let purged = self.core.log.state().purged;
        self.applied().max(purged).map_or(0, |id| id.index)
    }

    /// Checks that the log continues where the state ends. If it does not, nothing can be applied until the state is
    /// [restored from a peer](MetaEngine::restore_from_peer).
    ///
    /// # Errors
    ///
    /// [`Error::NoRoot`].
    pub fn check_gap(&self) -> Result<()> {
        refuse_gap(self.applied(), &self.core.log)
    }

    /// Replaces this node's state with a peer's snapshot, trusting no local data except the log. Log entries that
    /// conflict with the snapshot were never committed and are truncated. Durable on return; a crash leaves either the
    /// old or the new state. Call it at startup, before applying any entry.
    ///
    /// # Errors
    ///
    /// [`Error::SnapshotGone`] if the snapshot is older than the local state, and the errors of
    /// [`MetaEngine::fetch_snapshot`] and [`MetaEngine::install_snapshot`].
    pub async fn restore_from_peer(&self, header: &SnapshotHeader, source: &dyn PageSource) -> Result<()> {
        let applied = header.applied();
        if applied.index < self.restore_index_min() {
            return Err(Error::SnapshotGone);
        }
        let bare = Arc::new(self.core.current().base.bare());
        let fetched = self.fetch_snapshot_beside(bare, header, source).await?;
        let log = self.core.log.clone();
        let logged = self.env.blocking(move || log.read(applied.index..applied.index + 1)).await?;
        if logged.first().is_some_and(|entry| entry.id != applied) {
            self.core.log.truncate(applied.index).await?;
        }
        self.install_snapshot(fetched).await?;
        let core = self.core.clone();
        self.env.blocking(move || core.storage.forget_damage()).await
    }
}
