//! The start of a node whose mirrors are too full to catch up with the log.

use meta::Consensus;
use placement::DiskId;

use super::Parts;
use crate::disks::opening::OpenDisks;
use crate::disks::relief::{Relief, is_left_behind};
use crate::disks::state::DesiredState;
use crate::disks::{Found, Roster, Site, Step, admit, confirm_new_disks, reconcile, roster_name};
use crate::documents;
use crate::error::Result;
use crate::metadata_access::LocalCopy;
use crate::pools::Pools;
use crate::witness::Place;

impl Parts {
    /// Puts a mirror on the first of `sites` that has enough space, if full mirrors keep this node from reading the
    /// metadata. A new directory is formatted and added to `open`.
    ///
    /// # Errors
    ///
    /// The metadata's errors, and as [`confirm_new_disks`].
    pub(super) async fn relieve_full_mirrors(
        &self,
        local: &LocalCopy,
        sites: &mut [Site],
        open: &mut OpenDisks,
    ) -> Result<()> {
        let LocalCopy { raft: consensus, witnesses, .. } = local;
        // The first call also repeats a flush that has failed for lack of space.
        let is_full = !consensus.engine().has_space();
        if !is_full || witnesses.is_transient() || !is_left_behind(consensus, self.node()) {
            return Ok(());
        }
        // The roster may lack an operator's latest commands, but only this node adds disks to it.
        let view = consensus.newest().view;
        let roster: Roster = documents::read(view.as_ref(), &roster_name(self.node()))?;
        let steps = reconcile(&roster, sites);
        let relief = Relief { env: &self.env, consensus, witnesses };
        let stays = |disk| roster.disks.get(disk).is_some_and(|it| it.state.desired() == DesiredState::InService);
        for step in &steps {
            let path = match step {
                Step::Keep { disk, path } if stays(disk) && witnesses.is_witness(*disk) => path,
                Step::Admit { path, formatted, .. } if formatted.is_none_or(|it| !roster.disks.contains_key(&it)) => {
                    path
                }
                _ => continue,
            };
            if let Err(error) = relief.check_space(path).await {
                tracing::debug!(%error, "the disk cannot take the metadata");
                continue;
            }
            if let (Step::Admit { formatted: None, .. }, Some(pools)) = (step, Pools::read(view.as_ref())?) {
                confirm_new_disks(&self.env, &self.config, self.consensus.as_ref(), &pools, &steps).await?;
            }
            let Some(site) = sites.iter_mut().find(|site| site.path == *path) else { continue };
            match self.mirror_on(&relief, site, open).await {
                Ok(()) => return Ok(()),
                Err(error) => tracing::warn!(error = error.with_causes(), "cannot move the metadata to a disk"),
            }
        }
        tracing::error!("the metadata disks are full: start the node with a further, larger storage directory");
        Ok(())
    }

    async fn mirror_on(&self, relief: &Relief<'_>, site: &mut Site, open: &mut OpenDisks) -> Result<()> {
        if relief.has_mirror_on(&site.path) {
            return Ok(());
        }
        let others = open.values().map(|disk| disk.path().to_path_buf()).collect();
        let disk = match site.disk().and_then(|disk| open.get(&disk)) {
            Some(disk) => disk.clone(),
            None => admit(&self.env, &site.path, site.disk(), &self.disk_config).await?,
        };
        site.found = Found::Disk(disk.identity());
        open.insert(DiskId(disk.identity().disk_id), disk.clone());
        let place = Place { path: site.path.clone().into(), is_mount_point: site.is_mount_point, is_added: false };
        relief.put_mirror_on(&disk, place, others).await
    }
}
