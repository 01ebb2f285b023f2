//! [`UserFiles`]: access to the files of the user who runs a command.
//!
//! The server's own files ([`crate::Files`]) are private and have names that it chose. Users' files have permissions
//! from the umask, significant modification times, and names of arbitrary bytes. All calls block.

use std::ffi::OsString;
use std::fs::{self, File, FileType, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::Path;
use std::time::UNIX_EPOCH;

use crate::UnixMillis;

/// The type of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// A regular file.
    File,
    /// A directory.
    Directory,
    /// A device, a socket, a pipe, or a symbolic link that was not followed.
    Other,
}

/// The metadata of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileStat {
    /// The file's type.
    pub kind: FileKind,
    /// Length in bytes.
    pub size: u64,
    /// The modification time of the file's contents.
    pub modified: UnixMillis,
    /// Device and inode number. Two paths with equal values are the same file.
    pub identity: (u64, u64),
}

/// Access to the files of the user who runs a command.
#[derive(Clone, Copy, Debug, Default)]
pub struct UserFiles;

#[expect(clippy::disallowed_methods, reason = "this module implements access to user files")]
impl UserFiles {
    /// Returns the metadata of `path`, following symbolic links.
    ///
    /// # Errors
    ///
    /// As `stat(2)`.
    pub fn stat(self, path: &Path) -> io::Result<FileStat> {
        Ok(stat(&fs::metadata(path)?))
    }

    /// Returns the entries of directory `path` with their metadata, in no particular order. Symbolic links are
    /// followed, and a dangling one yields an error for its entry only.
    ///
    /// # Errors
    ///
    /// As `readdir(3)`.
    pub fn entries(self, path: &Path) -> io::Result<Vec<(OsString, io::Result<FileStat>)>> {
        let entry = |entry: io::Result<fs::DirEntry>| {
            let entry = entry?;
            let own = entry.metadata();
            let is_link = own.as_ref().is_ok_and(|own| own.file_type().is_symlink());
            let found = if is_link { fs::metadata(entry.path()) } else { own };
            Ok((entry.file_name(), found.map(|found| stat(&found))))
        };
        fs::read_dir(path)?.map(entry).collect()
    }

    /// Streams the names and types of the entries of directory `path`, in no particular order. A symbolic link among
    /// them is [`FileKind::Other`].
    ///
    /// # Errors
    ///
    /// As `readdir(3)`.
    pub fn list(self, path: &Path) -> io::Result<impl Iterator<Item = io::Result<(OsString, FileKind)>> + use<>> {
        Ok(fs::read_dir(path)?.map(|entry| entry.and_then(|entry| Ok((entry.file_name(), kind(entry.file_type()?))))))
    }

    /// Returns the metadata of `path` itself. A symbolic link is [`FileKind::Other`].
    ///
    /// # Errors
    ///
    /// As `lstat(2)`.
    pub fn stat_entry(self, path: &Path) -> io::Result<FileStat> {
        Ok(stat(&fs::symlink_metadata(path)?))
    }

    /// Returns the modification time of `path` itself, in nanoseconds since 1970.
    ///
    /// # Errors
    ///
    /// As `lstat(2)`.
    pub fn modified_nanos(self, path: &Path) -> io::Result<i128> {
        let found = fs::symlink_metadata(path)?;
        Ok(i128::from(found.mtime()) * 1_000_000_000 + i128::from(found.mtime_nsec()))
    }

    /// Opens a file to read it.
    ///
    /// # Errors
    ///
    /// As `open(2)`.
    pub fn open(self, path: &Path) -> io::Result<File> {
        File::open(path)
    }

    /// Opens a file for reading and writing, creating it if it does not exist.
    ///
    /// # Errors
    ///
    /// As `open(2)`.
    pub fn create_or_open(self, path: &Path) -> io::Result<File> {
        OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)
    }

    /// Creates a file. Fails if it already exists.
    ///
    /// # Errors
    ///
    /// As `open(2)`.
    pub fn create_new(self, path: &Path) -> io::Result<File> {
        OpenOptions::new().read(true).write(true).create_new(true).open(path)
    }

    /// Gives `target` the permission bits of the file at `source`, if there is one. The group and the owner are copied
    /// as far as the user may set them.
    ///
    /// # Errors
    ///
    /// As `fchmod(2)`.
    pub fn copy_permissions(self, source: &Path, target: &File) -> io::Result<()> {
        let Ok(wanted) = fs::metadata(source) else { return Ok(()) };
        // Errors in copying the ownership are ignored: only a member of the group may set it, and only root may set the
        // owner.
        let _ = fchown(target, None, Some(wanted.gid()));
        let mode = wanted.mode() & 0o777;
        if target.metadata()?.mode() & 0o777 != mode {
            target.set_permissions(Permissions::from_mode(mode))?;
        }
        let _ = fchown(target, Some(wanted.uid()), None);
        Ok(())
    }

    /// Removes an empty directory.
    ///
    /// # Errors
    ///
    /// As `rmdir(2)`.
    pub fn remove_directory(self, path: &Path) -> io::Result<()> {
        fs::remove_dir(path)
    }
}

/// Reads the metadata of an open file.
impl TryFrom<&File> for FileStat {
    type Error = io::Error;

    fn try_from(file: &File) -> io::Result<Self> {
        Ok(stat(&file.metadata()?))
    }
}

fn kind(found: FileType) -> FileKind {
    match found {
        kind if kind.is_file() => FileKind::File,
        kind if kind.is_dir() => FileKind::Directory,
        _ => FileKind::Other,
    }
}

fn stat(found: &Metadata) -> FileStat {
    let kind = kind(found.file_type());
    // Times before 1970 are clamped to 1970.
    let modified = found.modified().ok().and_then(|modified| modified.duration_since(UNIX_EPOCH).ok());
    let modified = modified.map_or(0, |modified| u64::try_from(modified.as_millis()).unwrap_or(u64::MAX));
    FileStat { kind, size: found.len(), modified: UnixMillis(modified), identity: (found.dev(), found.ino()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_tell_what_is_in_them_behind_links() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path();
        crate::Env::real().files.create_directories(&folder.join("inner")).unwrap();
        UserFiles.create_new(&folder.join("file")).unwrap().set_len(4).unwrap();
        std::os::unix::fs::symlink("file", folder.join("link")).unwrap();
        std::os::unix::fs::symlink("nowhere", folder.join("broken")).unwrap();
        let mut entries = UserFiles.entries(folder).unwrap();
        entries.sort_by(|(one, _), (other, _)| one.cmp(other));
        let found: Vec<_> = entries.iter().map(|(_, found)| found.as_ref().ok()).collect();
        let kinds: Vec<_> = found.iter().map(|found| found.map(|found| found.kind)).collect();
        assert_eq!(kinds, [None, Some(FileKind::File), Some(FileKind::Directory), Some(FileKind::File)]);
        assert_eq!(found[3].map(|found| found.size), Some(4), "of the file behind the link");
        assert_eq!(UserFiles.stat(&folder.join("inner")).unwrap().kind, FileKind::Directory);
        assert!(UserFiles.create_new(&folder.join("file")).is_err());

        let links = UserFiles.list(folder).unwrap().flatten().filter(|(_, kind)| *kind == FileKind::Other);
        assert_eq!(links.count(), 2);
        assert_eq!(UserFiles.stat_entry(&folder.join("link")).unwrap().kind, FileKind::Other);
    }
}
