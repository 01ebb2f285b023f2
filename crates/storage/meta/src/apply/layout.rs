//! Switches a write from one layout to another, and frees the replaced layouts.
//!
//! A switch changes no record of an object or part. It moves the write's entry from the write index to the write's
//! forward, enters the new layout into the write index, and puts the old layout on its pool's deletion list. The old
//! layout stays in the write index until it is freed, which protects its shards from orphan collection.

use env::Bug;

use super::draft::{Decision, Draft};
use super::manifest;
use crate::command::{FreeLayouts, SwitchLayout};
use crate::error::Result;
use crate::keys;
use crate::outcome::{InvalidManifest, Refusal, Reply};
use crate::record::{Body, Coding, ObjectRecord, Segment, WriteId, WriteRecord};
use crate::view::TreeId;

pub(super) fn switch(draft: &mut Draft<'_>, command: &SwitchLayout) -> Decision<Reply> {
    let SwitchLayout { write_id, old_layout, layout: ref new, .. } = *command;
    let classes = draft.require_classes()?;
    let write = manifest::read_write(draft, write_id)?.filter(|write| write.record.is_referenced());
    let write = write.ok_or(Refusal::NoSuchWrite)?;
    let mut old = manifest::present_layout(draft, &write)?.ok_or(Refusal::Preparing)?;
    if write.record.layout == Some(new.write_id) {
        return Ok(Reply::Done);
    }
    if Bug::SwitchWithoutCompare.is_injected() {
        old.write_id = old_layout;
    }
    if old.write_id != old_layout {
        return Err(Refusal::LayoutChanged.into());
    }
    let home = classes.home(write.record.class, write.record.restored_until, draft.confirmed());
    if new.size == 0 || new.pool() != Some(home) || new.is_at_tier() != classes.tier(home).is_some() {
        return Err(Refusal::NotHome.into());
    }
    check_copy(draft, &old, command)?;

    manifest::enter_deletion(draft, &old);
    let entry = WriteRecord::referenced_by(TreeId::Internal, keys::forward(write_id));
    let adopted = if Bug::SwitchAtQuorum.is_injected() { manifest::stamped(new, draft.now()) } else { new.clone() };
    draft.put(TreeId::Internal, keys::write(new.write_id), &WriteRecord { manifest: Some(adopted), ..entry });
    manifest::unpin(draft, new.write_id)?;
    if Bug::SwitchEditsRecords.is_injected() {
        edit_record(draft, &write.record, write_id, new)?;
    }
    let forward = WriteRecord { manifest: None, layout: Some(new.write_id), ..write.record };
    draft.put(TreeId::Internal, keys::forward(write_id), &forward);
    Ok(Reply::Done)
}

/// Refuses a new layout that cannot replace `old`. It must be at least as safe as any commit, and complete.
fn check_copy(draft: &Draft<'_>, old: &Segment, command: &SwitchLayout) -> Decision<()> {
    let new = &command.layout;
    if new.size != old.size {
        return Err(Refusal::InvalidManifest(InvalidManifest::Size).into());
    }
    // The stripes of an encrypted write hold whole chunks only while the shard size stays a multiple of the old one.
    let keeps_chunks = 0 < new.shard_size && new.shard_size.is_multiple_of(old.shard_size);
    if !keeps_chunks && !Bug::ShardSizeNotKept.is_injected() {
        return Err(Refusal::InvalidManifest(InvalidManifest::Geometry).into());
    }
    if !new.exceptions.is_empty() && !Bug::SwitchAtQuorum.is_injected() {
        return Err(Refusal::Incomplete.into());
    }
    if Bug::SwitchUnfenced.is_injected() {
        return Ok(());
    }
    manifest::check_intent_epoch(draft, new.write_id, command.intent_epoch)?;
    let Coding::Tier(tier) = &new.coding else { return manifest::check_segment(draft, new) };
    let is_valid =
        (new.data, new.parity) == (1, 0) && new.slots.is_empty() && tier.intent_epoch == command.intent_epoch;
    if !is_valid {
        return Err(Refusal::InvalidManifest(InvalidManifest::Geometry).into());
    }
    manifest::check_unused(draft, new.write_id)
}

/// Performs [`Bug::SwitchEditsRecords`]: stores the new geometry in the object record that references the write.
fn edit_record(draft: &mut Draft<'_>, entry: &WriteRecord, write_id: WriteId, new: &Segment) -> Result<()> {
    let TreeId::Objects(_) = entry.tree else { return Ok(()) };
    let Ok(Some(mut object)) = draft.read::<ObjectRecord>(entry.tree, &entry.key) else { return Ok(()) };
    if let Body::Striped(segments) = &mut object.body {
        let named = segments.iter_mut().filter(|segment| segment.write_id == write_id);
        named.for_each(|segment| *segment = Segment { write_id, ..new.clone() });
    }
    draft.put(entry.tree, entry.key.to_vec(), &object);
    Ok(())
}

pub(super) fn free(draft: &mut Draft<'_>, command: &FreeLayouts) -> Decision<Reply> {
    for &id in &command.layouts {
        let key = keys::deletion(id);
        if draft.holds(TreeId::Internal, &key)? {
            draft.remove(TreeId::Internal, keys::write(id.layout));
            draft.remove(TreeId::Internal, key);
        }
    }
    Ok(Reply::Done)
}
