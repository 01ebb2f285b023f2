//! Shadow buckets: tracks which keys are still served from the migration source (decision 0022).
//!
//! Every client write or deletion marks its key atomically, and the mark makes any later copy from the migration source
//! fail. The client's change therefore survives in either order.

use env::Bug;

use super::bucket::{check_size, put_configuration};
use super::draft::{Decision, Draft, ResultKey};
use super::event;
use crate::command::{Command, DrainShadow, Fill, SetShadow};
use crate::outcome::{ObjectDeleted, Refusal, Reply};
use crate::record::{BucketRecord, Current, RememberedReply, SHADOW_PROGRESS, SHADOW_SOURCE, ShadowMark, VersionName};
use crate::view::{BucketId, TreeId};
use crate::{keys, query};

pub(super) fn set(draft: &mut Draft<'_>, command: &SetShadow) -> Decision<Reply> {
    let (bucket, record) = (command.bucket, draft.require_bucket(command.bucket)?);
    if record.shadow != command.shadow {
        return Err(Refusal::VersionChanged { version: record.shadow.unwrap_or_default().bits() }.into());
    }
    if record.site.is_some() {
        return Err(Refusal::Paired.into());
    }
    let source = command.source.as_ref().filter(|_| !command.ends);
    for (kind, value) in [(SHADOW_SOURCE, source), (SHADOW_PROGRESS, command.progress.as_ref())] {
        let Some(value) = value else { continue };
        check_size(value)?;
        put_configuration(draft, bucket, kind, value);
    }
    if command.ends {
        draft.remove(TreeId::Catalog, keys::configuration(bucket, SHADOW_SOURCE));
        draft.put(TreeId::Catalog, keys::bucket(bucket), &BucketRecord { shadow: None, ..record });
    } else if record.shadow.is_none() {
        // A shadow needs an empty bucket: for a key that exists in both stores, the newer version could not be
        // determined.
        if draft.view().cursor(TreeId::Objects(bucket))?.next()?.is_some() {
            return Err(Refusal::BucketNotEmpty.into());
        }
        let shadow = draft.now();
        draft.put(TreeId::Internal, keys::shadow_mark(bucket, shadow, ""), &ShadowMark::default());
        draft.put(TreeId::Catalog, keys::bucket(bucket), &BucketRecord { shadow: Some(shadow), ..record });
    }
    Ok(Reply::Done)
}

pub(super) fn drain(draft: &mut Draft<'_>, command: &DrainShadow) -> Decision<Reply> {
    let DrainShadow { bucket, shadow, limit } = *command;
    if query::bucket_by_id(draft.view(), bucket)?.is_some_and(|record| record.shadow == Some(shadow)) {
        return Err(Refusal::Shadowing.into());
    }
    let (prefix, mut cursor) = (keys::shadow_mark(bucket, shadow, ""), draft.view().cursor(TreeId::Internal)?);
    cursor.seek(&prefix)?;
    for _ in 0..limit.max(1) {
        match cursor.next()?.filter(|(key, _)| key.starts_with(&prefix)) {
            Some((key, _)) => draft.remove(TreeId::Internal, key),
            None => return Ok(Reply::Drained { finished: true }),
        }
    }
    Ok(Reply::Drained { finished: false })
}

/// Marks a version as copied from the migration source. Refuses the copy if the shadow has ended, a client has written
/// the key, or this version or a later one is already copied.
pub(super) fn mark_copied(draft: &mut Draft<'_>, (bucket, key): (BucketId, &str), fill: &Fill) -> Decision<()> {
    let tree_key = keys::shadow_mark(bucket, fill.shadow, key);
    let mark: ShadowMark = draft.read(TreeId::Internal, &tree_key)?.unwrap_or_default();
    let has_ended = draft.require_bucket(bucket)?.shadow != Some(fill.shadow);
    let is_written = mark.written.is_some() && !Bug::ShadowOverwrites.is_injected();
    if has_ended || is_written || Some(fill.position) <= mark.copied {
        return Err(Refusal::Superseded.into());
    }
    let mark = ShadowMark { copied: Some(fill.position), is_complete: fill.is_last, ..mark };
    draft.put(TreeId::Internal, tree_key, &mark);
    Ok(())
}

/// Marks the keys that `command` has written in a shadow bucket, so that they are no longer copied from the migration
/// source. Refuses commands that need the complete contents of a shadow bucket.
pub(super) fn settle(draft: &mut Draft<'_>, command: &Command, reply: &Reply) -> Decision<()> {
    for bucket in command.needed_complete() {
        if query::bucket_by_id(draft.view(), bucket)?.is_some_and(|record| record.shadow.is_some()) {
            return Err(Refusal::Shadowing.into());
        }
    }
    let Some((bucket, shadow)) = draft.shadowed.get() else { return Ok(()) };
    if let Some(write) = command.deletion() {
        if Bug::ShadowForgetsDeletions.is_injected() {
            return Ok(());
        }
        if *reply == Reply::ObjectDeleted(ObjectDeleted::default()) && draft.counts.is_none() {
            // The deletion found no local object, but it hides the migration source's. Its result is remembered at
            // every level, because a replay must not delete again.
            let result = ResultKey::Write(keys::write_result(write));
            draft.remember(result, RememberedReply::Deleted(ObjectDeleted::default()))?;
        }
    }
    for key in command.written_keys() {
        let tree_key = keys::shadow_mark(bucket, shadow, key);
        let mark: ShadowMark = draft.read(TreeId::Internal, &tree_key)?.unwrap_or_default();
        if command.deletion().is_some() && draft.events.is_empty() && !mark.is_settled() {
            // A removal event is due: the migration source may have had an object under this key, which clients saw in
            // this bucket.
            event::removed(draft, key, VersionName::Null, || Current::Absent);
        }
        if mark.written.is_none() {
            draft.put(TreeId::Internal, tree_key, &ShadowMark { written: Some(draft.date()), ..mark });
        }
    }
    Ok(())
}
