//! Manifests: validation at commit, and the bookkeeping for adding and dropping references to a segment.
//!
//! Three invariants hold for every segment that an object, a part or the retire list references:
//!
//! * The write index has an entry for it.
//! * Each of its stripes with missing shards is in the repair index (I7), and each with handoff shards is in the
//!   handoff index (`handoff`). Retired segments have no entries there.
//! * Its write is not pinned.
//!
//! **When shards are deleted.** Any number of records may reference a write, and there are no reference counts. (The
//! identifiers call a reference a "name".) Dropping a reference ([`drop_name`]) retires the write if it is not marked
//! as shared and was first referenced after the tree was last copied, because no other reference can exist then.
//! Otherwise the write stays until the garbage collection scan finds it unreferenced (`unreferenced`).
//!
//! A write gets its first reference once. Every further reference comes from copying a tree or a record that already
//! has one. An unreferenced write can therefore never be referenced again.
//!
//! **Rewritten writes.** The entry of a rewritten write is its forward (`layout`). The manifest in a record then
//! describes a layout that no longer exists. Every function here therefore looks for the forward first.

use std::collections::BTreeSet;

use env::{Bug, CoveragePoint, UnixMillis};

use super::draft::{Decision, Draft};
use super::{handoff, pool};
use crate::error::{Error, Result};
use crate::keys;
use crate::level;
use crate::outcome::{InvalidManifest, Refusal};
use crate::query;
use crate::record::{
    Coding, DeletionId, FenceRecord, Hlc, IntentEpoch, PinnedWrite, RepairRecord, RetiredId, RetiredRecord, Segment,
    StorageClass, StripeException, UnknownFields, WriteId, WriteRecord,
};
use crate::view::TreeId;

/// The entry of a write: its forward if it was rewritten, and otherwise its entry in the write index.
pub(super) struct Write {
    key: Vec<u8>,
    pub(super) record: WriteRecord,
}

impl Write {
    /// Returns whether the write was first referenced before a tree was last copied at `copied`.
    pub(super) fn predates(&self, copied: Option<Hlc>) -> bool {
        copied.is_some_and(|copied| self.record.first_referenced.is_none_or(|first| first < copied))
    }
}

/// Returns the entry of a write; `None` if the id is unknown.
pub(super) fn read_write(draft: &Draft<'_>, write_id: WriteId) -> Result<Option<Write>> {
    let forward = draft.state.has_pools().then(|| keys::forward(write_id));
    for key in forward.into_iter().chain([keys::write(write_id)]) {
        if let Some(record) = draft.read::<WriteRecord>(TreeId::Internal, &key)? {
            debug_assert!(
                record.manifest.as_ref().is_none_or(|manifest| manifest.write_id == write_id),
                "the entry of a write holds the manifest of that write"
            );
            debug_assert!(record.layout.is_none() || record.manifest.is_none(), "a forward holds no manifest");
            return Ok(Some(Write { key, record }));
        }
    }
    Ok(None)
}

/// Stores the changed entry of a write under the key from which it was read.
pub(super) fn put_write(draft: &mut Draft<'_>, write: &Write) {
    draft.put(TreeId::Internal, write.key.clone(), &write.record);
}

/// Returns the manifest of a write's present layout; `None` if only the record that references the write has it.
pub(super) fn present_layout(draft: &Draft<'_>, write: &Write) -> Result<Option<Segment>> {
    match write.record.layout {
        Some(layout) => query::later_layout(draft.view(), layout).map(Some),
        None => Ok(write.record.manifest.clone()),
    }
}

/// Refuses a write whose shards may already have been garbage collected (`docs/internals/design.md`, *Garbage
/// collection*).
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
/// does not accept, is in a sealed pool, or reuses a write id.
pub(super) fn check_segment(draft: &Draft<'_>, segment: &Segment) -> Decision<()> {
    check_shape(segment).map_err(Refusal::InvalidManifest)?;
    check_coding(draft, segment).map_err(Refusal::InvalidManifest)?;
    if let Some(pool) = segment.pool() {
        pool::check_unsealed(draft, pool)?;
    }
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
    if segment.slots.iter().any(|slot| Some(slot.group.pool()) != segment.pool()) {
        return Err(Refusal::InvalidManifest(InvalidManifest::Geometry).into());
    }
    check_unused(draft, segment.write_id)
}

/// Refuses an id that a write or a layout has.
pub(super) fn check_unused(draft: &Draft<'_>, write_id: WriteId) -> Decision<()> {
    if read_write(draft, write_id)?.is_some() { Err(Refusal::WriteIdUsed.into()) } else { Ok(()) }
}

/// Checks that the stripes of a well-shaped segment are plain, or are compressed to plausible sizes.
fn check_coding(draft: &Draft<'_>, segment: &Segment) -> std::result::Result<(), InvalidManifest> {
    match &segment.coding {
        Coding::Plain => Ok(()),
        Coding::Compressed { stored_sizes } if level::CLASSES <= draft.view().level() => {
            let stripe_size = segment.stripe_size();
            let fits = |(stored, number): (&u32, u64)| {
                (1..=stripe_size.min(segment.size - number * stripe_size)).contains(&u64::from(*stored))
            };
            let is_valid = stored_sizes.len() == segment.slots.len() && stored_sizes.iter().zip(0..).all(fits);
            if is_valid { Ok(()) } else { Err(InvalidManifest::Size) }
        }
        Coding::Compressed { .. } | Coding::Tier(_) | Coding::Unknown(_) => Err(InvalidManifest::Geometry),
    }
}

fn check_shape(segment: &Segment) -> std::result::Result<(), InvalidManifest> {
    let possible = 1 <= segment.data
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
/// its incomplete stripes to the repair and handoff indexes, and unpins the write. The write gets the storage class
/// `class`.
pub(super) fn adopt(
    draft: &mut Draft<'_>,
    segment: &Segment,
    tree: TreeId,
    key: &[u8],
    class: StorageClass,
) -> Result<()> {
    assert!(check_shape(segment).is_ok(), "a segment is validated before it is adopted");
    let mut record = WriteRecord::referenced_by(tree, key.to_vec());
    if level::CLASSES <= draft.view().level() {
        record.class = class;
    }
    if owns_manifests(draft) {
        (record.manifest, record.first_referenced) = (Some(segment.clone()), Some(draft.now()));
        if Bug::ProposerClock.is_injected() {
            record.first_referenced = Some(Hlc::from_millis(UnixMillis(draft.now().millis().0 + 1000)));
        }
    }
    draft.put(TreeId::Internal, keys::write(segment.write_id), &record);
    for (&stripe, exception) in &segment.exceptions {
        let shards_written = segment.shard_count() - exception.missing.len();
        assert!(segment.write_quorum() <= shards_written, "every committed stripe has a write quorum");
        add_repair(draft, segment, stripe, exception);
        handoff::add(draft, segment, stripe, exception);
    }
    unpin(draft, segment.write_id)
}

/// Removes the pin of a write, if it has one.
pub(super) fn unpin(draft: &mut Draft<'_>, write_id: WriteId) -> Result<()> {
    let pinned = keys::pinned(write_id);
    if draft.holds(TreeId::Internal, &pinned)? {
        draft.remove(TreeId::Internal, pinned);
    }
    Ok(())
}

/// Updates the write index: the reference to this segment has moved to the record under `key` of `tree`.
pub(super) fn move_name(draft: &mut Draft<'_>, segment: &Segment, tree: TreeId, key: &[u8]) -> Result<()> {
    if !owns_manifests(draft) {
        draft.put(TreeId::Internal, keys::write(segment.write_id), &WriteRecord::referenced_by(tree, key.to_vec()));
        return Ok(());
    }
    let mut write = require_write(draft, segment.write_id)?;
    let record = &mut write.record;
    if record.is_shared || draft.shared.contains(&segment.write_id) {
        // The write index is not updated for a shared write: one command may move several references to it, and the
        // index entry can record only one.
        return Ok(());
    }
    (record.tree, record.key) = (tree, key.to_vec().into());
    if record.layout.is_none() {
        // For a write from before the feature level `OWN_MANIFESTS`, only the moving record has the manifest.
        record.manifest.get_or_insert_with(|| segment.clone());
    }
    if Bug::MoveNameForgetsClass.is_injected() {
        record.class = StorageClass::Standard;
    }
    put_write(draft, &write);
    Ok(())
}

/// Marks a segment's write as shared, because the record under `key` of `tree` is about to reference it too. A command
/// must call this before it moves or drops any reference: the version that the copy replaces may have the same write.
pub(super) fn share(draft: &mut Draft<'_>, segment: &Segment, tree: TreeId, key: &[u8]) -> Result<()> {
    let mut write = require_write(draft, segment.write_id)?;
    if write.record.manifest.is_none() && write.record.layout.is_none() {
        return Err(Error::Inconsistent("a copied write has no manifest"));
    }
    if draft.shared.insert(segment.write_id) {
        let last_shared = (level::SHARED_TRANSITIONS <= draft.view().level()).then(|| draft.now());
        write.record = WriteRecord { tree, key: key.to_vec().into(), is_shared: true, last_shared, ..write.record };
        put_write(draft, &write);
    }
    Ok(())
}

/// Returns the entry of a write that a record references.
pub(super) fn require_write(draft: &Draft<'_>, write_id: WriteId) -> Result<Write> {
    let write = read_write(draft, write_id)?;
    let write = write.ok_or(Error::Inconsistent("a referenced write is missing from the write index"))?;
    debug_assert!(write.record.is_referenced(), "a write that a record references is not retired");
    Ok(write)
}

/// Drops a reference to this segment from a tree that was last copied at `copied`. Retires the write, unless a copy may
/// still reference it. In that case a garbage collection scan is requested instead.
pub(super) fn drop_name(draft: &mut Draft<'_>, segment: &Segment, copied: Option<Hlc>) -> Result<()> {
    if !owns_manifests(draft) {
        enter_retire_list(draft, segment);
        return Ok(());
    }
    let write = require_write(draft, segment.write_id)?;
    let is_shared = write.record.is_shared && !Bug::MarksIgnored.is_injected();
    let becomes_shared = draft.shared.contains(&segment.write_id) && !Bug::DropDecidedAtOnce.is_injected();
    if write.predates(copied) || is_shared || becomes_shared {
        draft.state.unreferenced_since = Some(draft.now());
    } else {
        let layout = present_layout(draft, &write)?;
        debug_assert!(
            layout.as_ref().is_none_or(|layout| layout.size == segment.size),
            "every layout of a write has the same size"
        );
        retire(draft, &write, layout.as_ref().unwrap_or(segment));
    }
    Ok(())
}

/// Retires an unreferenced write: removes its forward, and lists its present `layout` for deletion.
pub(super) fn retire(draft: &mut Draft<'_>, write: &Write, layout: &Segment) {
    if write.record.layout.is_some() && Bug::RetireOverlooksForward.is_injected() {
        return;
    }
    remove_forward(draft, write);
    // An entry of the retire list may be freed without a confirmed deletion, because orphan collection finds the
    // remaining shards. A tier has no orphan collection.
    if layout.is_at_tier() { enter_deletion(draft, layout) } else { enter_retire_list(draft, layout) }
}

/// Removes the forward of a write, if it has one.
pub(super) fn remove_forward(draft: &mut Draft<'_>, write: &Write) {
    if write.record.layout.is_some() {
        draft.remove(TreeId::Internal, write.key.clone());
    }
}

/// Moves a layout to the retire list, where it waits until no reader needs its shards.
fn enter_retire_list(draft: &mut Draft<'_>, layout: &Segment) {
    let key = keys::retired(RetiredId { index: draft.index(), write_id: layout.write_id });
    list_for_deletion(draft, key, layout);
}

/// Moves a layout to the deletion list of its pool, where it waits until every node has this command.
pub(super) fn enter_deletion(draft: &mut Draft<'_>, layout: &Segment) {
    let id = DeletionId { pool: layout.pool().unwrap_or_default(), index: draft.index(), layout: layout.write_id };
    list_for_deletion(draft, keys::deletion(id), layout);
}

/// Stores a layout under `key` of a list, points its entry in the write index there, and ends its repair.
fn list_for_deletion(draft: &mut Draft<'_>, key: Vec<u8>, layout: &Segment) {
    for (&stripe, exception) in &layout.exceptions {
        remove_repair(draft, layout, stripe, exception);
        handoff::remove(draft, layout, stripe, exception);
    }
    let write = WriteRecord::referenced_by(TreeId::Internal, key.clone());
    draft.put(TreeId::Internal, keys::write(layout.write_id), &write);
    let record = RetiredRecord { segment: layout.clone(), unknown: UnknownFields::default() };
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
