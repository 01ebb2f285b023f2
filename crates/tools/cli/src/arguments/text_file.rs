//! Reads the small files that flags and settings refer to, such as keys and certificates.

use std::path::Path;

use anyhow::{Context, bail};
use env::{Files, OpenMode};
use zeroize::Zeroizing;

/// Maximum size of a key, token or certificate file, in bytes.
const FILE_SIZE_MAX: u64 = 1024 * 1024;

/// Reads a small UTF-8 file.
///
/// # Errors
///
/// Fails if the file is unreadable, too large or not UTF-8.
pub fn read_text(files: &dyn Files, path: &Path) -> anyhow::Result<Zeroizing<String>> {
    let reading = || format!("cannot read {path:?}");
    let file = files.open(path, OpenMode::Read).with_context(reading)?;
    let size = file.size().with_context(reading)?;
    if FILE_SIZE_MAX < size {
        bail!("{path:?} is larger than the limit of 1 MiB");
    }
    let mut bytes = vec![0; usize::try_from(size).with_context(reading)?];
    file.read_exact_at(&mut bytes, 0).with_context(reading)?;
    if matches!(bytes[..], [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] | [_, 0, ..] | [0, _, ..]) {
        bail!("{path:?} is in UTF-16: save it as UTF-8");
    }
    Ok(Zeroizing::new(String::from_utf8(bytes).map_err(|_| anyhow::anyhow!("{path:?} is not UTF-8 text"))?))
}
