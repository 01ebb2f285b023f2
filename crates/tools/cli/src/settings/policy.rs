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

/// Replaces the policy with that of a file.
pub(crate) async fn import(bucket: &Remote, path: &Path) -> Result<()> {
    write(bucket, &parse_json(path, &read_text(path)?)?).await
}

/// Like [`import`], for a file that was written for MinIO. The policy gets MinIO's dialect if it is valid only in that
/// dialect, or if it replaces a policy in that dialect. The server does the same for MinIO's own clients.
pub(crate) async fn import_of_minio(bucket: &Remote, path: &Path) -> Result<()> {
    let plain = parse_json(path, &read_text(path)?)?;
    let mut marked = plain.clone();
    if let Value::Object(elements) = &mut marked {
        elements.entry("Dialect").or_insert("MinIO".into());
    }
    let former = match read(bucket).await {
        Err(error) if has_code(&error, "AccessDenied") => None,
        former => former?,
    };
    let has_dialect = former.is_some_and(|policy| policy["Dialect"] == "MinIO");
    let [first, second] = if has_dialect { [marked, plain] } else { [plain, marked] };
    match write(bucket, &first).await {
        Err(error) if has_code(&error, "MalformedPolicy") => write(bucket, &second)
            .await
            .map_err(|later| if has_code(&later, "MalformedPolicy") { error } else { later }),
        written => written,
    }
}

fn has_code(error: &Error, code: &str) -> bool {
    matches!(error, Error::Service { source, .. } if source.has_code(&[code]))
}

/// Stores a policy without white space, which counts towards the size limit.
async fn write(bucket: &Remote, policy: &Value) -> Result<()> {
    let document = policy.to_string();
    bucket.service.set_bucket_document(&bucket.bucket, "policy", Some(document.into())).await.map_err(bucket.error())
}

pub(crate) async fn delete(bucket: &Remote) -> Result<()> {
    bucket.service.set_bucket_document(&bucket.bucket, "policy", None).await.map_err(bucket.error())
}
