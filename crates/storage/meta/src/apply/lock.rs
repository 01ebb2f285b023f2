//! Object lock: retention periods and legal holds, which protect versions from removal.
//!
//! All code that removes a version calls [`check_removal`] first, so no command or sequence of commands can remove a
//! locked version. Retention is compared with the confirmed time, which has certainly passed ([`Draft::confirmed`]).

use super::draft::{Decision, Draft};
use super::version::Key;
use crate::command::SetBucketLock;
use crate::keys;
use crate::outcome::{Refusal, Reply};
use crate::record::{BucketRecord, Governance, ObjectRecord, Retention, VersionLock, Versioning};
use crate::view::TreeId;

/// Refuses to remove a locked version. Locks that a fork has inherited apply only if the fork has object lock itself.
pub(super) fn check_removal(
    draft: &Draft<'_>,
    key: &Key<'_>,
    object: &ObjectRecord,
    governance: Governance,
) -> std::result::Result<(), Refusal> {
    let kept = key.has_lock && object.lock.keeps(draft.confirmed(), governance);
    if kept { Err(Refusal::Locked) } else { Ok(()) }
}

/// Asserts that a change of a version's retention from `before` to `after` respects compliance mode, which no command
/// can bypass. The removal of a version changes its retention to `None`.
pub(super) fn assert_compliant(draft: &Draft<'_>, key: &Key<'_>, before: Option<Retention>, after: Option<Retention>) {
    let may_change = before.is_none_or(|before| before.may_become(after, draft.confirmed(), Governance::Bypassed));
    assert!(!key.has_lock || may_change, "a version keeps its data and its compliance retention until that ends");
}

/// Returns the lock of a new version: the requested one, with the bucket's default retention if none was requested.
pub(super) fn of_new_version(
    draft: &Draft<'_>,
    bucket: &BucketRecord,
    requested: VersionLock,
) -> std::result::Result<VersionLock, Refusal> {
    let Some(lock) = &bucket.lock else {
        return if requested.is_empty() { Ok(requested) } else { Err(Refusal::NoObjectLock) };
    };
    let default = lock.default.map(|default| default.from(draft.date().millis()));
    Ok(VersionLock { retention: requested.retention.or(default), ..requested })
}

/// Refuses to change a lock in a bucket without object lock.
pub(super) fn require(bucket: &BucketRecord) -> std::result::Result<(), Refusal> {
    if bucket.lock.is_some() { Ok(()) } else { Err(Refusal::NoObjectLock) }
}

/// Replaces the retention of a version.
pub(super) fn set_retention(
    draft: &Draft<'_>,
    lock: &mut VersionLock,
    next: Option<Retention>,
    governance: Governance,
) -> std::result::Result<(), Refusal> {
    let now = draft.confirmed();
    if lock.retention.is_some_and(|retention| !retention.may_become(next, now, governance)) {
        return Err(Refusal::Locked);
    }
    lock.retention = next;
    Ok(())
}

pub(super) fn set_bucket_lock(draft: &mut Draft<'_>, command: &SetBucketLock) -> Decision<Reply> {
    let record = draft.require_bucket(command.bucket)?;
    if record.versioning != Some(Versioning::Enabled) {
        return Err(Refusal::NotVersioned.into());
    }
    if record.lock != Some(command.lock) {
        let record = BucketRecord { lock: Some(command.lock), ..record };
        draft.put(TreeId::Catalog, keys::bucket(command.bucket), &record);
    }
    Ok(Reply::Done)
}
