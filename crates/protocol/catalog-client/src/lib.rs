//! The client of the Iceberg REST catalog, which Stonecrop serves at its S3 address.
//!
//! A [`Route`] is one request. A [`Listing`] and a [`Description`] hold what the command line and the console show of
//! its response. They read only those members, and validate nothing: the crate `iceberg` does that on the server.

mod description;
mod listing;
mod name;
mod route;
mod schema;

use serde_json::Value;

pub use self::description::{Description, Snapshot, Totals};
pub use self::listing::Listing;
pub use self::name::Name;
pub use self::route::{BASE_PATH, DELEGATION, Route};
pub use self::schema::Field;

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
