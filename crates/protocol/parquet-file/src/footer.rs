//! The footer, `FileMetaData`. The field IDs and the constants are those of `parquet.thrift` in the specification.

use crate::column::{Column, Kind};
use crate::leaf::{PLAIN, RLE};
use crate::thrift::{Builder, Struct};
use crate::writer::Statistics;

pub(crate) const MAGIC: &[u8] = b"PAR1";

/// The number of bytes after the footer: its size, and the magic number.
pub const TAIL_SIZE: u64 = 8;

const SNAPPY: usize = 1;
const REQUIRED: usize = 0;
const OPTIONAL: usize = 1;
const REPEATED: usize = 2;

/// The place and the content of one leaf's page. Both sizes include the page header.
pub(crate) struct Chunk<'a> {
    pub(crate) column: &'a Column,
    /// Whether this is the second leaf of a map.
    pub(crate) is_map_value: bool,
    pub(crate) offset: usize,
    pub(crate) plain_size: usize,
    pub(crate) size: usize,
    pub(crate) level_count: usize,
    pub(crate) statistics: Statistics,
}

/// Returns the footer's size from the last [`TAIL_SIZE`] bytes of a file. Returns `None` if the file is not a Parquet
/// file, or if its footer is encrypted.
pub fn footer_size(tail: &[u8]) -> Option<u32> {
    let (size, MAGIC) = tail.split_first_chunk()? else { return None };
    Some(u32::from_le_bytes(*size))
}

/// Returns whether `footer` is well-formed, and gives a column a field ID. Iceberg requires them of its writers.
pub fn has_field_ids(mut footer: &[u8]) -> bool {
    // The first element is the root of the schema. Old versions of Arrow write the ID -1 for none.
    Struct::read(&mut footer).is_some_and(|file| file.list(2).skip(1).any(|element| element.size(9).is_some()))
}

pub(crate) fn encode(columns: &[Column], chunks: &[Chunk<'_>], row_count: usize) -> Vec<u8> {
    let row_group = Builder::default()
        .children(1, chunks.iter().map(column_chunk).collect())
        .long(2, chunks.iter().map(|chunk| chunk.plain_size).sum())
        .long(3, row_count)
        .long(5, MAGIC.len())
        .long(6, chunks.iter().map(|chunk| chunk.size).sum());
    Builder::default()
        .int(1, 1)
        .children(2, schema(columns))
        .long(3, row_count)
        .children(4, vec![row_group])
        // Java's reader ignores the bounds of text unless it can parse this.
        .binary(6, concat!("stonecrop version ", env!("CARGO_PKG_VERSION"), " (build 0)").as_bytes())
        // The bounds follow the order that each type defines.
        .children(7, chunks.iter().map(|_| variant(1)).collect())
        .finish()
}

fn schema(columns: &[Column]) -> Vec<Builder> {
    let mut elements = vec![Builder::default().binary(4, b"table").int(5, columns.len())];
    let mut last_id = columns.len();
    for (column, id) in columns.iter().zip(1..) {
        let repetition = if column.is_required { REQUIRED } else { OPTIONAL };
        elements.push(element(&column.name, column.kind, repetition, id));
        if column.kind == Kind::Map {
            elements.push(Builder::default().int(3, REPEATED).binary(4, b"key_value").int(5, 2));
            elements.push(element("key", Kind::Text, REQUIRED, last_id + 1));
            elements.push(element("value", Kind::Text, REQUIRED, last_id + 2));
            last_id += 2;
        }
    }
    elements
}

/// Encodes a `SchemaElement` with its `ConvertedType` (field 6) and its `LogicalType` (field 10).
fn element(name: &str, kind: Kind, repetition: usize, id: usize) -> Builder {
    let start = if kind == Kind::Map { Builder::default() } else { Builder::default().int(1, physical_type(kind)) };
    let named = start.int(3, repetition).binary(4, name.as_bytes());
    let timestamp = |is_utc, unit| Builder::default().child(8, Builder::default().boolean(1, is_utc).child(2, unit));
    match kind {
        Kind::Boolean | Kind::Long => named.int(9, id),
        Kind::Text => named.int(6, 0).int(9, id).child(10, variant(1)),
        Kind::Map => named.int(5, 1).int(6, 1).int(9, id).child(10, variant(2)),
        Kind::InstantMillis => named.int(6, 9).int(9, id).child(10, timestamp(true, variant(1))),
        Kind::TimestampMicros => named.int(6, 10).int(9, id).child(10, timestamp(false, variant(2))),
    }
}

fn column_chunk(chunk: &Chunk<'_>) -> Builder {
    let Column { name, kind, .. } = chunk.column;
    let path = [name.as_ref(), "key_value", if chunk.is_map_value { "value" } else { "key" }];
    let mut statistics = Builder::default().long(3, chunk.statistics.null_count);
    if let Some([least, greatest]) = &chunk.statistics.bounds {
        statistics = statistics.binary(5, greatest).binary(6, least);
    }
    let metadata = Builder::default()
        .int(1, physical_type(*kind))
        .ints(2, &[PLAIN, RLE])
        .texts(3, if *kind == Kind::Map { &path } else { &path[..1] })
        .int(4, SNAPPY)
        .long(5, chunk.level_count)
        .long(6, chunk.plain_size)
        .long(7, chunk.size)
        .long(9, chunk.offset)
        .child(12, statistics);
    Builder::default().long(2, 0).child(3, metadata)
}

/// Returns the type of a column's leaves: `BOOLEAN`, `INT64` or `BYTE_ARRAY`.
fn physical_type(kind: Kind) -> usize {
    match kind {
        Kind::Boolean => 0,
        Kind::Long | Kind::TimestampMicros | Kind::InstantMillis => 2,
        Kind::Text | Kind::Map => 6,
    }
}

/// Encodes a union whose variant `id` is an empty structure.
fn variant(id: u8) -> Builder {
    Builder::default().child(id, Builder::default())
}
