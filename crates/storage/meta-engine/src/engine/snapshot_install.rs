//! Installs a fetched snapshot as the node's state.

use std::collections::BTreeMap;
use std::sync::Arc;

use meta::TreeId;
use meta::level::refuse_unreached;
use prolly::Tree;
use tokio::sync::oneshot;

use super::MetaEngine;
use super::base::{Base, state_hash};
use super::snapshot_fetch::FetchedSnapshot;
use super::worker::{Job, Worker};
use crate::error::{Error, Result};
use crate::mirror::Mirror;

impl MetaEngine {
    /// Replaces this node's state with a fetched snapshot and purges the log up to it, unless the local state is newer.
    /// Durable on return; a crash leaves either the old or the new state. No entry may be applied meanwhile.
    ///
    /// # Errors
    ///
    /// [`Error::WrongState`] if the snapshot does not match its header; nothing is installed. [`Error::Unavailable`] if
    /// no mirror works; the next start finds either the old or the new state.
    pub async fn install_snapshot(&self, fetched: FetchedSnapshot) -> Result<()> {
        let applied = fetched.header().applied();
        let (sender, receiver) = oneshot::channel();
        self.jobs.send(Job::Install(Box::new(fetched), sender)).await.map_err(|_| Error::Unavailable)?;
        match receiver.await.unwrap_or(Err(Error::Unavailable))? {
            Installed::Now => self.core.log.purge(applied).await,
            Installed::TooLate => Ok(()),
        }
    }
}

/// The outcome of installing a snapshot.
pub(super) enum Installed {
    /// The snapshot is now the node's state.
    Now,
    /// The snapshot was not installed, because the node's state was at least as new.
    TooLate,
}

impl Worker {
    /// Replaces the current state with the fetched snapshot, in memory and on the mirrors. A crash leaves either the
    /// old or the new state.
    ///
    /// # Errors
    ///
    /// [`Error::WrongState`] if the snapshot does not match its header, and [`meta::Error::Unreached`] if it needs a
    /// later release. Nothing is installed in either case. [`Error::Unavailable`] if no mirror works.
    pub(super) fn install(&mut self, fetched: FetchedSnapshot) -> Result<Installed> {
        let FetchedSnapshot { header, roots, mut writer, base } = fetched;
        // A damaged local state is replaced not only by a newer snapshot, but also by one of the same log index.
        let oldest = header.applied().index + u64::from(self.core.storage.is_damaged());
        if self.core.current().marks.applied.is_some_and(|applied| oldest <= applied.index) {
            tracing::info!(
                index = header.applied().index,
                "discarding a fetched snapshot: the local state is already as recent"
            );
            return Ok(Installed::TooLate);
        }
        self.complete_one();
        let ground = base.ground();
        let sorted: BTreeMap<[u8; TreeId::ENCODED_SIZE], Vec<u8>> = roots
            .iter()
            .filter(|(_, root)| !root.is_empty())
            .map(|(id, root)| {
                let mut encoded = Vec::new();
                root.encode(&mut encoded);
                (id.encode(), encoded)
            })
            .collect();
        let (forest, _) = Tree::build(ground.schema.clone(), ground.packs.clone(), &sorted, &mut writer)?;
        let sealed = writer.seal()?;
        let mut packs = base.packs().clone();
        packs.append(&mut self.core.storage.take_sealed(&sealed));
        let installed = Arc::new(Base::new(ground.clone(), forest, packs));
        if state_hash(installed.forest())? != header.state_hash() {
            return Err(Error::WrongState { index: header.applied().index });
        }
        let level = installed.level()?;
        refuse_unreached(level, self.core.config.highest_level)?;
        self.complete_mirrors(&installed);
        let marks = header.marks(level);
        self.write_record(&installed, &marks)?;
        let replaced = self.core.replace_all(installed.clone(), marks.clone());
        // Overwrite the second root record slot too, because the log is about to be purged past the state that it
        // references.
        self.write_record(&installed, &marks)?;
        self.retire_base(replaced);
        tracing::info!(
            index = header.applied().index,
            trees = roots.len(),
            "installed a metadata snapshot from another node"
        );
        Ok(Installed::Now)
    }

    /// Copies packs to mirrors until one has all of them, because root records are written only to complete mirrors. No
    /// mirror is complete after a start that found no readable root.
    fn complete_one(&mut self) {
        while !self.fills.is_empty() && !self.core.mirrors.in_service().iter().any(|mirror| mirror.has_packs()) {
            self.fill_some();
        }
    }

    /// Copies missing packs of the `installed` snapshot to each mirror, or adds them to the mirror's pending copy task.
    /// A mirror lacks packs if it joined during the fetch, or was being filled with other packs.
    fn complete_mirrors(&mut self, installed: &Base) {
        for mirror in self.core.mirrors.in_service() {
            let mut missing = installed.packs().clone();
            missing.retain(|id, pack| !self.core.storage.is_present_in(&mirror, *id, pack));
            let filled = self.fills.iter_mut().find(|fill| Arc::ptr_eq(&fill.mirror, &mirror));
            match filled {
                Some(fill) => fill.missing.append(&mut missing),
                None => self.copy_all(&mirror, &missing),
            }
        }
    }

    fn copy_all(&self, mirror: &Arc<Mirror>, missing: &crate::roots::PackList) {
        for (id, pack) in missing {
            if let Err(error) = self.core.storage.copy_to(*id, pack, mirror) {
                mirror.retire(&error);
                return;
            }
        }
    }
}
