//! Merge bases: for each key of a bucket, the newest snapshot of a related bucket whose changes to that key it
//! contains.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use serde::{Deserialize, Serialize};

use super::range::{KeyRange, successor};
use crate::bucket::BucketId;

/// A sentinel merge base that contains none of the related bucket's own changes. It sorts before all snapshots, whose
/// ids ascend with time.
pub(super) const FORKED: BucketId = BucketId(0);
/// A sentinel for a merge base that is no longer known. No snapshot of a fork has this id.
pub(super) const UNKNOWN: BucketId = BucketId(1);

/// An interval map from keys to merge bases. Each entry covers the keys from its own up to that of the next entry. Keys
/// below the first entry have the base [`FORKED`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Bases(BTreeMap<String, BucketId>);

/// The version vector of each key of a bucket or a snapshot: its merge bases, by related bucket.
pub(super) type VersionVector = BTreeMap<BucketId, Bases>;

/// The keys that one page of a restore or a merge has resolved.
pub(super) struct Settled<'a> {
    pub(super) range: &'a KeyRange,
    /// Keys within the page's range that were skipped, or are unresolved conflicts.
    pub(super) except: BTreeSet<&'a str>,
}

/// The merge bases that one bucket has for one fork, now and in each snapshot of that bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BaseHistory {
    pub(super) current: Bases,
    /// Earlier merge bases, in ascending order. Each entry applies to the bucket's snapshots up to its id. Later
    /// snapshots have the current bases.
    past: Vec<(BucketId, Bases)>,
}

impl Bases {
    /// Returns a map that gives all keys the same merge base.
    pub(super) fn all(base: BucketId) -> Self {
        Self(BTreeMap::from([(String::new(), base)]))
    }

    /// Returns the merge base of `key`.
    pub(super) fn at(&self, key: &str) -> BucketId {
        let below = self.0.range::<str, _>((Bound::Unbounded, Bound::Included(key))).next_back();
        below.map_or(FORKED, |(_, base)| *base)
    }

    /// Returns the smallest key above `key` that may have a different merge base.
    pub(super) fn next_start(&self, key: &str) -> Option<&String> {
        self.0.range::<str, _>((Bound::Excluded(key), Bound::Unbounded)).next().map(|(start, _)| start)
    }

    /// Returns for each key the newer of its merge bases in this map and in `other`.
    fn newest(&self, other: &Self) -> Self {
        let starts = self.0.keys().chain(other.0.keys());
        Self(starts.map(|start| (start.clone(), self.at(start).max(other.at(start)))).collect())
    }

    /// Returns these merge bases with `base` for the keys that have none. An unknown base stays unknown.
    pub(super) fn or(&self, base: BucketId) -> Self {
        let starts = self.0.keys().map(String::as_str).chain([""]);
        Self(
            starts
                .map(|start| (start.to_owned(), if self.at(start) == FORKED { base } else { self.at(start) }))
                .collect(),
        )
    }

    /// Returns these merge bases, replaced by those of `other` for the keys that a restore or a merge has resolved.
    fn with(&self, other: &Self, Settled { range, except }: &Settled<'_>) -> Self {
        let mut bounds: BTreeSet<String> = self.0.keys().chain(other.0.keys()).chain(&range.end).cloned().collect();
        bounds.insert(range.start.clone());
        bounds.extend(except.iter().flat_map(|key| [(*key).to_owned(), successor(key)]));
        let (mut bases, mut previous) = (BTreeMap::new(), FORKED);
        for start in bounds {
            let is_settled = range.contains(&start) && !except.contains(start.as_str());
            let base = if is_settled { other.at(&start) } else { self.at(&start) };
            if base != previous {
                bases.insert(start, base);
                previous = base;
            }
        }
        Self(bases)
    }
}

impl BaseHistory {
    /// Returns the merge base history of a new fork that starts with the bases `current`.
    pub(super) fn new(current: Bases) -> Self {
        Self { current, past: Vec::new() }
    }

    /// Records a merge from a snapshot that has the bases `source`. A base never moves to an older snapshot. `newest`
    /// is the newest snapshot of the bucket.
    pub(super) fn advance(&mut self, source: &Bases, settled: &Settled<'_>, newest: Option<BucketId>) {
        self.set(self.current.with(&self.current.newest(source), settled), newest);
    }

    /// Records a restore to the bucket's snapshot `snapshot`: the keys get the merge bases that they had in it.
    pub(super) fn rewind(&mut self, snapshot: BucketId, settled: &Settled<'_>, newest: Option<BucketId>) {
        self.set(self.current.with(self.in_snapshot(snapshot), settled), newest);
    }

    /// Records that a restore or a merge has bypassed the journal, which makes the bases of all merged keys unknown.
    /// Bases up to `fork_point` are inherited, and are kept.
    pub(super) fn invalidate(&mut self, fork_point: Option<BucketId>, newest: Option<BucketId>) {
        let invalid = |base: BucketId| if Some(base) <= fork_point { base } else { base.min(UNKNOWN) };
        let bases = self.current.0.iter().map(|(start, base)| (start.clone(), invalid(*base)));
        self.set(Bases(bases.collect()), newest);
    }

    /// Returns the merge base history for a new fork of the bucket, or of its snapshot `snapshot`.
    pub(super) fn inherited(&self, snapshot: Option<BucketId>) -> Self {
        Self::new(snapshot.map_or(&self.current, |id| self.in_snapshot(id)).clone())
    }

    /// Removes the earlier merge bases that apply to none of the bucket's `snapshots`.
    pub(super) fn prune(&mut self, snapshots: &BTreeSet<BucketId>) {
        let mut previous = None;
        self.past.retain(|(last, _)| {
            let below = previous.replace(*last);
            below < snapshots.range(..=*last).next_back().copied()
        });
    }

    /// Returns whether the fork's snapshot `base` is the merge base of any key, now or after a restore.
    pub(super) fn uses(&self, base: BucketId) -> bool {
        let all = self.past.iter().map(|(_, bases)| bases).chain([&self.current]);
        all.flat_map(|bases| bases.0.values()).any(|used| *used == base)
    }

    /// Returns the merge bases that the bucket's snapshot `snapshot` has.
    pub(super) fn in_snapshot(&self, snapshot: BucketId) -> &Bases {
        self.past.iter().find(|(last, _)| snapshot <= *last).map_or(&self.current, |(_, bases)| bases)
    }

    fn set(&mut self, bases: Bases, newest: Option<BucketId>) {
        let former = std::mem::replace(&mut self.current, bases);
        if let Some(newest) = newest
            && former != self.current
            && self.past.last().is_none_or(|(last, _)| *last < newest)
        {
            self.past.push((newest, former));
        }
    }
}
