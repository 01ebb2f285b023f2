//! The records of the buckets, settings and identities that imports have brought to this store.
//!
//! A record outlives its subject, so a later import can tell an item that was deleted here from one that is new.

use std::collections::BTreeMap;

use meta::command::{DocumentState, SetDocument};
use meta::{BucketId, Command, View, query};
use serde::{Deserialize, Serialize};

use crate::bucket::{Bucket, Buckets};
use crate::error::Result;

/// The number of settings that a record keeps. It exceeds the number that an import copies.
const SETTING_COUNT_MAX: usize = 32;

/// The entry of a record which shows that an earlier import has left only a mark, as those of release 0.8 do.
const UNRECORDED: &str = "unrecorded";

/// The prefix of the names of the buckets' records.
const BUCKETS: &str = "imports/bucket/";

/// The record of a bucket name in one account.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    /// The bucket that had the name when it was imported.
    id: BucketId,
    /// The digests of its settings, which only the client interprets.
    settings: BTreeMap<String, String>,
    /// Its totals at the start of the last import that found no mark.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    totals: Option<Vec<u8>>,
}

impl Buckets<'_> {
    /// Records that `bucket` is the target of an import, and the name and the digest of a `setting`. Returns the
    /// digests of all its settings. Durable on return. A call without a setting starts an import.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read or changed.
    pub async fn record_import(
        self,
        bucket: &Bucket,
        setting: Option<(String, String)>,
    ) -> Result<BTreeMap<String, String>> {
        let found = self.import_record(&bucket.owner, &bucket.name).await?;
        let mut record = found.clone().unwrap_or(Record { id: bucket.id, settings: BTreeMap::new(), totals: None });
        if found.is_none() && self.import_state(bucket).await?.is_some() {
            record.settings.insert(UNRECORDED.to_owned(), String::new());
        }
        if setting.is_none() {
            record.totals = self.unmarked_totals(bucket).await?;
        }
        record.settings.extend(setting);
        if found.as_ref() != Some(&record) && record.settings.len() <= SETTING_COUNT_MAX {
            self.write_import_record(bucket, &record).await?;
        }
        Ok(record.settings)
    }

    /// Returns whether the account `owner` has had a bucket of this `name` as the target of an import.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn was_imported(self, owner: &str, name: &str) -> Result<bool> {
        Ok(self.import_record(owner, name).await?.is_some())
    }

    /// Returns whether a bucket was the target of an import that has left no records.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn has_unrecorded_import(self) -> Result<bool> {
        let records = self.import_documents(BUCKETS.to_owned()).await?;
        let mut records = records.iter().filter_map(|value| serde_json::from_slice::<Record>(value).ok());
        Ok(records.any(|record| record.settings.contains_key(UNRECORDED)))
    }

    /// Returns whether the `totals` of an unmarked bucket differ from those before its import has listed it.
    pub(crate) async fn differs_from_record(self, bucket: &Bucket, totals: &[u8]) -> Result<bool> {
        let record = self.import_record(&bucket.owner, &bucket.name).await?;
        Ok(record.and_then(|record| record.totals).is_some_and(|recorded| recorded != totals))
    }

    /// Stores the `record` of the imported identity `name` of the given `kind`. Durable on return.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be changed.
    pub async fn record_identity_import(self, kind: &str, name: &str, record: Vec<u8>) -> Result<()> {
        self.write_import_document(identity_document(kind, name), record).await
    }

    /// Returns the record of an identity, if it was imported.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn identity_import(self, kind: &str, name: &str) -> Result<Option<Vec<u8>>> {
        self.import_document(identity_document(kind, name)).await
    }

    /// Returns the records of all imported identities of the given `kind`.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn identity_imports(self, kind: &str) -> Result<Vec<Vec<u8>>> {
        self.import_documents(identity_document(kind, "")).await
    }

    async fn import_documents(self, prefix: String) -> Result<Vec<Vec<u8>>> {
        let found = self.metadata.query(move |view: &dyn View| query::documents(view, &prefix, None, usize::MAX));
        Ok(found.await?.into_iter().map(|(_, document)| document.value.to_vec()).collect())
    }

    /// Returns whether an imported bucket was deleted, and `bucket` has taken its name.
    pub(crate) async fn replaces_import(self, bucket: &Bucket) -> Result<bool> {
        Ok(self.import_record(&bucket.owner, &bucket.name).await?.is_some_and(|record| record.id != bucket.id))
    }

    /// Makes `bucket` the subject of the record of its name.
    pub(crate) async fn adopt_import_record(self, bucket: &Bucket) -> Result<()> {
        match self.import_record(&bucket.owner, &bucket.name).await? {
            Some(record) if record.id != bucket.id => {
                self.write_import_record(bucket, &Record { id: bucket.id, ..record }).await
            }
            _ => Ok(()),
        }
    }

    /// An undecodable record counts as that of another bucket.
    async fn import_record(self, owner: &str, name: &str) -> Result<Option<Record>> {
        let unknown = Record { id: BucketId(u64::MAX), settings: BTreeMap::new(), totals: None };
        let found = self.import_document(bucket_document(owner, name)).await?;
        Ok(found.map(|value| serde_json::from_slice(&value).unwrap_or(unknown)))
    }

    async fn write_import_record(self, bucket: &Bucket, record: &Record) -> Result<()> {
        let value = serde_json::to_vec(record).expect("a record consists of strings and a number");
        self.write_import_document(bucket_document(&bucket.owner, &bucket.name), value).await
    }

    async fn import_document(self, name: String) -> Result<Option<Vec<u8>>> {
        self.metadata.query(move |view: &dyn View| Ok(query::document(view, &name)?.map(|it| it.value.to_vec()))).await
    }

    async fn write_import_document(self, name: String, value: Vec<u8>) -> Result<()> {
        let command = SetDocument { name, expected: DocumentState::Any, value: Some(value) };
        self.metadata.propose(Command::SetDocument(command)).await?;
        Ok(())
    }
}

fn bucket_document(owner: &str, name: &str) -> String {
    format!("{BUCKETS}{owner}/{name}")
}

/// Names that differ only in case are one name.
fn identity_document(kind: &str, name: &str) -> String {
    format!("imports/{kind}/{}", name.to_ascii_lowercase())
}
