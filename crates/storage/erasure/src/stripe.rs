//! Computes the parity and all block checksums of a stripe in one pass.
//!
//! A stripe is larger than a core's cache, but the blocks at one position of all its shards fit. They are encoded and
//! hashed together, so that each byte is read from main memory once.

use bytes::Bytes;

use crate::{BLOCK_SIZE, BlockHash, Codec, FramedShard, ShardIdentity, block_count};

/// Returns the data and parity shards of stripe `stripe` of the write `write_id`. The parity shards
/// overwrite the buffers `parity`.
///
/// # Panics
///
/// Panics unless `data` and `parity` match the geometry, and all shards have the same size.
pub fn frame_stripe(
    codec: &Codec,
    hash: BlockHash,
    (write_id, stripe): (u128, u32),
    data: Vec<Bytes>,
    mut parity: Vec<impl AsRef<[u8]> + AsMut<[u8]> + Send + 'static>,
) -> Vec<FramedShard> {
    let geometry = codec.geometry();
    assert_eq!((data.len(), parity.len()), (geometry.data_count(), geometry.parity_count()), "a whole stripe");
    let shard_size = data[0].len();
    let mut sizes = data.iter().map(Bytes::len).chain(parity.iter().map(|shard| shard.as_ref().len()));
    assert!(sizes.all(|size| size == shard_size), "shards of equal size");
    let identity = |index| ShardIdentity { write_id, stripe, index };
    let mut checksums = vec![Vec::new(); geometry.shard_count()];
    for (position, number) in (0..block_count(shard_size)).zip(0..) {
        let block = position * BLOCK_SIZE..shard_size.min((position + 1) * BLOCK_SIZE);
        let sources: Vec<&[u8]> = data.iter().map(|shard| &shard[block.clone()]).collect();
        let mut targets: Vec<&mut [u8]> = parity.iter_mut().map(|shard| &mut shard.as_mut()[block.clone()]).collect();
        codec.encode(&sources, &mut targets).expect("the blocks match the geometry");
        let blocks = sources.into_iter().chain(targets.iter().map(|target| &**target));
        for ((bytes, checksums), index) in blocks.zip(&mut checksums).zip(0..=u8::MAX) {
            checksums.push(hash.checksum(identity(index), number, bytes));
        }
    }
    let payloads = data.into_iter().chain(parity.into_iter().map(Bytes::from_owner));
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
        let pieces = (0..data_count).map(|index| data.slice(index * shard_size..(index + 1) * shard_size)).collect();
        let shards = frame_stripe(&codec, hash, (5, 7), pieces, vec![vec![0xee; shard_size]; parity_count]);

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
