//! [`Buckets`]: one interface to both buckets of a pair. It calls the local store and sends requests to the site.

use std::sync::Arc;
use std::time::Duration;

use bucket_config::{BucketEncryption, Document};
use futures_util::future::join_all;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use replication_client::{Bytestream, Failed, Peer, Sender, write_batches};
use replication_wire::protocol::{
    BATCH_COUNT_MAX, Excerpt, FencingToken, Lookup, PairAcquire, Pairing, Receive, SnapshotPin, Versioning, Write,
};
use replication_wire::{Name, Page, SetDigest, Span, SseC};
use store::bucket::{Bucket, ConfigurationKind, DefaultRetention, RetentionPeriod};
use store::object::RetentionMode;
use store::replication::{Payload, Records};
use store::{BodyError, StreamBody};

use super::{BySide, Pair, Side};
use crate::error::{Error, Result};
use crate::losses::{Losses, Origin};
use crate::owners::{admit_owners, admit_there};
use crate::site::{Connection, Sites};
use crate::source;

/// Maximum number of concurrent requests to the site for one page.
const REQUESTS_AT_ONCE: usize = 4;

/// Both buckets of a two-way replication (a pair).
pub(super) struct Buckets<'a> {
    pub(super) sites: &'a Sites,
    pub(super) here: &'a Bucket,
    pub(super) there: Peer,
    pub(super) connection: Arc<Connection>,
    /// The form of the SSE-C versions in all records and digests, which is that of the pair.
    pub(super) sse_c: SseC,
}

/// The observed state of two buckets that are eligible for two-way replication.
pub(super) struct Found {
    /// The state of each bucket; `None` if it does not exist.
    pub(super) pairings: BySide<Option<Pairing>>,
    /// The versioning state that both buckets must have.
    pub(super) versioning: Versioning,
}

impl Found {
    pub(super) fn binding(&self, side: Side) -> Option<FencingToken> {
        self.pairings[side].as_ref()?.description.binding
    }

    pub(super) fn has(&self, side: Side, snapshot: SnapshotPin) -> bool {
        self.pairings[side].as_ref().is_some_and(|pairing| pairing.pins.contains(&snapshot.tag))
    }
}

impl<'a> Buckets<'a> {
    pub(super) async fn open(sites: &'a Sites, here: &'a Bucket, pair: &Pair) -> Result<Self> {
        let connection = sites.connect(&pair.site).await?;
        if connection.site.options.plain {
            return Err(Error::Invalid("two-way replication requires a Stonecrop site, not a plain target"));
        }
        Ok(Self { sites, here, there: connection.peer(&pair.target), connection, sse_c: pair.sse_c })
    }

    /// Checks that the two buckets can form `pair`, and returns their state. Changes nothing.
    pub(super) async fn inspect(&self, pair: &Pair) -> Result<Found> {
        let here = self.pairing(Side::Here).await?;
        let there = match self.pairing(Side::There).await {
            Err(Error::Peer(error)) if error.has_code("NoSuchBucket") => None,
            Err(Error::Peer(error)) if error.has_code("InvalidRequest") || error.has_code("NotImplemented") => {
                return Err(Error::Invalid(
                    "the site does not support two-way replication yet: upgrade it and finish the upgrade",
                ));
            }
            there => Some(there?),
        };
        let fingerprint = there.as_ref().map(|there| &there.description.fingerprint);
        if fingerprint == Some(&here.description.fingerprint) && pair.target == pair.bucket {
            return Err(Error::Invalid("a bucket cannot be replicated to itself"));
        }
        check_binding(pair, &here, || pair.bucket.clone())?;
        there.iter().try_for_each(|there| check_binding(pair, there, || format!("{}/{}", pair.site, pair.target)))?;
        let versioning = match (here.description.versioning, there.as_ref().map(|there| there.description.versioning)) {
            (Versioning::Suspended, _) => return Err(Error::Invalid("versioning is suspended: enable it first")),
            (Versioning::Never, Some(there)) if there != Versioning::Never => {
                return Err(Error::Invalid(
                    "the bucket at the site is versioned: enable versioning on this bucket first",
                ));
            }
            (here, there) => here.max(there.unwrap_or(here)),
        };
        Ok(Found { pairings: BySide::new(Some(here), there), versioning })
    }

    pub(super) async fn pairing(&self, side: Side) -> Result<Pairing> {
        Ok(match side {
            Side::Here => self.records().pairing(self.here).await?,
            Side::There => self.there.pairing().await?,
        })
    }

    pub(super) fn losses(&self, side: Side) -> Losses<'_> {
        Losses::of(match side {
            Side::Here => Origin::Here(&self.sites.store, self.here),
            Side::There => Origin::There(&self.there),
        })
    }

    /// Returns the current default retention of a bucket.
    pub(super) async fn default_retention(&self, side: Side) -> Result<Option<DefaultRetention>> {
        if side == Side::Here {
            return Ok(self.sites.store.buckets().find(&self.here.name).await?.lock.and_then(|lock| lock.default));
        }
        Ok(self.there.settings().await?.retention.map(|(is_compliance, counts_years, count)| DefaultRetention {
            mode: if is_compliance { RetentionMode::Compliance } else { RetentionMode::Governance },
            period: if counts_years { RetentionPeriod::Years(count) } else { RetentionPeriod::Days(count) },
        }))
    }

    pub(super) async fn acquire(&self, side: Side, acquire: PairAcquire) -> Result<()> {
        match side {
            Side::Here => Ok(self.records().pair(self.here, acquire).await?),
            Side::There => Ok(self.there.order(&Receive::Pair(acquire)).await?),
        }
    }

    /// Binds both buckets to the pair with the id `source` outside a pass, and returns their new round number.
    pub(super) async fn fence(&self, found: &Found, source: u128) -> Result<u64> {
        // A random round belongs to no pass, and to no copy of either side's disks.
        let binding = FencingToken { source, round: (self.sites.env.random_u128() >> 64) as u64 };
        for side in [Side::There, Side::Here] {
            let (expected, site) = (found.binding(side), side.number(source));
            self.acquire(side, PairAcquire { expected, binding, site, versioning: found.versioning }).await?;
        }
        Ok(binding.round)
    }

    pub(super) async fn pin(&self, side: Side, pin: SnapshotPin, seconds: u64) -> Result<()> {
        match side {
            Side::Here => Ok(self.records().pin(self.here, pin, seconds * 1000).await?),
            Side::There => Ok(self.there.pin(pin, Duration::from_secs(seconds)).await?),
        }
    }

    /// Deletes all snapshots that the holder id `holder` has pinned on one side of the pair.
    pub(super) async fn release(&self, side: Side, holder: u64) -> Result<()> {
        match side {
            Side::Here => Ok(self.records().release(self.here, holder, None).await?),
            Side::There => Ok(self.there.release(holder, None).await?),
        }
    }

    /// Deletes one side's snapshots of replication passes, except those with these tags. `binding` fences the call
    /// against a newer round.
    pub(super) async fn keep(&self, side: Side, binding: FencingToken, tags: Vec<u64>) -> Result<()> {
        match side {
            Side::Here => Ok(self.records().keep(self.here, binding, &tags).await?),
            Side::There => Ok(self.there.order(&Receive::Keep(binding, tags)).await?),
        }
    }

    pub(super) async fn changes(&self, side: Side, span: Span) -> Result<Page> {
        Ok(self.sse_c.page(match side {
            Side::Here => self.records().changes(self.here, span).await?,
            Side::There => self.there.changes(&span).await?,
        }))
    }

    /// Returns the set digest of one side's changes in `span`, a range of names between two snapshots.
    pub(super) async fn compute_digest(&self, side: Side, span: Span) -> Result<SetDigest> {
        self.compute_digest_as(side, span, self.sse_c).await
    }

    /// Like [`Buckets::compute_digest`], with a choice for SSE-C versions.
    pub(super) async fn compute_digest_as(&self, side: Side, mut span: Span, sse_c: SseC) -> Result<SetDigest> {
        if side == Side::There {
            return Ok(self.there.compute_digest_as(span, sse_c).await?);
        }
        let mut total = SetDigest::default();
        loop {
            let (set_digest, next) = self.records().compute_digest(self.here, span.clone(), sse_c).await?;
            total.add(&set_digest);
            span.after = next;
            if span.after.is_none() {
                return Ok(total);
            }
        }
    }

    /// Returns whether the snapshot `since` still exists and the bucket has not changed since.
    pub(super) async fn is_unchanged(&self, side: Side, since: SnapshotPin) -> Result<bool> {
        if side == Side::Here {
            return Ok(self.sites.is_unchanged(self.here, since).await? == Some(true));
        }
        // A digest would not show the change of an ACL.
        match self.there.changes(&Span { from: Some(since.name()), ..Span::default() }).await {
            Err(error) if error.has_code("NoSuchBucket") => Ok(false),
            page => Ok(page?.is_empty()),
        }
    }

    /// Looks up each version name in `snapshot`, or in the live bucket if that is `None`.
    pub(super) async fn look_up(
        &self,
        side: Side,
        snapshot: Option<SnapshotPin>,
        names: &[Name],
    ) -> Result<Vec<Lookup>> {
        let look_up = async |names: &[Name]| {
            let mut found = Vec::new();
            while found.len() < names.len() {
                let rest = &names[found.len()..];
                found.extend(match side {
                    Side::Here => self.records().look_up(self.here, snapshot, rest.to_vec()).await?,
                    Side::There => self.there.look_up(snapshot, rest).await?,
                });
            }
            found.iter_mut().filter_map(|it: &mut Lookup| it.record.as_mut()).for_each(|it| self.sse_c.apply(it));
            Ok(found)
        };
        let requests: Vec<_> = names.chunks(BATCH_COUNT_MAX).map(|names| look_up(names).boxed()).collect();
        stream::iter(requests).buffered(REQUESTS_AT_ONCE).try_concat().await
    }

    /// Applies `writes` to the side opposite `source`, reading their data from `snapshot` of `source`.
    pub(super) async fn send(
        &self,
        source: Side,
        snapshot: SnapshotPin,
        binding: FencingToken,
        writes: Vec<Write>,
    ) -> Result<Failed> {
        if writes.is_empty() {
            return Ok(Failed::new());
        }
        if writes.iter().filter_map(Write::record).any(|record| record.local.acl.is_some()) {
            match source {
                Side::Here => admit_there(&self.there).await?,
                Side::There => admit_owners(&self.sites.store, self.here).await?,
            }
        }
        if source == Side::There {
            let batches = write_batches(writes).into_iter();
            let requests: Vec<_> = batches.map(|batch| self.receive(snapshot, binding, batch).boxed()).collect();
            return stream::iter(requests).buffer_unordered(REQUESTS_AT_ONCE).try_concat().await;
        }
        let snapshot = self.sites.store.snapshots().find(self.here, &snapshot.name()).await?.bucket;
        let read = |excerpt: Excerpt| {
            self.connection.limiter.clone().slow(source::read(&self.sites.store, &snapshot, excerpt))
        };
        Ok(Sender { target: &self.there, binding, read: &read, reads_ranges: true }.send(writes).await?)
    }

    async fn receive(&self, snapshot: SnapshotPin, binding: FencingToken, mut batch: Vec<Write>) -> Result<Failed> {
        for write in &mut batch {
            let kept = write.resumable().map(|it| self.records().received_size(self.here, &it.name, it.modified));
            write.omit(kept.unwrap_or(0));
        }
        let (payloads, encryption) = (self.there.fetch(snapshot, &batch).await?, self.encryption().await?);
        let writes = batch.iter().zip(payloads).map(|(write, chunks)| self.write(binding, write, chunks, &encryption));
        let outcomes = batch.iter().zip(join_all(writes).await);
        Ok(outcomes.filter_map(|(write, outcome)| Some((write.name().clone(), outcome.err()?))).collect())
    }

    async fn write(
        &self,
        binding: FencingToken,
        write: &Write,
        chunks: Bytestream,
        encryption: &Option<BucketEncryption>,
    ) -> std::result::Result<(), String> {
        write.record().into_iter().try_for_each(self.sites.check_record)?;
        // The stream's error is saved, because the store would report only an incomplete body.
        let cause = Arc::new(Mutex::new(None));
        let noted = cause.clone();
        let chunks = self.connection.limiter.clone().slow_received(chunks).map_err(move |error| {
            *noted.lock() = Some(error.to_string());
            BodyError::Incomplete
        });
        let payload = Payload::new(Box::new(StreamBody(chunks)));
        let protection = encryption.as_ref().and_then(BucketEncryption::protection);
        let received = Box::pin(self.records().receive((self.here, binding), write, protection, payload)).await;
        received.map_err(|error| cause.lock().take().unwrap_or_else(|| error.to_string()))
    }

    /// Returns the current default encryption of the local bucket.
    async fn encryption(&self) -> Result<Option<BucketEncryption>> {
        let (buckets, kind) = (self.sites.store.buckets(), ConfigurationKind::new(BucketEncryption::KIND));
        let bucket = buckets.find(&self.here.name).await?;
        let stored = buckets.configuration(&bucket, kind.expect("configuration kinds are nonzero")).await?;
        let parsed = stored.map(|stored| BucketEncryption::parse(&stored, &bucket.name)).transpose();
        parsed.map_err(|_| Error::Invalid("the default encryption of the bucket cannot be parsed"))
    }

    fn records(&self) -> Records<'a> {
        self.sites.store.records()
    }
}

fn check_binding(pair: &Pair, found: &Pairing, name: impl Fn() -> String) -> Result<()> {
    let problem = match found.description.binding {
        Some(_) if !found.is_paired => "is a read-only replica: run `stonecrop replicate promote` to make it writable",
        Some(binding) if binding.source != pair.source => {
            "is paired with another bucket: if that bucket no longer exists, run `stonecrop replicate promote` to \
             unpair it"
        }
        None if pair.is_made => {
            "was promoted or replaced, or is on old disks: run `stonecrop replicate --two-way` to pair it again"
        }
        _ => return Ok(()),
    };
    Err(Error::Unpaired { bucket: name(), problem })
}
