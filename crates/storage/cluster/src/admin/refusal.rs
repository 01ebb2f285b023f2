//! What is refused because data would be lost, or could not be served.

use std::collections::BTreeSet;

use placement::{DiskId, DiskState, NodeId};

use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::membership::fleet::Fleet;

/// What a command takes away.
#[derive(Clone, Copy)]
pub(super) enum Taken {
    Disk(DiskId),
    Node(NodeId),
}

impl Taken {
    fn includes(self, node: NodeId, disk: DiskId) -> bool {
        match self {
            Self::Disk(taken) => taken == disk,
            Self::Node(taken) => taken == node,
        }
    }
}

impl Cluster {
    /// Refuses to take away disks without which stripes would not find enough.
    pub(super) fn refuse_too_few(&self, fleet: &Fleet, taken: Taken) -> Result<()> {
        let left = staying(fleet, taken).len();
        let profile = self.topology().table().profile();
        if left < profile.shards() { Err(Error::TooFewLeft { profile, left }) } else { Ok(()) }
    }

    /// Refuses to empty disks whose shards, together with those of others that are being emptied, fit nowhere else.
    pub(super) async fn refuse_no_space(&self, fleet: &Fleet, taken: Taken) -> Result<()> {
        let staying = staying(fleet, taken);
        let leaving: BTreeSet<DiskId> = fleet.disks().map(|(_, id, _)| id).filter(|id| !staying.contains(id)).collect();
        let (needed, free) = self.capacities().await.needed_and_free(&leaving, &staying);
        if free < needed { Err(Error::NoRoom { needed, free }) } else { Ok(()) }
    }

    /// Refuses to do at once without disks when objects could then not be read or written.
    pub(super) fn refuse_shortfall(&self, fleet: &Fleet, taken: Taken) -> Result<()> {
        let gone = fleet.disks().filter(|(node, id, _)| taken.includes(*node, *id)).map(|(_, id, _)| id).collect();
        let shortfall = self.evidence().without_disks(gone).shortfall();
        shortfall.map_or(Ok(()), |shortfall| Err(Error::Shortfall { shortfall }))
    }
}

/// The disks that work and stay.
fn staying(fleet: &Fleet, taken: Taken) -> BTreeSet<DiskId> {
    let specs = fleet.specs(&BTreeSet::new()).into_iter();
    specs
        .filter(|disk| disk.state == DiskState::In && !taken.includes(disk.node, disk.id))
        .map(|disk| disk.id)
        .collect()
}
