//! Executes restores and merges, and records them in the [`Journal`].
//!
//! The journal records an attempt before its first change, and advances the merge bases after the changes of each page.

use std::collections::BTreeSet;

use meta::command::{DocumentState, SetDocument, SetDocuments};
use meta::{Command, Refusal, View, query};

use super::bases::Settled;
use super::journal::{Attempt, Journal, undo_snapshot};
use super::keys::NO_FORK;
use super::range::KeyRange;
use super::relatives::base_prefix;
use super::{KeyOutcome, KeySelection, Plan, Snapshot, SnapshotKind, SnapshotTerm, Snapshots, TakeSnapshot};
use crate::bucket::{Bucket, BucketId};
use crate::error::{Error, ProposeError, Result};
use crate::lifecycle::Lifecycle;

/// Maximum attempts of one compare-and-swap of a journal. Each failure means that a concurrent restore of the same
/// bucket has made progress.
const TRY_COUNT_MAX: usize = 256;
/// A journal above this size accepts no further unresolved conflicts, because each one splits a key range of merge
/// bases.
const JOURNAL_SIZE_BYTES_MAX: usize = 256 * 1024;
/// Maximum number of deleted relatives whose merge bases a journal keeps. They matter because two buckets that have
/// both merged such a relative share its changes.
const DELETED_COUNT_MAX: usize = 100;

/// A journal and the snapshots of its bucket, oldest first, from one view of the metadata.
pub(super) struct State {
    pub(super) journal: Journal,
    pub(super) version: Option<u64>,
    pub(super) snapshots: Vec<Snapshot>,
}

impl State {
    /// Reads the journal of `bucket`, and brings it up to date with the snapshots and forks that exist.
    pub(super) fn read(view: &dyn View, bucket: BucketId, found_at: u64) -> meta::Result<Self> {
        let (mut journal, version) = Journal::read(view, bucket)?;
        let mut deleted_count = 0;
        for fork in journal.forks.keys().rev().copied().filter(|fork| *fork != bucket).collect::<Vec<_>>() {
            if query::bucket_by_id(view, fork)?.is_none() {
                // A deleted fork keeps its merge lease as long as its merge bases, because a snapshot of it can still
                // be merged.
                deleted_count += 1;
                if DELETED_COUNT_MAX < deleted_count {
                    journal.set_lease(fork, None);
                    journal.forks.remove(&fork);
                }
            }
        }
        let snapshots = query::snapshots_by_age(view, bucket)?.into_iter();
        let snapshots: Vec<_> = snapshots.map(|found| Snapshot::of(found, found_at)).collect();
        journal.reconcile(bucket, &snapshots);
        journal.prune(&snapshots);
        Ok(Self { journal, version, snapshots })
    }

    /// Returns the snapshot that undoes the restore or merge of `attempt`.
    pub(super) fn undo(&self, attempt: &Attempt) -> Option<&Snapshot> {
        self.journal.run(attempt)?.first_snapshot(&self.snapshots)
    }
}

/// A restore or a merge that may have changed its bucket, and has not finished.
pub struct UnfinishedRun {
    /// The snapshot or the fork that it copies from, unless that was deleted.
    pub source: Option<Bucket>,
    /// The keys that it selects.
    pub keys: KeySelection,
    /// The name of the snapshot that undoes it.
    pub undo: String,
}

impl Snapshots<'_> {
    /// Lists the unfinished restores and merges of `bucket` that can still be undone, the latest last.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn unfinished_runs(self, bucket: &Bucket) -> Result<Vec<UnfinishedRun>> {
        let (id, reading) = (bucket.id, self.metadata.read().await?);
        let found_at = reading.index;
        let list = move |view: &dyn View| {
            let State { journal, snapshots, .. } = State::read(view, id, found_at)?;
            let describe = |(id, keys, undo): (BucketId, KeySelection, &Snapshot)| {
                let source =
                    query::bucket_by_id(view, id)?.map(|record| Bucket::of(query::Bucket { id, record }, found_at));
                Ok(UnfinishedRun { source, keys, undo: undo.name().to_owned() })
            };
            journal.unfinished(&snapshots).into_iter().map(describe).collect()
        };
        self.metadata.query_on(reading, list).await
    }

    /// Returns whether an undo of `attempt`, or a repetition of what it undoes, has begun since its last page. Its
    /// further pages would then mix both states. The caller holds the bucket's lease.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn is_undone(self, bucket: &Bucket, attempt: &Attempt) -> Result<bool> {
        let State { journal, snapshots, .. } = self.load(bucket.id).await?;
        Ok(journal.is_undone(attempt, &snapshots))
    }

    /// Returns the name of the snapshot that undoes the last restore or merge of any of `keys` in `bucket`.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn undo_target(self, bucket: &Bucket, keys: &KeySelection) -> Result<Option<String>> {
        let State { journal, snapshots, .. } = self.load(bucket.id).await?;
        Ok(journal.undo_target(&KeyRange::scope(keys), &snapshots).map(|snapshot| snapshot.name().to_owned()))
    }

    /// Calls [`Snapshots::restore`] and records it in the journal. Returns the name of the snapshot that undoes the
    /// restore.
    ///
    /// # Errors
    ///
    /// As [`Snapshots::restore`].
    pub async fn restore_whole(
        self,
        bucket: &Bucket,
        from: &Bucket,
        attempt: &Attempt,
        lifecycle: Option<Lifecycle>,
    ) -> Result<Option<String>> {
        let state = self.load(bucket.id).await?;
        if state.snapshots.iter().any(|snapshot| snapshot.name() == attempt.undo) {
            // A retried restore request completes the journal entry that the original request left open.
            let is_open = state.journal.run(attempt).is_some_and(|run| !run.is_finished);
            if is_open && undo_snapshot(&state.snapshots, &attempt.undo).is_some() {
                self.finish_whole(bucket, from, attempt).await?;
            }
            return Err(Error::BucketExists);
        }
        let (id, from_id) = (bucket.id, from.id);
        let differs = self.metadata.query(move |view| query::differ(view, id, from_id)).await?;
        let enter = |journal: &mut Journal, snapshots: &[Snapshot]| {
            // If nothing differs, continue the previous restore: its client may have been interrupted before it got the
            // response.
            if !differs {
                journal.reopen(attempt);
            }
            journal.enter(attempt, snapshots);
        };
        self.update(id, enter).await?;
        self.restore(bucket, from, &attempt.undo, lifecycle).await?;
        self.prolong_undo(id, attempt).await?;
        self.finish_whole(bucket, from, attempt).await
    }

    async fn finish_whole(self, bucket: &Bucket, from: &Bucket, attempt: &Attempt) -> Result<Option<String>> {
        let settled = Settled { range: &KeyRange::default(), except: BTreeSet::new() };
        let finish = |journal: &mut Journal, snapshots: &[Snapshot]| {
            journal.forks.values_mut().for_each(|history| history.rewind(from.id, &settled, newest(snapshots)));
            journal.finish_restore(attempt, snapshots);
        };
        Ok(self.update(bucket.id, finish).await?.undo(attempt).map(|undo| undo.name().to_owned()))
    }

    /// Returns the snapshot that `attempt` merges into `bucket`: `from` itself, or one that the first page takes of it.
    /// The caller holds the [lease](Snapshots::with_merge_lease).
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `TooManySnapshots`; `InvalidRequest` unless `from` is a related fork or a snapshot.
    pub async fn pin_source(self, bucket: &Bucket, from: &Bucket, attempt: &Attempt) -> Result<Bucket> {
        if from.snapshot_of.is_some() {
            return Ok(from.clone());
        }
        if from.origin != bucket.origin {
            return Err(Refusal::Unrelated.into());
        }
        if from.origin == from.id {
            return Err(Error::InvalidRequest(NO_FORK));
        }
        let pinned = self.load(bucket.id).await?.journal.pinned(attempt);
        if let Some(snapshot) = self.list(from).await?.into_iter().find(|snapshot| Some(snapshot.bucket.id) == pinned) {
            return Ok(snapshot.bucket);
        }
        // Free unused merge bases first, because the new snapshot counts toward the same snapshot limit. They include
        // the bases of expired undo snapshots.
        self.drop_unused_bases(bucket.id, from.id, None).await?;
        let name = format!("{}{:012x}", base_prefix(bucket.id), self.metadata.new_write_id().0 & 0xffff_ffff_ffff);
        self.take(TakeSnapshot { kind: SnapshotKind::ForkBase, ..TakeSnapshot::manual(from.id, name.clone()) }).await?;
        let snapshot = self.find(from, &name).await?.bucket;
        let pin = |journal: &mut Journal, snapshots: &[Snapshot]| {
            journal.enter(attempt, snapshots).pinned = Some(snapshot.id);
        };
        self.update(bucket.id, pin).await?;
        Ok(snapshot)
    }

    /// Executes one page of the restore or merge `attempt`. The first page that changes a key or a merge base takes the
    /// undo snapshot. Returns the name of the snapshot that undoes the operation, if there is one.
    ///
    /// # Errors
    ///
    /// As [`Snapshots::carry_out`]; `TooManySnapshots`; `InvalidRequest` for too many unresolved conflicts.
    pub async fn apply(self, plan: &mut Plan, attempt: &Attempt) -> Result<Option<String>> {
        let bucket = plan.target;
        let state = self.enter(bucket, attempt).await?;
        if plan.has(KeyOutcome::Conflict) && JOURNAL_SIZE_BYTES_MAX < state.journal.encode().len() {
            return Err(Error::InvalidRequest("Too many conflicts are unresolved. Choose a side with 'conflicts'"));
        }
        // Merge bases can change without a copy: when a conflict is resolved for the target, or equal objects are
        // restored.
        let mut after = state.journal.clone();
        record_page(&mut after, &state.snapshots, plan, attempt);
        let rewinds = plan.fork.is_none() && after.forks != state.journal.forks;
        if plan.has(KeyOutcome::Copied) || plan.has(KeyOutcome::Kept) || rewinds {
            let undo = self.take_undo(bucket, attempt).await?;
            // An object that equals a new merge base is the copy of a concurrent merge, which the fork has replaced.
            let is_merged = |key| plan.fork.is_some_and(|fork| state.journal.has_merged_since(undo.id, fork, key));
            let merged_copies = plan.untouched.iter().filter(|key| is_merged(key.as_str())).cloned().collect();
            self.skip_unsaved(plan, &undo, &merged_copies).await?;
        }
        self.carry_out(plan).await?;
        let plan = &*plan;
        let state = self.update(bucket, |journal, snapshots| record_page(journal, snapshots, plan, attempt)).await?;
        if let Some(fork) = plan.fork.filter(|_| plan.next.is_none()) {
            // Keep the fork's snapshots that are newer than the merged one, because they may belong to a concurrent
            // merge.
            self.drop_unused_bases(bucket, fork, Some(plan.source)).await?;
        }
        Ok(state.undo(attempt).map(|undo| undo.name().to_owned()))
    }

    pub(super) async fn enter(self, bucket: BucketId, attempt: &Attempt) -> Result<State> {
        let enter = |journal: &mut Journal, snapshots: &[Snapshot]| {
            journal.enter(attempt, snapshots);
        };
        self.update(bucket, enter).await
    }

    /// Returns the undo snapshot of an attempt that is in the journal. Takes it, unless an earlier page has done so.
    pub(super) async fn take_undo(self, bucket: BucketId, attempt: &Attempt) -> Result<Bucket> {
        match self.take(TakeSnapshot::undo(bucket, attempt.undo.clone())).await {
            Ok(()) => self.prolong_undo(bucket, attempt).await?,
            Err(Error::BucketExists) => {}
            Err(error) => return Err(error),
        }
        Ok(self.lookup(bucket, &attempt.undo).await?.ok_or(Error::NoSuchBucket)?.bucket)
    }

    /// Keeps the undo snapshot of the first attempt of a restore or merge for as long as that of its last attempt.
    async fn prolong_undo(self, bucket: BucketId, attempt: &Attempt) -> Result<()> {
        let state = self.load(bucket).await?;
        let Some((first, last)) = state.undo(attempt).zip(undo_snapshot(&state.snapshots, &attempt.undo)) else {
            return Ok(());
        };
        if first.expires.is_some() && first.expires < last.expires {
            let expiry_millis = TakeSnapshot::undo(bucket, String::new()).expiry_millis;
            self.set_term(&first.bucket, SnapshotTerm::Expiry(expiry_millis)).await?;
        }
        Ok(())
    }

    pub(super) async fn load(self, bucket: BucketId) -> Result<State> {
        let reading = self.metadata.read().await?;
        let found_at = reading.index;
        self.metadata.query_on(reading, move |view| State::read(view, bucket, found_at)).await
    }

    /// Changes the journal of `bucket` by compare-and-swap, and returns the result. `change` must be idempotent.
    pub(super) async fn update(self, bucket: BucketId, change: impl Fn(&mut Journal, &[Snapshot])) -> Result<State> {
        for _ in 0..TRY_COUNT_MAX {
            let mut state = self.load(bucket).await?;
            let before = state.journal.clone();
            change(&mut state.journal, &state.snapshots);
            state.journal.prune(&state.snapshots);
            if state.journal == before {
                return Ok(state);
            }
            let expected = state.version.map_or(DocumentState::Absent, DocumentState::Version);
            match self.write_journal(bucket, expected, Some(state.journal.encode())).await {
                Err(ProposeError::Refused(Refusal::VersionChanged { .. })) => {}
                written => return written.map(|()| state).map_err(Error::from),
            }
        }
        Err(Error::ConcurrentChange)
    }

    pub(super) async fn write_journal(
        self,
        bucket: BucketId,
        expected: DocumentState,
        value: Option<Vec<u8>>,
    ) -> Result<(), ProposeError> {
        let documents = vec![SetDocument { name: Journal::name(bucket), expected, value }];
        self.metadata.propose(Command::SetDocuments(SetDocuments { documents })).await.map(drop)
    }
}

/// Updates the merge bases of the keys that `plan` has resolved, and finishes the restore or merge after its last page.
fn record_page(journal: &mut Journal, snapshots: &[Snapshot], plan: &Plan, attempt: &Attempt) {
    let left = plan.keys.iter().filter(|(_, outcome)| matches!(outcome, KeyOutcome::Conflict | KeyOutcome::Skipped));
    for range in &plan.ranges {
        let settled = Settled { range, except: left.clone().map(|(change, _)| change.key.as_str()).collect() };
        match plan.fork {
            Some(_) => {
                for (relative, bases) in plan.merged.iter().filter(|(relative, _)| **relative != plan.target) {
                    journal.forks.entry(*relative).or_default().advance(bases, &settled, newest(snapshots));
                }
            }
            None => {
                journal.forks.values_mut().for_each(|history| history.rewind(plan.source, &settled, newest(snapshots)))
            }
        }
    }
    if plan.has(KeyOutcome::Skipped) {
        journal.skip(attempt, snapshots);
    }
    match (&plan.next, plan.fork) {
        (Some(_), _) => {}
        (None, Some(_)) => journal.finish_merge(attempt, snapshots),
        (None, None) => journal.finish_restore(attempt, snapshots),
    }
}

fn newest(snapshots: &[Snapshot]) -> Option<BucketId> {
    snapshots.last().map(|snapshot| snapshot.bucket.id)
}
