//! The entries of a table's lists. Each holds its JSON text, and the few members that the catalog reads.

use std::sync::Arc;

use base64::Engine;

use super::MAIN;
use crate::error::{Result, ensure};
use crate::json::{Json, NAME_SIZE_MAX, Object};

/// The value of `current-snapshot-id` in a table without a main branch, before format version 3.
pub(super) const NO_SNAPSHOT: i64 = -1;
const OPERATIONS: [&str; 4] = ["append", "replace", "overwrite", "delete"];

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Snapshot {
    pub(crate) id: i64,
    pub(crate) parent: Option<i64>,
    pub(crate) manifest_list: Option<Box<str>>,
    pub(crate) manifests: Box<[String]>,
    pub(crate) sequence_number: i64,
    pub(crate) timestamp_millis: i64,
    pub(super) schema_id: Option<i64>,
    /// The first row ID that the snapshot assigns, and the first one after its range.
    pub(super) row_ids: Option<(i64, i64)>,
    pub(super) text: Box<str>,
}

impl Snapshot {
    pub(super) fn parse(entry: &Object<'_>) -> Result<Self> {
        let (id, sequence_number) = (entry.long("snapshot-id")?, entry.optional_long("sequence-number")?.unwrap_or(0));
        ensure!(id != NO_SNAPSHOT, "snapshot-id {id} is reserved");
        ensure!((0..i64::MAX).contains(&sequence_number), "the sequence number of snapshot {id} is out of range");
        for (key, value) in entry.string_map("summary")? {
            ensure!(key != "operation" || OPERATIONS.contains(&value), "unknown snapshot operation: {value}");
        }
        entry.optional_str("key-id")?;
        let manifest_list = entry.optional_str("manifest-list")?;
        ensure!(manifest_list.is_some() || entry.has("manifests"), "manifest-list is missing");
        let added_rows = entry.optional_long("added-rows")?;
        ensure!(added_rows.is_none_or(|count| 0 <= count), "added-rows of snapshot {id} is negative");
        let mut row_ids = None;
        if let Some(first) = entry.optional_long("first-row-id")? {
            row_ids = first.checked_add(entry.long("added-rows")?).map(|end| (first, end));
            ensure!(0 <= first && row_ids.is_some(), "the row IDs of snapshot {id} are out of range");
        }
        Ok(Self {
            id,
            parent: entry.optional_long("parent-snapshot-id")?,
            manifest_list: manifest_list.map(Box::from),
            manifests: if manifest_list.is_some() { Box::default() } else { entry.strings("manifests")?.into() },
            sequence_number,
            timestamp_millis: entry.long("timestamp-ms")?,
            schema_id: entry.optional_int("schema-id")?,
            row_ids,
            text: entry.to_text().into(),
        })
    }
}

/// A branch or a tag.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Reference {
    pub(crate) snapshot_id: i64,
    pub(super) is_branch: bool,
    pub(super) text: Arc<str>,
}

impl Reference {
    pub(super) fn parse(name: &str, mut entry: Object<'_>) -> Result<Self> {
        ensure!(name.len() <= NAME_SIZE_MAX, "the name of a branch or tag is longer than {NAME_SIZE_MAX} bytes");
        let kind = entry.str("type")?.to_ascii_lowercase();
        let is_branch = kind == "branch";
        ensure!(is_branch || kind == "tag", "the type of {name} must be branch or tag");
        ensure!(is_branch || name != MAIN, "{MAIN} must be a branch");
        entry.set("type", Json::String(kind.into()));
        entry.optional_int("min-snapshots-to-keep")?;
        for member in ["min-snapshots-to-keep", "max-snapshot-age-ms", "max-ref-age-ms"] {
            let Some(value) = entry.optional_long(member)? else { continue };
            ensure!(0 < value, "{member} of {name} must be positive");
            ensure!(is_branch || member == "max-ref-age-ms", "tags do not support {member}");
        }
        Ok(Self { snapshot_id: entry.long("snapshot-id")?, is_branch, text: entry.to_text().into() })
    }

    /// Parses a `set-snapshot-ref` update without its action, and also returns the name.
    pub(super) fn parse_update(mut update: Object<'_>) -> Result<(String, Self)> {
        let name = update.take("ref-name")?.as_str("ref-name")?.to_owned();
        Self::parse(&name, update).map(|reference| (name, reference))
    }

    pub(super) fn branch(snapshot_id: i64) -> Self {
        Self {
            snapshot_id,
            is_branch: true,
            text: format!(r#"{{"snapshot-id":{snapshot_id},"type":"branch"}}"#).into(),
        }
    }

    /// Returns the text without the snapshot ID.
    pub(super) fn settings(&self) -> String {
        let mut entry = Object::restore(&self.text);
        entry.remove("snapshot-id");
        entry.to_text()
    }

    pub(crate) fn kind(&self) -> &'static str {
        if self.is_branch { "branch" } else { "tag" }
    }
}

/// A file of table statistics or partition statistics.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Statistics {
    pub(crate) path: Arc<str>,
    pub(super) snapshot_id: i64,
    pub(super) text: Arc<str>,
}

impl Statistics {
    /// Parses an entry of `list`, which is `statistics` or `partition-statistics`.
    pub(super) fn parse(list: &str, mut entry: Object<'_>) -> Result<Self> {
        entry.long("file-size-in-bytes")?;
        if list == "statistics" {
            entry.long("file-footer-size-in-bytes")?;
            entry.optional_str("key-metadata")?;
            for blob in entry.array_mut("blob-metadata")? {
                let blob = blob.object_mut("blob-metadata")?;
                blob.str("type")?;
                blob.long("snapshot-id")?;
                blob.long("sequence-number")?;
                blob.string_map("properties")?;
                blob.array("fields")?.iter().try_for_each(|id| id.as_int("fields").map(drop))?;
            }
        }
        let (path, snapshot_id) = (entry.str("statistics-path")?.into(), entry.long("snapshot-id")?);
        Ok(Self { path, snapshot_id, text: entry.to_text().into() })
    }
}

/// An entry of the metadata log.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PreviousFile {
    pub(crate) path: Arc<str>,
    pub(super) timestamp_millis: i64,
    pub(super) text: Arc<str>,
}

impl PreviousFile {
    pub(super) fn new(path: &str, timestamp_millis: i64) -> Self {
        let mut entry = Object::default();
        entry.set("metadata-file", Json::string(path));
        entry.set_integer("timestamp-ms", timestamp_millis);
        Self { path: path.into(), timestamp_millis, text: entry.to_text().into() }
    }

    pub(super) fn parse(entry: &Object<'_>) -> Result<Self> {
        let (path, timestamp_millis) = (entry.str("metadata-file")?.into(), entry.long("timestamp-ms")?);
        Ok(Self { path, timestamp_millis, text: entry.to_text().into() })
    }
}

/// Validates an encryption key, and returns its ID and text.
pub(super) fn parse_key(entry: &Object<'_>) -> Result<(String, String)> {
    let is_base64 = base64::engine::general_purpose::STANDARD.decode(entry.str("encrypted-key-metadata")?).is_ok();
    ensure!(is_base64, "expected Base64 in encrypted-key-metadata");
    entry.optional_str("encrypted-by-id")?;
    entry.string_map("properties")?;
    Ok((entry.str("key-id")?.to_owned(), entry.to_text()))
}
