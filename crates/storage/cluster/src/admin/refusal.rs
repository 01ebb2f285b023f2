//! Safety checks that refuse a command if data would be lost or become unavailable.

use std::collections::BTreeSet;

use placement::{DiskId, DiskState, NodeId};

use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::membership::fleet::Fleet;

/// The disk or node that a command takes out of service.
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
    /// Refuses an operator command if fewer disks would remain than a stripe has shards.
    pub(super) fn refuse_too_few(&self, fleet: &Fleet, taken: Taken) -> Result<()> {
        let left = staying(fleet, taken).len();
        let profile = self.topology().table().profile();
        if left < profile.shards() { Err(Error::TooFewLeft { profile, left }) } else { Ok(()) }
    }

    /// Refuses a drain if the remaining disks lack space for the shards of the drained disks and of all others that are
    /// leaving.
    pub(super) async fn refuse_no_space(&self, fleet: &Fleet, taken: Taken) -> Result<()> {
        let staying = staying(fleet, taken);
        let leaving: BTreeSet<DiskId> = fleet.disks().map(|(_, id, _)| id).filter(|id| !staying.contains(id)).collect();
        let (needed, free) = self.capacities().await.needed_and_free(&leaving, &staying);
        if free < needed { Err(Error::NoRoom { needed, free }) } else { Ok(()) }
    }

    /// Refuses to take disks out of service immediately if reads or writes would then fail.
    pub(super) fn refuse_shortfall(&self, fleet: &Fleet, taken: Taken) -> Result<()> {
        let gone = fleet.disks().filter(|(node, id, _)| taken.includes(*node, *id)).map(|(_, id, _)| id).collect();
        let shortfall = self.evidence().without_disks(gone).shortfall();
        shortfall.map_or(Ok(()), |shortfall| Err(Error::Shortfall { shortfall }))
    }
}

/// Returns the disks that are in service and remain so after the command.
fn staying(fleet: &Fleet, taken: Taken) -> BTreeSet<DiskId> {
    let specs = fleet.specs(&BTreeSet::new()).into_iter();
    specs
        .filter(|disk| disk.state == DiskState::In && !taken.includes(disk.node, disk.id))
        .map(|disk| disk.id)
        .collect()
}
