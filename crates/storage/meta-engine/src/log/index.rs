//! The in-memory index of the log: the file position of each entry, and the cached payloads of the newest.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;

use super::entry::{LogId, LogState};
use super::record::Sequence;
use super::scan::SegmentName;

/// The position of a record in the metadata log's files, which is the same in every mirror.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) segment: SegmentName,
    pub(super) offset: u64,
    pub(super) sequence: Sequence,
    pub(super) payload_length: usize,
}

/// One entry of the log.
#[derive(Clone, Debug)]
pub(super) struct Slot {
    pub(super) id: LogId,
    pub(super) kind: u8,
    pub(super) place: Place,
    /// The cached payload of the log entry. It is present only for the newest entries.
    pub(super) payload: Option<Bytes>,
}

/// The in-memory index of the log: its entries in order of log index, without holes.
#[derive(Default)]
pub(super) struct Index {
    purged: Option<LogId>,
    slots: VecDeque<Slot>,
    /// The number of oldest log entries whose payload is not cached.
    uncached: usize,
    cached_bytes: usize,
    appended_bytes: u64,
}

impl Index {
    pub(super) fn new(purged: Option<LogId>, slots: VecDeque<Slot>) -> Self {
        let uncached = slots.len();
        Self { purged, slots, uncached, cached_bytes: 0, appended_bytes: 0 }
    }

    pub(super) fn state(&self) -> LogState {
        let last = self.slots.back().map(|slot| slot.id).or(self.purged);
        LogState { purged: self.purged, last }
    }

    /// Returns the index that the next entry must have, or `None` for a new log, which accepts any.
    pub(super) fn next(&self) -> Option<u64> {
        self.state().last.map(|last| last.index + 1)
    }

    /// Adds an entry; the caller has checked that it continues the log.
    pub(super) fn push(&mut self, slot: Slot) {
        assert!(self.next().is_none_or(|next| next == slot.id.index), "the log has no holes");
        self.cached_bytes += slot.payload.as_ref().map_or(0, Bytes::len);
        self.appended_bytes += slot.place.payload_length as u64;
        self.slots.push_back(slot);
    }

    /// Evicts the oldest payloads until at most `bytes` remain cached. Never evicts records after `acknowledged`.
    pub(super) fn shrink_cache(&mut self, bytes: usize, acknowledged: Sequence) {
        while bytes < self.cached_bytes {
            match self.slots.get_mut(self.uncached) {
                Some(slot) if slot.place.sequence <= acknowledged => {
                    self.cached_bytes -= slot.payload.take().map_or(0, |payload| payload.len());
                    self.uncached += 1;
                }
                _ => return,
            }
        }
    }

    /// Removes the entries from `index` on.
    pub(super) fn truncate(&mut self, index: u64) {
        while self.slots.back().is_some_and(|slot| index <= slot.id.index) {
            let slot = self.slots.pop_back().expect("checked non-empty above");
            self.cached_bytes -= slot.payload.map_or(0, |payload| payload.len());
        }
        self.uncached = self.uncached.min(self.slots.len());
    }

    /// Removes the entries up to and including `last`, which may be past the end of the log.
    pub(super) fn purge(&mut self, last: LogId) {
        while self.slots.front().is_some_and(|slot| slot.id.index <= last.index) {
            let slot = self.slots.pop_front().expect("checked non-empty above");
            self.cached_bytes -= slot.payload.map_or(0, |payload| payload.len());
            self.uncached = self.uncached.saturating_sub(1);
        }
        if self.purged.is_none_or(|purged| purged.index < last.index) {
            self.purged = Some(last);
        }
    }

    /// Returns the oldest entry.
    pub(super) fn first(&self) -> Option<&Slot> {
        self.slots.front()
    }

    /// Returns the newest entry whose record is not after `sequence`.
    pub(super) fn last_up_to(&self, sequence: Sequence) -> Option<LogId> {
        let count = self.slots.partition_point(|slot| slot.place.sequence <= sequence);
        count.checked_sub(1).map(|position| self.slots[position].id)
    }

    /// Returns the entries of `range` that the log holds.
    pub(super) fn range(&self, range: &Range<u64>) -> impl Iterator<Item = &Slot> {
        let first = self.slots.front().map_or(0, |slot| slot.id.index);
        let position = |index: u64| {
            let position = usize::try_from(index.saturating_sub(first)).unwrap_or(usize::MAX);
            position.min(self.slots.len())
        };
        let (start, end) = (position(range.start), position(range.end));
        self.slots.range(start.min(end)..end)
    }

    /// Returns the total size of the payloads of all log entries ever added, in bytes.
    pub(super) fn appended_bytes(&self) -> u64 {
        self.appended_bytes
    }
}
