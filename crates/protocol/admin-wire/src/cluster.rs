//! The cluster as a whole: its nodes, its disks, and what they hold.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::words::words;
use crate::work::{Progress, Unreadable};

/// The cluster at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Overview {
    /// Identity of the cluster, in hexadecimal.
    pub cluster: String,
    /// What data is kept as: data and parity shards, such as `4+2`.
    pub profile: String,
    /// How it stands, and what may still be lost. Nothing from release 0.1.
    pub verdict: Option<Verdict>,
    /// Bytes of objects that it holds and takes, without parity. Nothing from release 0.1.
    pub capacity: Option<Capacity>,
    /// What may be lost next, as a phrase.
    pub survives: String,
    /// The node that answers.
    pub answered_by: u64,
    /// The node that leads.
    pub leader: Option<u64>,
    /// The nodes.
    pub nodes: Vec<Node>,
    /// The disks.
    pub disks: Vec<Disk>,
    /// Placement groups.
    pub groups: u64,
    /// Slots whose shards are being copied to another disk.
    pub slots_moving: u64,
    /// Slots whose shards are being rebuilt.
    pub slots_rebuilding: u64,
    /// Slots that no disk holds.
    pub slots_vacant: u64,
    /// How much of the time nothing has confirmed yet, for which what is due waits. Nothing while too few nodes say
    /// what time it is, and from release 0.1.
    pub unproven_seconds: Option<u64>,
    /// Objects that lack more shards than their parity. Nothing if none are known.
    pub unreadable: Option<Unreadable>,
    /// What is repaired and rebuilt.
    pub heal: Progress,
    /// What is moved to where it belongs.
    pub rebalance: Progress,
    /// Nodes that did not say how their work stands.
    pub silent_nodes: Vec<u64>,
}

impl Overview {
    /// Whether repair has done all that it can, and only lost objects keep it from completing.
    pub fn is_repair_blocked_by_loss(&self) -> bool {
        let is_lost = self.unreadable.as_ref().is_some_and(|unreadable| unreadable.lost);
        is_lost && self.heal.left.is_some_and(|left| left.shards == 0)
    }
}

/// How the cluster stands at this moment, as the node that answers sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Verdict {
    /// In a word.
    pub state: VerdictState,
    /// In a sentence for people.
    pub sentence: String,
    /// What is missing, as phrases.
    pub missing: Vec<String>,
    /// Replication and notification targets that fail, and backups that are overdue, as phrases.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// What may be lost while all objects can be read. Nothing when some cannot be.
    pub reads: Option<Losses>,
    /// What may be lost while new objects are taken, at least. Nothing when those over 16 KiB are not.
    pub writes: Option<Losses>,
}

words! {
    /// How the cluster stands, from best to worst.
    VerdictState {
        /// Everything is there.
        Healthy = "healthy",
        /// Something is missing or fails, and more may be lost.
        Degraded = "degraded",
        /// Everything is served, and the next disk that fails takes objects along.
        AtRisk = "at-risk",
        /// Objects over 16 KiB cannot be written.
        Unwritable = "unwritable",
        /// Some objects cannot be read.
        Unavailable = "unavailable",
        /// Some objects cannot be read, and no disk has the shards to repair them.
        Lost = "lost",
    }
}

/// How many of each may be lost, whichever they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Losses {
    /// Disks; directories on one file system are one.
    pub disks: u64,
    /// Nodes.
    pub nodes: u64,
    /// Racks.
    pub racks: u64,
}

/// How much the cluster holds, and how much fits on the disks that answer. A file system that several directories
/// are on counts once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Capacity {
    /// The stored bytes: all versions, uploaded parts, and the data that only snapshots keep.
    pub used: u64,
    /// What still fits, in bytes.
    pub available: u64,
}

/// One node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Node {
    /// Its number.
    pub id: u64,
    /// Where other nodes reach it.
    pub address: String,
    /// Its rack; empty without one.
    pub rack: String,
    /// It votes; others follow.
    pub votes: bool,
    /// How it is.
    pub state: NodeState,
    /// How far its clock is ahead of that of most nodes. Nothing while it does not say, or shares its machine with
    /// another, and from release 0.1.
    pub clock_offset_seconds: Option<i64>,
}

words! {
    /// How a node is, as the node that answers sees it.
    NodeState {
        /// It answers.
        Up = "up",
        /// It does not answer.
        Down = "down",
        /// It leaves for good once its disks are empty.
        Leaving = "leaving",
    }
}

/// One disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Disk {
    /// Its identity, in hexadecimal.
    pub id: String,
    /// Its node.
    pub node: u64,
    /// Its directory there. Bytes that are not UTF-8 are replaced.
    pub path: String,
    /// How it is.
    pub state: DiskState,
    /// It takes no new shards for want of space.
    pub full: bool,
    /// Its share of the data relative to other disks: gibibytes when it joined.
    pub weight: u64,
    /// Slots that it holds, or is being given.
    pub slots: u64,
}

words! {
    /// How a disk is.
    DiskState {
        /// It is in service.
        In = "in",
        /// It did not answer just now.
        Suspect = "suspect",
        /// Its node does not find it.
        Absent = "absent",
        /// An operator has taken it offline.
        Offline = "offline",
        /// What it holds is being moved elsewhere.
        Draining = "draining",
        /// It is drained, and can be removed.
        Empty = "empty",
        /// It is declared lost: others take over what it held.
        Out = "out",
        /// It is used no more.
        Removed = "removed",
    }
}

/// The placement table: which disks hold the shards of each group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Table {
    /// Its version.
    pub version: u32,
    /// What data is kept as: data and parity shards, such as `4+2`.
    pub profile: String,
    /// The groups in order of their numbers.
    pub groups: Vec<Group>,
}

/// One group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Group {
    /// Its number.
    pub group: u32,
    /// Version of the table at its last change.
    pub epoch: u32,
    /// Its slots by shard index.
    pub slots: Vec<Slot>,
}

/// One slot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Slot {
    /// How it is.
    pub state: SlotState,
    /// The disk that takes new shards, in hexadecimal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk: Option<String>,
    /// While it moves, the disk that has the older shards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
}

words! {
    /// How a slot is.
    SlotState {
        /// Its disk has all of its shards.
        Stable = "stable",
        /// Its shards are being copied to another disk.
        Moving = "moving",
        /// Its shards are being rebuilt on its disk.
        Rebuilding = "rebuilding",
        /// No disk holds it.
        Vacant = "vacant",
    }
}

/// Whether clients would notice if a node were stopped now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Safety {
    /// The node.
    pub node: u64,
    /// Clients would notice nothing.
    pub safe: bool,
    /// Why it would not be safe.
    pub reasons: Vec<String>,
}

/// How far the upgrade of all nodes to another release is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Upgrade {
    /// The level of the data.
    pub level: u16,
    /// The highest that the release of the node reaches that answers.
    pub highest: u16,
    /// All nodes.
    pub nodes: Vec<NodeReach>,
}

/// What the release of a node reaches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeReach {
    /// The node.
    pub node: u64,
    /// The highest level; nothing when it does not answer.
    pub highest: Option<u16>,
}

/// Where a server keeps the root credentials.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CredentialsFile {
    /// The file, which the account that runs the server may read.
    pub file: String,
}

/// What a scraper shows to read metrics that name buckets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MetricsToken {
    /// The token, which holds until the root secret is changed.
    pub token: String,
}

/// What a node shows to join the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JoinToken {
    /// The token, which admits nodes for a day.
    pub token: String,
}
