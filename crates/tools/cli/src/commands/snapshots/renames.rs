//! `diff --renames`: reports a deleted key and an added key with the same content as one rename.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use s3_client::printable;
use s3_wire::snapshots::Change;
use serde_json::json;

use super::Snapshots;
use crate::Result;

/// The number of changes that rename detection examines together, as one window. A rename is detected only if both keys
/// are in the same window.
const WINDOW_SIZE: usize = 100_000;

impl Snapshots {
    /// Prints the changes like [`Snapshots::diff_changes`], and detects renames.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid or a request fails.
    pub(crate) async fn diff_with_renames(&self, first: &str, second: &str) -> Result<u64> {
        let (first, second) = self.folders_named(first, second)?;
        let (mut pages, mut window) = (second.diff_from(&first.bucket), Vec::new());
        while let Some(changes) = second.next_of(&mut pages).await? {
            window.extend(changes);
            if pages.totals.has_ended || WINDOW_SIZE <= window.len() {
                self.report_window(&std::mem::take(&mut window))?;
            }
        }
        Ok(pages.totals.keys.changed())
    }

    fn report_window(&self, changes: &[Change]) -> Result<()> {
        let renames = renames(changes);
        let moved: BTreeSet<&String> = renames.values().map(|deleted| &deleted.key).collect();
        for change in changes.iter().filter(|change| !moved.contains(&change.key)) {
            let Some(Change { key: from, before, .. }) = renames.get(&change.key) else {
                self.report_change(change)?;
                continue;
            };
            let Change { key, after, .. } = change;
            let event = json!({ "change": "renamed", "key": key, "from": from, "before": before, "after": after });
            self.output.report(&event, || format!("renamed   {} -> {}", printable(from), printable(key)))?;
        }
        Ok(())
    }
}

/// Maps each added key to a deletion with the same size and ETag. Empty objects are not matched.
fn renames(changes: &[Change]) -> BTreeMap<&String, &Change> {
    let mut deleted: BTreeMap<_, VecDeque<&Change>> = BTreeMap::new();
    for change in changes.iter().filter(|change| change.after.is_none()) {
        if let Some(before) = change.before.as_ref().filter(|before| 0 < before.size) {
            deleted.entry((before.size, &before.etag)).or_default().push_back(change);
        }
    }
    let added = changes.iter().filter(|change| change.before.is_none());
    let pairs = added.filter_map(|change| {
        let after = change.after.as_ref()?;
        Some((&change.key, deleted.get_mut(&(after.size, &after.etag))?.pop_front()?))
    });
    pairs.collect()
}
