//! Background work: repair, rebuilding, rebalancing and scrubbing. The counters of a node start at zero when its
//! process starts. Timestamps are in milliseconds since the Unix epoch.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A progress summary of one kind of background work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Progress {
    /// Whether an operator has paused this kind of background work.
    #[serde(rename = "halted")]
    pub paused: bool,
    /// The shards that this background work has yet to process. Null while they are being counted, or if a node does
    /// not report them.
    pub left: Option<Tally>,
    /// The recent throughput of the background work, in bytes per second.
    pub rate: Option<u64>,
    /// The estimated time until the background work is complete. Null if no estimate is available.
    pub seconds_left: Option<u64>,
}

/// Returns the reason why an amount of remaining work is null, given the number of nodes that did not report it.
pub fn why_uncounted(silent_count: usize) -> &'static str {
    match silent_count {
        0 => "calculating the remaining work",
        _ => "the remaining work is unknown until all nodes respond",
    }
}

/// A number of shards and their total payload size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Tally {
    /// The number of shards.
    pub shards: u64,
    /// The total payload size of the shards, in bytes.
    pub bytes: u64,
}

/// The progress of repairing, rebuilding or moving shards, on one node or on all nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShardWork {
    /// The shards that this background work has written since the process started.
    pub done: Tally,
    /// The recent throughput of the background work, in bytes per second. Null if no shard was written recently.
    pub rate: Option<u64>,
    /// The shards that this background work has yet to write. Null until they have been counted.
    pub left: Option<Tally>,
}

/// The missing shards and the progress of their repair.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HealStatus {
    /// Whether an operator has stopped repair.
    pub stopped: bool,
    /// Whether every node has completed a shard audit, and no shard is missing or on a handoff disk.
    #[serde(rename = "whole")]
    pub complete: bool,
    /// The reason why repair cannot restore full redundancy now, as a human-readable phrase. Null if there is none.
    pub obstacle: Option<String>,
    /// The stripes that are queued for repair, grouped by how many further shard losses they tolerate, fewest first.
    pub queue: Vec<WaitingStripes>,
    /// Whether more stripes are queued for repair than `queue` reports.
    pub queue_truncated: bool,
    /// The number of shards that wait on handoff disks until the disks of their slots can take them. At most 100,000
    /// stripes are counted. Zero below feature level 8.
    #[serde(default)]
    pub handoff_shards: u64,
    /// The number of placement slots that are being rebuilt.
    pub slots_rebuilding: u64,
    /// The number of placement slots that are not assigned to a disk.
    pub slots_vacant: u64,
    /// The progress of the repair queue. `left` covers the entire queue, except for lost stripes.
    pub repair: ShardWork,
    /// The progress of rebuilding placement slots.
    pub rebuild: ShardWork,
    /// The estimated time until repair and rebuilding are complete, at the recent rates. Null if no estimate is
    /// available.
    pub seconds_left: Option<u64>,
    /// The number of shards that the nodes' last shard audits did not find.
    pub lost_shards: u64,
    /// The number of shards on disks that did not respond during the nodes' last shard audits.
    pub unknown_shards: u64,
    /// The number of stripes that lack more shards than their parity. Their objects cannot be read.
    pub unreadable_stripes: u64,
    /// A sample of the unreadable objects, as `bucket/key`.
    pub unreadable_objects: Vec<String>,
    /// The unreadable objects, and whether they are lost. Null if none are known.
    pub unreadable: Option<Unreadable>,
    /// The background work report of each node.
    pub nodes: Vec<NodeWork>,
}

/// Objects that are unreadable because they lack more shards than their parity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Unreadable {
    /// Whether the unreadable objects are permanently lost: every disk responds, and none has the missing shards.
    pub lost: bool,
    /// The number of unreadable objects.
    pub count: u64,
    /// Whether there may be more unreadable objects than `count`.
    pub truncated: bool,
    /// Whether there may be fewer unreadable objects than `count`, which includes small objects in compressed bundles.
    #[serde(default)]
    pub overestimated: bool,
    /// A sample of the unreadable objects, as `bucket/key`.
    pub objects: Vec<String>,
    /// Disks that do not respond and may have the missing shards.
    pub absent_disks: Vec<String>,
}

/// One page of the object versions that lack more shards than their parity, or whose data at a tier is lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LostVersions {
    /// The unreadable object versions. A page can be empty although another one follows.
    pub versions: Vec<LostVersion>,
    /// The URLs of the tiers that hold data of this page and are unavailable. Their data was not checked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unavailable_tiers: Vec<String>,
    /// The value of `after` for the next page. Null on the last page.
    pub next: Option<String>,
}

/// An object version that lacks more shards than its parity, or whose data at a tier is lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LostVersion {
    /// The bucket name. For a version in a snapshot, it is the name that addresses the snapshot as a bucket.
    pub bucket: String,
    /// The name of the snapshot that has the version. Absent for a version in a bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<String>,
    /// The object key.
    pub key: String,
    /// The version id. The null version has the string `null`.
    pub version: String,
    /// Whether the unreadable version is the current version of its object.
    pub latest: bool,
}

/// A group of stripes that tolerate the same number of further shard losses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WaitingStripes {
    /// The number of further shard losses that each stripe tolerates. Negative if the stripes cannot be read.
    pub spare_shards: i16,
    /// The number of queued stripes that tolerate this number of further shard losses.
    pub stripes: u64,
    /// The shards that are missing from this group of stripes queued for repair.
    #[serde(flatten)]
    pub missing: Tally,
}

/// The progress of rebalancing, which moves shards to their assigned disks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RebalanceStatus {
    /// Whether an operator has paused rebalancing.
    pub paused: bool,
    /// The number of placement slots that are being moved to other disks.
    pub slots_moving: u64,
    /// The progress of moving shards to their assigned disks.
    pub moves: ShardWork,
    /// The estimated time until rebalancing is complete, at the recent rate. Null if no estimate is available.
    pub seconds_left: Option<u64>,
    /// The background work report of each node.
    pub nodes: Vec<NodeWork>,
}

/// The result of querying one node for its background work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeWork {
    /// The node number.
    pub node: u64,
    /// The node's report of its background work. Null if the node did not respond.
    pub report: Option<WorkReport>,
    /// The reason why the node did not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The status of the background work on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WorkReport {
    /// The progress of repairing the shards listed in the repair index. The remaining work is recorded in the index.
    pub repair: ShardWork,
    /// The progress of rebuilding placement slots.
    pub rebuild: ShardWork,
    /// The progress of moving placement slots to other disks.
    pub moves: ShardWork,
    /// The number of stripes that the last pass over the repair index could not repair.
    pub waiting_stripes: u64,
    /// The last complete audit of the shards for which the node is responsible.
    pub census: Option<Census>,
    /// The scrub status of each of the node's disks.
    pub scrubs: Vec<Scrub>,
}

/// The result of a shard audit, which compares all shards of a node with all manifests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Census {
    /// The completion time of the shard audit, in milliseconds since the Unix epoch.
    pub ended: u64,
    /// The number of shards that should exist according to the manifests, among those that the node audits.
    pub shards: u64,
    /// The number of shards that the audit found missing from disks that responded.
    pub lost: u64,
    /// The number of shards that the audit could not check, because their disks did not respond.
    pub unknown: u64,
}

/// The status of scrubbing on one disk. A scrub rereads all shards to detect corruption.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Scrub {
    /// The disk id, in hexadecimal.
    pub disk: String,
    /// The directory of the disk.
    pub path: String,
    /// The number of bytes that a scrub pass reads, given the current contents of the disk.
    pub size: u64,
    /// The running scrub pass: its start time in milliseconds since the Unix epoch, and its progress.
    pub under_way: Option<(u64, ScrubProgress)>,
    /// The last complete scrub pass: its end time in milliseconds since the Unix epoch, and its result.
    pub last: Option<(u64, ScrubProgress)>,
    /// The start time of the next scrub pass, in milliseconds since the Unix epoch. Null while a pass is running.
    pub due: Option<u64>,
    /// The number of shards that are known to be corrupt and have not been replaced yet.
    pub damaged: u64,
}

/// The progress or result of one scrub pass over a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScrubProgress {
    /// The number of bytes that the scrub pass has read.
    pub bytes: u64,
    /// The number of corruptions that the scrub pass has found.
    pub findings: u64,
}

/// The status of scrubbing on all disks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScrubStatus {
    /// The scrub status of each disk.
    pub disks: Vec<DiskScrub>,
    /// The nodes that did not report the scrub status of their disks.
    pub silent: Vec<SilentNode>,
}

/// The scrub status of a disk, with the node that has the disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DiskScrub {
    /// The node number.
    pub node: u64,
    /// The scrub status.
    #[serde(flatten)]
    pub scrub: Scrub,
}

/// The result of a garbage collection scan. The space of unreferenced writes is freed within seconds, and the remainder
/// of their extents soon afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Reclaimed {
    /// The number of unreferenced writes that are being deleted. Absent while the garbage collection scan is still
    /// running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writes: Option<u64>,
    /// The work on small objects. Absent while it is still running, and until bundling begins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub small_objects: Option<ReclaimedMembers>,
    /// The compaction of the disks. Present only if `all` was requested. Releases up to 0.7 do not compact on request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compaction: Option<Compaction>,
}

/// The progress or the result of a requested compaction on all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Compaction {
    /// Whether the work has ended.
    pub finished: bool,
    /// The current activity, as a phrase.
    pub activity: String,
    /// The bytes by which the live and reclaimable data have shrunk since the request. Concurrent writes reduce them.
    pub freed_bytes: u64,
    /// The reclaimable bytes that remain.
    pub reclaimable_bytes: u64,
    /// The reasons why some space was not freed.
    pub obstacles: Vec<String>,
}

/// The result of garbage collection in the bundles of small objects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReclaimedMembers {
    /// The number of unreferenced bodies that the scan found.
    pub bodies: u64,
    /// The number of bundles that were rewritten without their deleted bodies.
    pub rewritten_bundles: u64,
    /// The number of bundles that keep deleted bodies, because they cannot be read.
    pub unreadable_bundles: u64,
}

/// The space used by data that snapshots retain and that their buckets no longer contain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Held {
    /// An upper bound of the bytes that deleting all snapshots would free, excluding parity.
    pub bytes: u64,
    /// The snapshots that retain any data, largest first.
    pub snapshots: Vec<HeldSnapshot>,
}

/// The space that one snapshot retains.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HeldSnapshot {
    /// An upper bound of the bytes that are in this snapshot but not in the next state of its bucket. Older snapshots
    /// may reference the same data.
    pub bytes: u64,
    /// The time until which the snapshot cannot be deleted, in milliseconds since the Unix epoch.
    pub locked_until: Option<u64>,
    /// The bucket name under which the snapshot is accessed.
    pub snapshot: String,
    /// The creation time of the snapshot, in milliseconds since the Unix epoch.
    pub taken: u64,
}

/// The result of a command that was sent to all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Ordered {
    /// The nodes that did not accept the command. All other nodes have started the work.
    pub silent: Vec<SilentNode>,
}

/// A node that did not respond.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SilentNode {
    /// The error message.
    pub error: String,
    /// The node number.
    pub node: u64,
}

/// An empty response that indicates success.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Done {}
