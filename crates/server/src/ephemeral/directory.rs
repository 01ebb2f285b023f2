//! [`TemporaryDirectory`]: creates and deletes the directories of ephemeral servers (decision 0041).

#![expect(clippy::disallowed_methods, reason = "`Files` has no methods for owners, links and trees")]

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

const PREFIX: &str = "stonecrop-ephemeral-";
const MARKER: &str = "ephemeral";
const DISK: &str = "data";
/// The file that every server locks in its storage directory (`docs/formats/disk.md`).
const DISK_LOCK: &str = "lock";

/// A directory that an ephemeral server created, and that this process has locked.
pub(super) struct TemporaryDirectory {
    path: PathBuf,
    marker: File,
}

impl TemporaryDirectory {
    /// Creates a private directory in `base`. Fails if the name is taken.
    pub(super) fn create(base: &Path, random: u128) -> io::Result<Self> {
        let path = fs::canonicalize(base)?.join(format!("{PREFIX}{random:032x}"));
        DirBuilder::new().mode(0o700).create(&path)?;
        let marker = mark(&path).inspect_err(|_| {
            // The first error is the one to report.
            let _ = fs::remove_file(path.join(MARKER));
            let _ = fs::remove_dir(&path);
        })?;
        Ok(Self { path, marker })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the storage directory.
    pub(super) fn disk(&self) -> PathBuf {
        self.path.join(DISK)
    }

    /// Deletes the store before the marker, so that a later server can finish an interrupted deletion.
    pub(super) fn remove(&self) -> io::Result<()> {
        let removed = is_marked(&self.path).and_then(|is_own| {
            if !is_own {
                return Err(io::Error::other("the directory was replaced"));
            }
            ignoring(io::ErrorKind::NotFound, fs::remove_dir_all(self.disk()))?;
            fs::remove_file(self.path.join(MARKER))?;
            ignoring(io::ErrorKind::DirectoryNotEmpty, fs::remove_dir(&self.path))
        });
        ignoring(io::ErrorKind::NotFound, removed)
    }

    /// Deletes the directories that killed servers of this user have left beside this one.
    pub(super) fn remove_stale_siblings(&self) {
        let (Some(Ok(entries)), Ok(own)) = (self.path.parent().map(fs::read_dir), self.marker.metadata()) else {
            return;
        };
        for entry in entries.map_while(Result::ok) {
            if has_prefix(&entry.path()) && entry.path() != self.path {
                // A directory that is in use or cannot be examined stays.
                let _ = remove_if_stale(entry.path(), own.uid());
            }
        }
    }
}

/// Returns the directory of a running or killed ephemeral server that contains `path`, which need not exist.
pub(crate) fn enclosing_directory(path: &Path) -> Option<PathBuf> {
    let existing = std::path::absolute(path).ok()?.ancestors().find_map(|path| fs::canonicalize(path).ok())?;
    existing.ancestors().find(|path| has_prefix(path) && is_marked(path).unwrap_or(false)).map(Path::to_owned)
}

fn has_prefix(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(PREFIX.as_bytes()))
}

fn remove_if_stale(path: PathBuf, user: u32) -> io::Result<()> {
    if fs::symlink_metadata(&path)?.uid() != user || !is_marked(&path)? {
        return Ok(());
    }
    let stale = TemporaryDirectory { marker: lock(&path.join(MARKER))?, path };
    // The user may be examining the store with fsck.
    match lock(&stale.disk().join(DISK_LOCK)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _held => stale.remove(),
    }
}

fn lock(path: &Path) -> io::Result<File> {
    let file = File::options().read(true).write(true).open(path)?;
    file.try_lock()?;
    Ok(file)
}

/// Creates the marker. It is locked before it is valid, so a starting server never looks stale.
fn mark(directory: &Path) -> io::Result<File> {
    let mut marker = File::create_new(directory.join(MARKER))?;
    marker.try_lock()?;
    marker.write_all(marker_text(directory)?.as_bytes())?;
    Ok(marker)
}

fn is_marked(directory: &Path) -> io::Result<bool> {
    let (path, expected) = (directory.join(MARKER), marker_text(directory)?);
    let found = fs::symlink_metadata(&path)?;
    let is_plain = fs::symlink_metadata(directory)?.is_dir() && found.is_file();
    Ok(is_plain && found.len() == expected.len() as u64 && fs::read(path)? == expected.as_bytes())
}

/// Returns a text that no renamed or copied directory matches.
fn marker_text(directory: &Path) -> io::Result<String> {
    let name = directory.file_name().unwrap_or_default().display();
    Ok(format!("{name} {}\n", fs::symlink_metadata(directory)?.ino()))
}

fn ignoring(kind: io::ErrorKind, result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == kind { Ok(()) } else { Err(error) })
}
