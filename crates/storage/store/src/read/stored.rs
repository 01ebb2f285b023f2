//! Reads the bytes of a write from one layout, in any coding. Ciphertext stays ciphertext.

use std::ops::Range;

use bytes::Bytes;
use meta::record::{Coding, Segment};

use crate::body_store::BodyStore;
use crate::error::Result;
use crate::layout::{Layout, StripeRange};
use crate::read::compressed;
use crate::read::stripe_reader::read_stripe;
use crate::shards::Stripe;
use crate::tier;

/// How a read treats the shard cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CacheUse {
    /// The read takes shards from the cache, and offers it those that it reads from the disks.
    Cached,
    /// The read neither uses nor fills the cache.
    Bypass,
}

/// Reads the bytes `range` of a write from exactly this layout, and returns them as consecutive pieces. The caller
/// bounds the range by the layout's size, and reserves [`memory_size`] bytes.
///
/// # Errors
///
/// `Unavailable` when too few shards are readable; `Undecodable`. `TierUnavailable` or `LostAtTier` at a tier.
pub(crate) async fn read_range(
    store: &BodyStore,
    layout: &Segment,
    range: Range<u64>,
    cache_use: CacheUse,
) -> Result<Vec<Bytes>> {
    if layout.is_at_tier() {
        return Box::pin(tier::read(store, layout, range)).await;
    }
    if let Some(pool) = layout.pool() {
        store.shards.wait_for_pool(pool).await;
    }
    let mut pieces = Vec::new();
    for range in Layout::of(layout).stripes(range) {
        pieces.extend(match read_in_stripe(store, layout, &range, cache_use).await {
            Ok(pieces) => pieces,
            // Retry with the current manifest, because the shards may have moved since `layout` was looked up.
            Err(error) => match store.newer_manifest(layout, range.number).await? {
                Some(newer) => Box::pin(read_in_stripe(store, &newer, &range, cache_use)).await?,
                None => return Err(error),
            },
        });
    }
    Ok(pieces)
}

/// Returns the bytes of memory that [`read_range`] needs for `range`. Decompression, and the decryption of a tier's
/// objects, hold their input and their output together.
pub(crate) fn memory_size(layout: &Segment, range: &Range<u64>) -> usize {
    let size = usize::try_from(range.end - range.start).unwrap_or(usize::MAX);
    if layout.coding == Coding::Plain { size } else { size.saturating_mul(2) }
}

async fn read_in_stripe(
    store: &BodyStore,
    layout: &Segment,
    range: &StripeRange,
    cache_use: CacheUse,
) -> Result<Vec<Bytes>> {
    if compressed::is_compressed(layout, range.number) {
        return Box::pin(compressed::read(store, layout, range.number, range.bytes.clone(), cache_use)).await;
    }
    read_stripe(store, &Stripe::of(layout, range.number), range, cache_use).await
}
