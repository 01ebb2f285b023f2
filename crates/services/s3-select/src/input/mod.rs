//! Splits an object into rows. Each input format has its own module.

mod csv;
mod json;
mod parquet;
mod text;

use std::ops::{ControlFlow, Range};

use crate::error::Result;
use crate::query::{InputFormat, Query};
use crate::session::Session;
use crate::sql::{Statement, Step, follow};
use crate::value::Value;

/// Tells an input reader whether the query needs more rows.
pub(crate) type Flow = ControlFlow<()>;

type Sink<'a> = dyn FnMut(Row<'_>) -> Result<Flow> + 'a;

/// The context for reading an object's rows: the session, the query and its SQL statement.
#[derive(Clone, Copy)]
pub(crate) struct Scan<'a> {
    pub(crate) session: &'a Session<'a>,
    pub(crate) query: &'a Query,
    pub(crate) statement: &'a Statement,
}

#[derive(Clone, Copy)]
pub(crate) enum Row<'a> {
    /// A CSV record. Its fields are converted to values on demand.
    Fields(&'a csv::Fields, &'a csv::Columns),
    Value(&'a Value),
}

/// Passes the rows that start in the scan range to `sink`.
pub(crate) fn scan(scan: Scan<'_>, sink: &mut Sink<'_>) -> Result<()> {
    match &scan.query.input {
        InputFormat::Csv(format) => csv::scan(scan, format, sink),
        InputFormat::JsonLines | InputFormat::JsonDocument => json::scan(scan, sink),
        InputFormat::Parquet => parquet::scan(scan, sink),
    }
}

impl Scan<'_> {
    fn range(&self) -> Range<u64> {
        self.query.scan_range.resolve(self.session.host.size())
    }
}

impl Row<'_> {
    /// Returns the value of the statement's column `index`, whose path is `path`.
    pub(crate) fn column(self, index: usize, path: &[Step]) -> Result<Value> {
        match self {
            Self::Fields(fields, columns) => {
                Ok(fields.get(columns.positions[index]).map_or(Value::Missing, |text| Value::Text(text.into())))
            }
            Self::Value(value) => follow(value, path),
        }
    }

    /// Calls `visit` with each name and value that `path.*` selects.
    pub(crate) fn each_field(self, path: &[Step], mut visit: impl FnMut(&str, &Value) -> Result<()>) -> Result<()> {
        match self {
            Self::Fields(fields, columns) => fields
                .iter()
                .enumerate()
                .try_for_each(|(position, text)| visit(&columns.name(position), &Value::Text(text.into()))),
            Self::Value(value) => match follow(value, path)? {
                Value::Struct(members) => members.iter().try_for_each(|(name, value)| visit(name, value)),
                other => visit("_1", &other),
            },
        }
    }
}
