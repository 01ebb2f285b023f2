//! [`Stored`]: a typed value in a metadata document (`docs/formats/sites.md`).

use replication_wire::message;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use store::Store;
use store::documents::Document;

use crate::error::Result;

/// A value with the document version that was read. Saving it is a compare-and-swap on that version.
#[derive(Clone)]
pub(crate) struct Stored<T> {
    pub(crate) name: String,
    version: u64,
    pub(crate) value: T,
}

impl<T: Serialize + DeserializeOwned> Stored<T> {
    /// Wraps a value that is not stored yet. Saving it creates the metadata document `name`.
    pub(crate) fn new(name: String, value: T) -> Self {
        Self { name, version: 0, value }
    }

    /// Returns all metadata documents whose names start with `prefix`.
    pub(crate) async fn list(store: &Store, prefix: &str) -> Result<Vec<Self>> {
        let decode = |Document { name, version, value }| match message::decode(&value) {
            Ok(value) => Ok(Self { name, version, value }),
            Err(error) => Err(store::Error::Unavailable { reason: format!("{name}: {error}") }.into()),
        };
        store.documents().list(prefix.to_owned()).await?.into_iter().map(decode).collect()
    }

    pub(crate) async fn find(store: &Store, name: &str) -> Result<Option<Self>> {
        Ok(Self::list(store, name).await?.into_iter().find(|found| found.name == name))
    }

    pub(crate) fn document(&self) -> Document {
        Document { name: self.name.clone(), version: self.version, value: message::encode(&self.value).into() }
    }

    pub(crate) async fn save(&mut self, store: &Store) -> Result<()> {
        store.documents().replace(vec![self.document()]).await?;
        self.version += 1;
        Ok(())
    }

    pub(crate) async fn remove(&self, store: &Store) -> Result<()> {
        Ok(store.documents().replace(vec![Document { value: bytes::Bytes::new(), ..self.document() }]).await?)
    }
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Decodes the last field of a value, before which the documents of feature level 8 end.
pub(crate) fn default_if_absent<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    input: D,
) -> std::result::Result<T, D::Error> {
    Ok(T::deserialize(input).unwrap_or_default())
}
