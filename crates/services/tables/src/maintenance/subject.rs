//! [`Subject`]: the table or view under maintenance, and the reads that a run and a dry run share.

use iceberg::{Expiry, Identifier, Kind, Metadata};
use s3_wire::table_maintenance::Failure;

use crate::attempt::Attempt;
use crate::error::Error;
use crate::memory::Reserved;
use crate::record::Entry;
use crate::{claim, location, metadata_file};

/// The maximum size of a reported error, which may quote a file.
const MESSAGE_SIZE_MAX: usize = 1024;

pub(super) struct Subject {
    pub(super) kind: Kind,
    pub(super) identifier: Identifier,
    /// The key of the record.
    pub(super) key: String,
}

/// Why the maintenance of a table ends early.
pub(super) enum Stop {
    /// The table is exempt, or was dropped, renamed or replaced.
    Skipped,
    /// The run was cancelled, or this node no longer leads.
    Cancelled,
    Failed(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl Subject {
    /// Reads the record, and verifies that it owns its location.
    pub(super) async fn entry(&self, attempt: &mut Attempt<'_>) -> Result<Entry, Stop> {
        attempt.read_warehouse().await?;
        let entry: Entry = attempt.read(&self.key).await?.ok_or(Stop::Skipped)?;
        let folder = attempt.names.folder(&entry.location)?;
        // A registered view may share its folder with other objects.
        if self.kind == Kind::View && !location::is_generated(&folder) {
            return Err(Stop::Skipped);
        }
        if !claim::is_owner(attempt, &folder, &self.identifier).await? {
            return Err(Error::Invalid(format!("The claim of {folder} is missing, or names another table")).into());
        }
        Ok(entry)
    }

    /// Reads the metadata, unless it disables garbage collection.
    pub(super) async fn metadata(&self, attempt: &Attempt<'_>, entry: &Entry) -> Result<Reserved<Metadata>, Stop> {
        let (kind, json) = (self.kind, metadata_file::read_current(attempt, entry).await?);
        let metadata = attempt.memory.parse(json, move |json| Ok(Metadata::parse(kind, json)?)).await?;
        if metadata.value.allows_deletion() { Ok(metadata) } else { Err(Stop::Skipped) }
    }

    /// Reads the metadata, and applies its retention policy. The reservation covers both results.
    pub(super) async fn expiry(
        &self,
        attempt: &Attempt<'_>,
        entry: &Entry,
    ) -> Result<(Reserved<Metadata>, Option<Expiry>), Stop> {
        let base = self.metadata(attempt, entry).await?;
        let (path, now) = (entry.metadata.clone(), attempt.store.warehouses().confirmed_time().0);
        let expire = move || base.value.expired(&path, now).map(|expiry| (base, expiry));
        Ok(attempt.env.blocking(expire).await.map_err(Error::from)?)
    }

    /// Returns the levels of the namespace, and then the name.
    pub(super) fn levels(&self) -> Vec<String> {
        self.identifier.namespace.iter().chain([&self.identifier.name]).cloned().collect()
    }

    pub(super) fn failure(&self, error: &Error) -> Failure {
        let mut error = error.to_string();
        error.truncate(error.floor_char_boundary(MESSAGE_SIZE_MAX));
        Failure { table: self.levels(), error }
    }
}
