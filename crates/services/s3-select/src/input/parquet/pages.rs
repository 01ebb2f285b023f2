//! [`Pages`]: fetches, verifies and decompresses the pages of a Parquet column chunk.

use std::io::Read;
use std::ops::Range;

use bytes::{Buf, Bytes};
use parquet_file::thrift::Struct;

use super::damaged;
use crate::error::{Code, Result};
use crate::memory::Lease;
use crate::session::Session;

/// Thrift field numbers of Parquet's `ColumnChunk`, and of its `ColumnMetaData`.
const META_DATA: usize = 3;
const CODEC: usize = 4;
const TOTAL_COMPRESSED_SIZE: usize = 7;
const DATA_PAGE_OFFSET: usize = 9;
const DICTIONARY_PAGE_OFFSET: usize = 11;

/// Fields of `PageHeader`.
const UNCOMPRESSED_PAGE_SIZE: usize = 2;
const COMPRESSED_PAGE_SIZE: usize = 3;
const CRC: usize = 4;
const DATA_PAGE_HEADER: usize = 5;
const DICTIONARY_PAGE_HEADER: usize = 7;
const DATA_PAGE_HEADER_V2: usize = 8;

/// Variants of `CompressionCodec`.
const UNCOMPRESSED: i64 = 0;
const SNAPPY: i64 = 1;
const GZIP: i64 = 2;
const ZSTD: i64 = 6;
const LZ4_RAW: i64 = 7;

/// The number of extra bytes read with a page, so that the next header and small pages need no separate read.
const READ_AHEAD: usize = 32 << 10;

/// The maximum size of a page header, which may contain the minimum and maximum value of its page.
const HEADER_SIZE_MAX: usize = 4 << 20;

/// The window size that every decoder of zstd should support (RFC 8878, 3.1.1.1.2).
const ZSTD_WINDOW_SIZE: usize = 8 << 20;

/// The byte range and the codec of one column in a row group.
#[derive(Clone)]
pub(super) struct Chunk {
    pub(super) range: Range<u64>,
    codec: i64,
}

pub(super) struct Pages<'a> {
    session: &'a Session<'a>,
    /// The part of the column chunk that has not been fetched into `buffer` yet.
    rest: Chunk,
    buffer: Bytes,
    lease: Lease<'a>,
}

pub(super) struct Page<'a> {
    pub(super) kind: Kind,
    pub(super) bytes: Bytes,
    pub(super) lease: Lease<'a>,
}

pub(super) enum Kind {
    Dictionary,
    /// A data page: the repetition levels, definition levels and values of `count` column entries.
    Data {
        count: usize,
        encoding: i64,
        levels: [LevelLayout; 2],
    },
}

#[derive(Clone, Copy)]
pub(super) enum LevelLayout {
    /// The encoding of the definition or repetition levels, which a version 1 data page specifies.
    Encoded(i64),
    /// The size of the definition or repetition levels, which a version 2 data page specifies.
    Sized(usize),
}

struct Header {
    kind: Kind,
    size: usize,
    stored_size: usize,
    /// The number of bytes at the start of the Parquet page that are stored without compression.
    plain_size: usize,
    crc: Option<i64>,
}

impl Chunk {
    pub(super) fn read(chunk: &Struct<'_>, file_size: u64) -> Option<Self> {
        let chunk = chunk.child(META_DATA)?;
        // Ignore page offset 0, which some Parquet writers use for a page that does not exist.
        let offsets = [DICTIONARY_PAGE_OFFSET, DATA_PAGE_OFFSET].into_iter().filter_map(|field| chunk.size(field));
        let start = offsets.filter(|offset| 0 < *offset).min().unwrap_or(0) as u64;
        let end = start + chunk.size(TOTAL_COMPRESSED_SIZE)? as u64;
        (end <= file_size).then_some(Self { range: start..end, codec: chunk.int(CODEC)? })
    }
}

impl<'a> Pages<'a> {
    pub(super) fn new(session: &'a Session<'a>, chunk: Chunk) -> Self {
        Self { session, rest: chunk, buffer: Bytes::new(), lease: session.memory.empty_lease() }
    }

    pub(super) fn next(&mut self) -> Result<Option<Page<'a>>> {
        if self.buffer.is_empty() && self.rest.range.is_empty() {
            return Ok(None);
        }
        let Header { kind, size, stored_size, plain_size, crc } = self.header()?;
        self.fetch(stored_size)?;
        let is_intact = |stored: &&[u8]| crc.is_none_or(|crc| crc == i64::from(crc32fast::hash(stored).cast_signed()));
        let stored = self.buffer.get(..stored_size).filter(is_intact).ok_or_else(|| damaged("a page"))?;
        let lease = self.session.memory.lease(size)?;
        let mut bytes = vec![0; size];
        bytes[..plain_size].copy_from_slice(&stored[..plain_size]);
        self.decompress(&stored[plain_size..], &mut bytes[plain_size..])?;
        self.buffer.advance(stored_size);
        if READ_AHEAD < stored_size {
            self.refill(self.buffer.len())?;
        }
        self.session.note_processed(size)?;
        Ok(Some(Page { kind, bytes: bytes.into(), lease }))
    }

    fn header(&mut self) -> Result<Header> {
        for size in [1, READ_AHEAD, HEADER_SIZE_MAX] {
            self.fetch(size)?;
            let mut rest = &self.buffer[..];
            if let Some(header) = Struct::read(&mut rest).and_then(|header| Header::read(&header)) {
                let size = self.buffer.len() - rest.len();
                self.buffer.advance(size);
                return self.session.note_processed(size).map(|()| header);
            }
        }
        Err(damaged("a page header"))
    }

    /// Fills the read buffer to at least `size` bytes, unless the column chunk ends first.
    fn fetch(&mut self, size: usize) -> Result<()> {
        if size <= self.buffer.len() { Ok(()) } else { self.refill(size.saturating_add(READ_AHEAD)) }
    }

    /// Replaces the read buffer with a new one of up to `size` bytes, which frees the pages that were taken from the
    /// old one.
    fn refill(&mut self, size: usize) -> Result<()> {
        let Range { start, end } = self.rest.range;
        let more = (size - self.buffer.len()).min((end - start).try_into().unwrap_or(usize::MAX));
        self.lease = self.session.memory.lease(self.buffer.len() + more)?;
        let mut buffer = Vec::with_capacity(self.buffer.len() + more);
        buffer.extend_from_slice(&self.buffer);
        self.rest.range.start += more as u64;
        self.session.read_into(start..self.rest.range.start, &mut buffer)?;
        self.buffer = buffer.into();
        Ok(())
    }

    fn decompress(&self, mut source: &[u8], target: &mut [u8]) -> Result<()> {
        let size = match self.rest.codec {
            _ if target.is_empty() => Some(0),
            UNCOMPRESSED => source.read(target).ok(),
            SNAPPY => snap::raw::Decoder::new().decompress(source, target).ok(),
            GZIP => {
                let mut decoder = flate2::bufread::MultiGzDecoder::new(source);
                // Read past the expected end, because the gzip decoder verifies the checksum only on a read at the end
                // of the stream.
                decoder.read_exact(target).and_then(|()| decoder.read(&mut [0])).ok().map(|more| target.len() + more)
            }
            ZSTD => {
                let window = target.len().max(ZSTD_WINDOW_SIZE);
                let (_lease, mut decoder) = (self.session.memory.lease(window)?, ruzstd::decoding::FrameDecoder::new());
                decoder.set_max_window_size(window as u64);
                decoder.decode_all(source, target).ok()
            }
            LZ4_RAW => lz4_flex::block::decompress_into(source, target).ok(),
            _ => return Err(Code::ParquetUnsupportedCompressionCodec.into()),
        };
        if size == Some(target.len()) { Ok(()) } else { Err(damaged("a page")) }
    }
}

impl Header {
    fn read(header: &Struct<'_>) -> Option<Self> {
        let (size, stored_size) = (header.size(UNCOMPRESSED_PAGE_SIZE)?, header.size(COMPRESSED_PAGE_SIZE)?);
        let (kind, plain_size) = if let Some(page) = header.child(DATA_PAGE_HEADER) {
            let levels = [page.int(4)?, page.int(3)?].map(LevelLayout::Encoded);
            (Kind::Data { count: page.size(1)?, encoding: page.int(2)?, levels }, 0)
        } else if let Some(page) = header.child(DATA_PAGE_HEADER_V2) {
            let (sizes, is_compressed) = ([page.size(6)?, page.size(5)?], page.flag(7).unwrap_or(true));
            let kind =
                Kind::Data { count: page.size(1)?, encoding: page.int(4)?, levels: sizes.map(LevelLayout::Sized) };
            (kind, if is_compressed { sizes[0].checked_add(sizes[1])? } else { size })
        } else {
            header.child(DICTIONARY_PAGE_HEADER).map(|_| (Kind::Dictionary, 0))?
        };
        (plain_size <= size.min(stored_size)).then_some(Self {
            kind,
            size,
            stored_size,
            plain_size,
            crc: header.int(CRC),
        })
    }
}
