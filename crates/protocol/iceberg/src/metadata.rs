//! The content of a metadata file.

use serde::{Deserialize, Serialize};

use crate::Result;
use crate::header::Header;
use crate::json::Object;
use crate::table::{Expiry, Table};
use crate::view::View;

/// The kind of a catalog entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// A table.
    Table,
    /// A view.
    View,
}

/// The valid metadata of a table or a view. Clones share their snapshots and schemas.
#[derive(Clone, Debug, PartialEq)]
pub struct Metadata(pub(crate) Content);

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Content {
    Table(Box<Table>),
    View(Box<View>),
}

/// The files that a snapshot references directly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotFiles<'a> {
    /// The snapshot's ID.
    pub id: i64,
    /// The ID of its parent, which may have expired.
    pub parent: Option<i64>,
    /// Its sequence number.
    pub sequence_number: i64,
    /// Its creation time, as Unix time in milliseconds.
    pub timestamp_millis: i64,
    /// The path of its manifest list.
    pub manifest_list: Option<&'a str>,
    /// The paths of its manifests if it has no manifest list, as format version 1 allows.
    pub manifests: &'a [String],
}

impl Metadata {
    /// Parses and validates an uncompressed metadata file.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Invalid`] if the file is malformed or inconsistent, or its format version is not supported.
    pub fn parse(kind: Kind, json: &[u8]) -> Result<Self> {
        let document = Object::decode(json)?;
        Ok(Self(match kind {
            Kind::Table => Content::Table(Box::new(Table::parse(document)?)),
            Kind::View => Content::View(Box::new(View::parse(document)?)),
        }))
    }

    /// Serializes the metadata file.
    pub fn to_json(&self) -> Vec<u8> {
        match &self.0 {
            Content::Table(table) => table.to_text().into_bytes(),
            Content::View(view) => view.to_text().into_bytes(),
        }
    }

    /// Returns the UUID of the table or view.
    pub fn uuid(&self) -> &str {
        &self.header().uuid
    }

    /// Returns the location, without a final slash.
    pub fn location(&self) -> &str {
        &self.header().location
    }

    /// Returns the value of a property.
    pub fn property(&self, key: &str) -> Option<&str> {
        self.header().properties.get(key).map(String::as_str)
    }

    /// Sets a property, without an entry in the metadata log.
    pub fn set_property(&mut self, key: &str, value: &str) {
        let header = match &mut self.0 {
            Content::Table(table) => &mut table.header,
            Content::View(view) => &mut view.header,
        };
        header.properties.insert(key.to_owned(), value.to_owned());
    }

    /// Removes the snapshots that no branch or tag points to, for a response to `?snapshots=refs`.
    pub fn retain_referenced_snapshots(&mut self) {
        if let Content::Table(table) = &mut self.0 {
            table.retain_referenced_snapshots();
        }
    }

    /// Returns the paths of the previous metadata files, oldest first. A view has none.
    pub fn metadata_log(&self) -> Vec<&str> {
        let Content::Table(table) = &self.0 else { return Vec::new() };
        table.metadata_log.iter().map(|entry| &*entry.path).collect()
    }

    /// Returns the Unix times in milliseconds of the oldest file in a table's metadata log, and of this file.
    pub fn history_millis(&self) -> Option<(i64, i64)> {
        let Content::Table(table) = &self.0 else { return None };
        Some(table.history_millis())
    }

    /// Returns the paths of the table statistics and partition statistics.
    pub fn statistics_files(&self) -> Vec<&str> {
        let Content::Table(table) = &self.0 else { return Vec::new() };
        table.statistics.values().map(|file| &*file.path).collect()
    }

    /// Returns the snapshots in the order in which they were added.
    pub fn snapshots(&self) -> Vec<SnapshotFiles<'_>> {
        let Content::Table(table) = &self.0 else { return Vec::new() };
        let files = table.snapshots.iter().map(|snapshot| SnapshotFiles {
            id: snapshot.id,
            parent: snapshot.parent,
            sequence_number: snapshot.sequence_number,
            timestamp_millis: snapshot.timestamp_millis,
            manifest_list: snapshot.manifest_list.as_deref(),
            manifests: &snapshot.manifests,
        });
        files.collect()
    }

    /// Returns the snapshot of the main branch.
    pub fn current_snapshot(&self) -> Option<SnapshotFiles<'_>> {
        let Content::Table(table) = &self.0 else { return None };
        let id = table.current_snapshot_id()?;
        self.snapshots().into_iter().find(|snapshot| snapshot.id == id)
    }

    /// Returns whether `gc.enabled` is absent or true. If not, other tables may share the files.
    pub fn allows_deletion(&self) -> bool {
        self.property("gc.enabled").is_none_or(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Removes the snapshots, branches and tags that have expired by `now_millis`. Returns `None` if there are none.
    /// `path` enters the metadata log.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Invalid`] if a property `history.expire.*` is not a non-negative integer.
    pub fn expired(&self, path: &str, now_millis: u64) -> Result<Option<Expiry>> {
        let Content::Table(table) = &self.0 else { return Ok(None) };
        table.expired(path, now_millis.cast_signed())
    }

    fn header(&self) -> &Header {
        match &self.0 {
            Content::Table(table) => &table.header,
            Content::View(view) => &view.header,
        }
    }
}
