//! One round of a pair: passes in turns, until both sides are the same or each has had its say.
//!
//! A pass may end anywhere. It is noted before it changes anything, and repeated until it is through.

use canonical::protocol::{Binding, Hold, PairClaim};
use canonical::{Span, Sum};
use env::Bug;
use http::HeaderMap;

use super::buckets::{Buckets, Found};
use super::pass::Pass;
use super::{BySide, Ended, Pair, Progress, Side, holder};
use crate::error::{Error, Result};
use crate::site::Sites;
use crate::stored::Stored;

/// One for each side, and one that finds both the same.
const PASSES_MAX: usize = 3;
/// The bits in which the rounds of one pass differ.
const STEP_MASK: u64 = 0xffff;

struct Round<'a> {
    buckets: Buckets<'a>,
    pair: &'a mut Stored<Pair>,
}

impl Sites {
    /// Runs a round of the pair with this name, and notes how it has ended. Returns whether all has arrived.
    pub(crate) async fn pair_round(&self, name: &str) -> Result<bool> {
        let Some(mut pair) = Stored::<Pair>::find(&self.store, name).await? else { return Ok(true) };
        let Pair { bucket_id, bucket, source, .. } = &pair.value;
        let Some(bucket) = self.living_bucket(bucket, *bucket_id, holder(*source)).await? else {
            pair.remove(&self.store).await?;
            self.release_site(&pair.value).await;
            return Ok(true);
        };
        let buckets = Buckets::open(self, &bucket, &pair.value).await?;
        let error = Round { buckets, pair: &mut pair }.run().await.err().map(|error| error.to_string());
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
        for count in 0..PASSES_MAX {
            let found = self.buckets.inspect(&self.pair.value).await?;
            self.doubt(&found);
            let has_tried_both = 2 <= count && self.pair.value.progress.failed().next().is_some();
            if has_tried_both || self.is_idle().await? {
                break;
            }
            self.pass(&found).await?;
        }
        Ok(())
    }

    /// Forgets the snapshots that are gone, and the base unless both sides still have all of it.
    fn doubt(&mut self, found: &Found) {
        let progress = &mut self.pair.value.progress;
        let (source, target) = (progress.turn, progress.turn.other());
        let is_of_open_pass = |side| {
            let both = progress.open.zip(found.binding(side));
            both.is_some_and(|((open, _), Binding { round, .. })| (open.tag ^ round) & !STEP_MASK == 0)
        };
        let is_site_known = found.binding(Side::There).is_some_and(|binding| {
            binding.round == progress.site_round || is_of_open_pass(Side::There) || Bug::OldSiteTrusted.is_planted()
        });
        let has_base = progress.base().is_none_or(|base| found.has(target, base.snapshot));
        // Nothing tells what a pass has brought whose snapshot is gone.
        let has_open = progress.open.is_none_or(|(open, _)| found.has(source, open) || !is_of_open_pass(target));
        if !(has_base && has_open && is_site_known && found.binding(Side::Here).is_some()) {
            *progress = Progress::default();
        }
        progress.open.take_if(|(open, _)| !found.has(source, *open));
        progress.last[source].take_if(|last| !found.has(source, last.snapshot));
        progress.earlier.take_if(|earlier| !found.has(target, *earlier));
        progress.site_round = found.binding(Side::There).map_or(0, |binding| binding.round);
    }

    /// Whether both sides are the same, by snapshots that are far from their expiry.
    async fn is_idle(&self) -> Result<bool> {
        let progress = &self.pair.value.progress;
        let is_settled = progress.open.is_none() && progress.failed().next().is_none();
        let Some(last) = progress.agreed().filter(|_| is_settled) else { return Ok(false) };
        let (now, hold_seconds) = (self.now(), self.buckets.connection.site.options.hold_seconds);
        for side in Side::BOTH {
            let is_fresh = now.abs_diff(last[side].taken) < hold_seconds * 1000 / 2;
            if !is_fresh || !self.buckets.is_unchanged(side, last[side].snapshot).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn pass(&mut self, found: &Found) -> Result<()> {
        let (source, (snapshot, taken)) = (self.pair.value.progress.turn, self.open(found).await?);
        let (target, sum) = (source.other(), self.sum(snapshot).await?);
        // The site first: if it refuses, the bucket here stays an ordinary one.
        let there = self.claim(Side::There, found, found.binding(Side::There), snapshot).await?;
        let mut bindings =
            BySide::new(self.claim(Side::Here, found, found.binding(Side::Here), snapshot).await?, there);
        if !std::mem::replace(&mut self.pair.value.is_made, true) {
            self.save().await?;
        }
        let receipts = self.buckets.pairing(target).await?.receipts;
        let (written, failed) = Pass::new(&self.buckets, self.pair, snapshot, bindings[target]).run(&sum).await?;
        // No write of this pass is taken from here on, so each has its receipt or will never have one.
        bindings[target] = self.claim(target, found, Some(bindings[target]), snapshot).await?;
        let closed = self.buckets.pairing(target).await?;
        let is_counted = closed.receipts == receipts + written || Bug::ReceiptsIgnored.is_planted();
        if closed.description.binding != Some(bindings[target]) || !is_counted {
            return Err(Error::Unsettled);
        }
        let ended = Ended { snapshot, taken, ended: self.now(), sum, failed };
        let progress = &mut self.pair.value.progress;
        progress.earlier = progress.last[source].replace(ended).map(|last| last.snapshot);
        (progress.turn, progress.open, progress.site_round) = (target, None, bindings[Side::There].round);
        (progress.keeping, self.pair.value.error) = (BySide::default(), None);
        self.save().await?;
        self.release(bindings).await
    }

    /// Takes the snapshot of the pass unless it has one, and notes the pass. That shuts out a former leader.
    async fn open(&mut self, found: &Found) -> Result<(Hold, u64)> {
        let Buckets { sites, there, connection, .. } = &self.buckets;
        if found.pairings[Side::There].is_none() {
            self.pair.value.is_made = false;
            self.pair.save(&sites.store).await?;
            there.service.create_bucket(&there.bucket, HeaderMap::new()).await?;
        }
        let Pair { source, progress: Progress { turn, open, .. }, .. } = self.pair.value;
        let new = || (Hold::new(holder(source), sites.env.random_u128()), self.now());
        let (snapshot, taken) = open.unwrap_or_else(new);
        self.pair.value.progress.open = Some((snapshot, taken));
        self.pair.save(&sites.store).await?;
        if open.is_none() {
            // Only a pass that ends releases snapshots otherwise, and the first one may never do.
            if self.pair.value.progress.base().is_none() {
                self.buckets.release(turn, snapshot.holder).await?;
            }
            self.buckets.hold(turn, snapshot, connection.site.options.hold_seconds).await?;
        }
        Ok((snapshot, taken))
    }

    /// Gives a bucket the next round of the pass with this snapshot.
    async fn claim(&self, side: Side, found: &Found, expected: Option<Binding>, snapshot: Hold) -> Result<Binding> {
        // At random, so that neither another leader nor an old copy of the disks has the same.
        let stride = 1 + u64::try_from(self.buckets.sites.env.random_u128() % 0x7fff).expect("the remainder is small");
        let step = expected.map_or(0, |binding| binding.round).wrapping_add(stride) & STEP_MASK;
        let binding = Binding { source: self.pair.value.source, round: snapshot.tag & !STEP_MASK | step };
        let (site, versioning) = (side.number(binding.source), found.versioning);
        self.buckets.claim(side, PairClaim { expected, binding, site, versioning }).await?;
        Ok(binding)
    }

    /// The sum of the source's snapshot.
    async fn sum(&self, snapshot: Hold) -> Result<Sum> {
        let Progress { turn, last, .. } = &self.pair.value.progress;
        let from = last[*turn].as_ref().map(|last| last.snapshot.name());
        let mut sum = self.buckets.sum(*turn, Span { from, to: Some(snapshot.name()), ..Span::default() }).await?;
        last[*turn].iter().for_each(|last| sum.add(&last.sum));
        Ok(sum)
    }

    /// Deletes the snapshots that no pass needs.
    async fn release(&self, bindings: BySide<Binding>) -> Result<()> {
        let Progress { last, earlier, .. } = &self.pair.value.progress;
        for side in Side::BOTH {
            let kept = last[side].iter().map(|last| last.snapshot).chain(*earlier);
            self.buckets.keep(side, bindings[side], kept.map(|hold| hold.tag).collect()).await?;
        }
        Ok(())
    }

    async fn save(&mut self) -> Result<()> {
        self.pair.save(&self.buckets.sites.store).await
    }

    fn now(&self) -> u64 {
        self.buckets.sites.env.clock.now().0
    }
}
