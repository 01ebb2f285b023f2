//! Comparing, restoring and merging key by key: a page of differences is planned in one state of the metadata, and
//! each key is then copied by a command of its own, unless it has changed since.

use futures_util::future::try_join_all;
use meta::command::{Cause, CopyKey, FORK_BASE};
use meta::{Command, Refusal, View, query};

use super::bases::{FORKED, UNKNOWN};
use super::effect::{Effect, Growth, signed};
use super::range::KeyRange;
use super::run::State;
use super::{ChangePage, ChangedKey, KeySelection, ObjectBase, Past, SnapshotKind};
use crate::bucket::{Bucket, BucketId};
use crate::error::{Error, ProposeError, Result};

/// Keys that are copied at once. They share a batch of the log.
const BATCH_SIZE: usize = 128;
/// Why a bucket cannot be merged.
pub(super) const NO_BASE: &str =
    "Only a fork can be merged, and only while it has its snapshot 'forked' or that of its last merge";

/// What a merge does with a key that both sides have changed, differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conflicts {
    /// It stays as it is in the target, and is reported as a conflict.
    Report,
    /// It becomes what it is in the source.
    Source,
    /// It stays as it is in the target.
    Target,
    /// The object that was modified last stays. An object wins over a deletion, which has no time.
    Newest,
}

/// What becomes of a key that differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It becomes what it is in the source.
    Copied,
    /// A conflict was decided for the target.
    Kept,
    /// A conflict was not decided.
    Conflict,
    /// It was written after the plan was made, and is left alone.
    Skipped,
}

/// One page of a restore or a merge.
#[derive(Clone, Debug)]
pub struct Plan {
    pub(super) source: BucketId,
    pub(super) target: BucketId,
    /// The fork that is merged; `None` for a restore.
    pub(super) fork: Option<BucketId>,
    /// All keys of the page, including those that do not differ.
    pub(super) range: KeyRange,
    cause: Option<Cause>,
    /// One for each key that is to be copied, in the same order.
    effects: Vec<Effect>,
    /// The remaining quota of the target.
    headroom: Growth,
    /// The keys that differ, from the target to the source.
    pub keys: Vec<(ChangedKey, Fate)>,
    /// The key after which to go on; `None` at the end.
    pub next: Option<String>,
}

impl Past<'_> {
    /// The selected keys that differ between two relatives.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `InvalidRequest` unless they are relatives.
    pub async fn diff(self, before: &Bucket, after: &Bucket, selection: KeySelection) -> Result<ChangePage> {
        let sides = [before.id, after.id];
        self.ask_of([before, after], move |view| query::changed_keys(view, sides, &selection)).await
    }

    /// What it takes to make the selected keys of `bucket` what they are in `from`.
    ///
    /// # Errors
    ///
    /// As [`Past::diff`].
    pub async fn plan_restore(self, bucket: &Bucket, from: &Bucket, selection: KeySelection) -> Result<Plan> {
        let (source, target) = (from.id, bucket.clone());
        let plan = self.ask_of([bucket, from], move |view| {
            let ChangePage { changes, next } = query::changed_keys(view, [target.id, source], &selection)?;
            let keys = changes.into_iter().map(|change| (change, Fate::Copied)).collect();
            Plan::new(view, source, &target, &selection, (keys, next))
        });
        plan.await
    }

    /// Plans to give `bucket` the changes of a fork, or of a snapshot of one, since each key's merge base.
    ///
    /// # Errors
    ///
    /// As [`Past::diff`]; `InvalidRequest` unless the fork has a merge base.
    pub async fn plan_merge(
        self,
        bucket: &Bucket,
        from: &Bucket,
        selection: KeySelection,
        conflicts: Conflicts,
    ) -> Result<Plan> {
        let (source, target, fork) = (from.id, bucket.clone(), from.snapshot_of.unwrap_or(from.id));
        let plan = self.ask_of([bucket, from], move |view| {
            let Some(page) = merge_page(view, [fork, source, target.id], &selection, conflicts)? else {
                return Ok(None);
            };
            Ok(Some(Plan { fork: Some(fork), ..Plan::new(view, source, &target, &selection, page)? }))
        });
        plan.await?.ok_or(Error::InvalidRequest(NO_BASE))
    }

    /// Copies the keys that a plan says to, and notes in it those that were skipped. After an error some may be copied.
    ///
    /// Keys that take space from a quota are copied last, so the page needs no more than its net growth.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `QuotaExceeded`, `DiskFull`.
    pub async fn carry_out(self, plan: &mut Plan) -> Result<()> {
        let mut phases = [Vec::new(), Vec::new()];
        for (key, effect) in plan.keys.iter_mut().filter(|(_, fate)| *fate == Fate::Copied).zip(&plan.effects) {
            phases[usize::from(effect.growth.is_positive())].push(key);
        }
        for mut phase in phases {
            for batch in phase.chunks_mut(BATCH_SIZE) {
                let mut copies = Vec::new();
                for (change, fate) in batch {
                    copies.push(self.copy_key([plan.source, plan.target], plan.cause.as_ref(), change.clone(), fate));
                }
                try_join_all(copies).await?;
            }
        }
        Ok(())
    }

    async fn copy_key(
        self,
        [from, bucket]: [BucketId; 2],
        cause: Option<&Cause>,
        change: ChangedKey,
        fate: &mut Fate,
    ) -> Result<()> {
        let ChangedKey { key, before: target, after: source } = change;
        let command = CopyKey { from, bucket, key, source, target, write_id: self.metadata.new_write_id() };
        let command = Command::CopyKey(Box::new(command)).caused_by(cause);
        match self.metadata.propose(command).await {
            Err(ProposeError::Refused(Refusal::BaseChanged { .. })) => *fate = Fate::Skipped,
            copied => drop(copied?),
        }
        Ok(())
    }

    /// Asks a state that has both relatives: one that is gone would look as if all its keys were deleted.
    pub(super) async fn ask_of<T: Send + 'static>(
        self,
        [first, second]: [&Bucket; 2],
        question: impl FnOnce(&dyn View) -> meta::Result<T> + Send + 'static,
    ) -> Result<T> {
        if first.origin != second.origin {
            return Err(Refusal::Unrelated.into());
        }
        let reading = self.metadata.read_since(first.found_at.max(second.found_at)).await?;
        let (first, second) = (first.id, second.id);
        let answer = self.metadata.ask(reading, move |view| {
            let are_there = query::bucket_by_id(view, first)?.is_some() && query::bucket_by_id(view, second)?.is_some();
            are_there.then(|| question(view)).transpose()
        });
        answer.await?.ok_or(Error::NoSuchBucket)
    }
}

/// The keys of a page that differ, and the key after which to go on.
type Page = (Vec<(ChangedKey, Fate)>, Option<String>);

impl Plan {
    fn new(
        view: &dyn View,
        source: BucketId,
        target: &Bucket,
        selection: &KeySelection,
        (keys, next): Page,
    ) -> meta::Result<Self> {
        let copied = keys.iter().filter(|(_, fate)| *fate == Fate::Copied);
        let effects = copied.map(|(change, _)| Effect::of_copy(view, source, target, &change.key));
        let effects = effects.collect::<meta::Result<_>>()?;
        let mut headroom = Growth { bytes: i64::MAX, objects: i64::MAX };
        if let Some(quota) = target.quota {
            let used = query::bucket_usage(view, target.id)?;
            let left = |limit: Option<u64>, used| limit.map_or(i64::MAX, |limit| signed(limit) - signed(used));
            headroom = Growth { bytes: left(quota.bytes, used.bytes), objects: left(quota.objects, used.objects) };
        }
        let (range, cause) = (KeyRange::page(selection, next.as_deref()), target.cause().cloned());
        Ok(Self { source, target: target.id, fork: None, range, cause, effects, headroom, keys, next })
    }

    /// Returns the changes that the page would make.
    pub fn effects(&self) -> &[Effect] {
        &self.effects
    }

    /// Returns what this page and `earlier` pages add to a bucket with a quota.
    pub fn growth(&self, earlier: Growth) -> Growth {
        self.effects.iter().fold(earlier, |sum, effect| sum.plus(effect.growth))
    }

    /// Returns by how much this page would exceed the quota after `earlier` pages that are not carried out yet. A page
    /// that adds nothing exceeds nothing, even in a bucket that is above its quota.
    pub fn excess(&self, earlier: Growth) -> Growth {
        let growth = self.growth(earlier);
        let excess = |amount: fn(Growth) -> i64| {
            let adds = self.effects.iter().any(|effect| 0 < amount(effect.growth));
            if adds { amount(growth).saturating_sub(amount(self.headroom)).max(0) } else { 0 }
        };
        Growth { bytes: excess(|growth| growth.bytes), objects: excess(|growth| growth.objects) }
    }

    pub(super) fn has(&self, wanted: Fate) -> bool {
        self.keys.iter().any(|(_, fate)| *fate == wanted)
    }
}

/// Decides one page of a three-way merge from `source`, which is `fork` or a snapshot of it. Returns `None` if the fork
/// has no snapshot to compare with.
fn merge_page(
    view: &dyn View,
    [fork, source, target]: [BucketId; 3],
    selection: &KeySelection,
    conflicts: Conflicts,
) -> meta::Result<Option<Page>> {
    let forked = query::snapshot_by_name(view, fork, FORK_BASE)?.map(|forked| forked.record);
    let forked = forked.filter(|forked| forked.kind == SnapshotKind::ForkBase).map(|forked| forked.id);
    let bases = State::read(view, target, 0)?.journal.bases(fork);
    let (mut candidates, mut next) = (Vec::new(), None::<String>);
    // A snapshot has nothing to add to the keys that were merged from it or from a later one.
    for base in bases.within(&KeyRange::page(selection, None)).into_iter().filter(|it| source == fork || *it < source) {
        let known = match base {
            FORKED => forked,
            UNKNOWN => None,
            _ => query::bucket_by_id(view, base)?.map(|_| base),
        };
        // Without the base, nothing tells which side has changed a key, and every difference is a conflict.
        let Some(side) = known.or(forked) else { return Ok(None) };
        let page = query::changed_keys(view, [side, source], selection)?;
        next = next.into_iter().chain(page.next).min();
        let changed = page.changes.into_iter().map(|change| change.key);
        candidates.extend(changed.filter(|key| bases.at(key) == base).map(|key| (key, known)));
    }
    candidates.retain(|(key, _)| next.as_ref().is_none_or(|next| key <= next));
    candidates.sort();
    if let KeySelection::Page { limit, .. } = *selection
        && limit < candidates.len()
    {
        candidates.truncate(limit);
        next = candidates.last().map(|(key, _)| key.clone());
    }
    let mut keys = Vec::new();
    for (key, base) in candidates {
        let is_untouched = base.map_or(Ok(false), |base| query::is_same_key(view, [base, target], &key))?;
        for change in query::changed_keys(view, [target, source], &KeySelection::Key(key))?.changes {
            let fate = if is_untouched { Fate::Copied } else { conflicts.decide(&change) };
            keys.push((change, fate));
        }
    }
    Ok(Some((keys, next)))
}

impl Conflicts {
    fn decide(self, change: &ChangedKey) -> Fate {
        let modified = |side: &Option<ObjectBase>| side.as_ref().map(|object| object.modified);
        match self {
            Self::Report => Fate::Conflict,
            Self::Source => Fate::Copied,
            Self::Newest if modified(&change.before) < modified(&change.after) => Fate::Copied,
            Self::Target | Self::Newest => Fate::Kept,
        }
    }
}
