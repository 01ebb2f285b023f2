//! Applies the updates of one commit to a copy of a table.
//!
//! An update costs only as much as its own size. Work that depends on the size of the table is done once, at the end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::entries::{PreviousFile, Snapshot, parse_key};
use super::{FORMAT_VERSION_MAX, Table, layout};
use crate::commit::Update;
use crate::error::{Result, conflict, ensure};
use crate::json::Object;
use crate::schema::Columns;

const LOG_SIZE_PROPERTY: &str = "write.metadata.previous-versions-max";
const LOG_SIZE_DEFAULT: i32 = 100;

impl Table {
    /// Returns the table after `updates`, or `None` if they change nothing. `path` is the file of `self`.
    pub(crate) fn updated(&self, updates: &[Update], path: &str, now_millis: i64) -> Result<Option<Self>> {
        let mut editor = Editor::new(self)?;
        for update in updates {
            editor.apply(update)?;
        }
        if editor.is_unchanged() {
            return Ok(None);
        }
        editor.table.metadata_log.push(PreviousFile::new(path, self.updated_millis));
        editor.finish(now_millis).map(Some)
    }
}

pub(super) struct Editor<'a> {
    pub(super) base: &'a Table,
    pub(super) table: Table,
    /// The snapshots that exist. The table's list includes the removed ones until the end.
    pub(super) snapshots: BTreeMap<i64, Arc<Snapshot>>,
    pub(super) added_snapshots: BTreeSet<i64>,
    pub(super) removed_snapshots: BTreeSet<i64>,
    pub(super) removed_schemas: BTreeSet<i64>,
    /// The IDs of partition fields, by [`partition_key`].
    partition_ids: BTreeMap<String, i64>,
    last_added_schema: Option<i64>,
    last_added_spec: Option<i64>,
    last_added_order: Option<i64>,
}

impl<'a> Editor<'a> {
    pub(super) fn new(base: &'a Table) -> Result<Self> {
        let mut partition_ids = BTreeMap::new();
        for id in base.specs.ids() {
            for field in base.specs.get(id)?.array_mut("fields")? {
                let field = field.object_mut("fields")?;
                partition_ids.insert(partition_key(field)?, field.int("field-id")?);
            }
        }
        Ok(Self {
            base,
            table: base.clone(),
            snapshots: base.snapshots_by_id(),
            added_snapshots: BTreeSet::new(),
            removed_snapshots: BTreeSet::new(),
            removed_schemas: BTreeSet::new(),
            partition_ids,
            last_added_schema: None,
            last_added_spec: None,
            last_added_order: None,
        })
    }

    pub(super) fn apply(&mut self, update: &Update) -> Result<()> {
        let (table, mut body) = (&mut self.table, update.body());
        match update.action {
            "add-schema" => {
                table.last_column_id = table.last_column_id.max(body.optional_int("last-column-id")?.unwrap_or(0));
                self.last_added_schema = Some(self.add_schema(body.take_object("schema")?)?);
            }
            "add-spec" => self.last_added_spec = Some(self.add_spec(body.take_object("spec")?)?),
            "add-sort-order" => self.last_added_order = Some(self.add_order(body.take_object("sort-order")?)?),
            "set-current-schema" => {
                table.schema_id = table.schemas.resolve(body.int("schema-id")?, self.last_added_schema)?;
            }
            "set-default-spec" => table.spec_id = table.specs.resolve(body.int("spec-id")?, self.last_added_spec)?,
            "set-default-sort-order" => {
                table.order_id = table.orders.resolve(body.int("sort-order-id")?, self.last_added_order)?;
            }
            "remove-schemas" => self.remove_schemas(&body)?,
            "remove-partition-specs" => self.remove_specs(&body)?,
            "add-snapshot" => self.add_snapshot(body.take_object("snapshot")?)?,
            "remove-snapshots" => self.remove_snapshots(&body)?,
            "set-snapshot-ref" => self.set_reference(body)?,
            "remove-snapshot-ref" => drop(table.references.remove(body.str("ref-name")?)),
            "set-statistics" => self.set_statistics("statistics", body)?,
            "set-partition-statistics" => self.set_statistics("partition-statistics", body)?,
            "remove-statistics" => drop(table.statistics.remove(&("statistics", body.long("snapshot-id")?))),
            "remove-partition-statistics" => {
                table.statistics.remove(&("partition-statistics", body.long("snapshot-id")?));
            }
            "add-encryption-key" => {
                let (id, text) = parse_key(&body.take_object("encryption-key")?)?;
                if table.keys.get(&id).is_some_and(|stored| *stored != text) {
                    return Err(conflict!("another encryption key has the ID {id}"));
                }
                table.keys.insert(id, text);
            }
            "remove-encryption-key" => drop(table.keys.remove(body.str("key-id")?)),
            action => table.header.update(action, &body, FORMAT_VERSION_MAX)?,
        }
        Ok(())
    }

    pub(super) fn is_unchanged(&self) -> bool {
        self.removed_snapshots.is_empty() && self.table == *self.base
    }

    pub(super) fn finish(mut self, now_millis: i64) -> Result<Table> {
        self.table.updated_millis = now_millis.max(self.base.updated_millis);
        self.finish_snapshots()?;
        let mut table = self.table;
        let log_size = table.header.int_property(LOG_SIZE_PROPERTY)?.unwrap_or(LOG_SIZE_DEFAULT).max(1) as usize;
        table.metadata_log.drain(..table.metadata_log.len().saturating_sub(log_size));
        table.check()?;
        Ok(table)
    }

    pub(super) fn add_schema(&mut self, mut schema: Object<'_>) -> Result<i64> {
        let columns = Columns::check(&mut schema, self.table.header.format_version)?;
        self.table.last_column_id = self.table.last_column_id.max(columns.id_max());
        self.table.schemas.add(schema, 0)
    }

    pub(super) fn add_spec(&mut self, mut spec: Object<'_>) -> Result<i64> {
        let table = &mut self.table;
        layout::check_added(&mut spec, table.last_column_id)?;
        let is_positional = table.header.format_version == 1;
        for (field, positional_id) in spec.array_mut("fields")?.iter_mut().zip(layout::PARTITION_ID_FIRST..) {
            let field = field.object_mut("fields")?;
            let key = partition_key(field)?;
            let id = match field.optional_int("field-id")? {
                Some(id) => id,
                None if is_positional => positional_id,
                None => self.partition_ids.get(&key).copied().unwrap_or(positional_id.max(table.last_partition_id + 1)),
            };
            ensure!(!is_positional || id == positional_id, "format version 1 requires sequential partition field IDs");
            field.set_integer("field-id", id);
            table.last_partition_id = table.last_partition_id.max(id);
            self.partition_ids.insert(key, id);
        }
        layout::check_spec(&mut spec)?;
        table.specs.add(spec, 0)
    }

    pub(super) fn add_order(&mut self, mut order: Object<'_>) -> Result<i64> {
        layout::check_added(&mut order, self.table.last_column_id)?;
        layout::check_order(&mut order)?;
        if !order.array("fields")?.is_empty() {
            return self.table.orders.add(order, layout::UNSORTED_ID + 1);
        }
        if !self.table.orders.contains(layout::UNSORTED_ID) {
            order.set_integer("order-id", layout::UNSORTED_ID);
            self.table.orders.load(order)?;
        }
        Ok(layout::UNSORTED_ID)
    }

    fn remove_schemas(&mut self, update: &Object<'_>) -> Result<()> {
        for id in update.array("schema-ids")? {
            let id = id.as_int("schema-ids")?;
            ensure!(id != self.table.schema_id, "Cannot remove the current schema");
            self.table.schemas.remove(id);
            self.removed_schemas.insert(id);
        }
        Ok(())
    }

    fn remove_specs(&mut self, update: &Object<'_>) -> Result<()> {
        for id in update.array("spec-ids")? {
            let id = id.as_int("spec-ids")?;
            ensure!(id != self.table.spec_id, "Cannot remove the default partition spec");
            self.table.specs.remove(id);
        }
        Ok(())
    }
}

/// Identifies a partition field across specs. Such a field keeps its ID if a request leaves the choice to the server.
fn partition_key(field: &Object<'_>) -> Result<String> {
    Ok(format!("{} {} {}", field.int("source-id")?, field.str("transform")?, field.str("name")?))
}
