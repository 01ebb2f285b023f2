//! View metadata (view specification, format version 1).

mod editor;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::definitions::Definitions;
use crate::error::{Result, ensure};
use crate::header::Header;
use crate::history::History;
use crate::json::{Json, Object};
use crate::schema::Columns;
use crate::table;

const FORMAT_VERSION: i64 = 1;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct View {
    pub(crate) header: Header,
    schemas: Definitions,
    /// The text of each version, by its ID.
    versions: BTreeMap<i64, Arc<str>>,
    version_id: i64,
    version_log: History,
    /// The text of an object with the unknown members.
    unknown: Arc<str>,
}

impl View {
    fn empty(header: Header) -> Self {
        Self {
            header,
            schemas: Definitions::new("schema-id"),
            versions: BTreeMap::new(),
            version_id: 0,
            version_log: History::new("version-id"),
            unknown: "{}".into(),
        }
    }

    pub(crate) fn parse(mut document: Object<'_>) -> Result<Self> {
        let mut view = Self::empty(Header::take(&mut document, "view-uuid", FORMAT_VERSION)?);
        for schema in document.take_array("schemas")? {
            let mut schema = schema.into_object("schemas")?;
            Columns::check(&mut schema, table::FORMAT_VERSION_MAX)?;
            view.schemas.load(schema)?;
        }
        for version in document.take_array("versions")? {
            let mut version = version.into_object("versions")?;
            view.check_version(&mut version)?;
            view.insert_version(&version)?;
        }
        view.version_id = document.take_int("current-version-id")?;
        ensure!(view.versions.contains_key(&view.version_id), "version-id {} does not exist", view.version_id);
        view.version_log.load(&mut document, "version-log")?;
        for entry in &view.version_log.entries {
            Json::Integer(entry.id).as_int("version-id")?;
        }
        view.unknown = document.to_text().into();
        Ok(view)
    }

    pub(crate) fn to_text(&self) -> String {
        let mut document = Object::restore(&self.unknown);
        self.header.write(&mut document, "view-uuid");
        document.set("schemas", self.schemas.to_json());
        document.set("versions", Json::Array(self.versions.values().map(|text| Json::raw(text)).collect()));
        document.set_integer("current-version-id", self.version_id);
        document.set("version-log", self.version_log.to_json());
        document.to_text()
    }

    fn check_version(&self, version: &mut Object<'_>) -> Result<()> {
        let schema = version.int("schema-id")?;
        ensure!(self.schemas.contains(schema), "Cannot add version with unknown schema: {schema}");
        version.long("timestamp-ms")?;
        version.value("summary")?;
        version.string_map("summary")?;
        version.optional_str("default-catalog")?;
        let levels = version.strings("default-namespace")?;
        ensure!(levels.iter().all(|level| !level.contains('\0')), "default-namespace contains a null character");
        dialects(version).map(drop)
    }

    fn insert_version(&mut self, version: &Object<'_>) -> Result<()> {
        let id = version.int("version-id")?;
        let is_new = self.versions.insert(id, version.to_text().into()).is_none();
        ensure!(0 <= id && is_new, "version-id {id} is negative or occurs twice");
        Ok(())
    }
}

/// Validates the representations of a version, and returns their SQL dialects in lowercase.
fn dialects(version: &mut Object<'_>) -> Result<BTreeSet<String>> {
    let mut dialects = BTreeSet::new();
    for representation in version.array_mut("representations")? {
        let representation = representation.object_mut("representations")?;
        let kind = representation.str("type")?;
        ensure!(kind == "sql", "unknown type of view representation: {kind}");
        representation.str("sql")?;
        let dialect = representation.str("dialect")?.to_lowercase();
        let is_new = dialects.insert(dialect.clone());
        ensure!(is_new, "Invalid view version: Cannot add multiple queries for dialect {dialect}");
    }
    ensure!(!dialects.is_empty(), "a view version needs a representation");
    Ok(dialects)
}
