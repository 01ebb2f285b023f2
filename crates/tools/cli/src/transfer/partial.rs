//! [`Partial`]: a file that is being written, beside the one that it will be.
//!
//! Behind its bytes it has a byte for each part that is there, so that the next run goes on with it after a kill.
//! Before the file gets its name, this is cut off and everything is synced: a name never stands for half a file,
//! whatever happens.

use std::fs::{File, Permissions, TryLockError};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use env::{Env, FileKind, FileStat, UnixMillis, UserFiles};
use s3_client::hex_md5;

use crate::file_name::PARTIAL;

/// Size of what tells whose parts these are, in bytes.
const IDENTITY_SIZE: usize = 32;

/// A file that is being written. Other processes keep away from it.
pub(super) struct Partial {
    file: File,
    path: PathBuf,
    target: PathBuf,
}

impl Partial {
    /// What an earlier run has left beside `target`, or an empty file. Blocks.
    ///
    /// # Errors
    ///
    /// As `open(2)`, and [`io::ErrorKind::ResourceBusy`] while another process writes it. A target that is no
    /// regular file is refused, because the rename would replace a device or a pipe.
    pub(super) fn open(target: &Path) -> io::Result<Self> {
        let existing = UserFiles.stat(target).ok();
        if existing.is_some_and(|found| found.kind != FileKind::File) {
            return Err(io::Error::other("it is not a regular file; `cat` writes to pipes and devices"));
        }
        let name = target.file_name().unwrap_or_default();
        let path = target.with_file_name(format!("{PARTIAL}{}", hex_md5(name.as_encoded_bytes())));
        loop {
            let file = UserFiles.create_or_open(&path)?;
            match file.try_lock() {
                Ok(()) => {}
                Err(TryLockError::WouldBlock) => {
                    let busy = "another process writes it at the moment";
                    return Err(io::Error::new(io::ErrorKind::ResourceBusy, busy));
                }
                // Some network file systems have no locks.
                Err(TryLockError::Error(_)) => {}
            }
            // Whoever had the lock until now may have given this very file its name, and it is not ours to write.
            let own = FileStat::try_from(&file)?.identity;
            if UserFiles.stat(&path).is_ok_and(|found| found.identity == own) {
                if existing.is_some() {
                    // The target may be private. Some file systems have no permissions and refuse this.
                    let _ = file.set_permissions(Permissions::from_mode(0o600));
                }
                return Ok(Self { file, path, target: target.to_owned() });
            }
        }
    }

    /// Which of `count` parts are there of the object that `identity` tells from all others; it has `size` bytes.
    /// Forgets all others.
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

    /// Forgets all parts.
    pub(super) fn clear(&self) -> io::Result<()> {
        self.file.set_len(0)
    }

    /// Notes that a part is written. It is synced at once, while others are under way: in the end there
    /// would be everything to wait for.
    pub(super) fn note_part(&self, number: usize, size: u64) -> io::Result<()> {
        self.file.sync_data()?;
        self.file.write_all_at(&[1], size + (IDENTITY_SIZE + number) as u64)
    }

    /// Writes bytes from `offset` on.
    pub(super) fn write(&self, pieces: &[Bytes], mut offset: u64) -> io::Result<()> {
        for piece in pieces {
            self.file.write_all_at(piece, offset)?;
            offset += piece.len() as u64;
        }
        Ok(())
    }

    /// Some of the bytes.
    pub(super) fn read(&self, range: &Range<u64>) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(range.end - range.start).map_err(io::Error::other)?];
        self.file.read_exact_at(&mut bytes, range.start)?;
        Ok(bytes)
    }

    /// Gives the file its name once its first `size` bytes are durable. It was changed when the object was.
    /// It takes over the permissions of a file that it replaces.
    pub(super) fn finish(&self, env: &Env, size: u64, modified: UnixMillis) -> io::Result<()> {
        // Truncating costs a transaction of the file system, also where it changes nothing.
        if self.file.metadata()?.len() != size {
            self.file.set_len(size)?;
        }
        self.file.set_modified(UNIX_EPOCH + Duration::from_millis(modified.0))?;
        UserFiles.copy_permissions(&self.target, &self.file)?;
        self.file.sync_data()?;
        let renamed = env.files.rename(&self.path, &self.target);
        if renamed.is_err() {
            // There is a folder of this name, most likely: it will be in the way next time, too.
            self.discard(env);
        }
        renamed
    }

    /// Leaves nothing behind of what cannot be finished.
    pub(super) fn discard(&self, env: &Env) {
        // Where even this fails, the next run overwrites it.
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
        assert!(!env.files.exists(&target).unwrap(), "no name before the end");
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
