//! The text of `table show`. Clients write the metadata, so all of it is escaped, and absent members are omitted.

use catalog_client::{Description, Field, Snapshot};
use env::UnixMillis;
use s3_client::number;

use super::Name;
use crate::terminal::Column::{self, Left, Right};
use crate::terminal::text::{format_time, time_column};
use crate::terminal::{Table, Tone, plain};

/// The number of snapshots that are shown.
const SNAPSHOTS_MAX: usize = 10;

/// Describes a table or a view. The facts in `extra` replace those with the same label, or follow the others.
pub(super) fn text(kind: &str, name: &Name, entry: &Description, extra: &[(&str, String)]) -> String {
    let mut text = Tone::Title.paint(&plain(&format!("{kind} {name}"))) + "\n";
    let mut facts: Vec<(&str, String)> = facts(entry);
    for fact in extra.iter().cloned() {
        match facts.iter_mut().find(|(label, _)| *label == fact.0) {
            Some(own) => *own = fact,
            None => facts.push(fact),
        }
    }
    for (label, value) in facts.iter().filter(|(_, value)| !value.is_empty()) {
        text += &format!("  {label:<16}  {}\n", plain(value));
    }
    let references = entry.references.iter().map(Vec::from).collect();
    let references = section(&[Left("REFERENCE"), Left("TYPE"), Left("SNAPSHOT")], references);
    let properties = section(&[Left("PROPERTY"), Left("VALUE")], entry.properties.iter().map(Vec::from).collect());
    [text, columns(entry), references, snapshots(entry), queries(entry), properties].concat()
}

fn facts(entry: &Description) -> Vec<(&'static str, String)> {
    let totals = entry.totals();
    vec![
        ("uuid", entry.uuid.clone()),
        ("format version", entry.format_version.clone()),
        ("location", entry.location.clone()),
        ("metadata", entry.metadata_location.clone()),
        ("updated", entry.updated.map(UnixMillis).map(format_time).unwrap_or_default()),
        ("version", entry.version.clone()),
        ("partitioned by", entry.partitioning.clone()),
        ("sorted by", entry.sort_order.clone()),
        ("snapshots", entry.snapshot_count.map(number).unwrap_or_default()),
        ("size", totals.size),
        ("records", totals.records),
        ("data files", totals.data_files),
        ("small files", String::new()),
        ("delete files", totals.delete_files),
        ("position deletes", totals.position_deletes),
        ("equality deletes", totals.equality_deletes),
    ]
}

fn columns(entry: &Description) -> String {
    let row = |field: &Field| {
        let required = if field.is_required { "yes" } else { "no" };
        vec![field.name.clone(), field.type_name(), required.to_owned(), field.comment.clone()]
    };
    section(&[Left("COLUMN"), Left("TYPE"), Left("REQUIRED"), Left("COMMENT")], entry.columns.iter().map(row).collect())
}

fn snapshots(entry: &Description) -> String {
    let row = |snapshot: &Snapshot| {
        let (created, totals) = (snapshot.created().map(UnixMillis).map(time_column), snapshot.totals());
        vec![snapshot.id(), created.unwrap_or_default(), totals.operation, totals.records]
    };
    let rows = entry.history.iter().take(SNAPSHOTS_MAX).map(row).collect();
    section(&[Left("SNAPSHOT"), Left("CREATED"), Left("OPERATION"), Right("RECORDS")], rows)
}

fn queries(entry: &Description) -> String {
    let mut rows = Vec::new();
    for [dialect, sql] in &entry.queries {
        let mut dialect = dialect.clone();
        for line in sql.lines() {
            rows.push(vec![std::mem::take(&mut dialect), line.replace('\t', "    ")]);
        }
    }
    section(&[Left("DIALECT"), Left("SQL")], rows)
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
