//! The encoding of log records and segment headers: `docs/formats/metadata-log.md`.

use std::path::Path;

use memchr::memmem;
use serde::{Deserialize, Serialize};

use super::entry::{LogEntry, LogId};
use crate::error::{Error, Result};

/// The sequence number of a record. Both entries and control records are numbered.
pub(super) type Sequence = u64;

/// Size of a log record's header, which precedes its payload, in bytes.
pub(super) const RECORD_HEADER_SIZE: usize = 56;
/// Log records start at multiples of this many bytes.
pub(super) const ALIGNMENT: usize = 8;
/// Size of a log segment's header, which precedes its first record, in bytes.
pub(super) const SEGMENT_HEADER_SIZE: usize = 64;

const RECORD_MAGIC: [u8; 4] = *b"SCLR";
const SEGMENT_MAGIC: [u8; 8] = *b"SCMLOG\r\n";
const SEGMENT_VERSION: u16 = 1;
const TYPE_ENTRY: u8 = 1;
const TYPE_CONTROL: u8 = 2;

/// A control record: any log record other than a Raft entry. The order of the variants is part of the format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Control {
    /// The log's persistent state other than its entries, as of the start of a segment.
    State(HardState),
    /// Removes the log entries from this index on.
    Truncate(u64),
    /// Removes the entries up to and including `last`. Records below sequence number `floor` are no longer needed.
    Purge { last: LogId, floor: Sequence },
    /// Replaces the vote.
    Vote(Vec<u8>),
    /// Replaces the position of the last committed log entry.
    Committed(Option<LogId>),
}

/// The log's persistent state other than its entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct HardState {
    /// Log records below this sequence number are no longer needed.
    pub(super) floor: Sequence,
    pub(super) purged: Option<LogId>,
    pub(super) vote: Option<Vec<u8>>,
    pub(super) committed: Option<LogId>,
}

/// The sequence numbers that the log assigns to a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    pub(super) sequence: Sequence,
    /// Highest sequence number known to be acknowledged when the record was written.
    pub(super) acknowledged: Sequence,
}

/// A valid record's header: enough to index it without its payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordHeader {
    pub(super) stamp: Stamp,
    pub(super) is_entry: bool,
    pub(super) kind: u8,
    /// The id of the log entry in this record. Unused in control records.
    pub(super) id: LogId,
    pub(super) payload_length: usize,
}

impl RecordHeader {
    /// Returns the size of the record in bytes, including padding.
    pub(super) fn size(&self) -> usize {
        record_size(self.payload_length)
    }
}

/// Returns the size of a record with `payload_length` bytes of payload, including padding.
pub(super) fn record_size(payload_length: usize) -> usize {
    (RECORD_HEADER_SIZE + payload_length).next_multiple_of(ALIGNMENT)
}

/// Encodes and decodes the log records of one metadata lineage. Checksums are salted with the secret lineage id.
/// Recovery therefore cannot mistake user-chosen bytes in the payload of a damaged record for a record.
#[derive(Clone, Copy)]
pub(super) struct Records {
    salt: u32,
}

impl Records {
    pub(super) fn of_lineage(lineage_id: u128) -> Self {
        let [a, b, c, d, ..] = lineage_id.to_le_bytes();
        Self { salt: u32::from_le_bytes([a, b, c, d]) }
    }

    /// Appends an entry's record to `out`.
    pub(super) fn encode_entry(self, stamp: Stamp, entry: &LogEntry, out: &mut Vec<u8>) {
        self.encode(stamp, [TYPE_ENTRY, entry.kind], entry.id, &entry.payload, out);
    }

    /// Appends a control record to `out`.
    pub(super) fn encode_control(self, stamp: Stamp, control: &Control, out: &mut Vec<u8>) {
        let payload = postcard::to_vec(control).expect("control records always encode");
        self.encode(stamp, [TYPE_CONTROL, 0], LogId::default(), &payload, out);
    }

    fn encode(self, stamp: Stamp, type_and_kind: [u8; 2], id: LogId, payload: &[u8], out: &mut Vec<u8>) {
        let length = u32::try_from(payload.len()).expect("append refuses entries of 4 GiB");
        let start = out.len();
        out.extend_from_slice(&RECORD_MAGIC);
        out.extend_from_slice(&[0; 4]);
        out.extend_from_slice(&length.to_le_bytes());
        out.extend_from_slice(&type_and_kind);
        out.extend_from_slice(&[0; 2]);
        for number in [stamp.sequence, stamp.acknowledged, id.index, id.term, id.node] {
            out.extend_from_slice(&number.to_le_bytes());
        }
        out.extend_from_slice(payload);
        let checksum = crc_fast::crc32_iscsi(&out[start + 8..]) ^ self.salt;
        out[start + 4..start + 8].copy_from_slice(&checksum.to_le_bytes());
        out.resize(start + record_size(payload.len()), 0);
    }

    /// Returns the first aligned offset of the record magic at or after `from`. The search must be fast, because every
    /// startup scans the zeros that fill most of a new segment.
    pub(super) fn next_candidate(bytes: &[u8], mut from: usize) -> Option<usize> {
        loop {
            let found = from + memmem::find(bytes.get(from..)?, &RECORD_MAGIC)?;
            if found.is_multiple_of(ALIGNMENT) {
                return Some(found);
            }
            from = found + 1;
        }
    }

    /// Decodes the header and payload of the record at the start of `bytes`. Returns `None` if it is incomplete or
    /// invalid.
    pub(super) fn decode(self, bytes: &[u8]) -> Option<(RecordHeader, &[u8])> {
        let (header, rest) = bytes.split_first_chunk::<RECORD_HEADER_SIZE>()?;
        if header[..4] != RECORD_MAGIC {
            return None;
        }
        let number = |at: usize| u64::from_le_bytes(std::array::from_fn(|i| header[at + i]));
        let half = |at: usize| u32::from_le_bytes(std::array::from_fn(|i| header[at + i]));
        let payload_length = usize::try_from(half(8)).ok()?;
        let payload = rest.get(..payload_length)?;
        let checksum = crc_fast::crc32_iscsi(&bytes[8..RECORD_HEADER_SIZE + payload_length]) ^ self.salt;
        let is_entry = match header[12] {
            TYPE_ENTRY => true,
            TYPE_CONTROL => false,
            _ => return None,
        };
        if checksum != half(4) {
            return None;
        }
        let stamp = Stamp { sequence: number(16), acknowledged: number(24) };
        let id = LogId { index: number(32), term: number(40), node: number(48) };
        Some((RecordHeader { stamp, is_entry, kind: header[13], id, payload_length }, payload))
    }
}

/// Decodes the payload of a control record.
///
/// # Errors
///
/// [`Error::Unsupported`] for a variant of a newer version.
pub(super) fn decode_control(payload: &[u8], path: &Path) -> Result<Control> {
    postcard::from_bytes(payload)
        .map_err(|_| Error::Unsupported { what: "log control record", path: path.to_path_buf() })
}

/// The header of a segment file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentHeader {
    pub(super) generation: u32,
    pub(super) lineage_id: u128,
    pub(super) nonce: u64,
    pub(super) first: Sequence,
}

impl SegmentHeader {
    pub(super) fn encode(&self) -> [u8; SEGMENT_HEADER_SIZE] {
        let mut bytes = [0; SEGMENT_HEADER_SIZE];
        bytes[..8].copy_from_slice(&SEGMENT_MAGIC);
        bytes[8..10].copy_from_slice(&SEGMENT_VERSION.to_le_bytes());
        bytes[12..16].copy_from_slice(&self.generation.to_le_bytes());
        bytes[16..32].copy_from_slice(&self.lineage_id.to_le_bytes());
        bytes[32..40].copy_from_slice(&self.nonce.to_le_bytes());
        bytes[40..48].copy_from_slice(&self.first.to_le_bytes());
        let crc = crc_fast::crc32_iscsi(&bytes[..60]);
        bytes[60..].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    /// Decodes the header at the start of `bytes`. Returns `None` if it is damaged or truncated.
    ///
    /// # Errors
    ///
    /// [`Error::Unsupported`] for an intact header of another version.
    pub(super) fn decode(bytes: &[u8], path: &Path) -> Result<Option<Self>> {
        let Some((header, _)) = bytes.split_first_chunk::<SEGMENT_HEADER_SIZE>() else { return Ok(None) };
        let crc = u32::from_le_bytes(std::array::from_fn(|i| header[60 + i]));
        if header[..8] != SEGMENT_MAGIC || crc_fast::crc32_iscsi(&header[..60]) != crc {
            return Ok(None);
        }
        if header[8..10] != SEGMENT_VERSION.to_le_bytes() {
            return Err(Error::Unsupported { what: "log segment", path: path.to_path_buf() });
        }
        Ok(Some(Self {
            generation: u32::from_le_bytes(std::array::from_fn(|i| header[12 + i])),
            lineage_id: u128::from_le_bytes(std::array::from_fn(|i| header[16 + i])),
            nonce: u64::from_le_bytes(std::array::from_fn(|i| header[32 + i])),
            first: u64::from_le_bytes(std::array::from_fn(|i| header[40 + i])),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_records_of_the_log() {
        let mut samples = golden::Samples::new("file-log");
        let id = |index| LogId { term: 3, node: 1, index };
        let header = SegmentHeader { generation: 300, lineage_id: 1 << 100 | 5, nonce: 301, first: 302 };
        samples.add(1, "segment", header.encode());
        let (records, stamp) = (Records::of_lineage(1 << 100 | 5), Stamp { sequence: 303, acknowledged: 302 });
        let record = |write: &dyn Fn(&mut Vec<u8>)| {
            let mut bytes = Vec::new();
            write(&mut bytes);
            assert!(records.decode(&bytes).is_some());
            bytes
        };
        let entry = LogEntry { id: id(300), kind: 1, payload: b"payload".to_vec().into() };
        samples.add(1, "entry", record(&|bytes| records.encode_entry(stamp, &entry, bytes)));
        let state = HardState { floor: 300, purged: Some(id(1)), vote: Some(vec![1, 2]), committed: Some(id(2)) };
        let controls = golden::variants!(Control {
            State: [Control::State(state)],
            Truncate: [Control::Truncate(300)],
            Purge: [Control::Purge { last: id(300), floor: 301 }],
            Vote: [Control::Vote(vec![1, 2])],
            Committed: [Control::Committed(Some(id(300))), Control::Committed(None)],
        });
        for (name, control) in controls {
            samples.add(1, &name, record(&|bytes| records.encode_control(stamp, &control, bytes)));
        }
        samples.check();
    }
}
