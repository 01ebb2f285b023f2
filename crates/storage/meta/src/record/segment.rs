//! The manifest of one write: its stripes, and which of their shards are missing.

use std::collections::{BTreeMap, BTreeSet};

use placement::{DiskId, Epoch, GroupId, PoolId, StripeId};
use serde::{Deserialize, Serialize};

use super::{Coding, Hlc};
use crate::codec::{Input, Value, write_varint};
use crate::error::CodecError;

/// The unique id of one write. Every shard on every disk carries it.
///
/// Ids should start with the time (48 bits of milliseconds, then random bits). The write index then grows at its end,
/// which is much cheaper for a tree than scattered insertions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct WriteId(pub u128);

/// Where one stripe was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StripeSlot {
    /// The placement group chosen at write time.
    pub group: GroupId,
    /// The placement group's epoch at write time.
    pub epoch: Epoch,
}

/// The shards of one stripe that are missing or are not on their slot's disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StripeException {
    /// Indices of the shards that are known to be missing. Non-empty if and only if the repair index has an entry.
    pub missing: BTreeSet<u8>,
    /// When the stripe's first missing shard was reported; zero when none is missing. Assigned by apply.
    pub since: Hlc,
    /// Shards that were written to a handoff disk instead of their slot's disk.
    pub overrides: BTreeMap<u8, DiskId>,
}

/// The stripes of one write: a plain object, or one part of a multipart object.
///
/// Stripe `n` holds the bytes from `n × stripe_size()`; its data shards hold consecutive runs of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The id that the shards carry: that of the write, or that of the layout if the rewriter has copied the write.
    pub write_id: WriteId,
    /// Number of bytes.
    pub size: u64,
    /// The way in which the bytes are stored.
    pub coding: Coding,
    /// Data shards of each stripe.
    pub data: u8,
    /// Parity shards of each stripe.
    pub parity: u8,
    /// Size of a full stripe's shards, in bytes.
    pub shard_size: u32,
    /// Where each stripe was written; the position is the stripe number.
    pub slots: Vec<StripeSlot>,
    /// Stripes with missing or relocated shards, by stripe number. No entry is empty.
    pub exceptions: BTreeMap<u32, StripeException>,
}

impl Segment {
    /// Minimum encoded size of a segment, in bytes: write id, size, three bytes of geometry, shard size and two counts.
    pub(crate) const ENCODED_SIZE_MIN: usize = 23;

    /// Returns the number of data bytes in a full stripe.
    pub fn stripe_size(&self) -> u64 {
        u64::from(self.data) * u64::from(self.shard_size)
    }

    /// Returns whether both manifests describe the same write, ignoring missing and relocated shards.
    pub fn is_same_write(&self, other: &Self) -> bool {
        let Self { write_id, size, coding, data, parity, shard_size, slots, exceptions: _ } = self;
        let geometry = (coding, data, parity, shard_size);
        (write_id, size, slots) == (&other.write_id, &other.size, &other.slots)
            && geometry == (&other.coding, &other.data, &other.parity, &other.shard_size)
    }

    /// Returns the pool that stores the bytes; `None` for an empty segment, which is in no pool.
    pub fn pool(&self) -> Option<PoolId> {
        match &self.coding {
            Coding::Tier(tier) => Some(tier.pool),
            _ => self.slots.first().map(|slot| slot.group.pool()),
        }
    }

    /// Returns whether the bytes are stored at a tier. The segment then has no stripes.
    pub fn is_at_tier(&self) -> bool {
        matches!(self.coding, Coding::Tier(_))
    }

    /// Returns the number of shards in each stripe.
    pub fn shard_count(&self) -> usize {
        usize::from(self.data) + usize::from(self.parity)
    }

    /// Returns the number of stripes.
    pub fn stripe_count(&self) -> u32 {
        u32::try_from(self.slots.len()).expect("a valid segment has at most u32::MAX stripes")
    }

    /// Returns the id of a stripe, for placement and storage.
    pub fn stripe_id(&self, number: u32) -> StripeId {
        StripeId { write_id: self.write_id.0, number }
    }

    /// Returns the number of durable shards that a stripe needs to be committed: k + ⌈m/2⌉ (`docs/internals/design.md`,
    /// *A write*).
    pub fn write_quorum(&self) -> usize {
        usize::from(self.data) + usize::from(self.parity).div_ceil(2)
    }

    /// Returns how many more shards a stripe can lose; negative if it is unreadable.
    pub fn spare_shards(&self, number: u32) -> i16 {
        let missing = self.exceptions.get(&number).map_or(0, |exception| exception.missing.len());
        i16::from(self.parity) - i16::try_from(missing).expect("at most 256 shards")
    }
}

impl Value for WriteId {
    fn write(&self, out: &mut Vec<u8>) {
        self.0.write(out);
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        u128::read(input).map(Self)
    }
}

impl Value for Segment {
    fn write(&self, out: &mut Vec<u8>) {
        self.write_id.write(out);
        write_varint(self.size, out);
        out.extend_from_slice(&[self.coding.code(), self.data, self.parity]);
        write_varint(u64::from(self.shard_size), out);
        write_slots(&self.slots, out);
        write_varint(self.exceptions.len() as u64, out);
        let mut next = 0;
        for (&number, exception) in &self.exceptions {
            write_varint(u64::from(number) - next, out);
            next = u64::from(number) + 1;
            exception.write(out);
        }
        self.coding.write_parameters(out);
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        let write_id = WriteId::read(input)?;
        let size = input.varint()?;
        let [code, data, parity] = input.array()?;
        let shard_size = input.narrow("shard size")?;
        let slots = read_slots(input)?;
        let mut exceptions = BTreeMap::new();
        let mut next: u32 = 0;
        for _ in 0..input.count(StripeException::ENCODED_SIZE_MIN)? {
            let skipped: u32 = input.narrow("stripe number")?;
            let number = next.checked_add(skipped).ok_or(CodecError::Invalid("stripe number"))?;
            next = number.checked_add(1).ok_or(CodecError::Invalid("stripe number"))?;
            exceptions.insert(number, StripeException::read(input)?);
        }
        let coding = Coding::read(code, input)?;
        Ok(Self { write_id, size, coding, data, parity, shard_size, slots, exceptions })
    }
}

impl Segment {
    /// Reads only the `size` field of an encoded segment.
    pub(crate) fn read_size(input: &mut Input<'_>) -> Result<u64, CodecError> {
        WriteId::read(input)?;
        input.varint()
    }
}

/// Encodes each stripe's placement group, then the groups' epochs run-length encoded. The stripes of a write are spread
/// over all groups, but mostly share one epoch.
fn write_slots(slots: &[StripeSlot], out: &mut Vec<u8>) {
    write_varint(slots.len() as u64, out);
    for slot in slots {
        write_varint(u64::from(slot.group.0), out);
    }
    for run in slots.chunk_by(|left, right| left.epoch == right.epoch) {
        write_varint(run.len() as u64, out);
        write_varint(u64::from(run[0].epoch.0), out);
    }
}

fn read_slots(input: &mut Input<'_>) -> Result<Vec<StripeSlot>, CodecError> {
    let count = input.count(1)?;
    let mut slots = Vec::with_capacity(count);
    for _ in 0..count {
        slots.push(StripeSlot { group: GroupId(input.narrow("group")?), epoch: Epoch(0) });
    }
    let mut rest = slots.as_mut_slice();
    let mut previous = None;
    while !rest.is_empty() {
        let size: usize = input.narrow("run of epochs")?;
        let epoch = Epoch(input.narrow("epoch")?);
        if size == 0 || previous == Some(epoch) {
            return Err(CodecError::NotCanonical("run of epochs"));
        }
        let (run, behind) = rest.split_at_mut_checked(size).ok_or(CodecError::Invalid("run of epochs"))?;
        run.iter_mut().for_each(|slot| slot.epoch = epoch);
        rest = behind;
        previous = Some(epoch);
    }
    Ok(slots)
}

impl StripeException {
    /// Minimum encoded size of a stripe exception, in bytes: one byte for the distance from the previous stripe number,
    /// the timestamp, and two counts.
    const ENCODED_SIZE_MIN: usize = 11;
}

impl Value for StripeException {
    fn write(&self, out: &mut Vec<u8>) {
        self.since.write(out);
        self.missing.write(out);
        write_varint(self.overrides.len() as u64, out);
        for (&index, disk) in &self.overrides {
            out.push(index);
            disk.0.write(out);
        }
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        let since = Hlc::read(input)?;
        let missing = BTreeSet::read(input)?;
        let mut overrides = BTreeMap::new();
        for _ in 0..input.count(17)? {
            let index = input.u8()?;
            if overrides.last_key_value().is_some_and(|(&last, _)| index <= last) {
                return Err(CodecError::NotCanonical("order of shards"));
            }
            overrides.insert(index, DiskId(u128::read(input)?));
        }
        Ok(Self { missing, since, overrides })
    }
}

/// Shard indices.
impl Value for BTreeSet<u8> {
    fn write(&self, out: &mut Vec<u8>) {
        write_varint(self.len() as u64, out);
        out.extend(self);
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        let count = input.count(1)?;
        let indices = input.take(count)?;
        if !indices.is_sorted_by(|left, right| left < right) {
            return Err(CodecError::NotCanonical("order of shards"));
        }
        Ok(indices.iter().copied().collect())
    }
}
