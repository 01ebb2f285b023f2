//! Repairs the lost data of a version in place, from the bytes of a good copy (decision 0028).
//!
//! Encryption, compression and encoding are deterministic, so the same bytes give the shards, or the objects at a
//! tier, that were lost. The bytes are first stored as a temporary write, because their checksum is known only at their
//! end.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use encryption::{CHUNK_SIZE, DataKeys, Ending, Protection, SegmentName};
use erasure::FramedShard;
use futures_util::{FutureExt, TryStreamExt};
use meta::command::{RepairDone, RepairedStripe};
use meta::record::{ObjectRecord, Segment, VersionRecord, WriteId};
use meta::{BucketId, Command, View, query};
use replication_wire::{Piece, Record};

use super::convert::{self, INVALID};
use super::inspect::{StoredPiece, StoredPieces, stored_pieces};
use super::receive::PieceWriter;
use super::{Payload, Records};
use crate::bucket::Bucket;
use crate::error::{Error, Result};
use crate::keys::ObjectEncryption;
use crate::layout::Layout;
use crate::read::compressed::{is_compressed, slice};
use crate::read::decrypt::segment_names;
use crate::read::layouts::PresentLayouts;
use crate::shards::{ShardFault, Stripe};
use crate::tier;
use crate::write::body_writer::Input;
use crate::write::encrypt::SegmentEncryptor;
use crate::write::stripe_data::StripeData;
use crate::write::stripe_encoder::StripeEncoder;

/// The verified bytes of a body or an annotation, stored in a temporary write as the source for a repair.
struct GoodCopy {
    record: ObjectRecord,
    keys: Option<DataKeys>,
}

/// The error for a good copy that does not give the shards of the original write.
const MISMATCH: Error = Error::InvalidRequest("The received data does not match the remaining shards");

/// A write to repair.
struct Damaged<'a> {
    /// The id that the record has for the write.
    write_id: WriteId,
    /// The write's present layout.
    layout: &'a Segment,
    /// The write's plaintext range within the body or annotation.
    plain: Range<u64>,
    encryptor: Option<SegmentEncryptor>,
}

impl Records<'_> {
    /// Repairs the unreadable data of `pieces` (a version's body and annotations) from the bytes in the request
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
        let protection = stored.values().any(|piece| piece.record.encryption.is_some()).then_some(Protection::S3);
        let (mut writer, mut received) = (PieceWriter::new(self.store, bucket, protection, payload), Vec::new());
        writer.input = if record.envelope().is_some() { Input::Ciphertext } else { Input::Plaintext };
        for (piece, size) in pieces {
            let original = stored.remove(piece).filter(|original| original.record.size == *size).ok_or(INVALID)?;
            let mut copy = ObjectRecord { was_whole: false, ..original.record.clone() };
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

    async fn repair_piece(self, bucket: &Bucket, piece: &StoredPiece, copy: &GoodCopy) -> Result<()> {
        let original = &piece.record;
        let keys = self.store.keys().part_encryptor(original.encryption.as_ref(), bucket.origin, None).await?;
        if let Some((member, place)) = &piece.member {
            let plain = self.read_copy(copy, 0..original.size).await?;
            let stored = match &keys {
                Some(keys) => keys.for_segment(SegmentName::Whole)?.encrypt_small(&plain),
                None => plain.into(),
            };
            return self.repair_member(*member, place, stored).await;
        }
        let (mut start, names) = (0, segment_names(original)?);
        for (position, (segment, layout)) in original.segments().iter().zip(&piece.layouts).enumerate() {
            let size = original.parts.get(position).map_or(original.size, |part| part.size);
            let encryptor = keys.as_ref().map(|keys| keys.for_segment(names[position])).transpose()?;
            let stored_size = encryptor.as_ref().map_or(size, |encryptor| encryptor.stored_size(size));
            if stored_size != layout.size || original.size < start + size {
                return Err(INVALID);
            }
            let damaged = Damaged { write_id: segment.write_id, layout, plain: start..start + size, encryptor };
            if layout.is_at_tier() {
                let source = |range| self.stored_bytes(&damaged, copy, range).boxed();
                Box::pin(tier::repair(self.store.bodies(), layout, &source)).await?;
            }
            for number in 0..layout.stripe_count() {
                self.repair_stripe(&damaged, number, copy).await?;
            }
            start += size;
        }
        Ok(())
    }

    /// Restores the lost shards of an unreadable stripe. A readable stripe is left to the ordinary repair.
    async fn repair_stripe(self, damaged: &Damaged<'_>, number: u32, copy: &GoodCopy) -> Result<()> {
        let (shards, stripe) = (self.store.shards(), Stripe::of(damaged.layout, number));
        let found = self.read_shards(&stripe, Layout::of(damaged.layout).shard_size(number)).await;
        let (present, needed) = (found.iter().flatten().count(), stripe.geometry.data_count());
        if needed <= present {
            return Ok(());
        }
        // The rewriter may have replaced the layout and deleted its shards while the good copy was being received.
        if self.store.bodies().replacement(damaged.write_id, stripe.write_id).await?.is_some() {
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

    /// Computes all shards of a stripe as the writer of its layout did.
    async fn encode(self, damaged: &Damaged<'_>, stripe: &Stripe, copy: &GoodCopy) -> Result<Vec<FramedShard>> {
        let (Damaged { layout, plain, encryptor, .. }, chunk_size) = (damaged, CHUNK_SIZE as u64);
        let capacity = match encryptor {
            Some(encryptor) => layout.stripe_size() / encryptor.stored_size(chunk_size) * chunk_size,
            None => layout.stripe_size(),
        };
        let offset = u64::from(stripe.number) * capacity;
        let range = plain.start + offset..plain.end.min(plain.start + offset + capacity);
        let ending = if range.end == plain.end { Ending::Final } else { Ending::More };
        let bytes = self.read_copy(copy, range).await?;
        let (encoder, buffers) =
            (StripeEncoder::new(self.store.shards(), stripe.geometry), self.store.env().buffers.clone());
        let (encryptor, write_id, number) = (encryptor.clone(), stripe.write_id.0, stripe.number);
        let data_count = stripe.geometry.data_count();
        let compressed_size = is_compressed(layout, number).then(|| Layout::of(layout).stored_size(number));
        let encode = move || {
            let mut data = match encryptor {
                Some(encryptor) => encryptor.encrypt_stripe(&buffers, offset, (&bytes, ending), data_count),
                None => StripeData::join(&buffers, &[Bytes::from(bytes)], data_count),
            };
            if let Some(compressed_size) = compressed_size {
                data = data.compress(&buffers, data_count);
                if data.size != compressed_size {
                    return Err(MISMATCH);
                }
            }
            encoder.frame(write_id, number, data.into_shards(data_count).shards)
        };
        self.store.env().blocking(encode).await
    }

    /// Computes the bytes `range` of a damaged write. They are ciphertext if the version is encrypted.
    async fn stored_bytes(self, damaged: &Damaged<'_>, copy: &GoodCopy, range: Range<u64>) -> Result<Vec<Bytes>> {
        let (plain, chunk_size) = (&damaged.plain, CHUNK_SIZE as u64);
        let Some(encryptor) = damaged.encryptor.clone() else {
            return Ok(vec![self.read_copy(copy, plain.start + range.start..plain.start + range.end).await?.into()]);
        };
        let stored_chunk_size = encryptor.stored_size(chunk_size);
        let chunks = range.start / stored_chunk_size..range.end.div_ceil(stored_chunk_size);
        let (offset, end) = (chunks.start * chunk_size, plain.end.min(plain.start + chunks.end * chunk_size));
        let ending = if end == plain.end { Ending::Final } else { Ending::More };
        let (bytes, buffers) =
            (self.read_copy(copy, plain.start + offset..end).await?, self.store.env().buffers.clone());
        let encrypt = move || encryptor.encrypt_stripe(&buffers, offset, (&bytes, ending), 1);
        let encrypted = self.store.env().blocking(encrypt).await;
        let position = |byte: u64| usize::try_from(byte - chunks.start * stored_chunk_size).map_err(|_| INVALID);
        Ok(slice(&[encrypted.padded], position(range.start)?..position(range.end)?))
    }

    async fn read_copy(self, copy: &GoodCopy, range: Range<u64>) -> Result<Vec<u8>> {
        let (reading, mut bytes) = (self.store.metadata().begin_read(), Vec::new());
        let mut body = self.store.bodies().open(&copy.record, copy.keys.as_deref(), range, reading).await?;
        while let Some(chunk) = body.try_next().await? {
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes)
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
    if !own.is_readable() || own.envelope().is_some() != wanted.envelope().is_some() {
        return Err(INVALID);
    }
    let mut pieces = stored_pieces(view, &mut PresentLayouts::of(view)?, (bucket, &key), object)?;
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
            Ok(_) => return Err(MISMATCH),
            Err(_) => lacking.push(shard),
        }
    }
    Ok(lacking)
}
