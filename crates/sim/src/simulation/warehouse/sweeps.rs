//! Commits of Iceberg snapshots, while maintenance expires older ones and sweeps files of any age.
//!
//! A snapshot has one file, an empty manifest list. That file must exist for as long as the table has the snapshot.

use bytes::Bytes;
use http::{Method, StatusCode};
use serde_json::{Value, json};
use store::{GetRequest, PutRequest};

use super::{TABLES, Workload};
use crate::oracle::Violation;
use crate::simulation::LOOK_PERIOD;
use crate::simulation::client::{BUCKET, sleep};
use crate::simulation::door::Node;

/// An Avro file without records. Its schema has 72 bytes.
const EMPTY_LIST: &[u8] = b"Obj\x01\x02\x16avro.schema\x90\x01\
    {\"type\":\"record\",\"name\":\"r\",\"fields\":[{\"type\":\"string\",\"field-id\":500}]}\x00sync-marker-1234";

impl Workload {
    /// Commits a snapshot to `table`, and returns the path of its file if it was acknowledged.
    pub(super) async fn append(&self, table: &str) -> Result<Option<String>, Violation> {
        let (metadata, id) = (self.check_files(table).await?, self.rng.below(1 << 62));
        let Some(location) = metadata["location"].as_str() else { return Ok(None) };
        let path = format!("{location}/snap-{id}.avro");
        self.upload(&path).await;
        sleep(self.rng.millis(0, 300)).await;
        let snapshot = json!({ "snapshot-id": id, "sequence-number": 1, "timestamp-ms": 0, "manifest-list": path });
        let commit = json!({ "updates": [
            { "action": "add-snapshot", "snapshot": snapshot },
            { "action": "set-snapshot-ref", "ref-name": "main", "type": "branch", "snapshot-id": id },
        ]});
        let (status, error) = self.send(Method::POST, &route(table), &commit).await;
        self.history.lock().note(turmoil::elapsed(), &format!("snapshot {id} of {table}: {status}"));
        if status == StatusCode::BAD_REQUEST && !error.to_string().contains(&format!("{id}.avro does not exist")) {
            return Err(Violation(format!("the valid snapshot {id} was refused: {error}")));
        }
        self.check_files(table).await?;
        Ok(status.is_success().then_some(path))
    }

    /// Requires that a replaced snapshot expires after the faults, and that its file is deleted.
    pub(super) async fn await_sweep(&self) -> Result<(), Violation> {
        let mut paths = Vec::new();
        while paths.len() < 2 {
            paths.extend(self.append(TABLES[0]).await?);
            sleep(LOOK_PERIOD).await;
        }
        while !self.is_missing(&paths[0]).await && !self.is_from_the_future(&paths[0]).await {
            sleep(LOOK_PERIOD).await;
        }
        for table in TABLES {
            self.check_files(table).await?;
        }
        Ok(())
    }

    /// Returns whether a clock fault has left the date of a file days after the confirmed time. No sweep may delete it.
    async fn is_from_the_future(&self, path: &str) -> bool {
        let key = key(path);
        let compare = move |Node { store, cluster, .. }: Node| async move {
            let file = store.head_object(&store.buckets().find(BUCKET).await?, &key, None).await?;
            Ok::<_, store::Error>(cluster.confirmed_time().0 + 24 * 3_600_000 < file.modified.0)
        };
        matches!(self.any_machine().door.visit(compare).await, Ok(Ok(true)))
    }

    /// Returns the table's metadata, or null. An expired snapshot never returns, so a second load tells whether the
    /// table still had the snapshot when its file was missing.
    async fn check_files(&self, table: &str) -> Result<Value, Violation> {
        let load = async || self.send(Method::GET, &route(table), &Value::Null).await.1["metadata"].take();
        let metadata = load().await;
        for snapshot in metadata["snapshots"].as_array().into_iter().flatten() {
            let path = snapshot["manifest-list"].as_str().expect("each snapshot has a list");
            if self.is_missing(path).await
                && load().await["snapshots"].as_array().is_some_and(|all| all.contains(snapshot))
            {
                return Err(Violation(format!("the table {table} references the missing file {path}")));
            }
        }
        Ok(metadata)
    }

    /// The outcome does not matter, because the commit must verify that the file exists.
    async fn upload(&self, path: &str) {
        let (key, body) = (key(path), Box::new(Bytes::from_static(EMPTY_LIST)));
        let put = move |node: Node| async move {
            node.store.put_object(&node.store.buckets().find(BUCKET).await?, &key, PutRequest::default(), body).await
        };
        _ = self.any_machine().door.visit(put).await;
    }

    async fn is_missing(&self, path: &str) -> bool {
        let key = key(path);
        let get = move |node: Node| async move {
            node.store
                .get_object(&node.store.buckets().find(BUCKET).await?, &key, GetRequest::default())
                .await
                .map(drop)
        };
        matches!(
            self.any_machine().door.visit(get).await,
            Ok(Err(store::Error::NoSuchKey | store::Error::KeyDeleted(_)))
        )
    }
}

fn route(table: &str) -> String {
    format!("namespaces/db/tables/{table}")
}

pub(super) fn key(path: &str) -> String {
    path.strip_prefix(&format!("s3://{BUCKET}/")).expect("tables are in the bucket").to_owned()
}
