//! The end of a node that is removed while it runs: it stops, and erases its disks.
//!
//! 1. The node's own metadata must show that it is leaving, and a member must report that it was removed. A node that
//!    was down or cut off during the whole removal erases nothing.
//! 2. It erases only the disks that it had open, after it has closed them and its metadata.
//! 3. It keeps what other nodes may lack: mirrors that were set aside, and key files that the cluster has not recorded.
//! 4. It erases its shards only if its own metadata is not in doubt, and shows that no object can need them. A storage
//!    node has no such evidence, and keeps its shards.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use disk::DiskIdentity;
use meta::Consensus;
use placement::DiskId;

use crate::cluster::Cluster;
use crate::disks::wipe::{LockedDisk, may_need_shards};
use crate::documents;
use crate::error::Result;
use crate::membership::nodes::{NODES, Nodes};

/// The interval at which a leaving node asks whether it was removed.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The time for which a removed node still reports its status, so that a command that waits for the removal ends.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// The disks of a removed node.
pub(crate) struct Departure {
    disks: Vec<(PathBuf, DiskIdentity)>,
    keeps_shards: bool,
}

impl Cluster {
    /// Returns whether this node has left the cluster. It receives no entry that records this, so it asks its peers.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub async fn is_removed(&self) -> Result<bool> {
        Ok(self.is_leaving()? && self.links.peers.report_removal().await)
    }

    fn is_leaving(&self) -> Result<bool> {
        let nodes: Nodes = documents::read(self.consensus.newest().view.as_ref(), NODES)?;
        Ok(nodes.get(self.node()).is_some_and(|node| node.leaving))
    }

    /// Waits until this node has left the cluster, and should stop.
    pub(crate) async fn departed(&self) {
        let mut documents = self.consensus.documents();
        while !self.is_removed().await.unwrap_or(false) {
            if self.is_leaving().unwrap_or(false) {
                self.env.clock.sleep(POLL_INTERVAL).await;
            } else if documents.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
        self.env.clock.sleep(GRACE_PERIOD).await;
    }

    /// Returns the disks to erase, if this node has left the cluster.
    pub(crate) async fn departure(&self) -> Option<Departure> {
        if self.links.server().is_none() || !self.is_removed().await.unwrap_or(false) {
            return None;
        }
        let disks = Vec::from_iter(self.topology().local_disks().map(|it| (it.path().to_path_buf(), it.identity())));
        let ids: BTreeSet<DiskId> = disks.iter().map(|(_, identity)| DiskId(identity.disk_id)).collect();
        let view = self.consensus.newest().view;
        let keeps_shards = self.consensus.local().is_none()
            || self.env.blocking(move || may_need_shards(view.as_ref(), &ids)).await.unwrap_or(true);
        Some(Departure { disks, keeps_shards })
    }
}

impl Departure {
    /// Erases the disks, which are closed, and logs the outcome for each. Blocks.
    pub(crate) fn erase(self, env: &env::Env) {
        // Deleting shards can take long, so the secrets of all disks go first.
        let mut locked = Vec::new();
        for (path, identity) in self.disks {
            let disk = LockedDisk::lock(env.clone(), path.clone(), identity);
            locked.push((path, disk.and_then(|disk| disk.erase_secrets(None).map(|()| disk))));
        }
        for (path, disk) in locked {
            let path = path.display();
            match disk.and_then(|disk| if self.keeps_shards { Ok(()) } else { disk.erase_shards() }) {
                Ok(()) if self.keeps_shards => {
                    tracing::warn!(%path, "erased the keys and the metadata of this removed node: its shards remain")
                }
                Ok(()) => tracing::warn!(%path, "erased the keys, the metadata and the shards of this removed node"),
                Err(error) => tracing::error!(%path, error = error.with_causes(), "cannot erase the disk: wipe it"),
            }
        }
    }
}
