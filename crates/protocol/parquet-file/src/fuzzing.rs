//! Properties that hold for any input. The targets in `fuzz/` and the unit tests call these functions.

use crate::{Column, Kind, Writer, has_field_ids, read};

const SIZE_MAX: usize = 1 << 20;

pub(crate) const COLUMNS: [Column; 6] = [
    Column::required("key", Kind::Text),
    Column::optional("tags", Kind::Map),
    Column::optional("note", Kind::Text),
    Column::optional("is_set", Kind::Boolean),
    Column::required("time", Kind::TimestampMicros),
    Column::required("metadata", Kind::Map),
];

/// Reads the input as a footer and as a file. The writer accepts all its rows, and its result is a fixed point.
pub fn file(input: &[u8]) {
    has_field_ids(input);
    if let Some(first) = rewrite(input, SIZE_MAX) {
        assert_eq!(rewrite(&first, 2 * SIZE_MAX), Some(first));
    }
}

fn rewrite(file: &[u8], size_max: usize) -> Option<Vec<u8>> {
    let mut writer = Writer::new(&COLUMNS);
    read(&COLUMNS, file, size_max, &mut |row| writer.push(row)).ok()?;
    Some(writer.finish().bytes)
}
