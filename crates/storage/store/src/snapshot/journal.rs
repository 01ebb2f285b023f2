//! [`Journal`]: the document that records a bucket's restores and merges between requests (decision 0019).
//!
//! It stores the runs, from which `--undo` chooses its snapshot, and the merge bases of each fork.

use std::collections::{BTreeMap, BTreeSet};

use meta::{View, query, warehouse};
use serde::{Deserialize, Serialize};

use super::bases::BaseHistory;
use super::range::KeyRange;
use super::{KeySelection, Snapshot, SnapshotKind};
use crate::bucket::{Bucket, BucketId};

/// The name prefix of the metadata document that stores a bucket's journal of restores and merges. The bucket id
/// follows.
pub(super) const NAME_PREFIX: &str = "restores/";
/// The format version of the journal, stored in the first byte of its document.
const VERSION: u8 = 1;
/// Maximum number of restores and merges that a journal records. A finished one is kept only while it has or
/// restores an undo snapshot.
const RUN_COUNT_MAX: usize = 100;
/// The last attempts of a run that it remembers even if they have changed nothing, because they may still be running.
const RECENT_ATTEMPTS: usize = 8;

/// The journal of the restores and merges of one bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Journal {
    /// The merge leases, followed by the restores and merges in the order of their last requests.
    runs: Vec<Run>,
    /// The merge bases, by relative. The entry of the bucket itself is its [fork point](Journal::fork_point).
    pub(super) forks: BTreeMap<BucketId, BaseHistory>,
    /// The newest undo snapshot that the journal accounts for.
    known_undo: Option<BucketId>,
}

/// A restore or a merge, with all attempts to complete it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Run {
    source: BucketId,
    scope: KeyRange,
    /// The name of the undo snapshot of each attempt, the oldest first. An attempt that changes nothing takes none.
    attempts: Vec<String>,
    /// The snapshot of the fork that all pages of the last attempt merge.
    pub(super) pinned: Option<BucketId>,
    /// Whether the last attempt of the restore or merge has skipped a key.
    has_skipped: bool,
    pub(super) is_finished: bool,
}

/// The right to execute one request of a restore, a merge or a fork: the holder and its number of renewals. It is
/// stored as an unfinished run with an empty key range, with these two values as its attempts.
pub(super) type Lease = [String; 2];

/// Identifies the restore or merge (the run), and the attempt of it, to which a request belongs.
#[derive(Clone, Debug)]
pub struct Attempt {
    source: BucketId,
    scope: KeyRange,
    pub(super) undo: String,
    is_first_page: bool,
}

impl Attempt {
    /// Describes a request that restores or merges `selection` from `source`, and names its undo snapshot `undo`.
    pub fn new(source: &Bucket, selection: &KeySelection, undo: String) -> Self {
        let is_first_page = !matches!(selection, KeySelection::Page { after: Some(_), .. });
        Self { source: source.id, scope: KeyRange::scope(selection), undo, is_first_page }
    }
}

impl Journal {
    /// Returns the name of the metadata document that stores the journal of `bucket`.
    pub(super) fn name(bucket: BucketId) -> String {
        format!("{NAME_PREFIX}{}", bucket.0)
    }

    /// Returns the journal of `bucket`, and the version of its document if there is one.
    pub(super) fn read(view: &dyn View, bucket: BucketId) -> meta::Result<(Self, Option<u64>)> {
        let Some(document) = query::document(view, &Self::name(bucket))? else { return Ok((Self::default(), None)) };
        let journal = Self::decode(&document.value);
        Ok((journal.ok_or(meta::Error::Inconsistent("a restore journal cannot be decoded"))?, Some(document.version)))
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes.strip_prefix(&[VERSION])?).ok()
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        postcard::to_vec(&(VERSION, self)).expect("a journal can always be encoded")
    }

    /// Invalidates the merge bases if an undo snapshot shows a restore or a merge by a release without a journal.
    pub(super) fn reconcile(&mut self, bucket: BucketId, snapshots: &[Snapshot]) {
        let fork_point = self.fork_point(bucket);
        for snapshot in snapshots.iter().filter(|snapshot| snapshot.kind == SnapshotKind::Undo) {
            let id = Some(snapshot.bucket.id);
            if self.known_undo < id && !self.has_attempt(snapshot.name()) {
                self.forks.values_mut().for_each(|history| history.invalidate(fork_point, id));
            }
            self.known_undo = self.known_undo.max(id);
        }
    }

    /// Returns the forks that may have snapshots that were taken for merges into this bucket.
    pub(super) fn sources(&self) -> BTreeSet<BucketId> {
        let pinning = self.runs.iter().filter(|run| run.pinned.is_some()).map(|run| run.source);
        self.forks.keys().copied().chain(pinning).collect()
    }

    fn has_attempt(&self, undo: &str) -> bool {
        self.runs.iter().flat_map(|run| &run.attempts).any(|name| name == undo)
    }

    /// Returns the version of the parent from which `bucket` was forked. `bucket` must be the owner of this journal.
    pub(super) fn fork_point(&self, bucket: BucketId) -> Option<BucketId> {
        self.forks.get(&bucket).map(|history| history.current.at(""))
    }

    /// Returns whether a merge needs the snapshot `base` of a fork.
    pub(super) fn uses(&self, base: BucketId) -> bool {
        self.runs.iter().any(|run| run.pinned == Some(base)) || self.forks.values().any(|history| history.uses(base))
    }

    /// Returns whether the merge base of `key` for `relative` has advanced since the bucket's snapshot `snapshot`.
    pub(super) fn has_merged_since(&self, snapshot: BucketId, relative: BucketId, key: &str) -> bool {
        self.forks.get(&relative).is_some_and(|history| history.in_snapshot(snapshot).at(key) < history.current.at(key))
    }

    /// Returns the restore or merge of which `attempt` is the last attempt.
    pub(super) fn run(&self, attempt: &Attempt) -> Option<&Run> {
        self.runs.iter().rfind(|run| run.is_for(attempt) && run.attempts.last() == Some(&attempt.undo))
    }

    /// Returns the snapshot of the fork that the merge of `attempt` copies from. A concurrent attempt may have taken
    /// it.
    pub(super) fn pinned(&self, attempt: &Attempt) -> Option<BucketId> {
        self.runs.iter().rfind(|run| run.is_for(attempt) && run.attempts.contains(&attempt.undo))?.pinned
    }

    /// Returns the holder of the lease for merging `fork`, and its number of renewals.
    pub(super) fn lease(&self, fork: BucketId) -> Option<Lease> {
        self.runs.iter().find(|run| run.is_lease() && run.source == fork)?.lease()
    }

    /// Returns all leases. Only release 0.7 leaves more than one.
    pub(super) fn leases(&self) -> Vec<Lease> {
        self.runs.iter().filter_map(Run::lease).collect()
    }

    /// Removes the leases for which `is_expired` returns true.
    pub(super) fn remove_leases(&mut self, is_expired: impl Fn(&Lease) -> bool) {
        self.runs.retain(|run| run.lease().is_none_or(|lease| !is_expired(&lease)));
    }

    /// Replaces or removes the lease for merging `fork`.
    pub(super) fn set_lease(&mut self, fork: BucketId, lease: Option<Lease>) {
        self.runs.retain(|run| !run.is_lease() || run.source != fork);
        if let Some(lease) = lease {
            let scope = KeyRange { start: String::new(), end: Some(String::new()) };
            self.runs.insert(0, Run { attempts: lease.into(), ..Run::new(fork, scope) });
        }
    }

    /// Records a request in the journal, and returns its restore or merge. An unfinished one with the same source and
    /// key range is continued.
    pub(super) fn enter(&mut self, attempt: &Attempt, snapshots: &[Snapshot]) -> &mut Run {
        let is_last = |run: &Run| run.attempts.last() == Some(&attempt.undo);
        let index = self.runs.iter().rposition(|run| run.is_for(attempt) && (!run.is_finished || is_last(run)));
        let mut run = match index {
            None => Run::new(attempt.source, attempt.scope.clone()),
            // A copy keeps the earlier attempts before the run that has stopped them.
            Some(index) if self.is_opposed(index, snapshots) => {
                let stopped = Run { pinned: None, is_finished: true, ..self.runs[index].clone() };
                std::mem::replace(&mut self.runs[index], stopped)
            }
            Some(index) => self.runs.remove(index),
        };
        if !is_last(&run) {
            // Requests of concurrent merge attempts alternate, so the attempts share the snapshot of the fork that the
            // newer one took.
            run.pinned = run.pinned.filter(|_| run.attempts.contains(&attempt.undo));
            let mut seen = BTreeSet::new();
            run.attempts.retain(|name| seen.insert(name.clone()));
            let recent = run.attempts.split_off(run.attempts.len().saturating_sub(RECENT_ATTEMPTS));
            run.attempts.retain(|name| undo_snapshot(snapshots, name).is_some());
            run.attempts.extend(recent);
            run.attempts.push(attempt.undo.clone());
        }
        run.has_skipped &= !attempt.is_first_page;
        run.is_finished = false;
        self.runs.push(run);
        self.runs.last_mut().expect("a run was just added")
    }

    /// Reopens the last restore or merge if it has the same source and key range, so that `attempt` continues it even
    /// if it was finished.
    pub(super) fn reopen(&mut self, attempt: &Attempt) {
        if let Some(run) = self.runs.last_mut().filter(|run| run.is_for(attempt)) {
            run.is_finished = false;
        }
    }

    /// Records that `attempt` has skipped a key, so that its restore or merge stays unfinished.
    pub(super) fn skip(&mut self, attempt: &Attempt, snapshots: &[Snapshot]) {
        self.enter(attempt, snapshots).has_skipped = true;
    }

    /// Records the last page of a merge. A complete merge finishes the merges of the same source within its key range,
    /// and its own undos.
    pub(super) fn finish_merge(&mut self, attempt: &Attempt, snapshots: &[Snapshot]) {
        let own = self.enter(attempt, snapshots).undo_snapshots(snapshots);
        let undos: BTreeSet<BucketId> = own.map(|snapshot| snapshot.bucket.id).collect();
        self.finish(attempt, snapshots, |run| run.source == attempt.source || undos.contains(&run.source));
    }

    /// Records the last page of a restore. A complete restore sets all keys of its range, and so finishes all restores
    /// and merges within that range.
    pub(super) fn finish_restore(&mut self, attempt: &Attempt, snapshots: &[Snapshot]) {
        self.finish(attempt, snapshots, |_| true);
    }

    fn finish(&mut self, attempt: &Attempt, snapshots: &[Snapshot], supersedes: impl Fn(&Run) -> bool) {
        if !self.enter(attempt, snapshots).has_skipped {
            let runs = self.runs.iter_mut().filter(|run| !run.is_lease());
            for run in runs.filter(|run| attempt.scope.covers(&run.scope) && supersedes(run)) {
                (run.is_finished, run.pinned) = (true, None);
            }
        }
    }

    /// Returns the snapshot that `--undo` restores: the undo snapshot of the last restore or merge that includes a key
    /// of `scope`.
    pub(super) fn undo_target<'a>(&self, scope: &KeyRange, snapshots: &'a [Snapshot]) -> Option<&'a Snapshot> {
        let newest = snapshots.iter().rfind(|snapshot| snapshot.kind == SnapshotKind::Undo)?;
        // The journal omits the restores and merges of older releases, so use the newest undo snapshot if it is not
        // recorded.
        if !self.has_attempt(newest.name()) {
            return Some(newest);
        }
        let mut runs = self.runs.iter().rev().filter(|run| run.scope.overlaps(scope));
        let (run, first) = runs.find_map(|run| Some((run, run.first_snapshot(snapshots)?)))?;
        // If the last restore was an interrupted undo, it is repeated rather than undone in turn.
        let is_undone = |snapshot: &&Snapshot| snapshot.bucket.id == run.source && snapshot.kind == SnapshotKind::Undo;
        snapshots.iter().find(is_undone).filter(|_| !run.is_finished).or(Some(first))
    }

    /// Returns whether an opposing run has made a request since the last one of `attempt`.
    pub(super) fn is_undone(&self, attempt: &Attempt, snapshots: &[Snapshot]) -> bool {
        let named = self.runs.iter().position(|run| run.is_for(attempt) && run.attempts.contains(&attempt.undo));
        // Enough concurrent attempts remove the name of one that has changed nothing.
        let unnamed = || self.runs.iter().rposition(|run| run.is_for(attempt) && !attempt.is_first_page);
        named.or_else(unnamed).is_some_and(|index| self.is_opposed(index, snapshots))
    }

    /// Returns whether an opposing run follows the run at `index`. Two runs oppose each other if they share keys, and
    /// one restores an undo snapshot of the other, or of a run with the other's source and some of its keys.
    fn is_opposed(&self, index: usize, snapshots: &[Snapshot]) -> bool {
        let undoes = |undo: &Run, done: &Run| {
            let repetitions = self.runs.iter().filter(|run| run.source == done.source && run.may_share_keys(done));
            repetitions.flat_map(|run| run.undo_snapshots(snapshots)).any(|it| it.bucket.id == undo.source)
        };
        let own = &self.runs[index];
        let mut later = self.runs[index + 1..].iter();
        later.any(|later| own.may_share_keys(later) && (undoes(later, own) || undoes(own, later)))
    }

    /// Returns the source, the keys and the first undo snapshot of each unfinished restore or merge that has one. The
    /// undo of such a run is omitted, because its own undo would restore the half-done state.
    pub(super) fn unfinished<'a>(&self, snapshots: &'a [Snapshot]) -> Vec<(BucketId, KeySelection, &'a Snapshot)> {
        let open = self.runs.iter().filter(|run| !run.is_finished && !run.is_lease());
        let mut open = Vec::from_iter(
            open.filter_map(|run| Some((run.source, run.scope.selection(), run.first_snapshot(snapshots)?))),
        );
        let undos: BTreeSet<BucketId> = open.iter().map(|(_, _, undo)| undo.bucket.id).collect();
        open.retain(|(source, _, _)| !undos.contains(source));
        open
    }

    /// Removes the restores, merges and merge bases that no later request can need from the journal.
    pub(super) fn prune(&mut self, snapshots: &[Snapshot]) {
        // An undo that has changed nothing has no snapshot, but must still stop the run that it opposes.
        let is_undo =
            |run: &Run| snapshots.iter().any(|it| it.kind == SnapshotKind::Undo && it.bucket.id == run.source);
        self.runs.retain(|run| !run.is_finished || run.first_snapshot(snapshots).is_some() || is_undo(run));
        let leases = self.runs.iter().take_while(|run| run.is_lease()).count();
        self.runs.drain(leases..self.runs.len().saturating_sub(RUN_COUNT_MAX).max(leases));
        let ids: BTreeSet<BucketId> = snapshots.iter().map(|snapshot| snapshot.bucket.id).collect();
        self.forks.values_mut().for_each(|history| history.prune(&ids));
    }
}

impl Run {
    fn new(source: BucketId, scope: KeyRange) -> Self {
        Self { source, scope, attempts: Vec::new(), pinned: None, has_skipped: false, is_finished: false }
    }

    /// Returns the undo snapshot that has the bucket's state before the first attempt that changed anything.
    pub(super) fn first_snapshot<'a>(&self, snapshots: &'a [Snapshot]) -> Option<&'a Snapshot> {
        self.undo_snapshots(snapshots).next()
    }

    /// Returns the undo snapshots of the attempts, in their order.
    pub(super) fn undo_snapshots<'a>(&self, snapshots: &'a [Snapshot]) -> impl Iterator<Item = &'a Snapshot> {
        self.attempts.iter().filter_map(|name| undo_snapshot(snapshots, name))
    }

    /// The scope of a run for one table is a key in the catalog, and omits the table's files.
    fn may_share_keys(&self, other: &Self) -> bool {
        self.scope.overlaps(&other.scope)
            || [self, other].iter().any(|run| run.scope.start.starts_with(warehouse::PREFIX))
    }

    fn is_lease(&self) -> bool {
        self.scope.end.as_deref() == Some("")
    }

    fn lease(&self) -> Option<Lease> {
        self.is_lease().then(|| self.attempts.clone())?.try_into().ok()
    }

    fn is_for(&self, attempt: &Attempt) -> bool {
        self.source == attempt.source && self.scope == attempt.scope
    }
}

/// Returns the undo snapshot called `name`.
pub(super) fn undo_snapshot<'a>(snapshots: &'a [Snapshot], name: &str) -> Option<&'a Snapshot> {
    snapshots.iter().find(|snapshot| snapshot.kind == SnapshotKind::Undo && snapshot.name() == name)
}

#[cfg(test)]
mod tests {
    use super::super::bases::{Bases, Settled};
    use super::*;

    #[test]
    fn golden_journal() {
        let scope = KeyRange { start: "a/".to_owned(), end: Some("a0".to_owned()) };
        let attempt = Attempt { source: BucketId(2), scope, undo: "u".to_owned(), is_first_page: true };
        let mut journal = Journal { known_undo: Some(BucketId(5)), ..Journal::default() };
        journal.enter(&attempt, &[]).pinned = Some(BucketId(4));
        journal.skip(&attempt, &[]);
        let settled = Settled { range: &attempt.scope, except: BTreeSet::new() };
        journal.forks.entry(BucketId(2)).or_default().advance(&Bases::all(BucketId(4)), &settled, Some(BucketId(5)));
        assert_eq!(Journal::decode(&journal.encode()), Some(journal.clone()));
        let mut samples = golden::Samples::new("document-restores");
        samples.add(7, &Journal::name(BucketId(1)), journal.encode());
        samples.check();
    }
}
