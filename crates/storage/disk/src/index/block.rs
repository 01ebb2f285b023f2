//! Blocks of a sorted run: sorted entries protected by a checksum, and read as a unit. See `docs/formats/disk.md`.

use crate::frame::crc;
use crate::index::entry::{Key, PACKED_SIZE, Packed};

/// Size of a block of a sorted run in bytes, equal to the smallest read of a device.
pub(super) const BLOCK_SIZE: usize = 4096;
const KEY_SIZE: usize = size_of::<Key>();
const ENTRY_SIZE: usize = KEY_SIZE + PACKED_SIZE;
/// Number of index entries in a full block of a sorted run.
pub(super) const BLOCK_ENTRIES: usize = 90;

const COUNT: usize = BLOCK_ENTRIES * ENTRY_SIZE;
const NUMBER: usize = COUNT + 2;
const NONCE: usize = NUMBER + 4;
const CRC: usize = BLOCK_SIZE - 4;
const _: () = assert!(NONCE + 8 <= CRC, "the trailer fits");

/// The expected location of a block in a sorted run. A block found at another location is treated as damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Address {
    /// Nonce of the sorted run that the block belongs to.
    pub(super) nonce: u64,
    pub(super) number: u32,
}

/// Encodes a block of up to [`BLOCK_ENTRIES`] index entries, which must be sorted by key.
pub(super) fn encode(entries: &[(Key, Packed)], address: Address) -> [u8; BLOCK_SIZE] {
    let mut block = [0; BLOCK_SIZE];
    for ((key, packed), slot) in entries.iter().zip(block.as_chunks_mut::<ENTRY_SIZE>().0) {
        slot[..KEY_SIZE].copy_from_slice(key);
        slot[KEY_SIZE..].copy_from_slice(packed.bytes());
    }
    let count = u16::try_from(entries.len()).expect("at most BLOCK_ENTRIES");
    block[COUNT..NUMBER].copy_from_slice(&count.to_le_bytes());
    block[NUMBER..NONCE].copy_from_slice(&address.number.to_le_bytes());
    block[NONCE..NONCE + 8].copy_from_slice(&address.nonce.to_le_bytes());
    let sum = crc(&block[..CRC]);
    block[CRC..].copy_from_slice(&sum.to_le_bytes());
    block
}

/// Returns whether `block` has a valid checksum and was written for `address`.
pub(super) fn is_intact(block: &[u8], address: Address) -> bool {
    block[CRC..] == crc(&block[..CRC]).to_le_bytes()
        && block[NUMBER..NONCE] == address.number.to_le_bytes()
        && block[NONCE..NONCE + 8] == address.nonce.to_le_bytes()
}

/// Returns the entries of a verified block.
pub(super) fn entries(block: &[u8]) -> impl Iterator<Item = (Key, Packed)> + '_ {
    let count = usize::from(u16::from_le_bytes(*block[COUNT..].first_chunk().expect("inside the block")));
    block[..COUNT].as_chunks::<ENTRY_SIZE>().0.iter().take(count).map(|entry| {
        let key = *entry.first_chunk().expect("an entry starts with its key");
        (key, Packed::from_run(*entry.last_chunk().expect("an entry ends with its value")))
    })
}
