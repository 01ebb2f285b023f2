//! The health of the cluster: failure detection, the health status, capacity and speed tests. [`Health`] is the summary
//! of one node.

pub(crate) mod availability;
mod available;
pub(crate) mod capacity;
pub(crate) mod disk_reports;
pub(crate) mod liveness;
pub(crate) mod metadata;
pub(crate) mod speed;
pub(crate) mod status;
pub(crate) mod stored_bytes;
pub(crate) mod stripes;
pub(crate) mod watcher;

use std::path::PathBuf;

use env::UnixMillis;
use meta_engine::MirrorHealth;
use placement::{DiskId, NodeId, Profile};

use crate::disks::cluster_disk::ClusterDisk;
use crate::disks::state::DiskState;
use crate::metadata_access::MetadataAccess;
use crate::topology::Topology;

/// The condition of one disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskHealth {
    /// The disk.
    pub id: DiskId,
    /// Its node.
    pub node: NodeId,
    /// Its storage directory.
    pub path: PathBuf,
    /// Its state.
    pub state: DiskState,
}

/// The condition of the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Health {
    /// The health of each disk, including absent disks.
    pub disks: Vec<DiskHealth>,
    /// The erasure coding profile of the class STANDARD.
    pub profile: Profile,
    /// The number of slots without a disk, in all pools.
    pub vacant_slots: usize,
    /// The number of slots that are being moved or rebuilt, in all pools.
    pub slots_in_flight: usize,
    /// The mirrors of the metadata.
    pub mirrors: Vec<MirrorHealth>,
    /// The start time of the last scrub of the metadata log that left every copy intact. `None` before the first one.
    pub log_reread_at: Option<UnixMillis>,
    /// The target number of metadata mirrors.
    pub mirrors_wanted: usize,
    /// Whether metadata changes can be committed.
    pub can_commit: bool,
}

impl Health {
    /// Returns the health of `node`. It should have `mirror_count` metadata mirrors, or one per disk if that is fewer.
    pub(crate) fn of(node: NodeId, topology: &Topology, consensus: &MetadataAccess, mirror_count: usize) -> Self {
        let own_disks = topology.disks().values().filter(|cluster_disk| cluster_disk.node == node).count();
        let mirrors_wanted = mirror_count.min(own_disks);
        let disk = |(&id, cluster_disk): (&DiskId, &ClusterDisk)| DiskHealth {
            id,
            node: cluster_disk.node,
            path: cluster_disk.path.clone(),
            state: cluster_disk.state(),
        };
        let disks: Vec<DiskHealth> = topology.disks().iter().map(disk).collect();
        Self {
            disks,
            profile: topology.standard_table().profile(),
            vacant_slots: topology.slots().filter(|slot| slot.write_target().is_none()).count(),
            slots_in_flight: topology.slots().filter(|slot| slot.settled().is_some()).count(),
            mirrors: consensus.mirrors(),
            mirrors_wanted,
            log_reread_at: consensus.local().and_then(|local| local.raft.engine().log_reread_at()),
            can_commit: consensus.can_commit(),
        }
    }

    /// Returns whether the metadata has the target number of complete mirrors.
    pub fn is_mirrored(&self) -> bool {
        self.mirrors_wanted <= self.mirrors.iter().filter(|mirror| mirror.in_service && mirror.complete).count()
    }

    /// Returns whether all disks are in service and not full, all slots are stable, and the metadata is fully mirrored
    /// and writable.
    pub fn is_whole(&self) -> bool {
        self.disks.iter().all(|disk| disk.state.is_in_service() && !disk.state.is_full())
            && self.vacant_slots + self.slots_in_flight == 0
            && self.is_mirrored()
            && self.can_commit
    }
}
