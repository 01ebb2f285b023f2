//! Bundles: writes that hold the bodies of many small objects. Each such body is a member.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use env::UnixMillis;
use serde::{Deserialize, Serialize};

use super::{Record, UnknownFields, WriteId};
use crate::codec::{FieldReader, FieldWriter, Input, Value, write_varint};
use crate::error::CodecError;

/// The number of consecutive member numbers that belong to one bundle.
pub const BUNDLE_WIDTH: u16 = 256;

/// Bodies up to this size stay in the tree of their bucket, in bytes. A member would save less than it costs.
pub const UNBUNDLED_SIZE_MAX: u64 = 256;

/// The size of the checksum that precedes each member in its bundle, in bytes.
pub const MEMBER_CHECKSUM_SIZE: u64 = 16;

/// The number of a member. A history never reuses a number, and the bytes of a member never change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MemberId(pub u64);

/// The number of a bundle.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BundleId(pub u64);

impl MemberId {
    /// Returns the bundle to which the member belongs.
    pub fn bundle(self) -> BundleId {
        BundleId(self.0 / u64::from(BUNDLE_WIDTH))
    }

    /// Returns the member's position in its bundle.
    pub fn position(self) -> u8 {
        self.0.to_le_bytes()[0]
    }
}

impl BundleId {
    /// Returns the member at `position` of the bundle.
    pub fn member(self, position: u8) -> MemberId {
        MemberId(self.0.saturating_mul(u64::from(BUNDLE_WIDTH)) | u64::from(position))
    }

    /// Returns the following bundle.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

/// The member counter, and the totals of all members. Sizes are those of the stored bodies, without checksums.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bundling {
    /// The number that the next member gets.
    pub next_member: MemberId,
    /// The last position of a bundle that is used. It is 255, except in tests.
    pub last_position: u8,
    /// The bytes of the members that wait in the metadata.
    pub waiting_bytes: u64,
    /// The bytes of the live members in the writes of bundles.
    pub packed_bytes: u64,
    /// The bytes of the dead members in the writes of bundles.
    pub dead_bytes: u64,
}

impl Bundling {
    /// Returns the bundle that takes new members. All earlier bundles are closed.
    pub fn open_bundle(&self) -> BundleId {
        self.next_member.bundle()
    }

    /// Returns the next member number and advances the counter.
    pub(crate) fn take_number(&mut self) -> MemberId {
        let member = self.next_member;
        let is_last = self.last_position <= member.position();
        self.next_member = if is_last { member.bundle().next().member(0) } else { MemberId(member.0 + 1) };
        member
    }
}

/// A member in the write of its bundle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PackedMember {
    /// The size of the member's body, in bytes.
    pub size: u32,
    /// Whether these bytes are no longer needed.
    pub is_dead: bool,
}

/// A packed bundle. It has at least one live member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BundleRecord {
    /// The write that holds the members.
    pub write_id: WriteId,
    /// The members in the write, by position.
    pub members: BTreeMap<u8, PackedMember>,
    /// The confirmed time at which the first of these members died.
    pub dead_since: Option<UnixMillis>,
    /// Unknown fields from a newer release, which are preserved.
    pub unknown: UnknownFields,
}

impl BundleRecord {
    /// Iterates over the members with their ranges in the write. A range includes the member's checksum.
    pub fn ranges(&self) -> impl Iterator<Item = (u8, PackedMember, Range<u64>)> {
        self.members.iter().scan(0, |end: &mut u64, (position, member)| {
            let start = *end;
            *end += MEMBER_CHECKSUM_SIZE + u64::from(member.size);
            Some((*position, *member, start..*end))
        })
    }

    /// Iterates over the positions and ranges of the live members.
    pub fn live_ranges(&self) -> impl Iterator<Item = (u8, Range<u64>)> {
        self.ranges().filter(|(_, member, _)| !member.is_dead).map(|(position, _, range)| (position, range))
    }

    /// Returns the bytes of the live members.
    pub fn live_bytes(&self) -> u64 {
        self.members.values().filter(|member| !member.is_dead).map(|member| u64::from(member.size)).sum()
    }

    /// Returns the bytes of the dead members.
    pub fn dead_bytes(&self) -> u64 {
        self.members.values().filter(|member| member.is_dead).map(|member| u64::from(member.size)).sum()
    }

    /// Returns whether at least a third of the bytes are dead.
    pub fn is_sparse(&self) -> bool {
        self.live_bytes() <= 2 * self.dead_bytes()
    }
}

impl Record for BundleRecord {
    const KIND: u8 = 0x64;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(0, &self.write_id);
        fields.value(1, &self.members);
        fields.option(2, self.dead_since.map(|since| since.0).as_ref());
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let write_id = fields.value(0)?;
        let members = fields.value(1)?;
        let dead_since = fields.option(2)?.map(UnixMillis);
        let unknown = fields.finish(encoded)?;
        Ok(Self { write_id, members, dead_since, unknown })
    }
}

/// The size of a bitmap with one bit for each position of a bundle, in bytes.
const BITMAP_SIZE: usize = BUNDLE_WIDTH as usize / 8;

impl Value for BTreeMap<u8, PackedMember> {
    fn write(&self, out: &mut Vec<u8>) {
        let mut present = [0_u8; BITMAP_SIZE];
        self.keys().for_each(|position| present[usize::from(position / 8)] |= 1 << (position % 8));
        out.extend_from_slice(&present);
        self.values().for_each(|member| write_varint(u64::from(member.size) << 1 | u64::from(member.is_dead), out));
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        let present: [u8; BITMAP_SIZE] = input.array()?;
        let positions = (0..=u8::MAX).filter(|position| present[usize::from(position / 8)] & 1 << (position % 8) != 0);
        let read = |position| {
            let value = input.varint()?;
            let size = u32::try_from(value >> 1).map_err(|_| CodecError::Invalid("size of a member"))?;
            Ok((position, PackedMember { size, is_dead: value & 1 == 1 }))
        };
        positions.map(read).collect()
    }
}

impl Value for Bundling {
    fn write(&self, out: &mut Vec<u8>) {
        write_varint(self.next_member.0, out);
        out.push(self.last_position);
        [self.waiting_bytes, self.packed_bytes, self.dead_bytes].into_iter().for_each(|bytes| write_varint(bytes, out));
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            next_member: MemberId(input.varint()?),
            last_position: input.u8()?,
            waiting_bytes: input.varint()?,
            packed_bytes: input.varint()?,
            dead_bytes: input.varint()?,
        })
    }
}
