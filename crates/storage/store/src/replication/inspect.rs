//! Finds the versions of a bucket that cannot be read, a bounded page at a time (decision 0028).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use encryption::Envelope;
use futures_util::future::join_all;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use meta::query::PackedPlace;
use meta::record::{EncryptionRecord, MemberId, ObjectRecord, Segment, VersionRecord, WriteId};
use meta::{BucketId, View, query};
use replication_wire::readability::{Cause, Depth, Inspection, Position};
use replication_wire::{Name, Piece};

use super::ciphertext::{as_stored, has_customer_key};
use super::{NO_BUCKET, PAGE_ANNOTATIONS_MAX, Records, convert};
use crate::bucket::Bucket;
use crate::error::{Error, Result};
use crate::keys::ObjectEncryption;
use crate::layout::Layout;
use crate::presence::Presence;
use crate::read::layouts::PresentLayouts;
use crate::shards::{ShardFault, Stripe};
use crate::tier::{self, TierRange};

/// Maximum number of versions in one page of an inspection.
const VERSIONS_MAX: usize = 256;
/// Maximum number of stripes in one page of an inspection that looks up their shards in the disk indexes.
const LOOKED_UP_STRIPES_MAX: usize = 1024;
/// Maximum number of stripes in one page of an inspection that reads their shards.
const READ_STRIPES_MAX: usize = 128;
/// An inspection that reads data at a tier counts so many bytes as one stripe.
const TIER_BYTES_PER_STRIPE: u64 = 1 << 20;
const READS_AT_ONCE: usize = 4;

/// The body and the annotations of a version, as they are stored.
pub(super) type StoredPieces = BTreeMap<Piece, StoredPiece>;

/// The record of a body or an annotation, and the present layout of each of its segments.
pub(super) struct StoredPiece {
    pub(super) record: ObjectRecord,
    pub(super) layouts: Vec<Segment>,
    /// The member that holds the body and its location, if it is in a bundle.
    pub(super) member: Option<(MemberId, PackedPlace)>,
}

/// A part of a version's data to inspect.
pub(crate) struct Sample {
    name: Name,
    /// The id that the version's record has for the write that holds the data.
    write_id: WriteId,
    /// The id of that write's present layout.
    layout_id: WriteId,
    place: Place,
}

/// The location of a [`Sample`].
enum Place {
    /// A stripe on disks, and the size of its shards.
    Disks(Stripe, usize),
    Tier(TierRange),
    Member(MemberId, Box<PackedPlace>),
}

impl Sample {
    /// Returns the number of samples in `layout`: its stripes, or its ranges at a tier.
    fn count(layout: &Segment) -> u32 {
        if layout.is_at_tier() { TierRange::count(layout) } else { layout.stripe_count() }
    }

    /// Selects sample `number` of `layout`, which is the present layout of a write of the version `name`.
    pub(crate) fn new(name: Name, write_id: WriteId, layout: &Segment, number: u32) -> Self {
        let place = if layout.is_at_tier() {
            Place::Tier(TierRange::new(layout, number))
        } else {
            Place::Disks(Stripe::of(layout, number), Layout::of(layout).shard_size(number))
        };
        Self { name, write_id, layout_id: layout.write_id, place }
    }

    /// Selects the packed member that is the body of the version `name`.
    pub(crate) fn of_member(name: Name, (member, place): (MemberId, PackedPlace)) -> Self {
        let (write_id, layout_id) = (place.write_id, place.layout.write_id);
        Self { name, write_id, layout_id, place: Place::Member(member, Box::new(place)) }
    }

    /// Returns the number of stripes as which the sample counts in a page.
    fn cost(&self, depth: Depth) -> usize {
        let (Place::Tier(TierRange { bytes, .. }), Depth::Bytes) = (&self.place, depth) else { return 1 };
        usize::try_from((bytes.end - bytes.start).div_ceil(TIER_BYTES_PER_STRIPE)).unwrap_or(READ_STRIPES_MAX)
    }
}

/// The encryption keys that the key service has refused during one page of an inspection. A success is never reused: a
/// key that was created again under its old name unwraps only the newer data keys.
type RefusedKeys = BTreeMap<Vec<String>, Cause>;

impl Records<'_> {
    /// Inspects the next page of a bucket's versions.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `SlowDown`.
    pub async fn inspect(self, bucket: &Bucket, position: &Position, depth: Depth) -> Result<Inspection> {
        let since = self.store.bodies().tiers.listings_since(position);
        let inspection = self.inspect_page(bucket, position, depth, since).await?;
        if !inspection.unreadable.is_empty() {
            self.store.scans().discard(bucket.id);
        }
        Ok(inspection)
    }

    /// Inspects one page. The listings of tiers count from the monotonic time `since` on.
    pub(super) async fn inspect_page(
        self,
        bucket: &Bucket,
        position: &Position,
        depth: Depth,
        since: Duration,
    ) -> Result<Inspection> {
        // Register a read, so that the shards of a version that is deleted meanwhile are not freed and reported as
        // lost.
        let _reading = self.store.metadata().begin_read();
        let (id, after) = (bucket.id, position.after.clone());
        let (mut versions, has_more) = self.store.metadata().query(move |view| Ok(page(view, id, after))).await??;
        let (samples, partial) = select(&versions, position, depth);
        versions.retain(|(name, _)| partial.as_ref().is_none_or(|(last, _)| name <= last));
        let mut causes = self.inspect_samples(&samples, depth, since).await?;
        let mut refused = RefusedKeys::new();
        for (name, pieces) in &versions {
            for piece in pieces.values() {
                let Some(encryption) = &piece.record.encryption else { continue };
                if let Some(cause) = self.inspect_key(bucket, encryption, &mut refused).await? {
                    causes.insert(name.clone(), cause);
                    break;
                }
            }
        }
        let has_more = has_more || partial.is_some();
        // One problem makes the whole version unreadable, so its remaining stripes are skipped.
        let partial = partial.filter(|(name, _)| !causes.contains_key(name));
        let finished = versions.iter().rev().nth(usize::from(partial.is_some()));
        let after = finished.map(|(name, _)| name).or(position.after.as_ref()).cloned();
        Ok(Inspection {
            unreadable: causes.into_iter().collect(),
            next: has_more.then_some(Position { after, partial }),
        })
    }

    /// Looks up the data of `samples`. Returns the key of one that cannot be read, and the cause.
    pub(crate) async fn first_unreadable(self, samples: &[Sample]) -> Result<Option<(String, Cause)>> {
        let since = self.store.env().clock.monotonic();
        for batch in samples.chunks(LOOKED_UP_STRIPES_MAX) {
            if let Some((name, cause)) = self.inspect_samples(batch, Depth::Index, since).await?.pop_first() {
                return Ok(Some((name.key, cause)));
            }
        }
        Ok(None)
    }

    /// Reads all shards of a stripe, and reports the faulty ones for repair.
    pub(super) async fn read_shards(self, stripe: &Stripe, size: usize) -> Vec<Result<Bytes, ShardFault>> {
        let shards = self.store.shards();
        let reads: Vec<_> = stripe.indices().map(|index| shards.read(stripe, index, 0..size)).collect();
        let read = join_all(reads).await;
        let faults = stripe.indices().zip(&read).filter_map(|(index, read)| Some((index, *read.as_ref().err()?)));
        shards.report_faults(stripe, &faults.collect::<Vec<_>>());
        read
    }

    /// Returns the first cause for each version that has an unreadable sample.
    async fn inspect_samples(self, samples: &[Sample], depth: Depth, since: Duration) -> Result<BTreeMap<Name, Cause>> {
        let (mut stripes, mut ranges, mut members) = (Vec::new(), Vec::new(), Vec::new());
        for sample in samples {
            match &sample.place {
                Place::Disks(stripe, shard_size) => stripes.push((stripe, *shard_size)),
                Place::Tier(range) => ranges.push(range),
                Place::Member(member, place) => members.push((*member, &**place)),
            }
        }
        let mut on_disks = self.inspect_stripes(&stripes, depth).await?.into_iter();
        let at_tiers = Box::pin(tier::inspect(self.store.bodies(), ranges, depth, since)).await?;
        let mut in_bundles = Box::pin(self.inspect_members(&members, depth)).await?.into_iter();
        let mut unreadable = Vec::new();
        for sample in samples {
            let cause = match sample.place {
                Place::Disks(..) => on_disks.next().flatten(),
                Place::Tier(_) => at_tiers.get(&sample.layout_id).copied(),
                Place::Member(..) => in_bundles.next().flatten(),
            };
            unreadable.extend(cause.map(|cause| (sample, cause)));
        }
        self.without_replaced(unreadable).await
    }

    /// Returns for each stripe why it cannot be read, or `None` if it can. Each comes with the size of its shards.
    pub(super) async fn inspect_stripes(
        self,
        stripes: &[(&Stripe, usize)],
        depth: Depth,
    ) -> Result<Vec<Option<Cause>>> {
        let mut shards = Vec::new();
        for &(stripe, _) in stripes {
            self.store.shards().wait_for_pool(stripe.pool()).await;
            shards.extend(stripe.indices().map(|index| (stripe, index)));
        }
        let mut presences = self.store.shards().presences(&self.store.cluster().topology(), &shards).await;
        if depth == Depth::Bytes {
            let reads: Vec<_> = stripes.iter().map(|&(stripe, size)| self.faults(stripe, size).boxed()).collect();
            let faults = stream::iter(reads).buffered(READS_AT_ONCE).try_concat().await?;
            for (presence, fault) in presences.iter_mut().zip(faults) {
                *presence = match (fault, *presence) {
                    (None, _) => Presence::Present,
                    (Some(ShardFault::Absent | ShardFault::Corrupt), _) | (_, Presence::Lost) => Presence::Lost,
                    (Some(ShardFault::Unreachable), _) => Presence::Unknown,
                };
            }
        }
        let (mut causes, mut rest) = (Vec::new(), presences.as_slice());
        for (stripe, _) in stripes {
            let own = rest.split_off(..stripe.geometry.shard_count()).expect("each shard has a lookup result");
            causes.push(self.cause(stripe, own));
        }
        Ok(causes)
    }

    /// Returns the first cause for each version, except for samples whose layout the rewriter has replaced since they
    /// were selected. Their data is deleted without waiting for readers, and the new layout was verified.
    async fn without_replaced(self, unreadable: Vec<(&Sample, Cause)>) -> Result<BTreeMap<Name, Cause>> {
        let mut causes = BTreeMap::new();
        if unreadable.is_empty() {
            return Ok(causes);
        }
        let layouts: BTreeSet<(WriteId, WriteId)> =
            unreadable.iter().map(|(sample, _)| (sample.write_id, sample.layout_id)).collect();
        let replaced = self.store.bodies().replaced_among(layouts).await?;
        for (sample, cause) in unreadable {
            if !replaced.contains(&sample.layout_id) {
                causes.entry(sample.name.clone()).or_insert(cause);
            }
        }
        Ok(causes)
    }

    async fn faults(self, stripe: &Stripe, shard_size: usize) -> Result<Vec<Option<ShardFault>>> {
        let _memory = self.store.bodies().budget.reserve(shard_size * stripe.geometry.shard_count()).await?;
        Ok(self.read_shards(stripe, shard_size).await.into_iter().map(Result::err).collect())
    }

    /// Returns why a stripe with these shards cannot be read, or `None` if it can.
    fn cause(self, stripe: &Stripe, presences: &[Presence]) -> Option<Cause> {
        let count = |wanted| presences.iter().filter(|presence| **presence == wanted).count();
        let needed = stripe.geometry.data_count();
        if needed <= count(Presence::Present) {
            return None;
        }
        let is_lost = stripe.geometry.parity_count() < count(Presence::Lost);
        let after_repair = stripe.indices().zip(presences).filter(|(index, presence)| {
            **presence == Presence::Present || self.store.shards().can_write_at_slot(stripe, *index)
        });
        Some(if is_lost && needed <= after_repair.count() { Cause::ShardsLost } else { Cause::Unavailable })
    }

    /// Returns why the data key of a version's body or annotation cannot be unwrapped, or `None` if it can.
    async fn inspect_key(
        self,
        bucket: &Bucket,
        record: &EncryptionRecord,
        refused: &mut RefusedKeys,
    ) -> Result<Option<Cause>> {
        let names = Envelope::decode(&record.envelope)?.service_keys();
        if let Some(cause) = names.as_ref().and_then(|names| refused.get(names)) {
            return Ok(Some(*cause));
        }
        let encryption = ObjectEncryption::of(record, bucket.origin)?;
        let cause = match self.store.keys().decrypt_keys(Some(&encryption), None).await {
            Ok(_) => None,
            // A different encryption key has this name now. It may still unwrap the data keys of newer versions, so do
            // not cache this failure.
            Err(Error::Key(encryption::Error::Damaged { .. })) => return Ok(Some(Cause::KeyMissing)),
            Err(Error::Key(encryption::Error::NoSuchKey { .. })) => Some(Cause::KeyMissing),
            Err(_) => Some(Cause::Unavailable),
        };
        refused.extend(names.zip(cause));
        Ok(cause)
    }
}

/// Returns the body and the annotations of an object, with their present layouts. An SSE-C body appears as its
/// ciphertext, which is inspected and repaired without a key.
pub(super) fn stored_pieces(
    view: &dyn View,
    layouts: &mut PresentLayouts<'_>,
    (bucket, key): (BucketId, &str),
    object: ObjectRecord,
) -> Result<StoredPieces> {
    let (mut pieces, mut records) = (StoredPieces::new(), Vec::new());
    let object = if has_customer_key(&object)? { as_stored(object) } else { object };
    if 0 < object.annotations {
        let version = object.version.into();
        let all = query::Annotations { key, version, prefix: "", after: None, limit: usize::MAX };
        let annotations = query::list_annotations(view, bucket, &all)?;
        records.extend(annotations.into_iter().map(|(name, record)| (Piece::Annotation(name), record)));
    }
    records.push((Piece::Body, object));
    for (piece, record) in records {
        let layouts = record.segments().iter().map(|segment| layouts.resolve(segment)).collect::<meta::Result<_>>()?;
        let member = query::packed_body(view, &record)?;
        pieces.insert(piece, StoredPiece { record, layouts, member });
    }
    Ok(pieces)
}

/// Returns the next page of versions, and whether more follow.
fn page(view: &dyn View, bucket: BucketId, after: Option<Name>) -> Result<(Vec<(Name, StoredPieces)>, bool)> {
    query::bucket_by_id(view, bucket)?.ok_or(Error::NoSuchBucket)?;
    let after = after.as_ref().map(convert::version_key);
    let found = query::changed_versions(view, [NO_BUCKET, bucket], [after.as_ref(), None], VERSIONS_MAX)?;
    let (mut versions, mut piece_count, mut layouts) = (Vec::new(), 0, PresentLayouts::of(view)?);
    for ((key, version), [_, placed]) in found.changes {
        if PAGE_ANNOTATIONS_MAX <= piece_count {
            return Ok((versions, true));
        }
        let pieces = match placed.map(|placed| placed.record) {
            Some(VersionRecord::Object(object)) => stored_pieces(view, &mut layouts, (bucket, &key), object)?,
            Some(VersionRecord::Marker(_)) | None => StoredPieces::new(),
        };
        piece_count += pieces.len();
        versions.push((convert::name(key, version), pieces));
    }
    Ok((versions, found.rest.is_some()))
}

/// Selects the samples of one page, starting at `position`. If the page ends inside a version, also returns that
/// version and the number of its samples that were passed, as in a [`Position`].
fn select(versions: &[(Name, StoredPieces)], position: &Position, depth: Depth) -> (Vec<Sample>, Option<(Name, u64)>) {
    let mut left = if depth == Depth::Index { LOOKED_UP_STRIPES_MAX } else { READ_STRIPES_MAX };
    let mut selected = Vec::new();
    for (name, pieces) in versions {
        let skipped = position.partial.as_ref().filter(|(partial, _)| partial == name).map_or(0, |(_, count)| *count);
        let samples = pieces.values().flat_map(samples_of);
        for (subject, count) in samples.zip(0..).filter(|(_, count)| skipped <= *count) {
            if left == 0 {
                return (selected, Some((name.clone(), count)));
            }
            let sample = match subject {
                Subject::Numbered(write_id, layout, number) => Sample::new(name.clone(), write_id, layout, number),
                Subject::Member(member) => Sample::of_member(name.clone(), member.clone()),
            };
            left = left.saturating_sub(sample.cost(depth));
            selected.push(sample);
        }
    }
    (selected, None)
}

/// The data for a [`Sample`]. It is cheap to skip.
enum Subject<'a> {
    /// A write, its present layout, and the number of the sample in it.
    Numbered(WriteId, &'a Segment, u32),
    Member(&'a (MemberId, PackedPlace)),
}

/// Returns the subjects of all samples of `piece`.
fn samples_of(piece: &StoredPiece) -> impl Iterator<Item = Subject<'_>> {
    let writes = piece.record.segments().iter().map(|segment| segment.write_id).zip(&piece.layouts);
    let numbered =
        |(write_id, layout)| (0..Sample::count(layout)).map(move |it| Subject::Numbered(write_id, layout, it));
    writes.flat_map(numbered).chain(piece.member.iter().map(Subject::Member))
}
