//! Reads the paths in manifest lists and manifests, which are Avro object container files.
//!
//! `manifest` and `encoder` write these files for the tables that the server fills itself.

mod decoder;
mod encoder;
mod manifest;
mod schema;

use std::borrow::Cow;

use decoder::{Decoder, Row};
pub use manifest::{ColumnBounds, DataFile, ManifestFile, ManifestLayout, SnapshotStamp};
use schema::{Role, Schema};

use crate::compression::{Codec, Limits};
use crate::error::{Result, ensure, invalid};
use crate::memory_to_parse;

const MAGIC: &[u8] = b"Obj\x01";
const SYNC_SIZE: usize = 16;
const DECOMPRESSED_SIZE_MAX: usize = 256 << 20;
/// The memory for a path in addition to its bytes: its slot in a growing vector, and the allocator's rounding.
const PATH_OVERHEAD: usize = 64;

/// The field IDs of the table specification.
const MANIFEST_PATH: i64 = 500;
const STATUS: i64 = 0;
const DATA_FILE: i64 = 2;
const FILE_PATH: i64 = 100;
const FILE_SIZE: i64 = 104;
const CONTENT: i64 = 134;
const STATUS_DELETED: i64 = 2;
const CONTENT_DATA: i64 = 0;

/// The size and the kind of a file in a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileSize {
    /// The size that the manifest states.
    pub size: u64,
    /// Whether the file has rows, and not deletes.
    pub is_data: bool,
}

/// Returns the paths of the manifests in a manifest list.
///
/// # Errors
///
/// [`crate::Error::Invalid`] if the file is malformed or expands to more than 256 MiB.
/// [`crate::Error::MemoryExceeded`] if the schema, one block and the result need more than `memory_max` bytes.
pub fn manifest_paths(list: &[u8], memory_max: usize) -> Result<Vec<String>> {
    read_paths(list, &[(&[MANIFEST_PATH], Role::Path)], memory_max)
}

/// Returns the paths of the data and delete files of a manifest's entries that are not `DELETED`.
///
/// # Errors
///
/// The same as for [`manifest_paths`].
pub fn live_files(manifest: &[u8], memory_max: usize) -> Result<Vec<String>> {
    read_paths(manifest, &[(&[STATUS], Role::Status), (&[DATA_FILE, FILE_PATH], Role::Path)], memory_max)
}

/// Returns the sizes of the files that [`live_files`] lists.
///
/// # Errors
///
/// The same as for [`manifest_paths`].
pub fn file_sizes(manifest: &[u8], memory_max: usize) -> Result<Vec<FileSize>> {
    let wanted: [(&[i64], Role); 3] =
        [(&[STATUS], Role::Status), (&[DATA_FILE, FILE_SIZE], Role::Size), (&[DATA_FILE, CONTENT], Role::Content)];
    let mut files = Vec::new();
    read_rows(manifest, &wanted, memory_max, &mut |row| {
        let size = row.size.try_into().map_err(|_| invalid!("a file has a negative size"))?;
        files.push(FileSize { size, is_data: row.content == CONTENT_DATA });
        Ok(())
    })?;
    Ok(files)
}

/// Returns whether `start` begins with an Avro header whose schema has field IDs. Iceberg requires them of its writers.
pub fn avro_has_field_ids(start: &[u8]) -> bool {
    const FIELD_ID: &[u8] = br#""field-id""#;
    let header = start.strip_prefix(MAGIC).and_then(|rest| read_header(&mut Decoder::new(rest)).ok());
    header.is_some_and(|(schema, _)| schema.windows(FIELD_ID.len()).any(|part| part == FIELD_ID))
}

fn read_paths(file: &[u8], wanted: &[(&[i64], Role)], memory_max: usize) -> Result<Vec<String>> {
    let mut paths = Vec::new();
    read_rows(file, wanted, memory_max, &mut |row| {
        paths.push(str::from_utf8(row.path).map_err(|_| invalid!("a path is not UTF-8"))?.to_owned());
        Ok(())
    })?;
    Ok(paths)
}

/// Calls `keep` for each record that is not `DELETED`.
fn read_rows(
    file: &[u8],
    wanted: &[(&[i64], Role)],
    memory_max: usize,
    keep: &mut dyn FnMut(&Row<'_>) -> Result<()>,
) -> Result<()> {
    let mut limits = Limits { size: DECOMPRESSED_SIZE_MAX, memory: memory_max };
    let mut file = Decoder::new(file.strip_prefix(MAGIC).ok_or_else(|| invalid!("the file is not in Avro format"))?);
    let (schema, codec) = read_header(&mut file)?;
    let sync = file.take(SYNC_SIZE)?;
    limits.take_memory(memory_to_parse(schema))?;
    let mut schema = Schema::parse(schema)?;
    for (ids, role) in wanted {
        schema.root = schema.select(schema.root, ids, *role)?;
    }
    while !file.is_empty() {
        let (count, block) = (file.size()?, file.bytes()?);
        ensure!(file.take(SYNC_SIZE)? == sync, "an Avro block has a wrong sync marker");
        let block = codec.decompress(block, limits)?;
        limits.take_size(block.len().max(codec.block_size_min()))?;
        let block_memory = if let Cow::Owned(buffer) = &block { buffer.capacity() } else { 0 };
        limits.take_memory(block_memory)?;
        let mut rows = Decoder::new(&block);
        for _ in 0..count {
            let mut row = Row::default();
            rows.value(&schema, schema.root, &mut row)?;
            ensure!((0..=STATUS_DELETED).contains(&row.status), "unknown status of a manifest entry: {}", row.status);
            if row.status != STATUS_DELETED {
                limits.take_memory(row.path.len() + PATH_OVERHEAD)?;
                keep(&row)?;
            }
        }
        ensure!(rows.is_empty(), "an Avro block has bytes after its last record");
        limits.memory += block_memory;
    }
    Ok(())
}

/// Returns the schema and the codec.
fn read_header<'a>(file: &mut Decoder<'a>) -> Result<(&'a [u8], Codec)> {
    let (mut schema, mut codec) = (None, Codec::Null);
    file.items(&mut |file| {
        match (file.bytes()?, file.bytes()?) {
            (b"avro.schema", value) => schema = Some(value),
            (b"avro.codec", value) => codec = Codec::parse(value)?,
            _ => {}
        }
        Ok(())
    })?;
    Ok((schema.ok_or_else(|| invalid!("the Avro file has no schema"))?, codec))
}
