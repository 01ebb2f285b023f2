//! [`Tally`]: counts the keys of a diff, a restore or a merge.

use s3_wire::snapshots::{Change, ChangeKind, Outcome};
use serde::Serialize;

use crate::number;

/// The number of keys with each outcome in a diff, a restore or a merge.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Tally {
    /// The number of keys that are added.
    pub added: u64,
    /// The number of keys that are replaced.
    pub replaced: u64,
    /// The number of keys that are deleted.
    pub deleted: u64,
    /// The conflicts that the target has won.
    pub kept: u64,
    /// The conflicts without a winner.
    pub conflicts: u64,
    /// The keys that were written concurrently.
    pub skipped: u64,
}

impl Tally {
    /// Counts one key.
    pub fn add(&mut self, change: &Change) {
        *match (change.outcome, change.change) {
            (Some(Outcome::Kept), _) => &mut self.kept,
            (Some(Outcome::Conflict), _) => &mut self.conflicts,
            (Some(Outcome::Skipped), _) => &mut self.skipped,
            (_, ChangeKind::Added) => &mut self.added,
            (_, ChangeKind::Replaced) => &mut self.replaced,
            (_, ChangeKind::Deleted) => &mut self.deleted,
        } += 1;
    }

    /// Returns the number of keys that are added, replaced or deleted.
    pub fn changed(&self) -> u64 {
        self.added + self.replaced + self.deleted
    }

    /// Formats the numbers of added, replaced and deleted keys.
    pub fn text(&self) -> String {
        format!("{} added, {} replaced, {} deleted", number(self.added), number(self.replaced), number(self.deleted))
    }
}
