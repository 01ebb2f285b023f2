//! [`Message`]: an event in the format of Amazon S3 ("Event message structure", version 2.1) or of MinIO.

use env::UnixMillis;
use s3_wire::timestamp::iso_8601;
use s3_wire::uri::{encode, encode_path};
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};
use store::events::{Current, Event, EventKind, Position, Requester};

/// The principal of events that no request has caused, as in the lifecycle events of Amazon S3.
const SERVICE: &str = "s3.amazonaws.com";

/// One event, in the forms that sinks need.
pub(crate) struct Message {
    /// The object that the event is about, as `BUCKET/KEY`.
    pub(crate) key: String,
    /// The id of the message, which is stable across retries. It differs between targets and between clusters, because
    /// JetStream and Elasticsearch keep one message for each id.
    pub(crate) id: String,
    /// The event name, such as `s3:ObjectCreated:Put`.
    pub(crate) name: String,
    /// The time of the event.
    pub(crate) time: UnixMillis,
    /// The time of the delivery attempt.
    pub(crate) sent: UnixMillis,
    /// The event's element of the `Records` array in an S3 event message, as JSON.
    pub(crate) record: String,
    /// The payload for webhooks and brokers.
    pub(crate) body: String,
    pub(crate) row: Row,
}

/// The effect of an event on a table that has one row for each current object.
pub(crate) enum Row {
    Keep,
    Set(String),
    Remove,
}

impl Message {
    /// Encodes an event. `queue` identifies the cluster and the target. `region` is the default for buckets without
    /// one.
    pub(crate) fn of(queue: &str, position: Position, event: &Event, region: &str, sent: UnixMillis) -> Self {
        let (key, name) = (format!("{}/{}", event.source.bucket, event.key), format!("s3:{}", name(event)));
        let record = record_of(position, event, region).to_string();
        let body = if event.is_minio {
            format!(r#"{{"EventName":"{name}","Key":{},"Records":[{record}]}}"#, json!(key))
        } else {
            records(&record)
        };
        let row = match &event.current {
            Current::Unchanged => Row::Keep,
            Current::Absent => Row::Remove,
            Current::New => Row::Set(records(&record)),
            Current::Uncovered(object) => {
                let put = Event { kind: EventKind::Put, object: (**object).clone(), ..event.clone() };
                Row::Set(records(&record_of(position, &put, region).to_string()))
            }
        };
        Self { key, id: format!("{queue}-{position}"), name, time: event.source.time.millis(), sent, record, body, row }
    }

    /// Builds the test event that Amazon S3 sends to check a destination.
    pub(crate) fn test(time: UnixMillis, id: String) -> Self {
        let name = "s3:TestEvent".to_owned();
        let body = json!({
            "Service": "Amazon S3", "Event": name, "Time": iso_8601(time), "Bucket": "", "RequestId": id, "HostId": "",
        });
        Self {
            key: String::new(),
            id,
            name,
            time,
            sent: time,
            record: String::new(),
            body: body.to_string(),
            row: Row::Keep,
        }
    }

    /// Returns the `Records` document for an event log in a database.
    pub(crate) fn records(&self) -> String {
        records(&self.record)
    }

    /// Returns the hash of the bucket and object key. It determines partitions and document IDs, so it must never
    /// change.
    pub(crate) fn key_hash(&self) -> [u8; 32] {
        Sha256::digest(&self.key).into()
    }
}

/// Returns the JSON document of an event for a client that listens to its bucket. `region` is the default for buckets
/// without one. Unlike a target, a listener gets the key without URL encoding, as in MinIO.
pub fn listener_document(position: Position, event: &Event, region: &str) -> String {
    let mut record = record_of(position, event, region);
    record["s3"]["object"]["key"] = json!(event.key);
    records(&record.to_string())
}

fn records(record: &str) -> String {
    format!(r#"{{"Records":[{record}]}}"#)
}

fn name(event: &Event) -> &'static str {
    if event.is_minio { event.kind.minio_name() } else { event.kind.name() }
}

fn record_of(position: Position, event: &Event, region: &str) -> Value {
    let (source, region) = (&event.source, event.source.region.as_deref().unwrap_or(region));
    let service = || Requester { principal: SERVICE.into(), address: SERVICE.into(), request_id: position.to_string() };
    let Requester { principal, address, request_id } = source.requester.clone().unwrap_or_else(service);
    let mut record = json!({
        "eventVersion": "2.1",
        "eventSource": "aws:s3",
        "awsRegion": region,
        "eventTime": iso_8601(source.time.millis()),
        "eventName": name(event),
        "userIdentity": { "principalId": principal },
        "requestParameters": { "sourceIPAddress": address },
        "responseElements": { "x-amz-request-id": request_id, "x-amz-id-2": "" },
        "s3": {
            "s3SchemaVersion": "1.0",
            "configurationId": without_nul(&event.rule),
            "bucket": {
                "name": source.bucket,
                "ownerIdentity": { "principalId": source.owner },
                "arn": format!("arn:aws:s3:::{}", source.bucket),
            },
            "object": object_of(position, event),
        },
    });
    if event.is_minio {
        record["eventVersion"] = json!("2.0");
        record["eventSource"] = json!("minio:s3");
        record["eventName"] = json!(format!("s3:{}", name(event)));
        record["requestParameters"] = json!({ "principalId": principal, "region": region, "sourceIPAddress": address });
        record["source"] = json!({ "host": address, "port": "", "userAgent": "" });
    }
    record
}

fn object_of(position: Position, Event { key, object, is_minio, .. }: &Event) -> Map<String, Value> {
    // The event formats of MinIO and Amazon S3 both use form URL encoding for keys, but Amazon S3 does not encode
    // slashes.
    let key = if *is_minio { encode(key).to_string() } else { encode_path(key).to_string() };
    let mut fields = vec![
        ("key", json!(key.replace("%20", "+"))),
        ("size", json!(object.size)),
        ("eTag", json!(object.etag.as_ref().map(ToString::to_string))),
        ("versionId", json!(object.version_id())),
        ("sequencer", json!(position.to_string())),
        ("annotationName", json!(object.annotation.as_deref().map(without_nul))),
        ("uploadId", json!(object.upload)),
        ("partNumber", json!(object.part)),
    ];
    if *is_minio && object.etag.is_some() {
        let content_type = json!(without_nul(object.content_type.as_deref().unwrap_or("binary/octet-stream")));
        let metadata = object.metadata.iter().map(|(name, value)| (header_name(name), json!(without_nul(value))));
        let metadata = metadata.chain([("content-type".to_owned(), content_type.clone())]).collect();
        fields.extend([("contentType", content_type), ("userMetadata", metadata)]);
    }
    fields.into_iter().filter(|(_, value)| !value.is_null()).map(|(name, value)| (name.to_owned(), value)).collect()
}

/// Converts a metadata name such as `camera-model` to its header name, `X-Amz-Meta-Camera-Model`.
fn header_name(name: &str) -> String {
    let mut header = "X-Amz-Meta-".to_owned();
    for letter in name.chars() {
        header.push(if header.ends_with('-') { letter.to_ascii_uppercase() } else { letter });
    }
    header
}

/// Replaces NUL characters. PostgreSQL rejects them even in JSON, so one such event would block the queue.
fn without_nul(text: &str) -> String {
    text.replace('\0', "\u{fffd}")
}
