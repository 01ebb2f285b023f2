//! Reads the tar archives of snowball uploads. This module works on bytes in memory, and knows nothing of requests.

mod compression;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzzing;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io::Cursor;

use bytes::Bytes;
use tar::EntryType;

pub(crate) use self::compression::Compression;
use crate::error::{Error, ErrorCode, Result};
use crate::protocol::check_key_size;

/// The maximum number of entries in an archive.
pub(crate) const ENTRY_COUNT_MAX: usize = 100_000;
/// The maximum size of the metadata of an entry, in bytes. It equals that of a request's headers.
const METADATA_SIZE_MAX: usize = 16 * 1024;
/// The maximum memory for the metadata of all entries, in bytes. Each record takes `RECORD_OVERHEAD` beside its text.
const METADATA_MEMORY_MAX: usize = 32 << 20;
const RECORD_OVERHEAD: usize = 128;

/// The PAX records with which MinIO's SDKs describe an object.
const METADATA_PREFIX: &str = "minio.metadata.";
const VERSION_ID: &str = "minio.versionId";

/// A file or a directory of an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    /// The normalized path. That of a directory ends with a slash.
    pub(crate) name: String,
    pub(crate) content: Bytes,
    /// The names and values of the headers that the archive gives the object.
    pub(crate) headers: Vec<(String, Vec<u8>)>,
}

/// Returns the entries of the uncompressed `archive`. Only the last entry of a name counts, as in an extraction to a
/// directory. Symbolic links are omitted, as in MinIO. Blocks.
///
/// # Errors
///
/// `InvalidRequest` for a malformed archive, and `EntityTooLarge` for too much metadata. An entry that cannot be an
/// object has an error of its own.
pub(crate) fn entries(archive: &Bytes) -> Result<Vec<Result<Entry>>> {
    let mut reader = tar::Archive::new(Cursor::new(&archive[..]));
    let (mut found, mut faults, mut memory) = (BTreeMap::new(), Vec::new(), 0);
    for (number, entry) in reader.entries_with_seek().map_err(malformed)?.enumerate() {
        if ENTRY_COUNT_MAX <= number {
            return Err(invalid(format!("An archive can have at most {ENTRY_COUNT_MAX} entries")));
        }
        let mut entry = entry.map_err(malformed)?;
        let range = usize::try_from(entry.raw_file_position()).ok().zip(usize::try_from(entry.size()).ok());
        let content = range.and_then(|(start, size)| archive.get(start..start.checked_add(size)?));
        let content = match content {
            // The size of a sparse file exceeds its bytes in the archive.
            None if entry.header().entry_type() == EntryType::GNUSparse => Bytes::new(),
            content => archive.slice_ref(content.ok_or_else(|| invalid("The archive ends within a file"))?),
        };
        match read_entry(&mut entry, content, &found) {
            Ok(None) => {}
            Ok(Some(entry)) => {
                let sizes = entry.headers.iter().map(|(name, value)| RECORD_OVERHEAD + name.len() + value.len());
                memory += sizes.sum::<usize>();
                found.insert(entry.name.clone(), entry);
            }
            Err(error) => faults.push(Err(error.detail("Entry", (number + 1).to_string()))),
        }
        if METADATA_MEMORY_MAX < memory {
            return Err(Error::with_message(ErrorCode::EntityTooLarge, "The archive has too much metadata: split it"));
        }
    }
    Ok(faults.into_iter().chain(found.into_values().map(Ok)).collect())
}

/// Converts an entry with its `content`. A hard link refers to one of the `earlier` entries.
fn read_entry(
    entry: &mut tar::Entry<'_, Cursor<&[u8]>>,
    content: Bytes,
    earlier: &BTreeMap<String, Entry>,
) -> Result<Option<Entry>> {
    let kind = entry.header().entry_type();
    // GNU tar has the types `V` for a volume label, and `D` for a directory of an incremental archive.
    let kind = if kind.as_byte() == b'D' { EntryType::Directory } else { kind };
    if matches!(kind, EntryType::Symlink | EntryType::XGlobalHeader) || kind.as_byte() == b'V' {
        return Ok(None);
    }
    let (mut name, headers) = (normalized(&entry.path_bytes())?, read_headers(entry)?);
    if name.is_empty() {
        return Ok(None);
    }
    let content = match kind {
        EntryType::Regular | EntryType::Continuous | EntryType::Char | EntryType::Block | EntryType::Fifo => content,
        EntryType::Directory => {
            name.push('/');
            Bytes::new()
        }
        EntryType::Link => {
            let source = earlier.get(&normalized(&entry.link_name_bytes().unwrap_or_default())?);
            source.ok_or_else(|| invalid("A hard link refers to no earlier file of the archive"))?.content.clone()
        }
        _ => {
            return Err(unsupported("An archive can contain only files, directories and links. No file may be sparse"));
        }
    };
    Ok(Some(Entry { name, content, headers }))
}

fn read_headers(entry: &mut tar::Entry<'_, Cursor<&[u8]>>) -> Result<Vec<(String, Vec<u8>)>> {
    let (mut headers, mut size) = (Vec::new(), 0);
    for record in entry.pax_extensions().map_err(malformed)?.into_iter().flatten() {
        let record = record.map_err(malformed)?;
        let (key, value) = (record.key().unwrap_or_default(), record.value_bytes());
        if key == VERSION_ID && !value.is_empty() {
            return Err(unsupported("An archive cannot choose the version id of an object"));
        }
        if key.starts_with("GNU.sparse.") {
            return Err(unsupported("An archive cannot contain sparse files"));
        }
        if let Some(name) = key.strip_prefix(METADATA_PREFIX) {
            size += key.len() + value.len();
            if METADATA_SIZE_MAX < size {
                return Err(ErrorCode::MetadataTooLarge.into());
            }
            headers.push((name.to_ascii_lowercase(), value.to_vec()));
        }
    }
    Ok(headers)
}

/// Returns `path` without empty components, `.` and `..`.
///
/// # Errors
///
/// `InvalidRequest` for a path that is not UTF-8 or leaves the archive, and `KeyTooLongError`.
pub(crate) fn normalized(path: &[u8]) -> Result<String> {
    check_key_size(path.strip_prefix(b"./").unwrap_or(path).len())?;
    let path = std::str::from_utf8(path).map_err(|_| invalid("A name in the archive is not UTF-8"))?;
    let mut components = Vec::new();
    for component in path.split('/').filter(|component| !["", "."].contains(component)) {
        if component != ".." {
            components.push(component);
        } else if components.pop().is_none() {
            return Err(invalid("A name in the archive leads out of its directory"));
        }
    }
    Ok(components.join("/"))
}

/// The library's errors quote the bytes of the archive, so they are not passed on.
fn malformed(_: std::io::Error) -> Error {
    invalid("The body is not a valid tar archive")
}

fn invalid(message: impl Into<std::borrow::Cow<'static, str>>) -> Error {
    Error::with_message(ErrorCode::InvalidRequest, message)
}

fn unsupported(message: &'static str) -> Error {
    Error::with_message(ErrorCode::NotImplemented, message)
}
