//! Keeps an import from replacing the target's own metadata tables.
//!
//! The warehouse of an account has the same name in every store, and so have the tables of a bucket.

use std::collections::BTreeSet;

use futures_util::StreamExt;
use s3_client::{Histories, KeyRange};
use s3_wire::table_files::CATALOG_PREFIX;
use serde::Deserialize;

use super::Import;
use crate::services::place::Remote;
use crate::{Error, Result};

/// The member of a table's record that identifies the table.
#[derive(Deserialize)]
struct Record {
    location: String,
}

impl Import {
    /// Fails if the import into the existing bucket `target` would replace or delete a metadata table that the target
    /// updates, or replace one with a different table.
    pub(super) async fn refuse_metadata_tables(&self, target: &Remote, is_versioned: bool) -> Result<()> {
        let account = target.bucket.strip_prefix("tables-");
        if !account.is_some_and(|id| id.bytes().all(|digit| digit.is_ascii_digit())) {
            return Ok(());
        }
        let theirs = self.source_records(&target.bucket, is_versioned).await?;
        let prefix = format!("{CATALOG_PREFIX}tables/b_");
        let range = KeyRange { prefix: prefix.clone(), ..KeyRange::default() };
        let mut ours = Histories::new(&target.service, &target.bucket, range);
        while let Some(record) = ours.next().await.map_err(target.error())? {
            let names = record.key.strip_prefix(&prefix).and_then(|rest| rest.split_once('/'));
            let Some((namespace, "journal.json" | "inventory.json")) = names else { continue };
            let (bucket, is_replaced) = (namespace.replace('_', "."), theirs.contains(&record.key));
            if !is_replaced && !self.options.is_exact {
                continue;
            }
            let is_other = is_replaced && !theirs.contains(&claim_of(&target.at(&record.key)).await?);
            if is_other || is_watched(&target.with_bucket(&bucket)).await? {
                let message = format!(
                    "the import would replace the target's own metadata tables of {bucket}: select the other buckets \
                     with --bucket, or first delete that metadata configuration and drop its tables"
                );
                return Err(Error::Refused { place: target.shown(), message });
            }
        }
        Ok(())
    }

    /// Returns the keys of the source's catalog.
    async fn source_records(&self, bucket: &str, is_versioned: bool) -> Result<BTreeSet<String>> {
        let (mut keys, mut records) = (self.source.keys(bucket, is_versioned), BTreeSet::new());
        while let Some(key) = keys.next().await.transpose()? {
            if key.name().starts_with(CATALOG_PREFIX) {
                records.insert(key.name().to_owned());
            } else if CATALOG_PREFIX < key.name() {
                break;
            }
        }
        Ok(records)
    }
}

/// Returns the key of the claim of a table's location. The result is empty for a damaged record.
async fn claim_of(record: &Remote) -> Result<String> {
    let json = record.service.fetch(record.name(), None).await.map_err(record.error())?;
    let location = serde_json::from_slice::<Record>(&json).map(|record| record.location).unwrap_or_default();
    let folder = location.splitn(4, '/').nth(3);
    Ok(folder.map(|folder| format!("{CATALOG_PREFIX}locations/{folder}/.claim")).unwrap_or_default())
}

/// Returns whether `bucket` exists and has a metadata configuration.
async fn is_watched(bucket: &Remote) -> Result<bool> {
    match bucket.service.bucket_document(&bucket.bucket, "metadataConfiguration").await {
        Err(error) if error.is_not_found() => Ok(false),
        found => Ok(found.map_err(bucket.error())?.is_some()),
    }
}
