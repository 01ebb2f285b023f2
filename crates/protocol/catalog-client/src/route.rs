//! [`Route`]: one request to the catalog of a bucket.

use std::marker::PhantomData;

use http::{Method, StatusCode};
use s3_client::{Call, Cover, Error, Result, Service};
use s3_wire::table_maintenance::{FileCounts, Plan, RunRequest, SettingsChange, Status};
use s3_wire::uri::encode;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::Name;

/// The path of the catalog at the S3 address.
pub const BASE_PATH: &str = "/_iceberg";
/// The header that asks for access to the files of a table. A snapshot, a fork or a replica requires it.
pub const DELEGATION: &str = "x-iceberg-access-delegation";

/// A request that is safe to repeat, with the type of its response.
pub struct Route<T> {
    /// The escaped path and query below the warehouse.
    path: String,
    /// The JSON of a POST.
    body: Option<String>,
    response: PhantomData<fn() -> T>,
}

impl Route<Value> {
    /// Lists one page. `kind` is `namespace`, `table` or `view`. The empty token selects the first page.
    pub fn list(kind: &str, namespace: &Name, token: &str, page_size: usize) -> Self {
        let page = format!("pageSize={page_size}&pageToken={}", encode(token));
        Self::get(match (kind, namespace.encoded().as_str()) {
            ("namespace", "") => format!("namespaces?{page}"),
            ("namespace", parent) => format!("namespaces?{page}&parent={parent}"),
            (kind, namespace) => format!("namespaces/{namespace}/{kind}s?{page}"),
        })
    }

    /// Loads an entry. `kind` is `table` or `view`.
    pub fn load(kind: &str, namespace: &Name, name: &str) -> Self {
        Self::get(format!("namespaces/{}/{kind}s/{}", namespace.encoded(), encode(name)))
    }

    /// Counts the files of the table that this request loads.
    pub fn files(&self) -> Route<FileCounts> {
        Route::get(format!("{}/files", self.path))
    }

    /// Changes the maintenance settings. The response is a [`Status`], and may have a `warning`.
    pub fn configure(change: &SettingsChange) -> Self {
        Self::post("maintenance", change)
    }

    /// Requests a maintenance run. The response is like that of [`Route::configure`].
    pub fn run(request: &RunRequest) -> Self {
        Self::post("maintenance/runs", request)
    }
}

impl Route<Status> {
    /// Reads the maintenance settings and the last run.
    pub fn maintenance() -> Self {
        Self::get("maintenance".to_owned())
    }
}

impl Route<Plan> {
    /// Reads one page of what a maintenance run would remove.
    pub fn plan(token: &str, orphan_age_seconds: Option<u64>) -> Self {
        let age = orphan_age_seconds.map(|age| format!("&orphanAgeSeconds={age}")).unwrap_or_default();
        Self::get(format!("maintenance/plan?pageToken={}{age}", encode(token)))
    }
}

impl<T: DeserializeOwned> Route<T> {
    fn get(path: String) -> Self {
        Self { path, body: None, response: PhantomData }
    }

    fn post(path: &str, body: &impl Serialize) -> Self {
        let body = serde_json::to_string(body).expect("plain values always serialize");
        Self { body: Some(body), ..Self::get(path.to_owned()) }
    }

    /// Builds the request for the warehouse `bucket`.
    ///
    /// # Errors
    ///
    /// Same as [`Call::with_header`].
    pub fn call(&self, bucket: &str) -> Result<Call> {
        let path = format!("{BASE_PATH}/v1/{}/{}", encode(bucket), self.path);
        let call = Call { cover: Cover::Body, ..Call::new(Method::GET, path) };
        let Some(body) = self.body.clone() else { return Ok(call) };
        Call { method: Method::POST, ..call.with_body(body) }.with_header("content-type", "application/json")
    }

    /// Sends the request. A table of a snapshot, a fork or a replica comes with credentials, which the caller must not
    /// print.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`]; [`Error::InvalidResponse`] if the response is not the expected JSON.
    pub async fn send(&self, service: &Service, bucket: &str) -> Result<T> {
        let call = self.call(bucket)?;
        let response = match service.send(&call).await {
            // Credentials are requested only where the server requires that.
            Err(Error::Refused { status: StatusCode::BAD_REQUEST, .. }) if self.body.is_none() => {
                service.send(&call.with_header(DELEGATION, "vended-credentials")?).await?
            }
            response => response?,
        };
        let invalid = Error::InvalidResponse { operation: "a catalog request", what: "JSON" };
        serde_json::from_slice(response.body()).map_err(|_| invalid)
    }
}
