//! Lists the encryption keys that buckets, forks and snapshots need. Only the operator may ask.

use s3_wire::past::{KeyUsage, KeyUsagePage};

use crate::error::Result;
use crate::frontend::Frontend;
use crate::request::Request;
use crate::response::{self, Response};

/// `GET /?stonecrop-keys`.
pub(super) async fn list_key_usage(frontend: &Frontend, request: Request) -> Result<Response> {
    request.check_parameters(&["after"])?;
    let (rows, next) = frontend.store.past().key_usage(request.query.get("after").unwrap_or_default()).await?;
    let encode = |store::past::KeyUsage { key, bucket, kind, versions, unreadable }| KeyUsage {
        key,
        bucket,
        kind: kind.to_owned(),
        versions,
        unreadable,
    };
    Ok(response::json(&KeyUsagePage { usage: rows.into_iter().map(encode).collect(), next }))
}
