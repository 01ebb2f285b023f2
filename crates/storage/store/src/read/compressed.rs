//! Reads a range of a compressed stripe: first its frame table, then only the frames that overlap the range.

use std::ops::Range;

use bytes::Bytes;
use env::Buffers;
use erasure::{BLOCK_SIZE, FRAME_SIZE, FrameTable};
use meta::record::Segment;

use crate::body_store::BodyStore;
use crate::error::{Error, Result};
use crate::layout::{Layout, StripeRange};
use crate::read::stored::CacheUse;
use crate::read::stripe_reader::read_stripe;
use crate::shards::Stripe;
use crate::write::stripe_data::StripeData;

/// Returns whether stripe `number` of `layout` is compressed. A compressed layout can also have raw stripes.
pub(crate) fn is_compressed(layout: &Segment, number: u32) -> bool {
    Layout::of(layout).is_compressed(number)
}

/// Reads the plain bytes `bytes` of the compressed stripe `number`. The range must be within the stripe, and not empty.
///
/// # Errors
///
/// `Unavailable` when the stripe cannot be read. `Undecodable` when it does not match its manifest.
pub(crate) async fn read(
    store: &BodyStore,
    layout: &Segment,
    number: u32,
    bytes: Range<usize>,
    cache: CacheUse,
) -> Result<Vec<Bytes>> {
    let (stripe, sizes) = (&Stripe::of(layout, number), Layout::of(layout));
    let (plain_size, stored_size) = (sizes.stripe_size(number), sizes.stored_size(number));
    let shard_size = sizes.shard_size(number);
    let read_stored =
        |bytes| async move { read_stripe(store, stripe, &StripeRange { number, bytes, shard_size }, cache).await };
    // One read is enough if all frames are needed, or if the stripe is no larger than the block of its table.
    let needs_all_frames =
        bytes.start < FRAME_SIZE && bytes.end.div_ceil(FRAME_SIZE) == plain_size.div_ceil(FRAME_SIZE);
    let reads_all = needs_all_frames || stored_size <= shard_size.min(BLOCK_SIZE);
    let table_size = FrameTable::encoded_size(plain_size).min(stored_size);
    let head = read_stored(0..if reads_all { stored_size } else { table_size }).await?;
    let table = FrameTable::decode(&slice(&head, 0..table_size).concat(), plain_size, stored_size);
    let table = table.map_err(|error| invalid(store, stripe, &error))?.narrow(&bytes);
    let frames = if reads_all { slice(&head, table.stored()) } else { read_stored(table.stored()).await? };
    let buffers = store.env().buffers.clone();
    let plain = store.env().blocking(move || decompress(&buffers, &table, &frames, &bytes)).await;
    Ok(vec![plain.map_err(|error| invalid(store, stripe, &error))?])
}

/// Returns the bytes `range` of consecutive `pieces`.
pub(crate) fn slice(pieces: &[Bytes], range: Range<usize>) -> Vec<Bytes> {
    let mut start = 0;
    let sliced = pieces.iter().map(|piece| {
        let within = |position: usize| position.clamp(start, start + piece.len()) - start;
        let sliced = piece.slice(within(range.start)..within(range.end));
        start += piece.len();
        sliced
    });
    sliced.filter(|piece| !piece.is_empty()).collect()
}

/// Decompresses the frames of `table`, and returns the bytes `wanted` of the stripe.
fn decompress(
    buffers: &Buffers,
    table: &FrameTable,
    frames: &[Bytes],
    wanted: &Range<usize>,
) -> erasure::Result<Bytes> {
    let source = match frames {
        [only] => only.clone(),
        pieces => StripeData::join(buffers, pieces, 1).padded,
    };
    let covered = table.plain();
    let mut plain = buffers.take(covered.len());
    table.decompress(&source, plain.as_mut())?;
    Ok(plain.into_bytes(wanted.start - covered.start..wanted.end - covered.start))
}

fn invalid(store: &BodyStore, stripe: &Stripe, error: &erasure::Error) -> Error {
    store.undecodable.note(stripe.write_id);
    let reason = format!("cannot decompress stripe {:032x}/{}: {error}", stripe.write_id.0, stripe.number);
    tracing::error!(%reason, "a stripe has valid checksums but does not match its manifest");
    Error::Undecodable { reason }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_slice_of_pieces_is_the_slice_of_their_concatenation() {
        let pieces = ["abc", "d", "efgh"].map(Bytes::from);
        for start in 0..=8 {
            for end in start..=8 {
                assert_eq!(slice(&pieces, start..end).concat(), pieces.concat()[start..end]);
            }
        }
    }
}
