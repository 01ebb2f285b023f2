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
    /// The document's version, which increases with each change. 0 if the document does not exist.
    pub version: u64,
    /// The document's content, in a format that its owner defines. An empty value means that the document does not
    /// exist.
    pub value: Bytes,
}

/// Reads and replaces documents, which are named values in the cluster's metadata.
#[derive(Clone, Copy)]
pub struct Documents<'a> {
    store: &'a Store,
}

impl Store {
    /// Returns the handle for reading and replacing documents.
    pub fn documents(&self) -> Documents<'_> {
        Documents { store: self }
    }
}

impl Documents<'_> {
    /// Returns whether this node should run cluster-wide work. Two nodes can briefly both return `true`.
    pub fn is_leader(self) -> bool {
        self.store.cluster().is_leader()
    }

    /// Returns whether the local view has a document whose name starts with `prefix`. It contacts no other node.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn knows_any(self, prefix: &'static str) -> Result<bool> {
        let newest = self.store.cluster().consensus().newest();
        self.store
            .metadata()
            .query_on(newest, move |view| Ok(!query::documents(view, prefix, None, 1)?.is_empty()))
            .await
    }

    /// Returns all documents whose names start with `prefix`.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn list(self, prefix: String) -> Result<Vec<Document>> {
        let found = self.store.metadata().query(move |view| query::documents(view, &prefix, None, usize::MAX)).await?;
        Ok(found
            .into_iter()
            .map(|(name, found)| Document { name, version: found.version, value: found.value })
            .collect())
    }

    /// Replaces the documents atomically if all of them still have the given versions (compare-and-swap).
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
