//! Scans the log segments of one mirror.

use std::path::{Path, PathBuf};

use super::record::decode_control;
use super::record::{ALIGNMENT, Control, RecordHeader, Records, SEGMENT_HEADER_SIZE, SegmentHeader, Sequence};
use crate::error::{Error, Result};
use crate::mirror::Mirror;

/// Identifies a segment of the metadata log. Files with the same name hold the same bytes on every mirror.
///
/// Segments are ordered by their first sequence number, then by generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SegmentName {
    pub(super) first: Sequence,
    pub(super) generation: u32,
}

impl SegmentName {
    pub(super) fn path(&self, directory: &Path) -> PathBuf {
        directory.join(format!("{:016x}-{:08x}.segment", self.first, self.generation))
    }

    fn parse(name: &str) -> Option<Self> {
        let (first, generation) = name.strip_suffix(".segment")?.split_once('-')?;
        let first = Sequence::from_str_radix(first, 16).ok()?;
        let parsed = Self { first, generation: u32::from_str_radix(generation, 16).ok()? };
        // Accept only the canonical spelling of a segment's file name, as `path` produces it.
        parsed.path(Path::new("")).to_str().is_some_and(|canonical| canonical == name).then_some(parsed)
    }
}

/// A valid record and its offset in the segment.
#[derive(Clone, Debug)]
pub(super) struct Located {
    pub(super) header: RecordHeader,
    pub(super) offset: u64,
    /// The decoded control record, or `None` for an entry.
    pub(super) control: Option<Control>,
}

/// The result of scanning one segment file.
pub(super) struct Scanned {
    pub(super) name: SegmentName,
    /// The nonce from the segment's header, or `None` if the header is damaged.
    pub(super) nonce: Option<u64>,
    /// The valid records of the log segment, in order of offset.
    pub(super) records: Vec<Located>,
    pub(super) file_size: u64,
}

/// Scans all segments of `mirror`, and returns them in name order.
///
/// # Errors
///
/// [`Error::Unsupported`], [`Error::ForeignMirror`], [`Error::Io`].
pub(super) fn scan_mirror(mirror: &Mirror, lineage_id: u128) -> Result<Vec<Scanned>> {
    let directory = mirror.log_directory();
    let mut segments = Vec::new();
    for file_name in mirror.list(&directory)? {
        if let Some(name) = SegmentName::parse(&file_name) {
            segments.push(scan_segment(mirror, name, lineage_id)?);
        }
    }
    segments.sort_unstable_by_key(|segment| segment.name);
    Ok(segments)
}

/// Scans one segment of `mirror`. A missing file yields an empty result.
///
/// # Errors
///
/// [`Error::Unsupported`], [`Error::ForeignMirror`], [`Error::Io`].
pub(super) fn scan_segment(mirror: &Mirror, name: SegmentName, lineage_id: u128) -> Result<Scanned> {
    read_segment(mirror, name, lineage_id).map(|(_, scanned)| scanned)
}

/// Reads one segment of `mirror`, and returns its bytes and the scan result.
///
/// # Errors
///
/// As [`scan_segment`].
pub(super) fn read_segment(mirror: &Mirror, name: SegmentName, lineage_id: u128) -> Result<(Vec<u8>, Scanned)> {
    let path = name.path(&mirror.log_directory());
    let bytes = mirror.read_whole(&path)?.unwrap_or_default();
    let header = SegmentHeader::decode(&bytes, &path)?;
    if header.is_some_and(|header| header.lineage_id != lineage_id) {
        return Err(Error::ForeignMirror { first: mirror.directory().to_path_buf(), second: path });
    }
    // A header that contradicts the file name is treated as damaged.
    let header = header.filter(|header| (header.first, header.generation) == (name.first, name.generation));
    let records = find_records(&bytes, name, Records::of_lineage(lineage_id), &path)?;
    let scanned = Scanned { name, nonce: header.map(|header| header.nonce), records, file_size: bytes.len() as u64 };
    Ok((bytes, scanned))
}

/// Returns the valid records of a log segment, including those that follow a damaged region.
fn find_records(bytes: &[u8], name: SegmentName, format: Records, path: &Path) -> Result<Vec<Located>> {
    let mut found: Vec<Located> = Vec::new();
    let mut position = SEGMENT_HEADER_SIZE;
    while let Some(candidate) = Records::next_candidate(bytes, position) {
        position = candidate;
        let lowest = found.last().map_or(name.first, |last| last.header.stamp.sequence + 1);
        match format.decode(&bytes[position..]) {
            Some((header, payload)) if lowest <= header.stamp.sequence => {
                let control = if header.is_entry { None } else { Some(decode_control(payload, path)?) };
                found.push(Located { header, offset: position as u64, control });
                position += header.size();
            }
            _ => position += ALIGNMENT,
        }
    }
    Ok(found)
}
