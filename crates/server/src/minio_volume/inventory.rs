//! Keeps the [`Inventory`] of a volume in the format `fs`, which names the files that `free` may delete
//! (decision 0099, rules 11 to 15).

use std::collections::BTreeSet;
use std::io::Read;
use std::ops::ControlFlow;
use std::path::Path;

use anyhow::{Context, ensure};
use cluster::Cluster;
use env::UserFiles;
use keyring::replace_file;
use meta::query;
use minio_volume::{Inventory, Volume};
use tokio::sync::watch;

use super::Adoption;
use super::disks::SUBDIRECTORY;
use super::survey::Surveyed;

/// The name of the file in the storage directory.
pub(super) const FILE_NAME: &str = "minio-inventory";

const CHANGED: &str = "files in the buckets have changed during the conversion: stop all programs that write to them";

impl Adoption {
    /// Reads the files of `volume`, except the keys in `omitted`.
    pub(super) async fn read_files(&self, volume: Volume, omitted: BTreeSet<String>) -> anyhow::Result<Inventory> {
        let (sender, seen) = watch::channel(0);
        let reading = self.env.blocking(move || {
            volume.inventory(&omitted, |count| sender.send(count).map_or(ControlFlow::Break(()), ControlFlow::Continue))
        });
        let describe = |_| format!("recording the files of the MinIO volume: read {}", *seen.borrow());
        Ok(self.reporting(describe, reading).await?)
    }

    /// Records the files of a verified copy, except the keys in `omitted`. `before` has the files from before the
    /// copying. Durable on return.
    pub(super) async fn take_inventory(
        &self,
        cluster: &Cluster,
        surveyed: &Surveyed,
        before: Inventory,
        mut omitted: BTreeSet<String>,
    ) -> anyhow::Result<()> {
        let view = cluster.consensus().read().await?.view.clone();
        let volume = surveyed.volume.clone();
        let version_count = surveyed.survey.version_count;
        let listing = self.env.blocking(move || {
            absent_keys(&volume, version_count, |bucket, key| {
                let Some(bucket) = query::bucket(view.as_ref(), bucket)? else { return Ok(false) };
                Ok(query::object_without_body(view.as_ref(), bucket.id, key)?.is_some())
            })
        });
        let describe = |_| "listing the converted files of the MinIO volume".to_owned();
        omitted.extend(self.reporting(describe, listing).await?);
        let inventory = self.read_files(surveyed.volume.clone(), omitted).await?;
        // The stamp does not reveal a change without MinIO.
        let fingerprint = self.walk(surveyed.volume.clone(), |_| {}).await?.fingerprint;
        ensure!(fingerprint == surveyed.survey.fingerprint, "{CHANGED}");
        let disk = surveyed.volume.drives()[0].join(SUBDIRECTORY);
        self.blocking(move |this| {
            check_unchanged(&before, &inventory)?;
            let written = replace_file(this.env.files.as_ref(), &disk, FILE_NAME, inventory.encode());
            written.context("cannot record the converted files")
        })
        .await
    }
}

/// Returns the keys that the store lacks, as `BUCKET/KEY`. The omission of a whole bucket does not name them. Blocks.
pub(super) fn absent_keys(
    volume: &Volume,
    version_count: u64,
    is_stored: impl Fn(&str, &str) -> anyhow::Result<bool>,
) -> anyhow::Result<BTreeSet<String>> {
    let mut absent = BTreeSet::new();
    let mut found_count = 0;
    for bucket in volume.buckets()? {
        for key in volume.keys(&bucket.name) {
            let key = key?;
            found_count += key.versions.len() as u64;
            if key.versions.is_empty() || !is_stored(&bucket.name, &key.name)? {
                absent.insert(format!("{}/{}", bucket.name, key.name));
            }
        }
    }
    // A directory that is moved away and back keeps the fingerprint.
    ensure!(found_count == version_count, "{CHANGED}");
    Ok(absent)
}

/// Fails unless each file of `after` had the same bytes in `before`. An edit can keep the size and the time of a file.
pub(super) fn check_unchanged(before: &Inventory, after: &Inventory) -> anyhow::Result<()> {
    let (known, _) = before.encode().as_chunks::<16>();
    let (found, _) = after.encode().as_chunks::<16>();
    ensure!(found.iter().all(|hash| known.binary_search(hash).is_ok()), "{CHANGED}");
    Ok(())
}

/// Reads the inventory of `drive`. Blocks.
pub(super) fn read(drive: &Path) -> anyhow::Result<Inventory> {
    let path = drive.join(SUBDIRECTORY).join(FILE_NAME);
    let mut bytes = Vec::new();
    let read = UserFiles.open(&path).and_then(|mut file| file.read_to_end(&mut bytes));
    read.with_context(|| format!("cannot read the list of converted files in {path:?}"))?;
    Ok(Inventory::decode(&bytes))
}
