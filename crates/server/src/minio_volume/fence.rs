//! [`Fence`]: a `format.json` that keeps MinIO from using a drive (`docs/formats/minio-conversion.md`).
//! All calls block.

use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use env::{Files, OpenMode, UserFiles};
use minio_volume::{Format, SYSTEM_DIRECTORY};
use serde::{Deserialize, Serialize};

pub(super) const FILE_NAME: &str = "format.json";
pub(super) const FORMAT: &str = "stonecrop";
const SIZE_MAX: u64 = 64 << 20;

/// The content of a fence. It must not have a member `xl`, because a running MinIO checks only the drive's ID there.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Fence {
    version: String,
    format: String,
    /// The ID of the store that may delete MinIO's files from this drive.
    pub(super) store: String,
    /// The number of drives that were fenced together.
    pub(super) drive_count: usize,
    /// The directories that the fingerprint covers.
    pub(super) buckets: Vec<String>,
    /// Whether the drive had the format `fs`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_plain: bool,
    /// The text of the original file. A permanent fence has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    minio: Option<String>,
}

impl Fence {
    /// Returns the fence of `drive`, if it has one.
    pub(super) fn read(drive: &Path) -> anyhow::Result<Option<Self>> {
        let fence = serde_json::from_slice::<Self>(&read(drive)?).ok();
        Ok(fence.filter(|fence| fence.format == FORMAT))
    }

    /// Makes this fence of `drive` permanent, so that nothing takes a partly deleted volume for a whole one.
    pub(super) fn seal(&self, files: &dyn Files, drive: &Path) -> anyhow::Result<()> {
        write(files, drive, &serde_json::to_string(&Self { minio: None, ..self.clone() })?)
    }
}

/// Fences all `drives` provisionally. Durable on return.
pub(super) fn raise(files: &dyn Files, drives: &[PathBuf], store: &str, buckets: &[String]) -> anyhow::Result<()> {
    drives.iter().try_for_each(|drive| {
        let is_plain = Format::read(drive)?.is_some_and(|format| format.is_plain());
        // A running MinIO ignores a fence in the format `fs`, but it locks the file. Some file systems have no locks.
        let lock = is_plain.then(|| files.try_lock(&drive.join(SYSTEM_DIRECTORY).join(FILE_NAME)));
        ensure!(!matches!(lock, Some(Ok(None))), "MinIO is running on {drive:?}: stop it, and repeat the command");
        let fence = Fence {
            version: "1".to_owned(),
            format: FORMAT.to_owned(),
            store: store.to_owned(),
            drive_count: drives.len(),
            buckets: buckets.to_vec(),
            is_plain,
            minio: match Fence::read(drive)? {
                Some(earlier) => earlier.minio,
                None => Some(String::from_utf8(read(drive)?)?),
            },
        };
        write(files, drive, &serde_json::to_string(&fence)?)
    })
}

/// Restores the original of each provisional fence. A failed drive does not stop the others.
pub(super) fn lift(files: &dyn Files, drives: &[PathBuf]) -> anyhow::Result<()> {
    let mut outcome = Ok(());
    for drive in drives {
        let original = Fence::read(drive).map(|fence| fence?.minio);
        outcome = outcome.and(original.and_then(|text| text.map_or(Ok(()), |text| write(files, drive, &text))));
    }
    outcome
}

/// Returns the bytes of the drive's file. An absent file has none.
fn read(drive: &Path) -> anyhow::Result<Vec<u8>> {
    let path = drive.join(SYSTEM_DIRECTORY).join(FILE_NAME);
    let mut bytes = Vec::new();
    match UserFiles.open(&path).and_then(|file| file.take(SIZE_MAX).read_to_end(&mut bytes)) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error).context(format!("cannot read {path:?}")),
        _ => Ok(bytes),
    }
}

/// Replaces the drive's file atomically. It keeps its owner and mode, because MinIO may run as another user.
fn write(files: &dyn Files, drive: &Path, text: &str) -> anyhow::Result<()> {
    let directory = drive.join(SYSTEM_DIRECTORY);
    let path = directory.join(FILE_NAME);
    let fresh = directory.join("format.json.stonecrop");
    let replace = || -> io::Result<()> {
        if files.exists(&fresh)? {
            files.remove(&fresh)?;
        }
        let file = files.open(&fresh, OpenMode::CreateNew)?;
        file.write_all_at(&[text.as_bytes()], 0)?;
        let file = UserFiles.open(&fresh)?;
        UserFiles.copy_permissions(&path, &file)?;
        file.sync_all()?;
        files.rename(&fresh, &path)?;
        files.sync_directory(&directory)
    };
    replace().map_err(|error| {
        drop(files.remove(&fresh));
        let is_full = matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded);
        let remedy = if is_full { " (free 1 MiB on its file system, and repeat the command)" } else { "" };
        anyhow::Error::new(error).context(format!("cannot replace {path:?}{remedy}"))
    })
}
