//! Snapshots. A snapshot is a read-only bucket whose tree is a point-in-time copy of another bucket's.
//!
//! No default drops a version that no client has deleted:
//!
//! 1. Three commands replace the history of a bucket: the restore of a bucket that has or had versioning, a takeover by
//!    another source, and a promotion that returns to an earlier round. Each keeps the old tree in an undo snapshot
//!    without an expiry time. Only a request that names this snapshot ends it.
//! 2. Other restores and merges act as a client's PUT and DELETE, so their undo snapshots expire after a week. So does
//!    that of a command that removes nothing: a restore to an equal tree, or a further claim of the same source.
//! 3. At a limit on snapshots the command is refused. No snapshot is evicted.

use env::{Bug, UnixMillis};

use super::draft::{Decision, Draft};
use super::owner::{self, Purpose};
use super::{bucket, check_name};
use crate::command::{
    CopySnapshot, DropReason, DropSnapshot, FORK_BASE, SNAPSHOT_SEPARATOR, SetSnapshot, SnapshotTerm, TakeSnapshot,
};
use crate::error::{Error, Result};
use crate::keys;
use crate::level::FeatureLevel;
use crate::outcome::{Refusal, Reply};
use crate::record::{BucketRecord, Hlc, SnapshotKind, SnapshotRecord, UnknownFields};
use crate::view::{BucketId, TreeId};

/// Maximum length of a snapshot's own name (without the bucket name), in bytes.
const NAME_SIZE_MAX: usize = 255;
/// The feature level from which the undo snapshot of a replaced history does not expire.
const LASTING_UNDO_LEVEL: FeatureLevel = 9;

/// The effect of a command on the versions that its undo snapshot keeps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum History {
    /// The command removes no more than a client's PUT and DELETE.
    Continued,
    /// The command may remove any version.
    Replaced,
}

pub(super) fn take(draft: &mut Draft<'_>, command: &TakeSnapshot) -> Decision<Reply> {
    let bucket = draft.require_bucket(command.bucket)?;
    let id = enter(draft, command, &bucket, command.bucket)?;
    let bucket = BucketRecord { copied: Some(draft.now()), ..bucket };
    draft.put(TreeId::Catalog, keys::bucket(command.bucket), &bucket);
    Ok(Reply::BucketCreated(id))
}

pub(super) fn copy(draft: &mut Draft<'_>, CopySnapshot { from, snapshot }: &CopySnapshot) -> Decision<Reply> {
    let bucket = draft.require_bucket(snapshot.bucket)?;
    if draft.require_source(*from)?.snapshot_of != Some(snapshot.bucket) {
        return Err(Refusal::Unrelated.into());
    }
    // The bucket's `copied` time already covers every write that `from` references.
    enter(draft, snapshot, &bucket, *from).map(Reply::BucketCreated)
}

/// Returns the command that takes the undo snapshot `name`.
pub(super) fn undo(draft: &Draft<'_>, bucket: BucketId, name: &str, history: History) -> TakeSnapshot {
    if history == History::Replaced && LASTING_UNDO_LEVEL <= draft.view().level() {
        TakeSnapshot::lasting_undo(bucket, name.to_owned())
    } else {
        TakeSnapshot::undo(bucket, name.to_owned())
    }
}

/// Creates a snapshot of `bucket` with the objects of `source`. The caller updates `copied` in both bucket records.
pub(super) fn enter(
    draft: &mut Draft<'_>,
    command: &TakeSnapshot,
    bucket: &BucketRecord,
    source: BucketId,
) -> Decision<BucketId> {
    check_name(&command.name, NAME_SIZE_MAX)?;
    draft.require_source(source)?;
    let name = format!("{}{SNAPSHOT_SEPARATOR}{}", bucket.name, command.name);
    if name.rsplit_once(SNAPSHOT_SEPARATOR) != Some((&bucket.name, &command.name)) {
        return Err(Refusal::InvalidName.into());
    }
    let name_key = keys::snapshot(command.bucket, &command.name);
    // A bucket that predates the snapshot feature may have the same full name, and would hide the snapshot.
    if draft.holds(TreeId::Catalog, &name_key)? || draft.holds(TreeId::Catalog, &keys::bucket_name(&name))? {
        return Err(Refusal::SnapshotExists.into());
    }
    owner::enter_snapshot(draft, &bucket.owner, command)?;
    let id = BucketId(draft.state.next_bucket);
    draft.state.next_bucket += 1;
    draft.state.snapshots += 1;
    draft.copy_tree(TreeId::Objects(source), TreeId::Objects(id));
    let snapshot = BucketRecord {
        name,
        created: draft.date(),
        configured: Hlc::ZERO,
        lock: None,
        quota: None,
        lifecycle: None,
        has_consumers: false,
        epoch: 0,
        binding: None,
        site: None,
        copied: None,
        snapshot_of: Some(command.bucket),
        origin: bucket.origin.or(Some(command.bucket)),
        ..bucket.clone()
    };
    draft.put(TreeId::Catalog, keys::bucket(id), &snapshot);
    let [expires, locked_until] = [command.expiry_millis, command.lock_millis].map(|span| Some(after(draft, span?)));
    let record = SnapshotRecord { id, kind: command.kind, expires, locked_until, unknown: UnknownFields::default() };
    draft.put(TreeId::Catalog, name_key, &record);
    Ok(id)
}

pub(super) fn set(draft: &mut Draft<'_>, command: &SetSnapshot) -> Decision<Reply> {
    let (_, key, mut record) = require(draft, command.snapshot)?;
    let locked_before = record.locked_until;
    match command.term {
        SnapshotTerm::Lock(span) if Some(after(draft, span)) < record.locked_until => {
            return Err(Refusal::SnapshotLocked.into());
        }
        SnapshotTerm::Lock(span) => record.locked_until = Some(after(draft, span)),
        SnapshotTerm::Expiry(span) => {
            record.expires = span.map(|span| after(draft, span));
            if record.kind == SnapshotKind::Scheduled {
                record.kind = SnapshotKind::Manual;
            }
        }
    }
    assert!(locked_before <= record.locked_until, "the lock of a snapshot is never shortened");
    draft.put(TreeId::Catalog, key, &record);
    Ok(Reply::Done)
}

pub(super) fn drop(draft: &mut Draft<'_>, command: &DropSnapshot) -> Decision<Reply> {
    let (id, key, record) = require(draft, command.snapshot)?;
    let bucket: BucketRecord = draft.read(TreeId::Catalog, &keys::bucket(id))?.ok_or(Refusal::NoSuchBucket)?;
    let is_due = match command.reason {
        DropReason::Requested => true,
        DropReason::Expired => record.is_expired(draft.confirmed()),
        DropReason::Unscheduled { configured } => {
            record.kind == SnapshotKind::Scheduled && bucket.configured == configured
        }
    };
    if !is_due {
        return Err(Refusal::NotDue.into());
    }
    remove(draft, key, &record)?;
    let was_last = draft.count(&keys::snapshots_of(id), 2)? == 1;
    let has_forks = bucket.origin.is_some() || 0 < draft.count(&keys::forks_of(id), 1)?;
    if was_last && bucket.is_deleted() {
        bucket::forget(draft, id, &bucket)?;
    } else if (was_last || Bug::AloneAfterCopy.is_injected()) && (!has_forks || Bug::RelativesForgotten.is_injected()) {
        // The bucket has no snapshot or fork left, so from now on only writes marked as shared can have other
        // references.
        draft.put(TreeId::Catalog, keys::bucket(id), &BucketRecord { copied: None, ..bucket });
    }
    Ok(Reply::Done)
}

/// Returns whether a bucket that is being deleted leaves no snapshots. Removes a fork's base snapshot if it is the only
/// one.
pub(super) fn leave_none(draft: &mut Draft<'_>, bucket: BucketId) -> Decision<bool> {
    let key = keys::snapshot(bucket, FORK_BASE);
    match (draft.count(&keys::snapshots_of(bucket), 2)?, draft.read::<SnapshotRecord>(TreeId::Catalog, &key)?) {
        (0, _) => Ok(true),
        (1, Some(base)) if base.kind == SnapshotKind::ForkBase => remove(draft, key, &base).map(|()| true),
        _ => Ok(false),
    }
}

/// Deletes a snapshot unless it is locked, and requests a garbage collection scan. All snapshot deletions end here.
fn remove(draft: &mut Draft<'_>, key: Vec<u8>, record: &SnapshotRecord) -> Decision<()> {
    if record.is_locked(draft.confirmed()) {
        return Err(Refusal::SnapshotLocked.into());
    }
    let snapshot: BucketRecord = draft.read(TreeId::Catalog, &keys::bucket(record.id))?.ok_or(Refusal::NoSuchBucket)?;
    debug_assert!(snapshot.snapshot_of.is_some(), "the deletion of a snapshot never drops a live bucket");
    owner::leave_snapshot(draft, &snapshot.owner, Purpose::of(record.kind, own_name(&snapshot)?))?;
    draft.remove(TreeId::Catalog, key);
    draft.remove(TreeId::Catalog, keys::bucket(record.id));
    draft.drop_tree(TreeId::Objects(record.id));
    draft.state.snapshots =
        draft.state.snapshots.checked_sub(1).ok_or(Error::Inconsistent("the snapshot count is wrong"))?;
    draft.state.unreferenced_since = Some(draft.now());
    Ok(())
}

/// Returns the id of a snapshot's bucket, the snapshot's catalog key, and its record. Refuses if it does not exist.
fn require(draft: &Draft<'_>, snapshot: BucketId) -> Decision<(BucketId, Vec<u8>, SnapshotRecord)> {
    let record: BucketRecord = draft.read(TreeId::Catalog, &keys::bucket(snapshot))?.ok_or(Refusal::NoSuchBucket)?;
    let bucket = record.snapshot_of.ok_or(Refusal::NoSuchBucket)?;
    let key = keys::snapshot(bucket, own_name(&record)?);
    let record = draft
        .read(TreeId::Catalog, &key)?
        .ok_or(Error::Inconsistent("a snapshot is missing from its bucket's snapshot list"))?;
    Ok((bucket, key, record))
}

/// Returns a snapshot's name without the bucket name and separator.
pub(super) fn own_name(snapshot: &BucketRecord) -> Result<&str> {
    let (_, name) =
        snapshot.name.rsplit_once(SNAPSHOT_SEPARATOR).ok_or(Error::Inconsistent("a snapshot has no name"))?;
    Ok(name)
}

/// Returns the end of a period of `millis` that starts now.
pub(super) fn after(draft: &Draft<'_>, millis: u64) -> UnixMillis {
    UnixMillis(draft.date().millis().0.saturating_add(millis))
}
