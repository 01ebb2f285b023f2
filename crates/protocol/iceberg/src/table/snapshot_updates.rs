//! The updates of snapshots, branches, tags and statistics.

use std::sync::Arc;

use super::editor::Editor;
use super::entries::{Reference, Statistics};
use super::{CLOCK_SKEW_MILLIS_MAX, STATISTICS_LISTS};
use crate::error::{Result, conflict, ensure, invalid};
use crate::json::Object;

impl Editor<'_> {
    pub(super) fn add_snapshot(&mut self, entry: Object<'_>) -> Result<()> {
        let table = &mut self.table;
        let snapshot = Arc::new(table.parse_snapshot(entry)?);
        let (id, number, last) = (snapshot.id, snapshot.sequence_number, table.last_sequence_number);
        ensure!(snapshot.manifest_list.is_some(), "manifest-list is missing");
        let is_new = !self.snapshots.contains_key(&id) && !self.removed_snapshots.contains(&id);
        ensure!(is_new, "Snapshot already exists for id: {id}");
        if table.header.format_version == 1 {
            ensure!(number == 0, "format version 1 has no sequence numbers, but snapshot {id} has {number}");
        } else if number <= last && snapshot.parent.is_some() {
            // A snapshot without a parent inherits no files that its number would have to follow. It is exempt
            // because the Java library does not renumber it when it retries the replacement of a table.
            return Err(conflict!(
                "Cannot add snapshot with sequence number {number} older than last sequence number {last}"
            ));
        }
        table.last_sequence_number = last.max(number);
        if 3 <= table.header.format_version {
            let (first, end) = snapshot.row_ids.ok_or_else(|| invalid!("first-row-id is missing"))?;
            let next = table.next_row_id;
            if first < next {
                return Err(conflict!(
                    "Cannot add a snapshot, first-row-id is behind table next-row-id: {first} < {next}"
                ));
            }
            table.next_row_id = end;
        }
        table.snapshots.push(snapshot.clone());
        self.snapshots.insert(id, snapshot);
        self.added_snapshots.insert(id);
        Ok(())
    }

    pub(super) fn remove_snapshots(&mut self, update: &Object<'_>) -> Result<()> {
        for id in update.array("snapshot-ids")? {
            self.remove_snapshot(id.as_long("snapshot-ids")?);
        }
        Ok(())
    }

    pub(super) fn remove_snapshot(&mut self, id: i64) {
        if self.snapshots.remove(&id).is_some() {
            self.removed_snapshots.insert(id);
            for list in STATISTICS_LISTS {
                self.table.statistics.remove(&(list, id));
            }
        }
    }

    pub(super) fn set_reference(&mut self, update: Object<'_>) -> Result<()> {
        let (name, reference) = Reference::parse_update(update)?;
        let id = reference.snapshot_id;
        ensure!(self.snapshots.contains_key(&id), "Cannot set {name} to unknown snapshot: {id}");
        self.table.references.insert(name, reference);
        Ok(())
    }

    pub(super) fn set_statistics(&mut self, list: &'static str, mut update: Object<'_>) -> Result<()> {
        let file = Statistics::parse(list, update.take_object(list)?)?;
        let id = file.snapshot_id;
        let is_same = update.optional_long("snapshot-id")?.is_none_or(|stated| stated == id);
        ensure!(is_same, "the update and its {list} have different snapshot IDs");
        ensure!(self.snapshots.contains_key(&id), "snapshot {id} of the {list} does not exist");
        self.table.statistics.insert((list, id), file);
        Ok(())
    }

    pub(super) fn finish_snapshots(&mut self) -> Result<()> {
        let table = &mut self.table;
        for (name, reference) in &table.references {
            let (id, kind) = (reference.snapshot_id, reference.kind());
            // Rule 10 of decision 0067: the client may have chosen the snapshot before it was tagged.
            if self.removed_snapshots.contains(&id) {
                return Err(conflict!("snapshot {id} cannot be removed, because the {kind} {name} references it"));
            }
        }
        if !self.removed_snapshots.is_empty() {
            table.snapshots.retain(|snapshot| self.snapshots.contains_key(&snapshot.id));
            table.snapshot_log.trim(&|id| self.snapshots.contains_key(&id));
        }
        for snapshot in &table.snapshots {
            let (id, Some(schema)) = (snapshot.id, snapshot.schema_id) else { continue };
            if self.added_snapshots.contains(&id) {
                ensure!(table.schemas.contains(schema), "schema {schema} of snapshot {id} does not exist");
            } else if self.removed_schemas.contains(&schema) {
                return Err(conflict!("schema {schema} cannot be removed, because snapshot {id} references it"));
            }
        }
        self.log_current_snapshot();
        Ok(())
    }

    /// Logs only the commit's last change of the main branch, because no reader has seen the others.
    fn log_current_snapshot(&mut self) {
        let table = &mut self.table;
        let Some(id) = table.current_snapshot_id().filter(|id| Some(*id) != self.base.current_snapshot_id()) else {
            return;
        };
        let previous = table.snapshot_log.entries.last().map_or(0, |entry| entry.timestamp_millis);
        let (now, written) = (table.updated_millis, self.snapshots[&id].timestamp_millis);
        // A client's wrong clock must not put the log out of order.
        let plausible = (previous - CLOCK_SKEW_MILLIS_MAX).max(0)..=now.saturating_add(CLOCK_SKEW_MILLIS_MAX);
        let is_usable = self.added_snapshots.contains(&id) && plausible.contains(&written);
        table.snapshot_log.push(id, if is_usable { written } else { now });
    }
}
