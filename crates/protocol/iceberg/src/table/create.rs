//! The first metadata of a table.

use super::editor::Editor;
use super::{FORMAT_VERSION_MAX, Table, layout};
use crate::Fresh;
use crate::commit::Update;
use crate::error::{Result, ensure};
use crate::header::{Header, check_format_version};
use crate::json::Object;
use crate::schema::FreshIds;

const FORMAT_VERSION_DEFAULT: i64 = 2;
/// Engines display these parts of the metadata as properties, and may send them back when they copy a table.
const RESERVED_PROPERTIES: [&str; 9] = [
    "format-version",
    "uuid",
    "snapshot-count",
    "current-snapshot-id",
    "current-snapshot-summary",
    "current-snapshot-timestamp-ms",
    "current-schema",
    "default-partition-spec",
    "default-sort-order",
];
/// The Java library parses these before each commit.
const RETRY_PROPERTIES: [&str; 4] = [
    "commit.retry.num-retries",
    "commit.retry.min-wait-ms",
    "commit.retry.max-wait-ms",
    "commit.retry.total-timeout-ms",
];

impl Table {
    /// Builds the table of a `CreateTableRequest`, with new IDs.
    pub(crate) fn from_request(mut request: Object<'_>, fresh: &Fresh) -> Result<Self> {
        let base = Self::empty(requested_header(&request, fresh)?);
        let mut editor = Editor::new(&base)?;
        let mut schema = request.take_object("schema")?;
        let ids = FreshIds::assign(&mut schema)?;
        editor.table.schema_id = editor.add_schema(schema)?;
        if let Some(mut spec) = request.remove("partition-spec") {
            ids.translate_sources(spec.object_mut("partition-spec")?)?;
            editor.table.spec_id = editor.add_spec(spec.into_object("partition-spec")?)?;
        }
        if let Some(mut order) = request.remove("write-order") {
            ids.translate_sources(order.object_mut("write-order")?)?;
            editor.table.order_id = editor.add_order(order.into_object("write-order")?)?;
        }
        finish(editor, fresh)
    }

    /// Builds a staged table from the updates of its commit. Field IDs are kept, because data files may use them.
    pub(crate) fn from_updates(updates: &[Update], fresh: &Fresh) -> Result<Self> {
        let upgrade = updates.iter().find(|update| update.action == "upgrade-format-version");
        let version = upgrade.map_or(Ok(FORMAT_VERSION_DEFAULT), |update| update.body().int("format-version"))?;
        let base = Self::empty(Header::new(version, fresh));
        let mut editor = Editor::new(&base)?;
        for update in updates.iter().filter(|update| !matches!(update.action, "assign-uuid" | "set-location")) {
            editor.apply(update)?;
        }
        finish(editor, fresh)
    }
}

fn requested_header(request: &Object<'_>, fresh: &Fresh) -> Result<Header> {
    let mut header = Header::new(FORMAT_VERSION_DEFAULT, fresh);
    // Other catalogs set this, too. Without it, the Java library writes gzip.
    header.properties.insert("write.parquet.compression-codec".to_owned(), "zstd".to_owned());
    header.set_properties(request, "properties")?;
    header.format_version = header.int_property("format-version")?.map_or(FORMAT_VERSION_DEFAULT, i64::from);
    check_format_version(header.format_version, FORMAT_VERSION_MAX)?;
    for key in RESERVED_PROPERTIES {
        header.properties.remove(key);
    }
    for key in RETRY_PROPERTIES {
        ensure!(header.int_property(key)?.is_none_or(|value| 0 <= value), "the property {key} is negative");
    }
    Ok(header)
}

fn finish(mut editor: Editor<'_>, fresh: &Fresh) -> Result<Table> {
    ensure!(!editor.table.schemas.is_empty(), "a new table needs a schema");
    if editor.table.specs.is_empty() {
        editor.add_spec(layout::without_fields())?;
    }
    if editor.table.order_id == layout::UNSORTED_ID {
        editor.add_order(layout::without_fields())?;
    }
    editor.finish(fresh.now_millis.cast_signed())
}
