//! Internal commands: pinned writes, placement, documents and repair.

use std::collections::{BTreeMap, BTreeSet};

use placement::DiskId;
use serde::{Deserialize, Serialize};

use crate::level::FeatureLevel;
use crate::record::{GroupFence, IntentEpoch, RetiredId, WriteId};

/// Protects the shards of a long-running write from garbage collection until its commit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PinWrite {
    /// The write.
    pub write_id: WriteId,
    /// The intent epoch that the write's shards carry.
    pub intent_epoch: IntentEpoch,
    /// The process that is writing.
    pub holder: u128,
}

/// Unpins an abandoned write. Committing a pinned write unpins it automatically.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct UnpinWrite {
    /// The write.
    pub write_id: WriteId,
}

/// Starts the next intent epoch. Afterwards only the new epoch and `from` may commit, apart from pinned writes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AdvanceIntentEpoch {
    /// The intent epoch that the proposer believes current; any other makes the command a no-op.
    pub from: IntentEpoch,
}

/// Replaces the placement table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SetTable {
    /// Version of the stored placement table that the new one was planned from; 0 for none.
    pub based_on: u64,
    /// The encoded placement table, which is opaque to this crate.
    pub table: Vec<u8>,
    /// The placement groups whose fences (accepted epochs) change; all groups for the first table.
    pub fences: Vec<GroupFence>,
}

/// Sets or removes a named document. Removal discards its version, so a recreated document starts at version 1.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SetDocument {
    /// Its name.
    pub name: String,
    /// The expected present state of the document.
    pub expected: DocumentState,
    /// The document's new value; `None` removes the document.
    pub value: Option<Vec<u8>>,
}

/// Sets or removes several documents atomically. No name may occur twice. Nodes do not react to these changes
/// ([`Command::sets_document`](super::Command::sets_document)).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SetDocuments {
    /// The changes.
    pub documents: Vec<SetDocument>,
}

/// The precondition for changing a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DocumentState {
    /// No precondition.
    Any,
    /// The document must not exist.
    Absent,
    /// The document must exist with this version.
    Version(u64),
}

/// Reports shards of a write as missing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReportMissing {
    /// The write.
    pub write_id: WriteId,
    /// The missing shards, by stripe number.
    pub stripes: BTreeMap<u32, BTreeSet<u8>>,
}

/// Reports shards of a write as durable again.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RepairDone {
    /// The write.
    pub write_id: WriteId,
    /// The repaired shards, by stripe number.
    pub stripes: BTreeMap<u32, RepairedStripe>,
}

/// The result of repairing one stripe.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RepairedStripe {
    /// Shards that are now stored on their slot's disk.
    pub at_slot: BTreeSet<u8>,
    /// Shards that are now stored on another disk.
    pub elsewhere: BTreeMap<u8, DiskId>,
}

/// Adds the handoff shards of the next batch of layouts to the handoff index.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct IndexHandoffs {
    /// Maximum number of write index entries to examine.
    pub limit: u32,
}

/// Removes segments from the retire list once their shards are deleted, or are left to be collected as orphans.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FreeRetired {
    /// The segments.
    pub retired: Vec<RetiredId>,
}

/// Raises the feature level, if it is lower. All later commands are applied at the new level, even in the same batch.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RaiseLevel {
    /// The new feature level.
    pub to: FeatureLevel,
}
