//! Table metadata of format versions 1 to 3, and the conditions that hold between its parts.

mod checkpoints;
mod create;
mod document;
mod editor;
mod entries;
mod expiry;
mod layout;
mod repetition;
mod snapshot_updates;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use entries::{PreviousFile, Reference, Snapshot, Statistics};
pub use expiry::Expiry;

use crate::definitions::Definitions;
use crate::error::{Result, ensure};
use crate::header::Header;
use crate::history::History;
use crate::schema::Columns;

pub(crate) const FORMAT_VERSION_MAX: i64 = 3;
const MAIN: &str = "main";
/// The Java library cannot load a table in whose logs the time goes back by more than this.
const CLOCK_SKEW_MILLIS_MAX: i64 = 60_000;
const STATISTICS_LISTS: [&str; 2] = ["statistics", "partition-statistics"];

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Table {
    pub(crate) header: Header,
    updated_millis: i64,
    schemas: Definitions,
    pub(crate) schema_id: i64,
    pub(crate) last_column_id: i64,
    specs: Definitions,
    pub(crate) spec_id: i64,
    pub(crate) last_partition_id: i64,
    orders: Definitions,
    pub(crate) order_id: i64,
    pub(crate) snapshots: Vec<Arc<Snapshot>>,
    last_sequence_number: i64,
    next_row_id: i64,
    pub(crate) references: BTreeMap<String, Reference>,
    snapshot_log: History,
    pub(crate) metadata_log: Vec<PreviousFile>,
    /// The files by the name of their list and by snapshot ID.
    pub(crate) statistics: BTreeMap<(&'static str, i64), Statistics>,
    /// The text of each encryption key, by its ID.
    keys: BTreeMap<String, String>,
    /// The text of an object with the unknown members.
    unknown: Arc<str>,
}

impl Table {
    /// Implements [`crate::Metadata::history_millis`].
    pub(crate) fn history_millis(&self) -> (i64, i64) {
        (self.metadata_log.first().map_or(self.updated_millis, |entry| entry.timestamp_millis), self.updated_millis)
    }

    fn empty(header: Header) -> Self {
        Self {
            header,
            updated_millis: 0,
            schemas: Definitions::new("schema-id"),
            schema_id: 0,
            last_column_id: 0,
            specs: Definitions::new("spec-id"),
            spec_id: 0,
            last_partition_id: layout::PARTITION_ID_FIRST - 1,
            orders: Definitions::new("order-id"),
            order_id: layout::UNSORTED_ID,
            snapshots: Vec::new(),
            last_sequence_number: 0,
            next_row_id: 0,
            references: BTreeMap::new(),
            snapshot_log: History::new("snapshot-id"),
            metadata_log: Vec::new(),
            statistics: BTreeMap::new(),
            keys: BTreeMap::new(),
            unknown: "{}".into(),
        }
    }

    pub(crate) fn retain_referenced_snapshots(&mut self) {
        let mut referenced = BTreeSet::new();
        referenced.extend(self.references.values().map(|reference| reference.snapshot_id));
        self.snapshots.retain(|snapshot| referenced.contains(&snapshot.id));
    }

    pub(crate) fn current_snapshot_id(&self) -> Option<i64> {
        self.references.get(MAIN).map(|main| main.snapshot_id)
    }

    fn snapshots_by_id(&self) -> BTreeMap<i64, Arc<Snapshot>> {
        let mut by_id = BTreeMap::new();
        by_id.extend(self.snapshots.iter().map(|snapshot| (snapshot.id, snapshot.clone())));
        by_id
    }

    fn check(&self) -> Result<()> {
        let columns = Columns::check(&mut self.schemas.get(self.schema_id)?, self.header.format_version)?;
        ensure!(self.specs.contains(self.spec_id), "spec-id {} does not exist", self.spec_id);
        for id in self.specs.ids() {
            layout::bind_spec(self.specs.get(id)?, &columns, self.spec_id)?;
        }
        layout::bind_order(self.orders.get(self.order_id)?, &columns)?;
        self.check_log("snapshot-log", &mut self.snapshot_log.entries.iter().map(|entry| entry.timestamp_millis))?;
        self.check_log("metadata-log", &mut self.metadata_log.iter().map(|entry| entry.timestamp_millis))?;
        self.check_snapshots()
    }

    fn check_log(&self, name: &str, timestamps: &mut dyn Iterator<Item = i64>) -> Result<()> {
        let mut previous = 0;
        for millis in timestamps.chain([self.updated_millis]) {
            let is_in_order = 0 <= millis && previous - CLOCK_SKEW_MILLIS_MAX <= millis;
            ensure!(is_in_order, "the timestamps of {name} and last-updated-ms fall from {previous} to {millis}");
            previous = millis;
        }
        Ok(())
    }

    fn check_snapshots(&self) -> Result<()> {
        ensure!(
            0 <= self.last_sequence_number.min(self.next_row_id),
            "last-sequence-number or next-row-id is negative"
        );
        let mut unvisited = self.snapshots_by_id();
        ensure!(unvisited.len() == self.snapshots.len(), "a snapshot ID occurs twice");
        for (name, Reference { snapshot_id, .. }) in &self.references {
            ensure!(unvisited.contains_key(snapshot_id), "snapshot {snapshot_id} of {name} does not exist");
        }
        for snapshot in &self.snapshots {
            let id = snapshot.id;
            ensure!(
                snapshot.sequence_number <= self.last_sequence_number,
                "snapshot {id} exceeds last-sequence-number"
            );
            let is_allocated = snapshot.row_ids.is_none_or(|(_, end)| end <= self.next_row_id);
            ensure!(is_allocated, "the row IDs of snapshot {id} exceed next-row-id");
            // Clients follow parents without a limit, so a cycle would hang them.
            let (mut path, mut next) = (Vec::new(), Some(id));
            while let Some(ancestor) = next.and_then(|id| unvisited.remove(&id)) {
                path.push(ancestor.id);
                next = ancestor.parent;
            }
            ensure!(next.is_none_or(|id| !path.contains(&id)), "the ancestors of snapshot {id} form a cycle");
        }
        Ok(())
    }
}
