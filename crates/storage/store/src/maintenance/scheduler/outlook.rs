//! [`Outlook`]: the facts of the topology that determine which stripes are at risk and which can be repaired.

use std::collections::BTreeSet;
use std::sync::Arc;

use cluster::{Cluster, ClusterDisk};
use placement::{DiskId, Epoch, GroupId, PoolId};

use crate::maintenance::rebuild::open_slots;
use crate::maintenance::work_progress::OpenSlot;

/// The state of one disk.
#[derive(PartialEq, Eq)]
struct DiskOutlook {
    id: DiskId,
    is_responsive: bool,
    is_writable: bool,
    /// The address of a local disk's handle, which changes when the disk is reopened.
    handle: Option<usize>,
}

/// A summary of one topology.
pub(super) struct Outlook {
    disks: Vec<DiskOutlook>,
    pools: BTreeSet<PoolId>,
    is_leader: bool,
    /// The slots of all nodes that are not stable.
    unsettled: BTreeSet<OpenSlot>,
    /// The epochs of the groups with local open slots. A new fence voids the scans of earlier epochs.
    epochs: BTreeSet<(GroupId, Epoch)>,
}

impl Outlook {
    pub(super) fn of(cluster: &Cluster) -> Self {
        let topology = cluster.topology();
        let disk = |(id, disk): (&DiskId, &ClusterDisk)| DiskOutlook {
            id: *id,
            is_responsive: disk.is_responsive(),
            is_writable: topology.is_writable(*id),
            handle: disk.local().map(|disk| Arc::as_ptr(disk).addr()),
        };
        let (mut pools, mut unsettled) = (BTreeSet::new(), BTreeSet::new());
        for (group, row) in topology.tables().flat_map(|table| table.groups()) {
            pools.insert(group.pool());
            let slots = row.slots.iter().zip(0..=u8::MAX).filter(|(slot, _)| !slot.is_stable());
            unsettled.extend(slots.map(|(slot, index)| (group, index, *slot)));
        }
        let open = open_slots(&topology).into_values().flat_map(|slots| slots.into_values());
        Self {
            disks: topology.disks().iter().map(disk).collect(),
            pools,
            is_leader: cluster.is_leader(),
            unsettled,
            epochs: open.map(|seen| (seen.group, seen.epoch)).collect(),
        }
    }

    /// Returns whether there may be new or more urgent work since `before`. A slot that settles causes none.
    pub(super) fn needs_search_after(&self, before: &Self) -> bool {
        (&self.disks, &self.pools, self.is_leader) != (&before.disks, &before.pools, before.is_leader)
            || !self.unsettled.is_subset(&before.unsettled)
            || !self.epochs.is_subset(&before.epochs)
    }
}
