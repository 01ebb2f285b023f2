//! Lists the encryption keys that buckets, forks and snapshots need. This operation is reserved for the operator.

use s3_wire::extension::Request as _;
use s3_wire::extension::snapshots::ListKeyUsage;
use s3_wire::snapshots::{KeyUsage, KeyUsagePage};
use store::Store;

use crate::error::Result;
use crate::operate::Permitted;
use crate::protocol::{Response, response};
use crate::request::Request;

/// `GET /?stonecrop-keys`.
pub(crate) async fn list_key_usage(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let after = ListKeyUsage::parse(&request.query)?.after.unwrap_or_default();
    Ok(response::json(&key_usage_page(frontend.store, &after).await?))
}

/// Returns the page of the encryption key usage report after the cursor `after`. The first cursor is empty.
///
/// # Errors
///
/// The errors of [`store::snapshot::Snapshots::key_usage`].
pub async fn key_usage_page(store: &Store, after: &str) -> store::Result<KeyUsagePage> {
    let (rows, next) = store.snapshots().key_usage(after).await?;
    let encode = |store::snapshot::KeyUsage { key, bucket, kind, versions, unreadable }| KeyUsage {
        key,
        bucket,
        kind: kind.to_owned(),
        versions,
        unreadable,
    };
    Ok(KeyUsagePage { usage: rows.into_iter().map(encode).collect(), next })
}
