//! [`Ballot`]: decides from the records of one set's drives which versions of a key exist. No I/O.
//!
//! Invariant: a version that MinIO serves or heals is never a leftover. `docs/formats/minio-volume.md` has the rules.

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
    /// The number of drives for each `MetaUsr` and `MetaSys`. The first entry is that of the first drive.
    metadata: Vec<(Entries, BTreeMap<Entries, usize>)>,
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
    /// The version has no read quorum, but its ID may have had a write quorum, here or in another deployment.
    Lost,
    /// The version exists, but its two most frequent sets of tags and locks have equal votes, or may both have had a
    /// majority with the drives that cannot vote. The stricter lock decides, then the votes, and then the first drive.
    Tied,
    Agreed,
}

impl Ballot {
    /// Adds a record. The drives must vote in the order of their set.
    pub(crate) fn add(&mut self, position: usize, record: Record, shard: Shard) {
        let votes = self.writes.entry(record.write).or_default();
        if votes.shards.iter().all(|known| known.drive != shard.drive) {
            votes.position = position;
            votes.shards.push(shard);
            match votes.metadata.iter_mut().find(|(user, _)| *user == record.user) {
                Some((_, systems)) => *systems.entry(record.system).or_default() += 1,
                None => votes.metadata.push((record.user, [(record.system, 1)].into())),
            }
        }
    }

    /// Returns whether an acknowledged version could be without any readable record.
    pub(crate) fn is_blind(&self, set: &Set) -> bool {
        set.majority() <= self.possible_count(set, &[])
    }

    pub(crate) fn decide(mut self, set: &Set) -> Vec<Candidate> {
        let mut ids = BTreeMap::<String, Vec<Candidate>>::new();
        let unknown_count = self.possible_count(set, &[]);
        for (write, votes) in std::mem::take(&mut self.writes) {
            ids.entry(write.id.clone()).or_default().push(votes.count(write, unknown_count, set.majority()));
        }
        ids.into_values().flat_map(|writes| self.judge(set, writes)).collect()
    }

    /// Gives the writes of one version ID their verdicts.
    fn judge(&self, set: &Set, mut writes: Vec<Candidate>) -> Vec<Candidate> {
        if !writes.iter().any(|write| write.has_quorum(set)) {
            writes = merge_equal_bodies(writes);
        }
        let is_settled = writes.iter().any(|write| write.has_quorum(set));
        let drives = Vec::from_iter(writes.iter().flat_map(|write| &write.shards).map(|shard| shard.drive));
        let possible_count = self.possible_count(set, &drives);
        for candidate in &mut writes {
            let is_deleted = candidate.is_purged() || candidate.system.contains_key("free-version");
            let geometry = candidate.write.layout.as_ref().map(|layout| layout.geometry);
            let write_quorum = geometry.map_or(0, |geometry| geometry.data_count()).max(set.majority());
            // A failed write of this set has one shard for each of its drives.
            let is_foreign = geometry.is_some_and(|geometry| geometry.shard_count() != set.drive_count);
            if is_deleted {
                candidate.verdict = Verdict::Leftover;
            } else if !candidate.has_quorum(set) {
                let is_lost = is_foreign || (!is_settled && write_quorum <= possible_count);
                candidate.verdict = if is_lost { Verdict::Lost } else { Verdict::Leftover };
            }
        }
        writes
    }

    /// Counts the drives that may have had a record: `drives`, and the missing, healing and unreadable ones.
    fn possible_count(&self, set: &Set, drives: &[usize]) -> usize {
        let readable = set.complete.iter().filter(|drive| !self.unreadable.contains(drive));
        set.drive_count - readable.filter(|drive| !drives.contains(drive)).count()
    }
}

impl Votes {
    /// Returns the write with its most frequent metadata, and the verdict that applies if it has a quorum.
    fn count(self, write: Write, unknown_count: usize, majority: usize) -> Candidate {
        let Self { position, shards, metadata: mut ranking } = self;
        let total = |systems: &BTreeMap<Entries, usize>| systems.values().sum::<usize>();
        let reach = |systems: &BTreeMap<Entries, usize>| (total(systems) + unknown_count).min(majority);
        ranking.reverse();
        ranking.sort_by_key(|(user, systems)| (reach(systems), lock_strength(user), total(systems)));
        let (user, systems) = ranking.pop().expect("a write has a vote");
        let is_tied = ranking.last().is_some_and(|(_, second)| reach(second) == reach(&systems));
        let (system, _) = systems.into_iter().max_by_key(|(_, count)| *count).expect("a write has a vote");
        let verdict = if is_tied { Verdict::Tied } else { Verdict::Agreed };
        Candidate { write, verdict, position, user, system, shards }
    }
}

/// Orders metadata by its legal hold, the end of its retention, which MinIO stores in UTC, and its mode.
fn lock_strength(user: &Entries) -> (bool, Option<Vec<u8>>, bool) {
    let is_held = user.get("x-amz-object-lock-legal-hold").is_some_and(|hold| hold.eq_ignore_ascii_case(b"ON"));
    let is_compliance = user.get("x-amz-object-lock-mode").is_some_and(|mode| mode.eq_ignore_ascii_case(b"COMPLIANCE"));
    (is_held, user.get("x-amz-object-lock-retain-until-date").cloned(), is_compliance)
}

/// Joins the writes of one ID whose shards are interchangeable. The write of the first drive represents them.
fn merge_equal_bodies(mut writes: Vec<Candidate>) -> Vec<Candidate> {
    writes.sort_by_key(|write| write.shards.first().map(|shard| shard.drive));
    let mut merged = Vec::<Candidate>::new();
    for mut write in writes {
        match merged.iter_mut().find(|first| first.has_body_of(&write)) {
            Some(first) => {
                write.shards.retain(|shard| first.shards.iter().all(|known| known.drive != shard.drive));
                first.shards.append(&mut write.shards);
            }
            None => merged.push(write),
        }
    }
    merged
}

impl Candidate {
    fn has_quorum(&self, set: &Set) -> bool {
        let has_data = 0 < self.write.stored_size() && !self.is_tiered();
        let layout = self.write.layout.as_ref().filter(|_| has_data);
        layout.map_or(set.half(), |layout| layout.geometry.data_count()) <= self.shards.len()
    }

    /// Returns whether both are delete markers, or have one ETag, one compression and, unless empty, one layout.
    fn has_body_of(&self, other: &Self) -> bool {
        let (Some(own), Some(theirs)) = (&self.write.layout, &other.write.layout) else {
            return self.write.layout == other.write.layout;
        };
        let has_etag = self.user.get("etag").is_some_and(|etag| other.user.get("etag") == Some(etag));
        let has_compression = self.system.get("compression") == other.system.get("compression");
        has_etag && has_compression && (own == theirs || self.write.stored_size().max(other.write.stored_size()) == 0)
    }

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
