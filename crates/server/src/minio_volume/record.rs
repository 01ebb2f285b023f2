//! [`Record`]: the state of a converted MinIO volume (`docs/formats/minio-conversion.md`).
//!
//! The record is a document in the store's metadata, so it cannot outlive the data that it describes.

use anyhow::{Context, bail, ensure};
use cluster::Cluster;
use meta::command::{DocumentState, SetDocument};
use meta::{Command, View, query};
use minio_volume::Stamp;
use serde::{Deserialize, Serialize};

const NAME: &str = "minio-volume";

/// The stages of a volume, in the order in which it passes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum State {
    /// The import is incomplete. No client has used the store.
    Converting,
    /// The store serves clients, and MinIO's files allow a rollback.
    Serving,
    /// MinIO's files are being deleted.
    Freeing,
    /// MinIO's files are deleted.
    Freed,
}

/// The relation between a store and the MinIO volume that it was converted from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) state: State,
    /// The fingerprint of the volume, in hexadecimal.
    pub(crate) fingerprint: String,
    /// The latest stamp at which the volume had that fingerprint.
    pub(crate) stamp: Stamp,
    /// The total size of the volume's versions, without parity.
    pub(crate) bytes: u64,
    /// The number of omissions that the operator has accepted.
    pub(crate) omission_count: u64,
    /// Whether the operator has kept the store although MinIO changed the volume after the conversion.
    pub(crate) is_diverged: bool,
}

impl Record {
    /// Returns the current record. A store that was not converted has none.
    pub(crate) async fn read(cluster: &Cluster) -> anyhow::Result<Option<Self>> {
        Ok(read_versioned(cluster).await?.map(|(_, record)| record))
    }

    /// Returns the record as this node knows it, without waiting.
    pub(crate) fn newest(cluster: &Cluster) -> anyhow::Result<Option<Self>> {
        Ok(decode(cluster.consensus().newest().view.as_ref())?.map(|(_, record)| record))
    }

    /// Stores the first record. Durable on return.
    pub(super) async fn create(&self, cluster: &Cluster) -> anyhow::Result<()> {
        self.write(cluster, DocumentState::Absent).await
    }

    /// Replaces this record with `next`, and fails if it is no longer current. Durable on return.
    pub(crate) async fn replace(&self, cluster: &Cluster, next: &Self) -> anyhow::Result<()> {
        match read_versioned(cluster).await? {
            Some((version, found)) if found == *self => next.write(cluster, DocumentState::Version(version)).await,
            _ => bail!("the state of the MinIO volume has changed concurrently"),
        }
    }

    async fn write(&self, cluster: &Cluster, expected: DocumentState) -> anyhow::Result<()> {
        let command = SetDocument { name: NAME.to_owned(), expected, value: Some(serde_json::to_vec(self)?) };
        let outcome = cluster.consensus().propose(Command::SetDocument(command)).await?;
        ensure!(outcome.is_ok(), "cannot record the state of the MinIO volume: {outcome:?}");
        Ok(())
    }
}

async fn read_versioned(cluster: &Cluster) -> anyhow::Result<Option<(u64, Record)>> {
    decode(cluster.consensus().read().await?.view.as_ref())
}

fn decode(view: &dyn View) -> anyhow::Result<Option<(u64, Record)>> {
    let Some(document) = query::document(view, NAME)? else { return Ok(None) };
    let record = serde_json::from_slice(&document.value).context("the state of the MinIO volume is corrupt")?;
    Ok(Some((document.version, record)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_record() {
        let mut samples = golden::Samples::new("document-minio-volume");
        for state in [State::Converting, State::Serving, State::Freeing, State::Freed] {
            let stamp = Stamp([1000, 2000].into());
            let record =
                Record { state, fingerprint: "ab".to_owned(), stamp, bytes: 3, omission_count: 4, is_diverged: true };
            let name = format!("{state:?}").to_lowercase();
            samples.add(meta::level::MINIO_VOLUMES, &name, serde_json::to_vec(&record).unwrap());
        }
        samples.check();
    }
}
