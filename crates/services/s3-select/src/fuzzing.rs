//! The fuzz target for requests and objects. It panics if an input violates an invariant (`docs/internals/fuzzing.md`).

use std::cell::{Cell, RefCell};
use std::ops::Range;

use bytes::{Buf, Bytes};

use crate::error::{Code, Result};
use crate::{Host, Memory, Query};

pub(crate) const CSV: &str = "<CSV/>";
pub(crate) const NAMED_CSV: &str = "<CSV><FileHeaderInfo>USE</FileHeaderInfo></CSV>";
pub(crate) const JSON: &str = "<JSON/>";
pub(crate) const LINES: &str = "<JSON><Type>LINES</Type></JSON>";
pub(crate) const PARQUET: &str = "<Parquet/>";
pub(crate) const ALL: &str = "SELECT * FROM S3Object";

const MEMORY_SIZE: usize = 64 << 20;

/// A host with an object in memory, whose client disconnects after a fixed number of checks.
struct MemoryHost<'a> {
    object: &'a [u8],
    piece_size: usize,
    steps_left: Cell<u32>,
    records: RefCell<String>,
}

/// Parses `input` as a request. Then runs its first line as a statement on the rest, read as an object of each format.
pub fn select(input: &[u8]) {
    let _ = Query::parse(input);
    let mut parts = input.splitn(2, |byte| *byte == b'\n');
    let (statement, object) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    for format in [CSV, NAMED_CSV, LINES, PARQUET] {
        let asked = query(&String::from_utf8_lossy(statement), format, JSON);
        let [whole, cut] = [usize::MAX, 3].map(|size| run(&asked, object, size).map_err(|error| error.code()));
        if whole == Err(Code::RequestTimeout) || cut == Err(Code::RequestTimeout) {
            continue;
        }
        assert_eq!(whole, cut, "the result depends on how the input is chunked");
        for line in whole.unwrap_or_default().lines() {
            serde_json::from_str::<&serde_json::value::RawValue>(line).expect("each record is JSON");
        }
    }
}

pub(crate) fn request(input: &str, output: &str, more: &str) -> Result<Query> {
    let input = format!("<InputSerialization>{input}</InputSerialization>");
    let output = format!("<OutputSerialization>{output}</OutputSerialization>");
    let expression = format!("<Expression>{ALL}</Expression><ExpressionType>SQL</ExpressionType>");
    Query::parse(format!("<SelectRequest>{expression}{input}{output}{more}</SelectRequest>").as_bytes())
}

pub(crate) fn query(statement: &str, input: &str, output: &str) -> Query {
    Query { expression: statement.to_owned(), ..request(input, output, "").expect("the formats are valid") }
}

/// Runs a query on `object`, and returns the records of the response.
pub(crate) fn run(query: &Query, object: &[u8], piece_size: usize) -> Result<String> {
    let host = MemoryHost { object, piece_size, steps_left: Cell::new(100_000), records: RefCell::default() };
    let memory = Memory::new(MEMORY_SIZE);
    let outcome = query.run(&host, &memory);
    assert!(memory.share().lease(MEMORY_SIZE).is_ok(), "all memory is released");
    outcome.map(|()| host.records.take())
}

impl Host for MemoryHost<'_> {
    fn size(&self) -> u64 {
        self.object.len() as u64
    }

    fn began(&self) -> u64 {
        1_507_910_531_123
    }

    fn read(&self, range: Range<u64>) -> Result<Bytes> {
        let [start, end] =
            [range.start, range.end].map(|bound| usize::try_from(bound).expect("the range is inside the object"));
        Ok(Bytes::copy_from_slice(self.object[start..end].chunks(self.piece_size).next().expect("no range is empty")))
    }

    fn send(&self, message: Vec<u8>) -> Result<()> {
        let (head, payload) = message[12..message.len() - 4].split_at((&message[4..]).get_u32() as usize);
        if head.ends_with(b"application/octet-stream") {
            self.records.borrow_mut().push_str(str::from_utf8(payload).expect("an event holds whole records"));
        }
        Ok(())
    }

    fn is_abandoned(&self) -> bool {
        self.steps_left.update(|steps_left| steps_left.saturating_sub(1));
        self.steps_left.get() == 0 || MEMORY_SIZE < self.records.borrow().len()
    }
}
