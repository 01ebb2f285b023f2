//! Streams a body into shards: fills one stripe while earlier stripes are hashed, encoded and written.
//!
//! The store's budget bounds the memory of each body and of all bodies. At either limit the body is not polled, which
//! applies backpressure to the client. `stripe_receiver.rs` receives each stripe.

use std::collections::BTreeMap;
use std::pin::pin;

use bytes::Bytes;
use encryption::{CHUNK_SIZE, Ending, TAG_SIZE};
use env::Buffer;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use meta::record::{Segment, StorageClass, WriteId};

use crate::active::ActiveWrite;
use crate::body_store::BodyStore;
use crate::budget::Reservation;
use crate::checksum::ChecksumAlgorithm;
use crate::error::{Error, Result};
use crate::etag::Etag;
use crate::layout;
use crate::shards::WriteTicket;
use crate::write::body::{Body, BodyError, BodyReader};
use crate::write::digests::{BodyDigests, Digests, PooledDigests};
use crate::write::encrypt::{ObjectEncryptor, SegmentEncryptor};
use crate::write::manifest::manifest;
use crate::write::pool::WritePool;
use crate::write::put::ExpectedBody;
use crate::write::retarget::WrittenTargets;
use crate::write::stripe_data::{DataShards, StripeData};
use crate::write::stripe_receiver::{ReceivedStripe, StripePlan, StripeReceiver};
use crate::write::stripe_writer::{WrittenStripe, write_stripe};

/// The number of stripes of one body that may be written concurrently under any load. Hard disks and distant nodes get
/// more, which share syncs and round trips. On nearby SSDs, more would only queue for MD5 and leave the CPU caches.
const WINDOW_MIN: usize = 3;

/// A stored body that has the size and digests that the client declared. No record references it yet.
pub(crate) struct StoredBody {
    /// The size of the body before encryption, in bytes.
    pub(crate) size: u64,
    pub(crate) digests: Digests,
    pub(crate) content: Content,
}

/// The location of a stored body.
pub(crate) enum Content {
    /// The bytes of a small body, to be stored inline in the metadata.
    Inline(Bytes),
    /// A segment, and the disks that held its slots when it was written.
    Striped(Segment, WrittenTargets),
}

/// The kind of bytes that a body has when it arrives.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Input {
    Plaintext,
    /// A segment with one layer of encryption. Its shards must hold whole chunks, like those of any encrypted body.
    Ciphertext,
}

/// The parameters for storing a body.
pub(crate) struct BodyPlan<'a> {
    /// The storage class of the write, which determines its pool.
    pub(crate) class: StorageClass,
    pub(crate) expected: &'a ExpectedBody,
    /// Checksums to compute.
    pub(crate) algorithms: &'a [ChecksumAlgorithm],
    /// Bodies up to this size, in bytes, are stored inline instead of in stripes.
    pub(crate) inline_size_max: usize,
    /// Maximum size of the body in bytes. A larger body is refused.
    pub(crate) size_max: u64,
    /// Encrypts the body. `None` stores it unencrypted.
    pub(crate) segment_encryptor: Option<SegmentEncryptor>,
}

impl StoredBody {
    /// Returns the ETag of the body.
    pub(crate) fn etag(&self, encryptor: Option<&ObjectEncryptor>) -> Etag {
        let md5 = self.digests.md5;
        encryptor.map_or(Etag::Md5(md5), |encryptor| encryptor.etag(md5))
    }
}

/// Stores `body` for `write`. On an error or cancellation, the shards written so far are deleted in the background.
///
/// # Errors
///
/// `Body`, `EntityTooLarge`, `BadDigest`, `ChecksumMismatch`, `SlowDown`, `DiskFull`, `Unavailable`.
pub(crate) fn store_body(
    store: &BodyStore,
    write: &ActiveWrite,
    plan: &BodyPlan<'_>,
    body: Box<dyn Body>,
) -> impl Future<Output = Result<StoredBody>> + Send {
    store_input(store, write, plan, body, Input::Plaintext)
}

/// Like [`store_body`], for either kind of `input`.
pub(crate) async fn store_input(
    store: &BodyStore,
    write: &ActiveWrite,
    plan: &BodyPlan<'_>,
    mut body: Box<dyn Body>,
    input: Input,
) -> Result<StoredBody> {
    if let Some(size) = plan.expected.size.filter(|size| plan.size_max < *size) {
        return Err(Error::EntityTooLarge { size, limit: plan.size_max });
    }
    let pooled = PooledDigests::new(store, plan.algorithms, body.delegate_sha256());
    let mut reader = BodyReader::new(body, plan.size_max);
    let mut pool = WritePool::choose(store, write, plan.class, plan.expected.size)?;
    if input == Input::Ciphertext {
        pool.shard_unit = SegmentEncryptor::plain_unit(pool.shard_unit) / CHUNK_SIZE * (CHUNK_SIZE + TAG_SIZE);
        pool.is_compressed = false;
    }
    let mut writer = BodyWriter::new(store, pool, plan, pooled);
    let inline = writer.write(&mut reader).await?;
    let trailer = reader.finish().await?;
    let digests = writer.pooled.finish(writer.digests.take().expect("all stripes are hashed")).await?;
    digests.check(plan.expected, trailer)?;
    let content = match inline {
        Some(bytes) => Content::Inline(bytes),
        None => {
            let (segment, targets) = writer.keep(reader.size());
            Content::Striped(segment, targets)
        }
    };
    Ok(StoredBody { size: reader.size(), digests, content })
}

/// The result of one concurrent step: hashing or writing a stripe.
enum Step {
    Hashed(BodyDigests),
    Written(u32, WrittenStripe),
}

struct BodyWriter<'a> {
    store: &'a BodyStore,
    plan: &'a BodyPlan<'a>,
    ticket: WriteTicket,
    /// Plaintext bytes in a data shard of a full stripe.
    plain_unit: usize,
    /// Stored bytes in a data shard of a full stripe, including the encryption overhead.
    unit: usize,
    /// Whether the pool compresses stripes. Encrypted stripes are never compressed.
    is_compressed: bool,
    has_high_latency: bool,
    pooled: PooledDigests,
    /// The other running digests of the body. `None` while a stripe is being hashed.
    digests: Option<BodyDigests>,
    steps: FuturesUnordered<BoxFuture<'a, Result<Step>>>,
    writing: usize,
    written: BTreeMap<u32, WrittenStripe>,
    targets: WrittenTargets,
    /// A guard that deletes the written shards unless the body is stored completely and passed to the caller.
    discard: Option<DiscardOnDrop<'a>>,
}

impl<'a> BodyWriter<'a> {
    fn new(store: &'a BodyStore, pool: WritePool, plan: &'a BodyPlan<'a>, pooled: PooledDigests) -> Self {
        let WritePool { ticket, shard_unit: unit, is_compressed, has_high_latency } = pool;
        let (plain_unit, unit) = match &plan.segment_encryptor {
            Some(encryptor) => {
                let plain_unit = SegmentEncryptor::plain_unit(unit);
                (plain_unit, encryptor.encrypted_size(plain_unit))
            }
            None => (unit, unit),
        };
        Self {
            store,
            plan,
            ticket,
            plain_unit,
            unit,
            is_compressed,
            has_high_latency,
            pooled,
            digests: Some(BodyDigests::new(plan.algorithms)),
            steps: FuturesUnordered::new(),
            writing: 0,
            written: BTreeMap::new(),
            targets: WrittenTargets::new(),
            discard: None,
        }
    }

    /// Reads the body to its end and stores it in stripes. Returns the bytes instead if they fit inline.
    async fn write(&mut self, reader: &mut BodyReader) -> Result<Option<Bytes>> {
        let data_count = self.ticket.geometry.data_count();
        let stripe_size = data_count * self.plain_unit;
        let mut receiver = StripeReceiver::new(self.store, self.ticket.clone());
        for number in 0.. {
            let wanted = self.plan.expected.size.map_or(stripe_size as u64, |size| size - reader.handed_out());
            let wanted = usize::try_from(wanted.min(stripe_size as u64)).expect("at most a stripe");
            if wanted == 0 {
                break;
            }
            let plan = StripePlan {
                size: wanted,
                footprint: self.footprint(wanted),
                seeks_end: self.plan.segment_encryptor.is_some() && self.plan.expected.size.is_none(),
            };
            let ReceivedStripe { buffer, size, reservation } = self.meanwhile(receiver.next(reader, plan)).await??;
            let ended = size < wanted;
            if ended && self.plan.expected.size.is_some() {
                return Err(BodyError::Incomplete.into());
            }
            if size == 0 {
                break;
            }
            let whole = ended || self.plan.expected.size == Some(size as u64);
            if number == 0 && whole && size <= self.plan.inline_size_max {
                // Copy an inline body out of the stripe buffer, because it may be held for long and the buffer is
                // larger.
                let bytes = Bytes::copy_from_slice(&buffer.as_ref()[..size]);
                drop(self.hash(bytes.clone()));
                self.finish_steps().await?;
                return Ok(Some(
                    self.plan.segment_encryptor.as_ref().map_or(bytes.clone(), |it| it.encrypt_small(&bytes)),
                ));
            }
            while self.digests.is_none() || !self.has_room(plan.footprint) {
                self.step().await?;
            }
            match &self.plan.segment_encryptor {
                None => self.write_unencrypted(number, buffer, size, reservation),
                Some(encryptor) => {
                    let is_last = ended || self.meanwhile(reader.is_at_end(self.plan.expected.size)).await??;
                    let ending = if is_last { Ending::Final } else { Ending::More };
                    let stripe = buffer.into_bytes(0..size);
                    let hashed = self.hash(stripe.clone());
                    let start = u64::from(number) * stripe_size as u64;
                    let (encryptor, buffers) = (encryptor.clone(), self.store.env().buffers.clone());
                    let encrypt = move || encryptor.encrypt_shards(&buffers, start, (&stripe, ending), data_count);
                    self.write_stripe(number, encrypt, hashed, reservation);
                }
            }
            if ended {
                break;
            }
        }
        let hashed = self.pooled.hasten();
        self.meanwhile(hashed).await?;
        self.finish_steps().await?;
        // An empty body that must not be inline is a segment without stripes.
        let empty_inline = reader.size() == 0 && 0 < self.plan.inline_size_max;
        Ok(empty_inline.then(Bytes::new))
    }

    /// Returns whether the window has room for another stripe that needs `footprint` bytes.
    fn has_room(&self, footprint: usize) -> bool {
        self.writing < WINDOW_MIN
            || (self.has_high_latency && self.store.budget.allows_another(self.writing, footprint))
    }

    /// Returns the memory needed to write a stripe with `size` bytes of the body.
    fn footprint(&self, size: usize) -> usize {
        let geometry = self.ticket.geometry;
        match &self.plan.segment_encryptor {
            None if self.is_compressed => {
                layout::shards_size(size, geometry) + StripeData::compression_footprint(size, geometry.data_count())
            }
            None => layout::shards_size(size, geometry),
            // Count the plaintext as well as the encrypted shards, because it stays in memory until it is hashed.
            Some(it) => size + layout::shards_size(it.encrypted_size(size), geometry),
        }
    }

    /// Adds `bytes` to all digests. The future is that of [`PooledDigests::push`].
    fn hash(&mut self, bytes: Bytes) -> impl Future<Output = ()> + Send + use<> {
        let hashed = self.pooled.push(&bytes);
        let digests = self.digests.take().expect("the caller waited for the previous stripe");
        let env = self.store.env();
        self.steps.push(Box::pin(async move { Ok(Step::Hashed(digests.update(env, bytes).await)) }));
        hashed
    }

    /// Starts to hash and write a stripe of an unencrypted body, which is the first `size` bytes of `buffer`.
    fn write_unencrypted(&mut self, number: u32, buffer: Buffer, size: usize, reservation: Reservation) {
        let data_count = self.ticket.geometry.data_count();
        let stripe = StripeData::pad(buffer, size, data_count);
        let hashed = self.hash(stripe.padded.slice(..size));
        if self.is_compressed {
            let buffers = self.store.env().buffers.clone();
            self.write_stripe(
                number,
                move || stripe.compress(&buffers, data_count).into_shards(data_count),
                hashed,
                reservation,
            );
        } else {
            self.write_stripe(number, move || stripe.into_shards(data_count), hashed, reservation);
        }
    }

    fn write_stripe(
        &mut self,
        number: u32,
        stripe: impl FnOnce() -> DataShards + Send + 'static,
        hashed: impl Future<Output = ()> + Send + 'static,
        reservation: Reservation,
    ) {
        let (store, ticket) = (self.store, self.ticket.clone());
        self.discard.get_or_insert_with(|| DiscardOnDrop::new(store, ticket.write_id));
        self.writing += 1;
        self.steps.push(Box::pin(async move {
            let written = write_stripe(&store.shards, &ticket, number, stripe).await?;
            hashed.await;
            drop(reservation);
            Ok(Step::Written(number, written))
        }));
    }

    /// Awaits `future` while driving the pending hashing and stripe writes.
    async fn meanwhile<T>(&mut self, future: impl Future<Output = T>) -> Result<T> {
        let mut future = pin!(future);
        loop {
            tokio::select! {
                biased;
                Some(step) = self.steps.next() => self.finish_step(step?),
                output = &mut future => return Ok(output),
            }
        }
    }

    /// Waits until one pending hashing step or stripe write is finished.
    async fn step(&mut self) -> Result<()> {
        if let Some(step) = self.steps.next().await {
            self.finish_step(step?);
        }
        Ok(())
    }

    async fn finish_steps(&mut self) -> Result<()> {
        while !self.steps.is_empty() {
            self.step().await?;
        }
        Ok(())
    }

    fn finish_step(&mut self, step: Step) {
        match step {
            Step::Hashed(digests) => self.digests = Some(digests),
            Step::Written(number, mut stripe) => {
                self.writing -= 1;
                let holders = std::mem::take(&mut stripe.holders);
                self.targets.insert((stripe.group, stripe.epoch), holders);
                self.written.insert(number, stripe);
            }
        }
    }

    /// Returns the manifest of a body of `size` bytes, and the disks that it was written for. The caller becomes
    /// responsible for the shards.
    fn keep(mut self, size: u64) -> (Segment, WrittenTargets) {
        if let Some(discard) = self.discard.take() {
            discard.cancel();
        }
        let size = self.plan.segment_encryptor.as_ref().map_or(size, |encryptor| encryptor.stored_size(size));
        let shard_size = u32::try_from(self.unit).expect("a shard is at most a few MiB");
        (manifest(&self.ticket, size, shard_size, self.written.values()), self.targets)
    }
}

/// A guard that queues the shards of an unfinished write for garbage collection.
pub(crate) struct DiscardOnDrop<'a> {
    store: &'a BodyStore,
    write_id: WriteId,
}

impl<'a> DiscardOnDrop<'a> {
    /// Creates a guard that discards the shards of `write_id` on drop, unless the guard is cancelled.
    pub(crate) fn new(store: &'a BodyStore, write_id: WriteId) -> Self {
        Self { store, write_id }
    }

    /// Keeps the shards.
    pub(crate) fn cancel(self) {
        std::mem::forget(self);
    }
}

impl Drop for DiscardOnDrop<'_> {
    fn drop(&mut self) {
        self.store.discard(self.write_id);
    }
}
