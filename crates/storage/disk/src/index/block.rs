//! The unit in which a run is read: sorted entries under a checksum. See `docs/formats/disk.md`.

use crate::frame::crc;
use crate::index::entry::{Key, PACKED_SIZE, Packed};

/// What the smallest read of a device brings.
pub(super) const BLOCK_SIZE: usize = 4096;
const KEY_SIZE: usize = size_of::<Key>();
const ENTRY_SIZE: usize = KEY_SIZE + PACKED_SIZE;
/// Entries of a full block.
pub(super) const BLOCK_ENTRIES: usize = 90;

const COUNT: usize = BLOCK_ENTRIES * ENTRY_SIZE;
const NUMBER: usize = COUNT + 2;
const NONCE: usize = NUMBER + 4;
const CRC: usize = BLOCK_SIZE - 4;
const _: () = assert!(NONCE + 8 <= CRC, "the trailer fits");

/// Where a block belongs: one that stands elsewhere is damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Address {
    /// Nonce of the run.
    pub(super) nonce: u64,
    pub(super) number: u32,
}

/// Encodes up to [`BLOCK_ENTRIES`] entries, which ascend by key.
pub(super) fn encode(entries: &[(Key, Packed)], address: Address) -> [u8; BLOCK_SIZE] {
    let mut block = [0; BLOCK_SIZE];
    for ((key, packed), slot) in entries.iter().zip(block.chunks_exact_mut(ENTRY_SIZE)) {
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

/// Whether `block` is the one that belongs at `address`.
pub(super) fn is_intact(block: &[u8], address: Address) -> bool {
    block[CRC..] == crc(&block[..CRC]).to_le_bytes()
        && block[NUMBER..NONCE] == address.number.to_le_bytes()
        && block[NONCE..NONCE + 8] == address.nonce.to_le_bytes()
}

/// Entries of an intact block.
pub(super) fn entries(block: &[u8]) -> impl Iterator<Item = (Key, Packed)> + '_ {
    let count = usize::from(u16::from_le_bytes(*block[COUNT..].first_chunk().expect("inside the block")));
    block[..COUNT].chunks_exact(ENTRY_SIZE).take(count).map(|entry| {
        let key = *entry.first_chunk().expect("an entry begins with its key");
        (key, Packed::from_run(*entry.last_chunk().expect("an entry ends with its value")))
    })
}
