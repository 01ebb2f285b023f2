//! [`Ancestry`]: the common ancestor snapshots of both sides of a merge, which provide its bases (decision 0019).

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use meta::command::FORK_BASE;
use meta::{View, query};

use super::SnapshotKind;
use super::bases::{Bases, FORKED, UNKNOWN, VersionVector};
use super::range::KeyRange;
use super::run::State;
use crate::bucket::BucketId;

/// A sentinel snapshot id for the current state of a bucket, which contains the changes of all its snapshots.
const PRESENT: BucketId = BucketId(u64::MAX);
/// The only bucket whose snapshot can have the id [`UNKNOWN`].
const FIRST_BUCKET: BucketId = BucketId(0);

/// The merge bases that a key is compared with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ancestors {
    /// The latest common ancestors. There are several if none of them contains the others.
    pub(super) snapshots: Vec<BucketId>,
    /// Whether a merge base is lost, so that an older snapshot is used in its place.
    pub(super) is_incomplete: bool,
}

/// The common ancestors of the keys of a merge.
pub(super) struct Ancestry {
    /// The version vector of the merge source: the snapshots of its relatives whose changes it contains.
    pub(super) source: VersionVector,
    /// The common ancestors by key range, as an interval map like [`Bases`].
    ranges: BTreeMap<String, Ancestors>,
}

/// Reads the version vectors of buckets and snapshots, each once.
struct Reader<'a> {
    view: &'a dyn View,
    fork: BucketId,
    /// The version vectors of the source and of the target.
    sides: [VersionVector; 2],
    /// A cache, by bucket and version id, of the snapshot that has the version's objects and of its version vector.
    versions: BTreeMap<[BucketId; 2], Option<(BucketId, VersionVector)>>,
}

impl Ancestry {
    /// Finds the common ancestors of the keys in `range` for a merge from `source`, which is `fork` or a snapshot of
    /// it. Returns `None` if a key has none.
    pub(super) fn find(
        view: &dyn View,
        [fork, source, target]: [BucketId; 3],
        range: &KeyRange,
    ) -> meta::Result<Option<Self>> {
        let mut sides =
            [vector(view, fork, if source == fork { PRESENT } else { source })?, vector(view, target, PRESENT)?];
        // Release 0.6 did not record the parent of a fork, so the first snapshot of such a fork counts as a common
        // ancestor.
        if let Some([parentless, forked]) = parentless_ancestor(view, fork)? {
            for side in &mut sides {
                let versions = side.entry(parentless).or_default();
                *versions = versions.or(forked);
            }
        }
        let mut reader = Reader { view, fork, sides, versions: BTreeMap::new() };
        let (mut ranges, mut next) = (BTreeMap::new(), Some(range.start.clone()));
        while let Some(start) = next.filter(|start| range.contains(start)) {
            let Some(ancestors) = reader.ancestors(&start)? else { return Ok(None) };
            next = reader.next_boundary(&start);
            ranges.insert(start, ancestors);
        }
        let [source, _] = reader.sides;
        Ok(Some(Self { source, ranges }))
    }

    /// Returns the common ancestor snapshots of `key`, unless it is below the key range of the merge.
    pub(super) fn at(&self, key: &str) -> Option<&Ancestors> {
        self.ranges.range(..=key.to_owned()).next_back().map(|(_, ancestors)| ancestors)
    }

    /// Returns the common ancestor snapshots of all keys of the merge.
    pub(super) fn all(&self) -> impl Iterator<Item = &Ancestors> {
        self.ranges.values()
    }
}

impl Reader<'_> {
    /// Returns the latest common ancestors for `key`: the versions that both sides contain, except those that a newer
    /// common version contains.
    fn ancestors(&mut self, key: &str) -> meta::Result<Option<Ancestors>> {
        let [source, target] = &self.sides;
        let shared = source.iter().map(|(bucket, versions)| (versions.at(key).min(at(target, *bucket, key)), *bucket));
        let mut shared: Vec<_> = shared.filter(|(version, _)| *version != FORKED).collect();
        shared.sort();
        let mut snapshots = Vec::new();
        while let Some((version, bucket)) = shared.pop() {
            let Some((snapshot, contained)) = self.version(bucket, version)? else { return self.fallback_base(key) };
            shared.retain(|(version, bucket)| at(contained, *bucket, key) < *version);
            snapshots.push(*snapshot);
        }
        Ok((!snapshots.is_empty()).then_some(Ancestors { snapshots, is_incomplete: false }))
    }

    /// Returns the fork's first snapshot in place of a lost base of `key`, if the target contains that snapshot.
    fn fallback_base(&mut self, key: &str) -> meta::Result<Option<Ancestors>> {
        let Some(older) = forked(self.view, self.fork)? else { return Ok(None) };
        let Some((_, inherited)) = self.version(self.fork, older)? else { return Ok(None) };
        let inherited: Vec<_> = inherited.iter().map(|(bucket, versions)| (*bucket, versions.at(key))).collect();
        let [_, target] = &self.sides;
        let is_common = at(target, self.fork, key) != FORKED
            || inherited.into_iter().all(|(bucket, version)| version <= at(target, bucket, key));
        Ok(is_common.then(|| Ancestors { snapshots: vec![older], is_incomplete: true }))
    }

    /// Returns the smallest key above `key` that may have different ancestors.
    fn next_boundary(&self, key: &str) -> Option<String> {
        let vectors = self.sides.iter().chain(self.versions.values().flatten().map(|(_, vector)| vector));
        vectors.flat_map(VersionVector::values).filter_map(|versions| versions.next_start(key)).min().cloned()
    }

    fn version(&mut self, bucket: BucketId, version: BucketId) -> meta::Result<Option<&(BucketId, VersionVector)>> {
        let found = match self.versions.entry([bucket, version]) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) if version == UNKNOWN && bucket != FIRST_BUCKET => unknown.insert(None),
            Entry::Vacant(unknown) => unknown.insert(find_snapshot(self.view, &self.sides, version)?),
        };
        Ok(found.as_ref())
    }
}

/// Finds the fork without a recorded parent among `fork` and its ancestors. Returns it and its first snapshot.
fn parentless_ancestor(view: &dyn View, mut fork: BucketId) -> meta::Result<Option<[BucketId; 2]>> {
    while let Some(first) = forked(view, fork)? {
        if State::read(view, fork, 0)?.journal.fork_point(fork).is_none() {
            return Ok(Some([fork, first]));
        }
        let Some(parent) = parent(view, fork)? else { break };
        fork = parent;
    }
    Ok(None)
}

/// Returns the bucket that `fork` was forked from, if its journal still shows that.
pub(super) fn parent(view: &dyn View, fork: BucketId) -> meta::Result<Option<BucketId>> {
    let (journal, first) = (State::read(view, fork, 0)?.journal, forked(view, fork)?.unwrap_or(PRESENT));
    let mut older = journal.forks.range(..fork);
    Ok(older.rfind(|(_, history)| Some(history.in_snapshot(first).at("")) == journal.fork_point(fork)).map(|it| *it.0))
}

/// Returns the snapshot `id` and its version vector. If it is deleted, returns the first snapshot of a fork of it.
fn find_snapshot(
    view: &dyn View,
    sides: &[VersionVector; 2],
    id: BucketId,
) -> meta::Result<Option<(BucketId, VersionVector)>> {
    if let Some(owner) = query::bucket_by_id(view, id)?.and_then(|snapshot| snapshot.snapshot_of) {
        return Ok(Some((id, vector(view, owner, id)?)));
    }
    for &fork in sides.iter().flat_map(VersionVector::keys) {
        if let Some(copy) = forked(view, fork)?
            && State::read(view, fork, 0)?.journal.fork_point(fork) == Some(id)
        {
            return Ok(Some((copy, vector(view, fork, copy)?)));
        }
    }
    Ok(None)
}

/// Returns the version vector of the snapshot `state` of `bucket`, or of its [`PRESENT`] state.
fn vector(view: &dyn View, bucket: BucketId, state: BucketId) -> meta::Result<VersionVector> {
    let journal = State::read(view, bucket, 0)?.journal;
    let mut vector: VersionVector =
        journal.forks.iter().map(|(id, history)| (*id, history.in_snapshot(state).clone())).collect();
    // The first snapshot of a fork contains none of the fork's own changes.
    let own = if forked(view, bucket)? == Some(state) { Bases::default() } else { Bases::all(state) };
    vector.insert(bucket, own);
    Ok(vector)
}

fn at(vector: &VersionVector, bucket: BucketId, key: &str) -> BucketId {
    vector.get(&bucket).map_or(FORKED, |versions| versions.at(key))
}

/// Returns the first snapshot of `fork`, unless it is deleted.
pub(super) fn forked(view: &dyn View, fork: BucketId) -> meta::Result<Option<BucketId>> {
    let found = query::snapshot_by_name(view, fork, FORK_BASE)?.map(|forked| forked.record);
    Ok(found.filter(|forked| forked.kind == SnapshotKind::ForkBase).map(|forked| forked.id))
}
