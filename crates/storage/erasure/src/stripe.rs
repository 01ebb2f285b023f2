//! Computes the parity and all block checksums of a stripe in one pass.
//!
//! A stripe is larger than a core's cache, but the blocks at one position of all its shards fit. They are encoded and
//! hashed together, so that each byte is read from main memory once.

use bytes::Bytes;

use crate::{BLOCK_SIZE, BlockHash, Codec, FramedShard, ShardIdentity, block_count};

/// Returns the data and parity shards of stripe `stripe` of the write `write_id`. `data` holds consecutive data
/// shards. The parity shards overwrite `parity` in the same way.
///
/// # Panics
///
/// Panics unless `data` and `parity` have the same number of bytes for each of their shards.
pub fn frame_stripe(
    codec: &Codec,
    hash: BlockHash,
    (write_id, stripe): (u128, u32),
    data: &Bytes,
    mut parity: impl AsRef<[u8]> + AsMut<[u8]> + Send + 'static,
) -> Vec<FramedShard> {
    let geometry = codec.geometry();
    let shard_size = data.len() / geometry.data_count();
    assert_eq!(data.len(), shard_size * geometry.data_count(), "the stripe is padded");
    assert_eq!(parity.as_ref().len(), shard_size * geometry.parity_count(), "the parity has the size of its shards");
    let identity = |index| ShardIdentity { write_id, stripe, index };
    let mut checksums = vec![Vec::new(); geometry.shard_count()];
    for (position, number) in (0..block_count(shard_size)).zip(0..) {
        let block = position * BLOCK_SIZE..shard_size.min((position + 1) * BLOCK_SIZE);
        let sources: Vec<&[u8]> = data.chunks(shard_size).map(|shard| &shard[block.clone()]).collect();
        let mut targets: Vec<&mut [u8]> =
            parity.as_mut().chunks_mut(shard_size).map(|shard| &mut shard[block.clone()]).collect();
        codec.encode(&sources, &mut targets).expect("the blocks match the geometry");
        let blocks = sources.into_iter().chain(targets.iter().map(|target| &**target));
        for ((bytes, checksums), index) in blocks.zip(&mut checksums).zip(0..=u8::MAX) {
            checksums.push(hash.checksum(identity(index), number, bytes));
        }
    }
    let parity = Bytes::from_owner(parity);
    let shards = |bytes: &Bytes, count| -> Vec<Bytes> {
        (0..count).map(|index| bytes.slice(index * shard_size..(index + 1) * shard_size)).collect()
    };
    let payloads = shards(data, geometry.data_count()).into_iter().chain(shards(&parity, geometry.parity_count()));
    let framed = payloads.zip(checksums).zip(0..=u8::MAX);
    framed
        .map(|((payload, checksums), index)| FramedShard::of_parts(hash, identity(index), payload, checksums))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Geometry;

    fn check(data_count: u8, parity_count: u8, shard_size: usize, hash: BlockHash) {
        let codec = Codec::new(Geometry::new(data_count, parity_count).unwrap());
        let (data_count, parity_count) = (usize::from(data_count), usize::from(parity_count));
        let data: Bytes = (0..251).cycle().take(data_count * shard_size).collect();
        let shards = frame_stripe(&codec, hash, (5, 7), &data, vec![0xee; parity_count * shard_size]);

        assert_eq!(shards.len(), data_count + parity_count);
        let payloads: Vec<&[u8]> = shards.iter().map(|shard| shard.payload().as_ref()).collect();
        assert!(payloads[..data_count].concat() == data);
        assert_eq!(codec.verify(&payloads[..data_count], &payloads[data_count..]), Ok(true));
        for (shard, index) in shards.iter().zip(0..=u8::MAX) {
            let identity = ShardIdentity { write_id: 5, stripe: 7, index };
            assert!(*shard == FramedShard::new(hash, identity, shard.payload().clone()), "shard {index}");
        }
    }

    #[test]
    fn one_pass_gives_the_shards_of_separate_passes() {
        for shard_size in [0, 1, BLOCK_SIZE - 1, BLOCK_SIZE, BLOCK_SIZE + 1, 3 * BLOCK_SIZE + 17] {
            for (data_count, parity_count) in [(1, 0), (1, 2), (4, 2), (8, 4)] {
                check(data_count, parity_count, shard_size, BlockHash::Xxh3);
            }
            check(3, 1, shard_size, BlockHash::Blake3);
        }
        check(250, 5, 100, BlockHash::Xxh3);
    }
}
