//! Records that the system keeps for itself.

use std::collections::BTreeSet;

use bytes::Bytes;
use placement::{Epoch, GroupId};
use serde::{Deserialize, Serialize};

use super::{Hlc, Record, Segment, UnknownFields, WriteId};
use crate::codec::{FieldReader, FieldWriter};
use crate::error::CodecError;
use crate::level::{self, Level};
use crate::view::TreeId;

/// Number of the period in which a write began; the log advances it, no clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct IntentEpoch(pub u64);

/// The few values that almost every command reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateRecord {
    /// Time of the last command that changed anything.
    pub clock: Hlc,
    /// Id of the next bucket.
    pub next_bucket: u64,
    /// The epoch that new writes carry.
    pub intent_epoch: IntentEpoch,
    /// Commits of older epochs are refused, unless their write is pinned.
    pub intent_epoch_min: IntentEpoch,
    /// Number of results ever remembered for replays of writes.
    pub write_results: u64,
    /// Number of results ever remembered for replays of completed uploads.
    pub upload_results: u64,
    /// Which commands, rules and formats are in use; see [`level`].
    pub level: Level,
    /// When the last command may have left a write without a name and not retired; `None` once all names were walked
    /// since.
    pub unnamed_since: Option<Hlc>,
    /// This write and those above it may have their manifests in the records that name them, as they are from before
    /// [`level::OWN_MANIFESTS`]; `None` once all are in the index by write.
    pub ungathered: Option<WriteId>,
    /// Number of snapshots of all buckets.
    pub snapshots: u64,
    /// Fields that newer software wrote.
    pub unknown: UnknownFields,
}

impl Default for StateRecord {
    /// Before the first command.
    fn default() -> Self {
        Self {
            clock: Hlc::default(),
            next_bucket: 0,
            intent_epoch: IntentEpoch::default(),
            intent_epoch_min: IntentEpoch::default(),
            write_results: 0,
            upload_results: 0,
            level: level::FIRST,
            unnamed_since: None,
            ungathered: None,
            snapshots: 0,
            unknown: UnknownFields::default(),
        }
    }
}

/// Which epochs of a placement group may still commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupFence {
    /// The group.
    pub group: GroupId,
    /// Its epoch in the placement table.
    pub epoch: Epoch,
    /// Oldest epoch whose shards still count: older writers may have written to a disk that lost the slot.
    pub accepted_from: Epoch,
}

/// A small named value with a version: the placement table, cluster configuration, credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DocumentRecord {
    /// 1 when first set, then one more each time.
    pub version: u64,
    /// When it was last set; assigned by apply.
    pub modified: Hlc,
    /// What it says; the format is its owner's.
    pub value: Bytes,
    /// Fields that newer software wrote.
    pub unknown: UnknownFields,
}

/// A write whose shards must not be collected although nothing names them yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PinnedWrite {
    /// The epoch that its shards carry.
    pub intent_epoch: IntentEpoch,
    /// The process that is writing: its pins are void once it is gone.
    pub holder: u128,
    /// When it was pinned; assigned by apply.
    pub pinned: Hlc,
    /// Fields that newer software wrote.
    pub unknown: UnknownFields,
}

/// What is known of a write: the value of the index by write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteRecord {
    /// The tree of the record that named it last.
    pub tree: TreeId,
    /// The key of that record: of an object, an annotation, a part or a retired segment.
    pub key: Bytes,
    /// Its manifest. `None` where only that record has it: of writes from before [`level::OWN_MANIFESTS`], and of
    /// retired ones.
    pub manifest: Option<Segment>,
    /// When it was first named, by the log's clock; `None` of writes from before that level.
    pub first_named: Option<Hlc>,
    /// Whether a record that names it was ever copied on its own: then any tree may name it, and more than once.
    pub is_shared: bool,
    /// Fields that newer software wrote.
    pub unknown: UnknownFields,
}

impl WriteRecord {
    /// What is known at the first levels: the record that names the write.
    pub(crate) fn named_by(tree: TreeId, key: impl Into<Bytes>) -> Self {
        Self {
            tree,
            key: key.into(),
            manifest: None,
            first_named: None,
            is_shared: false,
            unknown: UnknownFields::default(),
        }
    }

    /// Whether the manifest is on the retire list: no object and no part has it any more.
    pub fn is_retired(&self) -> bool {
        self.tree == TreeId::Internal
    }
}

/// A stripe that misses shards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepairRecord {
    /// Indices of the absent shards.
    pub missing: BTreeSet<u8>,
    /// Fields that newer software wrote.
    pub unknown: UnknownFields,
}

/// A segment that no object and no part names any more, kept until no reader can still need its shards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetiredRecord {
    /// Its manifest.
    pub segment: Segment,
    /// Fields that newer software wrote.
    pub unknown: UnknownFields,
}

/// Names a retired segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RetiredId {
    /// Index of the log entry that dropped it: readers of views at or above it do not see it.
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
        fields.option(6, Some(&u64::from(self.level)).filter(|_| self.level != level::FIRST));
        fields.option(7, self.unnamed_since.as_ref());
        fields.option(8, self.ungathered.as_ref());
        fields.option(9, Some(&self.snapshots).filter(|count| **count != 0));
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
            Some(level) => Level::try_from(level).map_err(|_| CodecError::Invalid("level"))?,
        };
        let unnamed_since = fields.option(7)?;
        let ungathered = fields.option(8)?;
        let snapshots = match fields.option(9)? {
            Some(0) => return Err(CodecError::NotCanonical("no snapshots")),
            count => count.unwrap_or_default(),
        };
        let unknown = fields.finish(encoded)?;
        Ok(Self {
            clock,
            next_bucket,
            intent_epoch,
            intent_epoch_min,
            write_results,
            upload_results,
            level,
            unnamed_since,
            ungathered,
            snapshots,
            unknown,
        })
    }
}

/// The value under a group's fence key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FenceRecord {
    /// The group's epoch.
    pub(crate) epoch: Epoch,
    /// Oldest epoch that may commit.
    pub(crate) accepted_from: Epoch,
    /// Fields that newer software wrote.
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

fn narrow_epoch(epoch: u64) -> Result<Epoch, CodecError> {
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
        fields.option(3, self.first_named.as_ref());
        fields.flag(4, self.is_shared);
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let tree = fields.bytes(0)?.ok_or(CodecError::Missing(0))?;
        let tree = tree.try_into().ok().and_then(TreeId::decode).ok_or(CodecError::Invalid("tree id"))?;
        let key = encoded.slice_ref(fields.bytes(1)?.ok_or(CodecError::Missing(1))?);
        let manifest = fields.option(2)?;
        let first_named = fields.option(3)?;
        let is_shared = fields.flag(4)?;
        let unknown = fields.finish(encoded)?;
        Ok(Self { tree, key, manifest, first_named, is_shared, unknown })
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
    /// Fields that newer software wrote.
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
