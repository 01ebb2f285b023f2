//! Recognizes a commit that is sent again after it was applied (rule 9 of decision 0067).

use std::collections::BTreeSet;

use super::editor::Editor;
use super::{MAIN, Table};
use crate::commit::Update;
use crate::error::{Error, Result};

/// Limits the search for ancestors to this many passes over the snapshots.
const MOVED_BRANCHES_MAX: usize = 16;

impl Table {
    /// Returns whether `updates` add snapshots that the table has, and would change nothing else.
    ///
    /// Fails with [`Error::Ambiguous`] if the table has such a snapshot, but lacks another effect.
    pub(crate) fn has_applied(&self, updates: &[Update]) -> Result<bool> {
        let stored = self.snapshots_by_id();
        let (mut found, mut is_complete) = (BTreeSet::new(), true);
        for update in updates.iter().filter(|update| update.action == "add-snapshot") {
            let snapshot = self.parse_snapshot(update.body().take_object("snapshot")?)?;
            match stored.get(&snapshot.id) {
                Some(existing) if **existing == snapshot => is_complete &= found.insert(snapshot.id),
                _ => is_complete = false,
            }
        }
        drop(stored);
        match found.first() {
            None => Ok(false),
            Some(_) if is_complete && self.has_other_effects(updates, &found) == Ok(true) => Ok(true),
            Some(id) => Err(Error::Ambiguous(format!(
                "snapshot {id} is already committed, but other updates of this request are not in effect"
            ))),
        }
    }

    fn has_other_effects(&self, updates: &[Update], added: &BTreeSet<i64>) -> Result<bool> {
        let mut editor = Editor::new(self)?;
        for update in updates.iter().filter(|update| update.action != "add-snapshot") {
            editor.apply(update)?;
        }
        let wanted = std::mem::replace(&mut editor.table.references, self.references.clone());
        if !editor.is_unchanged() || !wanted.keys().eq(self.references.keys()) {
            return Ok(false);
        }
        // Later commits may have advanced a branch, or rolled back the main branch.
        let moved = wanted.iter().zip(self.references.values()).filter(|((_, wanted), present)| wanted != present);
        Ok(moved.enumerate().all(|(index, ((name, wanted), present))| {
            let (id, head) = (wanted.snapshot_id, present.snapshot_id);
            let mut ancestors = std::iter::successors(Some(head), |id| editor.snapshots.get(id)?.parent);
            let was_current = name == MAIN && self.snapshot_log.entries.iter().any(|entry| entry.id == id);
            let has_moved = index < MOVED_BRANCHES_MAX && wanted.is_branch && wanted.settings() == present.settings();
            has_moved && added.contains(&id) && (was_current || ancestors.any(|ancestor| ancestor == id))
        }))
    }
}
