//! Sequential scan of an extent. Yields records and damaged ranges, skips padding, and detects the end of the log.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use env::File;

use crate::extent::Extent;
use crate::record::{BATCH_ALIGNMENT, FOOTER_SIZE, HEADER_SIZE, Header, Layout, RECORD_ALIGNMENT, footer_closes};

/// Size of the scanner's read buffer, in bytes.
const WINDOW_SIZE: usize = 64 * 1024;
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

    /// Returns the scan's current offset in the extent, which is the end of the last record or damaged range.
    pub(crate) fn position(&self) -> u64 {
        self.next
    }

    /// Returns the number of unreadable bytes encountered so far.
    pub(crate) fn unreadable_bytes(&self) -> u64 {
        self.window.unreadable_bytes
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
    fn skip_padding(&mut self) -> io::Result<()> {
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
    unreadable_bytes: u64,
}

impl Window {
    fn new(file: Arc<dyn File>, size: u64) -> Self {
        Self { file, size, start: 0, buffer: Vec::new(), unreadable_bytes: 0 }
    }

    /// Returns `length` bytes at `offset`. The range must be within the file.
    fn bytes(&mut self, offset: u64, length: usize) -> io::Result<&[u8]> {
        let end = offset + length as u64;
        assert!(end <= self.size, "range end {end} exceeds the file size {}", self.size);
        let is_inside = self.start <= offset && end <= self.start + self.buffer.len() as u64;
        if !is_inside {
            let space = usize::try_from(self.size - offset).unwrap_or(usize::MAX);
            self.fill(offset, length.max(WINDOW_SIZE).min(space))?;
        }
        let from = usize::try_from(offset - self.start).expect("inside the buffer");
        Ok(&self.buffer[from..from + length])
    }

    fn fill(&mut self, offset: u64, length: usize) -> io::Result<()> {
        self.start = offset;
        self.buffer.resize(length, 0);
        if self.file.read_exact_at(&mut self.buffer, offset).is_ok() {
            return Ok(());
        }
        // The read failed because the range contains a bad sector, or the file was truncated. Retry page by page.
        let mut readable = 0;
        let mut last_error = None;
        for (page, start) in self.buffer.chunks_mut(PAGE_SIZE).zip((offset..).step_by(PAGE_SIZE)) {
            match self.file.read_exact_at(page, start) {
                Ok(()) => readable += page.len(),
                Err(error) => {
                    page.fill(UNREADABLE);
                    last_error = Some(error);
                }
            }
        }
        self.unreadable_bytes += (length - readable) as u64;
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
