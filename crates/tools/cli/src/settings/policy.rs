//! The policy of a bucket, as a whole document.

use std::path::Path;

use serde_json::Value;

use super::file::read_with;
use crate::services::place::Remote;
use crate::{Error, Result};

pub(crate) async fn read(bucket: &Remote) -> Result<Option<Value>> {
    let document = bucket.service.bucket_document(&bucket.bucket, "policy").await.map_err(bucket.error())?;
    let policy = document.map(|document| serde_json::from_slice(&document));
    policy.transpose().map_err(|_| Error::Policy { name: bucket.shown() })
}

/// Replaces the policy with that of a file.
pub(crate) async fn import(bucket: &Remote, path: &Path) -> Result<()> {
    write(bucket, read_file(path)?).await
}

/// Like [`import`], for a file that was written for MinIO. It gets the dialect that the server selects for MinIO's own
/// clients.
pub(crate) async fn import_of_minio(bucket: &Remote, path: &Path) -> Result<()> {
    let plain = read_file(path)?;
    let former = match read(bucket).await {
        Err(error) if error.has_code(&["AccessDenied"]) => None,
        former => former?.map(|policy| policy.to_string()),
    };
    let marked = iam::Policy::marked_as_minio(&plain, &bucket.bucket, former.as_deref());
    // Another store may refuse the mark.
    match write(bucket, marked.clone().unwrap_or_else(|| plain.clone())).await {
        Err(error) if marked.is_some() && error.has_code(&["MalformedPolicy"]) => write(bucket, plain).await,
        written => written,
    }
}

/// Returns the policy in a file without white space, which counts towards the size limit.
fn read_file(path: &Path) -> Result<String> {
    Ok(read_with(path, s3_client::configuration::parse_json)?.to_string())
}

async fn write(bucket: &Remote, document: String) -> Result<()> {
    bucket.service.set_bucket_document(&bucket.bucket, "policy", Some(document.into())).await.map_err(bucket.error())
}

pub(crate) async fn delete(bucket: &Remote) -> Result<()> {
    bucket.service.set_bucket_document(&bucket.bucket, "policy", None).await.map_err(bucket.error())
}
