//! The arguments and results (heads) of shard RPCs: postcard values, described in `docs/formats/shard-calls.md`.

use disk::ShardEntry;
use erasure::{BlockChecksum, ShardIdentity, block_count};
use placement::{DiskId, Epoch, GroupId};
use serde::{Deserialize, Serialize};

use crate::disks::handle::{Destination, ShardError};

/// Maximum number of shards that one call looks up.
pub(crate) const LOOKUP_MAX: usize = 4096;

/// Maximum number of writes whose shards one call deletes.
pub(crate) const DELETE_MAX: usize = 1024;

/// Size of a block's checksum, in bytes.
const CHECKSUM_SIZE: usize = size_of::<BlockChecksum>();

/// The wire form of a shard's identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ShardName {
    write_id: u128,
    stripe: u32,
    index: u8,
}

impl From<ShardIdentity> for ShardName {
    fn from(identity: ShardIdentity) -> Self {
        let ShardIdentity { write_id, stripe, index } = identity;
        Self { write_id, stripe, index }
    }
}

impl From<ShardName> for ShardIdentity {
    fn from(name: ShardName) -> Self {
        let ShardName { write_id, stripe, index } = name;
        Self { write_id, stripe, index }
    }
}

/// Stores a shard. The body is its block checksums, followed by its payload. The response is `Result<(), ShardError>`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Append {
    pub(crate) disk: DiskId,
    pub(crate) shard: ShardName,
    pub(crate) group: GroupId,
    pub(crate) epoch: Epoch,
    pub(crate) intent_epoch: u64,
    pub(crate) destination: Destination,
}

/// Reads part of a shard. The response has the bytes in its body, and their checksum in a `Result<u64, ShardError>`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Read {
    pub(crate) disk: DiskId,
    pub(crate) shard: ShardName,
    pub(crate) start: u64,
    pub(crate) end: u64,
}

/// The checksum that protects the bytes of a [`Read`] in transit.
#[derive(Clone, Copy)]
pub(crate) enum ReadChecksum {
    /// CRC-64/NVME, which all releases support.
    Crc,
    /// XXH3 with 64 bits, which takes a third of the time.
    Xxh3,
}

impl ReadChecksum {
    pub(crate) fn of(self, bytes: &[u8]) -> u64 {
        match self {
            Self::Crc => crc_fast::crc64_nvme(bytes),
            Self::Xxh3 => twox_hash::XxHash3_64::oneshot(bytes),
        }
    }
}

/// Looks up shards. The response is `Result<Vec<Option<Entry>>, ShardError>`, in the same order. A call for
/// their positions gets `u64` instead of `Entry`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lookup {
    pub(crate) disk: DiskId,
    pub(crate) shards: Vec<ShardName>,
}

/// The wire form of a shard's index entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    size: u32,
    group: u32,
    intent_epoch: u64,
    damaged: bool,
}

impl From<ShardEntry> for Entry {
    fn from(entry: ShardEntry) -> Self {
        let ShardEntry { size, group, intent_epoch, damaged } = entry;
        Self { size, group, intent_epoch, damaged }
    }
}

impl From<Entry> for ShardEntry {
    fn from(entry: Entry) -> Self {
        let Entry { size, group, intent_epoch, damaged } = entry;
        Self { size, group, intent_epoch, damaged }
    }
}

/// Deletes all shards of some writes. The response is `Result<u64, ShardError>`, with the number of deleted shards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Delete {
    pub(crate) disk: DiskId,
    pub(crate) writes: Vec<u128>,
}

/// The result in the response to a shard RPC.
pub(crate) type Outcome<T> = Result<T, ShardError>;

/// Returns the offset of the payload in an [`Append`] body of `body_size` bytes, or `None` if that size is invalid.
pub(crate) fn payload_offset(body_size: usize) -> Option<usize> {
    // Each full or partial block has one checksum, so the total size determines the number of checksums.
    let blocks = body_size.div_ceil(erasure::BLOCK_SIZE + CHECKSUM_SIZE);
    let offset = blocks * CHECKSUM_SIZE;
    let payload_size = body_size.checked_sub(offset)?;
    (block_count(payload_size) == blocks).then_some(offset)
}

/// Encodes a shard's block checksums for the wire.
pub(crate) fn encode_checksums(checksums: &[BlockChecksum]) -> Vec<u8> {
    checksums.concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_payload_is_found_behind_as_many_checksums_as_it_has_blocks() {
        let block = erasure::BLOCK_SIZE;
        for payload in [0, 1, block - 1, block, block + 1, 2 * block, 2 * block + 1, 16 * block, 1024 * block] {
            let checksums = block_count(payload) * CHECKSUM_SIZE;
            assert_eq!(payload_offset(checksums + payload), Some(checksums), "{payload} bytes");
        }
        for impossible in [1, 15, 16, block + CHECKSUM_SIZE + 1, block + 2 * CHECKSUM_SIZE] {
            assert_eq!(payload_offset(impossible), None, "a body of {impossible} bytes");
        }
    }

    #[test]
    fn golden_shard_calls() {
        let mut samples = golden::Samples::new("calls-shards");
        let shard = ShardIdentity { write_id: 1 << 100, stripe: 300, index: 5 };
        let append = |destination| Append {
            disk: DiskId(9),
            shard: shard.into(),
            group: GroupId(300),
            epoch: Epoch(4),
            intent_epoch: 301,
            destination,
        };
        let destinations = golden::variants!(Destination {
            Slot: [Destination::Slot],
            Substitute: [Destination::Substitute],
            SlotInReserve: [Destination::SlotInReserve],
            SlotInCollectionSpace: [Destination::SlotInCollectionSpace]
        });
        for (name, to) in destinations {
            let level = if matches!(to, Destination::Slot | Destination::Substitute) { 1 } else { 7 };
            samples.add_postcard(level, &format!("append-{name}"), &append(to));
        }
        samples.add_postcard(1, "read", &Read { disk: DiskId(9), shard: shard.into(), start: 300, end: 70_000 });
        samples.add_postcard(1, "lookup", &Lookup { disk: DiskId(9), shards: vec![shard.into()] });
        samples.add_postcard(1, "delete", &Delete { disk: DiskId(9), writes: vec![1 << 100] });
        let entry = ShardEntry { size: 300, group: 301, intent_epoch: 302, damaged: true };
        samples.add_postcard(1, "found", &Outcome::Ok(vec![Some(Entry::from(entry)), None]));
        samples.add_postcard(8, "positions", &Outcome::Ok(vec![Some(300_u64), None]));
        samples.add_postcard(1, "done", &Outcome::Ok(()));
        samples.add_postcard(1, "read-or-deleted", &Outcome::Ok(300_u64));
        let errors = golden::variants!(ShardError {
            NotFound: [ShardError::NotFound],
            Corrupt: [ShardError::Corrupt],
            Full: [ShardError::Full],
            StaleEpoch: [ShardError::StaleEpoch { epoch: Epoch(300) }],
            Unavailable: [ShardError::Unavailable { reason: "reason".to_owned() }],
        });
        errors.into_iter().for_each(|(name, error)| samples.add_postcard(1, &name, &Outcome::<()>::Err(error)));
        samples.check();
    }
}
