//! Restoring the state from a peer when something of this node's own is damaged in every copy.

use std::sync::Arc;

use super::MetaEngine;
use super::open::refuse_gap;
use super::snapshot_fetch::PageSource;
use super::snapshot_source::SnapshotHeader;
use crate::error::{Error, Result};

impl MetaEngine {
    /// Whether something of the state has been found damaged in every copy, before or after the last start.
    pub fn is_damaged(&self) -> bool {
        self.core.storage.is_damaged()
    }

    /// Index of the entry that a snapshot must include to stand in for this state: what the log begins behind, too.
    pub fn restore_index_min(&self) -> u64 {
        let purged = self.core.log.state().purged;
        self.applied().max(purged).map_or(0, |id| id.index)
    }

    /// Whether the log goes on where the state ends. Otherwise nothing can be applied before the state is
    /// [restored from a peer](MetaEngine::restore_from_peer).
    ///
    /// # Errors
    ///
    /// [`Error::NoRoot`].
    pub fn check_gap(&self) -> Result<()> {
        refuse_gap(self.applied(), &self.core.log)
    }

    /// Puts another node's state in place of this one's, of which nothing is trusted but the log: where that goes
    /// another way than the state it was never decided, and is cut off. Durable on return; a crash leaves the one state
    /// or the other. For a start, before anything is applied.
    ///
    /// # Errors
    ///
    /// [`Error::SnapshotGone`] when the snapshot is older than this one, and those of [`MetaEngine::fetch_snapshot`]
    /// and [`MetaEngine::install_snapshot`].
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

    /// The newest snapshot, made first where it would be older than entry `index`.
    ///
    /// # Errors
    ///
    /// As [`MetaEngine::snapshot`] and [`MetaEngine::flush`].
    pub async fn snapshot_since(&self, index: u64) -> Result<Option<SnapshotHeader>> {
        let is_newer =
            |header: &Option<SnapshotHeader>| header.as_ref().is_some_and(|header| index <= header.applied().index);
        let header = self.snapshot().await?;
        if is_newer(&header) {
            return Ok(header);
        }
        self.flush().await?;
        Ok(self.snapshot().await?.filter(|header| index <= header.applied().index))
    }
}
