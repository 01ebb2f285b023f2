//! Computes the parity of a stripe and the checksums of its shards.

use bytes::Bytes;
use env::Buffers;
use erasure::{BlockHash, Codec, FramedShard, Geometry};

use crate::error::{Error, Result};
use crate::shards::{Shards, WriteTicket};
use crate::write::stripe_data::{DataShards, StripeData};

/// The data and parity shards of a stripe, ready to be written.
pub(crate) struct FramedStripe {
    pub(crate) shards: Vec<FramedShard>,
    /// The number of bytes in the data shards, without the padding.
    pub(crate) stored_size: u32,
}

impl FramedStripe {
    /// Encodes stripe `number` of a write off the reactor. `data` is called there too, and returns the stripe's bytes.
    ///
    /// # Errors
    ///
    /// `Unavailable` if the self-check of the erasure code fails.
    pub(crate) async fn encode(
        shards: &Shards,
        ticket: &WriteTicket,
        number: u32,
        data: impl FnOnce() -> DataShards + Send + 'static,
    ) -> Result<Self> {
        let (encoder, write_id) = (StripeEncoder::new(shards, ticket.geometry), ticket.write_id);
        let encode = move || {
            let DataShards { shards, size } = data();
            let stored_size = u32::try_from(size).expect("a stripe has at most 255 data shards of a few MiB");
            encoder.frame(write_id.0, number, shards).map(|shards| Self { shards, stored_size })
        };
        shards.env().blocking(encode).await
    }
}

/// Encodes the stripes of one geometry, on any thread.
pub(crate) struct StripeEncoder {
    codec: Codec,
    hash: BlockHash,
    buffers: Buffers,
}

impl StripeEncoder {
    pub(crate) fn new(shards: &Shards, geometry: Geometry) -> Self {
        Self { codec: shards.codec(geometry), hash: shards.block_hash(), buffers: shards.env().buffers.clone() }
    }

    /// Computes the parity of the shards `data` and the checksums of all shards.
    pub(crate) fn frame(&self, write_id: u128, stripe: u32, data: Vec<Bytes>) -> Result<Vec<FramedShard>> {
        let Self { codec, hash, buffers } = self;
        let geometry = codec.geometry();
        let shard_size = data[0].len();
        let parity = (0..geometry.parity_count()).map(|_| StripeData::buffer(buffers, shard_size, 1)).collect();
        let shards = erasure::frame_stripe(codec, *hash, (write_id, stripe), data, parity);
        if is_sampled(write_id, stripe) {
            let payloads: Vec<&[u8]> = shards.iter().map(|shard| shard.payload().as_ref()).collect();
            let (data, parity) = payloads.split_at(geometry.data_count());
            check_decodes(codec, data, parity)?;
        }
        Ok(shards)
    }
}

/// One in this many stripes is decoded again as a check before it is written.
const SAMPLE_PERIOD: u128 = 64;

fn is_sampled(write_id: u128, stripe: u32) -> bool {
    (write_id ^ u128::from(stripe)).is_multiple_of(SAMPLE_PERIOD)
}

/// Checks an encoded stripe: reconstructs the data from as many parity shards as possible, and compares it with the
/// original. A faulty CPU or SIMD kernel would otherwise be noticed only after a disk is lost.
fn check_decodes(codec: &Codec, data: &[&[u8]], parity: &[&[u8]]) -> Result<()> {
    let replaced = data.len().min(parity.len());
    let data_present = data.iter().zip(0..).skip(replaced).map(|(shard, index)| (index, *shard));
    let parity_indices = (data.len()..).map(|index| u8::try_from(index).expect("at most 256 shards"));
    let parity_present = parity.iter().zip(parity_indices).take(replaced).map(|(shard, index)| (index, *shard));
    let present: Vec<(u8, &[u8])> = data_present.chain(parity_present).collect();
    let mut decoded: Vec<Vec<u8>> = data[..replaced].iter().map(|shard| vec![0; shard.len()]).collect();
    let mut wanted: Vec<(u8, &mut [u8])> = (0..).zip(decoded.iter_mut().map(Vec::as_mut_slice)).collect();
    codec.reconstruct(&present, &mut wanted).map_err(|error| Error::Unavailable { reason: error.to_string() })?;
    let equal = decoded.iter().zip(data).all(|(decoded, shard)| decoded == shard);
    if equal {
        Ok(())
    } else {
        tracing::error!("erasure coding self-check failed: check this machine's CPU and memory");
        Err(Error::Unavailable {
            reason: "erasure coding self-check failed: the decoded data differs from the original".to_owned(),
        })
    }
}
