//! The health of the cluster: failure detection, the health status, capacity and speed tests. [`Health`] is the summary
//! of one node.

pub(crate) mod capacity;
pub(crate) mod liveness;
pub(crate) mod sightings;
pub(crate) mod speed;
pub(crate) mod stored_bytes;
pub(crate) mod verdict;

use std::path::PathBuf;

use env::UnixMillis;
use meta_engine::MirrorHealth;
use placement::{DiskId, NodeId, Profile};

use crate::disks::member::Member;
use crate::disks::state::DiskState;
use crate::raft::RaftConsensus;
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
    /// How it is.
    pub state: DiskState,
}

/// The condition of the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Health {
    /// The disks, absent ones included.
    pub disks: Vec<DiskHealth>,
    /// What data is kept as.
    pub profile: Profile,
    /// Slots that nobody holds, and slots that are being moved or rebuilt.
    pub vacant_slots: usize,
    /// See `vacant_slots`.
    pub slots_in_flight: usize,
    /// Where the metadata is kept.
    pub mirrors: Vec<MirrorHealth>,
    /// When rereading the log of the metadata began that left every copy intact; `None` before the first time.
    pub log_reread_at: Option<UnixMillis>,
    /// On how many mirrors it should be.
    pub mirrors_wanted: usize,
    /// Metadata can be changed.
    pub deciding: bool,
}

impl Health {
    /// How `node` is, which mirrors its metadata on `mirror_count` of its disks if it has so many.
    pub(crate) fn of(node: NodeId, topology: &Topology, consensus: &RaftConsensus, mirror_count: usize) -> Self {
        let own_disks = topology.members().values().filter(|member| member.node == node).count();
        let mirrors_wanted = mirror_count.min(own_disks);
        let table = topology.table();
        let disk = |(&id, member): (&DiskId, &Member)| DiskHealth {
            id,
            node: member.node,
            path: member.path.clone(),
            state: member.state(),
        };
        let disks: Vec<DiskHealth> = topology.members().iter().map(disk).collect();
        let slots = || table.groups().flat_map(|(_, row)| &row.slots);
        Self {
            disks,
            profile: table.profile(),
            vacant_slots: slots().filter(|slot| slot.write_target().is_none()).count(),
            slots_in_flight: slots().filter(|slot| slot.settled().is_some()).count(),
            mirrors: consensus.engine().mirrors(),
            mirrors_wanted,
            log_reread_at: consensus.engine().log_reread_at(),
            deciding: consensus.is_deciding(),
        }
    }

    /// Whether the metadata has all its mirrors, each with everything.
    pub fn is_mirrored(&self) -> bool {
        self.mirrors_wanted <= self.mirrors.iter().filter(|mirror| mirror.in_service && mirror.complete).count()
    }

    /// Whether every disk takes part, every slot has its holder and the metadata has all its mirrors: nothing to do for
    /// anybody.
    pub fn is_whole(&self) -> bool {
        self.disks.iter().all(|disk| disk.state.is_in_service() && !disk.state.is_full())
            && self.vacant_slots + self.slots_in_flight == 0
            && self.is_mirrored()
            && self.deciding
    }
}
