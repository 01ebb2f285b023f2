//! Sends the server's own requests to its catalog, so that they pass the checks of all commits.

use std::collections::BTreeMap;

use http::{HeaderMap, HeaderName, HeaderValue, Method};
use s3_wire::uri::Query;
use serde_json::Value;
use store::bucket::Bucket;

use crate::caller::{Action, Caller, Grant, Resource};
use crate::catalog::{Call, Catalog};
use crate::error::{Error, Result};
use crate::route::Route;

const DELEGATION: HeaderName = HeaderName::from_static("x-iceberg-access-delegation");

/// The server as a caller. It has all permissions, and needs no credentials.
struct Server;

/// Posts `body` to the `path` below a warehouse.
pub(super) async fn post(catalog: &Catalog, warehouse: &Bucket, path: &str, body: &Value) -> Result<()> {
    let route = Route::parse(&Method::POST, &format!("{}/{path}", warehouse.name), &Query::default())?;
    // A warehouse under another name answers only callers that accept delegation.
    let headers = &HeaderMap::from_iter([(DELEGATION, HeaderValue::from_static("vended-credentials"))]);
    let bucket = catalog.refresh(warehouse).await?;
    let (protection, body) = (catalog.default_protection(&bucket).await?, body.to_string().into());
    catalog.handle(&route, Call { bucket, protection, caller: &Server, headers, body }).await.map(drop)
}

impl Caller for Server {
    fn authorize(&self, _: Action, _: &Resource) -> Result<()> {
        Ok(())
    }

    fn authorize_folder(&self, _: &str) -> Result<()> {
        Ok(())
    }

    fn is_deletion_denied(&self, _: &str) -> bool {
        false
    }

    fn may_deny_deletions(&self, _: &str) -> bool {
        false
    }

    fn client_settings(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    fn credentials(&self, _: &Grant, _: &str) -> Result<BTreeMap<String, String>> {
        Ok(BTreeMap::new())
    }

    fn signer_settings(&self, _: &Grant, _: &str) -> Result<BTreeMap<String, String>> {
        Ok(BTreeMap::new())
    }

    fn sign(&self, _: &Grant, _: &[u8]) -> Result<Vec<u8>> {
        Err(Error::Unsupported("The server signs no request for itself".to_owned()))
    }
}
