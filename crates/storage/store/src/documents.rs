//! [`Documents`]: named values in the metadata, for the background tasks of higher layers.

use bytes::Bytes;
use meta::command::{DocumentState, SetDocument, SetDocuments};
use meta::{Command, query};

use crate::error::Result;
use crate::store::Store;

/// A named value.
#[derive(Clone, Debug)]
pub struct Document {
    /// Its name.
    pub name: String,
    /// How often it was set; 0 if it is not there.
    pub version: u64,
    /// Its owner knows the format. An empty one is not there.
    pub value: Bytes,
}

/// Reads and replaces documents.
#[derive(Clone, Copy)]
pub struct Documents<'a> {
    store: &'a Store,
}

impl Store {
    /// Where documents are read and replaced.
    pub fn documents(&self) -> Documents<'_> {
        Documents { store: self }
    }
}

impl Documents<'_> {
    /// Whether this node should do the work that one node does for all. Two may believe so for a moment.
    pub fn is_leader(self) -> bool {
        self.store.cluster().is_leader()
    }

    /// Whether this node knows of any document whose name starts with `prefix`. Asks no other node.
    ///
    /// # Errors
    ///
    /// Only ours.
    pub async fn knows_any(self, prefix: &'static str) -> Result<bool> {
        let newest = self.store.cluster().consensus().newest();
        self.store.metadata().ask(newest, move |view| Ok(!query::documents(view, prefix, None, 1)?.is_empty())).await
    }

    /// All documents whose names start with `prefix`.
    ///
    /// # Errors
    ///
    /// Only ours.
    pub async fn list(self, prefix: String) -> Result<Vec<Document>> {
        let found = self.store.metadata().query(move |view| query::documents(view, &prefix, None, usize::MAX)).await?;
        Ok(found
            .into_iter()
            .map(|(name, found)| Document { name, version: found.version, value: found.value })
            .collect())
    }

    /// Gives documents new values if all still have these versions.
    ///
    /// # Errors
    ///
    /// `ConcurrentChange`.
    pub async fn replace(self, documents: Vec<Document>) -> Result<()> {
        let set = |Document { name, version, value }| SetDocument {
            name,
            expected: if version == 0 { DocumentState::Absent } else { DocumentState::Version(version) },
            value: (!value.is_empty()).then(|| value.to_vec()),
        };
        let documents = documents.into_iter().map(set).collect();
        self.store.metadata().propose(Command::SetDocuments(SetDocuments { documents })).await?;
        Ok(())
    }
}
