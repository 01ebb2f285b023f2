//! The expiry time of a backup's snapshot, which shows whether the backup run has added a restore point.
//!
//! A run requests [`BACKUP_PIN_MILLIS`] and is granted one millisecond less. When the run selects the snapshot as the
//! one to keep, the term is extended beyond the requested one. Release 0.6 stored the requested term immediately.

use env::UnixMillis;
use replication_wire::protocol::BACKUP_PIN_MILLIS;

use super::Records;
use crate::error::{Error, Result};
use crate::snapshot::{Snapshot, SnapshotTerm};

const UNCONFIRMED_MILLIS: u64 = BACKUP_PIN_MILLIS - 1;
/// A snapshot's new lifetime is relative to the leader's clock, so the resulting expiry time can be off by this much.
const TOLERANCE_MILLIS: u64 = 30 * 60_000;

/// Returns the lifetime in milliseconds to grant to a new pinned snapshot, given the `requested` one.
pub(super) fn initial(requested: u64) -> u64 {
    if requested == BACKUP_PIN_MILLIS { UNCONFIRMED_MILLIS } else { requested }
}

/// Returns whether a pinned snapshot with these times belongs to a restore point.
pub(crate) fn is_confirmed(taken: UnixMillis, expires: UnixMillis) -> bool {
    (BACKUP_PIN_MILLIS..BACKUP_PIN_MILLIS + 2 * TOLERANCE_MILLIS).contains(&expires.0.saturating_sub(taken.0))
}

impl Records<'_> {
    /// Extends the lifetime of `snapshot` to mark it as part of a restore point, if it is a backup snapshot without
    /// that mark.
    pub(super) async fn confirm_backup(self, snapshot: &Snapshot) -> Result<()> {
        let taken = snapshot.bucket.created.0;
        if snapshot.expires != Some(UnixMillis(taken + UNCONFIRMED_MILLIS)) {
            return Ok(());
        }
        let left = (taken + BACKUP_PIN_MILLIS + TOLERANCE_MILLIS).saturating_sub(self.store.cluster().date().0);
        match self.store.snapshots().set_term(&snapshot.bucket, SnapshotTerm::Expiry(Some(left))).await {
            Err(Error::NoSuchBucket) => Ok(()),
            confirmed => confirmed,
        }
    }
}
