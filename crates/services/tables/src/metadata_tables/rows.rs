//! The columns and rows of both tables (Amazon S3 user guide, "S3 Metadata journal tables schema").

use std::collections::BTreeMap;

use env::UnixMillis;
use parquet_file::Kind::{Boolean, Long, Map, Text, TimestampMicros};
use parquet_file::{Column, Value, Writer};
use serde_json::json;
use store::Object;
use store::described::DescribedVersion;
use store::events::{Event, EventKind, Position};

use super::MetadataTable;

/// The field ID of the column `key` in both tables.
pub(super) const KEY_ID: usize = 2;

/// The requester of the changes that lifecycle rules make.
const LIFECYCLE: &str = "s3.amazonaws.com";

const NAMES: [Column; 3] =
    [Column::required("bucket", Text), Column::required("key", Text), Column::required("sequence_number", Text)];
const RECORD: [Column; 2] =
    [Column::required("record_type", Text), Column::required("record_timestamp", TimestampMicros)];
const VERSION: [Column; 5] = [
    Column::optional("version_id", Text),
    Column::optional("is_delete_marker", Boolean),
    Column::optional("size", Long),
    Column::optional("last_modified_date", TimestampMicros),
    Column::optional("e_tag", Text),
];
const DETAILS: [Column; 8] = [
    Column::optional("storage_class", Text),
    Column::optional("is_multipart", Boolean),
    Column::optional("encryption_status", Text),
    Column::optional("is_bucket_key_enabled", Boolean),
    Column::optional("kms_key_arn", Text),
    Column::optional("checksum_algorithm", Text),
    Column::optional("object_tags", Map),
    Column::optional("user_metadata", Map),
];
const REQUEST: [Column; 3] = [
    Column::optional("requester", Text),
    Column::optional("source_ip_address", Text),
    Column::optional("request_id", Text),
];

impl MetadataTable {
    /// Returns the columns of the table's Parquet files.
    pub fn columns(self) -> Vec<Column> {
        match self {
            Self::Journal => [&NAMES[..], &RECORD, &VERSION, &DETAILS, &REQUEST].concat(),
            Self::Inventory => [&NAMES[..], &VERSION, &DETAILS].concat(),
        }
    }

    /// Returns the Iceberg schema, with the field IDs of those files.
    pub(super) fn schema(self) -> serde_json::Value {
        let columns = self.columns();
        let mut last_id = columns.len();
        let field = |(column, id): (&Column, usize)| {
            let kind = match column.kind {
                Text => json!("string"),
                Boolean => json!("boolean"),
                Long => json!("long"),
                TimestampMicros => json!("timestamp"),
                parquet_file::Kind::InstantMillis => unreachable!("Iceberg has no timestamps in milliseconds"),
                Map => {
                    last_id += 2;
                    json!({"type": "map", "key-id": last_id - 1, "key": "string",
                        "value-id": last_id, "value": "string", "value-required": true})
                }
            };
            json!({"id": id, "name": column.name, "required": column.is_required, "type": kind})
        };
        json!({"type": "struct", "schema-id": 0, "fields": Vec::from_iter(columns.iter().zip(1..).map(field))})
    }
}

/// Appends the journal row of `event`, unless it changes no object. `object` is its version, if that still exists.
pub(super) fn push_change(writer: &mut Writer, position: Position, event: &Event, object: Option<&Object>) {
    use EventKind as K;
    let (record_type, is_marker) = match event.kind {
        K::Put | K::Post | K::Copy | K::Complete => ("CREATE", Some(false)),
        K::PutTags | K::DeleteTags | K::PutAcl | K::PutRetention | K::PutLegalHold | K::Transition => {
            ("UPDATE_METADATA", Some(false))
        }
        K::Marker | K::ExpireMarker => ("DELETE", Some(true)),
        K::Delete | K::Expire => ("DELETE", None),
        K::PutAnnotation | K::DeleteAnnotation | K::PutPart | K::CopyPart | K::Abort => return,
        K::RestorePost | K::RestoreCompleted => return,
        K::Get | K::Head | K::GetAttributes | K::GetRetention | K::GetLegalHold => return,
    };
    let (time, requester) = (event.source.time.millis(), event.source.requester.as_ref());
    let modified = object.map(|object| object.modified).or((is_marker == Some(true)).then_some(time));
    let is_lifecycle = matches!(event.kind, K::Expire | K::ExpireMarker | K::Transition);
    let start = [
        Value::Text(event.source.bucket.as_str().into()),
        Value::Text(event.key.as_str().into()),
        Value::Text(position.to_string().into()),
        Value::Text(record_type.into()),
        timestamp(Some(time)),
        Value::text(event.object.version.and_then(|version| version.id()).and(event.object.version_id())),
        Value::boolean(is_marker),
        Value::long(event.object.size),
        timestamp(modified),
        Value::text(event.object.etag.as_ref().map(ToString::to_string)),
    ];
    let request = [
        Value::text(requester.map(|it| it.principal.as_str()).or(is_lifecycle.then_some(LIFECYCLE))),
        Value::text(requester.map(|it| it.address.as_str()).filter(|address| !address.is_empty())),
        Value::text(requester.map(|it| it.request_id.as_str())),
    ];
    writer.push(&Vec::from_iter(start.into_iter().chain(details(object)).chain(request)));
}

/// Appends the inventory row of `version`.
pub(super) fn push_version(writer: &mut Writer, bucket: &str, sequence: Position, version: &DescribedVersion) {
    let object = version.object.as_ref();
    let start = [
        Value::Text(bucket.into()),
        Value::Text(version.key.as_str().into()),
        Value::Text(sequence.to_string().into()),
        Value::text(version.id.as_deref()),
        Value::Boolean(object.is_none()),
        Value::long(object.map(|object| object.size)),
        timestamp(Some(version.modified.millis())),
        Value::text(object.map(|object| object.etag.to_string())),
    ];
    writer.push(&Vec::from_iter(start.into_iter().chain(details(object))));
}

fn details(object: Option<&Object>) -> [Value<'_>; 8] {
    let Some(object) = object else { return std::array::from_fn(|_| Value::Null) };
    [
        Value::Text(object.storage_class.as_deref().unwrap_or("STANDARD").into()),
        Value::Boolean(object.is_multipart()),
        Value::Text(object.encryption_status().into()),
        Value::Boolean(object.kms_key().is_some_and(|key| key.bucket_key)),
        Value::text(object.kms_key().map(|key| key.key_id.as_str())),
        Value::text(object.checksum.as_ref().map(|checksum| checksum.algorithm().name())),
        map(&object.tags),
        map(&object.user_metadata),
    ]
}

fn map(entries: &BTreeMap<String, String>) -> Value<'_> {
    Value::Map(entries.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect())
}

fn timestamp(time: Option<UnixMillis>) -> Value<'static> {
    Value::long(time.map(|time| time.0.saturating_mul(1000)))
}
