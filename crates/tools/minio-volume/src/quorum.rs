//! [`Ballot`]: decides from the records of one set's drives which versions of a key exist. No I/O.

use std::collections::BTreeMap;

use crate::drives::Set;
use crate::record::{Entries, Record, Write};
use crate::shards::Shard;

/// The records of one key in one set.
#[derive(Default)]
pub(crate) struct Ballot {
    writes: BTreeMap<Write, Votes>,
    /// The drives whose `xl.meta` exists but cannot be decoded.
    pub(crate) unreadable: Vec<usize>,
}

#[derive(Default)]
struct Votes {
    position: usize,
    shards: Vec<Shard>,
    /// The number of drives for each `MetaUsr` and `MetaSys`.
    metadata: BTreeMap<Entries, BTreeMap<Entries, usize>>,
}

/// A write of which some drive has a record.
pub(crate) struct Candidate {
    pub(crate) write: Write,
    pub(crate) verdict: Verdict,
    /// The position in `xl.meta`, which orders versions of equal times.
    pub(crate) position: usize,
    pub(crate) user: Entries,
    pub(crate) system: Entries,
    pub(crate) shards: Vec<Shard>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Verdict {
    /// The version was never acknowledged, or it was deleted or replaced.
    Leftover,
    /// The version has no read quorum, but it may have had a write quorum, here or in another deployment.
    Lost,
    /// The version exists, but its two most frequent sets of tags and locks have equal votes.
    Tied,
    Agreed,
}

impl Ballot {
    pub(crate) fn add(&mut self, position: usize, record: Record, shard: Shard) {
        let votes = self.writes.entry(record.write).or_default();
        if votes.shards.iter().all(|known| known.drive != shard.drive) {
            votes.position = position;
            votes.shards.push(shard);
            *votes.metadata.entry(record.user).or_default().entry(record.system).or_default() += 1;
        }
    }

    /// Returns whether an acknowledged version could be without any readable record.
    pub(crate) fn is_blind(&self, set: &Set) -> bool {
        set.majority() <= self.possible_count(set, &[])
    }

    pub(crate) fn decide(mut self, set: &Set) -> Vec<Candidate> {
        let writes = std::mem::take(&mut self.writes);
        writes.into_iter().map(|(write, votes)| self.candidate(set, write, votes)).collect()
    }

    fn candidate(&self, set: &Set, write: Write, votes: Votes) -> Candidate {
        let Votes { position, shards, metadata } = votes;
        let total = |systems: &BTreeMap<Entries, usize>| systems.values().sum::<usize>();
        let mut ranking = Vec::from_iter(metadata);
        ranking.sort_by_key(|(_, systems)| total(systems));
        let (user, systems) = ranking.pop().expect("a write has a vote");
        let is_tied = ranking.last().is_some_and(|(_, second)| total(second) == total(&systems));
        let (system, _) = systems.into_iter().max_by_key(|(_, count)| *count).expect("a write has a vote");

        let mut candidate = Candidate { write, verdict: Verdict::Leftover, position, user, system, shards };
        let is_deleted = candidate.is_purged() || candidate.system.contains_key("free-version");
        let data_count = candidate.write.layout.as_ref().map_or(0, |layout| layout.geometry.data_count());
        let has_data = 0 < candidate.write.stored_size() && !candidate.is_tiered();
        let read_quorum = if has_data { data_count } else { set.half() };
        let write_quorum = data_count.max(set.majority());
        // A failed write of this set has one shard for each of its drives.
        let is_foreign = candidate.write.layout.as_ref().is_some_and(|it| it.geometry.shard_count() != set.drive_count);
        if !is_deleted && read_quorum <= candidate.shards.len() {
            candidate.verdict = if is_tied { Verdict::Tied } else { Verdict::Agreed };
        } else if !is_deleted && (is_foreign || write_quorum <= self.possible_count(set, &candidate.shards)) {
            candidate.verdict = Verdict::Lost;
        }
        candidate
    }

    /// Counts the drives that may have had a record: those of `shards`, and the missing, healing and unreadable ones.
    fn possible_count(&self, set: &Set, shards: &[Shard]) -> usize {
        let readable = set.complete.iter().filter(|drive| !self.unreadable.contains(drive));
        set.drive_count - readable.filter(|drive| shards.iter().all(|shard| shard.drive != **drive)).count()
    }
}

impl Candidate {
    /// Returns whether a client has deleted the version, and MinIO keeps it until the deletion is replicated.
    pub(crate) fn is_purged(&self) -> bool {
        self.system.get("purgestatus").is_some_and(|status| !status.is_empty())
    }

    pub(crate) fn is_tiered(&self) -> bool {
        self.system.get("transition-status").is_some_and(|status| status == b"complete")
    }

    /// Returns whether enough drives have a file for each part.
    pub(crate) fn has_shards(&self) -> bool {
        let Some(layout) = &self.write.layout else { return true };
        layout.parts.iter().filter(|part| 0 < part.size).all(|part| {
            layout.geometry.data_count() <= self.shards.iter().filter_map(|shard| shard.locate(part)).count()
        })
    }
}
