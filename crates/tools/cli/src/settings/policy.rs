//! The policy of a bucket, as a whole document.

use std::path::Path;

use serde_json::Value;

use super::file::{parse_json, read_text};
use crate::services::place::Remote;
use crate::{Error, Result};

pub(crate) async fn read(bucket: &Remote) -> Result<Option<Value>> {
    let document = bucket.service.bucket_document(&bucket.bucket, "policy").await.map_err(bucket.error())?;
    let policy = document.map(|document| serde_json::from_slice(&document));
    policy.transpose().map_err(|_| Error::Policy { name: bucket.shown() })
}

/// Replaces the policy with that of a file. White space is removed, because it counts towards the size limit.
pub(crate) async fn import(bucket: &Remote, path: &Path) -> Result<()> {
    let document = parse_json(path, &read_text(path)?)?.to_string();
    bucket.service.set_bucket_document(&bucket.bucket, "policy", Some(document.into())).await.map_err(bucket.error())
}

pub(crate) async fn delete(bucket: &Remote) -> Result<()> {
    bucket.service.set_bucket_document(&bucket.bucket, "policy", None).await.map_err(bucket.error())
}
