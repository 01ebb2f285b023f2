//! [`Writer`]: collects rows in memory, and encodes them as a file with one row group.

use crate::column::{Column, Kind, Value};
use crate::footer::{self, Chunk, MAGIC};
use crate::leaf::{Leaf, definition_max, leaf_columns, page_header, size_prefix};

/// A file that is being written. The caller limits its [size](Writer::size).
pub struct Writer {
    columns: Vec<Column>,
    leaves: Vec<Leaf>,
    row_count: usize,
}

/// An encoded file.
pub struct File {
    /// The content.
    pub bytes: Vec<u8>,
    /// The number of rows.
    pub row_count: usize,
    /// The statistics of each column. Those of a map describe its keys.
    pub statistics: Vec<Statistics>,
}

/// The values of one column in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statistics {
    /// The number of nulls.
    pub null_count: usize,
    /// The least and the greatest text or integer. An integer has 8 bytes in little-endian order.
    pub bounds: Option<[Vec<u8>; 2]>,
}

impl Writer {
    /// Starts an empty file.
    pub fn new(columns: &[Column]) -> Self {
        let leaves = leaf_columns(columns).map(|_| Leaf::default()).collect();
        Self { columns: columns.to_vec(), leaves, row_count: 0 }
    }

    /// Appends a row.
    ///
    /// # Panics
    ///
    /// Panics unless the row has a value of the right type for each column.
    pub fn push(&mut self, row: &[Value<'_>]) {
        assert_eq!(row.len(), self.columns.len(), "a row has a value for each column");
        let mut rest = &mut self.leaves[..];
        for (column, value) in self.columns.iter().zip(row) {
            let leaves;
            (leaves, rest) = rest.split_at_mut(if column.kind == Kind::Map { 2 } else { 1 });
            push_value(leaves, column, value);
        }
        self.row_count += 1;
    }

    /// Returns the number of rows so far.
    pub fn row_count(&self) -> usize {
        self.row_count
    }

    /// Returns the size of the rows before compression. The pages of the file take at most twice as much.
    pub fn size(&self) -> usize {
        self.leaves.iter().map(Leaf::size).sum()
    }

    /// Encodes the rows so far, and leaves the writer empty. This is CPU-bound.
    pub fn finish(&mut self) -> File {
        let Self { columns, leaves, row_count } = std::mem::replace(self, Self::new(&self.columns));
        let (mut bytes, mut chunks, mut statistics) = (MAGIC.to_vec(), Vec::new(), Vec::new());
        for (leaf, column) in leaves.into_iter().zip(leaf_columns(&columns)) {
            let (page, offset, level_count) = (leaf.page(column), bytes.len(), leaf.level_count());
            let compressed = snap::raw::Encoder::new().compress_vec(&page).expect("a page is far below 4 GiB");
            let header = page_header(page.len(), compressed.len(), level_count);
            let [plain_size, size] = [&page, &compressed].map(|content| header.len() + content.len());
            bytes.extend(header.into_iter().chain(compressed));
            let own = Statistics { null_count: leaf.null_count(), bounds: leaf.bounds() };
            let is_map_value = chunks.last().is_some_and(|last: &Chunk<'_>| std::ptr::eq(last.column, column));
            statistics.extend((!is_map_value).then(|| own.clone()));
            chunks.push(Chunk { column, is_map_value, offset, plain_size, size, level_count, statistics: own });
        }
        let footer = footer::encode(&columns, &chunks, row_count);
        bytes.extend([&footer[..], &size_prefix(footer.len()), MAGIC].concat());
        File { bytes, row_count, statistics }
    }
}

fn push_value(leaves: &mut [Leaf], column: &Column, value: &Value<'_>) {
    let present = definition_max(column);
    match (column.kind, value) {
        (_, Value::Null) if !column.is_required => return leaves.iter_mut().for_each(|leaf| leaf.push_levels(0, 0)),
        (Kind::Map, Value::Map(entries)) => return push_entries(leaves, entries, present),
        (Kind::Text, Value::Text(text)) => leaves[0].push_text(text),
        (Kind::Boolean, Value::Boolean(value)) => leaves[0].push_boolean(*value),
        (Kind::Long | Kind::TimestampMicros | Kind::InstantMillis, Value::Long(value)) => leaves[0].push_long(*value),
        _ => panic!("a value of the column {} has the wrong type", column.name),
    }
    leaves[0].push_levels(0, present);
}

fn push_entries(leaves: &mut [Leaf], entries: &[(&str, &str)], present: u8) {
    if entries.is_empty() {
        leaves.iter_mut().for_each(|leaf| leaf.push_levels(0, present - 1));
    }
    for (index, (key, value)) in entries.iter().enumerate() {
        for (leaf, text) in leaves.iter_mut().zip([key, value]) {
            leaf.push_levels(u8::from(0 < index), present);
            leaf.push_text(text);
        }
    }
}
