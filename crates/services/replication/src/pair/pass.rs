//! [`Pass`]: diffs a snapshot of one side against the base, and applies the changes to the other side (three-way
//! merge).
//!
//! The base is a snapshot of the target, so the two are in different clusters. They can differ where the source has
//! changed since its last pass, or where the target changed before the base and so may have undone that pass's writes.
//! Set digests verify that no other name differs. The target records a *receipt* for each version that a pass writes.
//!
//! A *return pass* runs opposite to a pass that has too many failures to complete (decision 0033), and diffs against
//! that pass's snapshot. For names that the pass has not written, the previous base still applies. If the return pass
//! also has too many failures, a second run [carries](Pass::carrying) those bases over to its own return pass.

use std::collections::BTreeMap;

use env::Bug;
use replication_wire::protocol::{FencingToken, Lookup, SnapshotPin, Swap, Write};
use replication_wire::{Change, Loser, Merged, Name, Page, Record, SetDigest, Span, merge};

use super::buckets::Buckets;
use super::failures::Failures;
use super::marks::{self, Mark};
use super::order::{self, Rise};
use super::retention::Defaults;
use super::{BySide, Pair, Side, Undelivered, acls, conflicts};
use crate::error::{Error, Result};
use crate::losses::{KEPT, Losses};
use crate::owners::{Owners, has_foreign};
use crate::stored::Stored;

/// Maximum number of times a version is merged again because the target's version changed concurrently.
const ATTEMPTS_MAX: usize = 4;

/// For each version name, its record in each side's snapshot. The outer `None` means that it has not been looked up.
type Candidates = BTreeMap<Name, BySide<Option<Option<Record>>>>;

/// The version names that a comparison of both sides covers: the changed ones, or all.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    Changed,
    All,
}

/// The action of a replication pass on versions that differ: deliver them, or record their merge bases.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Task {
    Deliver,
    Carry,
}

/// A version that has changed at the source of a replication pass since its merge base.
struct News {
    name: Name,
    base: Option<Record>,
    source: Option<Record>,
    /// The hash of the version that a failed write expected at the target, and the reason for the failure.
    failure: Option<(Option<[u8; 16]>, String)>,
    /// In a return pass, the mark that can stand for the merge base.
    mark: Option<Mark>,
}

/// The planned change of one version at the target.
struct Step {
    news: News,
    /// The version as the replication target currently has it.
    had: Option<Record>,
    merged: Merged,
}

/// A replication pass that has started, but has too many failed versions to complete.
#[derive(Clone)]
pub(super) struct Unfinished {
    pub(super) snapshot: SnapshotPin,
    pub(super) set_digest: SetDigest,
    /// The fencing token of the pass's target bucket, whose write receipts do not change while it has this token.
    pub(super) binding: FencingToken,
}

/// One attempt at a pass of two-way replication, which merges one side's snapshot into the other side.
pub(super) struct Pass<'a> {
    buckets: &'a Buckets<'a>,
    pair: &'a mut Stored<Pair>,
    task: Task,
    source: Side,
    snapshot: SnapshotPin,
    base: Option<SnapshotPin>,
    /// For each side, the predecessor of the snapshot that is compared, if both predecessors still exist.
    previous: Option<BySide<SnapshotPin>>,
    /// In the return pass after an unfinished one, the [fencing token](Unfinished::binding) of the source.
    returns: Option<FencingToken>,
    /// The target's binding.
    binding: FencingToken,
    /// The versions that failed in the last two replication passes. Those of the last have their own merge base.
    retried: BTreeMap<Name, Option<Option<Record>>>,
    /// The set digest of the merge base plus the differences that the pass has found so far.
    reached: SetDigest,
    written: u64,
    failed: Failures,
    /// The object bodies that the replication source cannot read.
    losses: Losses<'a>,
}

impl<'a> Pass<'a> {
    pub(super) fn new(
        buckets: &'a Buckets<'a>,
        pair: &'a mut Stored<Pair>,
        snapshot: SnapshotPin,
        binding: FencingToken,
    ) -> Self {
        let progress = &pair.value.progress;
        let mut retried: BTreeMap<_, _> = progress.failed().map(|it| (it.name.clone(), None)).collect();
        if let Some(last) = progress.base().filter(|_| !Bug::FailuresForgotten.is_injected()) {
            retried.extend(last.failed.iter().map(|it| (it.name.clone(), Some(it.base.clone()))));
        }
        let (source, base) = (progress.turn, progress.base().map(|base| base.snapshot));
        let reached = progress.base().map(|base| base.set_digest.clone()).unwrap_or_default();
        let last = progress.completed(source).map(|last| last.snapshot);
        let previous = last.zip(progress.earlier).map(|(own, other)| match source {
            Side::Here => BySide::new(own, other),
            Side::There => BySide::new(other, own),
        });
        let (returns, written, failed) = (None, 0, Failures::new(buckets));
        Self {
            buckets,
            pair,
            task: Task::Deliver,
            source,
            snapshot,
            base,
            previous,
            returns,
            binding,
            retried,
            reached,
            written,
            failed,
            losses: buckets.losses(source),
        }
    }

    /// Makes this pass the return pass of `unfinished`, which merges in the opposite direction.
    pub(super) fn against(self, unfinished: Unfinished) -> Self {
        let last = |side| self.pair.value.progress.completed(side).map(|last| last.snapshot);
        let previous = last(Side::Here).zip(last(Side::There)).map(|(here, there)| BySide::new(here, there));
        let (source, base, returns) = (self.source.other(), Some(unfinished.snapshot), Some(unfinished.binding));
        let losses = self.buckets.losses(source);
        Self { source, base, previous, returns, reached: unfinished.set_digest, losses, ..self }
    }

    /// Makes a return pass record merge bases instead of delivering: each base that the unfinished pass's snapshot
    /// lacks. A receipt marks a base that is in this pass's snapshot. Other bases are returned as failures
    /// while they fit, and then become marks.
    pub(super) fn carrying(self) -> Self {
        Self { task: Task::Carry, ..self }
    }

    /// Merges the source's whole snapshot, whose set digest is `set_digest`, into the target. Returns the number of
    /// versions written and the failures.
    pub(super) async fn run(mut self, set_digest: &SetDigest) -> Result<(u64, Failures)> {
        if self.previous.is_some() {
            self.compare(Scope::Changed).await?;
            if self.reached.readable() == set_digest.readable() {
                return Ok((self.written, self.failed));
            }
            self.failed = Failures::new(self.buckets);
        }
        self.compare(Scope::All).await?;
        Ok((self.written, self.failed))
    }

    /// Compares the changes of both sides of the pair. Each page of local changes defines a range of version names.
    async fn compare(&mut self, scope: Scope) -> Result<()> {
        self.examine(self.retried.keys().map(|name| (name.clone(), BySide::default())).collect()).await?;
        let mut spans = self.spans(scope);
        loop {
            let Page { changes, next } = self.buckets.changes(Side::Here, spans[Side::Here].clone()).await?;
            let range =
                Span { after: spans[Side::Here].after.take(), until: next.clone(), ..spans[Side::There].clone() };
            if scope == Scope::Changed || self.differs(&range, changes.clone()).await? {
                self.range(scope, range, changes).await?;
            }
            if next.is_none() {
                return Ok(());
            }
            spans[Side::Here].after = next;
        }
    }

    /// Returns what to list per side. Without a merge base the live target is listed, saving a lookup per version.
    fn spans(&self, scope: Scope) -> BySide<Span> {
        let mut spans = BySide::<Span>::default();
        for (side, to) in [(self.source, Some(self.snapshot)), (self.source.other(), self.base)] {
            let from = self.previous.filter(|_| scope == Scope::Changed).map(|previous| previous[side].name());
            spans[side] = Span { from, to: to.map(SnapshotPin::name), ..Span::default() };
        }
        spans
    }

    /// Returns whether the site's versions in a range may differ from `ours`. Only a digest is transferred.
    async fn differs(&self, range: &Span, ours: Vec<Change>) -> Result<bool> {
        // Digests omit ACLs, and only the records of the source show which copies need one.
        let is_unseen = self.source == Side::There && self.pair.value.follows_acls[Side::There];
        if is_unseen || has_foreign(&ours, &self.buckets.here.owner) {
            return Ok(true);
        }
        let ours = self.buckets.sites.env.blocking(move || SetDigest::of(&ours)).await;
        Ok(self.buckets.compute_digest(Side::There, range.clone()).await?.readable() != ours.readable())
    }

    /// Pages through the site's changes in one range, and examines each page with the matching part of `ours`.
    async fn range(&mut self, scope: Scope, mut range: Span, mut ours: Vec<Change>) -> Result<()> {
        // In a full comparison, a name that a side does not list does not exist on that side.
        let unlisted = (scope == Scope::All).then_some(None);
        loop {
            let Page { changes: theirs, next } = self.buckets.changes(Side::There, range.clone()).await?;
            let rest = ours.split_off(ours.partition_point(|change| next.is_none() || change.name() <= next.as_ref()));
            let mut candidates = Candidates::new();
            for (side, changes) in [(Side::Here, ours), (Side::There, theirs)] {
                for change in changes {
                    let Some(name) = change.name().filter(|name| !self.retried.contains_key(name)) else { continue };
                    let new = || BySide::new(unlisted.clone(), unlisted.clone());
                    candidates.entry(name.clone()).or_insert_with(new)[side] = Some(change.after.clone());
                }
            }
            self.examine(candidates).await?;
            (ours, range.after) = (rest, next);
            if range.after.is_none() {
                return Ok(());
            }
        }
    }

    /// Delivers to the target those candidate versions that the source has changed.
    async fn examine(&mut self, candidates: Candidates) -> Result<()> {
        let (mut news, differences, unchanged) = self.find_news(candidates).await?;
        self.reached.add(&self.buckets.sites.env.blocking(move || SetDigest::of(&differences)).await);
        if self.task == Task::Carry {
            return self.carry(news).await;
        }
        let mut attempt = 0;
        while !news.is_empty() {
            (news, attempt) = (self.deliver(news, attempt).await?, attempt + 1);
        }
        let (written, failed) =
            acls::follow(self.buckets, (self.source, self.snapshot), self.binding, unchanged).await?;
        self.written += written as u64;
        if failed.is_empty() { Ok(()) } else { self.fail_all(failed).await }
    }

    /// Returns the candidate versions that the source has changed, and how its snapshot differs from the merge base.
    /// Also returns the source's other candidates that have an ACL.
    async fn find_news(&self, mut candidates: Candidates) -> Result<(Vec<News>, Vec<Change>, Vec<Record>)> {
        let (source, target) = (self.source, self.source.other());
        self.complete(&mut candidates, source, self.snapshot).await?;
        match self.base {
            Some(base) => self.complete(&mut candidates, target, base).await?,
            None => candidates.values_mut().for_each(|sides| sides[target] = None),
        }
        let (mut differences, mut news, mut with_acls) = (Vec::new(), Vec::new(), Vec::new());
        for (name, mut sides) in candidates {
            let [before, after] = [target, source].map(|side| sides[side].take().flatten().filter(Record::is_readable));
            let before = before.filter(|record| self.returns.is_some() || self.was_shared(record));
            let own_base = self.own_base(&name).filter(|_| self.returns.is_none());
            let base = own_base.unwrap_or_else(|| before.clone());
            with_acls.extend(after.iter().filter(|record| record.local.acl.is_some()).cloned());
            if !is_same(&base, &after) {
                news.push(News { name, base, source: after.clone(), failure: None, mark: None });
            }
            differences.extend((!is_same(&before, &after)).then_some(Change { before, after }));
        }
        if let Some(binding) = self.returns.filter(|_| !news.is_empty()) {
            self.restore_bases(&mut news, binding).await?;
        }
        with_acls.retain(|record| news.binary_search_by(|it| it.name.cmp(&record.name)).is_err());
        Ok((news, differences, with_acls))
    }

    /// Returns whether the last completed pass has covered this record of its snapshot. The other side never had an
    /// SSE-C version that the pass has omitted, so its absence there is not a deletion.
    fn was_shared(&self, record: &Record) -> bool {
        let has_omitted = self.pair.value.progress.base().is_some_and(|base| base.set_digest.has_skipped());
        record.is_readable() && !(has_omitted && record.envelope().is_some())
    }

    /// Returns the recorded merge base of a version that failed in the last completed pass.
    fn own_base(&self, name: &Name) -> Option<Option<Record>> {
        self.retried.get(name).cloned().flatten()
    }

    /// Restores the previous merge base of the versions that the unfinished pass has not written. Removes those that
    /// need no work with that base.
    async fn restore_bases(&self, news: &mut Vec<News>, binding: FencingToken) -> Result<()> {
        let names = Vec::from_iter(news.iter().map(|it| it.name.clone()));
        let found = self.buckets.look_up(self.source, None, &names).await?;
        let marks = marks::read(self.buckets, self.source, &names).await?;
        // Fail in a later round: its receipts refer to writes that the snapshot lacks, which would look like deletions.
        if self.buckets.pairing(self.source).await?.description.binding != Some(binding) {
            return Err(Error::Unsettled);
        }
        let previous = match self.pair.value.progress.base().map(|base| base.snapshot) {
            Some(base) => self.buckets.look_up(self.source, Some(base), &names).await?,
            None => Vec::new(),
        };
        let mut previous = previous.into_iter();
        for ((mut it, found), mark) in std::mem::take(news).into_iter().zip(found).zip(marks) {
            let (previous, before) = (previous.next().and_then(|it| it.record), it.base.clone());
            if !found.has_receipt {
                it.base = self.own_base(&it.name).unwrap_or_else(|| match mark {
                    Some(Mark::Snapshot) => before.clone(),
                    Some(Mark::Unknown) => None,
                    None => previous.filter(|record| self.was_shared(record)),
                });
            }
            it.mark = Mark::of(it.base.as_ref(), it.source.as_ref(), before.as_ref());
            if !is_same(&it.base, if self.task == Task::Carry { &before } else { &it.source }) {
                news.push(it);
            }
        }
        Ok(())
    }

    /// Records the merge bases of the changed versions `news`, as receipts of no-op writes, failures or marks.
    async fn carry(&mut self, news: Vec<News>) -> Result<()> {
        let names = Vec::from_iter(news.iter().map(|it| it.name.clone()));
        let found = self.buckets.look_up(self.source.other(), None, &names).await?;
        let (mut writes, mut sent, mut rest) = (Vec::new(), BTreeMap::new(), Vec::new());
        for (news, Lookup { record: had, has_receipt }) in news.into_iter().zip(found) {
            if has_receipt {
                continue;
            }
            // A delete marker cannot get its receipt by a no-op write, because rewriting it would emit an event.
            let stays = had.as_ref().is_none_or(|had| had.is_readable() && had.object.is_some());
            if stays && is_same(&news.base, &news.source) {
                writes.push(swap(news.name.clone(), had.as_ref(), had.clone(), None));
                sent.insert(news.name.clone(), news);
            } else {
                rest.push((news, "the two sides differ, and neither change has been replicated".to_owned()));
            }
        }
        for (name, reason) in self.buckets.send(self.source, self.snapshot, self.binding, writes).await? {
            rest.extend(sent.remove(&name).map(|news| (news, reason)));
        }
        self.written += sent.len() as u64;
        self.list_or_mark(rest).await
    }

    /// Records the merge bases of failed versions, each given with the reason, as failures or else as marks.
    async fn list_or_mark(&mut self, versions: Vec<(News, String)>) -> Result<()> {
        let may_mark = self.buckets.sites.store.require_level(marks::LEVEL).is_ok();
        let mut marked = BTreeMap::new();
        for (news, reason) in versions {
            let version = news.undelivered(reason);
            if !may_mark || self.failed.has_room(&version) {
                self.failed.add(version);
            } else if let Some(mark) = news.mark {
                marked.insert(mark.name(&news.name), version);
            }
        }
        let names = Vec::from_iter(marked.keys().cloned());
        let found = self.buckets.look_up(self.source.other(), None, &names).await?;
        let missing = names.into_iter().zip(found).filter(|(_, found)| !found.has_receipt);
        let writes = Vec::from_iter(missing.map(|(name, _)| swap(name, None, None, None)));
        let count = writes.len();
        let failed = self.buckets.send(self.source, self.snapshot, self.binding, writes).await?;
        self.written += count.saturating_sub(failed.len()) as u64;
        failed.iter().filter_map(|(name, _)| marked.remove(name)).for_each(|version| self.failed.add(version));
        Ok(())
    }

    async fn complete(&self, candidates: &mut Candidates, side: Side, snapshot: SnapshotPin) -> Result<()> {
        let unknown = candidates.iter_mut().filter(|(_, sides)| sides[side].is_none());
        let (names, sides): (Vec<_>, Vec<_>) = unknown.map(|(name, sides)| (name.clone(), sides)).unzip();
        for (sides, found) in sides.into_iter().zip(self.buckets.look_up(side, Some(snapshot), &names).await?) {
            sides[side] = Some(found.record);
        }
        Ok(())
    }

    /// Merges each version with the target's current one and writes the result. Returns those whose writes failed.
    async fn deliver(&mut self, mut news: Vec<News>, attempt: usize) -> Result<Vec<News>> {
        news.sort_by(|one, other| one.name.cmp(&other.name));
        let mut steps = self.plan(news, attempt).await?;
        self.apply_default_retention(&mut steps).await?;
        order::limit(self.buckets, self.source.other(), rises(&mut steps)).await?;
        self.lower_null_versions(&steps).await?;
        let (mut contested, plain): (Vec<_>, Vec<_>) = steps.into_iter().partition(|it| !it.merged.losers.is_empty());
        let mut failed = self.write(plain).await?;
        while !contested.is_empty() {
            let rest = contested.split_off(contested.len().min(conflicts::UNWRITTEN_MAX));
            failed.extend(self.write(std::mem::replace(&mut contested, rest)).await?);
        }
        Ok(failed)
    }

    /// Merges each version with the target's current one, and records those that cannot be delivered.
    async fn plan(&mut self, news: Vec<News>, attempt: usize) -> Result<Vec<Step>> {
        let (target, names) = (self.source.other(), Vec::from_iter(news.iter().map(|it| it.name.clone())));
        let (mut steps, mut undelivered) = (Vec::new(), Vec::new());
        for (mut news, found) in news.into_iter().zip(self.buckets.look_up(target, None, &names).await?) {
            if found.has_receipt {
                // A write that reported failure has a receipt, so it was applied. Other receipts are from earlier
                // attempts.
                self.written += u64::from(news.failure.is_some());
                continue;
            }
            let (had, failure) = (found.record, news.failure.take());
            let expected = had.as_ref().map(Record::stamp);
            let merged = merge(news.trusted_base(had.as_ref()), news.source.as_ref(), had.as_ref());
            let is_as_tried = failure.as_ref().is_some_and(|(tried, _)| *tried == expected);
            let failure = failure.filter(|_| is_as_tried || attempt == ATTEMPTS_MAX).map(|it| it.1);
            let both = news.source.as_ref().zip(had.as_ref());
            let mut obstacle = both.and_then(|both| conflicts::obstacle(&self.pair.value, both, &merged.losers));
            if let (None, Some(had)) = (obstacle, &had) {
                obstacle = self.losses.forbid(had, merged.record.as_ref()).await?.then_some(KEPT);
            }
            let has_other_body = news.source.as_ref().zip(had.as_ref()).is_some_and(|(it, had)| !it.has_same_body(had));
            if is_as_tried && has_other_body && !merged.losers.is_empty() {
                // The conflict is counted and only its write has failed, so the losing version becomes the merge base.
                news.base = if merged.losers.contains(&Loser::Target) { had.clone() } else { news.source.clone() };
            }
            match failure.or(obstacle.map(str::to_owned)) {
                Some(reason) => undelivered.push(news.undelivered(reason)),
                None => steps.push(Step { news, had, merged }),
            }
        }
        self.fail_all(undelivered).await?;
        Ok(steps)
    }

    /// Gives new versions the target's default retention, and drops the planned changes for which that fails.
    async fn apply_default_retention(&mut self, steps: &mut Vec<Step>) -> Result<()> {
        if !steps.iter().any(Step::is_new) {
            return Ok(());
        }
        let Some(defaults) = Defaults::read(self.buckets, self.source).await? else { return Ok(()) };
        let mut undelivered = Vec::new();
        steps.retain_mut(|step| {
            let is_new = step.is_new();
            let refusal = step.merged.record.as_mut().filter(|_| is_new).and_then(|new| defaults.apply(new).err());
            undelivered.extend(refusal.map(|reason| step.news.undelivered(reason.to_owned())));
            refusal.is_none()
        });
        self.fail_all(undelivered).await
    }

    /// Moves null versions of the target below the later versions that `steps` add. Otherwise lifecycle rules could
    /// expire those as noncurrent before the next pass corrects the order.
    async fn lower_null_versions(&mut self, steps: &[Step]) -> Result<()> {
        let mut arriving = BTreeMap::<Name, Vec<&Record>>::new();
        for step in steps {
            if let (Some(record), None) = (&step.merged.record, &step.had) {
                arriving.entry(Name { key: record.name.key.clone(), id: None }).or_default().push(record);
            }
        }
        for step in steps {
            arriving.remove(&step.news.name);
        }
        let (names, mut moves) = (Vec::from_iter(arriving.keys().cloned()), BTreeMap::new());
        let found = self.buckets.look_up(self.source.other(), None, &names).await?;
        for ((name, versions), found) in arriving.into_iter().zip(found) {
            if let Lookup { record: Some(null), has_receipt: false } = found
                && let Some(lowered) = order::lowered(&null, &versions)
            {
                moves.insert(name.clone(), swap(name, Some(&null), Some(lowered), None));
            }
        }
        // Do not move a null version that the source has changed: the move's receipt would mark that change delivered.
        let candidates: Candidates = moves.keys().map(|name| (name.clone(), BySide::default())).collect();
        for news in self.find_news(candidates).await?.0 {
            moves.remove(&news.name);
        }
        let writes = Vec::from_iter(moves.into_values());
        let count = writes.len();
        let failed = self.buckets.send(self.source, self.snapshot, self.binding, writes).await?;
        self.written += count.saturating_sub(failed.len()) as u64;
        Ok(())
    }

    /// Preserves versions that lose conflicts, then writes the planned changes. Returns the versions that failed.
    async fn write(&mut self, steps: Vec<Step>) -> Result<Vec<News>> {
        let (mut writes, mut sent, mut lost) = (Vec::new(), BTreeMap::new(), BySide::<Vec<Record>>::default());
        let has_acls = steps.iter().flat_map(|step| &step.news.source).any(|record| record.local.acl.is_some());
        let owners = if has_acls { acls::owners(self.buckets, self.source).await? } else { Owners::default() };
        for step in steps {
            let acl = step.acl(&owners);
            let Step { news, had, merged: Merged { record, losers } } = step;
            lost[self.source].extend(losers.contains(&Loser::Source).then(|| news.source.clone()).flatten());
            lost[self.source.other()].extend(losers.contains(&Loser::Target).then(|| had.clone()).flatten());
            // A conflict that changes nothing is written too. Its receipt keeps a repeated pass from counting it again.
            if !is_same(&record, &had) || !losers.is_empty() || acl.is_some() {
                writes.push(swap(news.name.clone(), had.as_ref(), record, acl));
                sent.insert(news.name.clone(), (news, had.as_ref().map(Record::stamp)));
            }
        }
        conflicts::keep(self.buckets, self.pair, lost).await?;
        let failed = self.buckets.send(self.source, self.snapshot, self.binding, writes).await?;
        let again =
            |(name, reason)| sent.remove(&name).map(|(it, tried)| News { failure: Some((tried, reason)), ..it });
        let failed = failed.into_iter().filter_map(again).collect();
        self.written += sent.len() as u64;
        Ok(failed)
    }

    /// Records failed versions, except new ones that the source has since deleted. Deleting a version that cannot be
    /// sent therefore lets a pass complete.
    async fn fail_all(&mut self, versions: Vec<Undelivered>) -> Result<()> {
        let names = Vec::from_iter(versions.iter().map(|version| version.name.clone()));
        let now = self.buckets.look_up(self.source, None, &names).await?;
        for (version, now) in versions.into_iter().zip(now) {
            if version.base.is_some() || now.record.is_some() {
                self.failed.add(version);
            }
        }
        Ok(())
    }
}

impl News {
    /// Returns the merge base, unless it would let another body replace a locked one. No client can do that, so such a
    /// base is a conflict loser that a client has locked since. That conflict is resolved again.
    fn trusted_base(&self, had: Option<&Record>) -> Option<&Record> {
        let base = self.base.as_ref()?;
        let Some((source, had)) = self.source.as_ref().zip(had) else { return Some(base) };
        let is_locked_loser = |record: &Record| record.is_locked() && record.has_same_body(base);
        (source.has_same_body(had) || !(is_locked_loser(source) || is_locked_loser(had))).then_some(base)
    }

    fn undelivered(&self, reason: String) -> Undelivered {
        Undelivered { name: self.name.clone(), base: self.base.clone(), reason }
    }
}

impl Step {
    /// Returns whether the target receives a version that it does not have.
    fn is_new(&self) -> bool {
        let had = self.had.as_ref();
        self.merged.record.as_ref().is_some_and(|record| had.is_none_or(|had| !had.has_same_body(record)))
    }

    /// Returns the ACL that the target's version gets.
    fn acl(&self, owners: &Owners) -> Option<String> {
        let source = self.news.source.as_ref().filter(|_| self.merged.record.is_some())?;
        match &self.had {
            Some(had) if !self.is_new() => acls::revised(owners, source, had),
            _ => owners.acl(source.local.acl.as_deref()?),
        }
    }
}

fn rises(steps: &mut [Step]) -> Vec<Rise<'_>> {
    steps.iter_mut().filter_map(|step| Rise::of(step.merged.record.as_mut()?, step.had.as_ref())).collect()
}

fn is_same(one: &Option<Record>, other: &Option<Record>) -> bool {
    match (one, other) {
        (Some(one), Some(other)) => one.is_same(other),
        _ => one.is_none() && other.is_none(),
    }
}

/// Returns the write that replaces `had` by `record`, with `acl` in place of its own. Without the source bucket's
/// settings, that one could grant public access. Without `acl`, an existing version keeps its ACL.
pub(super) fn swap(name: Name, had: Option<&Record>, mut record: Option<Record>, acl: Option<String>) -> Write {
    if let Some(record) = &mut record {
        record.local.acl = acl;
    }
    let pieces = record.as_ref().map(|record| record.pieces_beyond(had)).unwrap_or_default();
    Write::Swap(Box::new(Swap { name, expected: had.map(Record::stamp), record, pieces }))
}
