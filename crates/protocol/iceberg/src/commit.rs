//! A request to change a table or a view.

use serde::{Deserialize, Serialize};

use crate::error::{Result, ensure, invalid};
use crate::header::is_uuid;
use crate::json::Object;
use crate::metadata::Content;
use crate::requirement::Requirement;
use crate::table::Table;
use crate::{Fresh, Kind, Metadata};

const SHARED_ACTIONS: &[&str] =
    &["assign-uuid", "upgrade-format-version", "set-location", "set-properties", "remove-properties", "add-schema"];
const VIEW_ACTIONS: &[&str] = &["add-view-version", "set-current-view-version"];
const TABLE_ACTIONS: &[&str] = &[
    "set-current-schema",
    "remove-schemas",
    "add-spec",
    "set-default-spec",
    "remove-partition-specs",
    "add-sort-order",
    "set-default-sort-order",
    "add-snapshot",
    "remove-snapshots",
    "set-snapshot-ref",
    "remove-snapshot-ref",
    "set-statistics",
    "remove-statistics",
    "set-partition-statistics",
    "remove-partition-statistics",
    "add-encryption-key",
    "remove-encryption-key",
];

/// The full name of a table or a view.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Identifier {
    /// The levels of the namespace.
    pub namespace: Vec<String>,
    /// The name in the namespace.
    pub name: String,
}

/// A `CommitTableRequest` or a `CommitViewRequest`.
#[derive(Clone, Debug)]
pub struct Commit {
    identifier: Option<Identifier>,
    requirements: Vec<Requirement>,
    updates: Vec<Update>,
    location: Option<String>,
    uuid: Option<String>,
}

/// An update with a known action. Its other members are validated when it is applied.
#[derive(Clone, Debug)]
pub(crate) struct Update {
    pub(crate) action: &'static str,
    text: String,
}

impl Update {
    pub(crate) fn body(&self) -> Object<'_> {
        Object::restore(&self.text)
    }
}

impl Commit {
    /// Parses a request body.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Invalid`] if the body is malformed, or has an unknown requirement or update.
    pub fn parse(kind: Kind, body: &[u8]) -> Result<Self> {
        Self::from_request(kind, Object::decode(body)?)
    }

    /// Parses a `CommitTransactionRequest`. Each of the commits has an identifier.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Invalid`] as for [`Self::parse`], or if an identifier is missing.
    pub fn parse_transaction(body: &[u8]) -> Result<Vec<Self>> {
        let mut request = Object::decode(body)?;
        request.value("table-changes")?;
        let mut commits = Vec::new();
        for change in request.take_array("table-changes")? {
            let change = change.into_object("table-changes")?;
            change.value("identifier")?;
            commits.push(Self::from_request(Kind::Table, change)?);
        }
        Ok(commits)
    }

    /// Returns the name that the body states.
    pub fn identifier(&self) -> Option<&Identifier> {
        self.identifier.as_ref()
    }

    /// Returns whether the commit requires that the table does not exist.
    pub fn creates(&self) -> bool {
        self.requirements.iter().any(|requirement| matches!(requirement, Requirement::Create))
    }

    /// Returns the value of the last `set-location` update.
    pub fn location(&self) -> Option<&str> {
        self.location.as_deref()
    }

    /// Returns the value of the last `assign-uuid` update, which is a well-formed UUID.
    pub fn uuid(&self) -> Option<&str> {
        self.uuid.as_deref()
    }

    /// Builds the first metadata of a staged table.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Invalid`] if the updates produce no valid table, or a requirement needs an existing table.
    pub fn create(&self, fresh: &Fresh) -> Result<Metadata> {
        for requirement in &self.requirements {
            let holds = matches!(requirement, Requirement::Create | Requirement::Reference { snapshot_id: None, .. });
            ensure!(holds, "a commit that creates a table has a requirement for an existing table");
        }
        let text = Table::from_updates(&self.updates, fresh)?.to_text();
        // Parsing validates `fresh`.
        Metadata::parse(Kind::Table, text.as_bytes())
    }

    /// Returns whether the commit adds snapshots, and `base` already has them and all its other effects.
    pub fn repeats(&self, base: &Metadata) -> bool {
        self.check_repetition(base) == Ok(true)
    }

    /// Checks the requirements against `base`, and applies the updates. `base_path` enters the metadata log.
    ///
    /// Returns `None` if the commit changes nothing, or [repeats](Self::repeats) an applied one.
    ///
    /// # Errors
    ///
    /// * [`crate::Error::Conflict`] if a requirement fails, a sequence number or row ID is stale, or a removed
    ///   snapshot or schema is still referenced.
    /// * [`crate::Error::Invalid`] if an update or its result is not valid.
    /// * [`crate::Error::Ambiguous`] if `base` has a snapshot of the commit, but not all its effects.
    pub fn apply(&self, base: &Metadata, base_path: &str, now_millis: u64) -> Result<Option<Metadata>> {
        if self.check_repetition(base)? {
            return Ok(None);
        }
        for requirement in &self.requirements {
            requirement.check(base)?;
        }
        let now = now_millis.cast_signed();
        let content = match &base.0 {
            Content::Table(table) => table.updated(&self.updates, base_path, now)?.map(Box::new).map(Content::Table),
            Content::View(view) => view.updated(&self.updates, now)?.map(Box::new).map(Content::View),
        };
        Ok(content.map(Metadata))
    }

    fn check_repetition(&self, base: &Metadata) -> Result<bool> {
        for requirement in self.requirements.iter().filter(|requirement| matches!(requirement, Requirement::Uuid(_))) {
            requirement.check(base)?;
        }
        if let Content::Table(table) = &base.0 { table.has_applied(&self.updates) } else { Ok(false) }
    }

    fn from_request(kind: Kind, mut request: Object<'_>) -> Result<Self> {
        let mut commit =
            Self { identifier: None, requirements: Vec::new(), updates: Vec::new(), location: None, uuid: None };
        if request.has("identifier") {
            let entry = request.take_object("identifier")?;
            let (namespace, name) = (entry.strings("namespace")?, entry.str("name")?.to_owned());
            commit.identifier = Some(Identifier { namespace, name });
        }
        for entry in request.take_array("requirements")? {
            commit.requirements.push(Requirement::parse(kind, &entry.into_object("requirements")?)?);
        }
        request.value("updates")?;
        for entry in request.take_array("updates")? {
            commit.push_update(kind, entry.into_object("updates")?)?;
        }
        Ok(commit)
    }

    fn push_update(&mut self, kind: Kind, mut entry: Object<'_>) -> Result<()> {
        let name = entry.str("action")?;
        let mut known = SHARED_ACTIONS.iter().chain(if kind == Kind::Table { TABLE_ACTIONS } else { VIEW_ACTIONS });
        let action = *known.find(|action| **action == name).ok_or_else(|| invalid!("unknown update: {name}"))?;
        if action == "set-location" {
            self.location = Some(entry.str("location")?.to_owned());
        } else if action == "assign-uuid" {
            let uuid = entry.str("uuid")?;
            ensure!(is_uuid(uuid), "uuid is not a UUID: {uuid}");
            self.uuid = Some(uuid.to_owned());
        }
        entry.remove("action");
        self.updates.push(Update { action, text: entry.to_text() });
        Ok(())
    }
}
