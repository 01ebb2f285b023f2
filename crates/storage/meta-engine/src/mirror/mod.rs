//! Mirrors: the directories that hold copies of the metadata.
//!
//! A mirror is in service until a write or sync in it fails. It is then retired until the next start, because a failed
//! sync may drop bytes that a later sync reports as written (Rebello et al., USENIX ATC 2020). Every start brings all
//! mirrors up to the newest state that any of them has.

mod identity;
mod set;

pub(crate) use set::{Mirrors, refuse_stale};

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use env::{File, Files, OpenMode, Watch};

use crate::error::{Error, Result, causes};

/// Marker file of a mirror that missed writes. A node must not start from such mirrors alone.
const RETIRED_FILE: &str = "retired";

/// Marker file that records that part of the metadata is damaged in every copy.
const DAMAGED_FILE: &str = "damaged";

/// Temporary file used to test whether a directory is writable.
const PROBE_FILE: &str = "probe";

/// Returns whether `directory` may be a mirror. An unreadable directory may be one: only
/// [`MetaEngine::open`](crate::MetaEngine::open) can decide, because it sees the other mirrors. Blocks.
pub fn may_be_mirror(env: &env::Env, directory: &Path) -> bool {
    !matches!(identity::read(env.files.as_ref(), directory), Ok(None))
}

/// Applies `change` to every mirror and returns the successful results. Mirrors on which it fails are retired. If it
/// fails on all of them because their disks are full, none is retired, and the change may be retried.
///
/// # Errors
///
/// The last error, if the change failed on every mirror.
pub(crate) fn change_each<I, O>(
    copies: impl IntoIterator<Item = (Arc<Mirror>, I)>,
    mut change: impl FnMut(&Mirror, I) -> Result<O>,
) -> Result<Vec<(Arc<Mirror>, O)>> {
    let mut changed = Vec::new();
    let mut failed = Vec::new();
    for (mirror, copy) in copies {
        match change(&mirror, copy) {
            Ok(copy) => changed.push((mirror, copy)),
            Err(error) => failed.push((mirror, error)),
        }
    }
    let may_pass = changed.is_empty() && failed.iter().all(|(_, error)| error.is_full());
    if !may_pass {
        failed.iter().for_each(|(mirror, error)| mirror.retire(error));
    }
    match failed.pop() {
        Some((_, error)) if changed.is_empty() => Err(error),
        None if changed.is_empty() => Err(Error::Unavailable),
        _ => Ok(changed),
    }
}

/// One directory that holds a copy of the metadata.
pub(crate) struct Mirror {
    files: Arc<dyn Files>,
    directory: PathBuf,
    /// The deadline of the mirror's disk, since the mirror was opened.
    deadline: Watch,
    in_service: AtomicBool,
    /// Whether the mirror has left service although its disk works: the disk was full, or the mirror was not needed.
    is_idle: AtomicBool,
    /// Whether the mirror has all packs of the newest root record. Only then may it store that record.
    has_packs: AtomicBool,
    /// The number after that of the newest root record that the mirror had at the start; 0 if it had none.
    roots_end: AtomicU64,
    /// Free bytes of the file system, excluding the reserve, at the last measurement.
    space: AtomicU64,
    /// Free bytes of the file system, including the reserve, at the last measurement.
    available: AtomicU64,
}

/// Maximum disk space reserved for deletes and background work, in bytes.
const RESERVE_MAX: u64 = 128 << 20;
/// On a small file system, the reserve is its size divided by this number.
const RESERVE_SHARE: u64 = 32;

/// Returns the bytes that are reserved for deletes and background work on a file system of `total` bytes.
pub(crate) fn reserve_of(total: u64) -> u64 {
    (total / RESERVE_SHARE).min(RESERVE_MAX)
}

impl Mirror {
    fn new(files: Arc<dyn Files>, directory: PathBuf) -> Self {
        Self {
            deadline: files.dedicate(&directory).map(|(_, watch)| watch).unwrap_or_default(),
            files,
            directory,
            in_service: AtomicBool::new(true),
            is_idle: AtomicBool::new(false),
            has_packs: AtomicBool::new(false),
            roots_end: AtomicU64::new(0),
            space: AtomicU64::new(u64::MAX),
            available: AtomicU64::new(u64::MAX),
        }
    }

    /// Returns the free bytes, excluding the reserve, at the last measurement. Returns `u64::MAX` before the first.
    pub(crate) fn space(&self) -> u64 {
        self.space.load(Ordering::Relaxed)
    }

    /// Returns the free bytes, including the reserve, at the last measurement. Returns `u64::MAX` before the first.
    pub(crate) fn available(&self) -> u64 {
        self.available.load(Ordering::Relaxed)
    }

    /// Measures and caches the free space, for callers that must not block. Errors are ignored, because the next write
    /// detects a failed disk.
    pub(crate) fn measure_space(&self) {
        self.measure_space_through(self.files.as_ref());
    }

    /// As [`Mirror::measure_space`], for a worker that has its own access to the disk.
    pub(crate) fn measure_space_through(&self, files: &dyn Files) {
        if let Ok(space) = files.space(&self.directory) {
            self.space.store(space.available.saturating_sub(reserve_of(space.total)), Ordering::Relaxed);
            self.available.store(space.available, Ordering::Relaxed);
        }
    }

    /// Empties `directory` for use as a mirror. It becomes one only after [`Mirror::confirm`].
    ///
    /// # Errors
    ///
    /// [`Error::Io`].
    pub(crate) fn vacant(env: &env::Env, directory: PathBuf) -> Result<Arc<Self>> {
        let mirror = Self::new(env.files.clone(), directory);
        mirror.prepare()?;
        Ok(Arc::new(mirror))
    }

    /// Returns a mirror in `directory` that is out of service although its disk works.
    pub(crate) fn unused(env: &env::Env, directory: PathBuf) -> Arc<Self> {
        let mirror = Self::new(env.files.clone(), directory);
        mirror.withdraw();
        Arc::new(mirror)
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(crate) fn files(&self) -> &dyn Files {
        self.files.as_ref()
    }

    /// Returns the file system for a worker that serves only this mirror. See [`Files::dedicate`].
    pub(crate) fn dedicate(&self) -> (Arc<dyn Files>, Option<Watch>) {
        self.files.dedicate(&self.directory).map_or((self.files.clone(), None), |(files, watch)| (files, Some(watch)))
    }

    /// Returns whether a call to the mirror's disk has been in progress for more than a second, or has missed its
    /// deadline.
    pub(crate) fn is_late(&self) -> bool {
        self.deadline.is_late()
    }

    pub(crate) fn has_missed_deadline(&self) -> bool {
        self.deadline.is_missed()
    }

    pub(crate) fn log_directory(&self) -> PathBuf {
        self.directory.join("log")
    }

    pub(crate) fn pack_directory(&self) -> PathBuf {
        self.directory.join("packs")
    }

    /// Returns whether the mirror has not been retired since it was opened.
    pub(crate) fn in_service(&self) -> bool {
        self.in_service.load(Ordering::Acquire)
    }

    /// Takes the mirror out of service because of `error`. Only the first call logs the error.
    pub(crate) fn retire(&self, error: &Error) {
        if self.in_service.swap(false, Ordering::AcqRel) {
            self.is_idle.store(error.is_full(), Ordering::Release);
            tracing::error!(
                directory = %self.directory.display(), %error, source = causes(&error),
                "metadata mirror taken out of service"
            );
        }
    }

    /// Takes the mirror out of service although it works, because it is no longer needed.
    pub(crate) fn withdraw(&self) {
        let was_in_service = self.in_service.swap(false, Ordering::AcqRel);
        self.is_idle.fetch_or(was_in_service, Ordering::AcqRel);
    }

    /// Returns whether the mirror is out of service although its disk works.
    pub(crate) fn is_idle(&self) -> bool {
        self.is_idle.load(Ordering::Acquire)
    }

    /// Returns whether the mirror has all packs of the newest root record.
    pub(crate) fn has_packs(&self) -> bool {
        self.has_packs.load(Ordering::Acquire)
    }

    /// Records that the mirror has all packs of the newest root record.
    pub(crate) fn note_packs(&self) {
        self.has_packs.store(true, Ordering::Release);
    }

    /// Records that the mirror has the root record `number` at the start.
    pub(crate) fn note_root(&self, number: u64) {
        self.roots_end.fetch_max(number.saturating_add(1), Ordering::AcqRel);
    }

    /// Returns whether the metadata can continue on this mirror without `other`. No mirror is known to be complete
    /// during a start, so their root records decide then.
    pub(crate) fn can_replace(&self, other: &Self) -> bool {
        let roots_end = |mirror: &Self| mirror.roots_end.load(Ordering::Acquire);
        self.has_packs() || (!other.has_packs() && roots_end(other) <= roots_end(self))
    }

    /// Tries to write the marker file that records that this copy missed writes.
    pub(crate) fn mark_retired(&self) {
        self.mark(RETIRED_FILE);
    }

    /// Tries to write the marker file that records damage in every copy.
    pub(crate) fn mark_damaged(&self) {
        self.mark(DAMAGED_FILE);
    }

    fn mark(&self, name: &str) {
        let path = self.directory.join(name);
        let marked = self.files.exists(&self.directory.join(identity::FILE)).and_then(|is_mirror| {
            // A directory without an identity file gets no marker file, because it may be about to become a new mirror.
            if is_mirror {
                self.files.open(&path, OpenMode::CreateOrOpen)?;
                self.files.sync_directory(&self.directory)?;
            }
            Ok(())
        });
        if let Err(error) = marked {
            tracing::warn!(directory = %self.directory.display(), %error, "cannot mark the mirror as {name}");
        }
    }

    fn is_marked_retired(&self) -> Result<bool> {
        self.is_marked(RETIRED_FILE)
    }

    /// Returns whether the marker of [`Mirror::mark_damaged`] exists.
    pub(crate) fn is_marked_damaged(&self) -> bool {
        // An unreadable marker is treated as absent.
        self.is_marked(DAMAGED_FILE).unwrap_or(false)
    }

    fn is_marked(&self, name: &str) -> Result<bool> {
        let path = self.directory.join(name);
        self.files.exists(&path).map_err(|source| Error::Io { operation: "existence check", path, source })
    }

    /// Removes the marker of [`Mirror::mark_damaged`].
    ///
    /// # Errors
    ///
    /// [`Error::Io`].
    pub(crate) fn unmark_damaged(&self) -> Result<()> {
        self.unmark(DAMAGED_FILE)
    }

    fn unmark(&self, name: &str) -> Result<()> {
        if self.is_marked(name)? {
            self.remove(&self.directory.join(name))?;
            self.sync_directory(&self.directory)?;
        }
        Ok(())
    }

    /// Tests whether all the mirror's directories are writable now, regardless of earlier failures. Blocks.
    pub(crate) fn takes_files(&self) -> bool {
        [self.directory.clone(), self.log_directory(), self.pack_directory()].iter().all(|directory| {
            let probe = directory.join(PROBE_FILE);
            let written = self.files.open(&probe, OpenMode::CreateOrOpen).and_then(|file| {
                file.write_all_at(&[b"probe"], 0)?;
                file.sync_data()?;
                self.files.remove(&probe)
            });
            written.is_ok()
        })
    }

    /// Runs `call`, and adds `operation` and `path` to its error.
    pub(crate) fn attempt<T>(
        &self,
        operation: &'static str,
        path: &Path,
        call: impl FnOnce(&dyn Files) -> io::Result<T>,
    ) -> Result<T> {
        call(self.files.as_ref()).map_err(|source| Error::Io { operation, path: path.to_path_buf(), source })
    }

    pub(crate) fn open(&self, path: &Path, mode: OpenMode) -> Result<Arc<dyn File>> {
        self.attempt("open", path, |files| files.open(path, mode))
    }

    /// Lists a directory of this mirror. A missing directory is treated as empty.
    pub(crate) fn list(&self, directory: &Path) -> Result<Vec<String>> {
        self.attempt("list", directory, |files| match files.list(directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            names => names,
        })
    }

    /// Removes a file if it exists. Durable only after [`Mirror::sync_directory`].
    pub(crate) fn remove(&self, path: &Path) -> Result<()> {
        self.attempt("remove", path, |files| match files.remove(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        })
    }

    pub(crate) fn sync_directory(&self, directory: &Path) -> Result<()> {
        self.attempt("sync", directory, |files| files.sync_directory(directory))
    }

    /// Reads a whole file; `None` when it does not exist.
    pub(crate) fn read_whole(&self, path: &Path) -> Result<Option<Vec<u8>>> {
        self.attempt("read", path, |files| {
            let file = match files.open(path, OpenMode::Read) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
                file => file?,
            };
            let size = usize::try_from(file.size()?).map_err(|_| io::Error::from(io::ErrorKind::FileTooLarge))?;
            let mut bytes = vec![0; size];
            file.read_exact_at(&mut bytes, 0)?;
            Ok(Some(bytes))
        })
    }

    /// Writes a whole file under a temporary name and moves it into place; durable on return.
    pub(crate) fn replace(&self, path: &Path, buffers: &[&[u8]]) -> Result<()> {
        let temporary = path.with_added_extension("new");
        self.attempt("write", path, |files| {
            let file = files.open(&temporary, OpenMode::CreateOrOpen)?;
            file.set_size(0)?;
            file.write_all_at(buffers, 0)?;
            file.sync_data()?;
            files.rename(&temporary, path)?;
            files.sync_directory(path.parent().unwrap_or(&self.directory))
        })
    }

    /// Creates the mirror's directories and deletes all files in them.
    fn prepare(&self) -> Result<()> {
        // The parent must exist. Otherwise a removed disk would reappear as a directory containing only a mirror.
        let parent = self.directory.parent().unwrap_or(&self.directory);
        self.attempt("find", parent, |files| match files.exists(parent)? {
            true => Ok(()),
            false => Err(io::ErrorKind::NotFound.into()),
        })?;
        let subdirectories = [self.log_directory(), self.pack_directory()];
        for directory in &subdirectories {
            self.attempt("create", directory, |files| files.create_directories(directory))?;
        }
        for directory in subdirectories.iter().chain([&self.directory]) {
            for name in self.list(directory)? {
                let path = directory.join(name);
                if !subdirectories.contains(&path) {
                    self.remove(&path)?;
                }
            }
            self.sync_directory(directory)?;
        }
        self.sync_directory(parent)
    }

    /// Marks the directory as a mirror of `lineage_id` with the complete log, and removes its retired marker.
    pub(crate) fn confirm(&self, lineage_id: u128) -> Result<()> {
        let path = self.directory.join(identity::FILE);
        if self.read_whole(&path)?.as_deref() == Some(&identity::encode(lineage_id)) {
            // An earlier process may have ended between the rename and the sync. Without the file, a start empties the
            // directory.
            self.sync_directory(&self.directory)?;
        } else {
            self.replace(&path, &[&identity::encode(lineage_id)])?;
        }
        self.unmark(RETIRED_FILE)
    }

    /// Removes the mirror's identity file and empties the directory.
    pub(crate) fn release(&self) -> Result<()> {
        // Remove the identity file first, because a partly emptied mirror would appear damaged.
        self.remove(&self.directory.join(identity::FILE))?;
        self.sync_directory(&self.directory)?;
        self.prepare()
    }
}
