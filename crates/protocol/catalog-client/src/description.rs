//! [`Description`]: the facts about a table or a view that the command line and the console show.
//!
//! Clients write the metadata, so the caller must escape all text. An absent member becomes an empty string.

use std::cmp::Reverse;

use s3_client::{number, size};
use serde::Deserialize;
use serde_json::Value;

use super::schema::{self, Field};
use super::{elements, scalar};

/// The number of Iceberg snapshots that a description keeps.
const HISTORY_MAX: usize = 1000;

/// A table or a view. It is deserialized from the response to a load request, and omits the credentials in it.
#[derive(Debug, Deserialize)]
#[serde(from = "Loaded")]
pub struct Description {
    /// The UUID.
    pub uuid: String,
    /// The version of the Iceberg format.
    pub format_version: String,
    /// The `s3://` URL of the folder with the files.
    pub location: String,
    /// The `s3://` URL of the current metadata file.
    pub metadata_location: String,
    /// The time of the last change, in milliseconds since 1970.
    pub updated: Option<u64>,
    /// The id of a view's current version.
    pub version: String,
    /// The columns of the current schema.
    pub columns: Vec<Field>,
    /// The default partition spec, as in `day(created), region`.
    pub partitioning: String,
    /// The default sort order, as in `id desc`.
    pub sort_order: String,
    /// The current Iceberg snapshot.
    pub current: Option<Snapshot>,
    /// The 1,000 latest Iceberg snapshots, newest first.
    pub history: Vec<Snapshot>,
    /// The number of all Iceberg snapshots. A view has none.
    pub snapshot_count: Option<u64>,
    /// The name, the type and the snapshot id of each branch and tag.
    pub references: Vec<[String; 3]>,
    /// The dialect and the SQL of each representation of a view.
    pub queries: Vec<[String; 2]>,
    /// The name and the value of each property.
    pub properties: Vec<[String; 2]>,
}

/// An Iceberg snapshot.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Snapshot {
    snapshot_id: Value,
    sequence_number: Value,
    timestamp_ms: Value,
    summary: Option<Summary>,
}

/// The formatted summary of an Iceberg snapshot, as its writer has reported it. A count of no deletes is empty.
#[derive(Debug, Default)]
pub struct Totals {
    /// The kind of change, such as `append`.
    pub operation: String,
    /// The size of the data files and delete files.
    pub size: String,
    /// The rows in data files, including those that delete files hide.
    pub records: String,
    /// The number of data files.
    pub data_files: String,
    /// The number of delete files.
    pub delete_files: String,
    /// The number of position deletes.
    pub position_deletes: String,
    /// The number of equality deletes.
    pub equality_deletes: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct Summary {
    operation: Value,
    total_files_size: Value,
    total_records: Value,
    total_data_files: Value,
    total_delete_files: Value,
    total_position_deletes: Value,
    total_equality_deletes: Value,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct Loaded {
    metadata_location: Value,
    metadata: Metadata,
}

/// The members that are shown. The others, such as the logs, take no memory.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct Metadata {
    table_uuid: Option<Value>,
    view_uuid: Value,
    format_version: Value,
    location: Value,
    last_updated_ms: Value,
    versions: Value,
    current_version_id: Value,
    schemas: Value,
    current_schema_id: Value,
    partition_specs: Value,
    default_spec_id: Value,
    sort_orders: Value,
    default_sort_order_id: Value,
    snapshots: Option<Vec<Snapshot>>,
    current_snapshot_id: Value,
    refs: Value,
    properties: Value,
}

impl Description {
    /// Returns the bucket name in the entry's paths, if `bucket` is a copy under another name.
    pub fn other_home(&self, bucket: &str) -> Option<&str> {
        self.location.split('/').nth(2).filter(|home| *home != bucket)
    }

    /// Returns the totals of the current snapshot.
    pub fn totals(&self) -> Totals {
        self.current.as_ref().map(Snapshot::totals).unwrap_or_default()
    }
}

impl Snapshot {
    /// Returns the snapshot's id.
    pub fn id(&self) -> String {
        scalar(&self.snapshot_id)
    }

    /// Returns the creation time, in milliseconds since 1970.
    pub fn created(&self) -> Option<u64> {
        self.timestamp_ms.as_u64()
    }

    /// Formats the summary.
    pub fn totals(&self) -> Totals {
        let Some(summary) = &self.summary else { return Totals::default() };
        let unless_zero = |count| if count == 0 { String::new() } else { number(count) };
        Totals {
            operation: scalar(&summary.operation),
            size: quantity(&summary.total_files_size, size),
            records: quantity(&summary.total_records, number),
            data_files: quantity(&summary.total_data_files, number),
            delete_files: quantity(&summary.total_delete_files, unless_zero),
            position_deletes: quantity(&summary.total_position_deletes, unless_zero),
            equality_deletes: quantity(&summary.total_equality_deletes, unless_zero),
        }
    }
}

impl From<Loaded> for Description {
    fn from(Loaded { metadata_location, metadata }: Loaded) -> Self {
        let version = find(&metadata.versions, "version-id", &metadata.current_version_id);
        let schema_id = version.get("schema-id").unwrap_or(&metadata.current_schema_id);
        let columns = schema::fields(find(&metadata.schemas, "schema-id", schema_id));
        let snapshot_count = metadata.snapshots.as_ref().map(|all| all.len() as u64);
        let mut history = metadata.snapshots.unwrap_or_default();
        let current = history.iter().find(|it| it.snapshot_id == metadata.current_snapshot_id).cloned();
        // Of two snapshots with the same number and time, the later one in the file is the newer one.
        history.reverse();
        history.sort_by_key(|snapshot| Reverse((snapshot.sequence_number.as_u64(), snapshot.created())));
        history.truncate(HISTORY_MAX);
        history.shrink_to_fit();
        let references =
            members(&metadata.refs).map(|(name, it)| [name.clone(), scalar(&it["type"]), scalar(&it["snapshot-id"])]);
        let query = |query: &Value| [scalar(&query["dialect"]), scalar(&query["sql"])];
        let terms = |all, key, id| schema::terms(find(all, key, id), &columns);
        Self {
            uuid: scalar(&metadata.table_uuid.unwrap_or(metadata.view_uuid)),
            format_version: scalar(&metadata.format_version),
            location: scalar(&metadata.location),
            metadata_location: scalar(&metadata_location),
            updated: version.get("timestamp-ms").unwrap_or(&metadata.last_updated_ms).as_u64(),
            version: scalar(&version["version-id"]),
            partitioning: terms(&metadata.partition_specs, "spec-id", &metadata.default_spec_id),
            sort_order: terms(&metadata.sort_orders, "order-id", &metadata.default_sort_order_id),
            columns,
            current,
            history,
            snapshot_count,
            references: references.collect(),
            queries: elements(&version["representations"]).iter().map(query).collect(),
            properties: members(&metadata.properties).map(|(name, value)| [name.clone(), scalar(value)]).collect(),
        }
    }
}

/// Returns the element of `list` whose member `key` is `id`, or null.
fn find<'a>(list: &'a Value, key: &str, id: &Value) -> &'a Value {
    elements(list).iter().find(|element| element[key] == *id).unwrap_or(&Value::Null)
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// Formats a number. Snapshot summaries store numbers as strings.
fn quantity(value: &Value, format: fn(u64) -> String) -> String {
    let text = scalar(value);
    text.parse().map_or(text, format)
}
