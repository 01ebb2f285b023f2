//! Keeps the keys of tables out of key-by-key restores and merges, because readers would see a damaged table.
//!
//! A selection that contains a whole location leaves it to the catalog (decision 0069). A selection that would change a
//! part of a location, or of the records, is refused. The catalog also maintains the markers of dropped tables. All
//! other keys are ordinary, including the files of staged and dropped tables (decision 0069).

use std::collections::BTreeSet;

use futures_util::FutureExt;
use meta::{Refusal, View, warehouse};

use super::ancestry::Ancestry;
use super::{ChangedKey, Conflicts, KeyOutcome, KeySelection, Plan, Snapshots};
use crate::bucket::{Bucket, BucketId};
use crate::error::Result;

/// The number of keys that the check plans in one query.
const PAGE_SIZE: usize = 1000;

/// The relation of a page to the tables of its two buckets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TableKeys {
    /// Neither bucket has a catalog.
    NoCatalog,
    /// The page omits no key.
    Untouched,
    /// The page leaves keys to the catalog.
    Omitted,
    /// The page would change a part of a table.
    Split,
}

/// The keys that a page leaves to the catalog.
#[derive(Clone, Debug)]
pub struct Omissions {
    pub(super) keys: TableKeys,
    /// The differing markers of dropped tables.
    pub markers: Vec<String>,
    /// Whether a key belongs to a table or a catalog that only the target has. It is ordinary once that is dropped.
    pub depends_on_drops: bool,
}

impl Omissions {
    pub(super) const NONE: Self = Self { keys: TableKeys::Untouched, markers: Vec::new(), depends_on_drops: false };
}

impl Snapshots<'_> {
    /// Plans all pages of `selection`, and returns whether any leaves keys to the catalog. `merge` is the conflict
    /// policy of a merge, and `None` for a restore.
    ///
    /// # Errors
    ///
    /// As [`Snapshots::plan_page`].
    pub async fn omits_tables(
        self,
        bucket: &Bucket,
        from: &Bucket,
        selection: &KeySelection,
        merge: Option<Conflicts>,
    ) -> Result<bool> {
        let (mut page, mut omits) = (selection.clone(), false);
        loop {
            let plan = self.plan_page([bucket, from], page, merge, BTreeSet::new()).boxed().await?;
            omits |= plan.omissions.keys == TableKeys::Omitted;
            let (KeySelection::Page { prefix, .. }, Some(_)) = (selection, &plan.next) else { return Ok(omits) };
            page = KeySelection::Page { prefix: prefix.clone(), after: plan.next, limit: PAGE_SIZE };
        }
    }
}

impl Plan {
    pub(super) fn without_split_tables(self) -> Result<Self> {
        if self.omissions.keys == TableKeys::Split { Err(Refusal::TableKey.into()) } else { Ok(self) }
    }
}

/// Removes the keys that the catalog restores or merges. The target counts as having no table in `released`.
pub(super) fn omit(
    view: &dyn View,
    [source, target]: [BucketId; 2],
    selection: &KeySelection,
    merge: Option<(&Ancestry, Conflicts)>,
    released: &BTreeSet<String>,
    keys: &mut Vec<(ChangedKey, KeyOutcome)>,
) -> meta::Result<Omissions> {
    let has_catalog = warehouse::has_catalog(view, source)? || warehouse::has_catalog(view, target)?;
    let mut found = if has_catalog { TableKeys::Untouched } else { TableKeys::NoCatalog };
    let mut omissions = Omissions::NONE;
    for (change, outcome) in std::mem::take(keys) {
        if warehouse::is_marker(view, source, &change.key)? || warehouse::is_marker(view, target, &change.key)? {
            omissions.markers.push(change.key);
            continue;
        }
        let folder_in = |side| if has_catalog { warehouse::table_folder(view, side, &change.key) } else { Ok(None) };
        // The catalog deletes its own records, also if it is released.
        let stays = |folder: &&str| !released.contains(*folder) || folder.is_empty() && change.after.is_none();
        let (of_source, of_target) = (folder_in(source)?, folder_in(target)?.filter(stays));
        omissions.depends_on_drops |= of_source.is_none() && of_target.is_some();
        let Some(folder) = of_source.into_iter().chain(of_target).min() else {
            keys.push((change, outcome));
            continue;
        };
        let listed = if !matches!(selection, KeySelection::Page { prefix, .. } if folder.starts_with(prefix)) {
            found = if outcome == KeyOutcome::Copied { TableKeys::Split } else { found };
            Some(outcome)
        } else if of_source.is_some() {
            None
        } else if warehouse::is_purging(view, target, folder)? || folder.is_empty() && merge.is_none() {
            // A client is still purging the location, or a table of the catalog that the restore has emptied.
            change.after.as_ref().map(|_| KeyOutcome::Skipped)
        } else {
            merge.map(|merge| in_new_location(view, &change.key, merge)).transpose()?.flatten()
        };
        match listed {
            Some(outcome) => keys.push((change, outcome)),
            None => found = found.max(TableKeys::Omitted),
        }
    }
    Ok(Omissions { keys: found, ..omissions })
}

/// Returns the outcome for an ordinary key of the source, if it has become a part of a table in the target.
fn in_new_location(
    view: &dyn View,
    key: &str,
    (ancestry, conflicts): (&Ancestry, Conflicts),
) -> meta::Result<Option<KeyOutcome>> {
    for base in ancestry.at(key).into_iter().flat_map(|ancestors| &ancestors.snapshots) {
        if warehouse::table_folder(view, *base, key)?.is_some() {
            return Ok(None);
        }
    }
    Ok(Some(if conflicts == Conflicts::Report { KeyOutcome::Conflict } else { KeyOutcome::Kept }))
}
