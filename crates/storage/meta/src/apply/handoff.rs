//! Maintains the handoff index, which lists each stripe of a live layout that has a shard on a handoff disk.
//!
//! Every change of a manifest updates the index from [`level::HANDOFF_INDEX`] on. One resumable pass adds the stripes
//! from before that level. Both may write the same entry, which is a function of the manifest alone.

use env::Bug;

use super::draft::{Decision, Draft};
use crate::command::IndexHandoffs;
use crate::error::Error;
use crate::keys;
use crate::level;
use crate::outcome::Reply;
use crate::query::Manifests;
use crate::record::{HandoffRecord, Segment, StripeException, StripeSlot, UnknownFields, WriteRecord};
use crate::view::{TreeId, decode};

/// Adds a stripe to the handoff index or updates its entry, if it has a handoff shard.
pub(super) fn add(draft: &mut Draft<'_>, segment: &Segment, stripe: u32, exception: &StripeException) {
    let Some(StripeSlot { group, epoch }) = indexed_slot(draft, segment, stripe, exception) else { return };
    if !Bug::HandoffNotIndexed.is_injected() {
        let record = HandoffRecord { epoch, exception: exception.clone(), unknown: UnknownFields::default() };
        draft.put(TreeId::Internal, keys::handoff(group, segment.write_id, stripe), &record);
    }
}

/// Removes a stripe from the handoff index, if it has a handoff shard.
pub(super) fn remove(draft: &mut Draft<'_>, segment: &Segment, stripe: u32, exception: &StripeException) {
    if let Some(slot) = indexed_slot(draft, segment, stripe, exception) {
        draft.remove(TreeId::Internal, keys::handoff(slot.group, segment.write_id, stripe));
    }
}

/// Returns where a stripe was written, if the stripe belongs in the index.
fn indexed_slot(draft: &Draft<'_>, segment: &Segment, stripe: u32, exception: &StripeException) -> Option<StripeSlot> {
    let is_indexed = level::HANDOFF_INDEX <= draft.state.level && !exception.overrides.is_empty();
    segment.slots.get(stripe as usize).copied().filter(|_| is_indexed)
}

/// Adds the stripes of the next layouts from before the index.
pub(super) fn index(draft: &mut Draft<'_>, command: &IndexHandoffs) -> Decision<Reply> {
    let Some(from) = draft.state.unindexed.take() else { return Ok(Reply::Drained { finished: true }) };
    let prefix = keys::writes();
    let mut cursor = draft.view().cursor(TreeId::Internal)?;
    cursor.seek(&keys::write(from))?;
    let mut manifests = Manifests::of(draft.view());
    let mut seen = 0;
    while let Some((key, value)) = cursor.next()?.filter(|(key, _)| key.starts_with(&prefix)) {
        let write_id = keys::parse_write(&key).ok_or(Error::Inconsistent("malformed key in the write index"))?;
        if command.limit.max(1) <= seen {
            draft.state.unindexed = Some(write_id);
            break;
        }
        seen += 1;
        let record: WriteRecord = decode(TreeId::Internal, &key, &value)?;
        if !record.is_retired() {
            let segment = manifests.find_by(record, write_id)?;
            for (&stripe, exception) in &segment.exceptions {
                add(draft, segment, stripe, exception);
            }
        }
    }
    Ok(Reply::Drained { finished: draft.state.unindexed.is_none() })
}
