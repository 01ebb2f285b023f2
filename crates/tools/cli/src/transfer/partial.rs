//! [`Partial`]: the temporary file of a download, in the directory of its target.
//!
//! A trailer after the content has one byte for each part, which records whether the part is written. The next run uses
//! it to resume an interrupted download. The trailer is truncated and the file is synced before the rename, so the
//! target is never incomplete, even after a crash.

use std::fs::{File, Permissions, TryLockError};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use env::{Env, FileKind, FileStat, UnixMillis, UserFiles};
use http::HeaderMap;
use s3_client::hex_md5;

use super::file_attributes;
use crate::bulk::file_name::PARTIAL;

/// The size in bytes of the object fingerprint that a download's temporary file stores in its trailer.
const IDENTITY_SIZE: usize = 32;

/// The temporary file of a download. A file lock excludes other processes.
pub(super) struct Partial {
    file: File,
    path: PathBuf,
    target: PathBuf,
    /// The headers whose file attributes the finished file gets.
    attributes: HeaderMap,
}

impl Partial {
    /// Opens the temporary file that an earlier run has left for `target`, or creates an empty one. Blocks.
    ///
    /// # Errors
    ///
    /// Fails like `open(2)`, and with [`io::ErrorKind::ResourceBusy`] while another process writes the file. A target
    /// that is not a regular file is refused, because the rename would replace a device or a pipe.
    pub(super) fn open(target: &Path) -> io::Result<Self> {
        let existing = UserFiles.stat(target).ok();
        if existing.is_some_and(|found| found.kind != FileKind::File) {
            return Err(io::Error::other("not a regular file; use `cat` to write to pipes and devices"));
        }
        let name = target.file_name().unwrap_or_default();
        let path = target.with_file_name(format!("{PARTIAL}{}", hex_md5(name.as_encoded_bytes())));
        loop {
            let file = UserFiles.create_or_open(&path)?;
            match file.try_lock() {
                Ok(()) => {}
                Err(TryLockError::WouldBlock) => {
                    let busy = "another process is writing this file";
                    return Err(io::Error::new(io::ErrorKind::ResourceBusy, busy));
                }
                // Continue without a file lock if locking fails, because some network file systems have no locks.
                Err(TryLockError::Error(_)) => {}
            }
            // The previous lock holder may have renamed the temporary file to the download's target. It must not be
            // written then.
            let own = FileStat::try_from(&file)?.identity;
            if UserFiles.stat(&path).is_ok_and(|found| found.identity == own) {
                if existing.is_some() {
                    // Make the temporary file private, because the file that it replaces may be. Some file systems have
                    // no permissions and refuse this.
                    let _ = file.set_permissions(Permissions::from_mode(0o600));
                }
                return Ok(Self { file, path, target: target.to_owned(), attributes: HeaderMap::new() });
            }
        }
    }

    /// Returns which of a download's `count` parts are already in the temporary file. `identity` identifies the object,
    /// which has `size` bytes. The parts of any other object are discarded.
    pub(super) fn resume(&self, identity: &str, size: u64, count: usize) -> io::Result<Vec<bool>> {
        let identity = hex_md5(format!("{identity}\n{count}").as_bytes());
        let mut kept = vec![0; IDENTITY_SIZE + count];
        let is_whole = self.file.metadata()?.len() == size + kept.len() as u64;
        if is_whole {
            self.file.read_exact_at(&mut kept, size)?;
        }
        if !is_whole || kept[..IDENTITY_SIZE] != *identity.as_bytes() {
            self.file.set_len(0)?;
            self.file.set_len(size + kept.len() as u64)?;
            self.file.write_all_at(identity.as_bytes(), size)?;
            return Ok(vec![false; count]);
        }
        Ok(kept[IDENTITY_SIZE..].iter().map(|part| *part == 1).collect())
    }

    /// Makes the finished file get the permissions, owner and times that these headers record.
    pub(super) fn restoring(self, attributes: HeaderMap) -> Self {
        Self { attributes, ..self }
    }

    /// Writes the content of `source` with its permissions, and returns its size.
    pub(super) fn fill(&self, source: &mut File) -> io::Result<u64> {
        // Some file systems have no permissions and refuse this.
        let _ = self.file.set_permissions(Permissions::from_mode(source.metadata()?.permissions().mode() & 0o777));
        io::copy(source, &mut &self.file)
    }

    /// Discards all parts.
    pub(super) fn clear(&self) -> io::Result<()> {
        self.file.set_len(0)
    }

    /// Syncs the temporary file and marks a part as written. The sync overlaps with the download of other parts, so
    /// little remains to be synced at the end.
    pub(super) fn note_part(&self, number: usize, size: u64) -> io::Result<()> {
        self.file.sync_data()?;
        self.file.write_all_at(&[1], size + (IDENTITY_SIZE + number) as u64)
    }

    /// Writes `pieces` starting at `offset`.
    pub(super) fn write(&self, pieces: &[Bytes], mut offset: u64) -> io::Result<()> {
        for piece in pieces {
            self.file.write_all_at(piece, offset)?;
            offset += piece.len() as u64;
        }
        Ok(())
    }

    /// Reads a byte range of the download's temporary file.
    pub(super) fn read(&self, range: &Range<u64>) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(range.end - range.start).map_err(io::Error::other)?];
        self.file.read_exact_at(&mut bytes, range.start)?;
        Ok(bytes)
    }

    /// Truncates the temporary file to `size`, syncs it, and renames it to the download's target. The file gets the
    /// modification time `modified`, and the permissions of any file that it replaces.
    pub(super) fn finish(&self, env: &Env, size: u64, modified: UnixMillis) -> io::Result<()> {
        // Truncate only if necessary: it costs a file system transaction, even if the size does not change.
        if self.file.metadata()?.len() != size {
            self.file.set_len(size)?;
        }
        self.file.set_modified(UNIX_EPOCH + Duration::from_millis(modified.0))?;
        UserFiles.copy_permissions(&self.target, &self.file)?;
        file_attributes::restore(&self.file, &self.attributes)?;
        self.file.sync_data()?;
        let renamed = env.files.rename(&self.path, &self.target);
        if renamed.is_err() {
            // Discard the download if the rename fails. The target is probably a directory, so a later run would fail
            // too.
            self.discard(env);
        }
        renamed
    }

    /// Deletes the temporary file.
    pub(super) fn discard(&self, env: &Env) {
        // If the temporary file cannot be removed, the next download overwrites it.
        let _ = env.files.remove(&self.path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_found_again_and_only_by_their_own_object() {
        let (root, env) = (tempfile::tempdir().unwrap(), Env::real());
        let target = root.path().join("file");
        let part = |text: &'static str| [Bytes::from(text)];
        let partial = Partial::open(&target).unwrap();
        assert_eq!(partial.resume("etag", 6, 2).unwrap(), [false, false]);
        partial.write(&part("abc"), 0).and_then(|()| partial.note_part(0, 6)).unwrap();
        assert_eq!(Partial::open(&target).err().unwrap().kind(), io::ErrorKind::ResourceBusy);
        drop(partial);

        let partial = Partial::open(&target).unwrap();
        assert_eq!(partial.resume("etag", 6, 2).unwrap(), [true, false]);
        assert_eq!(partial.read(&(0..3)).unwrap(), b"abc");
        partial.write(&part("def"), 3).and_then(|()| partial.note_part(1, 6)).unwrap();
        assert!(!env.files.exists(&target).unwrap(), "the target does not exist before the download completes");
        partial.finish(&env, 6, UnixMillis(1_000_000)).unwrap();
        let found = UserFiles.stat(&target).unwrap();
        assert_eq!((found.size, found.modified), (6, UnixMillis(1_000_000)));

        let partial = Partial::open(&target).unwrap();
        partial.resume("etag", 6, 2).unwrap();
        partial.write(&part("abc"), 0).and_then(|()| partial.note_part(0, 6)).unwrap();
        assert_eq!(partial.resume("other", 6, 2).unwrap(), [false, false]);
        assert_eq!(partial.read(&(0..3)).unwrap(), [0, 0, 0]);
    }
}
