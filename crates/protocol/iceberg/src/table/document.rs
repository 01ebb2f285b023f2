//! The metadata file of a table (table specification, "Table Metadata Fields").

use std::sync::Arc;

use super::entries::{NO_SNAPSHOT, PreviousFile, Reference, Snapshot, Statistics, parse_key};
use super::{FORMAT_VERSION_MAX, MAIN, STATISTICS_LISTS, Table, layout};
use crate::error::{Result, ensure};
use crate::header::Header;
use crate::json::{DEPTH_MAX, Json, Object};
use crate::schema::Columns;

impl Table {
    pub(crate) fn parse(mut document: Object<'_>) -> Result<Self> {
        let mut table = Self::empty(Header::take(&mut document, "table-uuid", FORMAT_VERSION_MAX)?);
        if table.header.format_version == 1 {
            complete_version_1(&mut document)?;
        }
        document.remove("schema");
        document.remove("partition-spec");
        if table.header.format_version < 3 {
            document.set_integer("next-row-id", 0);
        }
        table.updated_millis = document.take_long("last-updated-ms")?;
        table.last_sequence_number = document.take_long("last-sequence-number")?;
        table.next_row_id = document.take_long("next-row-id")?;
        table.load_definitions(&mut document)?;
        table.load_references(&mut document)?;
        table.load_lists(&mut document)?;
        table.unknown = document.to_text().into();
        table.check()?;
        Ok(table)
    }

    pub(crate) fn to_text(&self) -> String {
        let mut document = Object::restore(&self.unknown);
        self.header.write(&mut document, "table-uuid");
        document.set_integer("last-updated-ms", self.updated_millis);
        document.set("schemas", self.schemas.to_json());
        document.set_integer("current-schema-id", self.schema_id);
        document.set_integer("last-column-id", self.last_column_id);
        document.set("partition-specs", self.specs.to_json());
        document.set_integer("default-spec-id", self.spec_id);
        document.set_integer("last-partition-id", self.last_partition_id);
        document.set("sort-orders", self.orders.to_json());
        document.set_integer("default-sort-order-id", self.order_id);
        document.set("snapshots", raw_array(&mut self.snapshots.iter().map(|snapshot| &*snapshot.text)));
        let references = self.references.iter().map(|(name, reference)| (name.into(), Json::raw(&reference.text)));
        document.set("refs", Json::Object(Object::new(references.collect())));
        document.set("snapshot-log", self.snapshot_log.to_json());
        document.set("metadata-log", raw_array(&mut self.metadata_log.iter().map(|entry| &*entry.text)));
        for list in STATISTICS_LISTS {
            let files = self.statistics.iter().filter(|((name, _), _)| *name == list);
            document.set(list, raw_array(&mut files.map(|(_, file)| &*file.text)));
        }
        if !self.keys.is_empty() {
            document.set("encryption-keys", raw_array(&mut self.keys.values().map(String::as_str)));
        }
        self.write_versioned_members(&mut document).expect("the current schema and the default spec were checked");
        document.to_text()
    }

    fn write_versioned_members<'a>(&'a self, document: &mut Object<'a>) -> Result<()> {
        if self.header.format_version == 1 {
            document.set("schema", Json::Object(self.schemas.get(self.schema_id)?));
            document.set("partition-spec", self.specs.get(self.spec_id)?.take("fields")?);
        } else {
            document.set_integer("last-sequence-number", self.last_sequence_number);
        }
        if self.header.format_version < 3 {
            document.set_integer("current-snapshot-id", self.current_snapshot_id().unwrap_or(NO_SNAPSHOT));
        } else {
            document.set("current-snapshot-id", self.current_snapshot_id().map_or(Json::Null, Json::Integer));
            document.set_integer("next-row-id", self.next_row_id);
        }
        Ok(())
    }

    fn load_definitions(&mut self, document: &mut Object<'_>) -> Result<()> {
        self.schema_id = document.take_int("current-schema-id")?;
        self.last_column_id = document.take_int("last-column-id")?;
        for schema in document.take_array("schemas")? {
            let mut schema = schema.into_object("schemas")?;
            let id_max = Columns::check(&mut schema, self.header.format_version)?.id_max();
            ensure!(id_max <= self.last_column_id, "field ID {id_max} exceeds last-column-id");
            self.schemas.load(schema)?;
        }
        self.spec_id = document.take_int("default-spec-id")?;
        for spec in document.take_array("partition-specs")? {
            let mut spec = spec.into_object("partition-specs")?;
            self.last_partition_id = self.last_partition_id.max(layout::check_spec(&mut spec)?);
            self.specs.load(spec)?;
        }
        if 1 < self.header.format_version || document.has("last-partition-id") {
            let (id_max, stated) = (self.last_partition_id, document.take_int("last-partition-id")?);
            let is_covered = id_max <= stated || id_max < layout::PARTITION_ID_FIRST;
            ensure!(is_covered, "partition field ID {id_max} exceeds last-partition-id");
            self.last_partition_id = stated;
        }
        self.order_id = document.take_int("default-sort-order-id")?;
        for order in document.take_array("sort-orders")? {
            let mut order = order.into_object("sort-orders")?;
            layout::check_order(&mut order)?;
            let is_unsorted = order.int("order-id")? == layout::UNSORTED_ID;
            ensure!(is_unsorted == order.array("fields")?.is_empty(), "order-id 0 belongs to the order without fields");
            self.orders.load(order)?;
        }
        Ok(())
    }

    fn load_references(&mut self, document: &mut Object<'_>) -> Result<()> {
        if document.has("refs") {
            for (name, entry) in document.take_object("refs")?.into_members() {
                let reference = Reference::parse(&name, entry.into_object("refs")?)?;
                self.references.insert(name.into_owned(), reference);
            }
        }
        let current = document.optional_long("current-snapshot-id")?.filter(|id| *id != NO_SNAPSHOT);
        document.remove("current-snapshot-id");
        if let Some(id) = current {
            self.references.entry(MAIN.to_owned()).or_insert_with(|| Reference::branch(id));
        }
        ensure!(current == self.current_snapshot_id(), "current-snapshot-id differs from the branch {MAIN}");
        Ok(())
    }

    fn load_lists(&mut self, document: &mut Object<'_>) -> Result<()> {
        for entry in document.take_array("snapshots")? {
            self.snapshots.push(Arc::new(self.parse_snapshot(entry.into_object("snapshots")?)?));
        }
        self.snapshot_log.load(document, "snapshot-log")?;
        for entry in document.take_array("metadata-log")? {
            self.metadata_log.push(PreviousFile::parse(&entry.into_object("metadata-log")?)?);
        }
        for list in STATISTICS_LISTS {
            for entry in document.take_array(list)? {
                let file = Statistics::parse(list, entry.into_object(list)?)?;
                let id = file.snapshot_id;
                ensure!(self.statistics.insert((list, id), file).is_none(), "snapshot {id} occurs twice in {list}");
            }
        }
        for entry in document.take_array("encryption-keys")? {
            let (id, text) = parse_key(&entry.into_object("encryption-keys")?)?;
            ensure!(self.keys.insert(id, text).is_none(), "a key ID occurs twice in encryption-keys");
        }
        Ok(())
    }

    /// Parses a snapshot. Row IDs mean nothing before format version 3, and must not gain a meaning by an upgrade.
    pub(super) fn parse_snapshot(&self, mut entry: Object<'_>) -> Result<Snapshot> {
        if self.header.format_version < 3 {
            entry.remove("first-row-id");
        }
        Snapshot::parse(&entry)
    }
}

/// Derives the members that are optional in format version 1.
fn complete_version_1(document: &mut Object<'_>) -> Result<()> {
    document.set_integer("last-sequence-number", 0);
    if !document.has("schemas") {
        let mut schema = document.take_object("schema")?;
        let id = schema.optional_int("schema-id")?.unwrap_or(0);
        schema.set_integer("schema-id", id);
        document.set("schemas", list_of(schema)?);
        document.set_integer("current-schema-id", id);
    }
    if !document.has("partition-specs") {
        let mut spec = Object::default();
        spec.set("fields", document.take("partition-spec")?);
        spec.set_integer("spec-id", 0);
        document.set("partition-specs", list_of(spec)?);
        document.set_integer("default-spec-id", 0);
    }
    if !document.has("sort-orders") {
        let mut order = layout::without_fields();
        order.set_integer("order-id", layout::UNSORTED_ID);
        document.set("sort-orders", list_of(order)?);
        document.set_integer("default-sort-order-id", layout::UNSORTED_ID);
    }
    Ok(())
}

fn list_of(definition: Object<'_>) -> Result<Json<'_>> {
    let list = Json::Array(vec![Json::Object(definition)]);
    ensure!(list.depth() < DEPTH_MAX, "JSON is nested more than {DEPTH_MAX} levels deep");
    Ok(list)
}

fn raw_array<'a>(texts: &mut dyn Iterator<Item = &'a str>) -> Json<'a> {
    Json::Array(texts.map(Json::raw).collect())
}
