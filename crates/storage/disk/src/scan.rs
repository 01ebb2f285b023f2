//! Sequential scan of an extent. Yields records and damaged ranges, skips padding, and detects the end of the log.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use env::File;
use erasure::FramedShard;

use crate::config::Tuning;
use crate::extent::Extent;
use crate::read::verify_whole;
use crate::record::{BATCH_ALIGNMENT, FOOTER_SIZE, HEADER_SIZE, Header, Layout, RECORD_ALIGNMENT, footer_closes};

/// Size of the reads of a scan that skips payloads, in bytes.
const SKIPPING_READ_SIZE: u64 = 64 << 10;
/// Size of the reads of a scan that reads every byte, in bytes.
const SEQUENTIAL_READ_SIZE: u64 = 1 << 20;
/// Granularity at which a scan skips unreadable ranges of an extent, in bytes.
const PAGE_SIZE: usize = 4096;
/// Fill byte for unreadable pages. It is valid neither as a record nor as padding.
const UNREADABLE: u8 = 0xff;

/// An item found by scanning an extent: a record or a damaged range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Item {
    /// A record whose header, checksum table and footer are intact. Its blocks have not been verified.
    Record(Header),
    /// A damaged range of the extent, which should hold records but does not.
    Damage {
        range: Range<u64>,
        /// Header of the damaged record, if that is intact.
        header: Option<Header>,
    },
}

/// An iterator over the records of one extent.
pub(crate) struct Scanner {
    window: Window,
    nonce: u64,
    next: u64,
    end: u64,
    tail: Tail,
}

/// The interpretation of invalid bytes at the end of an extent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Tail {
    /// The whole extent was synced, so invalid bytes are damage.
    Sealed,
    /// The extent is not sealed. Its records may end before the file does, so invalid bytes may be a torn tail.
    Open,
}

impl Scanner {
    /// Scans `extent` from `start` to its end. All records in that range must have been synced.
    pub(crate) fn sealed(file: Arc<dyn File>, extent: &Extent, start: u64) -> Self {
        let window = Window::new(file, extent.end);
        // The start is clamped: a checkpoint's position includes the padding after the last batch, but the end of a
        // sealed extent does not.
        let next = start.min(extent.end);
        Self { window, nonce: extent.nonce, next, end: extent.end, tail: Tail::Sealed }
    }

    /// Scans an extent whose last records may be torn. `size` is the file size.
    pub(crate) fn open(file: Arc<dyn File>, nonce: u64, start: u64, size: u64) -> Self {
        Self { window: Window::new(file, size), nonce, next: start.min(size), end: size, tail: Tail::Open }
    }

    /// Makes the scan read every byte once and in order, instead of skipping payloads. It does not read ahead beyond
    /// the offset `limit`, unless the search for the end of a damaged range leads there.
    pub(crate) fn sequential(mut self, limit: u64) -> Self {
        self.window.sequential_limit = Some(limit);
        self
    }

    /// Makes the scan sequential on a hard disk, where skipping a payload can cost a rotation.
    pub(crate) fn tuned(self, tuning: Tuning) -> Self {
        match tuning {
            Tuning::HardDisk => self.sequential(u64::MAX),
            Tuning::Concurrent => self,
        }
    }

    /// Returns the shard of the last record, if the scan has read all of it and it is intact. Does no I/O.
    pub(crate) fn shard(&self, header: &Header) -> Option<FramedShard> {
        let (offset, size) = (header.place.offset, header.layout().size);
        // A payload can consist of the bytes that stand for an unreadable page.
        let record = self.window.held(offset, size).filter(|_| !self.is_unreadable(&(offset..offset + size as u64)))?;
        verify_whole(&Bytes::copy_from_slice(record), header)
    }

    /// Returns the scan's current offset in the extent, which is the end of the last record or damaged range.
    pub(crate) fn position(&self) -> u64 {
        self.next
    }

    /// Returns whether the scan has failed to read a part of `range`.
    pub(crate) fn is_unreadable(&self, range: &Range<u64>) -> bool {
        self.window.unreadable_pages.range(page_start(range.start)..range.end).next().is_some()
    }

    /// Returns the next record or damaged range, or `None` at the end of the log.
    pub(crate) fn next(&mut self) -> io::Result<Option<Item>> {
        self.skip_padding()?;
        if self.end <= self.next {
            return Ok(None);
        }
        let start = self.next;
        let header = self.header_at(start)?;
        if let Some(header) = header
            && self.is_whole(&header)?
        {
            self.next = start + header.layout().size as u64;
            return Ok(Some(Item::Record(header)));
        }
        let resume = self.resume_after(start)?;
        let Some(resume) = resume else { return Ok(None) };
        self.next = resume;
        Ok(Some(Item::Damage { range: start..resume, header }))
    }

    /// Skips the zero padding before the next batch or aligned record.
    pub(crate) fn skip_padding(&mut self) -> io::Result<()> {
        let boundary = self.next.next_multiple_of(BATCH_ALIGNMENT).min(self.end);
        let gap = usize::try_from(boundary - self.next).expect("below the alignment");
        if gap != 0 && self.window.bytes(self.next, gap)?.iter().all(|byte| *byte == 0) {
            self.next = boundary;
        }
        Ok(())
    }

    /// Returns the header at `offset`, if it is valid and was written for this extent and offset.
    fn header_at(&mut self, offset: u64) -> io::Result<Option<Header>> {
        if self.end < offset + HEADER_SIZE as u64 {
            return Ok(None);
        }
        let header = Header::decode(self.window.bytes(offset, HEADER_SIZE)?);
        let fits = |header: &Header| {
            let in_place = header.place.nonce == self.nonce && header.place.offset == offset;
            in_place && offset + header.layout().size as u64 <= self.end
        };
        Ok(header.filter(fits))
    }

    /// Returns whether the record's checksum table and footer are intact.
    fn is_whole(&mut self, header: &Header) -> io::Result<bool> {
        let layout = header.layout();
        if layout == Layout::tombstone() {
            return Ok(true);
        }
        let offset = header.place.offset;
        if self.window.sequential_limit.is_some() {
            self.window.bytes(offset, layout.size)?;
        }
        let head = self.window.bytes(offset, layout.head_size)?.to_vec();
        let footer = self.window.bytes(offset + layout.footer_offset as u64, FOOTER_SIZE)?;
        Ok(footer_closes(&head, footer))
    }

    /// Returns the offset at which to resume after invalid bytes at `start`. Returns `None` if the extent is open and
    /// no later batch proves that they were synced, in which case the log ends at `start`.
    fn resume_after(&mut self, start: u64) -> io::Result<Option<u64>> {
        let mut next_record = None;
        let mut offset = start + u64::from(RECORD_ALIGNMENT);
        while offset < self.end {
            if let Some(header) = self.header_at(offset)? {
                let next_record = *next_record.get_or_insert(offset);
                // A later batch is written only after the whole batch that contains `start` has been synced.
                let was_synced = self.tail == Tail::Sealed || start < header.place.batch;
                if was_synced {
                    return Ok(Some(next_record));
                }
            }
            offset += u64::from(RECORD_ALIGNMENT);
        }
        Ok((self.tail == Tail::Sealed).then_some(self.end))
    }
}

/// A buffered sliding window over a file.
struct Window {
    file: Arc<dyn File>,
    size: u64,
    start: u64,
    buffer: Vec<u8>,
    /// See [`Scanner::sequential`]. `None` for a scan that skips payloads.
    sequential_limit: Option<u64>,
    /// The offsets of the pages that could not be read.
    unreadable_pages: BTreeSet<u64>,
}

impl Window {
    fn new(file: Arc<dyn File>, size: u64) -> Self {
        Self { file, size, start: 0, buffer: Vec::new(), sequential_limit: None, unreadable_pages: BTreeSet::new() }
    }

    /// Returns `length` bytes at `offset`. The range must be within the file.
    fn bytes(&mut self, offset: u64, length: usize) -> io::Result<&[u8]> {
        let end = offset + length as u64;
        assert!(end <= self.size, "range end {end} exceeds the file size {}", self.size);
        if self.held(offset, length).is_none() {
            let ahead = match self.sequential_limit {
                Some(limit) if offset < limit => limit.min(end + SEQUENTIAL_READ_SIZE),
                Some(_) | None => offset + SKIPPING_READ_SIZE,
            };
            self.slide(page_start(offset)..end.max(ahead).next_multiple_of(PAGE_SIZE as u64).min(self.size))?;
        }
        Ok(self.held(offset, length).expect("the window covers the range"))
    }

    /// Returns `length` bytes at `offset` if they are in the buffer.
    fn held(&self, offset: u64, length: usize) -> Option<&[u8]> {
        self.buffer.get(usize::try_from(offset.checked_sub(self.start)?).ok()?..)?.get(..length)
    }

    /// Moves the window to `range`. The bytes at its start that are in the buffer are not read again.
    fn slide(&mut self, range: Range<u64>) -> io::Result<()> {
        let length = self.buffer.len();
        let passed = range.start.checked_sub(self.start).and_then(|passed| usize::try_from(passed).ok());
        let kept = passed.map_or(0, |passed| length.saturating_sub(passed));
        self.buffer.copy_within(length - kept.., 0);
        self.buffer.resize(usize::try_from(range.end - range.start).expect("a record and one read"), 0);
        self.start = range.start;
        let offset = range.start + kept as u64;
        if self.file.read_exact_at(&mut self.buffer[kept..], offset).is_ok() {
            return Ok(());
        }
        // The read failed because the range contains a bad sector, or the file was truncated. Retry page by page.
        let mut readable = 0;
        let mut last_error = None;
        for (page, start) in self.buffer[kept..].chunks_mut(PAGE_SIZE).zip((offset..).step_by(PAGE_SIZE)) {
            match self.file.read_exact_at(page, start) {
                Ok(()) => readable += page.len(),
                Err(error) => {
                    page.fill(UNREADABLE);
                    self.unreadable_pages.insert(start);
                    last_error = Some(error);
                }
            }
        }
        match last_error {
            Some(error) if readable == 0 && self.is_device_dead() => {
                self.buffer.clear();
                Err(error)
            }
            _ => Ok(()),
        }
    }

    /// Returns whether reading the extent header fails for a reason other than truncation. This indicates a failed
    /// device rather than a bad sector.
    fn is_device_dead(&self) -> bool {
        let result = self.file.read_exact_at(&mut [0; HEADER_SIZE], 0);
        result.is_err_and(|error| error.kind() != io::ErrorKind::UnexpectedEof)
    }
}

fn page_start(offset: u64) -> u64 {
    offset - offset % PAGE_SIZE as u64
}
