//! Queries for repair, garbage collection and placement.

use std::collections::BTreeSet;

use env::UnixMillis;
use placement::{GroupId, PoolId};

use super::manifests::Manifests;
use super::{GroupSelection, Question, ScanManifests, ScanPosition, scan};
use crate::command::ResultCounts;
use crate::error::{Error, Result};
use crate::keys;
use crate::record::{
    Body, DocumentRecord, FenceRecord, GroupFence, Hlc, IntentEpoch, ObjectRecord, PartRecord, PinnedWrite,
    RepairRecord, RetiredId, RetiredRecord, Segment, StateRecord, WriteId, WriteRecord,
};
use crate::view::{BucketId, TreeId, View, decode, read};

/// A stripe that waits for repair.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct RepairEntry {
    /// The number of further shards that the stripe can lose; 0 is urgent, and negative means unreadable.
    pub spare_shards: i16,
    /// When the first missing shard was reported.
    pub since: Hlc,
    /// The write.
    pub write_id: WriteId,
    /// Stripe number.
    pub stripe: u32,
    /// Indices of the missing shards.
    pub missing: BTreeSet<u8>,
}

/// Returns the keys of the documents with a cluster's first master key and its generated root credentials, in ascending
/// order. They are in [`TreeId::Internal`], and nothing refers to them.
pub fn secret_keys() -> [Vec<u8>; 2] {
    ["agreed/encryption-key", "agreed/root-credentials"].map(keys::document)
}

/// Returns the document with this name.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn document(view: &dyn View, name: &str) -> Result<Option<DocumentRecord>> {
    read(view, TreeId::Internal, &keys::document(name))
}

/// Lists up to `limit` documents whose names start with `prefix` and sort after `after`, by name.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn documents(
    view: &dyn View,
    prefix: &str,
    after: Option<&str>,
    limit: usize,
) -> Result<Vec<(String, DocumentRecord)>> {
    let start = after.map(|after| keys::just_above(keys::document(after)));
    let start = start.filter(|start| keys::document(prefix) < *start);
    scan(view, TreeId::Internal, &keys::document(prefix), start, limit, |key, value| {
        let name = keys::parse_document(key).ok_or(Error::Inconsistent("malformed key of a document"))?;
        Ok((name, decode(TreeId::Internal, key, value)?))
    })
}

/// Returns the placement table of the first pool; `None` before the first start, and once that pool is dropped.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn placement_table(view: &dyn View) -> Result<Option<DocumentRecord>> {
    super::pool_table(view, PoolId::FIRST)
}

/// Returns the range of epochs at which writes to a placement group may commit.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn group_fence(view: &dyn View, group: GroupId) -> Result<Option<GroupFence>> {
    let fence: Option<FenceRecord> = read(view, TreeId::Internal, &keys::fence(group))?;
    Ok(fence.map(|FenceRecord { epoch, accepted_from, .. }| GroupFence { group, epoch, accepted_from }))
}

/// Returns whether no command has changed the state yet.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn is_blank(view: &dyn View) -> Result<bool> {
    Ok(view.get(TreeId::Internal, &keys::STATE_KEY)?.is_none())
}

/// Returns the log clock: the time of the last command that changed anything; `None` before the first.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn last_change(view: &dyn View) -> Result<Option<UnixMillis>> {
    let state: Option<StateRecord> = read(view, TreeId::Internal, &keys::state())?;
    Ok(state.map(|state| state.clock.millis()))
}

/// Returns whether all manifests are in the write index. Until they are, [`crate::command::GatherManifests`] must be
/// proposed.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn are_manifests_gathered(view: &dyn View) -> Result<bool> {
    let state: Option<StateRecord> = read(view, TreeId::Internal, &keys::state())?;
    Ok(state.is_none_or(|state| state.ungathered.is_none()))
}

/// Returns the time of the last command that may have left a write unreferenced without retiring it; `None` if a
/// [`super::ReferenceScan`] would find no such write.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn unreferenced_since(view: &dyn View) -> Result<Option<Hlc>> {
    let state: Option<StateRecord> = read(view, TreeId::Internal, &keys::state())?;
    Ok(state.and_then(|state| state.unreferenced_since))
}

/// Returns the intent epoch that new writes carry, and the oldest that may still commit (E_min).
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn intent_epochs(view: &dyn View) -> Result<(IntentEpoch, IntentEpoch)> {
    let state: StateRecord = read(view, TreeId::Internal, &keys::state())?.unwrap_or_default();
    Ok((state.intent_epoch, state.intent_epoch_min))
}

/// Returns whether the write index has this write, with one lookup. That is true if an object, annotation, part or
/// retired segment references it, and also while an unreferenced write waits for garbage collection.
///
/// A shard with (write, epoch E) is an orphan exactly when, in one view, E is below the minimum of [`intent_epochs`],
/// [`pinned_write`] is `None` and this is false (`docs/internals/design.md`, *Garbage collection*).
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn is_referenced(view: &dyn View, write_id: WriteId) -> Result<bool> {
    Ok(view.get(TreeId::Internal, &keys::write(write_id))?.is_some())
}

/// Returns the write index entry of this layout. [`super::write_entry`] also finds the forward of a rewritten write.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn write_record(view: &dyn View, write_id: WriteId) -> Result<Option<WriteRecord>> {
    read(view, TreeId::Internal, &keys::write(write_id))
}

/// Returns the bucket and key of the version or annotation that last referenced this write, or the write of this
/// layout. Returns `None` for a part, a bundle, a retired segment or an unknown id.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn object_of(view: &dyn View, write_id: WriteId) -> Result<Option<(BucketId, String)>> {
    let write_id = super::write_of_layout(view, write_id)?.unwrap_or(write_id);
    let owner = super::write_entry(view, write_id)?;
    Ok(owner.and_then(|owner| match owner.tree {
        TreeId::Objects(bucket) => {
            let noncurrent = || keys::parse_version(&owner.key).map(|(key, _)| key);
            let annotated = || keys::parse_annotation(&owner.key).map(|(key, _, _)| key);
            let key = keys::parse_object(&owner.key).or_else(noncurrent).or_else(annotated);
            key.map(|key| (bucket, key))
        }
        _ => None,
    }))
}

/// Returns the manifest of this layout, from the write index or from the record that references it.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn segment_of(view: &dyn View, write_id: WriteId) -> Result<Option<Segment>> {
    Manifests::of(view).find(write_id).map(|segment| segment.cloned())
}

/// Returns up to `limit` manifests of writes after `after`, ordered by write id. Retired segments are omitted: their
/// shards may be deleted at any time, so a missing one does not indicate damage. Layouts at tiers are omitted too.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn segments(view: &dyn View, after: Option<WriteId>, limit: usize) -> Result<Vec<Segment>> {
    let (mut found, mut position) = (Vec::new(), after.map_or(ScanPosition::Start, ScanPosition::After));
    while found.len() < limit && position != ScanPosition::End {
        let scan = ScanManifests { position, entries: limit - found.len(), stripes: usize::MAX };
        let page;
        (page, position) = scan.answer(view, &GroupSelection::all())?;
        found.extend(page);
    }
    Ok(found)
}

/// Returns the pin of a write, if it is pinned.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn pinned_write(view: &dyn View, write_id: WriteId) -> Result<Option<PinnedWrite>> {
    read(view, TreeId::Internal, &keys::pinned(write_id))
}

/// Returns up to `limit` pinned writes after `after`.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn pinned_writes(view: &dyn View, after: Option<WriteId>, limit: usize) -> Result<Vec<(WriteId, PinnedWrite)>> {
    let start = after.map(|after| keys::just_above(keys::pinned(after)));
    scan(view, TreeId::Internal, &keys::pinned_writes(), start, limit, |key, value| {
        let write_id = keys::parse_pinned(key).ok_or(Error::Inconsistent("malformed key of a pinned write"))?;
        Ok((write_id, decode(TreeId::Internal, key, value)?))
    })
}

/// Returns up to `limit` stripes that wait for repair, ordered by fewest spare shards, then by longest wait. The result
/// starts after the entry `after`.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn repair_queue(view: &dyn View, after: Option<&RepairEntry>, limit: usize) -> Result<Vec<RepairEntry>> {
    let start = after
        .map(|entry| keys::just_above(keys::repair(entry.spare_shards, entry.since, entry.write_id, entry.stripe)));
    scan(view, TreeId::Internal, &keys::repairs(), start, limit, |key, value| {
        let (spare_shards, since, write_id, stripe) =
            keys::parse_repair(key).ok_or(Error::Inconsistent("malformed key in the repair index"))?;
        let RepairRecord { missing, .. } = decode(TreeId::Internal, key, value)?;
        Ok(RepairEntry { spare_shards, since, write_id, stripe, missing })
    })
}

/// Returns up to `limit` segments that were retired at or before log index `up_to`, oldest first. Their shards may be
/// deleted once no reader holds a view older than `up_to`. The caller then proposes [`crate::command::FreeRetired`].
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn retired_segments(view: &dyn View, up_to: u64, limit: usize) -> Result<Vec<(RetiredId, Segment)>> {
    let tree_prefix = keys::retired_segments();
    let mut cursor = view.cursor(TreeId::Internal)?;
    cursor.seek(&tree_prefix)?;
    let mut retired = Vec::new();
    while retired.len() < limit
        && let Some((key, value)) = cursor.next()?.filter(|(key, _)| key.starts_with(&tree_prefix))
    {
        let id = keys::parse_retired(&key).ok_or(Error::Inconsistent("malformed key in the retire list"))?;
        if up_to < id.index {
            break;
        }
        let RetiredRecord { segment, .. } = decode(TreeId::Internal, &key, &value)?;
        retired.push((id, segment));
    }
    Ok(retired)
}

/// Reads the segments of the object, part or retire list entry that references a write whose manifest is not in the
/// write index.
pub(super) fn read_segments(view: &dyn View, owner: &WriteRecord) -> Result<Vec<Segment>> {
    let segments = match owner.tree {
        TreeId::Objects(_) => read(view, owner.tree, &owner.key)?.map(|object: ObjectRecord| match object.body {
            Body::Striped(segments) => segments,
            Body::Inline(_) | Body::Apart | Body::Member(_) => Vec::new(),
        }),
        TreeId::Uploads(_) => read(view, owner.tree, &owner.key)?.map(|part: PartRecord| vec![part.segment]),
        TreeId::Internal => read(view, owner.tree, &owner.key)?.map(|retired: RetiredRecord| vec![retired.segment]),
        TreeId::Catalog | TreeId::Events | TreeId::Receipts(_) => None,
    };
    segments.ok_or(Error::Inconsistent("the owner of a write does not exist"))
}

/// Returns how many results of puts and deletions have ever been remembered for replays.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn result_count(view: &dyn View) -> Result<u64> {
    Ok(result_counts(view)?.writes)
}

/// Returns how many results of each kind have ever been remembered for replays.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn result_counts(view: &dyn View) -> Result<ResultCounts> {
    let state: StateRecord = read(view, TreeId::Internal, &keys::state())?.unwrap_or_default();
    Ok(ResultCounts { writes: state.write_results, uploads: state.upload_results })
}
