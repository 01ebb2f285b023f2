//! Index entries of shards, and usage totals of extents.

use erasure::ShardIdentity;

use crate::record::{Layout, from_units, to_units};
use crate::report::ShardEntry;

/// A position in the disk's log of records, which spans all extents. Later records have higher positions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub(crate) extent: u32,
    /// In bytes.
    pub(crate) offset: u64,
}

/// The state of an index entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Live,
    /// The shard's record was found damaged. A new record of the shard repairs it.
    Damaged,
    /// The shard is deleted, and its index entry points to a tombstone.
    Deleted,
}

/// One shard's entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) position: Position,
    pub(crate) size: u32,
    pub(crate) group: u32,
    pub(crate) intent_epoch: u64,
    pub(crate) state: State,
    /// Number of the shard's records on the disk, including dead ones. The count sticks at [`COPIES_MANY`].
    pub(crate) copies: u8,
}

/// The value at which the count of a shard's records saturates. The tombstone of such a shard is kept forever, which is
/// safe.
pub(crate) const COPIES_MANY: u8 = 7;
/// Size of a packed index entry, in bytes.
pub(crate) const PACKED_SIZE: usize = 24;

/// An encoded shard identity. The encoding preserves the sort order.
pub(crate) type Key = [u8; ShardIdentity::ENCODED_SIZE];

/// An index entry packed into 24 bytes, because a large disk has hundreds of millions. Checkpoints use the same
/// encoding; see `docs/formats/disk.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Packed([u8; PACKED_SIZE]);

impl Entry {
    /// Returns the size of the entry's record, in bytes.
    pub(crate) fn record_size(&self) -> u64 {
        let layout = match self.state {
            State::Live | State::Damaged => Layout::shard(self.size as usize),
            State::Deleted => Layout::tombstone(),
        };
        layout.size as u64
    }

    /// Returns the offset at which the entry's record ends.
    pub(crate) fn record_end(&self) -> u64 {
        self.position.offset + self.record_size()
    }

    pub(crate) fn pack(&self) -> Packed {
        let state = match self.state {
            State::Live => 0,
            State::Damaged => 1,
            State::Deleted => 2,
        };
        let flags = self.size | state << 27 | u32::from(self.copies) << 29;
        let mut bytes = [0; PACKED_SIZE];
        bytes[..4].copy_from_slice(&self.position.extent.to_le_bytes());
        bytes[4..8].copy_from_slice(&to_units(self.position.offset).to_le_bytes());
        bytes[8..12].copy_from_slice(&flags.to_le_bytes());
        bytes[12..16].copy_from_slice(&self.group.to_le_bytes());
        bytes[16..].copy_from_slice(&self.intent_epoch.to_le_bytes());
        Packed(bytes)
    }
}

impl Packed {
    /// A deletion marker in a newer layer of the index, which hides the shard's entry in older layers.
    pub(crate) const GONE: Self = {
        let mut bytes = [0; PACKED_SIZE];
        bytes[11] = 3 << 3;
        Self(bytes)
    };

    /// Wraps bytes from a sorted run, which may hold any result of [`Packed::bytes`], including the deletion marker.
    pub(crate) fn from_run(bytes: [u8; PACKED_SIZE]) -> Self {
        Self(bytes)
    }

    /// Returns the unpacked index entry, or `None` for the deletion marker.
    pub(crate) fn entry(&self) -> Option<Entry> {
        (self.0[11] >> 3 & 3 != 3).then(|| self.unpack())
    }

    pub(crate) fn bytes(&self) -> &[u8; PACKED_SIZE] {
        &self.0
    }

    /// Wraps bytes from a checkpoint. Returns `None` for a deletion marker, which is invalid there.
    pub(crate) fn from_bytes(bytes: [u8; PACKED_SIZE]) -> Option<Self> {
        (bytes[11] >> 3 & 3 != 3).then_some(Self(bytes))
    }

    pub(crate) fn unpack(&self) -> Entry {
        let word = |start: usize| u32::from_le_bytes(*self.0[start..].first_chunk().expect("inside 24 bytes"));
        let flags = word(8);
        Entry {
            position: Position { extent: word(0), offset: from_units(word(4)) },
            size: flags & ((1 << 27) - 1),
            group: word(12),
            intent_epoch: u64::from(word(16)) | u64::from(word(20)) << 32,
            state: match flags >> 27 & 3 {
                0 => State::Live,
                1 => State::Damaged,
                _ => State::Deleted,
            },
            copies: self.0[11] >> 5,
        }
    }
}

/// Totals of the records in an extent that the index references.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    /// Bytes of records.
    pub(crate) bytes: u64,
    /// Number of the extent's records that the index references, damaged ones included.
    pub(crate) records: u64,
    /// Damaged records.
    pub(crate) damaged: u64,
    /// Number of the extent's indexed records that are tombstones.
    pub(crate) tombstones: u64,
}

impl Tally {
    pub(crate) fn add(&mut self, entry: &Entry) {
        self.bytes += entry.record_size();
        self.records += 1;
        self.damaged += u64::from(entry.state == State::Damaged);
        self.tombstones += u64::from(entry.state == State::Deleted);
    }

    pub(crate) fn plus(self, other: &Self) -> Self {
        Self {
            bytes: self.bytes + other.bytes,
            records: self.records + other.records,
            damaged: self.damaged + other.damaged,
            tombstones: self.tombstones + other.tombstones,
        }
    }

    /// Returns the number of shards, which excludes tombstones.
    pub(crate) fn shards(&self) -> u64 {
        self.records - self.tombstones
    }

    /// Removes an index entry from the extent's totals, which reverses `add` for the same entry.
    pub(crate) fn subtract(&mut self, entry: &Entry) {
        self.bytes -= entry.record_size();
        self.records -= 1;
        self.damaged -= u64::from(entry.state == State::Damaged);
        self.tombstones -= u64::from(entry.state == State::Deleted);
    }
}

/// The index update that results from a durable record.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Change {
    Put { identity: ShardIdentity, position: Position, size: u32, group: u32, intent_epoch: u64 },
    Delete { identity: ShardIdentity, position: Position },
}

impl Change {
    pub(crate) fn identity(&self) -> ShardIdentity {
        match self {
            Self::Put { identity, .. } | Self::Delete { identity, .. } => *identity,
        }
    }
}

impl Entry {
    /// Returns the public view of the entry, or `None` for a tombstone.
    pub(crate) fn summary(&self) -> Option<ShardEntry> {
        let damaged = match self.state {
            State::Live => false,
            State::Damaged => true,
            State::Deleted => return None,
        };
        Some(ShardEntry { size: self.size, group: self.group, intent_epoch: self.intent_epoch, damaged })
    }
}
