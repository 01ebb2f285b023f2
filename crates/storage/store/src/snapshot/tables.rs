//! Refuses restores and merges that would change a table key by key, which readers would see as a damaged table.
//!
//! The state machine refuses each such key. The checks here fail before the first key is copied.

use futures_util::FutureExt;
use meta::{Refusal, View, warehouse};

use super::{ChangedKey, Conflicts, KeyOutcome, KeySelection, Plan, Snapshots};
use crate::bucket::{Bucket, BucketId};
use crate::error::Result;

/// The number of keys that the check plans in one query.
const PAGE_SIZE: usize = 1000;

impl Snapshots<'_> {
    /// Plans all pages in advance, if `selection` is the first one and either bucket has a catalog. `merge` is the
    /// conflict policy of a merge, and `None` for a restore.
    ///
    /// # Errors
    ///
    /// As [`Snapshots::plan_merge`].
    pub async fn check_spares_tables(
        self,
        bucket: &Bucket,
        from: &Bucket,
        selection: &KeySelection,
        merge: Option<Conflicts>,
    ) -> Result<()> {
        let warehouses = self.store.warehouses();
        let is_first = !matches!(selection, KeySelection::Page { after: Some(_), .. });
        if !is_first || !(warehouses.has_catalog(bucket).await? || warehouses.has_catalog(from).await?) {
            return Ok(());
        }
        let mut page = selection.clone();
        loop {
            let plan = match merge {
                Some(conflicts) => self.plan_merge(bucket, from, page, conflicts).boxed().await?,
                None => self.plan_restore(bucket, from, page).boxed().await?,
            };
            let (KeySelection::Page { prefix, .. }, Some(_)) = (selection, &plan.next) else { return Ok(()) };
            page = KeySelection::Page { prefix: prefix.clone(), after: plan.next, limit: PAGE_SIZE };
        }
    }
}

impl Plan {
    pub(super) fn without_tables(self) -> Result<Self> {
        if self.changes_tables { Err(Refusal::TableKey.into()) } else { Ok(self) }
    }
}

/// Returns whether any key that is to be copied belongs to a table of either side.
pub(super) fn are_changed(
    view: &dyn View,
    sides: [BucketId; 2],
    keys: &[(ChangedKey, KeyOutcome)],
) -> meta::Result<bool> {
    if warehouse::has_catalog(view, sides[0])? || warehouse::has_catalog(view, sides[1])? {
        for (change, outcome) in keys {
            if *outcome == KeyOutcome::Copied && warehouse::is_table_key(view, sides, &change.key)? {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
