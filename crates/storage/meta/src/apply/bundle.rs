//! Bundles: makes members of small bodies, packs them into writes, and retires them (decision 0048).
//!
//! A live member either waits in the internal tree or is live in the write of its bundle, never both. Only
//! [`RetireMembers`] ends the life of a member. A command that drops a reference only requests a garbage collection
//! scan.
//!
//! The write of a bundle is retired here and nowhere else: when its last live member is retired or restored, or
//! when another write replaces it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use env::Bug;

use super::draft::{Decision, Draft};
use super::manifest::{self, Write};
use crate::command::{BeginBundling, BundleBodies, PackBundle, RestoreMember, RetireMembers};
use crate::error::{Error, Result};
use crate::keys;
use crate::outcome::{InvalidManifest, Refusal, Reply};
use crate::query;
use crate::record::{
    Body, BodyRecord, BundleId, BundleRecord, Bundling, MEMBER_CHECKSUM_SIZE, MemberId, PackedMember, Segment,
    StorageClass, UNBUNDLED_SIZE_MAX, UnknownFields, VersionRecord,
};
use crate::view::TreeId;

pub(super) fn begin(draft: &mut Draft<'_>, command: &BeginBundling) -> Decision<Reply> {
    draft.state.bundling.get_or_insert(Bundling { last_position: command.last_position, ..Bundling::default() });
    Ok(Reply::Done)
}

/// Stores a small body that is not empty, and returns the body for its record. Unless it becomes a member, it is stored
/// under `tree_key` of `tree`.
pub(super) fn store_body(draft: &mut Draft<'_>, tree: TreeId, tree_key: Vec<u8>, bytes: &Bytes) -> Body {
    match draft.state.bundling.as_mut().filter(|_| UNBUNDLED_SIZE_MAX < bytes.len() as u64) {
        Some(bundling) => {
            let member = bundling.take_number();
            put_waiting(draft, member, bytes);
            Body::Member(member)
        }
        None => {
            draft.put(tree, tree_key, &BodyRecord { bytes: bytes.clone(), unknown: UnknownFields::default() });
            Body::Apart
        }
    }
}

pub(super) fn bundle_bodies(draft: &mut Draft<'_>, command: &BundleBodies) -> Decision<Reply> {
    draft.state.bundling.ok_or(Refusal::NotBundling)?;
    draft.require_bucket(command.bucket)?;
    let (view, tree, mut seen) = (draft.view(), TreeId::Objects(command.bucket), BTreeSet::new());
    for (key, name) in &command.versions {
        let found = query::locate_version(view, command.bucket, key, *name)?;
        let Some((tree_key, VersionRecord::Object(object))) = found else { continue };
        if !query::is_unbundled(&object) || !seen.insert(tree_key.clone()) {
            continue;
        }
        let body_key = keys::body(key, object.version);
        let mut object = query::with_body_at(view, tree, &body_key, object)?;
        if let Body::Inline(bytes) = &object.body {
            object.body = store_body(draft, tree, body_key.clone(), bytes);
            draft.remove(tree, body_key);
            draft.put(tree, tree_key, &object);
        }
    }
    Ok(Reply::Done)
}

pub(super) fn pack(draft: &mut Draft<'_>, command: &PackBundle) -> Decision<Reply> {
    let PackBundle { bundle, ref segment, .. } = *command;
    let old = query::bundle(draft.view(), bundle)?;
    if old.as_ref().is_some_and(|old| old.write_id == segment.write_id) {
        return Ok(Reply::Done);
    }
    let waiting = query::waiting_members(draft.view(), bundle)?;
    let live = check_pack(draft, command, old.as_ref(), &waiting)?;

    for (member, bytes) in waiting {
        remove_waiting(draft, member, &bytes);
    }
    if let Some(old) = &old {
        replace_write(draft, old)?;
    }
    manifest::adopt(draft, segment, TreeId::Internal, &keys::bundle(bundle), StorageClass::Standard)?;
    let member = |(position, size): (&u8, &u32)| {
        let is_dead = !live.contains(position) && !Bug::PackRevivesDead.is_injected();
        (*position, PackedMember { size: *size, is_dead })
    };
    let members = command.sizes.iter().map(member).collect();
    let new = BundleRecord { write_id: segment.write_id, members, dead_since: None, unknown: UnknownFields::default() };
    set_bundle(draft, bundle, old.as_ref(), Some(new));
    Ok(Reply::Done)
}

/// Refuses a write that cannot replace the `waiting` members and the write of `old`. Returns the live positions.
fn check_pack(
    draft: &Draft<'_>,
    command: &PackBundle,
    old: Option<&BundleRecord>,
    waiting: &[(MemberId, Bytes)],
) -> Decision<BTreeSet<u8>> {
    let PackBundle { bundle, old_write, ref segment, intent_epoch, ref sizes } = *command;
    let packed = old.into_iter().flat_map(|old| &old.members).filter(|(_, member)| !member.is_dead);
    let mut live: BTreeMap<u8, u64> = packed.map(|(position, member)| (*position, member.size.into())).collect();
    live.extend(waiting.iter().map(|(member, bytes)| (member.position(), bytes.len() as u64)));

    let open = draft.state.bundling.ok_or(Refusal::NotBundling)?.open_bundle();
    let is_closed = bundle < open || Bug::OpenBundlePacked.is_injected();
    let is_same = old.map(|old| old.write_id) == old_write || Bug::PackWithoutCompare.is_injected();
    if !is_closed || !is_same || live.is_empty() {
        return Err(Refusal::BundleChanged.into());
    }
    let has_all = live.iter().all(|(position, size)| sizes.get(position).is_some_and(|it| u64::from(*it) == *size));
    let size: u64 = sizes.values().map(|size| MEMBER_CHECKSUM_SIZE + u64::from(*size)).sum();
    if !(has_all || Bug::LiveMembersUnchecked.is_injected()) || size != segment.size {
        return Err(Refusal::InvalidManifest(InvalidManifest::Size).into());
    }
    if !segment.exceptions.is_empty() && !Bug::PackAtQuorum.is_injected() {
        return Err(Refusal::Incomplete.into());
    }
    manifest::check_intent_epoch(draft, segment.write_id, intent_epoch)?;
    manifest::check_segment(draft, segment)?;
    Ok(live.into_keys().collect())
}

/// Lists the write of `old` for deletion once every node has this command. A node that lags may still need it.
fn replace_write(draft: &mut Draft<'_>, old: &BundleRecord) -> Result<()> {
    let (write, layout) = write_of(draft, old)?;
    if Bug::ReplacedIsRetired.is_injected() {
        manifest::retire(draft, &write, &layout);
    } else if write.record.layout.is_none() || !Bug::PackOverlooksForward.is_injected() {
        manifest::remove_forward(draft, &write);
        manifest::enter_deletion(draft, &layout);
    }
    Ok(())
}

pub(super) fn retire(draft: &mut Draft<'_>, command: &RetireMembers) -> Decision<Reply> {
    // A command does not see its own edits, so each bundle is changed once.
    let mut packed: BTreeMap<BundleId, Vec<u8>> = BTreeMap::new();
    for &member in &command.members {
        match query::waiting_member(draft.view(), member)? {
            Some(bytes) => remove_waiting(draft, member, &bytes),
            None => packed.entry(member.bundle()).or_default().push(member.position()),
        }
    }
    for (bundle, positions) in packed {
        let Some(old) = query::bundle(draft.view(), bundle)? else { continue };
        let new = without(&old, &positions);
        if new.is_none() {
            let (write, layout) = write_of(draft, &old)?;
            manifest::retire(draft, &write, &layout);
        }
        if new.as_ref() != Some(&old) {
            set_bundle(draft, bundle, Some(&old), new);
        }
    }
    Ok(Reply::Done)
}

pub(super) fn restore(draft: &mut Draft<'_>, RestoreMember { member, body }: &RestoreMember) -> Decision<Reply> {
    let Some(old) = query::bundle(draft.view(), member.bundle())? else { return Ok(Reply::Done) };
    let Some(packed) = old.members.get(&member.position()).filter(|it| !it.is_dead) else { return Ok(Reply::Done) };
    if u64::from(packed.size) != body.len() as u64 {
        return Err(Refusal::InvalidManifest(InvalidManifest::Size).into());
    }
    put_waiting(draft, *member, &Bytes::copy_from_slice(body));
    let new = without(&old, &[member.position()]);
    if new.is_none() {
        replace_write(draft, &old)?;
    }
    set_bundle(draft, member.bundle(), Some(&old), new);
    Ok(Reply::Done)
}

/// Returns `old` with the members at `positions` marked as dead; `None` if no live member is left.
fn without(old: &BundleRecord, positions: &[u8]) -> Option<BundleRecord> {
    let mut new = old.clone();
    for position in positions {
        new.members.entry(*position).and_modify(|member| member.is_dead = true);
    }
    (0 < new.live_bytes() || Bug::EmptyBundleKept.is_injected()).then_some(new)
}

/// Stores `new` in place of `old`, or removes the bundle. Updates the totals.
fn set_bundle(draft: &mut Draft<'_>, id: BundleId, old: Option<&BundleRecord>, new: Option<BundleRecord>) {
    if let Some(totals) = &mut draft.state.bundling {
        let sizes = |record: Option<&BundleRecord>| record.map_or((0, 0), |it| (it.live_bytes(), it.dead_bytes()));
        let (before, after) = (sizes(old), sizes(new.as_ref()));
        debug_assert!(before.0 <= totals.packed_bytes, "the total of packed bytes includes every bundle");
        debug_assert!(before.1 <= totals.dead_bytes, "the total of dead bytes includes every bundle");
        totals.packed_bytes = totals.packed_bytes.saturating_sub(before.0) + after.0;
        totals.dead_bytes = totals.dead_bytes.saturating_sub(before.1) + after.1;
    }
    let Some(mut new) = new else { return draft.remove(TreeId::Internal, keys::bundle(id)) };
    debug_assert!(0 < new.live_bytes() || Bug::EmptyBundleKept.is_injected(), "a stored bundle has a live member");
    new.dead_since = new.dead_since.or((0 < new.dead_bytes()).then(|| draft.confirmed()));
    draft.put(TreeId::Internal, keys::bundle(id), &new);
}

/// Returns the entry and the present layout of the write of a bundle.
fn write_of(draft: &Draft<'_>, bundle: &BundleRecord) -> Result<(Write, Segment)> {
    let write = manifest::require_write(draft, bundle.write_id)?;
    let layout = manifest::present_layout(draft, &write)?;
    Ok((write, layout.ok_or(Error::Inconsistent("the write of a bundle has no manifest"))?))
}

fn put_waiting(draft: &mut Draft<'_>, member: MemberId, bytes: &Bytes) {
    let body = BodyRecord { bytes: bytes.clone(), unknown: UnknownFields::default() };
    draft.put(TreeId::Internal, keys::waiting(member), &body);
    if let Some(totals) = &mut draft.state.bundling {
        totals.waiting_bytes += bytes.len() as u64;
    }
}

fn remove_waiting(draft: &mut Draft<'_>, member: MemberId, bytes: &Bytes) {
    draft.remove(TreeId::Internal, keys::waiting(member));
    if let Some(totals) = &mut draft.state.bundling {
        debug_assert!(
            bytes.len() as u64 <= totals.waiting_bytes,
            "the total of waiting bytes includes every waiting member"
        );
        totals.waiting_bytes = totals.waiting_bytes.saturating_sub(bytes.len() as u64);
    }
}
