//! Diff, restore and merge, key by key. A page of differences is planned from one consistent view of the metadata. Each
//! key is then copied by a separate command, unless it has changed in the meantime.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use meta::command::{Cause, CopyKey, Guard};
use meta::{Command, Refusal, View, query, warehouse};

use super::ancestry::Ancestry;
use super::bases::VersionVector;
use super::effect::{Effect, Growth, NewObject, signed};
use super::range::KeyRange;
use super::tables::{self, Omissions, TableKeys};
use super::{ChangePage, ChangedKey, KeySelection, ObjectBase, Snapshots};
use crate::bucket::{Bucket, BucketId};
use crate::error::{Error, ProposeError, Result};

/// Keys that a restore or a merge copies concurrently. They share a log batch.
const BATCH_SIZE: usize = 128;
/// The number of times that a key is copied, if background work keeps changing the record of its object.
const TRY_COUNT_MAX: usize = 4;
/// The error messages for buckets that cannot be merged.
pub(super) const NO_FORK: &str = "Only a fork can be merged";
pub(super) const NO_BASE: &str = "The two buckets have no merge base: their common snapshot ('forked', or the snapshot \
                                  of a merge) was deleted or was not recorded. Compare them with `stonecrop diff \
                                  --changes`, and copy the keys that you need";

/// The conflict resolution policy, for keys that both sides of a merge have changed differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conflicts {
    /// Keeps the target's version and reports a conflict.
    Report,
    /// Resolves a merge conflict with the source's version.
    Source,
    /// Resolves a merge conflict by keeping the target's version.
    Target,
    /// Takes the object that was modified last. An object wins over a deletion, which has no timestamp.
    Newest,
}

/// The outcome of a restore or a merge for a key that differs between source and target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyOutcome {
    /// The key is copied from the source.
    Copied,
    /// A conflict was resolved in favor of the target.
    Kept,
    /// A conflict is unresolved.
    Conflict,
    /// The key is left unchanged, because it was written meanwhile or its copy would widen access.
    Skipped,
}

/// The plan for one page of keys of a restore or a merge.
#[derive(Clone, Debug)]
pub struct Plan {
    pub(super) source: BucketId,
    pub(super) target: BucketId,
    /// The fork that is merged; `None` for a restore.
    pub(super) fork: Option<BucketId>,
    /// The version vector of the merge source: the snapshots of its relatives whose changes it contains.
    pub(super) merged: VersionVector,
    /// Whether a merge base is lost, so that the merge may miss changes of the fork.
    pub lacks_base: bool,
    /// The keys whose merge bases the page moves, including those that do not differ.
    pub(super) ranges: Vec<KeyRange>,
    /// The keys of a merge that the target has not changed since their merge bases.
    pub(super) untouched: BTreeSet<String>,
    cause: Option<Cause>,
    /// One effect for each key that is to be copied, in the same order.
    effects: Vec<Effect>,
    /// The undo snapshot, once the objects that the page replaces were compared with it.
    undo: Option<BucketId>,
    /// The conditions that those objects are unchanged since that comparison.
    guards: BTreeMap<String, Guard>,
    /// The remaining quota of the target.
    headroom: Growth,
    /// The keys that the page leaves to the catalog.
    pub omissions: Omissions,
    /// The keys that differ, each with its change from the target to the source and its outcome.
    pub keys: Vec<(ChangedKey, KeyOutcome)>,
    /// The key after which the next page starts; `None` at the end.
    pub next: Option<String>,
}

impl Snapshots<'_> {
    /// Refuses a restore or a merge into a read-only replica, before it takes a snapshot or enters the journal.
    ///
    /// # Errors
    ///
    /// `InvalidBucketState`.
    pub async fn check_writable(self, bucket: &Bucket) -> Result<()> {
        let id = bucket.id;
        let record = self.metadata.query(move |view| query::bucket_by_id(view, id)).await?;
        if record.is_some_and(|record| record.is_read_only()) { Err(Refusal::Bound.into()) } else { Ok(()) }
    }

    /// Returns a page of the selected keys that differ between two relatives (buckets or snapshots of one lineage).
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `InvalidRequest` unless they are relatives.
    pub async fn diff(self, before: &Bucket, after: &Bucket, selection: KeySelection) -> Result<ChangePage> {
        let sides = [before.id, after.id];
        self.query_relatives([before, after], move |view| query::changed_keys(view, sides, &selection)).await
    }

    /// Plans one page of restoring the selected keys of `bucket` to their state in `from`.
    ///
    /// # Errors
    ///
    /// As [`Snapshots::diff`]; `InvalidBucketState` if the page would change a part of a table.
    pub async fn plan_restore(self, bucket: &Bucket, from: &Bucket, selection: KeySelection) -> Result<Plan> {
        self.plan_page([bucket, from], selection, None, BTreeSet::new()).await
    }

    /// Plans one page of a restore, or of a merge with the conflict policy `merge`. A merge covers the changes of a
    /// fork, or of a snapshot of one, since each key's merge base.
    ///
    /// A dry run passes the folders that its step for tables would have `released`. The catalog is the empty prefix.
    ///
    /// # Errors
    ///
    /// As [`Snapshots::plan_restore`]; `InvalidRequest` unless the fork has a merge base.
    pub async fn plan_page(
        self,
        [bucket, from]: [&Bucket; 2],
        selection: KeySelection,
        merge: Option<Conflicts>,
        released: BTreeSet<String>,
    ) -> Result<Plan> {
        let (source, target) = (from.id, bucket.clone());
        let (sides, fork) = ([source, target.id], merge.map(|_| merged_fork(bucket, from)).transpose()?);
        let plan = self.query_relatives([bucket, from], move |view| {
            let Some((fork, conflicts)) = fork.zip(merge) else {
                let ChangePage { changes, next } = query::changed_keys(view, [target.id, source], &selection)?;
                let mut keys = changes.into_iter().map(|change| (change, KeyOutcome::Copied)).collect();
                let omissions = tables::omit(view, sides, &selection, None, &released, &mut keys)?;
                return Ok(Some(Plan::new(view, source, &target, (keys, next))?.covering(&selection, omissions)));
            };
            let Some(ancestry) = Ancestry::find(view, [fork, source, target.id], &KeyRange::page(&selection, None))?
            else {
                return Ok(None);
            };
            let ((mut keys, next), untouched) = merge_page(view, sides, &ancestry, &selection, conflicts)?;
            let lacks_base = ancestry.all().any(|ancestors| ancestors.is_incomplete);
            let omissions = tables::omit(view, sides, &selection, Some((&ancestry, conflicts)), &released, &mut keys)?;
            let plan = Plan::new(view, source, &target, (keys, next))?.covering(&selection, omissions);
            Ok(Some(Plan { fork: Some(fork), merged: ancestry.source, lacks_base, untouched, ..plan }))
        });
        plan.await?.ok_or(Error::InvalidRequest(NO_BASE))?.without_split_tables()
    }

    /// Skips the keys whose present object the snapshot `undo` lacks, because replacing that object would lose it.
    /// A change after this check fails the condition of the key's copy. The keys in `exempt` are not checked.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn skip_unsaved(self, plan: &mut Plan, undo: &Bucket, exempt: &BTreeSet<String>) -> Result<()> {
        let replaced = Vec::from_iter(plan.replaced_keys().map(|key| (key.to_owned(), exempt.contains(key))));
        let sides = [undo.id, plan.target];
        let compared = self.query_relatives([undo, undo], move |view| {
            let (mut unsaved, mut guards) = (BTreeSet::new(), BTreeMap::new());
            for (key, is_exempt) in replaced {
                if !is_exempt && !query::is_same_key(view, sides, &key)? {
                    unsaved.insert(key);
                } else if let Some(guard) = query::object_guard(view, sides[1], &key)? {
                    guards.insert(key, guard);
                }
            }
            Ok((unsaved, guards))
        });
        let (unsaved, guards) = compared.await?;
        plan.undo = Some(undo.id);
        plan.guards = guards;
        plan.skip(&unsaved);
        Ok(())
    }

    /// Copies the planned keys, and marks the skipped ones in the plan. After an error, some keys may have been copied.
    ///
    /// Keys that take space from a quota are copied last, so the page needs no more than its net growth.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `QuotaExceeded`, `DiskFull`.
    pub async fn carry_out(self, plan: &mut Plan) -> Result<()> {
        let mut phases = [Vec::new(), Vec::new()];
        let copied = plan.keys.iter().enumerate().filter(|(_, (_, outcome))| *outcome == KeyOutcome::Copied);
        for ((index, _), effect) in copied.zip(&plan.effects) {
            phases[usize::from(effect.growth.is_positive())].push(index);
        }
        for phase in phases {
            for batch in phase.chunks(BATCH_SIZE) {
                let mut copies = Vec::new();
                for &index in batch {
                    copies.push(self.copy_key(plan, &plan.keys[index].0));
                }
                let outcomes = try_join_all(copies).await?;
                for (&index, outcome) in batch.iter().zip(outcomes) {
                    plan.keys[index].1 = outcome;
                }
            }
        }
        Ok(())
    }

    async fn copy_key(self, plan: &Plan, ChangedKey { key, before, after }: &ChangedKey) -> Result<KeyOutcome> {
        let (from, bucket, mut guard) = (plan.source, plan.target, plan.guards.get(key).cloned());
        for _ in 0..TRY_COUNT_MAX {
            let write_id = self.metadata.new_write_id();
            let copy =
                CopyKey { from, bucket, key: key.clone(), source: after.clone(), target: before.clone(), write_id };
            let mut command = Command::CopyKey(Box::new(copy)).caused_by(plan.cause.as_ref());
            if let Some(guard) = guard.take() {
                command = command.guarded_by(guard);
            }
            match self.metadata.propose(command).await {
                Err(ProposeError::Refused(Refusal::BaseChanged { .. })) => break,
                Err(ProposeError::Refused(Refusal::GuardFailed)) => {}
                copied => return Ok(copied.map(|_| KeyOutcome::Copied)?),
            }
            // Bundles and transitions change a record, but not the attributes of its object.
            let (undo, key) = (plan.undo, key.clone());
            let renew = move |view: &dyn View| match undo {
                Some(undo) if query::is_same_key(view, [undo, bucket], &key)? => {
                    query::object_guard(view, bucket, &key)
                }
                _ => Ok(None),
            };
            guard = self.metadata.query(renew).await?;
            if guard.is_none() {
                break;
            }
        }
        Ok(KeyOutcome::Skipped)
    }

    /// Runs a query on a view in which both relatives exist. A deleted one would look as if all its keys were deleted.
    pub(crate) async fn query_relatives<T: Send + 'static>(
        self,
        [first, second]: [&Bucket; 2],
        query: impl FnOnce(&dyn View) -> meta::Result<T> + Send + 'static,
    ) -> Result<T> {
        if first.origin != second.origin {
            return Err(Refusal::Unrelated.into());
        }
        let reading = self.metadata.read_since(first.found_at.max(second.found_at)).await?;
        let (first, second) = (first.id, second.id);
        let result = self.metadata.query_on(reading, move |view| {
            let are_there = query::bucket_by_id(view, first)?.is_some() && query::bucket_by_id(view, second)?.is_some();
            are_there.then(|| query(view)).transpose()
        });
        result.await?.ok_or(Error::NoSuchBucket)
    }
}

/// The keys that differ in one page of a restore or a merge, and the key after which the next page starts.
type Page = (Vec<(ChangedKey, KeyOutcome)>, Option<String>);

impl Plan {
    pub(super) fn new(view: &dyn View, source: BucketId, target: &Bucket, (keys, next): Page) -> meta::Result<Self> {
        let copied = keys.iter().filter(|(_, outcome)| *outcome == KeyOutcome::Copied);
        let effects = copied.map(|(change, _)| Effect::of_copy(view, source, target, &change.key));
        let effects = effects.collect::<meta::Result<_>>()?;
        let mut headroom = Growth { bytes: i64::MAX, objects: i64::MAX };
        if let Some(quota) = target.quota {
            let used = query::bucket_usage(view, target.id)?;
            let left = |limit: Option<u64>, used| limit.map_or(i64::MAX, |limit| signed(limit) - signed(used));
            headroom = Growth { bytes: left(quota.bytes, used.bytes), objects: left(quota.objects, used.objects) };
        }
        let cause = target.cause().cloned();
        let (target, merged) = (target.id, VersionVector::new());
        Ok(Self {
            source,
            target,
            fork: None,
            merged,
            lacks_base: false,
            ranges: Vec::new(),
            untouched: BTreeSet::new(),
            cause,
            effects,
            undo: None,
            guards: BTreeMap::new(),
            headroom,
            omissions: Omissions::NONE,
            keys,
            next,
        })
    }

    /// Makes this plan a page of `selection`. A catalog moves the merge bases of its records itself.
    fn covering(self, selection: &KeySelection, omissions: Omissions) -> Self {
        let range = KeyRange::page(selection, self.next.as_deref());
        let ranges =
            if omissions.keys == TableKeys::NoCatalog { vec![range] } else { range.without(warehouse::PREFIX) };
        Self { ranges, omissions, ..self }
    }

    /// Skips the keys that would get an object that satisfies `is_refused`. Returns whether there are any.
    pub fn skip_objects(&mut self, is_refused: impl Fn(&NewObject) -> bool) -> bool {
        let refused = self.effects.iter().filter(|effect| effect.new_object().is_some_and(&is_refused));
        let keys = BTreeSet::from_iter(refused.map(|effect| effect.key.clone()));
        self.skip(&keys);
        !keys.is_empty()
    }

    fn skip(&mut self, keys: &BTreeSet<String>) {
        self.effects.retain(|effect| !keys.contains(&effect.key));
        for (_, outcome) in self.keys.iter_mut().filter(|(change, _)| keys.contains(&change.key)) {
            *outcome = KeyOutcome::Skipped;
        }
    }

    /// Returns the changes that the page would make.
    pub fn effects(&self) -> &[Effect] {
        &self.effects
    }

    /// Returns the bytes and objects that this page and the `earlier` pages add to a bucket with a quota.
    pub fn growth(&self, earlier: Growth) -> Growth {
        self.effects.iter().fold(earlier, |sum, effect| sum.plus(effect.growth))
    }

    /// Returns by how much this page would exceed the quota, after `earlier` pages that have not been executed yet. A
    /// page that adds nothing has no excess, even in a bucket that is above its quota.
    pub fn excess(&self, earlier: Growth) -> Growth {
        let growth = self.growth(earlier);
        let excess = |amount: fn(Growth) -> i64| {
            let adds = self.effects.iter().any(|effect| 0 < amount(effect.growth));
            if adds { amount(growth).saturating_sub(amount(self.headroom)).max(0) } else { 0 }
        };
        Growth { bytes: excess(|growth| growth.bytes), objects: excess(|growth| growth.objects) }
    }

    /// Returns the keys whose object in the target the page would overwrite or delete.
    pub fn replaced_keys(&self) -> impl Iterator<Item = &str> {
        let copied = self.keys.iter().filter(|(_, outcome)| *outcome == KeyOutcome::Copied);
        copied.filter(|(change, _)| change.before.is_some()).map(|(change, _)| change.key.as_str())
    }

    /// Returns the keys that the page would give an object of the source.
    pub fn written_keys(&self) -> impl Iterator<Item = &str> {
        let copied = self.keys.iter().filter(|(_, outcome)| *outcome == KeyOutcome::Copied);
        copied.filter(|(change, _)| change.after.is_some()).map(|(change, _)| change.key.as_str())
    }

    /// Returns whether any key has this outcome.
    pub fn has(&self, wanted: KeyOutcome) -> bool {
        self.keys.iter().any(|(_, outcome)| *outcome == wanted)
    }
}

/// Returns the fork that `from` is, or is a snapshot of.
pub(super) fn merged_fork(bucket: &Bucket, from: &Bucket) -> Result<BucketId> {
    let fork = from.snapshot_of.unwrap_or(from.id);
    if from.origin == fork && from.origin == bucket.origin { Err(Error::InvalidRequest(NO_FORK)) } else { Ok(fork) }
}

/// Plans one page of a three-way merge. A side has changed a key if the key differs from any of its ancestors. Also
/// returns the planned keys that the target has not changed.
fn merge_page(
    view: &dyn View,
    [source, target]: [BucketId; 2],
    ancestry: &Ancestry,
    selection: &KeySelection,
    conflicts: Conflicts,
) -> meta::Result<(Page, BTreeSet<String>)> {
    let (mut candidates, mut next) = (BTreeMap::new(), None::<String>);
    for base in ancestry.all().flat_map(|ancestors| &ancestors.snapshots).collect::<BTreeSet<_>>() {
        let page = query::changed_keys(view, [*base, source], selection)?;
        next = next.into_iter().chain(page.next).min();
        for ChangedKey { key, .. } in page.changes {
            if let Some(ancestors) = ancestry.at(&key).filter(|ancestors| ancestors.snapshots.contains(base)) {
                candidates.insert(key, ancestors);
            }
        }
    }
    let mut candidates = Vec::from_iter(candidates);
    candidates.retain(|(key, _)| next.as_ref().is_none_or(|next| key <= next));
    if let KeySelection::Page { limit, .. } = *selection
        && limit < candidates.len()
    {
        candidates.truncate(limit);
        next = candidates.last().map(|(key, _)| key.clone());
    }
    let (mut keys, mut untouched) = (Vec::new(), BTreeSet::new());
    for (key, ancestors) in candidates {
        // Without the merge base it is unknown which side has changed a key, so every difference is a conflict.
        let mut is_untouched = !ancestors.is_incomplete;
        for base in &ancestors.snapshots {
            is_untouched = is_untouched && query::is_same_key(view, [*base, target], &key)?;
        }
        for change in query::changed_keys(view, [target, source], &KeySelection::Key(key))?.changes {
            let outcome = if is_untouched { KeyOutcome::Copied } else { conflicts.decide(&change) };
            untouched.extend(is_untouched.then(|| change.key.clone()));
            keys.push((change, outcome));
        }
    }
    Ok(((keys, next), untouched))
}

impl Conflicts {
    /// Resolves the conflict of one key.
    pub fn decide(self, change: &ChangedKey) -> KeyOutcome {
        let modified = |side: &Option<ObjectBase>| side.as_ref().map(|object| object.modified);
        self.decide_by_time([modified(&change.before), modified(&change.after)])
    }

    /// Resolves a conflict between changes that were made at these times. A deletion has no time.
    pub fn decide_by_time<T: Ord>(self, [target, source]: [Option<T>; 2]) -> KeyOutcome {
        match self {
            Self::Report => KeyOutcome::Conflict,
            Self::Source => KeyOutcome::Copied,
            Self::Newest if target < source => KeyOutcome::Copied,
            Self::Target | Self::Newest => KeyOutcome::Kept,
        }
    }
}
