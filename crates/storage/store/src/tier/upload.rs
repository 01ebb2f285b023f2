//! Copies a layout to a tier, repairs it, and deletes it there.
//!
//! An upload is not read back, because providers charge for reads. Instead, the ciphertext is hashed, decrypted again
//! and compared with its source, and the tier verifies the hash.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use disk::Permit;
use encryption::{CHUNK_SIZE, Ending, SegmentCipher};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use md5::{Digest, Md5};
use meta::record::{Coding, Segment, TierLayout};
use placement::PoolId;
use tokio::sync::SemaphorePermit;

use super::connection::Connection;
use super::objects::{Objects, chunk_format, in_memory};
use super::read::is_intact;
use super::resume::Transfer;
use super::{connection_of, is_live, unavailable};
use crate::active::ActiveWrite;
use crate::body_store::BodyStore;
use crate::error::{Error, Result};
use crate::gate::Gate;
use crate::read::stored::{CacheUse, read_range};

/// The memory for uploading one full object, in bytes: its ciphertext, and the buffers of one step.
const OBJECT_MEMORY_SIZE: usize = 25 << 20;

/// The objects that are uploaded concurrently, memory permitting. Providers limit the rate of each connection.
const OBJECTS_AT_ONCE: usize = 3;

/// The bytes that are read and encrypted in one step. The value is a multiple of the chunk size.
const STEP_SIZE: u64 = 4 << 20;

/// A function that reads a range of the bytes that a layout holds.
type Source<'a> = dyn Fn(Range<u64>) -> BoxFuture<'a, Result<Vec<Bytes>>> + Sync + 'a;

/// The ciphertext of one object, and its digest.
struct Ciphertext {
    cipher: Arc<SegmentCipher>,
    bytes: Vec<u8>,
    md5: Md5,
}

/// Returns the memory for concurrent uploads on a node with `body_size` bytes for bodies. One to three objects fit.
pub(super) fn memory_size(body_size: usize) -> usize {
    (body_size / 8 * 5).clamp(OBJECT_MEMORY_SIZE, OBJECTS_AT_ONCE * OBJECT_MEMORY_SIZE)
}

/// Copies the bytes of `old` to the tier of `pool`, and returns the new layout. It has the id of `write`.
/// `note_sent` receives the number of the layout's bytes in each object that the tier has stored.
///
/// # Errors
///
/// `TierUnavailable`, and the errors of reading `old`. The objects that were sent are then deleted if possible.
pub(crate) async fn upload(
    store: &BodyStore,
    write: &ActiveWrite,
    pool: PoolId,
    old: &Segment,
    note_sent: impl Fn(u64) + Sync,
) -> Result<Segment> {
    let connection = connection_of(store, pool).await?;
    let objects = Objects { layout: write.write_id(), intent_epoch: write.intent_epoch(), size: old.size };
    let key = store.tiers.keys.tier_key()?;
    let wrapped_key = key.create_layout_key(objects.layout.0);
    let cipher = Arc::new(key.layout_cipher(&wrapped_key, objects.layout.0)?);
    let (transfer, sent_count) = (&Transfer::new(&store.tiers), &AtomicU64::new(0));
    let source = |range| read_range(store, old, range, CacheUse::Bypass).boxed();
    let (source, cipher, note_sent) = (&source, &cipher, &note_sent);
    let send = move |number: u64| async move {
        let _memory = reserve(store, objects, number).await?;
        let Ciphertext { bytes, md5, .. } = encrypt(store, source, Arc::clone(cipher), objects, number).await?;
        // Each attempt uses the newest credentials and address.
        let connection = connection_of(store, pool).await?;
        sent_count.fetch_max(number + 1, Ordering::Relaxed);
        connection.put(objects.name(number), bytes.into(), md5.finalize().into()).await?;
        let Range { start, end } = objects.range(number);
        note_sent(end - start);
        Ok::<_, Error>(())
    };
    let steps = stream::iter(0..objects.count()).map(move |number| transfer.step(move || send(number)).boxed());
    let mut sent: Result<()> = steps.buffer_unordered(OBJECTS_AT_ONCE).boxed().try_collect().await;
    let present = connection_of(store, pool).await?;
    // The bucket may have been replaced meanwhile, and the first objects lost with it.
    if sent.is_ok() && (transfer.was_interrupted() || !Arc::ptr_eq(&connection, &present)) {
        let present = present.as_ref();
        let listed = transfer.step(move || list_objects(present, objects)).boxed().await;
        if !listed.is_ok_and(|listed| listed.len() as u64 == objects.count()) {
            sent = Err(unavailable(&present.address, "LIST does not show all objects of an interrupted upload"));
        }
    }
    if let Err(error) = sent {
        let permit = Gate::permit_for_uncommitted();
        if let Err(error) = delete_first(&present, &permit, objects, sent_count.load(Ordering::Relaxed)).await {
            tracing::debug!(%error, "cannot delete the objects of a failed upload");
        }
        return Err(error);
    }
    Ok(Segment {
        write_id: objects.layout,
        size: old.size,
        coding: Coding::Tier(TierLayout { pool, intent_epoch: objects.intent_epoch, wrapped_key }),
        data: 1,
        parity: 0,
        shard_size: old.shard_size,
        slots: Vec::new(),
        exceptions: BTreeMap::new(),
    })
}

/// Uploads the objects of a layout again that are missing, corrupt or of the wrong size, with the bytes of a good copy.
/// Encryption is deterministic, so each gets its former contents. Intact objects are not written, and none is deleted.
///
/// # Errors
///
/// `TierUnavailable`, and the errors of `source`. `Key` if the layout's key was wrapped under a lost master key.
pub(crate) async fn repair(store: &BodyStore, layout: &Segment, source: &Source<'_>) -> Result<()> {
    let (objects, tier) = Objects::of(layout)?;
    let connection = connection_of(store, tier.pool).await?;
    let cipher = Arc::new(store.tiers.keys.tier_key()?.layout_cipher(&tier.wrapped_key, objects.layout.0)?);
    let listed = list_objects(&connection, objects).await?;
    for number in 0..objects.count() {
        if listed.contains(&number) && is_intact(store, layout, objects.range(number)).await? {
            continue;
        }
        // The rewriter may have replaced the layout and deleted its objects while the good copy was being received.
        if !is_live(store, objects.layout).await? {
            return Ok(());
        }
        let _memory = reserve(store, objects, number).await?;
        let Ciphertext { bytes, md5, .. } = encrypt(store, source, cipher.clone(), objects, number).await?;
        connection.put(objects.name(number), bytes.into(), md5.finalize().into()).await?;
    }
    connection.findings.lock().note_repaired(objects.layout);
    store.tiers.changes.notify_one();
    store.tiers.probe_requests.notify_one();
    Ok(())
}

/// Returns the numbers of those `objects` that the tier lists with the right size.
async fn list_objects(connection: &Connection, objects: Objects) -> Result<BTreeSet<u64>> {
    let (mut listing, mut numbers, mut reached) =
        (connection.list_from(objects.layout), BTreeSet::new(), objects.layout);
    while reached == objects.layout
        && let Some(page) = listing.next().await?
    {
        for (name, size) in page.iter().filter_map(|listed| Some((listed.name?, listed.size))) {
            reached = name.layout;
            numbers.extend(objects.includes(name, size).then_some(name.number));
        }
    }
    Ok(numbers)
}

/// Deletes all objects of a layout at a tier. It can be repeated.
///
/// # Errors
///
/// `TierUnavailable` unless the tier has confirmed every deletion.
pub(crate) async fn delete(store: &BodyStore, permit: &Permit, layout: &Segment) -> Result<()> {
    let (objects, tier) = Objects::of(layout)?;
    let connection = connection_of(store, tier.pool).await?;
    delete_first(&connection, permit, objects, objects.count()).await
}

async fn delete_first(connection: &Connection, permit: &Permit, objects: Objects, count: u64) -> Result<()> {
    for number in 0..count {
        connection.delete(permit, objects.name(number)).await?;
    }
    Ok(())
}

/// Reserves the memory for the upload of the object `number`.
async fn reserve(store: &BodyStore, objects: Objects, number: u64) -> Result<SemaphorePermit<'_>> {
    let stored = objects.stored_size(number);
    let size = u32::try_from(stored + 2 * stored.min(STEP_SIZE)).expect("an object is smaller than 4 GiB");
    store.tiers.upload_memory.acquire_many(size).await.map_err(|_| Error::SlowDown)
}

/// Reads the bytes of the object `number` from `source`, and encrypts them.
async fn encrypt(
    store: &BodyStore,
    source: &Source<'_>,
    cipher: Arc<SegmentCipher>,
    objects: Objects,
    number: u64,
) -> Result<Ciphertext> {
    let range = objects.range(number);
    let bytes = Vec::with_capacity(in_memory(objects.stored_size(number)));
    let mut ciphertext = Ciphertext { cipher, bytes, md5: Md5::new() };
    for start in range.clone().step_by(in_memory(STEP_SIZE)) {
        let end = range.end.min(start + STEP_SIZE);
        let pieces = source(start..end).await?;
        let size: usize = pieces.iter().map(Bytes::len).sum();
        if size as u64 != end - start {
            return Err(Error::Unavailable { reason: format!("a read of {} bytes returned {size}", end - start) });
        }
        let append = move || ciphertext.append(start / CHUNK_SIZE as u64, &pieces, objects.ending(end));
        ciphertext = store.env().blocking(append).await?;
    }
    Ok(ciphertext)
}

impl Ciphertext {
    /// Appends the encrypted `pieces`, which start at the chunk `first`, and verifies the result.
    fn append(mut self, first: u64, pieces: &[Bytes], ending: Ending) -> Result<Self> {
        let mut plain = pieces.concat();
        let start = self.bytes.len();
        self.bytes.resize(start + in_memory(chunk_format().encrypted_size(plain.len() as u64)), 0);
        let encrypted = &mut self.bytes[start..];
        self.cipher.encrypt(first, &plain, ending, encrypted);
        // The digest is computed first. The comparison below finds an earlier change, and the tier finds a later one.
        self.md5.update(&*encrypted);
        plain.resize(encrypted.len(), 0);
        let size = self.cipher.decrypt(first, &[&*encrypted], ending, &mut plain)?;
        let rest = pieces.iter().try_fold(&plain[..size], |rest, piece| rest.strip_prefix(&piece[..]));
        if rest.is_none_or(|rest| !rest.is_empty()) {
            return Err(Error::Unavailable { reason: "data changed in memory while it was encrypted".to_owned() });
        }
        Ok(self)
    }
}
