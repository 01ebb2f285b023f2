//! [`Backlog`]: the committed entries that await apply. The metadata engine prefetches their pages (decision 0014).

use std::sync::Arc;

use meta_engine::Committed;
use openraft::EntryPayload;

use super::entry::Entry;
use super::log_store::Recent;

/// The committed entries with commands that are in memory. Clones share their state.
#[derive(Clone)]
pub(super) struct Backlog {
    /// The entries of openraft's current call to apply. After a restart, `recent` lacks them.
    given: Arc<[Committed]>,
    /// The source of later entries. openraft queues a separate call for each advance of the commit index.
    recent: Recent,
}

impl Backlog {
    pub(super) fn new(given: &[Entry], recent: Recent) -> Self {
        Self { given: given.iter().filter_map(commands_of).collect(), recent }
    }

    /// Returns the first entry whose index is at least `index`.
    pub(super) fn first_from(&self, index: u64) -> Option<Committed> {
        let given = self.given.get(self.given.partition_point(|entry| entry.stamp.index < index));
        given.cloned().or_else(|| self.recent.find_committed(index, commands_of))
    }
}

fn commands_of(entry: &Entry) -> Option<Committed> {
    let EntryPayload::Normal(batch) = &entry.payload else { return None };
    Some(Committed { stamp: batch.content().stamp(entry.log_id.index), commands: batch.content().clone() })
}

#[cfg(test)]
mod tests {
    use env::UnixMillis;

    use super::*;
    use crate::raft::entry::{Batch, raft_log_id};

    fn entry(index: u64) -> Entry {
        let batch = EntryPayload::Normal(Batch::new(UnixMillis(0), Vec::new()));
        let payload = if index.is_multiple_of(2) { EntryPayload::Blank } else { batch };
        Entry { log_id: raft_log_id(meta_engine::LogId { term: 1, node: 1, index }), payload }
    }

    #[test]
    fn the_backlog_continues_beyond_the_given_entries_and_ends_at_the_commit_index() {
        let recent = Recent::default();
        (4..10).for_each(|index| recent.insert(entry(index)));
        recent.note_committed(7);
        let backlog = Backlog::new(&[entry(1), entry(2), entry(3)], recent);
        let found = [1, 2, 4, 7, 8, 20].map(|index| backlog.first_from(index).map(|entry| entry.stamp.index));
        assert_eq!(found, [Some(1), Some(3), Some(5), Some(7), None, None]);
    }
}
