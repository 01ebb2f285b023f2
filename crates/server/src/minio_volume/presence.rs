//! Keeps a conversion from starting while a drive or an earlier store is not mounted.

use std::path::PathBuf;

use anyhow::{bail, ensure};
use keyring::replace_file;
use minio_volume::{CONVERTED, Volume};
use s3_client::shell_word;

use super::Adoption;
use super::disks::{SUBDIRECTORY, is_of_minio, nearest_existing};
use super::keep::check_count;

impl Adoption {
    /// Marks MinIO's drives as converted. A full or read-only drive does not prevent the start.
    pub(super) async fn mark_converted(&self) {
        let marking = self.blocking(|this| {
            let files = this.env.files.as_ref();
            for drive in this.drives().iter().filter(|drive| is_of_minio(files, drive)) {
                if matches!(files.exists(&drive.join(CONVERTED)), Ok(false))
                    && let Err(error) = replace_file(files, drive, CONVERTED, b"")
                {
                    tracing::warn!(drive = %drive.display(), %error, "cannot mark the drive as converted");
                }
            }
        });
        marking.await;
    }

    /// Fails if another store has served this volume. Blocks.
    pub(super) fn refuse_converted(&self) -> anyhow::Result<()> {
        let marks = self.drives().iter().map(|drive| drive.join(CONVERTED));
        let marks = marks.filter(|mark| self.env.files.exists(mark).unwrap_or(false));
        let words = Vec::from_iter(marks.map(|mark| shell_word(&mark.to_string_lossy()))).join(" ");
        ensure!(
            words.is_empty(),
            "this MinIO volume was already converted, but its store in {SUBDIRECTORY} is missing: mount the store, or \
             name its current disks. Another conversion lacks all later writes, and restores deleted objects and \
             access keys. To allow it, delete {words}"
        );
        Ok(())
    }

    /// Fails if a drive is not named, or if a later mount could hide a new disk. Blocks.
    pub(super) fn check_drives(&self, volume: &Volume) -> anyhow::Result<()> {
        let files = self.env.files.as_ref();
        check_count(volume, self.drives())?;
        let ids = Vec::from_iter(volume.drives().iter().filter_map(|drive| files.directory_id(drive).ok()));
        let is_present = |drive: &PathBuf| {
            let place = nearest_existing(files, drive);
            files.exists(&drive.join(SUBDIRECTORY)).unwrap_or(false)
                || files.directory_id(place).is_ok_and(|id| {
                    (id.is_mount_point && place == drive) || ids.iter().any(|known| known.device == id.device)
                })
        };
        if let Some(drive) = self.drives().iter().find(|drive| !is_present(drive)) {
            bail!(
                "{drive:?} is not a drive of the volume, and may be unmounted: mount it. To store data there anyway, \
                 create the directory {:?}",
                drive.join(SUBDIRECTORY)
            );
        }
        Ok(())
    }
}
