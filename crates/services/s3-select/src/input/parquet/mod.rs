//! The Parquet reader (apache/parquet-format). It holds one page of each needed column at a time. Decision 0027
//! explains why it uses no library.
//!
//! The footer is a Thrift struct, and has the `schema`. `pages` fetches and decompresses pages. `column` reads
//! their levels and values (`encoding`, `integers`). `leaf` converts the values, and `assemble` nests them into rows.
//! Field and variant numbers are those of `parquet.thrift`. Functions that do no I/O return `None` for corrupt input.

mod assemble;
mod column;
mod encoding;
mod integers;
mod leaf;
mod pages;
mod schema;

use parquet_file::thrift::Struct;
use parquet_file::{TAIL_SIZE, footer_size};

use self::assemble::Assembler;
use self::column::Column;
use self::pages::Chunk;
use self::schema::Schema;
use super::{Flow, Row, Scan, Sink};
use crate::error::{Code, Error, Result, refuse};
use crate::memory::Lease;
use crate::session::Session;
use crate::sql::Step;

/// Fields of `FileMetaData`.
const SCHEMA: usize = 2;
const ROW_GROUPS: usize = 4;
/// Fields of `RowGroup`.
const COLUMNS: usize = 1;
const NUM_ROWS: usize = 3;

/// The memory that is reserved for each Parquet schema element, including the reader of its column.
const ELEMENT_SIZE: usize = 1024;

pub(super) fn scan(scan: Scan<'_>, sink: &mut Sink<'_>) -> Result<()> {
    let (footer, _lease) = read_footer(scan.session)?;
    let file = Struct::read(&mut &footer[..]).ok_or_else(|| damaged("the footer"))?;
    let _lease = scan.session.memory.lease(file.list(SCHEMA).count().saturating_mul(ELEMENT_SIZE))?;
    let is_needed = |name: &str| {
        let reads = |path: &Vec<Step>| !matches!(path.first(), Some(Step::Field(first)) if !first.matches(name));
        // Matching a long schema against many columns of the statement is slow, so check whether the query was
        // cancelled.
        !scan.session.host.is_abandoned() && scan.statement.columns.iter().any(reads)
    };
    let schema = Schema::read(&mut file.list(SCHEMA), &is_needed).ok_or_else(|| damaged("the schema"))?;
    for group in file.list(ROW_GROUPS) {
        if scan_group(scan, &schema, &group, sink)?.is_break() {
            break;
        }
    }
    Ok(())
}

fn read_footer<'a>(session: &'a Session<'a>) -> Result<(Vec<u8>, Lease<'a>)> {
    let (end, mut tail) = (session.host.size().saturating_sub(TAIL_SIZE), Vec::new());
    session.read_into(end..session.host.size(), &mut tail)?;
    let Some(size) = footer_size(&tail) else {
        return refuse(Code::ParquetParsingError, "The object is not a Parquet file, or its footer is encrypted.");
    };
    let start = end.checked_sub(size.into()).ok_or_else(|| damaged("the footer"))?;
    // Twice the size of the Parquet footer is reserved, because names are copied out of it.
    let lease = session.memory.lease((size as usize).saturating_mul(2))?;
    let mut footer = Vec::with_capacity(size as usize);
    session.read_into(start..end, &mut footer)?;
    session.note_processed(footer.len() + tail.len())?;
    Ok((footer, lease))
}

fn scan_group(scan: Scan<'_>, schema: &Schema, group: &Struct<'_>, sink: &mut Sink<'_>) -> Result<Flow> {
    let chunks =
        group.list(COLUMNS).take(schema.column_count).map(|chunk| Chunk::read(&chunk, scan.session.host.size()));
    let chunks = chunks.collect::<Option<Vec<_>>>().filter(|chunks| chunks.len() == schema.column_count);
    let (chunks, row_count) = chunks.zip(group.size(NUM_ROWS)).ok_or_else(|| damaged("a row group"))?;
    if !scan.range().contains(&chunks.first().map_or(0, |chunk| chunk.range.start)) {
        return Ok(Flow::Continue(()));
    }
    let columns = schema.leaves.iter().map(|leaf| Column::new(scan.session, leaf, chunks[leaf.position].clone()));
    let mut assembler = Assembler { columns: columns.collect(), meter: scan.session.memory.meter() };
    for _ in 0..row_count {
        if sink(Row::Value(&assembler.row(&schema.fields)?))?.is_break() {
            return Ok(Flow::Break(()));
        }
    }
    Ok(Flow::Continue(()))
}

fn damaged(what: &str) -> Error {
    Error::with_message(Code::ParquetParsingError, format!("In the Parquet file, {what} is corrupt or not supported."))
}
