//! Tracks the writes and reads in progress, whose shards garbage collection must not delete.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meta::record::{IntentEpoch, WriteId};
use parking_lot::Mutex;
use placement::PoolId;

/// The writes of this process that are neither committed nor abandoned.
#[derive(Clone, Default)]
pub(crate) struct ActiveWrites {
    state: Arc<Mutex<WritesState>>,
}

#[derive(Default)]
struct WritesState {
    epoch: IntentEpoch,
    begun: BTreeMap<WriteId, Begun>,
    begun_count: u64,
}

struct Begun {
    epoch: IntentEpoch,
    pinned: bool,
    /// The pool that receives the write's shards, once it has been chosen.
    pool: Option<PoolId>,
}

/// A guard for one write in progress. Dropping it ends the write.
pub(crate) struct ActiveWrite {
    write_id: WriteId,
    intent_epoch: IntentEpoch,
    writes: ActiveWrites,
}

impl ActiveWrites {
    /// Starts a write in the current intent epoch.
    pub(crate) fn begin(&self, write_id: WriteId) -> ActiveWrite {
        let mut state = self.state.lock();
        let intent_epoch = state.epoch;
        state.begun_count += 1;
        state.begun.insert(write_id, Begun { epoch: intent_epoch, pinned: false, pool: None });
        ActiveWrite { write_id, intent_epoch, writes: self.clone() }
    }

    /// Raises the intent epoch of new writes to `epoch`. The epoch never decreases.
    pub(crate) fn advance(&self, epoch: IntentEpoch) {
        let mut state = self.state.lock();
        state.epoch = state.epoch.max(epoch);
    }

    /// Returns the intent epoch in which new writes start.
    pub(crate) fn epoch(&self) -> IntentEpoch {
        self.state.lock().epoch
    }

    /// Returns the active, unpinned writes that started before `epoch`. They must be pinned before `epoch` becomes the
    /// oldest one that may commit.
    pub(crate) fn unpinned_before(&self, epoch: IntentEpoch) -> Vec<(WriteId, IntentEpoch)> {
        let state = self.state.lock();
        let unpinned = state.begun.iter().filter(|(_, begun)| begun.epoch < epoch && !begun.pinned);
        unpinned.map(|(id, begun)| (*id, begun.epoch)).collect()
    }

    /// Marks a write as pinned, so that it can commit after its intent epoch. Returns `false` if it has already ended,
    /// in which case the caller must unpin it.
    pub(crate) fn set_pinned(&self, write_id: WriteId) -> bool {
        match self.state.lock().begun.get_mut(&write_id) {
            Some(begun) => {
                begun.pinned = true;
                true
            }
            None => false,
        }
    }

    /// Returns the number of active writes.
    pub(crate) fn count(&self) -> usize {
        self.state.lock().begun.len()
    }

    /// Returns the number of writes so far.
    pub(crate) fn begun_count(&self) -> u64 {
        self.state.lock().begun_count
    }

    /// Returns the pools of the active writes.
    pub(crate) fn pools(&self) -> BTreeSet<PoolId> {
        self.state.lock().begun.values().filter_map(|begun| begun.pool).collect()
    }

    /// Returns whether the write is still active.
    pub(crate) fn contains(&self, write_id: WriteId) -> bool {
        self.state.lock().begun.contains_key(&write_id)
    }
}

impl ActiveWrite {
    pub(crate) fn write_id(&self) -> WriteId {
        self.write_id
    }

    pub(crate) fn intent_epoch(&self) -> IntentEpoch {
        self.intent_epoch
    }

    /// Records the pool of the write, which delays the sealing of that pool. Call it before the first shard is written.
    pub(crate) fn set_pool(&self, pool: PoolId) {
        if let Some(begun) = self.writes.state.lock().begun.get_mut(&self.write_id) {
            begun.pool = Some(pool);
        }
    }
}

impl Drop for ActiveWrite {
    fn drop(&mut self) {
        self.writes.state.lock().begun.remove(&self.write_id);
    }
}

/// The active reads of this process, counted by the log index of the oldest view that they can use.
#[derive(Clone, Default)]
pub(crate) struct ActiveReads {
    state: Arc<Mutex<ReadsState>>,
}

#[derive(Default)]
struct ReadsState {
    readers: BTreeMap<u64, usize>,
    begun_count: u64,
}

/// A guard for one read in progress. Dropping it ends the read.
pub(crate) struct ActiveRead {
    index: u64,
    reads: ActiveReads,
}

impl ActiveReads {
    /// Registers a reader of metadata views at or after the log index `index`. Call it before taking the view.
    pub(crate) fn begin(&self, index: u64) -> ActiveRead {
        let mut state = self.state.lock();
        state.begun_count += 1;
        *state.readers.entry(index).or_insert(0) += 1;
        ActiveRead { index, reads: self.clone() }
    }

    /// Returns the number of reads so far.
    pub(crate) fn begun_count(&self) -> u64 {
        self.state.lock().begun_count
    }

    /// Returns the log index of the oldest view that a reader can still use, or `None` if there is no reader.
    pub(crate) fn oldest(&self) -> Option<u64> {
        self.state.lock().readers.keys().next().copied()
    }
}

impl Drop for ActiveRead {
    fn drop(&mut self) {
        let readers = &mut self.reads.state.lock().readers;
        if let Some(count) = readers.get_mut(&self.index) {
            *count -= 1;
            if *count == 0 {
                readers.remove(&self.index);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_keep_the_epoch_they_began_in_until_they_end() {
        let writes = ActiveWrites::default();
        let first = writes.begin(WriteId(1));
        writes.advance(IntentEpoch(4));
        let second = writes.begin(WriteId(2));
        writes.advance(IntentEpoch(3));
        assert_eq!(writes.epoch(), IntentEpoch(4));
        assert_eq!(writes.unpinned_before(IntentEpoch(4)), [(WriteId(1), IntentEpoch(0))]);
        assert!(writes.set_pinned(WriteId(1)));
        assert_eq!(writes.unpinned_before(IntentEpoch(4)), []);
        drop(first);
        assert!(!writes.set_pinned(WriteId(1)));
        assert!(writes.contains(WriteId(2)));
        assert_eq!(second.intent_epoch(), IntentEpoch(4));
    }

    #[test]
    fn a_pool_is_reported_until_its_last_write_ends() {
        let writes = ActiveWrites::default();
        let [first, second, third] = [1, 2, 3].map(|id| writes.begin(WriteId(id)));
        assert!(writes.pools().is_empty());
        first.set_pool(PoolId(4));
        second.set_pool(PoolId(4));
        third.set_pool(PoolId(0));
        drop(first);
        assert_eq!(writes.pools(), [PoolId(0), PoolId(4)].into());
        drop(second);
        assert_eq!(writes.pools(), [PoolId(0)].into());
    }

    #[test]
    fn the_oldest_reader_counts() {
        let reads = ActiveReads::default();
        let (a, b, c) = (reads.begin(5), reads.begin(3), reads.begin(3));
        drop(b);
        assert_eq!(reads.oldest(), Some(3));
        drop(c);
        assert_eq!(reads.oldest(), Some(5));
        drop(a);
        assert_eq!(reads.oldest(), None);
    }
}
