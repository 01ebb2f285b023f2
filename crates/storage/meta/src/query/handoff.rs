//! Queries of the handoff index, which lists the stripes that have shards on handoff disks.

use super::scan;
use crate::error::{Error, Result};
use crate::keys;
use crate::level;
use crate::record::{HandoffRecord, Segment, StateRecord, StripeException, StripeSlot, WriteId};
use crate::view::{TreeId, View, decode, read};

/// A stripe that has shards on handoff disks.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct HandoffEntry {
    /// The placement group and its epoch, as the manifest records them.
    pub slot: StripeSlot,
    /// The layout.
    pub write_id: WriteId,
    /// Stripe number.
    pub stripe: u32,
    /// The stripe's handoff shards and missing shards.
    pub exception: StripeException,
}

impl HandoffEntry {
    /// Returns the entries that the manifest of a live layout requires.
    pub fn required_by(segment: &Segment) -> impl Iterator<Item = Self> {
        let exceptions = segment.exceptions.iter().filter(|(_, exception)| !exception.overrides.is_empty());
        exceptions.filter_map(|(&stripe, exception)| {
            let slot = *segment.slots.get(stripe as usize)?;
            Some(Self { slot, write_id: segment.write_id, stripe, exception: exception.clone() })
        })
    }

    fn key(&self) -> Vec<u8> {
        keys::handoff(self.slot.group, self.write_id, self.stripe)
    }
}

/// Returns up to `limit` entries of the handoff index that follow the entry `after`, ordered by recorded placement
/// group, layout and stripe.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn handoffs(view: &dyn View, after: Option<&HandoffEntry>, limit: usize) -> Result<Vec<HandoffEntry>> {
    let start = after.map(|entry| keys::just_above(entry.key()));
    scan(view, TreeId::Internal, &keys::HANDOFFS, start, limit, |key, value| {
        let (group, write_id, stripe) =
            keys::parse_handoff(key).ok_or(Error::Inconsistent("malformed key in the handoff index"))?;
        let HandoffRecord { epoch, exception, .. } = decode(TreeId::Internal, key, value)?;
        Ok(HandoffEntry { slot: StripeSlot { group, epoch }, write_id, stripe, exception })
    })
}

/// Returns whether the handoff index has exactly this entry.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn has_handoff(view: &dyn View, entry: &HandoffEntry) -> Result<bool> {
    let record: Option<HandoffRecord> = read(view, TreeId::Internal, &entry.key())?;
    Ok(record.is_some_and(|record| record.epoch == entry.slot.epoch && record.exception == entry.exception))
}

/// Returns whether the handoff index lists every stripe with a handoff shard. That is false below
/// [`level::HANDOFF_INDEX`], and at that level until [`crate::command::IndexHandoffs`] has finished.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn are_handoffs_indexed(view: &dyn View) -> Result<bool> {
    let state: StateRecord = read(view, TreeId::Internal, &keys::state())?.unwrap_or_default();
    Ok(level::HANDOFF_INDEX <= state.level && state.unindexed.is_none())
}
