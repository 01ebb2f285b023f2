//! `stonecrop minio-volume keep`: chooses one state after a rollback (decision 0099, rules 4 and 5).
//!
//! Invariant: neither choice deletes a file of MinIO or of a store.

use std::io::BufReader;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use cluster::{Cluster, added_disks, is_of_cluster};
use env::{FileLock, Files, UserFiles, read_text};
use keyring::replace_file;
use minio_volume::{CONVERTED, Stamp, Volume};

use super::disks::{SUBDIRECTORY, is_of_minio};
use super::record::Record;
use super::stamp::is_newer;
use super::{Adoption, fence};

/// The file on each drive while `keep minio` is unfinished. It has the number of the new directories.
const MARK: &str = ".stonecrop-keep-minio";

/// The file in each storage directory that has the stamp of `keep stonecrop`.
const CONSENT: &str = "keep-stonecrop";

/// Sets the store aside, or finishes doing so. Returns its new directories. Blocks.
pub(super) fn minio(files: &dyn Files, drives: &[PathBuf]) -> anyhow::Result<Vec<PathBuf>> {
    let _locks = lock(files, drives)?;
    let number = choose_number(files, drives)?;
    check_complete(files, drives, number)?;
    let on_all = |step: &dyn Fn(&Path) -> std::io::Result<()>| {
        drives.iter().try_for_each(|drive| {
            let done = step(drive).and_then(|()| files.sync_directory(drive));
            done.with_context(|| format!("cannot change {drive:?}, so the command must be repeated"))
        })
    };
    on_all(&|drive| replace_file(files, drive, MARK, number.to_string().as_bytes()))?;
    on_all(&|drive| {
        let (disk, target) = (drive.join(SUBDIRECTORY), aside(drive, number));
        if files.exists(&disk)? && !files.exists(&target)? { files.rename(&disk, &target) } else { Ok(()) }
    })?;
    on_all(&|drive| {
        let mark = drive.join(CONVERTED);
        if files.exists(&mark)? { files.remove(&mark) } else { Ok(()) }
    })?;
    fence::lift(files, drives)?;
    let directories = existing(files, drives.iter().map(|drive| aside(drive, number)))?;
    on_all(&|drive| files.remove(&drive.join(MARK)))?;
    Ok(directories)
}

/// Lets the next start serve the store, unless MinIO runs again before it. Blocks.
pub(super) fn stonecrop(files: &dyn Files, drives: &[PathBuf]) -> anyhow::Result<()> {
    refuse_unfinished(files, drives)?;
    let locks = lock(files, drives)?;
    ensure!(!locks.is_empty(), "these directories have no store in {SUBDIRECTORY}");
    // The store can also be kept if MinIO's files have become unreadable.
    if let Ok(volume) = Volume::open(drives, None) {
        check_count(&volume, drives)?;
    }
    let stamp = serde_json::to_vec(&Stamp::read_available(drives))?;
    locks.iter().try_for_each(|(disk, _)| {
        replace_file(files, disk, CONSENT, &stamp).with_context(|| format!("cannot write to {disk:?}"))
    })
}

/// Fails if a store may be partly set aside. Blocks.
pub(super) fn refuse_unfinished(files: &dyn Files, drives: &[PathBuf]) -> anyhow::Result<()> {
    let is_marked = drives.iter().any(|drive| files.exists(&drive.join(MARK)).unwrap_or(false));
    ensure!(!is_marked, "`stonecrop minio-volume keep minio` was interrupted: repeat it with all drives");
    Ok(())
}

impl Adoption {
    /// Accepts the present state of the volume, if `keep stonecrop` has seen it. The consent is used once.
    pub(super) async fn apply_consent(&self, cluster: &Cluster, record: &Record) -> anyhow::Result<()> {
        let stamp = self.sensor.read().await;
        let consents = self.blocking(|this| {
            Vec::from_iter(this.consent_files().filter_map(|path| read_consent(this.env.files.as_ref(), &path)))
        });
        if consents.await.iter().all(|consent| is_newer(&stamp, consent)) {
            return Ok(());
        }
        let mut next = Record { stamp: stamp.clone(), is_diverged: true, ..record.clone() };
        match self.survey(stamp.clone()).await {
            Ok(surveyed) => {
                next.is_diverged = record.is_diverged || surveyed.survey.fingerprint != record.fingerprint;
                next.fingerprint = surveyed.survey.fingerprint;
                next.bytes = surveyed.survey.size;
            }
            Err(error) => tracing::warn!("the store is kept, but MinIO's files cannot be read: {error:#}"),
        }
        if !self.sensor.has_changed(&stamp).await {
            record.replace(cluster, &next).await?;
            // A file that remains costs the next start only a survey.
            self.blocking(|this| this.consent_files().for_each(|path| drop(this.env.files.remove(&path)))).await;
        }
        Ok(())
    }

    fn consent_files(&self) -> impl Iterator<Item = PathBuf> {
        self.drives().iter().map(|drive| drive.join(SUBDIRECTORY).join(CONSENT))
    }
}

/// Returns the stamp in a consent file, which has no maximum size. Blocks.
pub(super) fn read_consent(files: &dyn Files, path: &Path) -> Option<Stamp> {
    // Only the call through `files` has a deadline.
    files.exists(path).ok().filter(|exists| *exists)?;
    serde_json::from_reader(BufReader::new(UserFiles.open(path).ok()?)).ok()
}

/// Takes the lock of each storage directory, which a running server holds.
fn lock(files: &dyn Files, drives: &[PathBuf]) -> anyhow::Result<Vec<(PathBuf, Box<dyn FileLock>)>> {
    let lock = |disk: PathBuf| {
        let lock = files.try_lock(&disk.join("lock")).with_context(|| format!("cannot lock {disk:?}"))?;
        let lock = lock.with_context(|| format!("{disk:?} is in use or is given twice: stop the server first"))?;
        Ok((disk, lock))
    };
    existing(files, drives.iter().map(|drive| drive.join(SUBDIRECTORY)))?.into_iter().map(lock).collect()
}

/// Returns the number of an interrupted run, or else one that no drive has.
fn choose_number(files: &dyn Files, drives: &[PathBuf]) -> anyhow::Result<u32> {
    if let Some(mark) = existing(files, drives.iter().map(|drive| drive.join(MARK)))?.first() {
        return read_text(files, mark)?.parse().with_context(|| format!("{mark:?} is corrupt"));
    }
    let mut number = 1;
    while !existing(files, drives.iter().map(|drive| aside(drive, number)))?.is_empty() {
        number += 1;
    }
    Ok(number)
}

/// Fails if MinIO's files are freed, or if a part of the store could remain in place.
fn check_complete(files: &dyn Files, drives: &[PathBuf], number: u32) -> anyhow::Result<()> {
    check_count(&Volume::open(drives, None)?, drives)?;
    for drive in drives {
        let disk = drive.join(SUBDIRECTORY);
        if files.exists(&disk)? {
            ensure!(!files.directory_id(&disk)?.is_mount_point, "{disk:?} is a mount point: mount an empty disk there");
            check_store(files, drives, &disk)?;
        } else {
            ensure!(
                is_of_minio(files, drive) || files.exists(&aside(drive, number))?,
                "{drive:?} is not a drive of the volume: mount it. If the drive is lost, create the directory {disk:?}"
            );
        }
    }
    Ok(())
}

/// Fails if the store of `disk` has other nodes, or a disk that is not on one of `drives`.
fn check_store(files: &dyn Files, drives: &[PathBuf], disk: &Path) -> anyhow::Result<()> {
    ensure!(
        !is_of_cluster(files, disk),
        "{disk:?} belongs to a node of a cluster, which cannot be set aside: run `stonecrop minio-volume keep \
         stonecrop`, and copy MinIO's changes with `stonecrop import`"
    );
    let named = Vec::from_iter(drives.iter().filter_map(|drive| files.canonical(&drive.join(SUBDIRECTORY)).ok()));
    for added in &added_disks(files, disk) {
        ensure!(
            named.contains(&files.canonical(added)?),
            "the store also has the disk {added:?}: add {:?} to the directories of this command",
            added.parent().unwrap_or(added)
        );
    }
    Ok(())
}

pub(super) fn check_count(volume: &Volume, drives: &[PathBuf]) -> anyhow::Result<()> {
    let count = volume.drive_count();
    ensure!(count <= drives.len(), "the volume has {count} drives: name all of them, including lost ones");
    Ok(())
}

fn aside(drive: &Path, number: u32) -> PathBuf {
    drive.join(format!("{SUBDIRECTORY}-aside-{number}"))
}

fn existing(files: &dyn Files, paths: impl Iterator<Item = PathBuf>) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for path in paths {
        if files.exists(&path).with_context(|| format!("cannot examine {path:?}"))? {
            found.push(path);
        }
    }
    Ok(found)
}
