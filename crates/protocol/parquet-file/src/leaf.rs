//! [`Leaf`]: the levels and values of one primitive column. A map has two leaves: its keys and its values.

use std::ops::Range;

use crate::column::{Column, Kind};
use crate::thrift::{Builder, write_varint};

pub(crate) const PLAIN: usize = 0;
pub(crate) const RLE: usize = 3;
const DATA_PAGE: usize = 0;

#[derive(Default)]
pub(crate) struct Leaf {
    repetitions: Vec<u8>,
    definitions: Vec<u8>,
    /// The values in plain encoding, except that a truth value takes a byte.
    values: Vec<u8>,
    value_count: usize,
    /// The places of the least and the greatest text in `values`.
    text_bounds: Option<[Range<usize>; 2]>,
    long_bounds: Option<[i64; 2]>,
}

/// Returns the definition level of a value that is present.
pub(crate) fn definition_max(column: &Column) -> u8 {
    u8::from(!column.is_required) + u8::from(column.kind == Kind::Map)
}

/// Returns the column of each leaf.
pub(crate) fn leaf_columns(columns: &[Column]) -> impl Iterator<Item = &Column> {
    columns.iter().flat_map(|column| std::iter::repeat_n(column, if column.kind == Kind::Map { 2 } else { 1 }))
}

/// Encodes the header of a data page of version 1.
pub(crate) fn page_header(plain_size: usize, compressed_size: usize, level_count: usize) -> Vec<u8> {
    let data = Builder::default().int(1, level_count).int(2, PLAIN).int(3, RLE).int(4, RLE);
    Builder::default().int(1, DATA_PAGE).int(2, plain_size).int(3, compressed_size).child(5, data).finish()
}

impl Leaf {
    pub(crate) fn push_levels(&mut self, repetition: u8, definition: u8) {
        self.repetitions.push(repetition);
        self.definitions.push(definition);
    }

    pub(crate) fn push_text(&mut self, text: &str) {
        self.values.extend_from_slice(&size_prefix(text.len()));
        let place = self.values.len()..self.values.len() + text.len();
        self.values.extend_from_slice(text.as_bytes());
        self.value_count += 1;
        let [least, greatest] = self.text_bounds.get_or_insert_with(|| [place.clone(), place.clone()]);
        if text.as_bytes() < &self.values[least.clone()] {
            *least = place;
        } else if &self.values[greatest.clone()] < text.as_bytes() {
            *greatest = place;
        }
    }

    pub(crate) fn push_long(&mut self, value: i64) {
        self.values.extend_from_slice(&value.to_le_bytes());
        self.value_count += 1;
        let [least, greatest] = self.long_bounds.unwrap_or([value; 2]);
        self.long_bounds = Some([least.min(value), greatest.max(value)]);
    }

    pub(crate) fn push_boolean(&mut self, value: bool) {
        self.values.push(value.into());
        self.value_count += 1;
    }

    pub(crate) fn size(&self) -> usize {
        self.values.len() + 2 * self.level_count()
    }

    pub(crate) fn level_count(&self) -> usize {
        self.definitions.len()
    }

    pub(crate) fn null_count(&self) -> usize {
        self.level_count() - self.value_count
    }

    /// Returns the least and the greatest value, as the statistics of both Parquet and Iceberg encode them.
    pub(crate) fn bounds(&self) -> Option<[Vec<u8>; 2]> {
        let texts = self.text_bounds.clone().map(|places| places.map(|place| self.values[place].to_vec()));
        texts.or(self.long_bounds.map(|bounds| bounds.map(|bound| bound.to_le_bytes().to_vec())))
    }

    /// Returns the content of the data page, before compression.
    pub(crate) fn page(&self, column: &Column) -> Vec<u8> {
        let mut page = Vec::with_capacity(self.values.len());
        if column.kind == Kind::Map {
            write_levels(&self.repetitions, &mut page);
        }
        if 0 < definition_max(column) {
            write_levels(&self.definitions, &mut page);
        }
        if column.kind == Kind::Boolean {
            page.extend(self.values.chunks(8).map(|bits| bits.iter().rfold(0, |byte, bit| byte << 1 | bit)));
        } else {
            page.extend_from_slice(&self.values);
        }
        page
    }
}

/// Uses only the run-length half of the hybrid encoding.
fn write_levels(levels: &[u8], page: &mut Vec<u8>) {
    let mut runs = Vec::new();
    for run in levels.chunk_by(|one, next| one == next) {
        write_varint(run.len() << 1, &mut runs);
        runs.push(run[0]);
    }
    page.extend_from_slice(&size_prefix(runs.len()));
    page.extend_from_slice(&runs);
}

pub(crate) fn size_prefix(size: usize) -> [u8; 4] {
    u32::try_from(size).expect("callers keep a file far below 4 GiB").to_le_bytes()
}
