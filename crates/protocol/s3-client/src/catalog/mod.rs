//! Requests of the Iceberg REST catalog, which Stonecrop serves at its S3 address.

mod description;
mod listing;
mod name;
mod schema;

use http::{Method, StatusCode};
use s3_wire::uri::encode;
use serde_json::Value;

pub use self::description::{Description, Snapshot, Totals};
pub use self::listing::Listing;
pub use self::name::Name;
pub use self::schema::Field;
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
    parse(response.body())
}

/// Sends `body` to `route`, and returns the JSON of the response. The request must be safe to repeat.
///
/// # Errors
///
/// Same as [`document`].
pub async fn post(service: &Service, bucket: &str, route: &str, body: &Value) -> Result<Value> {
    let path = format!("/_iceberg/v1/{}/{route}", encode(bucket));
    let call = Call { cover: Cover::Body, body: body.to_string().into(), ..Call::new(Method::POST, path) };
    parse(service.pool.request(&call.with_header("content-type", "application/json")?).await?.body())
}

fn parse(json: &[u8]) -> Result<Value> {
    serde_json::from_slice(json).map_err(|_| Error::InvalidResponse { operation: "a catalog request", what: "JSON" })
}

/// Returns the elements of an optional array.
fn elements(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn scalar(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
