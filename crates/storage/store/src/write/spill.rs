//! Spills the incomplete stripe of a slow upload to disk when memory is short. The data is stored as stripes of a write
//! that is never committed.
//!
//! Spilled data is encrypted with a key that only this process has, because the body may require encryption at rest.

use std::sync::Arc;

use encryption::{DataKey, Ending, SegmentCipher, SegmentName};

use crate::active::ActiveWrite;
use crate::body_store::BodyStore;
use crate::budget::Reservation;
use crate::error::Result;
use crate::layout::{self, StripeRange};
use crate::read::stored::CacheUse;
use crate::read::stripe_reader::read_stripe;
use crate::shards::{Stripe, WriteTicket};
use crate::write::body_writer::DiscardOnDrop;
use crate::write::stripe_data::StripeData;
use crate::write::stripe_writer::write_stripe;

/// Temporary data on the disks that no manifest references. It is deleted on drop, or else by orphan collection.
pub(crate) struct Spill<'a> {
    store: &'a BodyStore,
    ticket: WriteTicket,
    cipher: Arc<SegmentCipher>,
    pieces: Vec<Piece>,
    /// The number of spilled chunks encrypted so far. Chunk numbers must never repeat.
    chunks: u64,
    // Field order matters: the write must end before its shards are discarded.
    _write: ActiveWrite,
    _discard: DiscardOnDrop<'a>,
}

struct Piece {
    stripe: Stripe,
    range: StripeRange,
    first_chunk: u64,
    size: usize,
}

impl<'a> Spill<'a> {
    /// Creates an empty spill: temporary disk storage for the received bytes of one stripe, in the pool of `body`.
    ///
    /// # Errors
    ///
    /// None in practice: a single key always forms a valid cipher.
    pub(crate) fn new(store: &'a BodyStore, body: &WriteTicket) -> Result<Self> {
        let write = store.begin_write();
        write.set_pool(body.pool);
        let key = DataKey::generate(store.env().entropy.as_ref());
        Ok(Self {
            store,
            ticket: WriteTicket { write_id: write.write_id(), intent_epoch: write.intent_epoch(), ..body.clone() },
            cipher: Arc::new(SegmentCipher::new(&[key], SegmentName::Whole)?),
            pieces: Vec::new(),
            chunks: 0,
            _discard: DiscardOnDrop::new(store, write.write_id()),
            _write: write,
        })
    }

    /// Appends `plain` to the temporary data on disk. `memory` is the reservation for the write, normally twice the
    /// size of `plain`.
    ///
    /// # Errors
    ///
    /// `DiskFull`, `Unavailable`.
    pub(crate) async fn add(&mut self, plain: Vec<u8>, memory: Reservation) -> Result<()> {
        let (size, first_chunk) = (plain.len(), self.chunks);
        let format = self.cipher.format();
        let encrypted_size = usize::try_from(format.encrypted_size(size as u64)).expect("less than a stripe");
        let geometry = self.ticket.geometry;
        let shard_size = layout::shard_size(encrypted_size, geometry.data_count());
        let padded = shard_size * geometry.data_count();
        let (cipher, buffers) = (self.cipher.clone(), self.store.env().buffers.clone());
        let encrypt = move || {
            let mut encrypted = buffers.take(padded);
            let filled = cipher.encrypt(first_chunk, &plain, Ending::Final, encrypted.as_mut());
            StripeData::pad(encrypted, filled, geometry.data_count()).into_shards(geometry.data_count())
        };
        let number = u32::try_from(self.pieces.len()).expect("a stripe is spilled in a few pieces");
        let written = write_stripe(&self.store.shards, &self.ticket, number, encrypt).await?;
        drop(memory);
        let stripe = Stripe::written(&self.ticket, number, written);
        let range = StripeRange { number, bytes: 0..encrypted_size, shard_size };
        self.pieces.push(Piece { stripe, range, first_chunk, size });
        self.chunks += size.div_ceil(encryption::CHUNK_SIZE) as u64;
        metrics::counter!("stonecrop_upload_bytes_parked_total").increment(size as u64);
        Ok(())
    }

    /// Reads all spilled bytes into the start of `target`, and returns their number.
    ///
    /// # Errors
    ///
    /// `Unavailable`.
    pub(crate) async fn read(&self, target: &mut [u8]) -> Result<usize> {
        let mut filled = 0;
        for Piece { stripe, range, first_chunk, size } in &self.pieces {
            let encrypted = read_stripe(self.store, stripe, range, CacheUse::Cached).await?;
            let (cipher, buffers, first_chunk) = (self.cipher.clone(), self.store.env().buffers.clone(), *first_chunk);
            let space = size + cipher.format().overhead();
            let decrypt = move || {
                let mut plain = buffers.take(space);
                cipher.decrypt(first_chunk, &encrypted, Ending::Final, plain.as_mut()).map(|_| plain)
            };
            let plain = self.store.env().blocking(decrypt).await?;
            target[filled..filled + size].copy_from_slice(&plain.as_ref()[..*size]);
            filled += size;
        }
        Ok(filled)
    }
}
