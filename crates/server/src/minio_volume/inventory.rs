//! Keeps the [`Inventory`] of a volume in the format `fs`, which names the files that `free` may delete
//! (decision 0099, rules 11 to 15).

use std::collections::BTreeSet;
use std::io::Read;
use std::ops::ControlFlow;
use std::path::Path;

use anyhow::{Context, ensure};
use env::UserFiles;
use minio_volume::Inventory;
use tokio::sync::watch;

use super::Adoption;
use super::disks::SUBDIRECTORY;
use super::survey::Surveyed;
use crate::secret_file::replace_file;

/// The name of the file in the storage directory.
pub(super) const FILE_NAME: &str = "minio-inventory";

impl Adoption {
    /// Records the files of a verified copy, except the keys in `omitted`. Durable on return.
    pub(super) async fn take_inventory(&self, surveyed: &Surveyed, omitted: BTreeSet<String>) -> anyhow::Result<()> {
        let volume = surveyed.volume.clone();
        let (sender, seen) = watch::channel(0);
        let reading = self.env.blocking(move || {
            volume.inventory(&omitted, |count| sender.send(count).map_or(ControlFlow::Break(()), ControlFlow::Continue))
        });
        let describe = |_| format!("recording the converted files of the MinIO volume: read {}", *seen.borrow());
        let inventory = self.reporting(describe, reading).await?;
        // The stamp does not reveal a change without MinIO.
        let fingerprint = self.walk(surveyed.volume.clone(), |_| {}).await?.fingerprint;
        ensure!(
            fingerprint == surveyed.survey.fingerprint,
            "files in the buckets have changed during the conversion: stop all programs that write to them"
        );
        let written = self.blocking(move |this| {
            replace_file(this.env.files.as_ref(), &this.config.cluster.disks[0], FILE_NAME, inventory.encode())
        });
        written.await.context("cannot record the converted files")
    }
}

/// Reads the inventory of `drive`. Blocks.
pub(super) fn read(drive: &Path) -> anyhow::Result<Inventory> {
    let path = drive.join(SUBDIRECTORY).join(FILE_NAME);
    let mut bytes = Vec::new();
    let read = UserFiles.open(&path).and_then(|mut file| file.read_to_end(&mut bytes));
    read.with_context(|| format!("cannot read the list of converted files in {path:?}"))?;
    Ok(Inventory::decode(&bytes))
}
