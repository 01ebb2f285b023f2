//! State shared by the log's callers and its writers.

use std::collections::BTreeMap;
use std::sync::Arc;

use env::{Clock, UnixMillis};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::entry::{LogEntry, LogId};
use super::index::{Index, Place, Slot};
use super::record::{
    Control, HardState, RECORD_HEADER_SIZE, Records, SEGMENT_HEADER_SIZE, SegmentHeader, Sequence, Stamp, record_size,
};
use super::scan::SegmentName;
use super::stream::{Operation, Stream};
use bytes::Bytes;

/// An extra segment takes the free space divided by `EXTRA_SPACE_SHARE`, or the usual size divided by
/// `EXTRA_SIZE_SHARE` if that is more. It never exceeds the usual size, or half of the free space.
const EXTRA_SPACE_SHARE: u64 = 8;
const EXTRA_SIZE_SHARE: u64 = 16;

pub(super) struct Shared {
    pub(super) state: Mutex<State>,
    /// The notification on which the log's writers wait for queued operations.
    pub(super) work: Notify,
    /// The notification on which appenders wait for space in the log's write queue.
    pub(super) space: Notify,
    pub(super) clock: Arc<dyn Clock>,
}

/// The log as its callers see it, and the stream of operations that persists it.
pub(super) struct State {
    pub(super) index: Index,
    pub(super) vote: Option<Bytes>,
    pub(super) committed: Option<LogId>,
    /// Whether the `committed` position has changed since it was last queued for writing to the mirrors.
    pub(super) committed_is_new: bool,
    pub(super) stream: Stream,
    /// The number of mirrors waiting for disk space for the next segment.
    pub(super) full_mirrors: usize,
    /// Start time of the last scrub that left every copy intact.
    pub(super) reread: Option<UnixMillis>,
    pub(super) tail: Tail,
}

/// The position in the log's segment files at which the next record is written.
pub(super) struct Tail {
    pub(super) format: Records,
    pub(super) lineage_id: u128,
    pub(super) generation: u32,
    pub(super) nonce: u64,
    pub(super) segment_size: u64,
    /// All segments of the log, with the open one last. Empty until the first segment is started.
    pub(super) segments: Vec<SegmentName>,
    /// The size of each segment that was started since the log was opened, by its first record.
    pub(super) sizes: BTreeMap<Sequence, u64>,
    pub(super) floor: Sequence,
    /// Sequence number of the next record.
    pub(super) next: Sequence,
    /// Offset of the next record in the open segment.
    pub(super) offset: u64,
    /// Offset at which the open log segment ends.
    pub(super) end: u64,
}

impl Tail {
    pub(super) fn open_segment(&self) -> SegmentName {
        *self.segments.last().expect("opening the log starts a segment")
    }
}

impl State {
    /// Adds `entries` to the log's index, and queues them for writing to the mirrors.
    pub(super) fn append(&mut self, entries: Vec<LogEntry>) {
        if self.committed_is_new {
            self.committed_is_new = false;
            self.control(&Control::Committed(self.committed));
        }
        let acknowledged = self.stream.acknowledged();
        let mut bytes = Vec::with_capacity(entries.iter().map(|entry| record_size(entry.payload.len())).sum());
        let mut start = self.tail.offset;
        for entry in entries {
            let size = record_size(entry.payload.len()) as u64;
            if self.tail.end < self.tail.offset + size {
                self.write(start, std::mem::take(&mut bytes));
                self.begin_segment(size);
                start = self.tail.offset;
            }
            let place = Place {
                segment: self.tail.open_segment(),
                offset: self.tail.offset,
                sequence: self.tail.next,
                payload_length: entry.payload.len(),
            };
            self.tail.format.encode_entry(Stamp { sequence: self.tail.next, acknowledged }, &entry, &mut bytes);
            self.tail.offset += size;
            self.tail.next += 1;
            self.index.push(Slot { id: entry.id, kind: entry.kind, place, payload: Some(entry.payload) });
        }
        self.write(start, bytes);
    }

    /// Queues a control record of the log for writing to the mirrors.
    pub(super) fn control(&mut self, control: &Control) {
        let stamp = |tail: &Tail, stream: &Stream| Stamp { sequence: tail.next, acknowledged: stream.acknowledged() };
        let mut bytes = Vec::new();
        self.tail.format.encode_control(stamp(&self.tail, &self.stream), control, &mut bytes);
        if self.tail.end < self.tail.offset + bytes.len() as u64 {
            // Encode the record again, because the new segment's first record takes its sequence number.
            self.begin_segment(bytes.len() as u64);
            bytes.clear();
            self.tail.format.encode_control(stamp(&self.tail, &self.stream), control, &mut bytes);
        }
        let start = self.tail.offset;
        self.tail.offset += bytes.len() as u64;
        self.tail.next += 1;
        self.write(start, bytes);
    }

    fn write(&mut self, offset: u64, bytes: Vec<u8>) {
        if !bytes.is_empty() {
            let last = self.tail.next - 1;
            self.stream.push(Operation::Write { offset, bytes: bytes.into(), last });
        }
    }

    /// Starts a segment with space for at least `payload` bytes after its initial state record.
    pub(super) fn begin_segment(&mut self, payload: u64) {
        self.begin_segment_of(self.tail.segment_size, payload);
    }

    /// Starts a segment for a start or a change of the mirrors. The admission of commands has left no space for it, so
    /// it is shorter on nearly full disks.
    pub(super) fn begin_extra_segment(&mut self) {
        let available = self.stream.counted_mirrors().map(|mirror| mirror.available()).min().unwrap_or(u64::MAX);
        let full_size = self.tail.segment_size;
        let size = (available / EXTRA_SPACE_SHARE).clamp(full_size / EXTRA_SIZE_SHARE, full_size);
        self.begin_segment_of(size.min(available / 2), 0);
    }

    fn begin_segment_of(&mut self, size_min: u64, payload: u64) {
        let name = SegmentName { first: self.tail.next, generation: self.tail.generation };
        let header = SegmentHeader {
            generation: self.tail.generation,
            lineage_id: self.tail.lineage_id,
            nonce: self.tail.nonce,
            first: self.tail.next,
        };
        let mut bytes = header.encode().to_vec();
        let state = Control::State(HardState {
            floor: self.tail.floor,
            purged: self.index.state().purged,
            vote: self.vote.as_ref().map(|vote| vote.to_vec()),
            committed: self.committed,
        });
        let stamp = Stamp { sequence: self.tail.next, acknowledged: self.stream.acknowledged() };
        self.tail.format.encode_control(stamp, &state, &mut bytes);
        assert!(SEGMENT_HEADER_SIZE + RECORD_HEADER_SIZE < bytes.len(), "a segment starts with header and state");
        self.tail.segments.push(name);
        self.tail.offset = bytes.len() as u64;
        self.tail.end = size_min.max(self.tail.offset + payload);
        self.tail.next += 1;
        let size = self.tail.end;
        self.tail.sizes.insert(name.first, size);
        self.stream.push(Operation::Begin { name, size, bytes: bytes.into(), last: self.tail.next - 1 });
    }
}
