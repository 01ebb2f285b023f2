//! Bound buckets: only their source changes their versions (decision 0028).

use super::draft::{Decision, Draft};
use super::snapshot;
use crate::command::{BindBucket, Command, TakeSnapshot};
use crate::keys;
use crate::outcome::{Refusal, Reply};
use crate::record::BucketRecord;
use crate::view::TreeId;

pub(super) fn bind(draft: &mut Draft<'_>, command: &BindBucket) -> Decision<Reply> {
    let BindBucket { bucket, expected, binding, .. } = *command;
    let mut record = draft.require_bucket(bucket)?;
    if record.binding == binding {
        return Ok(Reply::Done);
    }
    if record.binding != expected {
        return Err(Refusal::OtherSource.into());
    }
    if record.lifecycle.is_some() {
        return Err(Refusal::HasLifecycle.into());
    }
    let takes_over =
        binding.is_some_and(|new| expected.is_none_or(|old| old.source != new.source || new.round < old.round));
    let has_objects = draft.view().cursor(TreeId::Objects(bucket))?.next()?.is_some();
    match &command.undo {
        Some(undo) if has_objects => {
            snapshot::enter(draft, &TakeSnapshot::undo(bucket, undo.clone()), &record, bucket)?;
            record.copied = Some(draft.now());
        }
        None if has_objects && takes_over => return Err(Refusal::BucketNotEmpty.into()),
        _ => {}
    }
    draft.put(TreeId::Catalog, keys::bucket(bucket), &BucketRecord { binding, ..record });
    Ok(Reply::Done)
}

/// Refuses any other command that changes the versions of a bound bucket, or prepares to.
pub(super) fn settle(draft: &Draft<'_>, command: &Command) -> Decision<()> {
    let Some(bucket) = draft.bound.get() else { return Ok(()) };
    let changes = match command {
        Command::ReceiveVersion(_) => false,
        Command::CreateUpload(_) | Command::SetShadow(_) => true,
        Command::SetLifecycle(command) => command.lifecycle.is_some(),
        _ => draft.changes(TreeId::Objects(bucket)),
    };
    if changes { Err(Refusal::Bound.into()) } else { Ok(()) }
}
