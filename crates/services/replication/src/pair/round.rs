//! One round of a pair: passes in alternating directions, until both sides are equal or each has sent its changes.
//!
//! A pass may be interrupted at any point. It is persisted before it changes anything, and repeated until it completes.
//!
//! A pass with too many failures never completes. Its target then runs a return pass, whose snapshot becomes the base
//! (decision 0033). The pair's document marks a return pass by storing a [`masked`] name of the open snapshot. A return
//! pass with too many failures becomes the open pass, and gets a return pass of its own.

use env::Bug;
use http::HeaderMap;
use replication_client::{ReadabilityStatus, Remedy};
use replication_wire::protocol::{FencingToken, PairAcquire, SnapshotPin};
use replication_wire::{SetDigest, Span, SseC};

use super::buckets::{Buckets, Found};
use super::failures::Failures;
use super::pass::{Pass, Unfinished};
use super::start::{self, Relation};
use super::{BySide, Ended, Pair, Progress, Side, acls, holder, recovery, repair};
use crate::error::{Error, Result, UNREADABLE};
use crate::site::Sites;
use crate::stored::Stored;

/// Maximum number of passes in a round of two-way replication: one from each side, and one that finds both sides equal.
const PASSES_MAX: usize = 3;
/// The bits of a fencing token's round number that vary within one replication pass. The other bits identify the pass.
const STEP_MASK: u64 = 0xffff;

/// Whether the stored progress of a pair describes its buckets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Validity {
    /// Both sides contain the merge base.
    Valid,
    /// The progress is invalid and can be discarded: the pair has had no merge base, or the remote bucket is deleted.
    Dispensable,
    /// The progress is invalid, and an empty base could bring back deleted versions.
    Lost,
}

struct Round<'a> {
    buckets: Buckets<'a>,
    pair: &'a mut Stored<Pair>,
    /// For each side of the pair, the error of the last pass from it, if that had too many failures to complete.
    overflows: BySide<Option<Error>>,
}

impl Sites {
    /// Runs one round of the named two-way replication and stores its outcome. Returns whether it ended without an
    /// error or a failure.
    pub(crate) async fn pair_round(&self, name: &str) -> Result<bool> {
        let Some(mut pair) = Stored::<Pair>::find(&self.store, name).await? else { return Ok(true) };
        let Pair { bucket_id, bucket, source, .. } = &pair.value;
        let Some(bucket) = self.living_bucket(bucket, *bucket_id, holder(*source)).await? else {
            pair.remove(&self.store).await?;
            self.release_site(&pair.value).await;
            return Ok(true);
        };
        let buckets = Buckets::open(self, &bucket, &pair.value).await?;
        let error = match (Round { buckets, pair: &mut pair, overflows: BySide::default() }).run().await {
            Err(Error::Paused) => return Ok(true),
            outcome => outcome.err().map(|error| error.to_string()),
        };
        let failed = pair.value.progress.failed().count();
        if error != pair.value.error {
            error.iter().for_each(|error| tracing::warn!(bucket = bucket.name, error, "replication is incomplete"));
            pair.value.error = error;
            pair.save(&self.store).await?;
        }
        Ok(pair.value.error.is_none() && failed == 0)
    }
}

impl Round<'_> {
    async fn run(mut self) -> Result<()> {
        self.take_turns(0).await?;
        let mut readabilities = repair::readability_statuses(&self.buckets).await?;
        if Side::BOTH.into_iter().any(|side| readabilities[side].is_repairable()) {
            // Force a new pass from each side first: repair reads good copies from the last snapshots, which may
            // predate an earlier replacement.
            self.take_turns(Side::BOTH.len()).await?;
            self.repair(&mut readabilities).await?;
        }
        match Side::BOTH.map(|side| self.overflows[side].take()) {
            [Some(sent), Some(received)] => Err(Error::BothWays(Box::new(sent), Box::new(received))),
            [Some(error), None] | [None, Some(error)] => Err(error),
            [None, None] => repair::require_readable(&self.pair.value, &readabilities),
        }
    }

    /// Runs replication passes in alternating directions. The first `forced` ones run even if both sides are the same.
    async fn take_turns(&mut self, forced: usize) -> Result<()> {
        for count in 0..PASSES_MAX {
            let mut found = self.buckets.inspect(&self.pair.value).await?;
            self.doubt(&found)?;
            let progress = &self.pair.value.progress;
            if progress.base().is_none() && progress.open.is_none() {
                found = Box::pin(self.find_base(found)).await?;
            }
            let has_tried_both = 2 <= count && self.pair.value.progress.failed().next().is_some();
            if has_tried_both || (forced <= count && self.is_idle().await?) {
                break;
            }
            let is_finished = match self.begun_return(&found) {
                Some((open, bindings)) => {
                    // Saving the pair's state is a compare-and-swap, which fences a former leader.
                    self.save().await?;
                    self.return_pass(&found, open, bindings).await?;
                    0 < count && Side::BOTH.into_iter().all(|side| self.overflows[side].is_some())
                }
                None => {
                    let source = self.pair.value.progress.turn;
                    self.pass(&found).await?;
                    self.overflows[source].is_some()
                }
            };
            if is_finished {
                break;
            }
        }
        Ok(())
    }

    /// Creates a missing partner, gives a pair of equal buckets its first merge base, and stops a pair of diverged
    /// copies. Returns the bindings and snapshots for the next pass.
    async fn find_base(&mut self, found: Found) -> Result<Found> {
        self.require_running().await?;
        if found.pairings[Side::There].is_none() {
            self.pair.value.is_made = false;
            self.save().await?;
            let there = &self.buckets.there;
            there.service.create_bucket(&there.bucket, HeaderMap::new()).await?;
        }
        let source = self.pair.value.source;
        let snapshot = start::pin(&self.buckets, source).await?;
        let digests = match start::compare(&self.buckets, snapshot).await? {
            Relation::Unrelated => return start::restrict(&self.buckets, snapshot).await.map(|()| found),
            Relation::Equal(digests) => digests,
            Relation::Diverged => {
                recovery::stop(&mut self.pair.value);
                self.save().await?;
                return Err(Error::BaseLost);
            }
        };
        // Saving the pair's state is a compare-and-swap, which fences a former leader.
        self.save().await?;
        let site_round = self.buckets.fence(&found, source).await?;
        let pinned = self.buckets.sites.store.snapshots().find(self.buckets.here, &snapshot.name()).await?;
        let (taken, ended) = (pinned.bucket.created.0, 0);
        let last = |side| Some(Ended { snapshot, taken, ended, set_digest: digests[side].clone(), failed: Vec::new() });
        let last = BySide::new(last(Side::Here), last(Side::There));
        (self.pair.value.progress, self.pair.value.is_made) =
            (Progress { last, site_round, ..Progress::default() }, true);
        self.save().await?;
        self.buckets.inspect(&self.pair.value).await
    }

    /// Repairs each side from the last snapshot of the other side, and updates its readability in `readabilities`.
    async fn repair(&mut self, readabilities: &mut BySide<ReadabilityStatus>) -> Result<()> {
        let found = self.buckets.inspect(&self.pair.value).await?;
        self.doubt(&found)?;
        // Saving the pair's state is a compare-and-swap, which confirms that no other leader has started a pass under
        // the fencing tokens just read.
        self.save().await?;
        let progress = &self.pair.value.progress;
        // While a pass is open, only shards are repaired: replacing a version creates a receipt, which the pass would
        // mistake for one of its own writes.
        let remedy = if progress.open.is_none() { Remedy::ShardsAndReplacements } else { Remedy::Shards };
        for side in Side::BOTH {
            let good = progress.last[side.other()].as_ref().map(|last| last.snapshot);
            let good = good.filter(|good| readabilities[side].is_repairable() && found.has(side.other(), *good));
            if let Some((good, binding)) = good.zip(found.binding(side)) {
                readabilities[side] =
                    repair::Damaged { buckets: &self.buckets, side, binding, good }.repair(remedy).await?;
            }
        }
        Ok(())
    }

    /// Validates the stored progress of two-way replication, and drops missing snapshots. Changes nothing if the merge
    /// base is lost.
    fn doubt(&mut self, found: &Found) -> Result<()> {
        let progress = &mut self.pair.value.progress;
        let (source, target) = (progress.turn, progress.turn.other());
        let is_returning = progress.unfinished(found).is_some();
        match progress.validity(found) {
            Validity::Valid => {}
            Validity::Dispensable => *progress = Progress::default(),
            Validity::Lost => return Err(Error::BaseLost),
        }
        progress.open.take_if(|(open, _)| !is_returning && !found.has(source, *open));
        progress.last[source].take_if(|last| !found.has(source, last.snapshot));
        progress.earlier.take_if(|earlier| !found.has(target, *earlier));
        progress.site_round = found.binding(Side::There).map_or(0, |binding| binding.round);
        Ok(())
    }

    /// Returns whether both sides are equal and unchanged, and their snapshots have over half their lifetime left.
    /// Renewing the snapshots frees the deleted objects that they retain.
    async fn is_idle(&self) -> Result<bool> {
        let progress = &self.pair.value.progress;
        let Some(last) = progress.agreed().filter(|_| progress.open.is_none()) else { return Ok(false) };
        let has_omitted = Side::BOTH.into_iter().any(|side| last[side].set_digest.has_skipped());
        if has_omitted && self.buckets.sites.sse_c_with(&self.buckets.there).await? == SseC::Copied {
            return Ok(false);
        }
        let (now, hold_seconds) = (self.now(), self.buckets.connection.site.options.hold_seconds);
        for side in Side::BOTH {
            let is_fresh = now.abs_diff(last[side].taken) < hold_seconds * 1000 / 2;
            if !is_fresh || !self.buckets.is_unchanged(side, last[side].snapshot).await? {
                return Ok(false);
            }
        }
        acls::are_current(&self.buckets, &self.pair.value).await
    }

    async fn pass(&mut self, found: &Found) -> Result<()> {
        let (source, (snapshot, taken)) = (self.pair.value.progress.turn, self.open().await?);
        self.require_running().await?;
        let (target, set_digest) = (source.other(), self.compute_digest(source, snapshot).await?);
        // The remote bucket is claimed first, so that the local bucket stays unpaired if the site refuses.
        let there = self.acquire(Side::There, found, found.binding(Side::There), snapshot).await?;
        let mut bindings =
            BySide::new(self.acquire(Side::Here, found, found.binding(Side::Here), snapshot).await?, there);
        if !std::mem::replace(&mut self.pair.value.is_made, true) {
            self.save().await?;
        }
        let receipts = self.buckets.pairing(target).await?.receipts;
        let (written, failed) =
            Pass::new(&self.buckets, self.pair, snapshot, bindings[target]).run(&set_digest).await?;
        bindings[target] = self.close(target, found, (bindings[target], snapshot), receipts + written).await?;
        if failed.fit() {
            self.pair.value.error.take_if(|error| !error.starts_with(UNREADABLE));
            return self
                .end(source, Ended { snapshot, taken, ended: self.now(), set_digest, failed: failed.listed }, bindings)
                .await;
        }
        self.pin_for_return(target, bindings).await?;
        self.note_return((snapshot, taken), bindings, failed).await?;
        self.return_pass(found, (snapshot, taken), bindings).await
    }

    /// Takes the snapshot of `side` for a return pass, which follows a pass with too many failures in the opposite
    /// direction.
    async fn pin_for_return(&self, side: Side, bindings: BySide<FencingToken>) -> Result<()> {
        let seconds = self.buckets.connection.site.options.hold_seconds;
        self.buckets.pin(side, return_snapshot(bindings[side]), seconds).await
    }

    /// Persists that the current replication pass has too many failures and needs a return pass, in the opposite
    /// direction.
    async fn note_return(
        &mut self,
        (snapshot, taken): (SnapshotPin, u64),
        bindings: BySide<FencingToken>,
        failed: Failures,
    ) -> Result<()> {
        let (progress, count) = (&mut self.pair.value.progress, failed.count);
        (progress.open, progress.site_round) = (Some((masked(snapshot), taken)), bindings[Side::There].round);
        let (key, reason) = failed.first();
        self.overflows[progress.turn] = Some(Error::ManyFailures { count, key, reason });
        self.save().await
    }

    /// Returns the unfinished replication pass and the fencing tokens of both sides, if its return pass has started.
    /// The unfinished pass must not write again.
    fn begun_return(&self, found: &Found) -> Option<((SnapshotPin, u64), BySide<FencingToken>)> {
        let open = self.pair.value.progress.unfinished(found)?;
        Some((open, BySide::new(found.binding(Side::Here)?, found.binding(Side::There)?)))
    }

    /// Runs a return pass: merges the target of the unfinished pass `open` into its source, and abandons that pass. The
    /// target keeps its round number, and with it the write receipts.
    async fn return_pass(
        &mut self,
        found: &Found,
        (open, taken): (SnapshotPin, u64),
        mut bindings: BySide<FencingToken>,
    ) -> Result<()> {
        self.require_running().await?;
        let target = self.pair.value.progress.turn;
        let (source, snapshot) = (target.other(), return_snapshot(bindings[target.other()]));
        let unfinished = Unfinished {
            snapshot: open,
            set_digest: self.compute_digest(target, open).await?,
            binding: bindings[source],
        };
        let set_digest = self.compute_digest(source, snapshot).await?;
        bindings[target] = self.acquire(target, found, Some(bindings[target]), snapshot).await?;
        let receipts = self.buckets.pairing(target).await?.receipts;
        let pass = Pass::new(&self.buckets, self.pair, snapshot, bindings[target]).against(unfinished.clone());
        let (written, failed) = pass.run(&set_digest).await?;
        if failed.fit() {
            bindings[target] = self.close(target, found, (bindings[target], snapshot), receipts + written).await?;
            let ended = Ended { snapshot, taken, ended: self.now(), set_digest, failed: failed.listed };
            return self.end(source, ended, bindings).await;
        }
        let pass = Pass::new(&self.buckets, self.pair, snapshot, bindings[target]).against(unfinished.clone());
        let (marked, carried) = pass.carrying().run(&set_digest).await?;
        bindings[target] = self.close(target, found, (bindings[target], snapshot), receipts + written + marked).await?;
        if !carried.fit() {
            let (key, reason) = failed.first();
            return Err(Error::TooManyFailures { key, reason });
        }
        self.pin_for_return(target, bindings).await?;
        self.advance(
            target,
            Ended { snapshot: open, taken, ended: 0, set_digest: unfinished.set_digest, failed: carried.listed },
        );
        self.note_return((snapshot, taken), bindings, failed).await?;
        self.release(bindings, &[snapshot, return_snapshot(bindings[target])]).await
    }

    /// Fences the target of a pass with a final round number, and checks that it has exactly `receipts` receipts. No
    /// write of the pass is accepted afterwards, so each write either has a receipt or will never have one.
    async fn close(
        &self,
        target: Side,
        found: &Found,
        (binding, snapshot): (FencingToken, SnapshotPin),
        receipts: u64,
    ) -> Result<FencingToken> {
        let binding = self.acquire(target, found, Some(binding), snapshot).await?;
        let closed = self.buckets.pairing(target).await?;
        let is_counted = closed.receipts == receipts || Bug::ReceiptsIgnored.is_injected();
        if closed.description.binding == Some(binding) && is_counted { Ok(binding) } else { Err(Error::Unsettled) }
    }

    /// Completes a replication pass from `source`, whose snapshot becomes the merge base.
    async fn end(&mut self, source: Side, ended: Ended, bindings: BySide<FencingToken>) -> Result<()> {
        self.advance(source, ended);
        (self.pair.value.progress.site_round, self.overflows[source]) = (bindings[Side::There].round, None);
        self.save().await?;
        self.release(bindings, &[]).await
    }

    /// Records the replication pass `ended` and makes its target the source of the next pass. Does not persist the
    /// change.
    fn advance(&mut self, source: Side, ended: Ended) {
        let progress = &mut self.pair.value.progress;
        progress.earlier = progress.last[source].replace(ended).map(|last| last.snapshot);
        (progress.turn, progress.open, progress.keeping) = (source.other(), None, BySide::default());
    }

    /// Starts a replication pass: persists it, which fences a former leader, and takes its snapshot unless it already
    /// has one.
    async fn open(&mut self) -> Result<(SnapshotPin, u64)> {
        let Buckets { sites, there, connection, .. } = &self.buckets;
        let Pair { source, progress: Progress { turn, open, .. }, .. } = self.pair.value;
        let new = || (SnapshotPin::new(holder(source), sites.env.random_u128()), self.now());
        let (snapshot, taken) = open.unwrap_or_else(new);
        if open.is_none() {
            let (sse_c, pair) = (sites.sse_c_with(there).await?, &mut self.pair.value);
            let follows_acls = acls::are_followed(&self.buckets, sse_c).await?;
            // The changes since the last pass do not include the ACLs that it has ignored.
            for side in Side::BOTH.into_iter().filter(|side| follows_acls[*side] && !pair.follows_acls[*side]) {
                pair.progress.last[side].iter_mut().for_each(|last| last.ended = 0);
            }
            (pair.sse_c, pair.follows_acls) = (sse_c, follows_acls);
        }
        self.pair.value.progress.open = Some((snapshot, taken));
        self.pair.save(&sites.store).await?;
        if open.is_none() {
            // Without a merge base, release earlier snapshots now. Otherwise only a completed pass releases them, and
            // the first pass may never complete.
            if self.pair.value.progress.base().is_none() {
                self.buckets.release(turn, snapshot.holder).await?;
            }
            self.buckets.pin(turn, snapshot, connection.site.options.hold_seconds).await?;
            // Another leader replaces a pass whose snapshot it has not found. The fencing tokens of the replaced pass
            // would then look like those of a restored site, which stops the pair.
            self.pair.save(&sites.store).await?;
        }
        self.buckets.sse_c = self.pair.value.sse_c;
        Ok((snapshot, taken))
    }

    /// Advances a bucket's fencing token, by compare-and-swap, to the next round number of the replication pass with
    /// this snapshot.
    async fn acquire(
        &self,
        side: Side,
        found: &Found,
        expected: Option<FencingToken>,
        snapshot: SnapshotPin,
    ) -> Result<FencingToken> {
        // The round number grows by a random stride, so that another leader or an old copy of the disks does not pick
        // the same one.
        let stride = 1 + u64::try_from(self.buckets.sites.env.random_u128() % 0x7fff).expect("the remainder is small");
        let step = expected.map_or(0, |binding| binding.round).wrapping_add(stride) & STEP_MASK;
        let binding = FencingToken { source: self.pair.value.source, round: snapshot.tag & !STEP_MASK | step };
        let (site, versioning) = (side.number(binding.source), found.versioning);
        self.buckets.acquire(side, PairAcquire { expected, binding, site, versioning }).await?;
        Ok(binding)
    }

    /// Returns the set digest of a side's snapshot, computed incrementally from its last pass.
    async fn compute_digest(&self, side: Side, snapshot: SnapshotPin) -> Result<SetDigest> {
        let has_other_form = |last: &Ended| self.buckets.sse_c == SseC::Copied && last.set_digest.has_skipped();
        let last = self.pair.value.progress.last[side].as_ref().filter(|it| it.has_digest() && !has_other_form(it));
        let from = last.map(|last| last.snapshot.name());
        let mut set_digest =
            self.buckets.compute_digest(side, Span { from, to: Some(snapshot.name()), ..Span::default() }).await?;
        last.iter().for_each(|last| set_digest.add(&last.set_digest));
        Ok(set_digest)
    }

    /// Deletes the snapshots that no replication pass needs. Those of the passes in progress, `open`, stay.
    async fn release(&self, bindings: BySide<FencingToken>, open: &[SnapshotPin]) -> Result<()> {
        let Progress { last, earlier, .. } = &self.pair.value.progress;
        for side in Side::BOTH {
            let kept = last[side].iter().map(|last| last.snapshot).chain(*earlier).chain(open.iter().copied());
            let tags = kept.map(|pin| pin.tag).collect();
            self.buckets.keep(side, bindings[side], tags).await?;
        }
        Ok(())
    }

    async fn require_running(&self) -> Result<()> {
        let Pair { bucket_id, site, target, .. } = &self.pair.value;
        self.buckets.sites.pauses().require_running(*bucket_id, site, target).await
    }

    async fn save(&mut self) -> Result<()> {
        self.pair.save(&self.buckets.sites.store).await
    }

    fn now(&self) -> u64 {
        self.buckets.sites.env.clock.now().0
    }
}

impl Progress {
    /// Compares the progress with the state of both buckets, which must have been read after it.
    pub(super) fn validity(&self, found: &Found) -> Validity {
        let Some(there) = &found.pairings[Side::There] else { return Validity::Dispensable };
        let (source, target) = (self.turn, self.turn.other());
        let (open, is_returning) = (self.open.map(|(open, _)| open), self.unfinished(found).is_some());
        let returned = found.binding(target).filter(|_| is_returning).map(return_snapshot);
        let is_of_open_pass = |side| is_of_pass(found.binding(side), open);
        let is_of_return = |side| is_of_pass(found.binding(side), returned);
        let is_site_known = found.binding(Side::There).is_some_and(|binding| {
            // The remote source of a return pass must have exactly the recorded round: the receipts of an earlier
            // attempt need not match the merge bases that were carried over.
            let is_frozen = is_returning && target == Side::There;
            let is_of_a_pass = !is_frozen && (is_of_open_pass(Side::There) || is_of_return(Side::There));
            binding.round == self.site_round || is_of_a_pass || Bug::OldSiteTrusted.is_injected()
        });
        let has_base = self.base().is_none_or(|base| found.has(target, base.snapshot));
        // If the snapshot of a started pass is gone, the writes of that pass can no longer be determined.
        let has_open = match returned {
            Some(returned) => found.has(target, returned),
            None => open.is_none_or(|open| found.has(source, open) || !is_of_open_pass(target)),
        };
        // The site's snapshots reveal a base that this cluster has forgotten, if its disks predate the first pass.
        let is_site_ahead = !is_site_known && there.pins.iter().any(|tag| *tag != start::TAG);
        if has_base && has_open && is_site_known && found.binding(Side::Here).is_some() {
            Validity::Valid
        } else if self.base().is_some() || is_site_ahead {
            Validity::Lost
        } else {
            Validity::Dispensable
        }
    }

    /// Returns the snapshot of the unfinished replication pass and its timestamp, if the stored progress shows that its
    /// return pass has started.
    fn unfinished(&self, found: &Found) -> Option<(SnapshotPin, u64)> {
        self.open.map(|(open, taken)| (masked(open), taken)).filter(|(open, _)| found.has(self.turn, *open))
    }
}

/// Converts between the snapshot name of an unfinished replication pass and the name that is stored during its return
/// pass.
///
/// The masked name belongs to the same pass, but no snapshot has it. A leader of release 0.6 therefore starts from an
/// empty base. If it repeated the open pass, it would trust a base that lacks the writes of the return pass.
fn masked(snapshot: SnapshotPin) -> SnapshotPin {
    SnapshotPin { tag: snapshot.tag ^ STEP_MASK, ..snapshot }
}

/// Returns the snapshot name of a return pass, derived from the round number of its source. Any further write of the
/// unfinished pass needs a new round, so the snapshot contains all writes that have a receipt.
fn return_snapshot(binding: FencingToken) -> SnapshotPin {
    SnapshotPin { holder: binding.holder(), tag: binding.round.rotate_left(16) }
}

/// Returns whether the round number in the fencing token `binding` belongs to the replication pass with this snapshot.
fn is_of_pass(binding: Option<FencingToken>, snapshot: Option<SnapshotPin>) -> bool {
    binding.zip(snapshot).is_some_and(|(binding, snapshot)| (snapshot.tag ^ binding.round) & !STEP_MASK == 0)
}
