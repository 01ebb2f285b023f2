//! [`Column`]: reads the entries of one Parquet column chunk. Each entry has a definition level, a repetition level and
//! an optional value.

use bytes::Bytes;

use super::damaged;
use super::encoding::{Dictionary, RLE, Values};
use super::integers::{Runs, take, take_sized};
use super::leaf::Leaf;
use super::pages::{Chunk, Kind, LevelLayout, Page, Pages};
use super::schema::Levels;
use crate::error::{Code, Error, Result, excerpt};
use crate::memory::{Lease, RecordMeter};
use crate::session::Session;
use crate::value::Value;

pub(super) struct Column<'a> {
    leaf: &'a Leaf,
    pages: Pages<'a>,
    dictionary: (Dictionary, Lease<'a>),
    page: Option<(DataPage, Lease<'a>)>,
    /// The definition and repetition levels of the column entry that was peeked but not yet consumed.
    next: Option<Levels>,
    /// The most recently decoded value of the column, in Parquet's plain encoding.
    plain: (Vec<u8>, Lease<'a>),
}

struct DataPage {
    left: usize,
    repetitions: Runs,
    definitions: Runs,
    values: Values,
}

impl<'a> Column<'a> {
    pub(super) fn new(session: &'a Session<'a>, leaf: &'a Leaf, chunk: Chunk) -> Self {
        let dictionary = (Dictionary::default(), session.memory.empty_lease());
        let plain = (Vec::new(), session.memory.empty_lease());
        Self { leaf, pages: Pages::new(session, chunk), dictionary, page: None, next: None, plain }
    }

    /// Returns the definition and repetition levels of the column's next entry, or `None` at the end.
    pub(super) fn peek(&mut self) -> Result<Option<Levels>> {
        while self.next.is_none() {
            if let Some((page @ DataPage { left: 1.., .. }, _)) = &mut self.page {
                self.next = Some(page.next_levels().ok_or_else(|| unreadable(self.leaf))?);
            } else {
                self.page = None;
                let Some(page) = self.pages.next()? else { break };
                self.open(page)?;
            }
        }
        Ok(self.next)
    }

    /// Checks that the column's next entry starts a row. Columns that disagree about a list would otherwise mix the
    /// values of several rows.
    pub(super) fn check_row_begins(&mut self) -> Result<()> {
        if self.peek()?.is_some_and(|next| next.repetition == 0) { Ok(()) } else { Err(unreadable(self.leaf)) }
    }

    pub(super) fn take(&mut self, meter: &mut RecordMeter<'_>) -> Result<Value> {
        self.peek()?;
        let (levels, (page, _)) = self.next.take().zip(self.page.as_mut()).ok_or_else(|| unreadable(self.leaf))?;
        if levels.definition < self.leaf.levels.definition {
            return meter.add(0).map(|()| Value::Null);
        }
        let (plain, lease) = &mut self.plain;
        page.values.next(&self.dictionary.0, plain).ok_or_else(|| unreadable(self.leaf))?;
        meter.add(plain.len())?;
        lease.grow_to(plain.capacity())?;
        self.leaf.value(plain).ok_or_else(|| {
            let what = "a type that is not supported, or a date or number that is out of range";
            Error::with_message(
                Code::ParquetParsingError,
                format!("The column {} has {what}.", excerpt(&self.leaf.name)),
            )
        })
    }

    fn open(&mut self, Page { kind, bytes, mut lease }: Page<'a>) -> Result<()> {
        let leaf = self.leaf;
        match kind {
            Kind::Dictionary => {
                lease.grow_to(bytes.len() * if leaf.physical.size().is_some() { 1 } else { 2 })?;
                self.dictionary = (Dictionary::new(leaf.physical, bytes).ok_or_else(|| unreadable(leaf))?, lease);
            }
            Kind::Data { count, encoding, levels } => {
                let page = DataPage::new(leaf, count, encoding, levels, bytes);
                self.page = Some((page.ok_or_else(|| unreadable(leaf))?, lease));
            }
        }
        Ok(())
    }
}

impl DataPage {
    fn new(leaf: &Leaf, count: usize, encoding: i64, layouts: [LevelLayout; 2], mut bytes: Bytes) -> Option<Self> {
        let mut levels = |layout, level_max: u64| {
            let input = match layout {
                LevelLayout::Sized(size) => take(&mut bytes, size)?,
                LevelLayout::Encoded(_) if level_max == 0 => Bytes::new(),
                LevelLayout::Encoded(RLE) => take_sized(&mut bytes)?,
                LevelLayout::Encoded(_) => return None,
            };
            Some(Runs::new(input, (u64::BITS - level_max.leading_zeros()).try_into().ok()?))
        };
        let repetitions = levels(layouts[0], leaf.levels.repetition)?;
        let definitions = levels(layouts[1], leaf.levels.definition)?;
        Some(Self { left: count, repetitions, definitions, values: Values::new(encoding, leaf.physical, bytes)? })
    }

    fn next_levels(&mut self) -> Option<Levels> {
        self.left -= 1;
        Some(Levels { repetition: self.repetitions.next()?, definition: self.definitions.next()? })
    }
}

fn unreadable(leaf: &Leaf) -> Error {
    damaged(&format!("the column {}", excerpt(&leaf.name)))
}
