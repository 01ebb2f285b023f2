//! Updates manifests, the repair index and the handoff index when shards are reported missing or repaired.

use std::collections::BTreeMap;

use env::Bug;

use super::draft::{Decision, Draft};
use super::handoff;
use super::manifest::{add_repair, remove_repair, repair_key};
use crate::command::{RepairDone, RepairedStripe, ReportMissing};
use crate::error::Error;
use crate::keys;
use crate::outcome::{Refusal, Reply};
use crate::record::{Body, Hlc, ObjectRecord, PartRecord, Segment, StripeException, WriteId, WriteRecord};
use crate::view::TreeId;

/// A record that references a segment.
enum Holder {
    /// An object or an annotation.
    Object(ObjectRecord),
    Part(PartRecord),
}

impl Holder {
    fn segment_mut(&mut self, write_id: WriteId) -> Option<&mut Segment> {
        match self {
            Self::Object(ObjectRecord { body: Body::Striped(segments), .. }) => {
                segments.iter_mut().find(|segment| segment.write_id == write_id)
            }
            Self::Object(_) => None,
            Self::Part(part) => Some(&mut part.segment).filter(|segment| segment.write_id == write_id),
        }
    }
}

pub(super) fn report_missing(draft: &mut Draft<'_>, command: &ReportMissing) -> Decision<Reply> {
    change_exceptions(draft, command.write_id, &command.stripes, |exception, missing| {
        exception.missing.extend(missing);
        exception.overrides.retain(|index, _| !missing.contains(index));
    })
}

pub(super) fn repair_done(draft: &mut Draft<'_>, command: &RepairDone) -> Decision<Reply> {
    change_exceptions(draft, command.write_id, &command.stripes, |exception, repaired| {
        for index in &repaired.at_slot {
            exception.missing.remove(index);
            exception.overrides.remove(index);
        }
        for (&index, &disk) in &repaired.elsewhere {
            exception.missing.remove(&index);
            exception.overrides.insert(index, disk);
        }
    })
}

/// The shard indices that a change to a stripe affects.
trait Shards {
    fn all_below(&self, count: usize) -> bool;
}

impl Shards for std::collections::BTreeSet<u8> {
    fn all_below(&self, count: usize) -> bool {
        self.last().is_none_or(|&last| usize::from(last) < count)
    }
}

impl Shards for RepairedStripe {
    fn all_below(&self, count: usize) -> bool {
        let elsewhere = self.elsewhere.last_key_value().is_none_or(|(&last, _)| usize::from(last) < count);
        self.at_slot.all_below(count) && elsewhere
    }
}

/// Changes which shards of some stripes of a write are missing or relocated, and updates the repair index.
fn change_exceptions<S: Shards>(
    draft: &mut Draft<'_>,
    write_id: WriteId,
    stripes: &BTreeMap<u32, S>,
    change: impl Fn(&mut StripeException, &S),
) -> Decision<Reply> {
    let write_key = keys::write(write_id);
    let write: Option<WriteRecord> = draft.read(TreeId::Internal, &write_key)?;
    // The shards of a retired write are about to be deleted, so they are not repaired.
    let mut write = write.filter(WriteRecord::is_maintained).ok_or(Refusal::NoSuchWrite)?;
    if let Some(manifest) = write.manifest.as_mut().filter(|_| !Bug::RepairInRecord.is_injected()) {
        if change_segment(draft, manifest, stripes, change)? {
            draft.put(TreeId::Internal, write_key, &write);
        }
        return Ok(Reply::Done);
    }
    let mut holder = read_holder(draft, &write)?;
    let segment =
        holder.segment_mut(write_id).ok_or(Error::Inconsistent("the owner of a write does not reference the write"))?;
    if change_segment(draft, segment, stripes, change)? {
        let key = write.key.to_vec();
        match &holder {
            Holder::Object(object) => draft.put(write.tree, key, object),
            Holder::Part(part) => draft.put(write.tree, key, part),
        }
    }
    Ok(Reply::Done)
}

/// Changes which shards a manifest lists as missing or relocated, and updates the repair index. Returns whether
/// anything changed.
fn change_segment<S: Shards>(
    draft: &mut Draft<'_>,
    segment: &mut Segment,
    stripes: &BTreeMap<u32, S>,
    change: impl Fn(&mut StripeException, &S),
) -> Decision<bool> {
    let mut changed = false;
    for (&stripe, shards) in stripes {
        if segment.stripe_count() <= stripe || !shards.all_below(segment.shard_count()) {
            return Err(Refusal::NoSuchShard { stripe }.into());
        }
        let before = segment.exceptions.get(&stripe).cloned().unwrap_or_default();
        let mut after = before.clone();
        change(&mut after, shards);
        after.since = match (before.missing.is_empty(), after.missing.is_empty()) {
            (_, true) => Hlc::ZERO,
            (true, false) => draft.now(),
            (false, false) => before.since,
        };
        if after != before {
            changed = true;
            replace_exception(draft, segment, stripe, &before, after);
        }
    }
    Ok(changed)
}

/// Reads the record that holds the only manifest of a write from before [`OWN_MANIFESTS`](crate::level::OWN_MANIFESTS).
fn read_holder(draft: &Draft<'_>, write: &WriteRecord) -> Decision<Holder> {
    let holder = match write.tree {
        TreeId::Objects(_) => draft.read(write.tree, &write.key)?.map(Holder::Object),
        TreeId::Uploads(_) => draft.read(write.tree, &write.key)?.map(Holder::Part),
        TreeId::Internal | TreeId::Catalog | TreeId::Events | TreeId::Receipts(_) => None,
    };
    Ok(holder.ok_or(Error::Inconsistent("the owner of a write does not exist"))?)
}

fn replace_exception(
    draft: &mut Draft<'_>,
    segment: &mut Segment,
    stripe: u32,
    before: &StripeException,
    after: StripeException,
) {
    assert!(stripe < segment.stripe_count(), "a manifest has exceptions only for its own stripes");
    debug_assert!(
        after.missing.iter().all(|index| !after.overrides.contains_key(index)),
        "a shard is never both missing and on a handoff disk"
    );
    let same_place = repair_key(segment, stripe, before) == repair_key(segment, stripe, &after);
    if !same_place {
        remove_repair(draft, segment, stripe, before);
    }
    add_repair(draft, segment, stripe, &after);
    if after.overrides.is_empty() {
        handoff::remove(draft, segment, stripe, before);
    }
    handoff::add(draft, segment, stripe, &after);
    let without_effect = after.missing.is_empty() && after.overrides.is_empty();
    if without_effect {
        segment.exceptions.remove(&stripe);
    } else {
        segment.exceptions.insert(stripe, after);
    }
}
