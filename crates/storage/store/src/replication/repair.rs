//! Repairs the lost shards of a version in place, from the bytes of a good copy (decision 0036).
//!
//! Encryption and encoding are deterministic, so the same bytes give the shards that were lost. The bytes are first
//! stored as a temporary write, because their checksum is known only at their end.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use encryption::{CHUNK_SIZE, DataKeys, Ending, Protection};
use erasure::FramedShard;
use futures_util::TryStreamExt;
use meta::command::{RepairDone, RepairedStripe};
use meta::record::{ObjectRecord, Segment, VersionRecord};
use meta::{BucketId, Command, View, query};
use replication_wire::{Encryption, Piece, Record};

use super::convert::{self, INVALID};
use super::inspect::{StoredPieces, stored_pieces};
use super::receive::PieceWriter;
use super::{Payload, Records};
use crate::bucket::Bucket;
use crate::error::{Error, Result};
use crate::keys::ObjectEncryption;
use crate::layout::Layout;
use crate::read::decrypt::name_of;
use crate::shards::{ShardFault, Stripe};
use crate::write::encrypt::SegmentEncryptor;
use crate::write::stripe_writer::frame;

/// The verified bytes of a body or an annotation, stored in a temporary write as the source for a repair.
struct GoodCopy {
    record: ObjectRecord,
    keys: Option<DataKeys>,
}

/// A segment to repair.
struct Damaged<'a> {
    segment: &'a Segment,
    /// The segment's plaintext range within the body or annotation.
    plain: Range<u64>,
    encryptor: Option<SegmentEncryptor>,
}

impl Records<'_> {
    /// Repairs the unreadable stripes of `pieces` (a version's body and annotations) from the bytes in the request
    /// payload. Changes no record.
    pub(super) async fn repair(
        self,
        bucket: &Bucket,
        record: &Record,
        pieces: &[(Piece, u64)],
        payload: Payload,
    ) -> Result<()> {
        let (id, wanted) = (bucket.id, record.clone());
        let mut stored = self.store.metadata().query(move |view| Ok(find(view, id, &wanted))).await??;
        let protection = stored.values().any(|piece| piece.encryption.is_some()).then_some(Protection::S3);
        let (mut writer, mut received) = (PieceWriter::new(self.store, bucket, protection, payload), Vec::new());
        for (piece, size) in pieces {
            let original = stored.remove(piece).filter(|original| original.size == *size).ok_or(INVALID)?;
            let mut copy = ObjectRecord { was_whole: false, ..original.clone() };
            writer.fill(&mut copy).await?;
            received.push((original, copy));
        }
        // Finishing the payload does not discard the temporary writes: the writer's other fields keep them until this
        // function returns.
        writer.payload.finish().await?;
        let _turn = self.store.begin_copy().await?;
        for (original, record) in received {
            let encryption =
                record.encryption.as_ref().map(|it| ObjectEncryption::of(it, bucket.origin)).transpose()?;
            let keys = self.store.keys().decrypt_keys(encryption.as_ref(), None).await?;
            self.repair_piece(bucket, &original, &GoodCopy { record, keys }).await?;
        }
        Ok(())
    }

    async fn repair_piece(self, bucket: &Bucket, original: &ObjectRecord, copy: &GoodCopy) -> Result<()> {
        let keys = self.store.keys().part_encryptor(original.encryption.as_ref(), bucket.origin, None).await?;
        let mut start = 0;
        for (position, segment) in original.segments().iter().enumerate() {
            let size = original.parts.get(position).map_or(original.size, |part| part.size);
            let encryptor = keys.as_ref().map(|keys| keys.for_segment(name_of(original, position))).transpose()?;
            let stored_size = encryptor.as_ref().map_or(size, |encryptor| encryptor.stored_size(size));
            if stored_size != segment.size || original.size < start + size {
                return Err(INVALID);
            }
            let damaged = Damaged { segment, plain: start..start + size, encryptor };
            for number in 0..segment.stripe_count() {
                self.repair_stripe(&damaged, number, copy).await?;
            }
            start += size;
        }
        Ok(())
    }

    /// Restores the lost shards of an unreadable stripe. A readable stripe is left to the ordinary repair.
    async fn repair_stripe(self, damaged: &Damaged<'_>, number: u32, copy: &GoodCopy) -> Result<()> {
        let (shards, stripe) = (self.store.shards(), Stripe::of(damaged.segment, number));
        let found = self.read_shards(&stripe, Layout::of(damaged.segment).shard_size(number)).await;
        let (present, needed) = (found.iter().flatten().count(), stripe.geometry.data_count());
        if needed <= present {
            return Ok(());
        }
        let mut placed = BTreeSet::new();
        for shard in lacking(self.encode(damaged, &stripe, copy).await?, found)? {
            let index = shard.identity().index;
            if shards.can_write_at_slot(&stripe, index)
                && shards.place(&stripe, shard, self.store.metadata().writes().epoch()).await.is_ok()
            {
                placed.insert(index);
            }
        }
        let is_readable = needed <= present + placed.len();
        if placed.iter().any(|index| stripe.is_missing(*index) || stripe.is_elsewhere(*index)) {
            let stripes = [(number, RepairedStripe { at_slot: placed, elsewhere: BTreeMap::new() })].into();
            let done = RepairDone { write_id: stripe.write_id, stripes };
            self.store.metadata().propose(Command::RepairDone(done)).await?;
        }
        let reason = "too few disks accept the repaired shards";
        if is_readable { Ok(()) } else { Err(Error::Unavailable { reason: reason.to_owned() }) }
    }

    /// Computes all shards of a stripe as the original write did.
    async fn encode(self, damaged: &Damaged<'_>, stripe: &Stripe, copy: &GoodCopy) -> Result<Vec<FramedShard>> {
        let (Damaged { segment, plain, encryptor }, chunk_size) = (damaged, CHUNK_SIZE as u64);
        let capacity = match encryptor {
            Some(encryptor) => segment.stripe_size() / encryptor.stored_size(chunk_size) * chunk_size,
            None => segment.stripe_size(),
        };
        let offset = u64::from(stripe.number) * capacity;
        let range = plain.start + offset..plain.end.min(plain.start + offset + capacity);
        let ending = if range.end == plain.end { Ending::Final } else { Ending::More };
        let (reading, mut bytes) = (self.store.metadata().begin_read(), Vec::new());
        let mut body = self.store.bodies().open(&copy.record, copy.keys.as_deref(), range, reading).await?;
        while let Some(chunk) = body.try_next().await? {
            bytes.extend_from_slice(&chunk);
        }
        let (codec, buffers) = (self.store.shards().codec(stripe.geometry), self.store.env().buffers.clone());
        let (encryptor, write_id, number) = (encryptor.clone(), stripe.write_id.0, stripe.number);
        let data_count = stripe.geometry.data_count();
        let encode = move || {
            let data = match encryptor {
                Some(encryptor) => encryptor.encrypt_stripe(&buffers, offset, (&bytes, ending), data_count),
                None => {
                    bytes.resize(bytes.len().next_multiple_of(data_count), 0);
                    Bytes::from(bytes)
                }
            };
            frame(&codec, &buffers, write_id, number, &data)
        };
        self.store.env().blocking(encode).await
    }
}

/// Returns the stored body and annotations of the version that `wanted` describes, except annotations that differ from
/// `wanted`.
fn find(view: &dyn View, bucket: BucketId, wanted: &Record) -> Result<StoredPieces> {
    let (key, version) = convert::version_key(&wanted.name);
    let placed = query::placed_version(view, bucket, &key, version)?.ok_or(Error::NoSuchVersion(version))?;
    let own = convert::record(view, bucket, &key, placed.clone())?;
    let (VersionRecord::Object(object), true) = (placed.record, own.has_same_body(wanted)) else {
        return Err(Error::ConcurrentChange);
    };
    if own.local.encryption == Encryption::Customer {
        return Err(INVALID);
    }
    let mut pieces = stored_pieces(view, bucket, &key, object)?;
    for (piece, _) in own.pieces_beyond(Some(wanted)) {
        pieces.remove(&piece);
    }
    Ok(pieces)
}

/// Returns the computed shards that were not `found`. Fails if a surviving shard differs from its computed one.
fn lacking(computed: Vec<FramedShard>, found: Vec<Result<Bytes, ShardFault>>) -> Result<Vec<FramedShard>> {
    let mut lacking = Vec::new();
    for (shard, found) in computed.into_iter().zip(found) {
        match found {
            Ok(payload) if payload == *shard.payload() => {}
            Ok(_) => return Err(Error::InvalidRequest("The received data does not match the remaining shards")),
            Err(_) => lacking.push(shard),
        }
    }
    Ok(lacking)
}
