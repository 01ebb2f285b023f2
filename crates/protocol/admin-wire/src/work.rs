//! Background work: what is repaired, rebuilt, moved and reread. Counters of a node begin with its process; times are
//! in milliseconds since 1970.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Some work on one line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Progress {
    /// Operators have paused it.
    #[serde(rename = "halted")]
    pub paused: bool,
    /// What is left; nothing while it is being counted, or a node does not say.
    pub left: Option<Tally>,
    /// Recent bytes a second.
    pub rate: Option<u64>,
    /// Until it is done; nothing while nobody can say.
    pub seconds_left: Option<u64>,
}

/// Shards, and the bytes of their payloads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Tally {
    /// Shards.
    pub shards: u64,
    /// Bytes.
    pub bytes: u64,
}

/// How far the work on shards has come, on one node or on all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShardWork {
    /// What was placed since the process began.
    pub done: Tally,
    /// Recent bytes a second; nothing when nothing was placed recently.
    pub rate: Option<u64>,
    /// What is left; nothing before it was counted.
    pub left: Option<Tally>,
}

/// What is missing, and what is done about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HealStatus {
    /// Operators have stopped it.
    pub stopped: bool,
    /// Nothing is missing, as far as every node has counted.
    #[serde(rename = "whole")]
    pub complete: bool,
    /// Stripes that wait, those with the fewest spare shards first.
    pub queue: Vec<WaitingStripes>,
    /// There are more than these.
    pub queue_truncated: bool,
    /// Slots that are being rebuilt.
    pub slots_rebuilding: u64,
    /// Slots that no disk holds.
    pub slots_vacant: u64,
    /// Work on the queue; `left` is all of it, without the stripes that are lost.
    pub repair: ShardWork,
    /// Work on the slots.
    pub rebuild: ShardWork,
    /// Until both are done, at the recent rates; nothing while nobody can say.
    pub seconds_left: Option<u64>,
    /// Shards that the nodes' last censuses missed.
    pub lost_shards: u64,
    /// Shards on disks that did not answer then.
    pub unknown_shards: u64,
    /// Stripes that lack more shards than they can: their objects cannot be read.
    pub unreadable_stripes: u64,
    /// Some of those objects, as `bucket/key`.
    pub unreadable_objects: Vec<String>,
    /// Those objects, and whether they are lost. Nothing if none are known.
    pub unreadable: Option<Unreadable>,
    /// What each node says.
    pub nodes: Vec<NodeWork>,
}

/// Objects that lack more shards than their parity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Unreadable {
    /// The loss is permanent: every disk answers, and the shards are on none of them.
    pub lost: bool,
    /// The number of objects.
    pub count: u64,
    /// There may be more than `count`.
    pub truncated: bool,
    /// Some of the objects, as `bucket/key`.
    pub objects: Vec<String>,
    /// Disks that do not answer and may have the shards.
    pub absent_disks: Vec<String>,
}

/// One page of the versions that lack more shards than their parity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LostVersions {
    /// The versions. A page can be empty although another one follows.
    pub versions: Vec<LostVersion>,
    /// The value of `after` for the next page; nothing after the last page.
    pub next: Option<String>,
}

/// A version that lacks more shards than its parity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LostVersion {
    /// Its bucket.
    pub bucket: String,
    /// Its key.
    pub key: String,
    /// Its version id; `null` as a string for the null version.
    pub version: String,
    /// It is the current version.
    pub latest: bool,
}

/// Stripes that can lose equally many shards more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WaitingStripes {
    /// How many; negative when they cannot be read.
    pub spare_shards: i16,
    /// Stripes.
    pub stripes: u64,
    /// Shards that they lack.
    #[serde(flatten)]
    pub missing: Tally,
}

/// What is moved to where it belongs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RebalanceStatus {
    /// Operators have paused it.
    pub paused: bool,
    /// Slots that move.
    pub slots_moving: u64,
    /// The work.
    pub moves: ShardWork,
    /// Until it is done, at the recent rate; nothing while nobody can say.
    pub seconds_left: Option<u64>,
    /// What each node says.
    pub nodes: Vec<NodeWork>,
}

/// What one node says of its work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeWork {
    /// The node.
    pub node: u64,
    /// Its report; nothing when it did not answer.
    pub report: Option<WorkReport>,
    /// Why it did not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// How the background work of one node stands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WorkReport {
    /// Shards that the repair index named. What is left of those is in the index.
    pub repair: ShardWork,
    /// Shards of slots that are being rebuilt.
    pub rebuild: ShardWork,
    /// Shards of slots that move.
    pub moves: ShardWork,
    /// Stripes that the last pass over the repair index could not repair.
    pub waiting_stripes: u64,
    /// The last complete census of the shards that the node cares for.
    pub census: Option<Census>,
    /// The scrubs of its disks.
    pub scrubs: Vec<Scrub>,
}

/// All shards of a node counted against all manifests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Census {
    /// When it ended.
    pub ended: u64,
    /// Shards that there should be.
    pub shards: u64,
    /// Shards that disks lack which answer.
    pub lost: u64,
    /// Shards on disks that did not answer.
    pub unknown: u64,
}

/// How everything on one disk is reread.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Scrub {
    /// The disk, in hexadecimal.
    pub disk: String,
    /// Its directory.
    pub path: String,
    /// Bytes that a pass rereads, as the disk is now.
    pub size: u64,
    /// The pass under way: when it began, and what it has reread and found.
    pub under_way: Option<(u64, ScrubProgress)>,
    /// The last complete pass: when it ended, and what it reread and found.
    pub last: Option<(u64, ScrubProgress)>,
    /// When the next pass begins; nothing while one is under way.
    pub due: Option<u64>,
    /// Shards that are known to be damaged and have not been replaced yet.
    pub damaged: u64,
}

/// What a pass over a disk has reread and found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScrubProgress {
    /// Bytes reread.
    pub bytes: u64,
    /// Damaged places.
    pub findings: u64,
}

/// How all disks are reread.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScrubStatus {
    /// The disks.
    pub disks: Vec<DiskScrub>,
    /// Nodes that did not say how theirs are.
    pub silent: Vec<SilentNode>,
}

/// How a disk is reread, and where it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DiskScrub {
    /// Its node.
    pub node: u64,
    /// Its scrub.
    #[serde(flatten)]
    pub scrub: Scrub,
}

/// What nothing named any more: its space is free again within seconds, and what is left of extents soon.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Reclaimed {
    /// Writes that are being deleted; absent while the node still looks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writes: Option<u64>,
}

/// What snapshots keep on the disks that their buckets no longer have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Held {
    /// Bytes that deleting all snapshots frees at most, without parity.
    pub bytes: u64,
    /// Those that keep anything, the largest first.
    pub snapshots: Vec<HeldSnapshot>,
}

/// What one snapshot keeps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HeldSnapshot {
    /// Bytes that it has and the next state of its bucket has not, at most. Older snapshots may have them, too.
    pub bytes: u64,
    /// Until when nobody can delete it.
    pub locked_until: Option<u64>,
    /// Its name as a bucket.
    pub snapshot: String,
    /// When it was taken.
    pub taken: u64,
}

/// Which nodes did not take an order that is for all of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Ordered {
    /// These; all others have begun.
    pub silent: Vec<SilentNode>,
}

/// A node that did not answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SilentNode {
    /// Why.
    pub error: String,
    /// The node.
    pub node: u64,
}

/// It is done, and there is no more to say.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Done {}
