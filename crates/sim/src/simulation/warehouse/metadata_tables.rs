//! Writes to a bucket with metadata tables, whose files have only a few rows.
//!
//! After the faults, the journal must have exactly one row for each acknowledged PUT, and no change twice. The
//! inventory must become equal to the bucket's versions. Each PUT has its own size, which identifies its rows.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, ensure};
use bytes::Bytes;
use futures_util::TryStreamExt;
use http::Method;
use iceberg::{DataFile, ManifestFile};
use parquet_file::Value;
use store::bucket::{Bucket, NewBucket, Versioning};
use store::described::Marker;
use store::{Deletion, GetRequest, PutRequest};
use tables::{MetadataTable, TableStatus};

use super::Workload;
use crate::oracle::Violation;
use crate::simulation::LOOK_PERIOD;
use crate::simulation::client::{BUCKET, sleep};
use crate::simulation::door::Node;

const SOURCE: &str = "watched";
const KEY_COUNT: u64 = 12;

/// The time within which the tables must be complete, once the cluster accepts commits again.
const CATCH_UP_TIME: Duration = Duration::from_secs(30);

/// The key, the sequence number and the size in a row.
type Row = (String, String, Option<u64>);

impl Workload {
    /// Configures both tables. They share their warehouse, and its maintenance, with the other tables.
    pub(super) async fn configure_metadata_tables(&self) {
        let is_versioned = self.rng.below(2) == 0;
        while !matches!(self.any_machine().door.visit(move |node| configure(node, is_versioned)).await, Ok(Ok(()))) {
            sleep(LOOK_PERIOD).await;
        }
    }

    pub(super) async fn write_objects(&self, until: Duration) {
        for size in 0.. {
            if until <= turmoil::elapsed() {
                break;
            }
            sleep(self.rng.millis(0, 120)).await;
            // Low keys change more often, so that some ranges stay as they are.
            let key = format!("{:02}", self.rng.below(1 + self.rng.below(KEY_COUNT)));
            let is_put = 0 < self.rng.below(4);
            let write = move |node: Node| async move {
                let source = node.store.buckets().find(SOURCE).await?;
                if is_put {
                    let body = Box::new(Bytes::from(vec![0; size]));
                    node.store.put_object(&source, &key, PutRequest::default(), body).await.map(drop)
                } else {
                    let (conditions, governance) = Default::default();
                    let deletion = Deletion { key, version: None, conditions, governance, replica: None };
                    node.store.delete_object(&source, deletion).await.map(drop)
                }
            };
            if matches!(self.any_machine().door.visit(write).await, Ok(Ok(()))) && is_put {
                self.acknowledged_sizes.lock().insert(size as u64);
            }
        }
    }

    /// Requires that both tables become complete.
    pub(super) async fn await_metadata_tables(&self) -> Result<(), Violation> {
        let deadline = turmoil::elapsed() + CATCH_UP_TIME;
        loop {
            match self.check_metadata_tables().await {
                Ok(()) => return Ok(()),
                Err(error) if deadline < turmoil::elapsed() => return Err(Violation(format!("{error:#}"))),
                Err(_) => sleep(LOOK_PERIOD).await,
            }
        }
    }

    async fn check_metadata_tables(&self) -> anyhow::Result<()> {
        let (versions, has_expired) =
            self.any_machine().door.visit(read_source).await.ok().context("no response")??;
        let inventory = self.rows(MetadataTable::Inventory).await?.into_iter().map(|(key, _, size)| (key, size));
        let inventory = Vec::from_iter(inventory);
        ensure!(inventory == versions, "the inventory has {inventory:?}, and the bucket has {versions:?}");
        let journal = self.rows(MetadataTable::Journal).await?;
        let sequences = BTreeSet::from_iter(journal.iter().map(|(_, sequence, _)| sequence));
        ensure!(sequences.len() == journal.len(), "the journal repeats a change: {journal:?}");
        let missing = &*self.acknowledged_sizes.lock() - &journal.iter().filter_map(|(.., size)| *size).collect();
        ensure!(has_expired || missing.is_empty(), "the journal lacks the PUTs of the sizes {missing:?}");
        let note = format!("journal of {} rows; cursor expired: {has_expired}", journal.len());
        self.history.lock().note(turmoil::elapsed(), &note);
        Ok(())
    }

    async fn rows(&self, table: MetadataTable) -> anyhow::Result<Vec<Row>> {
        let path = format!("namespaces/{}/tables/{}", MetadataTable::namespace(SOURCE), table.name());
        let (status, loaded) = self.send(Method::GET, &path, &serde_json::Value::Null).await;
        ensure!(status.is_success(), "cannot load the {}: {loaded}", table.name());
        let current = loaded["metadata"]["snapshots"].as_array().and_then(|all| all.last());
        let Some(list) = current.and_then(|it| it["manifest-list"].as_str()).map(str::to_owned) else {
            return Ok(Vec::new());
        };
        self.any_machine().door.visit(move |node| read_rows(node, table, list)).await.ok().context("no response")?
    }
}

async fn configure(Node { store, catalog, .. }: Node, is_versioned: bool) -> anyhow::Result<()> {
    _ = store.buckets().create(NewBucket::new(SOURCE, "root")).await;
    let [source, warehouse] = [&store.buckets().find(SOURCE).await?, &store.buckets().find(BUCKET).await?];
    if is_versioned {
        store.buckets().set_versioning(source, Versioning::Enabled).await?;
    }
    let journal = catalog.prepare_metadata_table([source, warehouse], MetadataTable::Journal, None).await?;
    let inventory = catalog.prepare_metadata_table([source, warehouse], MetadataTable::Inventory, None).await?;
    match catalog.create_metadata_configuration(source, (journal, None), Some(inventory)).await {
        Err(tables::Error::AlreadyExists(_)) => Ok(()),
        created => Ok(created?),
    }
}

/// Returns the keys and sizes of all versions, and whether the journal reports that it has a gap.
async fn read_source(Node { store, catalog, .. }: Node) -> anyhow::Result<(Vec<(String, Option<u64>)>, bool)> {
    let (source, mut versions, mut next) = (store.buckets().find(SOURCE).await?, Vec::new(), Some(Marker::default()));
    while let Some(marker) = next {
        let page = store.listings().described_versions(&source, "", marker).await?;
        versions.extend(page.versions.into_iter().map(|it| (it.key, it.object.map(|object| object.size))));
        next = page.next;
    }
    let status = catalog.metadata_configuration(&source).await?.context("no configuration")?.journal.status;
    Ok((versions, matches!(status, TableStatus::Failed { code, .. } if code == "ExpiredCursor")))
}

async fn read_rows(node: Node, table: MetadataTable, list: String) -> anyhow::Result<Vec<Row>> {
    let (warehouse, columns, mut rows) = (node.store.buckets().find(BUCKET).await?, table.columns(), Vec::new());
    let size = columns.iter().position(|column| column.name == "size").context("no size")?;
    for manifest in ManifestFile::read_list(&read(&node, &warehouse, &list).await?)? {
        for file in DataFile::read_all(&read(&node, &warehouse, &manifest.path).await?)? {
            parquet_file::read(&columns, &read(&node, &warehouse, &file.path).await?, 1 << 20, &mut |row| {
                let [_, Value::Text(key), Value::Text(sequence), ..] = row else { unreachable!("these are required") };
                let size = if let Value::Long(size) = row[size] { Some(size.unsigned_abs()) } else { None };
                rows.push((key.to_string(), sequence.to_string(), size));
            })?;
        }
    }
    Ok(rows)
}

async fn read(node: &Node, warehouse: &Bucket, path: &str) -> anyhow::Result<Vec<u8>> {
    let reader = node.store.get_object(warehouse, &super::sweeps::key(path), GetRequest::default()).await?;
    Ok(reader.body.try_collect::<Vec<_>>().await?.concat())
}
