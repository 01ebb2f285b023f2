//! Bound buckets, which only their replication source may change (decision 0028), and paired buckets, which are
//! replicated in both directions (decision 0033).

use super::draft::{Decision, Draft};
use super::restore;
use super::snapshot::{self, History};
use crate::command::{BindBucket, BoundRule, Command, PairBucket, PairVersioning, PromoteBucket, RestoreBucket};
use crate::outcome::{Refusal, Reply};
use crate::record::{BucketLock, BucketRecord, FencingToken, Versioning};
use crate::view::{BucketId, TreeId};
use crate::warehouse::has_catalog;
use crate::{keys, query};

pub(super) fn bind(draft: &mut Draft<'_>, command: &BindBucket) -> Decision<Reply> {
    let BindBucket { bucket, expected, binding, .. } = *command;
    let mut record = draft.require_bucket(bucket)?;
    if record.binding == binding && record.site.is_none() {
        return Ok(Reply::Done);
    }
    if record.binding != expected {
        return Err(Refusal::OtherSource.into());
    }
    if record.lifecycle.is_some() && binding.is_some() {
        return Err(Refusal::HasLifecycle.into());
    }
    let source = expected.filter(|_| record.site.is_none());
    let takes_over =
        binding.is_some_and(|new| source.is_none_or(|old| old.source != new.source || new.round < old.round));
    let has_objects = draft.view().cursor(TreeId::Objects(bucket))?.next()?.is_some();
    match &command.undo {
        Some(undo) if has_objects => {
            let history = if takes_over { History::Replaced } else { History::Continued };
            let undo = snapshot::undo(draft, bucket, undo, history);
            snapshot::enter(draft, &undo, &record, bucket)?;
            record.copied = Some(draft.now());
        }
        None if has_objects && takes_over => return Err(Refusal::BucketNotEmpty.into()),
        _ => {}
    }
    // The source may replace any object, and later bring it back.
    record.epoch += u64::from(has_catalog(draft.view(), bucket)?);
    drop_receipts(draft, bucket, &record);
    draft.put(TreeId::Catalog, keys::bucket(bucket), &BucketRecord { binding, site: None, ..record });
    Ok(Reply::Done)
}

pub(super) fn promote(draft: &mut Draft<'_>, command: &PromoteBucket) -> Decision<Reply> {
    let PromoteBucket { bucket, expected, from, .. } = *command;
    let record = draft.require_bucket(bucket)?;
    if record.binding != Some(expected) || record.site.is_some() {
        return Err(Refusal::OtherSource.into());
    }
    let record = BucketRecord { binding: None, epoch: record.epoch + 1, ..record };
    if query::differ(draft.view(), from, bucket)? {
        let restore = RestoreBucket { bucket, from, undo: command.undo.clone(), lifecycle: None };
        restore::replace_tree(draft, &restore, record, History::Replaced)?;
    } else {
        draft.put(TreeId::Catalog, keys::bucket(bucket), &record);
    }
    Ok(Reply::Done)
}

pub(super) fn pair(draft: &mut Draft<'_>, command: &PairBucket) -> Decision<Reply> {
    let PairBucket { bucket, expected, binding, site, versioning } = *command;
    let record = draft.require_bucket(bucket)?;
    if (record.binding, record.site) == (Some(binding), Some(site)) {
        return Ok(Reply::Done);
    }
    if record.binding != expected {
        return Err(Refusal::OtherSource.into());
    }
    if record.site.is_none() && has_catalog(draft.view(), bucket)? {
        return Err(Refusal::HasCatalog.into());
    }
    let is_versioned = versioning != PairVersioning::Never;
    if record.versioning.is_some() && !is_versioned {
        return Err(Refusal::Paired.into());
    }
    if expected.map(FencingToken::pass) != Some(binding.pass()) {
        drop_receipts(draft, bucket, &record);
    }
    let lock = record.lock.or((versioning == PairVersioning::Locked).then(BucketLock::default));
    let versioning = is_versioned.then_some(Versioning::Enabled);
    let record = BucketRecord { binding: Some(binding), site: Some(site), versioning, lock, ..record };
    draft.put(TreeId::Catalog, keys::bucket(bucket), &record);
    Ok(Reply::Done)
}

/// Drops the tree of receipts, which only a paired bucket has.
pub(super) fn drop_receipts(draft: &mut Draft<'_>, bucket: BucketId, record: &BucketRecord) {
    if record.site.is_some() {
        draft.drop_tree(TreeId::Receipts(bucket));
    }
}

/// Refuses commands other than `ReceiveVersion` that change the versions of a bound bucket, or that set up such
/// changes.
pub(super) fn settle(draft: &Draft<'_>, command: &Command) -> Decision<()> {
    let Some(bucket) = draft.bound.get() else { return Ok(()) };
    let changes = match command.bound_rule() {
        BoundRule::Allowed => false,
        BoundRule::Refused => true,
        BoundRule::Guarded => draft.changes(TreeId::Objects(bucket)),
    };
    if changes { Err(Refusal::Bound.into()) } else { Ok(()) }
}
