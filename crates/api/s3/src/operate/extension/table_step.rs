//! [`TableStep`]: the part of a restore or a merge that changes tables. It precedes the other keys (decision 0069).

use s3_wire::snapshots::ChangePage;
use store::bucket::Bucket;
use store::snapshot::{Attempt, Conflicts, Growth, KeySelection};
use store::warehouse::PREFIX;

use super::change_checks::Progress;
use crate::error::Result;
use crate::operate::Permitted;
#[cfg(feature = "tables")]
pub(super) use crate::operate::tables::transfer::{apply_keys, released_folders, table_undo_target, transfer_tables};
use crate::request::Request;

#[cfg(not(feature = "tables"))]
const NO_TABLES: &str = "This server was built without tables, so it cannot restore or merge them";

/// The parameters of the step.
pub(crate) struct TableStep<'a> {
    /// The snapshot that is restored or merged, or the fork in a dry run.
    pub(crate) source: &'a Bucket,
    pub(crate) selection: &'a KeySelection,
    /// The only table or view to restore, and whether the source must have it.
    pub(crate) table: Option<(Vec<String>, Presence)>,
    /// The conflict policy of a merge. `None` for a restore.
    pub(crate) merge: Option<Conflicts>,
    /// `None` for a dry run.
    pub(crate) attempt: Option<&'a Attempt>,
}

/// Whether a snapshot must have the table that is restored.
pub(crate) enum Presence {
    Required,
    /// An undo snapshot lacks a table that the undone operation has brought back.
    Optional,
}

impl TableStep<'_> {
    /// Runs the step, unless an earlier request has finished it. The page has a `next` if the step needs another
    /// request. Also returns the growth that a dry run has counted so far.
    pub(super) async fn run(&self, frontend: &Permitted<'_>, request: &mut Request) -> Result<(ChangePage, Growth)> {
        let (progress, bucket) = (Progress::of(request)?, request.found().clone());
        let (snapshots, warehouses) = (frontend.store.snapshots(), frontend.store.warehouses());
        let is_pending = request.query.get_non_empty("after").is_none();
        if let KeySelection::Page { prefix, after, .. } = self.selection
            && is_pending
            && (warehouses.has_catalog(&bucket).await? || warehouses.has_catalog(self.source).await?)
        {
            if after.is_none() && !prefix.is_empty() {
                // A prefix that splits a table is refused before the first change.
                snapshots.omits_tables(&bucket, self.source, self.selection, self.merge).await?;
            }
            return Box::pin(transfer_tables(frontend, request, self)).await;
        }
        Ok((ChangePage::default(), progress.growth))
    }
}

/// Returns the key under which the journal records the restores of one table.
pub(crate) fn journal_key(table: &str) -> String {
    format!("{PREFIX}tables/{table}")
}

/// Splits the value of the parameter `table` or `undo-table`.
pub(crate) fn levels(table: &str) -> Vec<String> {
    table.split('\u{1f}').map(str::to_owned).collect()
}

/// Returns the undo snapshot of the last restore of `table`, or of the last restore or merge of the whole bucket.
#[cfg(not(feature = "tables"))]
pub(super) async fn table_undo_target(
    frontend: &Permitted<'_>,
    bucket: &Bucket,
    table: &str,
) -> Result<Option<String>> {
    Ok(frontend.store.snapshots().undo_target(bucket, &KeySelection::Key(journal_key(table))).await?)
}

/// Returns no folder, because this build drops no table.
#[cfg(not(feature = "tables"))]
pub(super) async fn released_folders(
    _: &Permitted<'_>,
    _: &Bucket,
    _: &TableStep<'_>,
) -> Result<std::collections::BTreeSet<String>> {
    Ok(Default::default())
}

/// Copies a page of ordinary keys, unless it has files of dropped tables, which this build cannot guard.
#[cfg(not(feature = "tables"))]
pub(super) async fn apply_keys(
    frontend: &Permitted<'_>,
    _: &mut Request,
    _: &Bucket,
    plan: &mut store::snapshot::Plan,
    attempt: &Attempt,
) -> Result<Option<String>> {
    if plan.written_keys().any(|key| meta::warehouse::generated_folder(key).is_some()) {
        return Err(store::Error::InvalidBucketState(NO_TABLES).into());
    }
    Ok(frontend.store.snapshots().apply(plan, attempt).await?)
}

/// Refuses a restore or a merge that would change a table.
#[cfg(not(feature = "tables"))]
pub(super) async fn transfer_tables(
    frontend: &Permitted<'_>,
    request: &mut Request,
    step: &TableStep<'_>,
) -> Result<(ChangePage, Growth)> {
    let (snapshots, bucket) = (frontend.store.snapshots(), request.found().clone());
    if step.table.is_some() || snapshots.omits_tables(&bucket, step.source, step.selection, step.merge).await? {
        return Err(store::Error::InvalidBucketState(NO_TABLES).into());
    }
    Ok(Default::default())
}
