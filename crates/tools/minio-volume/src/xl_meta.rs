//! [`XlMeta`]: the file in which one drive describes all versions of one key.

use std::collections::BTreeMap;
use std::io::{self, BufReader, ErrorKind, Read, Seek};
use std::path::{Path, PathBuf};

use env::{FileKind, UserFiles};
use twox_hash::XxHash64;

use crate::msgpack::{Head, Value};
use crate::record::Record;
use crate::{Result, files};

pub(crate) const XL_META: &str = "xl.meta";
/// The limit for the records of one key, which suffices for about half a million versions.
const RECORDS_SIZE_MAX: u64 = 256 << 20;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum XlMeta {
    Valid {
        /// The newest record is the first.
        records: Vec<Record>,
        /// The offset in the file of each inline shard, by version ID. The shards can add up to gigabytes.
        inline: BTreeMap<String, u64>,
    },
    /// The name of an older or newer format.
    Unsupported(String),
    Damaged,
}

/// Returns MinIO's files of the object in `directory`: the part files that its `xl.meta` names, then `xl.meta` itself.
/// Deleting them in this order can resume after a crash. The list is empty unless `xl.meta` is valid.
///
/// # Errors
///
/// [`crate::Error::Io`] if a file cannot be examined.
pub fn object_files(directory: &Path) -> Result<Vec<PathBuf>> {
    let path = directory.join(XL_META);
    let mut found = Vec::new();
    if files::kind(&path)? == Some(FileKind::File)
        && let XlMeta::Valid { records, .. } = XlMeta::read(&path)?
    {
        for record in records {
            let data = directory.join(&record.directory);
            if files::kind(&data)? == Some(FileKind::Directory) {
                for part in record.write.parts().iter().map(|part| data.join(part.file_name())) {
                    found.extend((files::kind(&part)? == Some(FileKind::File)).then_some(part));
                }
            }
        }
        // Versions can share their part files.
        found.sort();
        found.dedup();
        found.push(path);
    }
    Ok(found)
}

impl XlMeta {
    pub(crate) fn read(path: &Path) -> Result<Self> {
        let decoded = UserFiles.open(path).and_then(|file| Self::decode(&mut BufReader::new(file)));
        Ok(files::unless_damaged(path, decoded)?.unwrap_or(Self::Damaged))
    }

    pub(crate) fn decode(file: &mut (impl Read + Seek)) -> io::Result<Self> {
        let mut header = [0; 8];
        file.read_exact(&mut header)?;
        let decode_records = match header.strip_prefix(b"XL2 ") {
            Some([1, 0, 3, 0]) => Self::decode_list,
            Some([1, 0, 2, 0]) => Self::decode_map,
            Some(b"1   ") => {
                let mut records = Vec::new();
                file.take(RECORDS_SIZE_MAX).read_to_end(&mut records)?;
                return Ok(Self::decode_map(&records, BTreeMap::new()).unwrap_or(Self::Damaged));
            }
            Some([major, 0, minor, 0]) => return Ok(Self::Unsupported(format!("xl.meta {major}.{minor}"))),
            _ => return Ok(Self::Damaged),
        };
        let records = read_bytes(file, RECORDS_SIZE_MAX)?;
        if Head::read(file)? != Head::Integer(XxHash64::oneshot(0, &records) & 0xffff_ffff) {
            return Ok(Self::Damaged);
        }
        let mut inline = BTreeMap::new();
        match find_inline(file, &mut inline) {
            Err(error) if !files::is_damage(&error) => Err(error),
            // The records are valid without the inline shards.
            _ => Ok(decode_records(&records, inline).unwrap_or(Self::Damaged)),
        }
    }

    /// Decodes the records of the versions 1.0 and 1.2, oldest first. In 1.0, the end of a longer, earlier file can
    /// follow them.
    fn decode_map(mut input: &[u8], inline: BTreeMap<String, u64>) -> Option<Self> {
        let mut records = Vec::from_iter(Value::decode(&mut input)?.get("Versions")?.items()?);
        records.reverse();
        Self::new(records, inline)
    }

    /// Decodes the records of the version 1.3.
    fn decode_list(mut input: &[u8], inline: BTreeMap<String, u64>) -> Option<Self> {
        let mut next = || Value::decode(&mut input);
        let version = next()?.integer()?.max(next()?.integer()?);
        if 3 < version {
            return Some(Self::Unsupported(format!("xl.meta 1.3 with records of version {version}")));
        }
        let mut records = Vec::new();
        for _ in 0..next()?.integer()? {
            let _summary = next()?;
            records.push(Value::decode(&mut next()?.bytes()?)?);
        }
        Self::new(records, inline)
    }

    fn new(values: Vec<Value<'_>>, inline: BTreeMap<String, u64>) -> Option<Self> {
        let mut records = Vec::new();
        for record in values {
            if record.get("Type")?.integer()? == 3 {
                return Some(Self::Unsupported("xl.json inside xl.meta".to_owned()));
            }
            records.push(Record::decode(record)?);
        }
        Some(Self::Valid { records, inline })
    }
}

fn find_inline(file: &mut (impl Read + Seek), offsets: &mut BTreeMap<String, u64>) -> io::Result<()> {
    let (Head::Integer(1), Head::Map(count)) = (Head::read(file)?, Head::read(file)?) else { return Ok(()) };
    for _ in 0..count {
        let id = read_bytes(file, 36)?;
        let Head::Bytes(size) = Head::read(file)? else { break };
        if 0 < size {
            offsets.insert(String::from_utf8_lossy(&id).into_owned(), file.stream_position()?);
            file.seek_relative(size.cast_signed())?;
        }
    }
    Ok(())
}

/// Reads a string or a binary. Memory grows with the bytes that are present, not with the declared size.
fn read_bytes(file: &mut impl Read, size_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    match Head::read(file)? {
        Head::Bytes(size) if size <= size_max && file.take(size).read_to_end(&mut bytes)? as u64 == size => Ok(bytes),
        _ => Err(ErrorKind::InvalidData.into()),
    }
}
