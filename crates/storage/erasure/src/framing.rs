//! Shards as checksummed blocks. The format is described in `docs/formats/shard-blocks.md`.

use bytes::Bytes;
use twox_hash::XxHash3_128;

use crate::{Error, Result, ShardIdentity};

/// Size of every block of a shard but the last, in bytes.
pub const BLOCK_SIZE: usize = 64 * 1024;

/// The checksum of a block.
pub type BlockChecksum = [u8; 16];

/// The hash function that reads the bytes of a shard's blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BlockHash {
    /// Version 1 of the format, which all releases read.
    Blake3,
    /// Version 2 of the format, which takes a tenth of the time (`docs/decisions/0004-data-path.md`).
    Xxh3,
}

impl BlockHash {
    /// Returns the version of the format that uses this function.
    pub fn version(self) -> u8 {
        match self {
            Self::Blake3 => 1,
            Self::Xxh3 => 2,
        }
    }

    /// Returns the function of a format version, or `None` if the version is unknown.
    pub fn of_version(version: u8) -> Option<Self> {
        [Self::Blake3, Self::Xxh3].into_iter().find(|hash| hash.version() == version)
    }

    /// Computes the checksum of block `block_number` of shard `identity`.
    ///
    /// The checksum is keyed BLAKE3 of the bytes or of their XXH3 digest. The key consists of the format version, the
    /// identity, the block number and the block length. The key is not secret. Its purpose is to detect an intact block
    /// that is stored in the wrong place.
    pub(crate) fn checksum(self, identity: ShardIdentity, block_number: u32, bytes: &[u8]) -> BlockChecksum {
        let block_size = u32::try_from(bytes.len()).expect("callers pass at most one block");
        let mut key = [0; blake3::KEY_LEN];
        key[..3].copy_from_slice(&[b'S', b'B', self.version()]);
        key[3..24].copy_from_slice(&identity.encode());
        key[24..28].copy_from_slice(&block_number.to_be_bytes());
        key[28..].copy_from_slice(&block_size.to_be_bytes());
        let hash = match self {
            Self::Blake3 => blake3::keyed_hash(&key, bytes),
            Self::Xxh3 => {
                // XXH3 mixes words poorly that equal its constants. A random seed keeps all data from matching them.
                let seed = u64::from_be_bytes(*identity.write_id.to_be_bytes().last_chunk().expect("16 bytes"));
                blake3::keyed_hash(&key, &XxHash3_128::oneshot_with_seed(seed, bytes).to_be_bytes())
            }
        };
        *hash.as_bytes().first_chunk().expect("a BLAKE3 hash has 32 bytes")
    }

    /// Verifies `bytes` against `checksum` as block `block_number` of shard `identity`.
    ///
    /// # Errors
    ///
    /// [`Error::CorruptBlock`] if the contents, length, block number or identity differ, or if `bytes` is longer than
    /// [`BLOCK_SIZE`].
    pub fn verify(
        self,
        identity: ShardIdentity,
        block_number: u32,
        bytes: &[u8],
        checksum: &BlockChecksum,
    ) -> Result<()> {
        let intact = bytes.len() <= BLOCK_SIZE && self.checksum(identity, block_number, bytes) == *checksum;
        if intact { Ok(()) } else { Err(Error::CorruptBlock { identity, block_number }) }
    }
}

/// A shard with the checksums of its blocks, ready to be written to a disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FramedShard {
    hash: BlockHash,
    identity: ShardIdentity,
    payload: Bytes,
    checksums: Vec<BlockChecksum>,
}

impl FramedShard {
    /// Computes the block checksums of `payload`. Large shards should be framed on a thread that may block.
    ///
    /// # Panics
    ///
    /// Panics if `payload` has 2^32 blocks or more, 256 TiB.
    pub fn new(hash: BlockHash, identity: ShardIdentity, payload: Bytes) -> Self {
        let checksums =
            payload.chunks(BLOCK_SIZE).zip(0..).map(|(bytes, number)| hash.checksum(identity, number, bytes)).collect();
        Self { hash, identity, payload, checksums }
    }

    /// Combines `payload` with the `checksums` that `hash` has computed for its blocks.
    pub(crate) fn of_parts(
        hash: BlockHash,
        identity: ShardIdentity,
        payload: Bytes,
        checksums: Vec<BlockChecksum>,
    ) -> Self {
        assert_eq!(checksums.len(), block_count(payload.len()), "a checksum for each block");
        Self { hash, identity, payload, checksums }
    }

    /// Returns the hash function of the checksums.
    pub fn hash(&self) -> BlockHash {
        self.hash
    }

    /// Returns the identity of the shard.
    pub fn identity(&self) -> ShardIdentity {
        self.identity
    }

    /// Returns the bytes of the shard.
    pub fn payload(&self) -> &Bytes {
        &self.payload
    }

    /// Returns one checksum per block, in order. An empty payload has none.
    pub fn checksums(&self) -> &[BlockChecksum] {
        &self.checksums
    }

    /// Returns the blocks in order, each with its checksum. The blocks share the payload's memory.
    pub fn blocks(&self) -> impl ExactSizeIterator<Item = (Bytes, BlockChecksum)> {
        self.checksums.iter().enumerate().map(|(number, &checksum)| {
            let start = number * BLOCK_SIZE;
            let end = self.payload.len().min(start + BLOCK_SIZE);
            (self.payload.slice(start..end), checksum)
        })
    }
}

/// Returns the number of blocks in a shard of `payload_size` bytes.
pub fn block_count(payload_size: usize) -> usize {
    payload_size.div_ceil(BLOCK_SIZE)
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDENTITY: ShardIdentity = ShardIdentity { write_id: 0x5eed, stripe: 7, index: 3 };

    fn payload(size: usize) -> Bytes {
        (0..251_u8).cycle().take(size).collect()
    }

    #[test]
    fn every_block_of_a_framed_shard_verifies() {
        for size in [0, 1, BLOCK_SIZE - 1, BLOCK_SIZE, BLOCK_SIZE + 1, 3 * BLOCK_SIZE, 3 * BLOCK_SIZE + 17] {
            let shard = FramedShard::new(BlockHash::Xxh3, IDENTITY, payload(size));
            assert_eq!(shard.blocks().len(), block_count(size));
            let mut joined = Vec::new();
            for ((bytes, checksum), number) in shard.blocks().zip(0..) {
                assert_eq!(
                    shard.hash().verify(IDENTITY, number, &bytes, &checksum),
                    Ok(()),
                    "block {number} of {size} bytes"
                );
                joined.extend_from_slice(&bytes);
            }
            assert_eq!(joined, **shard.payload());
        }
    }

    #[test]
    fn the_checksum_is_the_documented_one() {
        let identity =
            ShardIdentity { write_id: 0x0102_0304_0506_0708_090a_0b0c_0d0e_0f10, stripe: 0x1112_1314, index: 0x15 };
        let key = b"SB\x01\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d\x0e\x0f\x10\x11\x12\x13\x14\x15\0\0\x01\x02\0\0\0\x03";
        let found = BlockHash::Blake3.checksum(identity, 258, b"abc");
        assert_eq!(found, blake3::keyed_hash(key, b"abc").as_bytes()[..16]);
        assert_eq!(
            u128::from_be_bytes(found),
            0x9687_caef_5a35_da9b_e419_9239_5302_ef35,
            "the test vector of shard-blocks.md"
        );
        // The reference implementations of XXH3 and BLAKE3 computed these values.
        let xxh3 = |bytes: &[u8]| u128::from_be_bytes(BlockHash::Xxh3.checksum(identity, 258, bytes));
        assert_eq!(xxh3(b"abc"), 0x0ff2_e567_c023_867d_76f9_eaa2_96f9_e9d9);
        assert_eq!(xxh3(&payload(BLOCK_SIZE)), 0xee80_a1cb_f167_2637_8e22_419d_4680_f726);
    }

    #[test]
    fn an_empty_payload_has_no_block() {
        assert!(FramedShard::new(BlockHash::Xxh3, IDENTITY, Bytes::new()).checksums().is_empty());
    }

    #[test]
    fn any_other_block_is_corrupt() {
        check_other_blocks(BlockHash::Blake3);
        check_other_blocks(BlockHash::Xxh3);
    }

    #[test]
    fn a_block_with_a_zeroed_or_misplaced_sector_is_corrupt() {
        let bytes = payload(BLOCK_SIZE);
        let checksum = BlockHash::Xxh3.checksum(IDENTITY, 0, &bytes);
        for start in (0..BLOCK_SIZE - 512).step_by(512) {
            let (mut zeroed, mut swapped) = (bytes.to_vec(), bytes.to_vec());
            zeroed[start..start + 512].fill(0);
            swapped[start..start + 1024].rotate_left(512);
            assert!(
                [zeroed, swapped].iter().all(|other| BlockHash::Xxh3.verify(IDENTITY, 0, other, &checksum).is_err())
            );
        }
    }

    fn check_other_blocks(hash: BlockHash) {
        let bytes = payload(1000);
        let checksum = hash.checksum(IDENTITY, 5, &bytes);
        let corrupt = |identity, number, bytes: &[u8]| {
            let error = Error::CorruptBlock { identity, block_number: number };
            assert_eq!(hash.verify(identity, number, bytes, &checksum), Err(error));
        };
        assert_eq!(hash.verify(IDENTITY, 5, &bytes, &checksum), Ok(()));
        corrupt(ShardIdentity { write_id: 0x5eee, ..IDENTITY }, 5, &bytes);
        corrupt(ShardIdentity { stripe: 8, ..IDENTITY }, 5, &bytes);
        corrupt(ShardIdentity { index: 4, ..IDENTITY }, 5, &bytes);
        corrupt(IDENTITY, 4, &bytes);
        corrupt(IDENTITY, 5, &bytes[..999]);
        corrupt(IDENTITY, 5, &[]);
        corrupt(IDENTITY, 5, &payload(BLOCK_SIZE + 1));
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            corrupt(IDENTITY, 5, &flipped);
        }
    }
}
