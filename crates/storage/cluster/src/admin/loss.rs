//! Refuses to give up absent disks while objects cannot be read, because those disks may have the missing shards.

use std::path::Path;

use meta::Consensus;
use placement::{DiskId, NodeId};

use super::disks::DiskCommand;
use crate::cluster::Cluster;
use crate::disks::{Entry, Roster, roster_name};
use crate::documents;
use crate::error::{Error, Result};
use crate::health::status::Evidence;
use crate::membership::fleet::Fleet;

/// The disks that a command gives up.
#[derive(Clone, Copy, Debug)]
pub enum Discarded<'a> {
    /// The disk whose hexadecimal ID starts with these digits is removed.
    Disk(&'a str),
    /// The disk in or below this directory of this node is replaced.
    Directory(u64, &'a Path),
    /// This node is removed.
    Node(u64),
}

impl Discarded<'_> {
    fn includes(self, node: NodeId, disk: DiskId, entry: &Entry) -> bool {
        match self {
            Self::Disk(digits) => disk.to_string().starts_with(digits),
            // On a drive of a MinIO volume, the disk is a subdirectory of the path that the operator names.
            Self::Directory(owner, path) => owner == node.0 && entry.path.starts_with(path),
            Self::Node(owner) => owner == node.0,
        }
    }
}

impl Cluster {
    /// Checks that no unreadable object may need the disks that a command gives up.
    ///
    /// # Errors
    ///
    /// [`Error::StillNeeded`]; [`Error::Meta`].
    pub async fn refuse_loss(&self, discarded: Discarded<'_>) -> Result<()> {
        let disks = Vec::from_iter(self.needed_among(discarded).await?.into_iter().map(|(_, name)| name));
        if disks.is_empty() { Ok(()) } else { Err(Error::StillNeeded { disks }) }
    }

    /// Removes the disks of the leaving `node` for which the controller would wait, because unreadable objects may need
    /// them. Durable on return.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`].
    pub async fn accept_loss_of_node(&self, node: u64) -> Result<()> {
        let needed = self.needed_among(Discarded::Node(node)).await?;
        let level = self.consensus.newest().view.level();
        documents::change(&self.consensus(), &roster_name(NodeId(node)), |roster: &mut Roster| {
            for (_, entry) in roster.disks.iter_mut().filter(|(id, _)| needed.iter().any(|(it, _)| it == *id)) {
                DiskCommand::Remove.change(entry, level);
            }
            Ok(())
        })
        .await
    }

    /// Returns the absent disks among the `discarded` ones, with descriptions, if some objects lack shards.
    async fn needed_among(&self, discarded: Discarded<'_>) -> Result<Vec<(DiskId, String)>> {
        // A stalled node cannot read the current state, and must still be able to add a disk.
        let view = self.consensus.newest().view;
        let fleet = Fleet::read(view.as_ref())?;
        let mut absent = self.absent_disks_in(view, &self.topology()).await?;
        absent.retain(|disk, _| {
            fleet.all_disks().any(|(node, id, entry)| id == *disk && discarded.includes(node, id, entry))
        });
        if absent.is_empty() || !Evidence::gather(self).await.unwrap_or_else(|_| self.evidence()).lacks_shards() {
            return Ok(Vec::new());
        }
        Ok(absent.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drive_stands_for_the_disk_in_its_subdirectory() {
        let entry = Entry { path: "/mnt/drive10/.stonecrop".into(), ..Entry::default() };
        let includes = |path| Discarded::Directory(1, Path::new(path)).includes(NodeId(1), DiskId(1), &entry);
        assert_eq!(["/mnt/drive10/.stonecrop", "/mnt/drive10/", "/mnt/drive1"].map(includes), [true, true, false]);
    }
}
