//! [`Run`]: requests the pages of a diff, a restore or a merge, and sums them up.

use std::time::Duration;

use s3_wire::Reason;
use s3_wire::extension::snapshots::{Diff, ListSnapshots, Merge, Restore, Selection, Step};
use s3_wire::snapshots::{Change, ChangePage, RemovedVersions};

use crate::{Result, Service, Tally, count};

/// The first request of a paginated operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// A comparison, which changes nothing.
    Diff(Diff),
    /// A restore.
    Restore(Restore),
    /// A merge.
    Merge(Merge),
}

/// A paginated operation on one bucket.
pub struct Run {
    service: Service,
    bucket: String,
    /// The request for the next page.
    operation: Operation,
    /// The sum of the pages so far.
    pub totals: Totals,
}

/// The sum of the pages of a [`Run`].
#[derive(Clone, Debug, Default)]
pub struct Totals {
    /// Whether the last page has arrived.
    pub has_ended: bool,
    /// The key after which the next page starts. It is empty while the run handles tables.
    pub after: String,
    /// The number of keys with each outcome.
    pub keys: Tally,
    /// The part of `keys` that counts tables, views and namespaces.
    pub entries: Tally,
    /// The number of files that are copied for tables, which `keys` omits.
    pub table_files: u64,
    /// Whether the restore replaces the whole bucket in one step, and therefore lists no changes.
    pub is_atomic: bool,
    /// Whether an atomic restore has disabled the lifecycle rules. It is unknown if the response was lost.
    pub is_lifecycle_disabled: bool,
    /// Whether an atomic restore has succeeded, but its response was lost.
    pub is_response_lost: bool,
    /// The snapshot that undoes the restore or merge.
    pub undo: Option<String>,
    /// The server's first warning, and that of the page that lists the tables.
    pub warning: Option<String>,
    /// The versions that an atomic restore would remove, as counted by its dry run.
    pub removed_versions: Option<RemovedVersions>,
}

impl Operation {
    /// Returns `diff`, `restore` or `merge`.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Diff(_) => "diff",
            Self::Restore(_) => "restore",
            Self::Merge(_) => "merge",
        }
    }

    fn parts(&mut self) -> (&mut Selection, Option<&mut Step>) {
        match self {
            Self::Diff(Diff { keys, .. }) => (keys, None),
            Self::Restore(Restore { keys, step, .. }) | Self::Merge(Merge { keys, step, .. }) => (keys, Some(step)),
        }
    }
}

impl Run {
    /// Starts a run that changes nothing. The server checks each page of a restore or a merge against the policies,
    /// the quota, the encryption keys and the shards.
    pub fn preview(service: &Service, bucket: &str, operation: &Operation) -> Self {
        Self::new(service, bucket, operation, |step| step.is_dry_run = true)
    }

    /// Starts a restore or a merge. Complete its [preview](Run::preview) first, so that no page is refused after an
    /// earlier one has changed keys.
    pub fn apply(service: &Service, bucket: &str, operation: &Operation) -> Self {
        let undo = format!("before-{}-{:012x}", operation.name(), service.pool.env().random_u128() >> 80);
        Self::new(service, bucket, operation, |step| step.undo = Some(undo))
    }

    fn new(service: &Service, bucket: &str, operation: &Operation, change: impl FnOnce(&mut Step)) -> Self {
        let mut operation = operation.clone();
        operation.parts().1.map(change);
        Self { service: service.clone(), bucket: bucket.to_owned(), operation, totals: Totals::default() }
    }

    /// Returns the changes of the next page, or `None` after the last one.
    ///
    /// # Errors
    ///
    /// Same as [`Service::call`]. [`Totals::undo`] then names a snapshot if the bucket is known to have changed.
    pub async fn next(&mut self) -> Result<Option<Vec<Change>>> {
        if self.totals.has_ended {
            return Ok(None);
        }
        let (service, bucket) = (&self.service, &self.bucket);
        let page = match &self.operation {
            Operation::Diff(diff) => service.call(bucket, diff).await,
            Operation::Merge(merge) => service.call(bucket, merge).await,
            Operation::Restore(restore) => match service.call(bucket, restore).await {
                // The undo snapshot exists. Only this run knows its name, so an earlier attempt has succeeded.
                Err(error) if error.has_code(&["BucketAlreadyOwnedByYou"]) => {
                    self.totals.is_response_lost = true;
                    Ok(ChangePage { atomic: true, ..ChangePage::default() })
                }
                page => page,
            },
        };
        match &page {
            Err(error) if error.has_reason(Reason::Undone) => self.totals.undo = None,
            Err(_) => self.find_undo().await,
            Ok(_) => {}
        }
        Ok(Some(self.take(page?)))
    }

    /// Requests at least one page, and then continues until the end or until `time_max` has passed. `visit` receives
    /// each change.
    ///
    /// # Errors
    ///
    /// Same as [`Run::next`].
    pub async fn continue_for(&mut self, time_max: Duration, mut visit: impl FnMut(Change)) -> Result<()> {
        let clock = self.service.pool.env().clock.clone();
        let start = clock.monotonic();
        while let Some(changes) = self.next().await? {
            changes.into_iter().for_each(&mut visit);
            if time_max <= clock.monotonic() - start {
                break;
            }
        }
        Ok(())
    }

    fn own_undo(&mut self) -> Option<String> {
        self.operation.parts().1?.undo.clone()
    }

    /// A page that fails may have changed keys. The server takes the undo snapshot before the first change.
    async fn find_undo(&mut self) {
        if let Some(own) = self.own_undo().filter(|_| self.totals.undo.is_none())
            && let Ok(list) = self.service.call(&self.bucket, &ListSnapshots::default()).await
            && list.snapshots.iter().any(|snapshot| snapshot.name == own)
        {
            self.totals.undo = Some(own);
        }
    }

    fn take(&mut self, page: ChangePage) -> Vec<Change> {
        let (own_undo, totals) = (self.own_undo(), &mut self.totals);
        totals.has_ended = page.next.is_none() && page.checked.is_none();
        totals.after = page.next.clone().unwrap_or_default();
        totals.table_files += page.table_files;
        totals.is_atomic |= page.atomic;
        totals.is_lifecycle_disabled |= page.lifecycle_disabled;
        totals.warning = page.warning_after(totals.warning.take());
        totals.removed_versions = totals.removed_versions.or(page.removed_versions);
        for change in &page.changes {
            totals.keys.add(change);
            if change.entry.is_some() {
                totals.entries.add(change);
            }
        }
        // Release 0.6 does not name the undo snapshot.
        totals.undo = page.undo.or(totals.undo.take()).or(own_undo.filter(|_| totals.has_changes()));
        let (keys, step) = self.operation.parts();
        keys.continue_after(page.next);
        if let Some(step) = step {
            step.checked = page.checked;
        }
        page.changes
    }
}

impl Totals {
    /// Returns whether the run replaces the bucket, or changes a key or a file of a table.
    pub fn has_changes(&self) -> bool {
        self.is_atomic || 0 < self.keys.changed() + self.table_files
    }

    /// Returns the number of keys that are left as they were, because of conflicts or concurrent writes.
    pub fn left(&self) -> u64 {
        self.keys.skipped + self.keys.conflicts
    }

    /// Returns the words that precede a count if further pages follow.
    pub fn bound(&self) -> &'static str {
        if self.has_ended { "" } else { "at least " }
    }

    /// Formats the numbers of changed keys, and of the files that are copied for tables.
    pub fn text(&self) -> String {
        match self.table_files {
            0 => self.keys.text(),
            files => format!("{}, {} copied", self.keys.text(), count(files, "table file")),
        }
    }
}
