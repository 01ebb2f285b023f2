//! Tests through the crate's interface. `serde_json` writes the requests and reads the results.

mod definitions;
mod expiry;
mod files;
mod manifests;
mod seeded;
mod snapshots;
mod views;

use std::fmt::Debug;

use serde_json::{Value, json};

use crate::fuzzing::{NOW_MILLIS, fresh};
use crate::{Commit, Creation, Error, Kind, Metadata, Result};

fn field(id: i32, name: &str, kind: impl Into<Value>) -> Value {
    json!({"id": id, "name": name, "type": kind.into(), "required": false})
}

fn schema(fields: &[Value]) -> Value {
    json!({"type": "struct", "fields": fields})
}

/// Returns `object` with the members of `more`.
fn with(mut object: Value, more: Value) -> Value {
    object.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    object
}

fn create(kind: Kind, more: Value) -> Result<Metadata> {
    let request = with(json!({"name": "t", "schema": schema(&[field(1, "a", "long"), field(2, "b", "date")])}), more);
    Creation::parse(kind, request.to_string().as_bytes())?.metadata(&fresh())
}

fn table(version: u8) -> Metadata {
    create(Kind::Table, json!({"properties": {"format-version": version.to_string()}})).unwrap()
}

fn document(metadata: &Metadata) -> Value {
    serde_json::from_slice(&metadata.to_json()).unwrap()
}

/// Returns one integer member of each entry of a list.
fn column(metadata: &Metadata, list: &str, member: &str) -> Vec<i64> {
    document(metadata)[list].as_array().unwrap().iter().map(|entry| entry[member].as_i64().unwrap()).collect()
}

fn commit(base: &Metadata, requirements: &[Value], updates: &[Value]) -> Result<Option<Metadata>> {
    let kind = if matches!(base.0, crate::metadata::Content::View(_)) { Kind::View } else { Kind::Table };
    let body = json!({"requirements": requirements, "updates": updates}).to_string();
    Commit::parse(kind, body.as_bytes())?.apply(base, "previous", NOW_MILLIS)
}

#[track_caller]
fn updated(base: &Metadata, updates: &[Value]) -> Metadata {
    commit(base, &[], updates).unwrap().unwrap()
}

/// Adds the child of snapshot `id - 1`, with ten rows.
fn add_snapshot(id: i64, more: Value) -> Value {
    let snapshot = json!({
        "snapshot-id": id, "parent-snapshot-id": (1 < id).then_some(id - 1), "sequence-number": id, "schema-id": 0,
        "timestamp-ms": NOW_MILLIS - 1, "manifest-list": format!("list{id}"), "summary": {"operation": "append"},
        "first-row-id": 10 * (id - 1), "added-rows": 10,
    });
    json!({"action": "add-snapshot", "snapshot": with(snapshot, more)})
}

fn set_ref(kind: &str, name: &str, id: i64) -> Value {
    json!({"action": "set-snapshot-ref", "ref-name": name, "type": kind, "snapshot-id": id})
}

fn append(id: i64) -> [Value; 2] {
    [add_snapshot(id, json!({})), set_ref("branch", "main", id)]
}

fn remove_snapshot(id: i64) -> Value {
    json!({"action": "remove-snapshots", "snapshot-ids": [id]})
}

fn set_property(key: &str, value: &str) -> Value {
    json!({"action": "set-properties", "updates": {key: value}})
}

#[track_caller]
fn assert_invalid(result: Result<impl Debug>, part: &str) {
    assert!(matches!(&result, Err(Error::Invalid(text)) if text.contains(part)), "expected `{part}`: {result:?}");
}

#[track_caller]
fn assert_conflict(result: Result<Option<Metadata>>, part: &str) {
    assert!(matches!(&result, Err(Error::Conflict(text)) if text.contains(part)), "expected `{part}`: {result:?}");
}

/// Returns the files of a fuzz target's corpus whose names start with `prefix`.
#[expect(clippy::disallowed_methods, reason = "reads the repository itself, not stored data")]
fn corpus(target: &str, prefix: &str) -> Vec<Vec<u8>> {
    let folder = format!("{}/../../../fuzz/corpus/{target}", env!("CARGO_MANIFEST_DIR"));
    let entries = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap());
    let chosen = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix));
    let files: Vec<_> = chosen.map(|entry| std::fs::read(entry.path()).unwrap()).collect();
    assert!(!files.is_empty());
    files
}
