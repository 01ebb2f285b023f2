//! Restores a bucket: a snapshot's tree replaces the bucket's, which is kept as an undo snapshot. No write loses its
//! last reference.

use env::Bug;

use super::draft::{Decision, Draft};
use super::snapshot::{self, History};
use super::{lifecycle_index_build, quota, restore_events};
use crate::command::RestoreBucket;
use crate::keys;
use crate::level;
use crate::outcome::{Refusal, Reply};
use crate::query;
use crate::record::BucketRecord;
use crate::view::TreeId;
use crate::warehouse::has_catalog;

pub(super) fn restore(draft: &mut Draft<'_>, command: &RestoreBucket) -> Decision<Reply> {
    let record = draft.require_bucket(command.bucket)?;
    let drops_versions = record.versioning.is_some() && query::differ(draft.view(), command.from, command.bucket)?;
    replace_tree(draft, command, record, if drops_versions { History::Replaced } else { History::Continued })
}

/// Restores the bucket, and writes its record based on `record`.
pub(super) fn replace_tree(
    draft: &mut Draft<'_>,
    command: &RestoreBucket,
    record: BucketRecord,
    history: History,
) -> Decision<Reply> {
    let RestoreBucket { bucket, from, .. } = *command;
    if draft.require_source(from)?.snapshot_of != Some(bucket) {
        return Err(Refusal::Unrelated.into());
    }
    if record.lock.is_some() {
        // A bucket with object lock cannot be restored: that would remove versions that were locked after the snapshot.
        return Err(Refusal::Locked.into());
    }
    let undo = snapshot::undo(draft, bucket, &command.undo, history);
    let undo = snapshot::enter(draft, &undo, &record, bucket)?;
    if record.has_consumers {
        restore_events::begin(draft, bucket, &record, from)?;
    }
    draft.copy_tree(TreeId::Objects(from), TreeId::Objects(bucket));
    if record.quota.is_some() {
        quota::count_as(draft, bucket, from)?;
    }
    let record = match &command.lifecycle {
        Some((_, configured)) if *configured != record.configured => {
            return Err(Refusal::VersionChanged { version: record.configured.bits() }.into());
        }
        Some((lifecycle, _)) => lifecycle_index_build::replace(draft, bucket, record, Some(lifecycle))?,
        None => lifecycle_index_build::renew(draft, bucket, record),
    };
    let copied = if Bug::RestoreTimeForgotten.is_injected() { record.copied } else { Some(draft.now()) };
    let epoch = record.epoch + u64::from(has_catalog(draft.view(), bucket)? || has_catalog(draft.view(), from)?);
    let is_restored = level::SHARED_TRANSITIONS <= draft.view().level();
    draft.put(TreeId::Catalog, keys::bucket(bucket), &BucketRecord { copied, epoch, is_restored, ..record });
    Ok(Reply::BucketCreated(undo))
}
