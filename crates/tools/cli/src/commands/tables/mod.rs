//! The `table` commands, which read a bucket's Iceberg catalog by the REST protocol.

mod description;
mod list;
mod maintain;

pub(crate) use catalog_client::Name;
use catalog_client::{Description, Route};
use s3_client::{number, size};
use s3_wire::table_files::CATALOG_PREFIX;
use s3_wire::table_maintenance::FileCounts;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub(crate) use self::list::list;
pub(crate) use self::maintain::maintain;
use crate::bulk::pattern::Filter;
use crate::services::place::Remote;
use crate::{Error, Result, Shell, terminal};

/// The warning about a warehouse whose paths name another bucket.
pub(crate) const OTHER_HOME: &str = "the paths of these tables name the original bucket, so a tool with its own S3 \
                                     keys acts on the original. Use the catalog's credentials, and one DuckDB process \
                                     for each warehouse";

/// The kinds of entries in a namespace. The plural of each is its route.
const KINDS: [&str; 2] = ["table", "view"];

/// Prints a table or a view.
pub(crate) async fn show(shell: &Shell, bucket: &str, name: &Name) -> Result<()> {
    let (namespace, last) = name.split().ok_or(Error::Usage("a table is named as NAMESPACE.NAME"))?;
    let bucket = shell.snapshots().bucket_named(bucket)?;
    for kind in KINDS {
        let route = Route::load(kind, &namespace, last);
        let loaded = match fetch(&bucket, &route).await {
            Err(error) if error.has_code(&["NoSuchTableException", "NoSuchViewException"]) => continue,
            loaded => loaded?,
        };
        let counts = if kind == "table" { file_counts(shell, &bucket, &route).await } else { None };
        if !shell.output.is_json() {
            let invalid = s3_client::Error::InvalidResponse { operation: "a catalog request", what: "metadata" };
            let entry = Description::deserialize(&loaded).map_err(|_| bucket.error()(invalid))?;
            let facts = counts.map(|counts| count_facts(&entry, counts)).unwrap_or_default();
            terminal::print(&description::text(kind, name, &entry, &facts));
            if kind == "table" && entry.other_home(&bucket.bucket).is_some() {
                shell.output.notice(OTHER_HOME);
            }
            return Ok(());
        }
        // The other members of the response can hold credentials.
        let mut event = event(kind, &namespace, last);
        event["metadataLocation"] = loaded["metadata-location"].clone();
        event["metadata"] = loaded["metadata"].clone();
        if let Some(counts) = counts {
            event["files"] = json!(counts);
        }
        return shell.output.report(&event, String::new);
    }
    Err(Error::Refused { place: bucket.shown(), message: format!("no such table or view: {name}") })
}

/// Warns if the files cannot be counted, so that a table with a damaged manifest can still be shown.
async fn file_counts(shell: &Shell, bucket: &Remote, table: &Route<Value>) -> Option<FileCounts> {
    let counts = fetch(bucket, &table.files()).await;
    counts.inspect_err(|error| shell.output.warn(error)).ok()
}

fn count_facts(entry: &Description, counts: FileCounts) -> Vec<(&'static str, String)> {
    let small = format!("{} (below {})", number(counts.small_files), size(counts.small_below_bytes));
    let mut facts = vec![("small files", small), ("delete files", number(counts.delete_files))];
    // Some writers, such as DuckDB, record no size in the snapshot's summary.
    facts.extend(counts.data_bytes.filter(|_| entry.totals().size.is_empty()).map(|bytes| ("size", size(bytes))));
    facts
}

/// Returns the folder of the catalog's records, if `bucket` has a catalog that the caller can see.
pub(crate) async fn catalog_folder(bucket: &Remote) -> Option<Remote> {
    let folder = bucket.at(CATALOG_PREFIX);
    let record = bucket.at(format!("{}warehouse.json", folder.key));
    let found = bucket.service.head(record.name()).await.ok()?;
    (found.headers.get("content-type")? == "application/vnd.stonecrop.catalog+json").then_some(folder)
}

/// Refuses a filtered deletion in a folder of a catalog. It could take the claims, which protect the files of tables.
pub(crate) fn refuse_filter_in_catalog(folder: &Remote, filter: &Filter) -> Result<()> {
    let folder = folder.as_folder();
    let prefix = folder.key.as_str();
    let is_above = !prefix.is_empty() && CATALOG_PREFIX.starts_with(prefix);
    if filter.is_partial() && (is_above || prefix.starts_with(CATALOG_PREFIX)) {
        return Err(Error::Usage("a filter would delete a part of the table catalog: drop the tables instead"));
    }
    Ok(())
}

/// Returns whether `bucket` has a catalog that the caller can see, and whose paths name another bucket.
pub(crate) async fn has_other_home(bucket: &Remote) -> bool {
    let record = bucket.at(format!("{CATALOG_PREFIX}warehouse.json"));
    let Ok(json) = bucket.service.fetch(record.name(), Some(0..1024)).await else { return false };
    serde_json::from_slice::<Value>(&json).is_ok_and(|json| json["home"].as_str().is_some_and(|it| it != bucket.bucket))
}

async fn fetch<T: DeserializeOwned>(bucket: &Remote, route: &Route<T>) -> Result<T> {
    route.send(&bucket.service, &bucket.bucket).await.map_err(|error| refusal(bucket, error))
}

fn typed<T: DeserializeOwned>(bucket: &Remote, response: Value) -> Result<T> {
    let invalid = s3_client::Error::InvalidResponse { operation: "a catalog request", what: "JSON" };
    serde_json::from_value(response).map_err(|_| bucket.error()(invalid))
}

fn refusal(bucket: &Remote, error: s3_client::Error) -> Error {
    // A service without a catalog takes the first part of the path for a bucket.
    if error.has_code(&["InvalidBucketName", "NoSuchBucket", "NotFound"]) {
        Error::Refused { place: bucket.shown(), message: "this service has no Iceberg catalog".to_owned() }
    } else {
        bucket.error()(error)
    }
}

/// Returns the JSON output for the entry `name` of `namespace`.
fn event(kind: &str, namespace: &Name, name: &str) -> Value {
    let identifier = namespace.child(name).to_string();
    json!({ "status": "success", "type": kind, "identifier": identifier, "namespace": namespace.0, "name": name })
}
