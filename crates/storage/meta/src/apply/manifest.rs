//! Manifests: validation at commit, and the bookkeeping for adding and dropping references to a segment.
//!
//! Three invariants hold for every segment that an object, a part or the retire list references:
//!
//! * The write index has an entry for it.
//! * Each of its stripes with missing shards is in the repair index (I7). Retired segments have no entries there.
//! * Its write is not pinned.
//!
//! **When shards are deleted.** Any number of records may reference a write, and there are no reference counts. (The
//! identifiers call a reference a "name".) Dropping a reference ([`drop_name`]) retires the write if it is not marked
//! as shared and was first referenced after the tree was last copied, because no other reference can exist then.
//! Otherwise the write stays until the garbage collection scan finds it unreferenced (`unreferenced`).
//!
//! A write gets its first reference once. Every further reference comes from copying a tree or a record that already
//! has one. An unreferenced write can therefore never be referenced again.

use std::collections::BTreeSet;

use env::{Bug, CoveragePoint, UnixMillis};

use super::draft::{Decision, Draft};
use crate::error::{Error, Result};
use crate::keys;
use crate::level;
use crate::outcome::{InvalidManifest, Refusal};
use crate::record::{
    FenceRecord, Hlc, IntentEpoch, PinnedWrite, RepairRecord, RetiredId, RetiredRecord, Segment, StripeException,
    UnknownFields, WriteId, WriteRecord,
};
use crate::view::TreeId;

/// Refuses a write whose shards may already have been garbage collected (`docs/internals/design.md`, *What is deleted,
/// and when*).
pub(super) fn check_intent_epoch(draft: &Draft<'_>, write_id: WriteId, epoch: IntentEpoch) -> Decision<()> {
    let minimum = draft.state.intent_epoch_min;
    let passed = epoch < minimum && !Bug::IntentEpochIgnored.is_injected();
    if passed && draft.read::<PinnedWrite>(TreeId::Internal, &keys::pinned(write_id))?.is_none() {
        CoveragePoint::PassedEpochRefused.note();
        return Err(Refusal::IntentEpochPassed { minimum }.into());
    }
    Ok(())
}

/// Refuses a segment that is inconsistent, misses the write quorum, was written at an epoch that its placement group
/// does not accept, or reuses a write id.
pub(super) fn check_segment(draft: &Draft<'_>, segment: &Segment) -> Decision<()> {
    check_shape(segment).map_err(Refusal::InvalidManifest)?;
    let quorum = segment.write_quorum();
    for (&stripe, exception) in &segment.exceptions {
        if segment.shard_count() - exception.missing.len() < quorum {
            return Err(Refusal::TooFewShards { stripe }.into());
        }
    }
    let written_at: BTreeSet<_> = segment.slots.iter().map(|slot| (slot.group, slot.epoch)).collect();
    for (group, epoch) in written_at {
        let fence: Option<FenceRecord> = draft.read(TreeId::Internal, &keys::fence(group))?;
        let accepted = fence.is_some_and(|fence| fence.accepted_from <= epoch && epoch <= fence.epoch);
        if !accepted {
            CoveragePoint::StaleGroupRefused.note();
            return Err(Refusal::StaleGroup { group, epoch }.into());
        }
    }
    if draft.read::<WriteRecord>(TreeId::Internal, &keys::write(segment.write_id))?.is_some() {
        return Err(Refusal::WriteIdUsed.into());
    }
    Ok(())
}

fn check_shape(segment: &Segment) -> std::result::Result<(), InvalidManifest> {
    let possible = segment.code_id == 0
        && 1 <= segment.data
        && segment.shard_count() <= 256
        && 1 <= segment.shard_size
        && u32::try_from(segment.slots.len()).is_ok();
    if !possible {
        return Err(InvalidManifest::Geometry);
    }
    if segment.size.div_ceil(segment.stripe_size()) != u64::from(segment.stripe_count()) {
        return Err(InvalidManifest::StripeCount);
    }
    let valid = segment.exceptions.iter().all(|(&stripe, exception)| {
        let mut indices = exception.missing.iter().chain(exception.overrides.keys());
        stripe < segment.stripe_count()
            && !(exception.missing.is_empty() && exception.overrides.is_empty())
            && indices.all(|&index| usize::from(index) < segment.shard_count())
            && !exception.missing.iter().any(|index| exception.overrides.contains_key(index))
    });
    if valid { Ok(()) } else { Err(InvalidManifest::Exception) }
}

/// Returns the segment as committed at `now`: its missing shards are recorded as missing since `now`.
pub(super) fn stamped(segment: &Segment, now: Hlc) -> Segment {
    let mut segment = segment.clone();
    for exception in segment.exceptions.values_mut() {
        exception.since = if exception.missing.is_empty() { Hlc::ZERO } else { now };
    }
    segment
}

/// Returns whether the feature level stores manifests in the write index.
fn owns_manifests(draft: &Draft<'_>) -> bool {
    level::OWN_MANIFESTS <= draft.view().level()
}

/// Registers the first reference to a new, validated and stamped segment, from the record under `key` of `tree`. Adds
/// its incomplete stripes to the repair index and unpins the write.
pub(super) fn adopt(draft: &mut Draft<'_>, segment: &Segment, tree: TreeId, key: &[u8]) -> Result<()> {
    let mut record = WriteRecord::referenced_by(tree, key.to_vec());
    if owns_manifests(draft) {
        (record.manifest, record.first_referenced) = (Some(segment.clone()), Some(draft.now()));
        if Bug::ProposerClock.is_injected() {
            record.first_referenced = Some(Hlc::from_millis(UnixMillis(draft.now().millis().0 + 1000)));
        }
    }
    draft.put(TreeId::Internal, keys::write(segment.write_id), &record);
    for (&stripe, exception) in &segment.exceptions {
        add_repair(draft, segment, stripe, exception);
    }
    let pinned = keys::pinned(segment.write_id);
    if draft.read::<PinnedWrite>(TreeId::Internal, &pinned)?.is_some() {
        draft.remove(TreeId::Internal, pinned);
    }
    Ok(())
}

/// Updates the write index: the reference to this segment has moved to the record under `key` of `tree`.
pub(super) fn move_name(draft: &mut Draft<'_>, segment: &Segment, tree: TreeId, key: &[u8]) -> Result<()> {
    let mut record = WriteRecord::referenced_by(tree, key.to_vec());
    if owns_manifests(draft) {
        let before = require_write(draft, segment.write_id)?;
        if before.is_shared || draft.shared.contains(&segment.write_id) {
            // The write index is not updated for a shared write: one command may move several references to it, and the
            // index entry can record only one.
            return Ok(());
        }
        // For a write from before the feature level `OWN_MANIFESTS`, only the moving record has the manifest.
        record.manifest = Some(before.manifest.unwrap_or_else(|| segment.clone()));
        record.first_referenced = before.first_referenced;
    }
    draft.put(TreeId::Internal, keys::write(segment.write_id), &record);
    Ok(())
}

/// Marks a segment's write as shared, because the record under `key` of `tree` is about to reference it too. A command
/// must call this before it moves or drops any reference: the version that the copy replaces may have the same write.
pub(super) fn share(draft: &mut Draft<'_>, segment: &Segment, tree: TreeId, key: &[u8]) -> Result<()> {
    let before = require_write(draft, segment.write_id)?;
    if before.manifest.is_none() {
        return Err(Error::Inconsistent("a copied write has no manifest"));
    }
    if draft.shared.insert(segment.write_id) {
        let record = WriteRecord { tree, key: key.to_vec().into(), is_shared: true, ..before };
        draft.put(TreeId::Internal, keys::write(segment.write_id), &record);
    }
    Ok(())
}

fn require_write(draft: &Draft<'_>, write_id: WriteId) -> Result<WriteRecord> {
    let record = draft.read(TreeId::Internal, &keys::write(write_id))?;
    record.ok_or(Error::Inconsistent("a referenced write is missing from the write index"))
}

/// Drops a reference to this segment from a tree that was last copied at `copied`. Retires the write, unless a copy may
/// still reference it. In that case a garbage collection scan is requested instead.
pub(super) fn drop_name(draft: &mut Draft<'_>, segment: &Segment, copied: Option<Hlc>) -> Result<()> {
    if !owns_manifests(draft) {
        retire(draft, segment);
        return Ok(());
    }
    let WriteRecord { manifest, first_referenced, is_shared, .. } = require_write(draft, segment.write_id)?;
    let may_be_copied =
        copied.is_some_and(|copied| first_referenced.is_none_or(|first_referenced| first_referenced < copied));
    let is_shared = is_shared && !Bug::MarksIgnored.is_injected();
    let becomes_shared = draft.shared.contains(&segment.write_id) && !Bug::DropDecidedAtOnce.is_injected();
    if may_be_copied || is_shared || becomes_shared {
        draft.state.unreferenced_since = Some(draft.now());
    } else {
        retire(draft, manifest.as_ref().unwrap_or(segment));
    }
    Ok(())
}

/// Moves an unreferenced segment to the retire list, where it waits for the deletion of its shards.
pub(super) fn retire(draft: &mut Draft<'_>, segment: &Segment) {
    for (&stripe, exception) in &segment.exceptions {
        remove_repair(draft, segment, stripe, exception);
    }
    let key = keys::retired(RetiredId { index: draft.index(), write_id: segment.write_id });
    let write = WriteRecord::referenced_by(TreeId::Internal, key.clone());
    draft.put(TreeId::Internal, keys::write(segment.write_id), &write);
    let record = RetiredRecord { segment: segment.clone(), unknown: UnknownFields::default() };
    draft.put(TreeId::Internal, key, &record);
}

/// Adds a stripe to the repair index, if any of its shards is missing.
pub(super) fn add_repair(draft: &mut Draft<'_>, segment: &Segment, stripe: u32, exception: &StripeException) {
    if !exception.missing.is_empty() {
        let record = RepairRecord { missing: exception.missing.clone(), unknown: UnknownFields::default() };
        draft.put(TreeId::Internal, repair_key(segment, stripe, exception), &record);
    }
}

/// Removes a stripe from the repair index, if it is there.
pub(super) fn remove_repair(draft: &mut Draft<'_>, segment: &Segment, stripe: u32, exception: &StripeException) {
    if !exception.missing.is_empty() {
        draft.remove(TreeId::Internal, repair_key(segment, stripe, exception));
    }
}

/// Returns a stripe's key in the repair index. The key is a function of the manifest, so no reverse index is needed.
pub(super) fn repair_key(segment: &Segment, stripe: u32, exception: &StripeException) -> Vec<u8> {
    let missing_count = i16::try_from(exception.missing.len()).expect("indices of shards are below 256");
    let spare_shards = i16::from(segment.parity) - missing_count;
    keys::repair(spare_shards, exception.since, segment.write_id, stripe)
}
