//! The output of the changes that diffs, restores and merges return, and the `diff --changes` command.

use std::path::Path;

use catalog_client::Name;
use env::UserFiles;
use s3_client::{Operation, Run, Totals, printable};
use s3_wire::extension::snapshots::{Diff, Selection};
use s3_wire::snapshots::{Change, ChangeKind, Outcome};

use super::{Snapshots, refused};
use crate::services::place::{Place, Remote};
use crate::{Error, Result};

impl Remote {
    /// Starts a run that changes nothing in this bucket.
    pub(super) fn preview(&self, operation: &Operation) -> Run {
        Run::preview(&self.service, &self.bucket, operation)
    }

    /// Starts listing the changes from the bucket `from` to this one, limited to the keys that this name selects.
    pub(super) fn diff_from(&self, from: &str) -> Run {
        self.preview(&Operation::Diff(Diff {
            from: from.to_owned(),
            keys: Selection::of(&self.key),
            is_sandbox: false,
        }))
    }

    /// Returns the next changes of a run in this bucket.
    pub(super) async fn next_of(&self, run: &mut Run) -> Result<Option<Vec<Change>>> {
        run.next().await.map_err(|error| refused(self, error))
    }
}

/// Fails if a restore or a merge has skipped keys or found conflicts.
pub(super) fn check_complete(totals: &Totals) -> Result<()> {
    match totals.left() {
        0 => Ok(()),
        keys => Err(Error::Skipped { keys }),
    }
}

/// Returns whether a restore or a merge has left a key unchanged because of a conflict or a concurrent write.
pub(super) fn is_left(change: &Change) -> bool {
    matches!(change.outcome, Some(Outcome::Conflict | Outcome::Skipped))
}

/// Returns the label that the output shows for the outcome of a changed key.
pub(super) fn word(change: &Change) -> &'static str {
    match (change.outcome, change.change) {
        (Some(Outcome::Kept), _) => "kept",
        (Some(Outcome::Conflict), _) => "conflict",
        (Some(Outcome::Skipped), _) => "skipped",
        (_, ChangeKind::Added) => "added",
        (_, ChangeKind::Replaced) => "replaced",
        (_, ChangeKind::Deleted) => "deleted",
    }
}

impl Snapshots {
    /// Prints the changes between two states of a bucket, and returns the number of changed keys.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid or a request fails.
    pub(crate) async fn diff_changes(&self, first: &str, second: &str) -> Result<u64> {
        let (first, second) = self.folders_named(first, second)?;
        Ok(self.report_changes(&second, &mut second.diff_from(&first.bucket), |_| true).await?.keys.changed())
    }

    /// Returns whether `text` is a snapshot name without `s3://`, and is not an existing local path.
    pub(crate) fn names_snapshot(&self, text: &str) -> bool {
        let first = text.split('/').next().unwrap_or_default();
        let is_path = matches!(Place::parse(&self.services, text), Ok(Place::Local(_)));
        first.contains("--at-") && is_path && UserFiles.stat(Path::new(first)).is_err()
    }

    pub(super) fn folders_named(&self, first: &str, second: &str) -> Result<(Remote, Remote)> {
        let (first, second) = (self.keys_named(first)?.as_folder(), self.keys_named(second)?.as_folder());
        if !first.service.is_same(&second.service) || first.key != second.key {
            return Err(Error::Usage("--changes requires the same folder in two buckets of the same service"));
        }
        Ok((first, second))
    }

    /// Fetches all pages of a diff, a restore or a merge, and prints the changes that `wanted` selects.
    pub(super) async fn report_changes(
        &self,
        bucket: &Remote,
        run: &mut Run,
        wanted: fn(&Change) -> bool,
    ) -> Result<Totals> {
        while let Some(changes) = bucket.next_of(run).await? {
            changes.iter().filter(|change| wanted(change)).try_for_each(|change| self.report_change(change))?;
        }
        Ok(run.totals.clone())
    }

    /// Carries out a restore or a merge, and prints the keys that it leaves.
    pub(super) async fn apply(&self, bucket: &Remote, operation: &Operation) -> Result<Totals> {
        let mut run = Run::apply(&bucket.service, &bucket.bucket, operation);
        self.report_changes(bucket, &mut run, is_left).await.inspect_err(|_| {
            if let Some(undo) = &run.totals.undo {
                self.output.notice(&format!(
                    "the {} is unfinished: repeat the command to continue it. The snapshot {} has the earlier state",
                    operation.name(),
                    printable(undo)
                ));
            }
        })
    }

    pub(super) fn report_change(&self, change: &Change) -> Result<()> {
        let name = change.entry.as_ref().map(|entry| format!("{} {}", entry.kind, Name(entry.name.clone())));
        self.output
            .report(change, || format!("{:8}  {}", word(change), printable(name.as_ref().unwrap_or(&change.key))))
    }
}
