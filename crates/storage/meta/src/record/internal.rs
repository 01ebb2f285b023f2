//! Records of the internal tree, which holds the write and repair indexes, the retire list and cluster-wide state.

use std::collections::BTreeSet;

use bytes::Bytes;
use env::{Bug, UnixMillis};
use placement::{Epoch, GroupId, PoolId};
use serde::{Deserialize, Serialize};

use super::{BundleId, Bundling, Hlc, Record, Segment, StorageClass, UnknownFields, WriteId};
use crate::codec::{FieldReader, FieldWriter};
use crate::error::CodecError;
use crate::keys;
use crate::level::{self, FeatureLevel};
use crate::view::TreeId;

/// The number of the period in which a write started. It advances by a command in the log, not by a clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct IntentEpoch(pub u64);

/// The global state that almost every command reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateRecord {
    /// The log clock: the time of the last command that changed anything.
    pub clock: Hlc,
    /// The id that the next created bucket gets.
    pub next_bucket: u64,
    /// The intent epoch that new writes carry.
    pub intent_epoch: IntentEpoch,
    /// The oldest intent epoch that may commit. Writes of older epochs are refused, unless they are pinned.
    pub intent_epoch_min: IntentEpoch,
    /// Total number of write results ever remembered for replays.
    pub write_results: u64,
    /// Total number of results of completed uploads ever remembered for replays.
    pub upload_results: u64,
    /// The feature level: which commands, rules and formats are in use; see [`level`].
    pub level: FeatureLevel,
    /// The time of the last command that may have left a write or a member unreferenced; `None` once a garbage
    /// collection scan has covered that command.
    pub unreferenced_since: Option<Hlc>,
    /// The first write whose manifest may still be only in the record that references it, as was the case before
    /// [`level::OWN_MANIFESTS`]; `None` once all manifests are in the write index.
    pub ungathered: Option<WriteId>,
    /// Number of snapshots of all buckets.
    pub snapshots: u64,
    /// The pool that was opened last.
    pub last_pool: PoolId,
    /// The counter and the totals of members; `None` until bundling begins.
    pub bundling: Option<Bundling>,
    /// The first layout whose handoff shards may be absent from the handoff index, because they predate
    /// [`level::HANDOFF_INDEX`]; `None` below that level, and once the index is complete.
    pub unindexed: Option<WriteId>,
    /// Unknown fields from a newer release, which are preserved.
    pub unknown: UnknownFields,
}

impl StateRecord {
    /// Returns whether a pool other than the first was ever opened. Until then no write has a forward.
    pub(crate) fn has_pools(&self) -> bool {
        self.last_pool != PoolId::FIRST
    }
}

impl Default for StateRecord {
    /// Returns the state before the first command.
    fn default() -> Self {
        Self {
            clock: Hlc::default(),
            next_bucket: 0,
            intent_epoch: IntentEpoch::default(),
            intent_epoch_min: IntentEpoch::default(),
            write_results: 0,
            upload_results: 0,
            level: level::FIRST,
            unreferenced_since: None,
            ungathered: None,
            snapshots: 0,
            last_pool: PoolId::FIRST,
            bundling: None,
            unindexed: None,
            unknown: UnknownFields::default(),
        }
    }
}

/// The range of epochs at which writes to a placement group may still commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupFence {
    /// The group.
    pub group: GroupId,
    /// The placement group's current epoch in the placement table.
    pub epoch: Epoch,
    /// The oldest epoch of the placement group at which writes may commit. A writer with an older epoch may have
    /// written to a disk that has lost its slot.
    pub accepted_from: Epoch,
}

/// A small named value with a version: the placement table, cluster configuration, credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DocumentRecord {
    /// The document's version, which starts at 1 and increases by one with each change.
    pub version: u64,
    /// When the document was last set; assigned by apply.
    pub modified: Hlc,
    /// The document's content, in a format that its owner defines.
    pub value: Bytes,
    /// Unknown fields from a newer release, which are preserved.
    pub unknown: UnknownFields,
}

/// An uncommitted write whose shards are protected from garbage collection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PinnedWrite {
    /// The intent epoch that the pinned write's shards carry.
    pub intent_epoch: IntentEpoch,
    /// The process that is writing. Its pins are void once it has exited.
    pub holder: u128,
    /// When the write was pinned; assigned by apply.
    pub pinned: Hlc,
    /// Unknown fields from a newer release, which are preserved.
    pub unknown: UnknownFields,
}

/// An entry of the write index, which maps a write id to its manifest and its latest reference.
///
/// The forward of a rewritten write is the same record under another key. It names a layout instead of having a
/// manifest. The entry of that layout has the manifest, and names the forward as its reference.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteRecord {
    /// The tree of the record that last referenced the write.
    pub tree: TreeId,
    /// The key of the record that last referenced the write: an object, an annotation, a part, a bundle or a retired
    /// segment. For a later layout, it is the key of the forward.
    pub key: Bytes,
    /// The write's manifest. `None` if only the referencing record has it: for writes from before
    /// [`level::OWN_MANIFESTS`], for retired writes and for forwards.
    pub manifest: Option<Segment>,
    /// When the write was first referenced, on the log clock; `None` for writes from before the feature level
    /// `OWN_MANIFESTS`.
    pub first_referenced: Option<Hlc>,
    /// Whether a record that references the write was ever copied individually. If so, any tree may reference the
    /// write, any number of times.
    pub is_shared: bool,
    /// When such a record was last copied, on the log clock; `None` before [`level::SHARED_TRANSITIONS`].
    pub last_shared: Option<Hlc>,
    /// The storage class of the write's PUT or of its last transition. It is `STANDARD` for annotations, and for writes
    /// from before [`level::CLASSES`].
    pub class: StorageClass,
    /// The end of the last RestoreObject. Until then the write belongs on local disks.
    pub restored_until: Option<UnixMillis>,
    /// The present layout, in a forward.
    pub layout: Option<WriteId>,
    /// Unknown fields from a newer release, which are preserved.
    pub unknown: UnknownFields,
}

impl WriteRecord {
    /// Creates a write index entry with only the referencing record, which is all that the first feature levels store.
    pub(crate) fn referenced_by(tree: TreeId, key: impl Into<Bytes>) -> Self {
        Self {
            tree,
            key: key.into(),
            manifest: None,
            first_referenced: None,
            is_shared: false,
            last_shared: None,
            class: StorageClass::Standard,
            restored_until: None,
            layout: None,
            unknown: UnknownFields::default(),
        }
    }

    /// Returns whether the entry is on the retire list or on a deletion list, so that its shards are to be deleted.
    pub fn is_retired(&self) -> bool {
        !self.is_referenced() && self.rewritten_write().is_none()
    }

    /// Returns whether repair, rebuilding and the shard audit maintain the shards of the entry.
    pub fn is_maintained(&self) -> bool {
        if Bug::BundlesLookRetired.is_injected() && self.bundle().is_some() {
            return false;
        }
        if Bug::LayoutsLookRetired.is_injected() { self.is_referenced() } else { !self.is_retired() }
    }

    /// Returns whether the entry is that of a write that objects, parts or a bundle may reference. That is false for a
    /// retired entry, and for the entry of a later layout.
    pub fn is_referenced(&self) -> bool {
        self.tree != TreeId::Internal || self.bundle().is_some()
    }

    /// Returns the bundle whose members the write holds, if it is the write of a bundle.
    pub fn bundle(&self) -> Option<BundleId> {
        keys::parse_bundle(&self.key).filter(|_| self.tree == TreeId::Internal)
    }

    /// Returns the write whose bytes the layout holds, if the entry is that of a later layout.
    pub fn rewritten_write(&self) -> Option<WriteId> {
        keys::parse_forward(&self.key).filter(|_| self.tree == TreeId::Internal)
    }
}

/// A stripe with missing shards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepairRecord {
    /// Indices of the missing shards.
    pub missing: BTreeSet<u8>,
    /// Unknown fields from a newer release, which are preserved.
    pub unknown: UnknownFields,
}

/// A segment that no object or part references any more. It is kept until no reader can still need its shards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetiredRecord {
    /// Its manifest.
    pub segment: Segment,
    /// Unknown fields from a newer release, which are preserved.
    pub unknown: UnknownFields,
}

/// Identifies a retired segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RetiredId {
    /// Index of the log entry that retired the segment. Views at or after this index do not reference the segment.
    pub index: u64,
    /// The write.
    pub write_id: WriteId,
}

impl Record for StateRecord {
    const KIND: u8 = 0x4a;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(0, &self.clock);
        fields.value(1, &self.next_bucket);
        fields.value(2, &self.intent_epoch.0);
        fields.value(3, &self.intent_epoch_min.0);
        fields.value(4, &self.write_results);
        fields.value(5, &self.upload_results);
        fields.option(6, (self.level != level::FIRST).then_some(&u64::from(self.level)));
        fields.option(7, self.unreferenced_since.as_ref());
        fields.option(8, self.ungathered.as_ref());
        fields.option(9, Some(&self.snapshots).filter(|count| **count != 0));
        fields.option(10, self.has_pools().then_some(&self.last_pool));
        fields.option(11, self.bundling.as_ref());
        fields.option(12, self.unindexed.as_ref());
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let clock = fields.value(0)?;
        let next_bucket = fields.value(1)?;
        let intent_epoch = IntentEpoch(fields.value(2)?);
        let intent_epoch_min = IntentEpoch(fields.value(3)?);
        let write_results = fields.value(4)?;
        let upload_results = fields.value(5)?;
        let level = match fields.option::<u64>(6)? {
            None => level::FIRST,
            Some(0 | 1) => return Err(CodecError::NotCanonical("level")),
            Some(level) => FeatureLevel::try_from(level).map_err(|_| CodecError::Invalid("level"))?,
        };
        let unreferenced_since = fields.option(7)?;
        let ungathered = fields.option(8)?;
        let snapshots = match fields.option(9)? {
            Some(0) => return Err(CodecError::NotCanonical("snapshot count of 0")),
            count => count.unwrap_or_default(),
        };
        let last_pool = match fields.option(10)? {
            Some(PoolId::FIRST) => return Err(CodecError::NotCanonical("pool 0 as the last pool")),
            pool => pool.unwrap_or_default(),
        };
        let bundling = fields.option(11)?;
        let unindexed = fields.option(12)?;
        let unknown = fields.finish(encoded)?;
        Ok(Self {
            clock,
            next_bucket,
            intent_epoch,
            intent_epoch_min,
            write_results,
            upload_results,
            level,
            unreferenced_since,
            ungathered,
            snapshots,
            last_pool,
            bundling,
            unindexed,
            unknown,
        })
    }
}

/// The stored fence of a placement group: the range of epochs at which writes to it may commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FenceRecord {
    /// The group's epoch.
    pub(crate) epoch: Epoch,
    /// The oldest epoch of the placement group at which writes may commit.
    pub(crate) accepted_from: Epoch,
    /// Unknown fields from a newer release, which are preserved.
    pub(crate) unknown: UnknownFields,
}

impl Record for FenceRecord {
    const KIND: u8 = 0x45;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(0, &u64::from(self.epoch.0));
        fields.value(1, &u64::from(self.accepted_from.0));
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let epoch = narrow_epoch(fields.value(0)?)?;
        let accepted_from = narrow_epoch(fields.value(1)?)?;
        let unknown = fields.finish(encoded)?;
        Ok(Self { epoch, accepted_from, unknown })
    }
}

pub(super) fn narrow_epoch(epoch: u64) -> Result<Epoch, CodecError> {
    u32::try_from(epoch).map(Epoch).map_err(|_| CodecError::Invalid("epoch"))
}

impl Record for DocumentRecord {
    const KIND: u8 = 0x49;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(0, &self.version);
        fields.value(1, &self.modified);
        fields.bytes(2, &self.value);
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let version = fields.value(0)?;
        let modified = fields.value(1)?;
        let value = encoded.slice_ref(fields.bytes(2)?.ok_or(CodecError::Missing(2))?);
        let unknown = fields.finish(encoded)?;
        Ok(Self { version, modified, value, unknown })
    }
}

impl Record for PinnedWrite {
    const KIND: u8 = 0x43;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(0, &self.intent_epoch.0);
        fields.value(1, &self.holder);
        fields.value(2, &self.pinned);
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let intent_epoch = IntentEpoch(fields.value(0)?);
        let holder = fields.value(1)?;
        let pinned = fields.value(2)?;
        let unknown = fields.finish(encoded)?;
        Ok(Self { intent_epoch, holder, pinned, unknown })
    }
}

impl Record for WriteRecord {
    const KIND: u8 = 0x48;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.bytes(0, &self.tree.encode());
        fields.bytes(1, &self.key);
        fields.option(2, self.manifest.as_ref());
        fields.option(3, self.first_referenced.as_ref());
        fields.flag(4, self.is_shared);
        fields.option(5, Some(&self.class).filter(|class| **class != StorageClass::Standard));
        fields.option(6, self.restored_until.map(|until| until.0).as_ref());
        fields.option(7, self.layout.as_ref());
        fields.option(8, self.last_shared.as_ref());
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let tree = fields.bytes(0)?.ok_or(CodecError::Missing(0))?;
        let tree = tree.try_into().ok().and_then(TreeId::decode).ok_or(CodecError::Invalid("tree id"))?;
        let key = encoded.slice_ref(fields.bytes(1)?.ok_or(CodecError::Missing(1))?);
        let manifest = fields.option(2)?;
        let first_referenced = fields.option(3)?;
        let is_shared = fields.flag(4)?;
        let class = match fields.option(5)? {
            Some(StorageClass::Standard) => return Err(CodecError::NotCanonical("the default storage class")),
            class => class.unwrap_or_default(),
        };
        let restored_until = fields.option(6)?.map(UnixMillis);
        let layout = fields.option(7)?;
        let last_shared = fields.option(8)?;
        let unknown = fields.finish(encoded)?;
        Ok(Self {
            tree,
            key,
            manifest,
            first_referenced,
            is_shared,
            last_shared,
            class,
            restored_until,
            layout,
            unknown,
        })
    }
}

impl Record for RepairRecord {
    const KIND: u8 = 0x40;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(0, &self.missing);
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let missing = fields.value(0)?;
        let unknown = fields.finish(encoded)?;
        Ok(Self { missing, unknown })
    }
}

impl Record for RetiredRecord {
    const KIND: u8 = 0x41;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(0, &self.segment);
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let segment = fields.value(0)?;
        let unknown = fields.finish(encoded)?;
        Ok(Self { segment, unknown })
    }
}

/// Marks a deleted bucket whose uploads are being retired.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DrainingRecord {
    /// Unknown fields from a newer release, which are preserved.
    pub(crate) unknown: UnknownFields,
}

impl Record for DrainingRecord {
    const KIND: u8 = 0x42;

    fn encode(&self) -> Bytes {
        FieldWriter::new().finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let unknown = FieldReader::open(Self::KIND, encoded)?.finish(encoded)?;
        Ok(Self { unknown })
    }
}
