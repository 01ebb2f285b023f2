//! The text of `table show`. Clients write the metadata, so all of it is escaped, and absent members are omitted.

use env::UnixMillis;
use s3_client::{number, size};
use serde_json::Value;

use super::{Name, elements};
use crate::terminal::Column::{self, Left, Right};
use crate::terminal::text::{format_time, time_column};
use crate::terminal::{Table, Tone, plain};

/// The number of snapshots that are shown.
const SNAPSHOTS_MAX: usize = 10;

/// Describes the response to loading a table or a view.
pub(super) fn text(kind: &str, name: &Name, loaded: &Value) -> String {
    let metadata = &loaded["metadata"];
    let version = find(&metadata["versions"], "version-id", &metadata["current-version-id"]);
    let schema =
        find(&metadata["schemas"], "schema-id", version.get("schema-id").unwrap_or(&metadata["current-schema-id"]));
    let updated = version.get("timestamp-ms").unwrap_or(&metadata["last-updated-ms"]);
    let facts = [
        ("uuid", scalar(&metadata[format!("{kind}-uuid")])),
        ("format version", scalar(&metadata["format-version"])),
        ("location", scalar(&metadata["location"])),
        ("metadata", scalar(&loaded["metadata-location"])),
        ("updated", quantity(updated, |millis| format_time(UnixMillis(millis)))),
        ("version", scalar(&version["version-id"])),
    ];
    let mut text = Tone::Title.paint(&plain(&format!("{kind} {name}"))) + "\n";
    for (label, value) in facts.iter().chain(&table_facts(metadata, schema)).filter(|(_, value)| !value.is_empty()) {
        text += &format!("  {label:<16}  {}\n", plain(value));
    }
    let properties = members(&metadata["properties"]).map(|(name, value)| vec![name.clone(), scalar(value)]);
    let properties = section(&[Left("PROPERTY"), Left("VALUE")], properties.collect());
    [text, columns(schema), references(metadata), snapshots(metadata), queries(version), properties].concat()
}

/// The totals come from the summary of the current snapshot. They do not subtract the rows of delete files.
fn table_facts(metadata: &Value, schema: &Value) -> [(&'static str, String); 9] {
    let summary = &find(&metadata["snapshots"], "snapshot-id", &metadata["current-snapshot-id"])["summary"];
    let unless_zero = |count| if count == 0 { String::new() } else { number(count) };
    [
        ("partitioned by", terms(find(&metadata["partition-specs"], "spec-id", &metadata["default-spec-id"]), schema)),
        ("sorted by", terms(find(&metadata["sort-orders"], "order-id", &metadata["default-sort-order-id"]), schema)),
        ("snapshots", metadata["snapshots"].as_array().map(|all| number(all.len() as u64)).unwrap_or_default()),
        ("size", quantity(&summary["total-files-size"], size)),
        ("records", quantity(&summary["total-records"], number)),
        ("data files", quantity(&summary["total-data-files"], number)),
        ("delete files", quantity(&summary["total-delete-files"], unless_zero)),
        ("position deletes", quantity(&summary["total-position-deletes"], unless_zero)),
        ("equality deletes", quantity(&summary["total-equality-deletes"], unless_zero)),
    ]
}

fn columns(schema: &Value) -> String {
    let row = |field: &Value| {
        let required = if field["required"] == true { "yes" } else { "no" };
        vec![scalar(&field["name"]), type_name(&field["type"]), required.to_owned(), scalar(&field["doc"])]
    };
    let rows = elements(&schema["fields"]).iter().map(row).collect();
    section(&[Left("COLUMN"), Left("TYPE"), Left("REQUIRED"), Left("COMMENT")], rows)
}

fn references(metadata: &Value) -> String {
    let rows = members(&metadata["refs"])
        .map(|(name, target)| vec![name.clone(), scalar(&target["type"]), scalar(&target["snapshot-id"])]);
    section(&[Left("REFERENCE"), Left("TYPE"), Left("SNAPSHOT")], rows.collect())
}

fn snapshots(metadata: &Value) -> String {
    let mut all = Vec::from_iter(elements(&metadata["snapshots"]));
    all.sort_by_key(|snapshot| (snapshot["sequence-number"].as_u64(), snapshot["timestamp-ms"].as_u64()));
    let row = |snapshot: &Value| {
        vec![
            scalar(&snapshot["snapshot-id"]),
            quantity(&snapshot["timestamp-ms"], |millis| time_column(UnixMillis(millis))),
            scalar(&snapshot["summary"]["operation"]),
            quantity(&snapshot["summary"]["total-records"], number),
        ]
    };
    let rows = all.into_iter().rev().take(SNAPSHOTS_MAX).map(row).collect();
    section(&[Left("SNAPSHOT"), Left("CREATED"), Left("OPERATION"), Right("RECORDS")], rows)
}

fn queries(version: &Value) -> String {
    let mut rows = Vec::new();
    for query in elements(&version["representations"]) {
        let mut dialect = scalar(&query["dialect"]);
        for line in scalar(&query["sql"]).lines() {
            rows.push(vec![std::mem::take(&mut dialect), line.replace('\t', "    ")]);
        }
    }
    section(&[Left("DIALECT"), Left("SQL")], rows)
}

/// Formats a partition spec or a sort order, as in `day(created), id desc`.
fn terms(spec: &Value, schema: &Value) -> String {
    let term = |field: &Value| {
        let ids = field.get("source-id").map_or(elements(&field["source-ids"]), std::slice::from_ref);
        let sources = joined(ids, &|id| column_name(schema, id).unwrap_or_else(|| format!("#{id}")));
        let direction = if field["direction"] == "desc" { " desc" } else { "" };
        match scalar(&field["transform"]).as_str() {
            "identity" => format!("{sources}{direction}"),
            transform => format!("{transform}({sources}){direction}"),
        }
    };
    joined(elements(&spec["fields"]), &term)
}

fn column_name(record: &Value, id: &Value) -> Option<String> {
    elements(&record["fields"]).iter().find_map(|field| {
        let name = scalar(&field["name"]);
        if field["id"] == *id { Some(name) } else { Some(format!("{name}.{}", column_name(&field["type"], id)?)) }
    })
}

fn type_name(kind: &Value) -> String {
    let member = |field: &Value| format!("{}: {}", scalar(&field["name"]), type_name(&field["type"]));
    match kind["type"].as_str() {
        Some("struct") => format!("struct<{}>", joined(elements(&kind["fields"]), &member)),
        Some("list") => format!("list<{}>", type_name(&kind["element"])),
        Some("map") => format!("map<{}, {}>", type_name(&kind["key"]), type_name(&kind["value"])),
        _ => scalar(kind),
    }
}

/// Renders an empty line and a table, or nothing if there are no rows.
fn section(columns: &[Column], rows: Vec<Vec<String>>) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let mut table = Table::new(columns).indented("  ");
    for row in rows {
        table.row(row.iter().map(|cell| (plain(cell), Tone::Plain)));
    }
    format!("\n{}", table.text())
}

/// Returns the element of `list` whose member `key` is `id`, or null.
fn find<'a>(list: &'a Value, key: &str, id: &Value) -> &'a Value {
    elements(list).iter().find(|element| element[key] == *id).unwrap_or(&Value::Null)
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn joined(values: &[Value], format: &dyn Fn(&Value) -> String) -> String {
    Vec::from_iter(values.iter().map(format)).join(", ")
}

/// Formats a number. Snapshot summaries store numbers as strings.
fn quantity(value: &Value, format: fn(u64) -> String) -> String {
    let text = scalar(value);
    text.parse().map_or(text, format)
}

fn scalar(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
