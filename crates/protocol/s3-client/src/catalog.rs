//! Read requests of the Iceberg REST catalog, which Stonecrop serves at its S3 address.

use http::{Method, StatusCode};
use s3_wire::uri::encode;
use serde_json::Value;

use crate::sign::{Call, Cover};
use crate::{Error, Result, Service};

/// Returns the JSON document at `route`, which is an escaped path and query below the warehouse `bucket`.
///
/// A table of a snapshot, a fork or a replica comes with credentials, which the caller must not print.
///
/// # Errors
///
/// Same as [`Service::buckets`]; [`Error::InvalidResponse`] if the response is not JSON.
pub async fn document(service: &Service, bucket: &str, route: &str) -> Result<Value> {
    let path = format!("/_iceberg/v1/{}/{route}", encode(bucket));
    let call = Call { cover: Cover::Body, ..Call::new(Method::GET, path) };
    let response = match service.pool.request(&call).await {
        // Credentials are requested only where the server requires that.
        Err(Error::Refused { status: StatusCode::BAD_REQUEST, .. }) => {
            service.pool.request(&call.with_header("x-iceberg-access-delegation", "vended-credentials")?).await?
        }
        response => response?,
    };
    serde_json::from_slice(response.body())
        .map_err(|_| Error::InvalidResponse { operation: "a catalog request", what: "JSON" })
}
