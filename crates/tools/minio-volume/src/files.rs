//! Directory listings, and the distinction between absence, damage and other I/O errors.

use std::io::{self, ErrorKind};
use std::path::Path;

use env::{FileKind, UserFiles};

use crate::{Error, Result};

/// Linux's `EUCLEAN`, with which XFS and ext4 report corrupt structures.
const CORRUPT_STRUCTURE: i32 = 117;

/// Streams the entries of a directory, which may be absent. A name that is not UTF-8 has [`FileKind::Other`].
pub(crate) fn list(path: &Path) -> Result<impl Iterator<Item = Result<(String, FileKind)>>> {
    Ok(unless_absent(path, UserFiles.list(path))?.into_iter().flatten().map(|entry| {
        let (name, kind) = entry.map_err(Error::io(path))?;
        Ok(name.into_string().map_or_else(|name| (name.display().to_string(), FileKind::Other), |name| (name, kind)))
    }))
}

/// Returns the type of `path` without following a link, or `None` if it is absent.
pub(crate) fn kind(path: &Path) -> Result<Option<FileKind>> {
    Ok(unless_absent(path, UserFiles.stat_entry(path))?.map(|found| found.kind))
}

/// Returns whether `path` is a directory, or a symbolic link to one.
pub(crate) fn is_directory(path: &Path) -> bool {
    UserFiles.stat(path).is_ok_and(|found| found.kind == FileKind::Directory)
}

/// Turns the error of an absent file into `None`.
pub(crate) fn unless_absent<T>(path: &Path, result: io::Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        other => other.map(Some).map_err(Error::io(path)),
    }
}

/// Turns the error of an absent or damaged file into `None`. A lack of permissions, descriptors or memory stays an
/// error, because it must not cause an omission.
pub(crate) fn unless_damaged<T>(path: &Path, result: io::Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if is_damage(&error) => Ok(None),
        other => unless_absent(path, other),
    }
}

pub(crate) fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::InvalidData)
        || matches!(error.raw_os_error(), Some(libc::EIO | libc::EBADMSG | libc::ENODATA | CORRUPT_STRUCTURE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lack_of_resources_or_permissions_is_not_damage() {
        let check = |code| unless_damaged::<()>(Path::new("part.1"), Err(io::Error::from_raw_os_error(code)));
        assert!([libc::EIO, libc::ENOENT].into_iter().all(|code| matches!(check(code), Ok(None))));
        assert!([libc::EMFILE, libc::ENOMEM, libc::EACCES, libc::ESTALE].into_iter().all(|code| check(code).is_err()));
    }
}
