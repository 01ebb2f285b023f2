//! One round of a link: inspect the target, take a snapshot, fence earlier rounds, send the changes, verify the result.
//!
//! A round may be interrupted at any point. Only a round that has sent everything advances the base. The next round
//! compares against that base.

use std::time::Duration;

use bucket_config::{Abac, Document, Tags};
use http::HeaderMap;
use replication_client::{Failures, Peer, ReadabilityStatus, Reconciler};
use replication_wire::protocol::{Acquire, FencingToken, Receive, SnapshotPin};
use replication_wire::readability::Depth;
use replication_wire::{SetDigest, Span, SseC};
use store::bucket::{Bucket, BucketId, deleted};

use crate::divergence::{self, Divergence};
use crate::error::{Error, Result};
use crate::link::{Base, Existing, Link};
use crate::losses::{Losses, Origin};
use crate::owners::{Owners, admit_there, has_foreign, owner_there};
use crate::plain::{self, PlainCopy};
use crate::site::{Connection, Sites};
use crate::source::{self, Rules, Selection};
use crate::stored::Stored;
use crate::takeover::{keep_removed_versions, last_preserved};

const DAY_MILLIS: u64 = 24 * 3_600_000;
/// How many round numbers are skipped when a replication target is taken over. The previous source may have persisted
/// some that never reached the target.
const TAKEOVER_ROUNDS: u64 = 1 << 32;

/// The target bucket of a one-way replication.
pub(crate) struct Target {
    pub(crate) peer: Peer,
    pub(crate) is_plain: bool,
}

/// The observed state of a target bucket that the replication may write to.
pub(crate) struct Found {
    exists: bool,
    binding: Option<FencingToken>,
    /// Whether writing to the target bucket is allowed only because the operator has requested a takeover.
    is_occupied: bool,
    /// Whether the target may have versions that no earlier replication round has verified.
    is_unverified: bool,
    /// Whether the target is unchanged since the last verified state (the base); `None` if it does not have the base.
    pub(crate) is_unchanged: Option<bool>,
}

struct Round<'a> {
    sites: &'a Sites,
    connection: &'a Connection,
    target: Target,
    bucket: &'a Bucket,
    link: &'a mut Stored<Link>,
}

impl Target {
    pub(crate) fn of(connection: &Connection, link: &Link) -> Self {
        Self { peer: connection.peer(&link.target), is_plain: connection.site.options.plain }
    }

    /// Checks that `link` may write to this target, and returns the target's state. Changes nothing.
    pub(crate) async fn inspect(&self, bucket: &Bucket, link: &Link) -> Result<Found> {
        let binding = match self.binding(bucket).await {
            Err(Error::Peer(error)) if error.has_code("NoSuchBucket") => {
                return Ok(Found {
                    exists: false,
                    binding: None,
                    is_occupied: false,
                    is_unverified: false,
                    is_unchanged: None,
                });
            }
            binding => binding?,
        };
        let obstacle = match binding {
            Some(found) if found.source != link.binding.source => Some("the target is a replica of another bucket"),
            Some(found) if link.binding.round < found.round => Some(
                "the target has newer data: this cluster was restored from an old copy, or another cluster has taken \
                 over",
            ),
            Some(_) if Rules::remove_kept(link)? => {
                Some("the target may have kept versions that were deleted at the source, and would lose them")
            }
            None if link.has_acquired => Some("the target was promoted or replaced"),
            None if link.existing == Existing::RefuseEvenEmpty => {
                return Err(Error::Invalid(
                    "the target bucket exists, and only the root user may start a replication into an existing bucket",
                ));
            }
            None if !self.is_plain && !self.peer.changes(&Span::default()).await?.is_empty() => {
                Some("the target is not empty")
            }
            _ => None,
        };
        let is_unchanged = match (obstacle, &link.base, binding) {
            (Some(obstacle), ..) if link.existing != Existing::Overwrite => return Err(Error::Occupied(obstacle)),
            (None, Some(Base { there: Some(there), .. }), Some(_)) => self.peer.is_unchanged(*there).await?,
            (None, Some(base), Some(found)) if base.round <= found.round => Some(base.round == found.round),
            _ => None,
        };
        let is_unverified = (obstacle.is_some() || binding.is_some()) && is_unchanged.is_none();
        Ok(Found { exists: true, binding, is_occupied: obstacle.is_some(), is_unverified, is_unchanged })
    }

    async fn binding(&self, bucket: &Bucket) -> Result<Option<FencingToken>> {
        if self.is_plain {
            return plain::read_binding(&self.peer).await;
        }
        let found = self.peer.describe().await?;
        if found.fingerprint == bucket.fingerprint() && self.peer.bucket == bucket.name {
            return Err(Error::Invalid("a bucket cannot be replicated to itself"));
        }
        Ok(found.binding)
    }
}

impl Sites {
    /// Runs one round of the named one-way replication and stores its outcome. Returns whether it ended without an
    /// error or a failure.
    pub(crate) async fn round(&self, name: &str) -> Result<bool> {
        let Some(mut link) = Stored::<Link>::find(&self.store, name).await? else { return Ok(true) };
        let Some(bucket) = self.living_bucket(&link.value.bucket, link.value.bucket_id, link.value.holder).await?
        else {
            if let Some(divergence) = Divergence::find(&self.store, name).await? {
                divergence.remove(&self.store).await?;
            }
            return link.remove(&self.store).await.map(|()| true);
        };
        let before = link.value.clone();
        if !Rules::of(&before)?.is_empty() {
            let connection = &self.connect(&before.site).await?;
            let target = Target::of(connection, &before);
            let outcome = Round { sites: self, connection, target, bucket: &bucket, link: &mut link }.run().await;
            if !matches!(outcome, Err(Error::Paused)) {
                link.value.error = outcome.as_ref().err().map(Error::to_string);
                link.value.failures = outcome.unwrap_or_default();
            }
        }
        if link.value != before {
            link.save(&self.store).await?;
        }
        let Link { site, holder, base, error, failures, .. } = link.value;
        let is_whole = error.is_none() && failures.count == 0;
        let mut kept = Vec::from_iter(base.as_ref().map(|base| base.here.tag));
        if !is_whole && base.is_some_and(|base| base.there.is_none()) {
            // A plain target reports no changes, so only this snapshot shows what the round may have sent.
            kept.extend(self.store.records().pins(&bucket, holder).await?.pop().map(|(tag, _)| tag));
        }
        self.store.records().release_except(&bucket, holder, &kept).await?;
        if !is_whole && (&error, failures.count) != (&before.error, before.failures.count) {
            tracing::warn!(bucket = bucket.name, site, error, failed = failures.count, "replication is incomplete");
        }
        if !Rules::of(&before)?.is_empty() {
            // Advance the source's check for unreadable versions: the replication status needs a complete one, and one
            // status request advances it only a little.
            source::readability_status(&self.store, &bucket).await?;
        }
        Ok(is_whole)
    }

    /// Returns the bucket with this name and id. If it was deleted, releases its remaining snapshots that `holder` has
    /// pinned.
    pub(crate) async fn living_bucket(&self, name: &str, id: BucketId, holder: u64) -> Result<Option<Bucket>> {
        match self.store.buckets().find(name).await {
            Ok(bucket) if bucket.id == id => return Ok(Some(bucket)),
            Ok(_) | Err(store::Error::NoSuchBucket) => {}
            Err(error) => return Err(error.into()),
        }
        match self.store.buckets().find(&deleted::name(name, id)).await {
            Err(store::Error::NoSuchBucket) => {}
            left => self.store.records().release(&left?, holder, None).await?,
        }
        Ok(None)
    }

    /// Returns whether this cluster and that of `peer` can exchange SSE-C versions.
    pub(crate) async fn sse_c_with(&self, peer: &Peer) -> Result<SseC> {
        let copies = self.store.require_level(SseC::LEVEL).is_ok() && peer.has_level(SseC::LEVEL).await?;
        Ok(if copies { SseC::Copied } else { SseC::Omitted })
    }

    /// Returns whether the next round of `link` must look for copies that ignore the ACLs of other accounts.
    pub(crate) async fn are_acls_due(&self, bucket: &Bucket, link: &Link, peer: &Peer) -> Result<bool> {
        let is_suspect = !link.follows_acls && Owners::here(&self.store, bucket).await?.has_others();
        Ok(is_suspect && self.sse_c_with(peer).await? == SseC::Copied)
    }

    /// Fails if policies use the tags of `bucket`, but not those of its copy at `peer`, which runs release 0.8.
    pub(crate) async fn require_tags_at(&self, peer: &Peer, bucket: &Bucket) -> Result<()> {
        let ours = self.store.records().offer(bucket).await?.settings.configurations;
        let abac = ours.get(&Abac::KIND).and_then(|text| Abac::parse(text.as_bytes(), "").ok());
        if abac != Some(Abac::Enabled) || !ours.contains_key(&Tags::KIND) || peer.has_level(0).await? {
            return Ok(());
        }
        let theirs = peer.settings().await?.configurations;
        if [Tags::KIND, Abac::KIND].iter().all(|kind| ours.get(kind) == theirs.get(kind)) {
            return Ok(());
        }
        Err(Error::Invalid(
            "policies use the bucket's tags, which release 0.8 does not apply: upgrade the site, or give its bucket \
             the same tags and enable ABAC",
        ))
    }

    /// Returns whether a bucket is unchanged since a snapshot, or `None` if the snapshot is gone.
    pub(crate) async fn is_unchanged(&self, bucket: &Bucket, since: SnapshotPin) -> Result<Option<bool>> {
        match self.store.records().changes(bucket, Span { from: Some(since.name()), ..Span::default() }).await {
            Err(store::Error::NoSuchSnapshot) => Ok(None),
            page => Ok(Some(page?.is_empty())),
        }
    }
}

impl Round<'_> {
    async fn run(mut self) -> Result<Failures> {
        let Sites { env, store, .. } = self.sites;
        let mut found = self.target.inspect(self.bucket, &self.link.value).await?;
        // Other clients can write to a plain target. Only a full listing detects that, so one is forced daily.
        let is_old = |base: &Base| base.checked / DAY_MILLIS != env.clock.now().0 / DAY_MILLIS;
        if self.target.is_plain && self.link.value.base.as_ref().is_some_and(is_old) {
            found.is_unchanged = found.is_unchanged.and(Some(false));
        }
        if found.is_unchanged.is_some() && !self.knows_divergence().await? {
            found.is_unchanged = None;
        }
        let is_unchanged_here = self.is_unchanged_here().await?;
        if is_unchanged_here.and(found.is_unchanged).is_some() && self.is_base_incomplete().await? {
            found.is_unchanged = None;
        }
        match (is_unchanged_here, found.is_unchanged) {
            (Some(true), Some(true)) => {
                let readability = if self.target.is_plain {
                    ReadabilityStatus::Unknown
                } else {
                    self.target.peer.readability_status().await?
                };
                if !readability.is_repairable() && !self.may_show_other_tables().await? {
                    self.link.value.existing = Existing::Refuse;
                    self.offer_settings(found.binding, self.link.value.base_digest()).await?;
                    self.repeat_report().await?;
                    return Ok(readability.into_failures());
                }
            }
            (Some(_), Some(_)) => self.repeat_report().await?,
            _ => {
                self.link.value.base = None;
                found.is_unverified |= found.binding.is_some();
            }
        }
        crate::tables::check_tables_are_complete(&self.sites.store, self.bucket).await?;
        // The snapshot is taken before the round number is persisted. Any copy of this cluster's disks that has the
        // round number therefore also has all data that the round sends.
        let here = SnapshotPin::new(self.link.value.holder, env.random_u128());
        store.records().pin(self.bucket, here, self.connection.site.options.hold_seconds * 1000).await?;
        self.require_running().await?;
        self.acquire(&found).await?;
        // Settings are sent first, because they revoke the access that a bucket granted before its takeover. Once the
        // link has a base, a failure to send them does not block the versions.
        let offered = match self.offer_settings(Some(self.link.value.binding), self.link.value.base_digest()).await {
            Err(error) if self.link.value.base.is_none() => return Err(error),
            offered => offered,
        };
        let failures = self.send(here, &found).await?;
        offered.map(|()| failures)
    }

    /// Returns whether the base has omitted SSE-C versions or ACLs that the target can now get. The changes since the
    /// base do not include them.
    async fn is_base_incomplete(&mut self) -> Result<bool> {
        let (store, link) = (&self.sites.store, &self.link.value);
        let Some(base) = link.base.as_ref().filter(|_| !self.target.is_plain) else { return Ok(false) };
        if base.set_digest.has_skipped() {
            return Ok(self.sse_c().await? == SseC::Copied);
        }
        if !self.sites.are_acls_due(self.bucket, link, &self.target.peer).await? {
            return Ok(false);
        }
        let mut span = Span { to: Some(base.here.name()), ..Span::default() };
        loop {
            let page = store.records().changes(self.bucket, span.clone()).await?;
            if has_foreign(&page.changes, &self.bucket.owner) {
                return Ok(true);
            }
            span.after = page.next;
            if span.after.is_none() {
                self.link.value.follows_acls = true;
                return Ok(false);
            }
        }
    }

    async fn sse_c(&self) -> Result<SseC> {
        if self.target.is_plain { Ok(SseC::Omitted) } else { self.sites.sse_c_with(&self.target.peer).await }
    }

    async fn require_running(&self) -> Result<()> {
        let Link { bucket_id, site, target, .. } = &self.link.value;
        self.sites.pauses().require_running(*bucket_id, site, target).await
    }

    /// Sends the bucket's settings to a Stonecrop target with this fencing token. A target on an older release is
    /// skipped. `replicated` is the digest of the state that the target has or is about to receive.
    async fn offer_settings(&self, binding: Option<FencingToken>, replicated: Option<&SetDigest>) -> Result<()> {
        let Some(binding) = binding.filter(|_| !self.target.is_plain) else { return Ok(()) };
        let offer = self.sites.store.records().offer_to_replica(self.bucket).await?.with_omissions(replicated);
        self.require_running().await?;
        match self.target.peer.order(&Receive::Offer(binding, offer)).await {
            Err(error) if !error.is_unknown_request() => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Replicates a snapshot, and makes it the base for the next round if it was replicated completely.
    async fn send(&mut self, here: SnapshotPin, found: &Found) -> Result<Failures> {
        let Sites { env, store, .. } = self.sites;
        let (Link { binding, base, .. }, selection) = (self.link.value.clone(), self.selection(here).await?);
        // A restore can bring a catalog into a bucket that already has rules.
        self.sites.check_rules_suit(&selection.snapshot, &self.link.value.replication()?.rules).await?;
        let (set_digest, inherits_owners) = selection
            .compute_digest(env, base.as_ref().map(|base| base.set_digest.clone()).unwrap_or_default())
            .await?;
        if !self.target.is_plain {
            self.sites.require_tags_at(&self.target.peer, self.bucket).await?;
            if inherits_owners {
                // The promotion keeps a setting of the replica. It would otherwise disable ACLs, as in the fork.
                admit_there(&self.target.peer).await?;
            }
        }
        if set_digest.has_skipped() != self.link.value.base_digest().is_some_and(SetDigest::has_skipped) {
            // A failure must not block the versions. The status shows it, and the next round repeats the offer.
            drop(self.offer_settings(Some(binding), Some(&set_digest)).await);
        }
        let (there, failures) = if self.target.is_plain {
            let copy = PlainCopy::new(env.clock.as_ref(), &selection, &self.target.peer, binding);
            let has_base = found.is_unchanged == Some(true) && base.is_some();
            if has_base {
                (None, copy.changes().await?)
            } else {
                let mut pins = store.records().pins(self.bucket, here.holder).await?;
                pins.retain(|(tag, _)| *tag != here.tag && base.as_ref().is_some_and(|base| *tag != base.here.tag));
                let age_millis = base.as_ref().map_or(0, |base| env.clock.now().0.abs_diff(base.checked));
                (None, copy.all(pins.last().map(|(_, snapshot)| snapshot), age_millis).await?)
            }
        } else {
            self.reconcile(&selection, here, found).await?
        };
        let taken = selection.snapshot.created.0;
        // The replicated snapshot becomes the base for the next round even if the target cannot read some versions.
        if failures.count == 0 || there.is_some() {
            if !self.target.is_plain && there.is_none() {
                self.link.value.base = None;
                return Err(Error::Unverified);
            }
            let (checked, follows_acls) = (env.clock.now().0, base.is_none() || self.link.value.follows_acls);
            self.link.value.follows_acls =
                follows_acls && selection.sse_c == SseC::Copied && selection.owners.has_others();
            self.link.value.base = Some(Base { here, there, round: binding.round, taken, checked, set_digest });
            (self.link.value.error, self.link.value.failures) = (None, failures.clone());
            self.link.save(store).await?;
        }
        self.release_there().await?;
        Ok(failures)
    }

    /// Returns whether the source bucket is unchanged since its last replicated snapshot, or `None` if that snapshot is
    /// gone.
    async fn is_unchanged_here(&self) -> Result<Option<bool>> {
        let Some(base) = &self.link.value.base else { return Ok(None) };
        self.sites.is_unchanged(self.bucket, base.here).await
    }

    /// Persists the next round number, then sends it to the target, which fences earlier rounds.
    async fn acquire(&mut self, found: &Found) -> Result<()> {
        let (store, Target { peer, is_plain }, link) = (&self.sites.store, &self.target, &mut self.link.value);
        match found.binding.filter(|_| found.is_occupied) {
            // A takeover of a plain S3 target keeps the previous source id, because the ownership marks of the target's
            // objects contain it.
            Some(other) if *is_plain => {
                link.binding = FencingToken { round: other.round.saturating_add(TAKEOVER_ROUNDS), ..other }
            }
            // A takeover gets a new source id, so that the target still appears occupied if the claim fails, and so
            // that the snapshots which a promotion has kept do not count as its rounds.
            _ if found.is_occupied && !*is_plain => link.binding.source = self.sites.env.random_u128(),
            _ => link.has_acquired &= found.exists,
        }
        link.binding.round = link.binding.round.saturating_add(1);
        let binding = link.binding;
        // A takeover replaces the target's settings even if there are no objects to replace: an empty bucket, or this
        // link's own replica, may have a public policy.
        let replaces_settings = found.exists && link.existing == Existing::Overwrite;
        self.link.save(store).await?;
        if !found.exists {
            peer.service.create_bucket(&peer.bucket, HeaderMap::new()).await?;
            // The next round must accept the bucket that this round has created, even if the claim is interrupted.
            if self.link.value.existing == Existing::RefuseEvenEmpty {
                self.link.value.existing = Existing::Refuse;
                self.link.save(store).await?;
            }
        }
        if *is_plain {
            plain::write_binding(peer, binding).await?;
        } else {
            let versioning = store.records().describe(self.bucket).await?.versioning;
            let acquire = Acquire { expected: found.binding, binding, versioning, overwrites: found.is_occupied };
            // A bound target may be that of an interrupted takeover. The call before the claim keeps each failing round
            // from adding a snapshot, and the call after it precedes the first removal.
            let may_remove = replaces_settings && (found.is_occupied || found.binding.is_some());
            if may_remove {
                keep_removed_versions(peer).await?;
            }
            match peer
                .order(&Receive::Claim(Acquire { overwrites: acquire.overwrites || replaces_settings, ..acquire }))
                .await
            {
                // An access key without takeover permission can still claim an empty bucket or its own replica.
                Err(error) if replaces_settings && !acquire.overwrites && error.has_code("AccessDenied") => {
                    peer.order(&Receive::Claim(acquire)).await?;
                }
                acquired => acquired?,
            }
            if may_remove {
                keep_removed_versions(peer).await?;
            }
        }
        let link = &mut self.link.value;
        let kept_under = if Rules::of(link)?.are_exact() { None } else { link.configuration.clone() };
        let acquired = (true, kept_under, Existing::Refuse, None);
        if (link.has_acquired, link.kept_under.clone(), link.existing, link.error.clone()) != acquired {
            (link.has_acquired, link.kept_under, link.existing, link.error) = acquired;
            self.link.save(store).await?;
        }
        Ok(())
    }

    async fn selection(&self, here: SnapshotPin) -> Result<Selection<'_>> {
        let (store, bucket, link) = (&self.sites.store, self.bucket, &self.link.value);
        let snapshot = store.snapshots().find(bucket, &here.name()).await?.bucket;
        let span =
            Span { from: link.base.as_ref().map(|base| base.here.name()), to: Some(here.name()), ..Span::default() };
        // An upgrade may have finished since the round has decided to keep a base that omits SSE-C versions.
        let has_omitted = link.base_digest().is_some_and(SetDigest::has_skipped);
        let sse_c = if has_omitted { SseC::Omitted } else { self.sse_c().await? };
        let compares_all = sse_c == SseC::Copied && link.base.is_none();
        let preserved_at = if compares_all { last_preserved(&self.target.peer).await? } else { None };
        let mut owners = Owners::here(store, bucket).await?;
        if sse_c == SseC::Copied {
            owners = owners.sharing_with(owner_there(&self.target.peer)).await?;
        }
        Ok(Selection {
            store,
            bucket,
            snapshot,
            span,
            rules: Rules::of(link)?,
            limiter: self.connection.limiter.clone(),
            losses: Losses::of(Origin::Here(store, bucket)),
            sse_c,
            preserved_at,
            owners,
        })
    }

    /// Replicates to another Stonecrop. Returns the target's new snapshot if it has all records, and the failures.
    async fn reconcile(
        &self,
        source: &Selection<'_>,
        here: SnapshotPin,
        found: &Found,
    ) -> Result<(Option<SnapshotPin>, Failures)> {
        let base = self.link.value.base.as_ref().and_then(|base| base.there);
        let (env, target, binding) = (&self.sites.env, &self.target.peer, self.link.value.binding);
        let reconciler = Reconciler { env, source, target, binding, base };
        self.release_there().await?;
        let mut failures = reconciler.send().await?;
        // The round that first verifies a target relies on bytes that it has not sent, so the target reads them once.
        let is_unread = found.is_unverified && 0 < failures.count;
        let readability = match target.readability_status().await? {
            _ if found.is_unverified && !is_unread => reconciler.repair(Depth::Bytes).await?.readability,
            readability if readability.is_repairable() => reconciler.repair(Depth::Index).await?.readability,
            readability => readability,
        };
        let there = SnapshotPin::new(binding.holder(), env.random_u128());
        target.pin(there, Duration::from_secs(self.connection.site.options.hold_seconds)).await?;
        let tally = reconciler.differences(there).await?;
        if tally.left == 0 && !is_unread {
            self.note_divergence(source, (here, there), tally.kept).await?;
            self.report_proven(there).await?;
            return Ok((Some(there), readability.into_failures()));
        }
        // A target of an older release would delete the base after two such reports.
        let has_whole_tables = !tally.tables_differ && source.store.warehouses().has_catalog(&source.snapshot).await?;
        if has_whole_tables && target.missing_keys(&[]).await?.is_some() {
            self.report_proven(there).await?;
        }
        failures.merge(readability.into_failures());
        Ok((None, failures))
    }

    /// Tells the target that its snapshot `there` is verified. This precedes the status `proven`, because a promotion
    /// returns a replica with tables to the last snapshot that was reported.
    async fn report_proven(&self, there: SnapshotPin) -> Result<()> {
        let Link { binding, base, .. } = &self.link.value;
        // A target of an older release deletes the snapshots that are not listed.
        let kept = base.iter().filter_map(|base| base.there).chain([there]).map(|pin| pin.tag).collect();
        match self.target.peer.order(&Receive::Keep(*binding, kept)).await {
            Err(error) if !error.is_unknown_request() => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Returns whether a round after the base may have been reported for its tables, which have been reverted since.
    async fn may_show_other_tables(&self) -> Result<bool> {
        let Link { binding, base, .. } = &self.link.value;
        let is_last_round = base.as_ref().is_none_or(|base| base.round == binding.round);
        Ok(!is_last_round && self.sites.store.warehouses().has_catalog(self.bucket).await?)
    }

    /// Reports the last verified round of a warehouse again. A target ignores the report until its upgrade is finished.
    async fn repeat_report(&self) -> Result<()> {
        match self.link.value.base.as_ref().and_then(|base| base.there) {
            Some(there) if self.sites.store.warehouses().has_catalog(self.bucket).await? => {
                self.report_proven(there).await
            }
            _ => Ok(()),
        }
    }

    /// Returns whether it is known which keys diverged in the last replicated state, or the target cannot report them.
    async fn knows_divergence(&self) -> Result<bool> {
        let Some(Base { here, there: Some(there), .. }) = &self.link.value.base else { return Ok(true) };
        let found = Divergence::find(&self.sites.store, &self.link.name).await?.map(|found| found.value);
        let is_known = Divergence::is_known(found.as_ref(), *here, Rules::of(&self.link.value)?.are_exact());
        Ok(is_known || divergence::current(&self.target.peer, *there, &[]).await?.is_none())
    }

    /// Records the keys whose current versions differ in the snapshots that become the replication base. The round has
    /// found `kept` versions that only the target has.
    async fn note_divergence(
        &self,
        source: &Selection<'_>,
        snapshots: (SnapshotPin, SnapshotPin),
        kept: usize,
    ) -> Result<()> {
        let (store, is_exact) = (&self.sites.store, source.rules.are_exact());
        let stored = Divergence::find(store, &self.link.name).await?;
        let (base, value) = (self.link.value.base.as_ref(), stored.as_ref().map(|stored| &stored.value));
        if base.is_some_and(|base| !Divergence::is_known(value, base.here, is_exact)) {
            return Ok(());
        }
        let previous = value.filter(|_| base.is_some());
        let found = if 0 < kept || previous.is_some() {
            Divergence::compare(source, &self.target.peer, snapshots, previous).await?
        } else {
            (!is_exact).then(|| Divergence { base: snapshots.0, keys: Vec::new(), has_more: false })
        };
        match (stored, found) {
            (Some(mut stored), Some(found)) => {
                stored.value = found;
                stored.save(store).await
            }
            (None, Some(found)) => Stored::new(Divergence::name(&self.link.name), found).save(store).await,
            (Some(stored), None) => stored.remove(store).await,
            (None, None) => Ok(()),
        }
    }

    /// Deletes this replication's snapshots at the target, except that of the last verified state.
    async fn release_there(&self) -> Result<()> {
        let Link { binding, base, .. } = &self.link.value;
        if !self.target.is_plain {
            self.target.peer.release(binding.holder(), base.as_ref().and_then(|base| base.there)).await?;
        }
        Ok(())
    }
}
