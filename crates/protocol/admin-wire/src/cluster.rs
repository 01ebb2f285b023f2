//! Cluster-wide status: nodes, disks and capacity.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::bundles::SmallObjects;
use crate::classes::{Class, Rewrite, Suggestion};
use crate::disks::{DiskErrors, DiskEvent, DiskSpace, DiskUsage, StartCommand};
use crate::words::words;
use crate::work::{Progress, Unreadable};

/// The state of the cluster at one point in time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Overview {
    /// The cluster id, in hexadecimal.
    pub cluster: String,
    /// The erasure code of the storage class `STANDARD`, as data and parity shards, such as `4+2`.
    pub profile: String,
    /// Whether that erasure code follows the hardware. Otherwise it is pinned.
    #[serde(default)]
    pub profile_follows: bool,
    /// The health status and the remaining fault tolerance. Not reported by release 0.1.
    pub verdict: Option<Verdict>,
    /// The used and available space for objects, excluding parity. Not reported by release 0.1.
    pub capacity: Option<Capacity>,
    /// The largest further failure that the cluster tolerates, as a human-readable phrase.
    pub survives: String,
    /// The responding node.
    pub answered_by: u64,
    /// The current leader.
    pub leader: Option<u64>,
    /// All nodes.
    pub nodes: Vec<Node>,
    /// All disks.
    pub disks: Vec<Disk>,
    /// The number of placement groups.
    pub groups: u64,
    /// The number of placement slots whose shards are being copied to another disk.
    pub slots_moving: u64,
    /// The number of placement slots whose shards are being rebuilt.
    pub slots_rebuilding: u64,
    /// The number of placement slots that are not assigned to a disk.
    pub slots_vacant: u64,
    /// The lag of confirmed time behind the current time, which delays expiry. Null while too few nodes report their
    /// clocks. Not reported by release 0.1.
    pub unproven_seconds: Option<u64>,
    /// The objects that are unreadable because they lack more shards than their parity. Null if none are known.
    pub unreadable: Option<Unreadable>,
    /// The progress of repair and rebuilding.
    pub heal: Progress,
    /// The reason why repair cannot restore full redundancy now, as a human-readable phrase. Null if there is none.
    pub heal_obstacle: Option<String>,
    /// The progress of rebalancing.
    pub rebalance: Progress,
    /// The nodes that did not report the status of their background work.
    pub silent_nodes: Vec<u64>,
    /// The defined storage classes. Null without a quorum. Not reported by releases up to 0.6.1.
    pub classes: Option<Vec<Class>>,
    /// The progress of the rewriter. Null without a quorum. Not reported by releases up to 0.6.1.
    pub rewrite: Option<Rewrite>,
    /// A better erasure code for `STANDARD` on the present disks. Null if there is none.
    pub suggestion: Option<Suggestion>,
    /// The bodies of small objects. Null if the store has no bundles and nothing to convert. Not reported by releases
    /// up to 0.6.1.
    pub small_objects: Option<SmallObjects>,
    /// The directories that the start command of the responding node should name. Null if the command names enough of
    /// them. Not reported by releases up to 0.7.
    pub start_command: Option<StartCommand>,
}

impl Overview {
    /// Returns whether `STANDARD` has no parity, and gets none from another disk: its code is pinned, or the data
    /// fills over 80% of the space, so that a mirror may not fit.
    pub fn stays_without_parity(&self) -> bool {
        let is_full = self.capacity.as_ref().is_some_and(|space| space.available < space.used / 4);
        self.profile.ends_with("+0") && (!self.profile_follows || is_full)
    }

    /// Returns the reason why the remaining work of repair or rebalancing is null, as a phrase.
    pub fn why_uncounted(&self) -> &'static str {
        crate::work::why_uncounted(self.silent_nodes.len())
    }

    /// Returns whether repair has finished all possible work, and only lost objects keep it from completing.
    pub fn is_repair_blocked_by_loss(&self) -> bool {
        let is_lost = self.unreadable.as_ref().is_some_and(|unreadable| unreadable.lost);
        is_lost && self.heal.left.is_some_and(|left| left.shards == 0)
    }
}

/// The current health status of the cluster, as seen by the responding node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Verdict {
    /// The health state.
    pub state: VerdictState,
    /// A human-readable summary.
    pub sentence: String,
    /// The components of the cluster that are missing, as human-readable phrases.
    pub missing: Vec<String>,
    /// Warnings about failing replication, failing notification targets and overdue backups, as human-readable phrases.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// The further losses of disks, nodes or racks that are tolerated while all objects remain readable. Null if some
    /// objects cannot be read.
    pub reads: Option<Losses>,
    /// The further losses of disks, nodes or racks that are tolerated, at a minimum, while new objects remain writable.
    /// Null if objects over 16 KiB cannot be written.
    pub writes: Option<Losses>,
    /// Whether `reads` and `writes` are only lower bounds, for example because a node has not responded yet. Not
    /// reported by releases up to 0.7.
    #[serde(default)]
    pub tolerance_unknown: bool,
    /// Whether all nodes were started with `--redundant-volumes`. The declaration is not verified, and does not change
    /// `reads` or `writes`. Not reported by releases up to 0.7.
    #[serde(default)]
    pub redundant_volumes: bool,
}

words! {
    /// The health state of the cluster, ordered from best to worst.
    VerdictState {
        /// No component of the cluster is missing or failing.
        Healthy = "healthy",
        /// A component is missing or failing, but further losses are tolerated.
        Degraded = "degraded",
        /// All requests are served, but the next disk failure loses objects.
        AtRisk = "at-risk",
        /// Objects over 16 KiB cannot be written.
        Unwritable = "unwritable",
        /// Some objects cannot be read.
        Unavailable = "unavailable",
        /// Some objects cannot be read, and no disk has the shards to repair them.
        Lost = "lost",
    }
}

/// The number of disks, nodes or racks whose loss is tolerated, in the worst case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Losses {
    /// The number of disks whose loss is tolerated. Directories on the same file system count as one disk.
    pub disks: u64,
    /// The number of nodes whose loss is tolerated.
    pub nodes: u64,
    /// The number of racks whose loss is tolerated.
    pub racks: u64,
}

/// Formats the tolerated losses as alternatives, such as `4 disks or 1 node`, or as `no disk`.
impl fmt::Display for Losses {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = [(self.disks, "disk"), (self.nodes, "node"), (self.racks, "rack")];
        let phrase = |(count, noun): (u64, &str)| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
        let phrases: Vec<String> = counts.into_iter().filter(|(count, _)| 0 < *count).map(phrase).collect();
        formatter.pad(&if phrases.is_empty() { "no disk".to_owned() } else { phrases.join(" or ") })
    }
}

/// The used space of the cluster, and the available space on the disks that respond. A file system that contains
/// several directories is counted once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Capacity {
    /// The stored bytes: all versions, uploaded parts, and the data that only snapshots retain.
    pub used: u64,
    /// The bytes of objects of the class `STANDARD` that can still be stored under its code and placement.
    pub available: u64,
    /// The incomplete multipart uploads, whose parts `used` includes. Older servers do not report them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete_uploads: Option<crate::buckets::IncompleteUploads>,
}

impl Overview {
    /// Returns the unused disks of running voters. Without one, a node starts only while all other voters respond.
    pub fn disks_that_delay_a_start(&self) -> impl Iterator<Item = &Disk> {
        let voters = || self.nodes.iter().filter(|node| node.votes);
        let asks = move |id| 1 < voters().count() && voters().any(|node| node.id == id && node.state == NodeState::Up);
        let is_missing = |disk: &Disk| matches!(disk.state, DiskState::Absent | DiskState::Out | DiskState::Offline);
        self.disks.iter().filter(move |disk| is_missing(disk) && asks(disk.node))
    }
}

/// A statement of the current time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ClockConfirmation {
    /// The time, in milliseconds since 1970.
    pub time: u64,
}

/// A node of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Node {
    /// The node number.
    pub id: u64,
    /// The address at which other nodes connect to this node.
    pub address: String,
    /// The rack of the node. Empty if none is set.
    pub rack: String,
    /// The role of the node. Releases up to 0.7 omit it, and their nodes all have the role `all`.
    pub role: Option<NodeRole>,
    /// Whether the node is a Raft voter. Other nodes follow the metadata log without voting.
    pub votes: bool,
    /// The state of the node.
    pub state: NodeState,
    /// The amount by which the node's clock is ahead of the majority of the nodes. Null if the node does not respond or
    /// shares its machine with another node. Not reported by release 0.1.
    pub clock_offset_seconds: Option<i64>,
    /// The condition of the node's metadata. Null if the node does not respond. Not reported by releases up to 0.6.1.
    pub metadata: Option<NodeMetadata>,
    /// Whether this is a storage node with a recent copy of the metadata. Not reported by releases up to 0.8.
    #[serde(default)]
    pub has_copy: bool,
}

impl Node {
    /// Returns whether the disks of the node hold shards.
    pub fn stores_shards(&self) -> bool {
        self.role != Some(NodeRole::Metadata)
    }

    /// Returns whether the node has the current metadata, and serves clients.
    pub fn stores_metadata(&self) -> bool {
        self.role != Some(NodeRole::Storage)
    }
}

words! {
    /// The role of a node.
    NodeRole {
        /// The node stores the metadata and shards.
        All = "all",
        /// The node stores the metadata, and no shards.
        Metadata = "metadata",
        /// The node stores shards, and no metadata.
        Storage = "storage",
    }
}

/// The condition of the metadata on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeMetadata {
    /// The size of the metadata on each of the node's mirrors, in bytes, without the log.
    pub bytes: u64,
    /// The bytes by which the metadata can still grow on the node's fullest mirror. Null if no mirror works.
    pub free_bytes: Option<u64>,
    /// Whether the node cannot read the current metadata, and therefore serves no requests.
    pub stalled: bool,
    /// Whether a mirror is on a hard disk and too large for the node's memory, so that seeks limit scattered writes.
    #[serde(default)]
    pub seek_bound: bool,
}

words! {
    /// The state of a node, as seen by the responding node.
    NodeState {
        /// The node responds.
        Up = "up",
        /// The node does not respond.
        Down = "down",
        /// The node leaves the cluster permanently once its disks are empty.
        Leaving = "leaving",
    }
}

/// A disk of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Disk {
    /// The disk id, in hexadecimal.
    pub id: String,
    /// The node that has the disk.
    pub node: u64,
    /// The directory of the disk on its node. Bytes that are not valid UTF-8 are replaced.
    pub path: String,
    /// The state of the disk.
    pub state: DiskState,
    /// Whether the disk is too full to accept new shards.
    pub full: bool,
    /// The disk's share of the data relative to other disks: its size in GiB when it joined.
    pub weight: u64,
    /// The number of placement slots that the disk holds or is receiving.
    pub slots: u64,
    /// The kind of the disk, such as `ssd` or `hdd`. Null if it is not known.
    pub kind: Option<String>,
    /// Whether a drain was ordered, also if the disk is absent or offline. Not reported by releases up to 0.6.1.
    #[serde(default)]
    pub draining: bool,
    /// Whether the disk holds a complete mirror of its node's metadata. Null if the node does not respond. Not reported
    /// by releases up to 0.7.
    pub mirror: Option<bool>,
    /// The used and free space. Null if the disk does not respond. Not reported by releases up to 0.6.1.
    pub space: Option<DiskSpace>,
    /// The live and reclaimable bytes. Null if the disk does not respond. Not reported by releases up to 0.7.
    pub usage: Option<DiskUsage>,
    /// The errors of the disk. Null below feature level 7.
    pub errors: Option<DiskErrors>,
    /// The last ten events of the disk, newest first. They are recorded from feature level 7 on.
    #[serde(default)]
    pub events: Vec<DiskEvent>,
}

words! {
    /// The state of a disk.
    DiskState {
        /// The disk is in service.
        In = "in",
        /// The disk recently failed to respond.
        Suspect = "suspect",
        /// The disk's node cannot find the disk.
        Absent = "absent",
        /// An operator has taken the disk offline.
        Offline = "offline",
        /// The disk's shards are being moved to other disks.
        Draining = "draining",
        /// The disk is drained and can be removed.
        Empty = "empty",
        /// The disk is declared lost. Its shards are rebuilt on other disks.
        Out = "out",
        /// The disk is no longer used.
        Removed = "removed",
    }
}

/// The placement table, which assigns the shards of each placement group to disks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Table {
    /// The version of the placement table of the storage class `STANDARD`.
    pub version: u32,
    /// The erasure code of the storage class `STANDARD`, as data and parity shards, such as `4+2`.
    pub profile: String,
    /// The placement groups of all pools, ordered by number.
    pub groups: Vec<Group>,
}

/// A placement group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Group {
    /// The group number.
    pub group: u32,
    /// The pool of the group. Not reported by releases up to 0.6.1.
    pub pool: Option<u16>,
    /// The erasure code of the group's pool. Not reported by releases up to 0.6.1.
    pub profile: Option<String>,
    /// The version of the placement table in which the group last changed.
    pub epoch: u32,
    /// The slots of the group, ordered by shard index.
    pub slots: Vec<Slot>,
}

/// A slot of a placement group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Slot {
    /// The state of the slot.
    pub state: SlotState,
    /// The id of the disk that receives the slot's new shards, in hexadecimal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk: Option<String>,
    /// The id of the disk that has the older shards, while the slot is being moved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
}

words! {
    /// The state of a slot.
    SlotState {
        /// The assigned disk has all shards of the slot.
        Stable = "stable",
        /// The slot's shards are being copied to another disk.
        Moving = "moving",
        /// The slot's shards are being rebuilt on the assigned disk.
        Rebuilding = "rebuilding",
        /// The slot is not assigned to a disk.
        Vacant = "vacant",
    }
}

/// The result of checking whether a node can be stopped now without affecting clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Safety {
    /// The node number.
    pub node: u64,
    /// Whether the node can be stopped without affecting clients.
    pub safe: bool,
    /// The reasons why stopping the node is unsafe.
    pub reasons: Vec<String>,
}

/// The status of a rolling upgrade.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Upgrade {
    /// The current feature level of the cluster.
    pub level: u16,
    /// The highest feature level that the responding node supports.
    pub highest: u16,
    /// The supported feature level of each node.
    pub nodes: Vec<NodeReach>,
}

/// The feature level that the release of a node supports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeReach {
    /// The node number.
    pub node: u64,
    /// The highest feature level that the node supports. Null if the node does not respond.
    pub highest: Option<u16>,
}

/// The location of a server's root credentials.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CredentialsFile {
    /// The path of the root credentials file, which is readable by the operating system user that runs the server.
    pub file: String,
}

impl CredentialsFile {
    /// The route on the admin port, which needs no signature.
    pub const PATH: &str = "/-/credentials-file";
}

/// A bearer token for scraping metrics that contain bucket names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MetricsToken {
    /// The bearer token for scraping metrics. It is valid until the root secret is changed.
    pub token: String,
}

/// A token with which a node joins the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JoinToken {
    /// The token with which a new node joins the cluster. It is valid for 24 hours.
    pub token: String,
}
