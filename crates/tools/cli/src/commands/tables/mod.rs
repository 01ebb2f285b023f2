//! The `table` commands, which read a bucket's Iceberg catalog by the REST protocol.

mod description;
mod list;
mod name;

use s3_wire::uri::encode;
use serde_json::{Value, json};

pub(crate) use self::list::list;
pub(crate) use self::name::Name;
use crate::services::place::Remote;
use crate::{Error, Result, Shell, terminal};

/// The kinds of entries in a namespace. The plural of each is its route.
const KINDS: [&str; 2] = ["table", "view"];

/// Prints a table or a view.
pub(crate) async fn show(shell: &Shell, bucket: &str, name: &Name) -> Result<()> {
    let (namespace, last) = name.split().ok_or(Error::Usage("a table is named as NAMESPACE.NAME"))?;
    let bucket = shell.snapshots().bucket_named(bucket)?;
    for kind in KINDS {
        let route = format!("namespaces/{}/{kind}s/{}", namespace.encoded(), encode(last));
        let loaded = match fetch(&bucket, &route).await {
            Err(error) if error.has_code(&["NoSuchTableException", "NoSuchViewException"]) => continue,
            loaded => loaded?,
        };
        if !shell.output.is_json() {
            terminal::print(&description::text(kind, name, &loaded));
            return Ok(());
        }
        // The other members of the response can hold credentials.
        let mut event = event(kind, &namespace, last);
        event["metadataLocation"] = loaded["metadata-location"].clone();
        event["metadata"] = loaded["metadata"].clone();
        return shell.output.report(&event, String::new);
    }
    Err(Error::Refused { place: bucket.shown(), message: format!("no such table or view: {name}") })
}

/// Returns the folder of the catalog's records, if `bucket` has a catalog that the caller can see.
pub(crate) async fn catalog_folder(bucket: &Remote) -> Option<Remote> {
    let folder = bucket.at(".stonecrop/catalog/");
    let record = bucket.at(format!("{}warehouse.json", folder.key));
    let found = bucket.service.head(record.name()).await.ok()?;
    (found.headers.get("content-type")? == "application/vnd.stonecrop.catalog+json").then_some(folder)
}

async fn fetch(bucket: &Remote, route: &str) -> Result<Value> {
    s3_client::catalog::document(&bucket.service, &bucket.bucket, route).await.map_err(|error| {
        // A service without a catalog takes the first part of the path for a bucket.
        if error.has_code(&["InvalidBucketName", "NoSuchBucket", "NotFound"]) {
            Error::Refused { place: bucket.shown(), message: "this service has no Iceberg catalog".to_owned() }
        } else {
            bucket.error()(error)
        }
    })
}

/// Returns the JSON output for the entry `name` of `namespace`.
fn event(kind: &str, namespace: &Name, name: &str) -> Value {
    let identifier = namespace.child(name).to_string();
    json!({ "status": "success", "type": kind, "identifier": identifier, "namespace": namespace.0, "name": name })
}

/// Returns the elements of an optional array.
fn elements(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}
