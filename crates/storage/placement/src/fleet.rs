//! The fleet: the disks that a placement plan may use.

use serde::{Deserialize, Serialize};

use crate::identity::{DiskId, NodeId};

/// The ID of a rack, room or zone: the failure domain above the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RackId(pub u32);

/// The state that the cluster has assigned to a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum DiskState {
    /// In service.
    In,
    /// Being drained: the disk is still readable, and its slots move to other disks.
    Draining,
    /// Possibly failing: the disk keeps its slots and gets no new ones.
    Suspect,
    /// Lost: the disk's shards are considered gone. A disk that is absent from the fleet is also treated as `Out`.
    Out,
}

/// One disk as the planner sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskSpec {
    /// The ID of the disk.
    pub id: DiskId,
    /// The node that the disk is attached to.
    pub node: NodeId,
    /// The rack of the disk's node.
    pub rack: RackId,
    /// The disk's share of the data relative to the other disks; usually its size in bytes.
    pub weight: u64,
    /// The state that the cluster has assigned to the disk.
    pub state: DiskState,
}
