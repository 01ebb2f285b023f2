//! Reads the small files that flags and settings refer to, such as keys and certificates.

use std::io;
use std::path::Path;

use zeroize::Zeroizing;

use super::{Files, OpenMode};

/// Maximum size of a key, token or certificate file, in bytes.
const FILE_SIZE_MAX: usize = 1024 * 1024;

/// Reads a small UTF-8 file.
///
/// # Errors
///
/// Fails if the file is unreadable, too large or not UTF-8. The message names the path.
pub fn read_text(files: &dyn Files, path: &Path) -> io::Result<Zeroizing<String>> {
    let unreadable = |error: io::Error| io::Error::new(error.kind(), format!("cannot read {path:?}: {error}"));
    let invalid = |reason| io::Error::new(io::ErrorKind::InvalidData, format!("{path:?} is {reason}"));
    let file = files.open(path, OpenMode::Read).map_err(unreadable)?;
    let size = usize::try_from(file.size().map_err(unreadable)?).ok().filter(|size| *size <= FILE_SIZE_MAX);
    let mut bytes = vec![0; size.ok_or_else(|| invalid("larger than the limit of 1 MiB"))?];
    file.read_exact_at(&mut bytes, 0).map_err(unreadable)?;
    if matches!(bytes[..], [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] | [_, 0, ..] | [0, _, ..]) {
        return Err(invalid("in UTF-16: save it as UTF-8"));
    }
    String::from_utf8(bytes).map(Zeroizing::new).map_err(|_| invalid("not UTF-8 text"))
}
