//! Reads the rows of a file that [`Writer`](crate::Writer) has written. The pages follow each other, so the footer is
//! not needed.

use crate::column::{Column, Kind, Value};
use crate::footer::MAGIC;
use crate::leaf::{definition_max, leaf_columns, page_header};
use crate::thrift::unsigned;

/// The file is damaged, too large, or from another writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it is damaged, or was not written by this server")]
pub struct Damaged;

/// The unread part of one leaf.
struct Cursor<'a> {
    repetitions: std::vec::IntoIter<u8>,
    definitions: std::vec::IntoIter<u8>,
    values: &'a [u8],
    bit_count: usize,
}

/// Calls `visit` for each row of a file with these `columns`. The pages and their levels may take `size_max` bytes.
///
/// # Errors
///
/// [`Damaged`], possibly after some rows.
pub fn read(
    columns: &[Column],
    file: &[u8],
    size_max: usize,
    visit: &mut dyn FnMut(&[Value<'_>]),
) -> Result<(), Damaged> {
    read_rows(columns, file, size_max, visit).ok_or(Damaged)
}

fn read_rows(columns: &[Column], file: &[u8], mut room: usize, visit: &mut dyn FnMut(&[Value<'_>])) -> Option<()> {
    let mut rest = file.strip_prefix(MAGIC)?.strip_suffix(MAGIC)?;
    let pages = leaf_columns(columns).map(|_| read_page(&mut rest, &mut room)).collect::<Option<Vec<_>>>()?;
    let cursors = leaf_columns(columns).zip(&pages).map(|(column, (page, count))| Cursor::new(column, page, *count));
    let mut cursors = cursors.collect::<Option<Vec<_>>>()?;
    while 0 < cursors.first()?.definitions.len() {
        let mut leaves = cursors.iter_mut();
        let value = |column: &Column| match column.kind {
            Kind::Map => read_map(leaves.next()?, leaves.next()?, definition_max(column)),
            _ => leaves.next()?.value(column),
        };
        visit(&columns.iter().map(value).collect::<Option<Vec<_>>>()?);
    }
    cursors.iter().all(|cursor| cursor.definitions.len() == 0).then_some(())
}

/// Returns the content of the next page, and its number of levels.
fn read_page(rest: &mut &[u8], room: &mut usize) -> Option<(Vec<u8>, usize)> {
    let mut header = *rest;
    // Each number follows a fixed count of bytes. The comparison below checks those.
    let mut number_after = |skipped| header.split_off(..skipped).and_then(|_| Some(read_varint(&mut header)? >> 1));
    let (plain_size, size, level_count) = (number_after(3)?, number_after(1)?, number_after(2)?);
    *rest = rest.strip_prefix(&page_header(plain_size, size, level_count)[..])?;
    *room = room.checked_sub(plain_size)?.checked_sub(level_count.checked_mul(2)?)?;
    let mut page = vec![0; plain_size];
    let filled = snap::raw::Decoder::new().decompress(rest.split_off(..size)?, &mut page).ok()?;
    (filled == plain_size).then_some((page, level_count))
}

fn read_map<'a>(keys: &mut Cursor<'a>, values: &mut Cursor<'a>, present: u8) -> Option<Value<'a>> {
    let mut entries = Vec::new();
    loop {
        let levels @ (_, definition) = keys.levels().filter(|levels| Some(*levels) == values.levels())?;
        if definition == present {
            entries.push((keys.text()?, values.text()?));
        } else if levels.0 == 0 && definition < present {
            return Some(if definition + 1 == present { Value::Map(entries) } else { Value::Null });
        } else {
            return None;
        }
        if keys.repetitions.as_slice().first() != Some(&1) {
            return Some(Value::Map(entries));
        }
    }
}

impl<'a> Cursor<'a> {
    fn new(column: &Column, mut page: &'a [u8], count: usize) -> Option<Self> {
        let mut levels = |are_stored| if are_stored { read_levels(&mut page, count) } else { Some(vec![0; count]) };
        let (repetitions, definitions) = (levels(column.kind == Kind::Map)?, levels(0 < definition_max(column))?);
        let [repetitions, definitions] = [repetitions, definitions].map(Vec::into_iter);
        Some(Self { repetitions, definitions, values: page, bit_count: 0 })
    }

    fn levels(&mut self) -> Option<(u8, u8)> {
        self.repetitions.next().zip(self.definitions.next())
    }

    fn value(&mut self, column: &Column) -> Option<Value<'a>> {
        if self.levels()?.1 < definition_max(column) {
            return Some(Value::Null);
        }
        Some(match column.kind {
            Kind::Text => Value::Text(self.text()?.into()),
            Kind::Boolean => {
                let bit = self.values.get(self.bit_count / 8)? >> (self.bit_count % 8) & 1;
                self.bit_count += 1;
                Value::Boolean(bit == 1)
            }
            _ => Value::Long(i64::from_le_bytes(self.values.split_off(..8)?.try_into().ok()?)),
        })
    }

    fn text(&mut self) -> Option<&'a str> {
        str::from_utf8(read_sized(&mut self.values)?).ok()
    }
}

fn read_varint(input: &mut &[u8]) -> Option<usize> {
    unsigned(input)?.try_into().ok()
}

fn read_levels(page: &mut &[u8], count: usize) -> Option<Vec<u8>> {
    let (mut runs, mut levels) = (read_sized(page)?, Vec::with_capacity(count));
    while !runs.is_empty() {
        let length = read_varint(&mut runs).filter(|header| header % 2 == 0 && header / 2 <= count - levels.len())? / 2;
        levels.resize(levels.len() + length, *runs.split_off_first()?);
    }
    (levels.len() == count).then_some(levels)
}

fn read_sized<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let size = u32::from_le_bytes(input.split_off(..4)?.try_into().ok()?);
    input.split_off(..usize::try_from(size).ok()?)
}
