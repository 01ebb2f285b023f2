//! Sends the server's own requests to its catalog, so that they pass the checks of all commits.

use http::{HeaderMap, HeaderName, HeaderValue, Method};
use s3_wire::uri::Query;
use serde_json::Value;
use store::bucket::Bucket;

use crate::caller::Server;
use crate::catalog::{Call, Catalog};
use crate::error::Result;
use crate::route::Route;

const DELEGATION: HeaderName = HeaderName::from_static("x-iceberg-access-delegation");

/// Posts `body` to the `path` below a warehouse.
pub(super) async fn post(catalog: &Catalog, warehouse: &Bucket, path: &str, body: &Value) -> Result<()> {
    let route = Route::parse(&Method::POST, &format!("{}/{path}", warehouse.name), &Query::default())?;
    // A warehouse under another name answers only callers that accept delegation.
    let headers = &HeaderMap::from_iter([(DELEGATION, HeaderValue::from_static("vended-credentials"))]);
    let bucket = catalog.refresh(warehouse).await?;
    let (protection, body) = (catalog.default_protection(&bucket).await?, body.to_string().into());
    catalog.handle(&route, Call { bucket, protection, caller: &Server, headers, body }).await.map(drop)
}
