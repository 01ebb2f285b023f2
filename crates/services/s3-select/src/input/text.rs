//! [`Text`]: the decompressed bytes of an object, with a little lookahead.

use std::io::{self, Read};
use std::ops::Range;

use bytes::{Buf, Bytes};
use bzip2::read::MultiBzDecoder;
use flate2::read::MultiGzDecoder;

use super::Scan;
use crate::error::{Code, Error, Result, refuse};
use crate::memory::Lease;
use crate::query::Compression;
use crate::session::Session;

const BUFFER_SIZE: usize = 64 << 10;

/// The memory that bzip2 needs for its largest blocks.
const BZIP2_SIZE: usize = 4 << 20;

const BYTE_ORDER_MARK: &str = "\u{feff}";

pub(super) struct Text<'a> {
    session: &'a Session<'a>,
    source: Box<dyn Read + 'a>,
    buffer: Vec<u8>,
    unread: Range<usize>,
    /// The offset of the next byte in the decompressed object.
    position: u64,
    /// The offset at which the text starts: after the byte order mark, if there is one.
    first_position: u64,
    range: Range<u64>,
    _lease: Lease<'a>,
}

/// A reader of the stored object from a given offset, which is the input of the decompressors.
struct Stored<'a> {
    session: &'a Session<'a>,
    chunk: Bytes,
    rest: Range<u64>,
}

impl<'a> Text<'a> {
    pub(super) fn new(scan: Scan<'a>) -> Result<Self> {
        let (session, stored) = (scan.session, Stored::new(scan.session, 0));
        let (source, size): (Box<dyn Read>, _) = match scan.query.compression {
            None => (Box::new(stored), 0),
            Some(Compression::Gzip) => (Box::new(MultiGzDecoder::new(stored)), 0),
            Some(Compression::Bzip2) => (Box::new(MultiBzDecoder::new(stored)), BZIP2_SIZE),
        };
        let (buffer, _lease) = (vec![0; BUFFER_SIZE], session.memory.lease(size)?);
        Ok(Self { session, source, buffer, unread: 0..0, position: 0, first_position: 0, range: scan.range(), _lease })
    }

    /// Skips a UTF-8 byte order mark, and rejects UTF-16. Must be called at offset 0.
    pub(super) fn skip_byte_order_mark(&mut self) -> Result<()> {
        if let [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] | [1..=0x7F, 0, 1..=0x7F, 0, ..] | [0, 1..=0x7F, 0, 1..=0x7F, ..] =
            self.peek(4)?
        {
            return refuse(Code::InvalidTextEncoding, "The object is UTF-16. Only UTF-8 is supported.");
        }
        self.eat(BYTE_ORDER_MARK)?;
        self.first_position = self.position;
        Ok(())
    }

    /// Advances from the start of a record to the first record that does not start before the scan range.
    pub(super) fn enter_range(&mut self, delimiter: &str) -> Result<()> {
        if self.range.start <= self.position {
            return if self.position == 0 { self.skip_byte_order_mark() } else { Ok(()) };
        }
        // Seeking is possible because only uncompressed objects can have a scan range.
        self.position = self.range.start.saturating_sub(delimiter.len() as u64);
        (self.source, self.unread) = (Box::new(Stored::new(self.session, self.position)), 0..0);
        self.skip_through(delimiter)
    }

    /// Returns whether a record that starts here is in the scan range. The first record includes the byte order mark.
    pub(super) fn is_in_range(&self) -> bool {
        self.position < self.range.end || self.is_at_start()
    }

    /// Returns whether the scan range includes the start of the text.
    pub(super) fn range_has_start(&self) -> bool {
        self.range.start == 0
    }

    pub(super) fn is_at_start(&self) -> bool {
        self.position == self.first_position
    }

    /// Returns the buffered bytes. There are at least `count`, unless the text ends first.
    #[inline]
    pub(super) fn peek(&mut self, count: usize) -> Result<&[u8]> {
        while self.unread.end - self.unread.start < count && 0 < self.fill()? {}
        Ok(&self.buffer[self.unread.start..self.unread.end])
    }

    pub(super) fn next_byte(&mut self) -> Result<Option<u8>> {
        Ok(self.peek(1)?.first().copied())
    }

    pub(super) fn skip(&mut self, count: usize) {
        self.unread.start += count;
        self.position += count as u64;
    }

    /// Consumes the string `mark` if it comes next in the input, and returns whether it did. An empty string never
    /// matches.
    #[inline]
    pub(super) fn eat(&mut self, mark: &str) -> Result<bool> {
        let follows = match (mark.as_bytes(), self.peek(mark.len())?) {
            ([], _) | (_, []) => false,
            ([only], [next, ..]) => only == next,
            (mark, next) => mark[0] == next[0] && next.starts_with(mark),
        };
        self.skip(if follows { mark.len() } else { 0 });
        Ok(follows)
    }

    /// Moves the next input byte to `target`, together with the buffered bytes after it that satisfy `is_plain`.
    /// Returns false at the end of the text.
    pub(super) fn copy_run(&mut self, target: &mut Vec<u8>, is_plain: impl Fn(u8) -> bool) -> Result<bool> {
        let bytes @ [_, rest @ ..] = self.peek(1)? else { return Ok(false) };
        let count = 1 + rest.iter().position(|byte| !is_plain(*byte)).unwrap_or(rest.len());
        target.extend_from_slice(&bytes[..count]);
        self.skip(count);
        Ok(true)
    }

    pub(super) fn skip_through(&mut self, delimiter: &str) -> Result<()> {
        while !self.eat(delimiter)? && self.next_byte()?.is_some() {
            self.skip(1);
        }
        Ok(())
    }

    /// Returns a parse error that includes the current offset in the input.
    pub(super) fn error(&self, code: Code, what: &str) -> Error {
        Error::with_message(code, format!("At byte {}: {what}.", self.position))
    }

    #[cold]
    fn fill(&mut self) -> Result<usize> {
        self.buffer.copy_within(self.unread.clone(), 0);
        self.unread = 0..self.unread.len();
        let read = self.source.read(&mut self.buffer[self.unread.end..]);
        let count = read.map_err(|error| error.downcast::<Error>().unwrap_or_else(|_| Code::TruncatedInput.into()))?;
        self.unread.end += count;
        self.session.note_processed(count).map(|()| count)
    }
}

impl<'a> Stored<'a> {
    fn new(session: &'a Session<'a>, start: u64) -> Self {
        Self { session, chunk: Bytes::new(), rest: start..session.host.size() }
    }
}

impl Read for Stored<'_> {
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        if self.chunk.is_empty() {
            self.chunk = self.session.read_some(&mut self.rest).map_err(io::Error::other)?;
        }
        (&mut self.chunk).reader().read(target)
    }
}
