//! The monitor's part in the epochs: it reports the working disks, and looks after mirrors that are set aside.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use meta::Consensus;
use placement::DiskId;

use super::meta_directory;
use super::monitor::Monitor;
use crate::doubt::{self, Doubt, DoubtId, Doubts};
use crate::error::Result;
use crate::witness::{Place, Witnesses, delete_aside};

impl Monitor {
    /// Tells the keeper which disks are open, and waits until it has made an epoch for them.
    pub(crate) async fn tell_witnesses(&mut self) {
        let Some(witnesses) = self.consensus.witnesses() else { return };
        let disks = self.places();
        let leaving = disks.keys().copied().filter(|id| self.disks.reason_to_leave(*id).is_some()).collect();
        witnesses.update(disks, leaving).await;
    }

    /// Returns the directories of the open disks.
    pub(crate) fn places(&self) -> BTreeMap<DiskId, Place> {
        let (topology, roster) = (self.publisher.current(), self.disks.roster());
        let mut disks = BTreeMap::new();
        for (id, cluster_disk) in topology.disks().iter().filter(|(_, cluster_disk)| cluster_disk.local().is_some()) {
            let entry = roster.disks.get(id).cloned().unwrap_or_default();
            let path = cluster_disk.path.clone().into();
            disks.insert(*id, Place { path, is_mount_point: entry.is_mount_point, is_added: entry.is_added });
        }
        disks
    }

    /// Prepares the open disk `id` for service. Any doubt that it raises is committed on return, and so before garbage
    /// collection can see the disk.
    ///
    /// # Errors
    ///
    /// The disk's or the metadata's errors. The disk must then stay out of service.
    pub(crate) async fn receive(&mut self, id: DiskId, path: &Path) -> Result<()> {
        let Some(witnesses) = self.consensus.witnesses() else { return Ok(()) };
        let silent = || disk::Error::Failed { path: path.into(), reason: "the disk is not responding".to_owned() };
        let arrival = self.probes.run(path, witnesses.receive(id, path)).await.ok_or_else(silent)??;
        // With other voters, the cluster's log decides, and a node's own mirrors prove nothing against it.
        let has_doubts = !arrival.asides.is_empty() || arrival.alien.is_some();
        let is_sole = has_doubts && !self.consensus.raft().has_other_voters(self.disks.node()).await?;
        for copy in &arrival.asides {
            let mut reason = format!("{:?} may hold changes that the metadata in use lacks", copy.directory);
            if is_sole {
                reason += &format!(" (a start with `--accept-metadata {}` switches to it)", copy.accept_id(id));
            }
            self.raise(copy.id, &reason, is_sole).await?;
        }
        if let Some(doubt) = arrival.alien {
            self.raise(doubt, &format!("{path:?} was used apart from the other disks"), is_sole).await?;
        }
        self.leftovers.extend(arrival.has_mirror.then(|| meta_directory(path)));
        self.asides.insert(id, arrival.asides);
        Ok(())
    }

    /// Commits the doubt about metadata that an operator has accepted.
    ///
    /// # Errors
    ///
    /// The metadata's errors.
    pub(crate) async fn note_acceptance(&mut self) -> Result<()> {
        match self.consensus.witnesses().filter(|it| !it.is_transient()).and_then(Witnesses::doubt) {
            Some(doubt) => self.raise(doubt, "the metadata was accepted without proof that it is current", true).await,
            None => Ok(()),
        }
    }

    async fn raise(&mut self, id: DoubtId, reason: &str, holds_collection: bool) -> Result<()> {
        let consensus: Arc<dyn Consensus> = self.consensus.clone();
        let reason = format!("on node {}, {reason}", self.disks.node().0);
        doubt::raise(&consensus, id, Doubt { reason, holds_collection }).await
    }

    /// Deletes the copies that are set aside on open disks, and whose doubts an operator has confirmed.
    pub(super) async fn delete_confirmed_copies(&mut self) -> Result<()> {
        let topology = self.publisher.current();
        let is_open = |id: &DiskId| topology.disks().get(id).is_some_and(|disk| disk.local().is_some());
        self.asides.retain(|id, copies| is_open(id) && !copies.is_empty());
        if self.asides.is_empty() {
            return Ok(());
        }
        let confirmed = Doubts::read(self.consensus.newest().view.as_ref())?.confirmed;
        for (id, copies) in std::mem::take(&mut self.asides) {
            for copy in copies {
                let (env, target) = (self.env.clone(), copy.clone());
                if confirmed.contains(&copy.id) {
                    match self.probes.run(&copy.directory, move || delete_aside(&env, &target)).await {
                        Some(Ok(())) => {
                            tracing::info!(directory = %copy.directory.display(), "deleted a mirror that was set aside");
                            continue;
                        }
                        failed => tracing::warn!(?failed, "cannot delete a mirror that was set aside"),
                    }
                }
                self.asides.entry(id).or_default().push(copy);
            }
        }
        Ok(())
    }
}
