//! [`Sweep`]: deletes MinIO's files from fenced drives. All calls block.
//!
//! Invariant: a sweep follows no symbolic link, and enters no other file system, volume or disk. It can be repeated
//! after any step.
//!
//! In the format `fs`, any program can write to a file while it is checked. A converted file is therefore first moved
//! to [`ASIDE`], where no program opens it by name. It is deleted there only if it is still unchanged, and not open.
//! It is never moved back, because that could replace a newer file.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use admin_wire::minio_volume::FreeStatus;
use anyhow::{Context, ensure};
use cluster::holds_disk;
use env::{FileKind, Files, UserFiles};
use minio_volume::{CONVERTED, Inventory, OpenFiles, SYSTEM_DIRECTORY, object_files};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::disks::{SUBDIRECTORY, is_of_minio};
use super::fence::{self, Fence};
use super::inventory;

/// The paths in `.minio.sys` at and below which MinIO keeps files that no `xl.meta` names.
const SCRATCH: [&str; 7] = [
    "tmp",
    "tmp-old",
    "multipart",
    "buckets/.heal",
    "buckets/.healing.bin",
    "buckets/.tracker.bin",
    "ilm/deletion-journal.bin",
];

/// The directory of a drive that holds plain files under their former paths, until they are deleted.
const ASIDE: &str = ".stonecrop-changed";

/// The depth of the longest key, which has 1,024 bytes, with its bucket and its directory of parts.
const DEPTH_MAX: usize = 514;
const KEPT_ROWS_MAX: usize = 20;

/// One pass over all drives.
pub(super) struct Sweep<'a> {
    pub(super) files: &'a dyn Files,
    /// The ID of the store whose fences permit the deletion.
    pub(super) store: &'a str,
    pub(super) status: &'a Mutex<FreeStatus>,
    pub(super) stop: &'a CancellationToken,
}

/// The drive that is being swept.
struct Drive {
    path: PathBuf,
    /// The converted files of the format `fs`. There, an `xl.meta` is a user's file like any other.
    inventory: Option<Inventory>,
    /// The files that were open before the first one was moved.
    open: OpenFiles,
    system_directory: PathBuf,
    device: u64,
}

impl Sweep<'_> {
    /// Frees as many drives as possible. Succeeds only if all that were fenced are durably freed.
    pub(super) fn run(&self, drives: &[PathBuf]) -> anyhow::Result<()> {
        let mut outcome = Ok(());
        let mut sealed = Vec::new();
        for drive in drives {
            match self.seal(drive) {
                Ok(Some(fence)) => sealed.push((drive, fence)),
                Ok(None) if is_of_minio(self.files, drive) => self.keep(drive),
                Ok(None) => {}
                Err(error) => outcome = Err(error),
            }
        }
        for (drive, fence) in &sealed {
            outcome = outcome.and(self.free_drive(drive, fence).with_context(|| format!("cannot free {drive:?}")));
        }
        outcome?;
        ensure!(
            sealed.first().is_some_and(|(_, fence)| fence.drive_count <= sealed.len()),
            "only {} of the volume's drives are freed: mount the others, and repeat the command",
            sealed.len()
        );
        Ok(())
    }

    fn own_fence(&self, drive: &Path) -> anyhow::Result<Option<Fence>> {
        Ok(Fence::read(drive)?.filter(|fence| fence.store == self.store))
    }

    fn seal(&self, drive: &Path) -> anyhow::Result<Option<Fence>> {
        self.own_fence(drive)?.map(|fence| fence.seal(self.files, drive).map(|()| fence)).transpose()
    }

    fn free_drive(&self, path: &Path, fence: &Fence) -> anyhow::Result<()> {
        let drive = Drive {
            path: path.to_owned(),
            inventory: fence.is_plain.then(|| inventory::read(path)).transpose()?,
            open: if fence.is_plain { OpenFiles::read() } else { OpenFiles::default() },
            system_directory: path.join(SYSTEM_DIRECTORY),
            device: UserFiles.stat(path)?.identity.0,
        };
        let entries = UserFiles.list(path)?.collect::<io::Result<Vec<_>>>()?;
        // The earlier drives may have taken hours.
        ensure!(self.own_fence(path)?.is_some(), "the drive is no longer mounted");
        for (name, _) in entries {
            if name == SYSTEM_DIRECTORY || fence.buckets.iter().any(|bucket| name == bucket.as_str()) {
                self.free_directory(&drive, &path.join(name), 1)?;
            } else if ![SUBDIRECTORY, CONVERTED, ASIDE, "lost+found"].iter().any(|own| name == *own) {
                self.keep(&path.join(name));
            }
        }
        let aside = path.join(ASIDE);
        if fence.is_plain && self.files.exists(&aside)? {
            let moved = Drive { path: aside.clone(), open: OpenFiles::read(), ..drive };
            self.free_directory(&moved, &aside, 0)?;
        }
        Ok(self.files.sync_directory(path)?)
    }

    /// Deletes MinIO's files below `path`, and the directories that are then empty. A bucket has the `depth` 1.
    fn free_directory(&self, drive: &Drive, path: &Path, depth: usize) -> anyhow::Result<()> {
        if DEPTH_MAX < depth || !drive.has_directory(path)? || self.is_other_store(path) {
            self.keep(path);
            return Ok(());
        }
        for file in if 1 < depth && drive.inventory.is_none() { object_files(path)? } else { Vec::new() } {
            if drive.has_directory(file.parent().unwrap_or(path))? {
                self.delete(&file)?;
            }
        }
        let entries = UserFiles.list(path).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        for (name, kind) in entries.with_context(|| format!("cannot list {path:?}"))? {
            ensure!(!self.stop.is_cancelled(), "the server is stopping, and its next start continues");
            let entry = path.join(&name);
            match kind {
                // Keys are UTF-8, so the conversion has not read any other directory.
                FileKind::Directory if name.to_str().is_some() => self.free_directory(drive, &entry, depth + 1)?,
                FileKind::File if drive.is_scratch(&entry) => self.delete(&entry)?,
                FileKind::File if drive.is_converted(&entry)? => self.free_plain(drive, &entry)?,
                _ if path == drive.system_directory && name == fence::FILE_NAME => {}
                _ => self.keep(&entry),
            }
        }
        let removed = self.files.remove_directory(path).or_else(|error| match error.kind() {
            ErrorKind::DirectoryNotEmpty | ErrorKind::AlreadyExists | ErrorKind::ResourceBusy => {
                self.files.sync_directory(path)
            }
            _ => Err(error),
        });
        removed.with_context(|| format!("cannot delete {path:?}"))
    }

    /// Moves a converted file aside, or deletes one that is there.
    fn free_plain(&self, drive: &Drive, path: &Path) -> anyhow::Result<()> {
        if drive.is_aside() {
            return self.delete(path);
        }
        let target = drive.path.join(ASIDE).join(path.strip_prefix(&drive.path)?);
        if self.files.exists(&target)? {
            self.keep(path);
            return Ok(());
        }
        self.files.create_directories(target.parent().unwrap_or(&target))?;
        match self.files.rename(path, &target) {
            // A bind mount has the device number of the drive.
            Err(error) if error.kind() == ErrorKind::CrossesDevices => self.keep(path),
            moved => moved.with_context(|| format!("cannot move {path:?}"))?,
        }
        Ok(())
    }

    /// Returns whether `path` is a drive of another MinIO, or a disk of Stonecrop.
    fn is_other_store(&self, path: &Path) -> bool {
        let format = UserFiles.stat_entry(&path.join(SYSTEM_DIRECTORY).join(fence::FILE_NAME));
        format.is_ok_and(|found| found.kind != FileKind::Directory) || holds_disk(self.files, path)
    }

    fn delete(&self, path: &Path) -> anyhow::Result<()> {
        self.files.remove(path).with_context(|| format!("cannot delete {path:?}"))?;
        self.status.lock().deleted_files += 1;
        Ok(())
    }

    fn keep(&self, path: &Path) {
        let mut status = self.status.lock();
        status.kept_count += 1;
        if status.kept.len() < KEPT_ROWS_MAX {
            status.kept.push(path.display().to_string());
        }
    }
}

impl Drive {
    /// Returns whether `path` itself is a directory of this drive's file system.
    fn has_directory(&self, path: &Path) -> anyhow::Result<bool> {
        let found = UserFiles.stat_entry(path).with_context(|| format!("cannot examine {path:?}"))?;
        Ok(found.kind == FileKind::Directory && found.identity.0 == self.device)
    }

    fn is_converted(&self, path: &Path) -> anyhow::Result<bool> {
        let Some(inventory) = &self.inventory else { return Ok(false) };
        Ok(!self.open.contains(path) && inventory.contains(&self.path, path)?)
    }

    /// Returns whether `path` is the drive's directory [`ASIDE`].
    fn is_aside(&self) -> bool {
        !self.system_directory.starts_with(&self.path)
    }

    fn is_scratch(&self, path: &Path) -> bool {
        path.strip_prefix(&self.system_directory).is_ok_and(|rest| SCRATCH.iter().any(|name| rest.starts_with(name)))
    }
}
