//! Writes complete stripes, which have every shard on its slot's disk. Rewritten layouts and bundles consist of them.
//!
//! Unlike a client's write, this one waits for slow disks. It uses no hedging and no handoff disks.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cluster::Destination;
use env::{Bug, Env};
use erasure::FramedShard;
use futures_util::future::join_all;
use meta::record::{DiskPool, Segment};
use twox_hash::XxHash3_128;

use crate::error::{Error, Result};
use crate::layout;
use crate::shards::{AppendFault, Effort, Shards, WriteTicket};
use crate::write::manifest::manifest;
use crate::write::shard_targets::ShardTargets;
use crate::write::stripe_data::StripeData;
use crate::write::stripe_encoder::FramedStripe;
use crate::write::stripe_writer::{ATTEMPTS_MAX, WrittenStripe, wait_for_table, write_stripe};

/// Up to this size in bytes, a stripe is hashed on the reactor, in less than 100 µs.
const INLINE_HASH_SIZE_MAX: usize = 1 << 20;

/// A stripe all of whose shards are durable in their slots.
#[derive(Clone, Debug)]
pub(crate) struct CompleteStripe(WrittenStripe);

/// Stores stripe `number` of a write in `pool`, and compresses it if the pool does. `data` are the stripe's bytes
/// without padding, and must not be empty.
///
/// # Errors
///
/// `DiskFull` if only space is missing. `TooFewDisks` or `Unavailable` if no placement group has all its disks, or if a
/// disk fails or does not respond. Some shards may have been stored.
pub(crate) async fn write_complete_stripe(
    shards: &Shards,
    ticket: &WriteTicket,
    number: u32,
    data: Vec<Bytes>,
    (pool, destination): (&DiskPool, Destination),
) -> Result<CompleteStripe> {
    let (buffers, data_count) = (shards.env().buffers.clone(), ticket.geometry.data_count());
    let is_compressed = pool.is_compressed;
    let data = move || {
        let stripe = StripeData::join(&buffers, &data, data_count);
        let stripe = if is_compressed { stripe.compress(&buffers, data_count) } else { stripe };
        stripe.into_shards(data_count)
    };
    if Bug::SwitchAtQuorum.is_injected() || Bug::PackAtQuorum.is_injected() {
        return write_stripe(shards, ticket, number, data).await.map(CompleteStripe);
    }
    let mut targets = shards.choose_complete_targets(ticket, number, destination)?;
    let FramedStripe { shards: framed, stored_size } = FramedStripe::encode(shards, ticket, number, data).await?;
    for _ in 0..ATTEMPTS_MAX {
        let faults = append_to_slots(shards, ticket, &targets, &framed, destination).await?;
        if faults.is_empty() {
            let (group, epoch, holders) = (targets.group, targets.epoch, targets.holders());
            let (missing, overrides) = (BTreeSet::new(), BTreeMap::new());
            return Ok(CompleteStripe(WrittenStripe { group, epoch, missing, overrides, holders, stored_size }));
        }
        let versions = faults.iter().filter_map(|fault| match fault {
            AppendFault::Stale(version) => Some(*version),
            AppendFault::Full | AppendFault::Unavailable => None,
        });
        let version = versions.max().ok_or_else(|| failure(&faults, framed.len()))?;
        wait_for_table(shards, ticket, version).await;
        targets = shards.choose_complete_targets(ticket, number, destination)?;
    }
    Err(Error::Unavailable { reason: "data placement changed repeatedly during the write".to_owned() })
}

/// Appends each shard to its slot's disk, waits for all responses, and returns the faults among them.
async fn append_to_slots(
    shards: &Shards,
    ticket: &WriteTicket,
    targets: &ShardTargets,
    framed: &[FramedShard],
    destination: Destination,
) -> Result<Vec<AppendFault>> {
    let holders = &targets.holders();
    let append = |index: u8| async move {
        let disk = holders[usize::from(index)].ok_or(AppendFault::Unavailable)?;
        let shard = targets.shard(ticket, framed[usize::from(index)].clone());
        shards.append(disk, shard, destination, Effort::Normal).await
    };
    tokio::select! {
        biased;
        outcomes = join_all(targets.indices().map(append)) => Ok(outcomes.into_iter().filter_map(Result::err).collect()),
        () = shards.stripe_deadline() => {
            Err(Error::Unavailable { reason: "a disk did not respond to the write of a shard in time".to_owned() })
        }
    }
}

fn failure(faults: &[AppendFault], shard_count: usize) -> Error {
    if faults.contains(&AppendFault::Full) && !faults.contains(&AppendFault::Unavailable) {
        return Error::DiskFull;
    }
    let written = shard_count - faults.len();
    Error::Unavailable { reason: format!("{written} of {shard_count} shards were written, but all are required") }
}

/// Returns the memory that [`write_complete_stripe`] needs for a stripe of `size` bytes, in addition to its input.
pub(crate) fn footprint(ticket: &WriteTicket, size: usize, pool: &DiskPool) -> usize {
    let data_count = ticket.geometry.data_count();
    let compressed = if pool.is_compressed { StripeData::compression_footprint(size, data_count) } else { 0 };
    layout::shards_size(size, ticket.geometry) + compressed
}

/// Returns the manifest of a layout of `size` bytes. `stripes` are all its stripes, in order.
pub(crate) fn complete_segment(
    ticket: &WriteTicket,
    size: u64,
    shard_size: u32,
    stripes: &[CompleteStripe],
) -> Segment {
    manifest(ticket, size, shard_size, stripes.iter().map(|stripe| &stripe.0))
}

/// Returns the hash of consecutive `pieces`, by which a stripe that was read back is compared with its source.
pub(crate) async fn hash(env: &Env, pieces: Vec<Bytes>) -> u128 {
    let size: usize = pieces.iter().map(Bytes::len).sum();
    let hash = move || {
        let mut hasher = XxHash3_128::new();
        pieces.iter().for_each(|piece| hasher.write(piece));
        hasher.finish_128()
    };
    if size <= INLINE_HASH_SIZE_MAX { hash() } else { env.blocking(hash).await }
}
